//! Inputs that wait for leftover commands. Those in one *lane* keep their order.
//!
//! A held command is not in the log, so it can still be refused, and the log shows inputs in the order in which they took
//! effect. A held timer stays in the index of due timers, where sweeps skip it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tidemill_record::ValueType;

use super::{Backlog, Rank, Task};
use crate::command::Command;
use crate::limits::{HELD_BYTES_MAX, HELD_COMMAND_BYTES, HELD_MS_MAX};
use crate::state::State;

/// The due date and the key of a timer.
pub type DueTimer = (i64, i64);

/// The root process instance of a timer that has to be held.
#[derive(Clone, Copy, Debug)]
pub struct TimerOwner {
    /// Its key.
    pub root: i64,
    /// Whether it has used its share of timers.
    pub is_throttled: bool,
    /// Whether it may throw or catch signals.
    pub uses_signals: bool,
}

/// A copy of a command.
#[derive(Clone, Debug)]
pub struct HeldCommand {
    header: Command<'static>,
    value: Arc<[u8]>,
    lane: i64,
    /// The wall-clock time of its arrival, epoch ms.
    pub arrived_ms: i64,
    /// Whether it has waited for an expensive instance. Later inputs then no longer wait for it.
    pub is_stalled: bool,
    /// Its ticket, which is renewed when a stall ends.
    pub ticket: u64,
}

impl HeldCommand {
    /// The command.
    pub fn command(&self) -> Command<'_> {
        Command { value: &self.value, ..self.header }
    }
}

/// An input in a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Held {
    /// A command, by the ticket that it got on arrival.
    Command(u64),
    /// A due timer. It is throttled if its instance has used its share of timers.
    Timer { timer: DueTimer, ticket: u64, is_throttled: bool },
}

#[derive(Debug, Default)]
struct Lane {
    inputs: VecDeque<Held>,
    /// The size of its commands, bytes.
    byte_count: usize,
    /// The latest timer that has entered it.
    last_timer: Option<DueTimer>,
}

/// All held inputs.
#[derive(Debug, Default)]
pub struct HeldInputs {
    lanes: BTreeMap<i64, Lane>,
    commands: BTreeMap<u64, HeldCommand>,
    byte_count: usize,
    /// The commands that broadcast signals.
    signals: BTreeSet<u64>,
    /// The commands for jobs, by job.
    jobs: BTreeSet<(i64, u64)>,
    timer_count: usize,
    /// The tickets and lanes of the timers of instances that use signals.
    signaling_timers: BTreeSet<(u64, i64)>,
    /// Sweeps continue after this timer. `None` if no timer is held.
    cursor: Option<DueTimer>,
    /// The timers before the cursor that are not held. They may no longer exist.
    behind_cursor: BTreeSet<DueTimer>,
}

impl HeldInputs {
    /// Whether no input is held.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.lanes.is_empty()
    }

    /// The number of held timers.
    pub fn timer_count(&self) -> usize {
        self.timer_count
    }

    /// The first input of a lane.
    pub fn first(&self, lane: i64) -> Option<Held> {
        self.lanes.get(&lane)?.inputs.front().copied()
    }

    /// The latest timer that has entered a lane.
    pub fn last_timer(&self, lane: i64) -> Option<DueTimer> {
        self.lanes.get(&lane)?.last_timer
    }

    /// Whether a lane contains a command.
    pub fn has_command(&self, lane: i64) -> bool {
        self.lanes.get(&lane).is_some_and(|lane| lane.byte_count > 0)
    }

    /// The command of a [`Held::Command`].
    pub fn command(&self, id: u64) -> &HeldCommand {
        &self.commands[&id]
    }

    /// Whether the command of this request is held.
    pub fn has_request(&self, request_id: i64) -> bool {
        self.commands.values().any(|held| held.header.request_id == request_id)
    }

    /// Whether a command for this job is held.
    pub fn has_job(&self, key: i64) -> bool {
        !self.jobs.is_empty() && self.jobs.range((key, 0)..=(key, u64::MAX)).next().is_some()
    }

    /// The broadcasts that later inputs wait for, with their lanes. The latest comes first.
    pub fn signals_before(&self, rank: Rank) -> impl Iterator<Item = (i64, Command<'_>)> {
        let signals = self.signals.range(..rank.ticket).rev().map(|id| (*id, &self.commands[id]));
        signals
            .filter(move |(id, it)| {
                !it.is_stalled && it.ticket < rank.ticket && self.first(it.lane) == Some(Held::Command(*id))
            })
            .map(|(_, it)| (it.lane, it.command()))
    }

    /// The lane of the last timer before this rank whose instance uses signals.
    pub fn signaling_timer_before(&self, rank: Rank) -> Option<i64> {
        self.signaling_timers.range(..(rank.ticket, i64::MIN)).next_back().map(|(_, root)| *root)
    }

    /// When the oldest command has waited too long, epoch ms of the wall clock.
    pub fn next_timeout_ms(&self) -> Option<i64> {
        self.commands.first_key_value().map(|(_, oldest)| oldest.arrived_ms.saturating_add(HELD_MS_MAX))
    }

    /// The first timer after the cursor that could exist.
    pub fn sweep_start(&self) -> DueTimer {
        self.cursor.map_or((i64::MIN, i64::MIN), |(due_ms, key)| (due_ms, key + 1))
    }

    /// The timers that sweeps have not seen, in the order of their due dates.
    pub fn unswept_timers(&self, state: &State) -> impl Iterator<Item = DueTimer> {
        self.behind_cursor.iter().copied().chain(state.due_timers.range_from(self.sweep_start()))
    }

    /// Notes a timer that enters the index of due timers.
    #[inline]
    pub fn note_timer(&mut self, timer: DueTimer) {
        if self.cursor.is_some_and(|cursor| timer <= cursor) {
            self.behind_cursor.insert(timer);
        }
    }

    /// Notes that a sweep has fired or held a timer, or found it gone.
    pub fn note_swept(&mut self, timer: DueTimer, is_held: bool) {
        self.behind_cursor.remove(&timer);
        self.cursor = self.cursor.max(is_held.then_some(timer));
    }
}

impl Backlog {
    /// Holds a command. Returns false if there is no room. One lane can take half of the capacity.
    pub fn hold_command(&mut self, lane: i64, command: &Command<'_>, ticket: u64, arrived_ms: i64) -> bool {
        let (held, bytes) = (&mut self.held, HELD_COMMAND_BYTES + command.value.len());
        if held.byte_count + held.lanes.get(&lane).map_or(0, |lane| lane.byte_count) >= HELD_BYTES_MAX {
            return false;
        }
        let Command { value_type, intent, key, operation_reference, request_id, value } = *command;
        let header = Command { value_type, intent, key, operation_reference, request_id, value: &[] };
        held.commands.insert(
            ticket,
            HeldCommand { header, value: value.into(), lane, arrived_ms, is_stalled: false, ticket },
        );
        held.signals.extend((value_type == ValueType::Signal).then_some(ticket));
        held.jobs.extend((value_type == ValueType::Job).then_some((key, ticket)));
        held.byte_count += bytes;
        held.lanes.entry(lane).or_default().byte_count += bytes;
        self.hold(lane, Held::Command(ticket));
        true
    }

    /// Holds a timer that a sweep has found.
    pub fn hold_swept(
        &mut self,
        timer: DueTimer,
        TimerOwner { root, is_throttled, uses_signals }: TimerOwner,
    ) {
        let ticket = self.next_ticket();
        self.held.signaling_timers.extend((uses_signals && !is_throttled).then_some((ticket, root)));
        self.hold_timer(root, timer, ticket, is_throttled);
    }

    /// Holds a due timer in the lane of its root process instance.
    pub fn hold_timer(&mut self, root: i64, timer: DueTimer, ticket: u64, is_throttled: bool) {
        self.held.timer_count += 1;
        let lane = self.held.lanes.entry(root).or_default();
        lane.last_timer = lane.last_timer.max(Some(timer));
        self.hold(root, Held::Timer { timer, ticket, is_throttled });
    }

    fn hold(&mut self, lane: i64, input: Held) {
        let inputs = &mut self.held.lanes.entry(lane).or_default().inputs;
        inputs.push_back(input);
        if inputs.len() == 1 {
            self.schedule_lane(lane);
        }
    }

    /// Marks a command as stalled, or ends its stall and puts it behind the work that has overtaken it.
    pub fn set_stalled(&mut self, id: u64, is_stalled: bool) {
        let ticket = self.next_ticket();
        let command = self.held.commands.get_mut(&id).expect("the caller has found it");
        command.is_stalled = is_stalled;
        if is_stalled {
            self.turns.wake(Task::Lane(command.lane));
        } else {
            command.ticket = ticket;
        }
    }

    /// Removes an input from its lane.
    pub fn release(&mut self, key: i64, input: Held) {
        let held = &mut self.held;
        let lane = held.lanes.get_mut(&key).expect("an input has a lane");
        let at = lane.inputs.iter().position(|other| *other == input).expect("an input is in its lane");
        lane.inputs.remove(at);
        if let Held::Command(id) = input {
            let command = held.commands.remove(&id).expect("a lane refers to held commands");
            let bytes = HELD_COMMAND_BYTES + command.value.len();
            (lane.byte_count, held.byte_count) = (lane.byte_count - bytes, held.byte_count - bytes);
            held.signals.remove(&id);
            held.jobs.remove(&(command.header.key, id));
        } else if let Held::Timer { ticket, .. } = input {
            held.signaling_timers.remove(&(ticket, key));
            held.timer_count -= 1;
            if held.timer_count == 0 {
                (held.cursor, held.behind_cursor) = Default::default();
            }
        }
        self.schedule_lane(key);
    }

    /// Removes the oldest command if it has waited too long at this time, and returns the ID of its request.
    pub fn release_timed_out(&mut self, now_ms: i64) -> Option<i64> {
        self.held.next_timeout_ms().filter(|at_ms| *at_ms <= now_ms)?;
        let (&id, command) = self.held.commands.first_key_value()?;
        let request_id = command.header.request_id;
        self.release(command.lane, Held::Command(id));
        Some(request_id)
    }

    /// Returns all held timers to the sweeps, and gives each remaining lane a turn.
    pub fn release_timers(&mut self) {
        let held = &mut self.held;
        (held.timer_count, held.signaling_timers, held.cursor, held.behind_cursor) = Default::default();
        for lane in held.lanes.values_mut() {
            lane.inputs.retain(|input| matches!(input, Held::Command(_)));
            lane.last_timer = None;
        }
        for lane in held.lanes.keys().copied().collect::<Vec<i64>>() {
            self.schedule_lane(lane);
        }
    }

    fn schedule_lane(&mut self, lane: i64) {
        let task = Task::Lane(lane);
        self.turns.wake(task);
        if let Some(first) = self.held.first(lane) {
            self.turns.schedule(task, matches!(first, Held::Timer { is_throttled: true, .. }));
        } else {
            self.held.lanes.remove(&lane);
            self.turns.remove(task);
        }
    }
}
