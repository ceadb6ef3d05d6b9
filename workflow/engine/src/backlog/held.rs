//! The table of all inputs that wait. Its commands share one budget and one deadline.
//!
//! An input that waits for steps is in a *lane*, which the engine schedules. A command that waits for anything else is at a
//! *gate*, which the owner of the engine opens. The inputs of one place keep their order.
//!
//! A held command is not in the log, so it can still be refused, and the log shows inputs in the order in which they took
//! effect. A held timer stays in the index of due timers, where sweeps skip it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use tidemill_record::ValueType;
use tidemill_record::frame::RefusalFrame;

use super::{Backlog, Rank, Task};
use crate::command::Command;
use crate::deployment::ParsedDeployment;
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

/// The gRPC status code.
const RESOURCE_EXHAUSTED: i32 = 8;

/// A condition outside the engine that commands wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gate {
    /// The rate of new instances.
    Creations,
    /// The rate of job activations.
    Activations,
    /// The end of a pause of expensive work, by the number of retries with a higher limit that the commands have had.
    Pause(usize),
    /// The thread that parses large deployments.
    Parser,
    /// The rows or the model that the first command for the entity with this key needs.
    Entity(i64),
}

impl Gate {
    /// The response to a request that cannot wait here any longer.
    pub fn refusal(self, request_id: i64) -> RefusalFrame<'static> {
        Place::Gate(self).refusal(request_id)
    }
}

/// Where an input waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    /// The lane of a root process instance has the key of that instance. Other lanes have negative keys.
    Lane(i64),
    /// Gates come after all lanes.
    Gate(Gate),
}

impl Place {
    /// See [`Gate::refusal`].
    pub fn refusal(self, request_id: i64) -> RefusalFrame<'static> {
        let (message, transient) = match self {
            Self::Lane(_) => (
                "the request has to wait for a process instance that is still running earlier steps; try again",
                true,
            ),
            Self::Gate(Gate::Creations | Gate::Activations) => (
                "the partition is overloaded and continues its running instances first; slow down and try again",
                false,
            ),
            Self::Gate(_) => ("too many expensive commands are waiting; slow down and try again", true),
        };
        RefusalFrame { request_id, code: RESOURCE_EXHAUSTED, message, transient, moved_to: 0 }
    }
}

/// The arrival times and the parsed resources of a command. They are retained while it is held.
#[derive(Clone, Debug)]
pub struct Arrival {
    /// When it reached the partition, epoch ms.
    pub at_ms: i64,
    /// When the gateway sent it, monotonic ns; -1 if that is unknown.
    pub sent_ns: i64,
    /// The resources of a large deployment, once they are parsed.
    pub parsed: Option<Arc<ParsedDeployment>>,
}

impl Arrival {
    /// Creates the arrival of a command that has not been parsed.
    #[inline]
    pub fn at(at_ms: i64, sent_ns: i64) -> Self {
        Self { at_ms, sent_ns, parsed: None }
    }
}

/// A copy of a command.
#[derive(Clone, Debug)]
pub struct HeldCommand {
    /// Its first ticket.
    pub id: u64,
    header: Command<'static>,
    value: Arc<[u8]>,
    place: Place,
    /// The arrival times and the parsed resources.
    pub arrival: Arrival,
    /// Whether it has waited for an expensive instance. Later inputs then no longer wait for it.
    pub(crate) is_stalled: bool,
    /// Its ticket, which is renewed when a stall ends.
    pub(crate) ticket: u64,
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
    lanes: BTreeMap<Place, Lane>,
    commands: BTreeMap<u64, HeldCommand>,
    /// The arrival times and IDs of the commands that time out.
    deadlines: BTreeSet<(i64, u64)>,
    byte_count: usize,
    /// The commands in lanes that broadcast signals, with those lanes.
    signals: BTreeMap<u64, i64>,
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

    /// Whether an input waits for steps.
    #[inline]
    pub fn has_lanes(&self) -> bool {
        matches!(self.lanes.first_key_value(), Some((Place::Lane(_), _)))
    }

    /// The commands at a gate.
    pub fn at_gate(&self, gate: Gate) -> impl ExactSizeIterator<Item = &HeldCommand> {
        let inputs = self.lanes.get(&Place::Gate(gate)).map(|lane| lane.inputs.iter()).unwrap_or_default();
        inputs.map(|input| match input {
            Held::Command(id) => &self.commands[id],
            Held::Timer { .. } => unreachable!("timers wait only in lanes"),
        })
    }

    /// The number of held timers.
    pub fn timer_count(&self) -> usize {
        self.timer_count
    }

    /// The first input of a lane.
    pub fn first(&self, lane: i64) -> Option<Held> {
        self.lanes.get(&Place::Lane(lane))?.inputs.front().copied()
    }

    /// The latest timer that has entered a lane.
    pub fn last_timer(&self, lane: i64) -> Option<DueTimer> {
        self.lanes.get(&Place::Lane(lane))?.last_timer
    }

    /// Whether a lane contains a command.
    pub fn has_command(&self, lane: i64) -> bool {
        self.lanes.get(&Place::Lane(lane)).is_some_and(|lane| lane.byte_count > 0)
    }

    /// The command of a [`Held::Command`].
    pub fn command(&self, id: u64) -> &HeldCommand {
        &self.commands[&id]
    }

    /// The command with this ID, if it is held.
    pub fn command_mut(&mut self, id: u64) -> Option<&mut HeldCommand> {
        self.commands.get_mut(&id)
    }

    /// All commands, the oldest first.
    pub fn commands(&self) -> impl Iterator<Item = &HeldCommand> {
        self.commands.values()
    }

    /// Whether a command for this job is held.
    pub fn has_job(&self, key: i64) -> bool {
        !self.jobs.is_empty() && self.jobs.range((key, 0)..=(key, u64::MAX)).next().is_some()
    }

    /// The broadcasts that later inputs wait for, with their lanes. The latest comes first.
    pub fn signals_before(&self, rank: Rank) -> impl Iterator<Item = (i64, Command<'_>)> {
        let signals = self.signals.range(..rank.ticket).rev().map(|(id, lane)| (*lane, &self.commands[id]));
        signals
            .filter(move |(lane, it)| {
                !it.is_stalled && it.ticket < rank.ticket && self.first(*lane) == Some(Held::Command(it.id))
            })
            .map(|(lane, it)| (lane, it.command()))
    }

    /// The lane of the last timer before this rank whose instance uses signals.
    pub fn signaling_timer_before(&self, rank: Rank) -> Option<i64> {
        self.signaling_timers.range(..(rank.ticket, i64::MIN)).next_back().map(|(_, root)| *root)
    }

    /// When the oldest command has waited too long, epoch ms, and its ID.
    #[inline]
    pub fn next_timeout(&self) -> Option<(i64, u64)> {
        self.deadlines.first().map(|(arrived_ms, id)| (arrived_ms.saturating_add(HELD_MS_MAX), *id))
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
    /// Holds a command, or refuses it if there is no room. One place can take half of the capacity.
    pub fn hold_command(
        &mut self,
        place: Place,
        command: &Command<'_>,
        id: u64,
        arrival: &Arrival,
    ) -> Result<(), RefusalFrame<'static>> {
        let (held, bytes) = (&mut self.held, HELD_COMMAND_BYTES + command.value.len());
        if held.byte_count + held.lanes.get(&place).map_or(0, |lane| lane.byte_count) >= HELD_BYTES_MAX {
            return Err(place.refusal(command.request_id));
        }
        let Command { value_type, intent, key, operation_reference, request_id, value } = *command;
        let header = Command { value_type, intent, key, operation_reference, request_id, value: &[] };
        held.commands.insert(
            id,
            HeldCommand {
                id,
                header,
                value: value.into(),
                place,
                arrival: arrival.clone(),
                is_stalled: false,
                ticket: id,
            },
        );
        if let Place::Lane(lane) = place
            && value_type == ValueType::Signal
        {
            held.signals.insert(id, lane);
        }
        // A copy that another partition sends again would have to be parsed again.
        let times_out = request_id >= 0 || place != Place::Gate(Gate::Parser);
        held.deadlines.extend(times_out.then_some((arrival.at_ms, id)));
        held.jobs.extend((value_type == ValueType::Job).then_some((key, id)));
        held.byte_count += bytes;
        held.lanes.entry(place).or_default().byte_count += bytes;
        self.hold(place, Held::Command(id));
        Ok(())
    }

    /// Moves a command that is not a signal to the end of another place.
    pub fn move_command(&mut self, id: u64, to: Place) {
        let held = &mut self.held;
        let command = held.commands.get_mut(&id).expect("the caller has found it");
        let (from, bytes) =
            (std::mem::replace(&mut command.place, to), HELD_COMMAND_BYTES + command.value.len());
        let lane = held.lanes.get_mut(&from).expect("an input has a lane");
        lane.inputs.retain(|input| *input != Held::Command(id));
        lane.byte_count -= bytes;
        held.lanes.entry(to).or_default().byte_count += bytes;
        self.update_place(from);
        self.hold(to, Held::Command(id));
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
        let lane = self.held.lanes.entry(Place::Lane(root)).or_default();
        lane.last_timer = lane.last_timer.max(Some(timer));
        self.hold(Place::Lane(root), Held::Timer { timer, ticket, is_throttled });
    }

    fn hold(&mut self, place: Place, input: Held) {
        let inputs = &mut self.held.lanes.entry(place).or_default().inputs;
        inputs.push_back(input);
        if inputs.len() == 1 {
            self.update_place(place);
        }
    }

    /// Marks a broadcast as stalled, or ends its stall and puts it behind the work that has overtaken it.
    pub fn set_stalled(&mut self, id: u64, is_stalled: bool) {
        let ticket = self.next_ticket();
        let command = self.held.commands.get_mut(&id).expect("the caller has found it");
        command.is_stalled = is_stalled;
        if is_stalled {
            self.turns.wake(Task::Lane(self.held.signals[&id]));
        } else {
            command.ticket = ticket;
        }
    }

    /// Removes an input from its place.
    pub fn release(&mut self, place: Place, input: Held) {
        let held = &mut self.held;
        let lane = held.lanes.get_mut(&place).expect("an input has a lane");
        let at = lane.inputs.iter().position(|other| *other == input).expect("an input is in its lane");
        lane.inputs.remove(at);
        if let Held::Command(id) = input {
            let command = held.commands.remove(&id).expect("a lane refers to held commands");
            let bytes = HELD_COMMAND_BYTES + command.value.len();
            (lane.byte_count, held.byte_count) = (lane.byte_count - bytes, held.byte_count - bytes);
            held.signals.remove(&id);
            held.deadlines.remove(&(command.arrival.at_ms, id));
            held.jobs.remove(&(command.header.key, id));
        } else if let (Held::Timer { ticket, .. }, Place::Lane(key)) = (input, place) {
            held.signaling_timers.remove(&(ticket, key));
            held.timer_count -= 1;
            if held.timer_count == 0 {
                (held.cursor, held.behind_cursor) = Default::default();
            }
        }
        self.update_place(place);
    }

    /// Removes a command, and returns the response for its client.
    pub fn refuse(&mut self, id: u64) -> RefusalFrame<'static> {
        let HeldCommand { place, header, .. } = self.held.commands[&id];
        self.release(place, Held::Command(id));
        place.refusal(header.request_id)
    }

    /// Returns all held timers to the sweeps, and gives each remaining lane a turn.
    pub fn release_timers(&mut self) {
        let held = &mut self.held;
        (held.timer_count, held.signaling_timers, held.cursor, held.behind_cursor) = Default::default();
        for lane in held.lanes.values_mut() {
            lane.inputs.retain(|input| matches!(input, Held::Command(_)));
            lane.last_timer = None;
        }
        for place in Vec::from_iter(held.lanes.keys().copied()) {
            self.update_place(place);
        }
    }

    /// Removes an empty place, and schedules the first input of a lane.
    fn update_place(&mut self, place: Place) {
        let first = self.held.lanes[&place].inputs.front().copied();
        if first.is_none() {
            self.held.lanes.remove(&place);
        }
        let Place::Lane(lane) = place else { return };
        let task = Task::Lane(lane);
        self.turns.wake(task);
        match first {
            Some(first) => self.turns.schedule(task, matches!(first, Held::Timer { is_throttled: true, .. })),
            None => self.turns.remove(task),
        }
    }
}
