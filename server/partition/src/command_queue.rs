//! A bounded queue of client commands that the leader has admitted but not yet processed.

use std::collections::VecDeque;

use tidemill_core::invariant::{Violation, ensure};
use tidemill_core::limits::LARGE_REQUESTS_BYTES_MAX;
use tidemill_core::time::Now;
use tidemill_engine::Command;

use crate::spill::WaitingCommand;
use crate::{Partition, Refusal};

/// A command in a queue.
pub(crate) struct Queued {
    pub(crate) command: WaitingCommand,
    /// It is refused from this time on, so that it is not processed after its client has timed out, monotonic ns.
    expires_ns: u64,
}

impl Queued {
    pub(crate) fn new(command: &Command<'_>, now: Now, sent_ns: i64, wait_ns_max: u64) -> Self {
        Self {
            command: WaitingCommand::new(command, now, sent_ns),
            expires_ns: now.monotonic_ns + wait_ns_max,
        }
    }

    pub(crate) fn is_expired(&self, now: Now) -> bool {
        now.monotonic_ns >= self.expires_ns
    }
}

/// Commands in the order of their arrival.
#[derive(Default)]
pub(crate) struct CommandQueue {
    commands: VecDeque<Queued>,
    byte_count: usize,
}

/// Whether queues that share their bounds can take this command.
pub(crate) fn has_room(queues: &[CommandQueue], command: &Command<'_>, count_max: usize) -> bool {
    let count: usize = queues.iter().map(|queue| queue.commands.len()).sum();
    let byte_count: usize = queues.iter().map(|queue| queue.byte_count).sum();
    count < count_max && byte_count + command.value.len() <= LARGE_REQUESTS_BYTES_MAX
}

/// Checks that queues which share their bounds are within them.
pub(crate) fn validate_queues(queues: &[CommandQueue], count_max: usize) -> Result<(), Violation> {
    let count: usize = queues.iter().map(|queue| queue.commands.len()).sum();
    let byte_count: usize = queues.iter().map(|queue| queue.byte_count).sum();
    ensure!(count <= count_max, count, count_max);
    ensure!(byte_count <= LARGE_REQUESTS_BYTES_MAX && (count > 0 || byte_count == 0), count, byte_count);
    Ok(())
}

impl CommandQueue {
    pub(crate) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    pub(crate) fn has_room(&self, command: &Command<'_>, count_max: usize) -> bool {
        has_room(std::slice::from_ref(self), command, count_max)
    }

    pub(crate) fn push(&mut self, queued: Queued) {
        self.byte_count += queued.command.command().value.len();
        self.commands.push_back(queued);
    }

    pub(crate) fn front(&self) -> Option<&Queued> {
        self.commands.front()
    }

    pub(crate) fn pop(&mut self) -> Option<Queued> {
        let queued = self.commands.pop_front()?;
        self.byte_count -= queued.command.command().value.len();
        Some(queued)
    }
}

impl Partition {
    /// Whether a command may be taken from a queue.
    pub(crate) fn can_dequeue(&self) -> bool {
        self.has_room() && self.unavailable().is_none()
    }

    /// Repeats admission control for a command that has waited. Returns `false` if it was refused.
    pub(crate) fn readmit(&mut self, queued: &Queued, if_expired: Refusal, now: Now) -> bool {
        let expired = queued.is_expired(now).then_some(if_expired);
        let Some(refusal) = expired.or_else(|| self.refusal(&queued.command.command(), now)) else {
            return true;
        };
        self.state.refuse_overloaded(queued.command.request_id, refusal, self.log.committed());
        false
    }

    /// Refuses the commands of a queue, because this replica stops processing. Clients can send them again.
    pub(crate) fn refuse_queue(&mut self, queue: CommandQueue) {
        for queued in queue.commands {
            self.state.refuse_request(queued.command.request_id, self.log.committed());
        }
    }
}
