//! The leftover commands of one root process instance, and the work that it has done since its last wait state.

use std::collections::VecDeque;

use super::{BROADCAST, Leftover, Role};
use crate::limits::{
    CONGESTED_RECORDS_MAX, EXPENSIVE_COMMANDS, LONG_QUEUE_COMMANDS, LONG_QUEUE_THROTTLED_COMMANDS,
    LOOPING_COMMANDS, LOOPING_HOPS, LOOPING_REPETITIONS,
};
use crate::loops::LoopWindow;

/// The input from which work originates.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin {
    /// Its number in the order of arrival. It is 0 for the work that a new leader finds.
    pub ticket: u64,
    /// When it occurred, epoch ms.
    pub at_ms: i64,
    /// Whether it is a timer or another due item.
    pub is_due: bool,
    /// The number of times that the work has passed from one queue to another.
    pub hop_count: u32,
}

/// Why a queue gets no turns, although it waits for no other queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The root process instance has an incident that has to be resolved first.
    Incident,
    /// The broker's memory is exhausted.
    Memory,
}

/// The place of an input or a queue in the order in which conflicting work runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Rank {
    pub(super) ticket: u64,
    /// A thrown signal waits for the other steps that its input has caused.
    is_throwing: bool,
    pub(super) root: i64,
}

impl Rank {
    /// The rank of an input that has not started.
    pub const fn of_input(ticket: u64) -> Self {
        Self { ticket, is_throwing: false, root: i64::MIN }
    }
}

/// Queues that conflict with the same inputs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Group {
    /// The definition of their root process instances; -1 for none.
    pub definition_key: i64,
    /// See [`Queue::is_expensive`].
    pub is_expensive: bool,
}

/// The leftover commands of one root process instance.
#[derive(Debug, Default)]
pub struct Queue {
    /// Terminations that go before `commands`.
    pub(super) urgent: VecDeque<Leftover>,
    pub(super) commands: VecDeque<Leftover>,
    /// The input that it continues.
    pub origin: Origin,
    pub(super) definition_key: i64,
    /// Its key in the index of running queues.
    pub(super) running: Option<(Group, Rank)>,
    pub(super) pause: Option<Pause>,
    pub(super) is_preempted: bool,
    /// The work of its batches, in commands.
    pub(super) cost: u64,
    /// The net growth of the tables by its commands, bytes.
    pub(super) growth: isize,
    pub(super) record_count: u32,
    /// `None` until it is expensive.
    pub(super) loop_window: Option<Box<LoopWindow>>,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.urgent.len() + self.commands.len()
    }

    pub(super) fn is_long(&self) -> bool {
        self.len() > LONG_QUEUE_COMMANDS
    }

    /// Its commands in the order of processing.
    pub fn commands(&self) -> impl Iterator<Item = &Leftover> {
        self.urgent.iter().chain(&self.commands)
    }

    /// Whether its next command is a termination that no pause applies to.
    pub fn is_urgent(&self) -> bool {
        !self.urgent.is_empty()
    }

    /// The work of its batches, in commands, including those that a test assumes.
    pub fn cost(&self) -> u64 {
        self.cost
    }

    /// The net growth of the tables by its commands, bytes.
    pub fn growth(&self) -> usize {
        usize::try_from(self.growth).unwrap_or(0)
    }

    /// Whether the queue has exceeded its work budget. It then blocks only the inputs that its instance may receive.
    pub fn is_expensive(&self) -> bool {
        self.cost >= EXPENSIVE_COMMANDS || self.origin.hop_count >= LOOPING_HOPS
    }

    /// The highest number of times that one of its scopes has repeated a step since it became expensive.
    pub fn repetition_count(&self) -> u32 {
        self.loop_window.as_ref().map_or(0, |window| window.repetition_count)
    }

    /// Whether inputs overtake its commands, because it may never finish without one.
    pub fn is_open(&self) -> bool {
        self.pause.is_some()
            || self.repetition_count() >= LOOPING_REPETITIONS
            || self.origin.hop_count >= LOOPING_HOPS
            || self.loop_window.as_ref().map_or(self.cost, |window| window.cost) >= LOOPING_COMMANDS
    }

    /// A sequence flow of the loop that it is in, if it has run for too long.
    pub fn repeated_flow(&self) -> Option<&str> {
        self.loop_window.as_ref()?.repeated_flow()
    }

    /// Its rank, given its key.
    pub fn rank(&self, root: i64) -> Rank {
        let is_throwing = self.commands().next().is_some_and(|next| next.role == Role::Throw);
        Rank { ticket: self.origin.ticket, is_throwing, root }
    }

    pub(super) fn is_throttled(&self, root: i64, is_congested: bool) -> bool {
        let has_run_long = match root {
            BROADCAST => is_congested && self.is_expensive(),
            ..0 => false,
            _ if is_congested && self.record_count >= CONGESTED_RECORDS_MAX => true,
            _ => self.cost >= if self.is_long() { LONG_QUEUE_THROTTLED_COMMANDS } else { EXPENSIVE_COMMANDS },
        };
        self.is_preempted || !self.is_urgent() && (has_run_long || self.origin.hop_count >= LOOPING_HOPS)
    }
}
