//! The order in which a leader processes leftover commands.
//!
//! The commands are rows of the table `pending`. This index sorts their positions into one queue per root process
//! instance, so that one instance can be paused without the others. It is not part of the state: a new leader rebuilds it
//! from the table.
//!
//! The oldest command goes first, with two exceptions for long queues. A long queue takes turns with the others instead
//! of making them wait, and its terminations overtake its other commands. Throttled queues have an order of
//! their own, so that any number of them can be skipped.

use std::collections::{BTreeSet, VecDeque};

use hashbrown::HashMap;
use tidemill_record::value::{ProcessInstanceBatchValue, ProcessInstanceValue, Value};
use tidemill_record::{Intent, ProcessInstanceBatchIntent, ProcessInstanceIntent, RecordView, ValueType};

use crate::engine::Pending;
use crate::limits::{CONGESTED_RECORDS_MAX, LONG_QUEUE_COMMANDS};
use crate::loops::LoopWindow;
use crate::processor;
use crate::state::State;

/// The queue of commands that belong to no process instance, such as the continuation of a signal.
const NO_INSTANCE: i64 = -1;
/// The queue of commands that a sweep has left. No further sweep runs before them, so it is never paused.
pub const SWEEP: i64 = -2;

/// The element instance that a follow-up command continues. For an activation, it is the parent of the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Subject {
    /// The key of the element instance.
    pub key: i64,
    /// Whether the command terminates the element instance or its children.
    pub terminates: bool,
}

impl Subject {
    /// The subject of a command. Commands for jobs, timers and subscriptions have none, because their rows remain until
    /// the command is processed.
    pub fn of(record: &RecordView<'_>) -> Option<Self> {
        let header = &record.header;
        Self::of_parts((header.value_type, header.intent, header.key), record.body)
    }

    /// Like [`Self::of`], for a command with this value type, intent, key and value.
    pub fn of_parts((value_type, intent, key): (ValueType, Intent, i64), body: &[u8]) -> Option<Self> {
        Some(match value_type {
            ValueType::ProcessInstance if intent == ProcessInstanceIntent::ActivateElement.into() => {
                let value = ProcessInstanceValue::take(body).ok()?;
                let is_process = value.flow_scope_key < 0;
                let key = if is_process { value.parent_element_instance_key } else { value.flow_scope_key };
                Self { key, terminates: false }
            }
            ValueType::ProcessInstance => {
                Self { key, terminates: intent == ProcessInstanceIntent::TerminateElement.into() }
            }
            ValueType::ProcessInstanceBatch => Self {
                key: ProcessInstanceBatchValue::take(body).ok()?.batch_element_instance_key,
                terminates: intent == ProcessInstanceBatchIntent::Terminate.into(),
            },
            _ => return None,
        })
    }
}

/// The attributes of a leftover command that determine its scheduling.
#[derive(Clone, Copy, Debug)]
pub struct Leftover {
    position: i64,
    /// The key of the root process instance, [`NO_INSTANCE`] or [`SWEEP`].
    root: i64,
    subject: Option<Subject>,
    terminates_root: bool,
    is_throttled: bool,
}

impl Leftover {
    /// Classifies a command. It may read cold rows.
    pub fn of(state: &State, record: &RecordView<'_>, is_throttled: bool) -> Self {
        let header = &record.header;
        let root = match header.value_type {
            _ if header.source_position < 0 => SWEEP,
            // A called instance has no row before its activation, but the command names its caller.
            ValueType::ProcessInstance => {
                ProcessInstanceValue::take(record.body).map_or(NO_INSTANCE, |value| {
                    let caller = value.parent_process_instance_key;
                    root_of(state, if caller >= 0 { caller } else { value.process_instance_key })
                })
            }
            _ => processor::instance_of(state, record).map_or(NO_INSTANCE, |key| root_of(state, key)),
        };
        let subject = Subject::of(record);
        let terminates_root = subject.is_some_and(|subject| subject.terminates) && header.key == root;
        Self { position: header.position, root, subject, terminates_root, is_throttled }
    }
}

/// The process instance at the root of the call hierarchy. If a caller has ended, its key is the result.
pub fn root_of(state: &State, process_instance_key: i64) -> i64 {
    state.callers(process_instance_key).last().unwrap_or(process_instance_key)
}

/// Why a queue gets no turns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pause {
    /// The root process instance has an incident that has to be resolved first.
    Incident,
    /// The broker's memory is exhausted.
    Memory,
}

/// The place of a queue in the scheduling order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    is_throttled: bool,
    position: i64,
    root: i64,
}

/// The leftover commands of one root process instance.
#[derive(Debug, Default)]
struct Queue {
    /// Terminations that go before `commands`.
    urgent: VecDeque<Pending>,
    commands: VecDeque<Pending>,
    /// Its key in [`Backlog::turns`]; `None` while it is paused.
    turn: Option<Turn>,
    /// The net growth of the tables by its commands since the queue was last empty, bytes.
    growth: isize,
    /// The number of records that its commands have written since the queue was last empty.
    record_count: u32,
    /// `None` until one of its commands is throttled.
    loop_window: Option<Box<LoopWindow>>,
}

impl Queue {
    fn len(&self) -> usize {
        self.urgent.len() + self.commands.len()
    }

    fn is_long(&self) -> bool {
        self.len() > LONG_QUEUE_COMMANDS
    }

    fn head(&self) -> Option<Pending> {
        self.urgent.front().or(self.commands.front()).copied()
    }
}

/// The queues of all root process instances.
#[derive(Debug, Default)]
pub struct Backlog {
    queues: HashMap<i64, Queue>,
    /// The queues that are not paused, in scheduling order.
    turns: BTreeSet<Turn>,
    /// The queues that wait for memory.
    waiting_for_memory: BTreeSet<i64>,
    /// Commands after this position are not in the index yet.
    last_position: i64,
    /// The number of commands by which queues exceed [`LONG_QUEUE_COMMANDS`].
    excess_count: usize,
    /// The number of commands for each subject that has any.
    subjects: HashMap<Subject, usize>,
    /// Whether queues are throttled after [`CONGESTED_RECORDS_MAX`] records.
    pub is_congested: bool,
}

impl Backlog {
    /// Forgets everything, because the table has changed in another way.
    pub fn clear(&mut self) {
        if self.last_position > 0 {
            *self = Self::default();
        }
    }

    /// The positions of the leftover commands that are not in the index yet.
    pub fn unindexed<'s>(&self, state: &'s State) -> impl Iterator<Item = i64> + use<'s> {
        state.pending.keys().range_from(self.last_position + 1)
    }

    /// The number of commands by which queues exceed [`LONG_QUEUE_COMMANDS`].
    pub fn excess_count(&self) -> usize {
        self.excess_count
    }

    /// The number of indexed commands with this subject.
    pub fn count_of(&self, subject: Subject) -> usize {
        self.subjects.get(&subject).copied().unwrap_or(0)
    }

    /// Adds the first command that is not in the index yet.
    pub fn push(&mut self, leftover: Leftover) {
        let Leftover { position, root, subject, terminates_root, is_throttled } = leftover;
        let terminates = subject.is_some_and(|subject| subject.terminates);
        assert!(position > self.last_position, "commands are indexed in the order of the log");
        self.last_position = position;
        if let Some(subject) = subject {
            *self.subjects.entry(subject).or_default() += 1;
        }
        let queue = self.queues.entry(root).or_default();
        let is_new = queue.len() == 0;
        let is_urgent = terminates_root || terminates && (queue.is_long() || queue.turn.is_none() && !is_new);
        let part = if is_urgent { &mut queue.urgent } else { &mut queue.commands };
        part.push_back(Pending { position, is_throttled });
        self.excess_count += usize::from(queue.is_long());
        if is_new || is_urgent {
            // A termination that overtakes a throttled command does not wait for that command's turn.
            if let Some(turn) = queue.turn.take_if(|turn| turn.is_throttled && !is_throttled) {
                self.turns.remove(&turn);
            }
            self.resume(root);
        }
    }

    /// The first turn of a queue that is not throttled, and the first of a throttled one.
    fn first_turns(&self) -> impl Iterator<Item = Turn> {
        let throttled = Turn { is_throttled: true, position: i64::MIN, root: i64::MIN };
        self.turns.range(..throttled).next().into_iter().chain(self.turns.range(throttled..).next()).copied()
    }

    fn head(&self, turn: Turn) -> Pending {
        let head = self.queues[&turn.root].head().expect("no queue is empty");
        Pending { is_throttled: turn.is_throttled, ..head }
    }

    /// The next command in scheduling order.
    pub fn next(&self, skips_throttled: bool) -> Option<Pending> {
        let turns = self.first_turns().filter(|turn| !(skips_throttled && turn.is_throttled));
        turns.min_by_key(|turn| (turn.position, turn.root)).map(|turn| self.head(turn))
    }

    /// The root of the command at this position, if [`Self::next`] can return that command.
    pub fn root_with_turn(&self, position: i64) -> Option<i64> {
        self.first_turns().find(|turn| self.head(*turn).position == position).map(|turn| turn.root)
    }

    /// Throttles the command at this position, because it was preempted when it had the turn.
    pub fn throttle(&mut self, position: i64) {
        let Some(root) = self.root_with_turn(position) else { return };
        let queue = self.queues.get_mut(&root).expect("a turn has a queue");
        let head = queue.urgent.front_mut().or(queue.commands.front_mut()).expect("no queue is empty");
        head.is_throttled = true;
        self.turns.remove(&queue.turn.take().expect("it has the turn"));
        self.resume(root);
    }

    /// The positions of the indexed commands of a root process instance.
    pub fn positions(&self, root: i64) -> impl Iterator<Item = i64> {
        self.queues
            .get(&root)
            .into_iter()
            .flat_map(|queue| queue.urgent.iter().chain(&queue.commands))
            .map(|pending| pending.position)
    }

    /// Whether the next command of a queue is a termination that no pause applies to.
    pub fn is_urgent(&self, root: i64) -> bool {
        !self.queues[&root].urgent.is_empty()
    }

    /// The net growth of the tables by the commands of a queue, bytes.
    pub fn growth(&self, root: i64) -> usize {
        usize::try_from(self.queues[&root].growth).unwrap_or(0)
    }

    /// Notes the entry that a throttled command of a queue has written.
    pub fn note_throttled_entry(&mut self, root: i64, entry: &[u8]) {
        self.queues
            .get_mut(&root)
            .expect("the caller has its command")
            .loop_window
            .get_or_insert_default()
            .note(entry);
    }

    /// A sequence flow of the loop that the instance is in, if it has run for too long.
    pub fn repeated_flow(&self, root: i64) -> Option<&str> {
        self.queues[&root].loop_window.as_ref()?.repeated_flow()
    }

    /// Gives a queue a new share of the memory and the log.
    pub fn reset_usage(&mut self, root: i64) {
        let queue = self.queues.get_mut(&root).expect("the caller has its command");
        (queue.growth, queue.loop_window) = (0, None);
    }

    /// Removes the command that had the turn. It has changed the size of the tables by `growth` bytes.
    pub fn remove(
        &mut self,
        root: i64,
        position: i64,
        subject: Option<Subject>,
        (growth, record_count): (isize, u32),
    ) {
        if let Some(subject) = subject {
            let count = self.subjects.get_mut(&subject).expect("the command was counted");
            *count -= 1;
            if *count == 0 {
                self.subjects.remove(&subject);
            }
        }
        let queue = self.queues.get_mut(&root).expect("the caller has its command");
        self.excess_count -= usize::from(queue.is_long());
        let is_next = |pending: &mut Pending| pending.position == position;
        let removed = queue.urgent.pop_front_if(is_next).or_else(|| queue.commands.pop_front_if(is_next));
        assert!(removed.is_some(), "commands are processed in their order");
        queue.growth = queue.growth.saturating_add(growth);
        queue.record_count = queue.record_count.saturating_add(record_count);
        let turn = queue.turn.take().expect("a paused queue has no turn");
        self.turns.remove(&turn);
        if queue.len() == 0 {
            self.queues.remove(&root);
        } else {
            self.resume(root);
        }
    }

    /// Gives a queue no turns until it is resumed.
    pub fn pause(&mut self, root: i64, pause: Pause) {
        let queue = self.queues.get_mut(&root).expect("the caller has its command");
        let turn = queue.turn.take().expect("a paused queue has no turn");
        self.turns.remove(&turn);
        if pause == Pause::Memory {
            self.waiting_for_memory.insert(root);
        }
    }

    /// Gives the queue of a root process instance a turn, if it has a queue. That turn pauses it again if the reason
    /// remains, so a command that calls this may still be rolled back.
    pub fn resume(&mut self, root: i64) {
        let Some(queue) = self.queues.get_mut(&root).filter(|queue| queue.turn.is_none()) else { return };
        let head = queue.head().expect("no queue is empty");
        let position = if queue.is_long() { self.last_position } else { head.position };
        let is_large = root >= 0 && queue.record_count >= CONGESTED_RECORDS_MAX && queue.urgent.is_empty();
        let turn = Turn { is_throttled: head.is_throttled || self.is_congested && is_large, position, root };
        queue.turn = Some(turn);
        self.turns.insert(turn);
        self.waiting_for_memory.remove(&root);
    }

    /// Resumes the queues that wait for memory.
    pub fn resume_waiting_for_memory(&mut self) {
        while let Some(root) = self.waiting_for_memory.pop_first() {
            self.resume(root);
        }
    }
}
