//! The attributes of a follow-up command that determine its scheduling. They follow from its record, so a new leader finds the
//! same ones.

use tidemill_record::value::{
    ConditionalSubscriptionValue, DeferralValue, ProcessInstanceBatchValue, ProcessInstanceValue,
    SignalValue, Value,
};
use tidemill_record::{Intent, ProcessInstanceBatchIntent, ProcessInstanceIntent, RecordView, ValueType};

use super::{BROADCAST, NO_INSTANCE, SWEEP};
use crate::inbox::Release;
use crate::processor;
use crate::state::{ElementState, State};

/// The element instance that a follow-up command continues. For an activation, it is the parent of the new one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Subject {
    /// Whether the command terminates the element instance or its children. Such subjects are sorted last.
    pub terminates: bool,
    /// The key of the element instance.
    pub key: i64,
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
                terminates: [
                    ProcessInstanceBatchIntent::Terminate.into(),
                    ProcessInstanceBatchIntent::Discard.into(),
                ]
                .contains(&intent),
            },
            _ => return None,
        })
    }
}

/// The role of a follow-up command in its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It is processed after the commands that were written before it.
    Step,
    /// The rest of a command that was divided. It is processed next, so that the parts act as one command.
    Continuation,
    /// A step that broadcasts the signal of a throw event, which is an input for other instances.
    Throw,
}

impl Role {
    /// The role of a follow-up command.
    pub fn of(record: &RecordView<'_>) -> Self {
        let body = record.body;
        let continues = match record.header.value_type {
            ValueType::Signal if SignalValue::take(body).is_ok_and(|it| it.last_subscription_key < 0) => {
                return Self::Throw;
            }
            ValueType::Signal => true,
            ValueType::ProcessInstanceBatch => ProcessInstanceBatchValue::take(body)
                .is_ok_and(|it| it.batch_element_instance_key == record.header.key),
            ValueType::ConditionalSubscription => {
                ConditionalSubscriptionValue::take(body).is_ok_and(|it| !it.is_satisfied)
            }
            ValueType::Deferral => {
                DeferralValue::take(body).is_ok_and(|it| matches!(Release::of(it), Release::Rest))
            }
            _ => false,
        };
        if continues { Self::Continuation } else { Self::Step }
    }
}

/// A leftover command in a queue.
#[derive(Clone, Copy, Debug)]
pub struct Leftover {
    /// Its position in the log.
    pub position: i64,
    /// The element instance that it continues.
    pub subject: Option<Subject>,
    /// Its role.
    pub role: Role,
}

/// A leftover command, and the queue that it belongs to.
#[derive(Clone, Copy, Debug)]
pub struct Classified {
    pub(super) leftover: Leftover,
    /// The key of the queue.
    pub root: i64,
    /// The definition of the root process instance; -1 if there is none.
    pub(super) definition_key: i64,
    pub(super) is_root_ending: bool,
}

impl Classified {
    /// Classifies the leftover command at a position. It may read spilled rows.
    pub fn at(state: &State, position: i64) -> Self {
        let record = state.pending_command(position).expect("an ordered key has a row");
        let leftover = Leftover { position, subject: Subject::of(&record), role: Role::of(&record) };
        // A signal does not name its sender. It is followed by ELEMENT_ACTIVATED and COMPLETE_ELEMENT of the throw event.
        let completion =
            (leftover.role == Role::Throw).then(|| state.pending_command(position + 2)).flatten();
        let root = queue_of(state, completion.as_ref().unwrap_or(&record));
        let row = state.element(root);
        let is_for_root = record.header.value_type == ValueType::ProcessInstance && record.header.key == root;
        let activated = || ProcessInstanceValue::take(record.body).ok().filter(|_| is_for_root);
        let definition_key =
            row.map(|row| row.process_definition_key).or_else(|| Some(activated()?.process_definition_key));
        let is_root_ending =
            is_for_root || row.is_some_and(|row| row.element_state() == ElementState::Terminating);
        Self { leftover, root, definition_key: definition_key.unwrap_or(-1), is_root_ending }
    }
}

/// The queue of a follow-up command, which is usually the key of its root process instance.
pub fn queue_of(state: &State, record: &RecordView<'_>) -> i64 {
    match record.header.value_type {
        _ if record.header.source_position < 0 => SWEEP,
        ValueType::Signal if Role::of(record) == Role::Continuation => BROADCAST,
        // A called instance has no row before its activation, but the command names its caller.
        ValueType::ProcessInstance => ProcessInstanceValue::take(record.body).map_or(NO_INSTANCE, |value| {
            let caller = value.parent_process_instance_key;
            root_of(state, if caller >= 0 { caller } else { value.process_instance_key })
        }),
        _ => processor::instance_of(state, record).map_or(NO_INSTANCE, |key| root_of(state, key)),
    }
}

/// The process instance at the root of the call hierarchy. If a caller has ended, its key is the result.
pub fn root_of(state: &State, process_instance_key: i64) -> i64 {
    state.callers(process_instance_key).last().unwrap_or(process_instance_key)
}
