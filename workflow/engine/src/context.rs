//! The context of command processors: the state to read, the log to write, follow-up commands, answers and effects.
//!
//! An event is encoded into the log buffer and applied from these bytes: `log.event` returns a [`WrittenRecord`],
//! [`Context::apply`] applies it. The value can borrow rows from `state` while `log.event` encodes it, because both are
//! separate fields. [`Context::event`] does both steps for values that do not borrow from the state.
//!
//! The events that occur most often are not read again: [`Context::event_with`] and [`Context::element_event`] apply what
//! the caller has at hand.

use std::collections::VecDeque;
use std::sync::Arc;

use tidemill_dmn::DecisionEvaluator;
use tidemill_feel::Evaluator;
use tidemill_record::frame::{AnswerFrame, FrameKind};
use tidemill_record::value::{CommandDistributionValue, Value};
use tidemill_record::{
    BatchOperationCreationIntent, BatchOperationLifecycleIntent, ClockIntent, DeploymentIntent,
    HistoryDeletionIntent, Intent, ProcessInstanceIntent, RecordHeader, RejectionCause, RejectionType,
    ResourceDeletionIntent, SignalIntent, ValueType,
};

use crate::answer::{rejected_for_client, value_for_client};
use crate::applier;
use crate::awaiting_clients::{AwaitingClient, AwaitingClients};
use crate::backlog::{Backlog, Origin, Role};
use crate::buffers::Buffers;
use crate::config::EngineConfig;
use crate::definition::{Definition, Definitions};
use crate::document_order::DocumentOrder;
use crate::effects::Effects;
use crate::input_collections::InputCollectionCache;
use crate::instance::{Instance, Target};
use crate::keys::KeyGenerator;
use crate::log::{Log, WrittenRecord};
use crate::state::State;
use crate::streams::JobStreams;

/// The current command without its value.
#[derive(Clone, Copy, Debug)]
pub struct CommandHeader {
    /// Type of the value.
    pub value_type: ValueType,
    /// The intent.
    pub intent: Intent,
    /// Key of the entity; -1 for none.
    pub key: i64,
    /// Id of the client's request; -1 for none.
    pub request_id: i64,
}

impl CommandHeader {
    /// The header of a written command.
    pub fn of(record: &RecordHeader, request_id: i64) -> Self {
        Self { value_type: record.value_type, intent: record.intent, key: record.key, request_id }
    }

    /// The header for work that the engine begins itself. It has no key and no client.
    pub fn internal(value_type: ValueType, intent: impl Into<Intent>) -> Self {
        Self { value_type, intent: intent.into(), key: -1, request_id: -1 }
    }
}

/// A follow-up command that is written but not processed yet.
#[derive(Clone, Copy, Debug)]
pub struct FollowUp {
    /// The command.
    pub written: WrittenRecord,
    /// What it activates, if that is known without reading it.
    pub target: Option<Target>,
    /// Its role. [`Role::of`] gives the same for its record.
    pub role: Role,
}

/// The context of processing a command.
pub struct Context<'e, 'b, 'm> {
    /// The state.
    pub state: &'e mut State,
    /// The records of the batch.
    pub log: &'e mut Log<'b, 'm>,
    /// Compiled definitions.
    pub definitions: &'e mut Definitions,
    /// Open job streams.
    pub streams: &'e mut JobStreams,
    /// Clients that wait for a result.
    pub awaiting: &'e mut AwaitingClients,
    /// Answers, pushed jobs and commands for other partitions.
    pub effects: &'e mut Effects,
    /// Follow-up commands that are written but not processed yet.
    pub queue: &'e mut VecDeque<FollowUp>,
    /// The order of leftover commands.
    pub backlog: &'e mut Backlog,
    /// The input that has led to the current command.
    pub origin: &'e mut Origin,
    /// Generates keys.
    pub keys: &'e mut KeyGenerator,
    /// Scopes in which tokens moved during the current command, so that waiting inclusive gateways have to be checked.
    pub changed_scopes: &'e mut Vec<i64>,
    /// The input collections that are not in the log.
    pub input_collections: &'e mut InputCollectionCache,
    /// Scratch buffers.
    pub buffers: &'e mut Buffers,
    /// Evaluates expressions.
    pub evaluator: &'e mut Evaluator,
    /// Evaluates decisions.
    pub decision_evaluator: &'e mut DecisionEvaluator,
    /// Orders the variables of documents like Zeebe.
    pub document_order: &'e mut DocumentOrder,
    /// The configuration.
    pub config: &'e EngineConfig,
    /// The earliest due date of timers that are created now, epoch ms.
    pub earliest_timer_ms: i64,
    /// Whether timer start events are postponed.
    pub postpones_starts: bool,
    /// The memory that the tables may still take, bytes.
    pub free_memory_bytes: usize,
    /// Warnings for the response to the current command, one per line.
    pub warnings: String,
    /// The current command.
    pub header: CommandHeader,
    /// What the current command activates, if that is known without reading it.
    pub target: Option<Target>,
    /// An element instance whose inputs the current command has mapped, and the `if` branches to record in its job.
    pub input_branches: Option<(i64, String)>,
}

/// The result of processing a command.
pub type Outcome = Result<(), Rejected>;

/// How a command was rejected.
#[derive(Clone, Debug)]
pub enum Rejected {
    /// The rejection is written.
    Written,
    /// The error occurred after first changes. They have to be undone before the rejection is written.
    RollBack(RejectionType, String),
}

/// A rejection whose cause a client may have to distinguish.
#[derive(Clone, Debug)]
pub struct Rejection {
    /// Its type.
    pub kind: RejectionType,
    /// See [`AnswerFrame::cause`].
    pub cause: RejectionCause,
    /// See [`AnswerFrame::job_key`].
    pub job_key: i64,
    /// The text.
    pub reason: String,
}

impl Rejection {
    /// Creates a rejection without a specific cause.
    pub fn new(kind: RejectionType, reason: impl Into<String>) -> Self {
        Self { kind, cause: RejectionCause::Other, job_key: -1, reason: reason.into() }
    }

    /// Names the cause.
    pub fn because(self, cause: RejectionCause) -> Self {
        Self { cause, ..self }
    }

    /// Returns a response in which only the fields of the rejection are set.
    pub fn frame(&self) -> AnswerFrame<'_> {
        let Self { kind: rejection_type, cause, job_key, ref reason } = *self;
        AnswerFrame { rejection_type, cause, job_key, message: reason, ..AnswerFrame::default() }
    }
}

impl Context<'_, '_, '_> {
    /// Time of the batch, epoch ms.
    pub fn now_ms(&self) -> i64 {
        self.log.timestamp
    }

    /// Generates a key.
    pub fn next_key(&mut self) -> i64 {
        self.keys.next_key()
    }

    /// Writes an event and applies it.
    pub fn event<'a>(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: &impl Value<'a>,
    ) -> WrittenRecord {
        let written = self.log.event(key, value_type, intent, value);
        self.apply(written);
        written
    }

    /// Writes and applies an event with record version 2, or 1 while some replicas cannot read the second one.
    pub fn event_v2<'a>(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: &impl Value<'a>,
    ) {
        let written = self.log.versioned_event(2, key, value_type, intent.into(), value);
        self.apply(written);
    }

    /// Applies a written event.
    pub fn apply(&mut self, written: WrittenRecord) {
        // An event that exceeds the buffer is not applied, because the whole command will be undone.
        if let Some(record) = self.log.view(written) {
            let applied = applier::apply(self.state, self.definitions, &record);
            assert!(applied, "no applier for an event that this engine writes: {:?}", record.header);
        }
    }

    /// Writes a follow-up command. It is processed after those that were written before, unless it is a continuation.
    pub fn command<'a>(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: &impl Value<'a>,
    ) {
        let written = self.log.command(key, value_type, intent, value);
        let role = match value_type {
            ValueType::MessageSubscription | ValueType::ProcessMessageSubscription => Role::Step,
            _ => self.log.view(written).map_or(Role::Step, |record| Role::of(&record)),
        };
        let follow_up = FollowUp { written, target: None, role };
        if role == Role::Continuation {
            self.queue.push_front(follow_up)
        } else {
            self.queue.push_back(follow_up)
        }
    }

    /// Writes an event and applies it with `apply`: the part of its applier that follows on reading the record.
    pub fn event_with<'a>(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: &impl Value<'a>,
        apply: impl FnOnce(&mut State),
    ) {
        let _ = self.log.event(key, value_type, intent, value);
        if self.can_apply() {
            apply(self.state);
        }
    }

    /// Whether the event that was just written is applied. One that exceeds the buffer is not, because the whole command
    /// will be undone.
    pub fn can_apply(&self) -> bool {
        !self.log.overflowed()
    }

    /// Writes an event of an element instance and applies it.
    pub fn element_event(&mut self, instance: &Instance<'_>, intent: ProcessInstanceIntent, version: u16) {
        self.log.element_event(version, instance, intent);
        if self.can_apply() {
            applier::apply_element_event(self.state, self.definitions, (intent, version), instance);
        }
    }

    /// Like [`Self::element_event`], for the event that ends an element instance. It also has the trace context, so that an
    /// exporter can place the element's span without having seen the creation of the process instance.
    pub fn element_end_event(&mut self, instance: &Instance<'_>, intent: ProcessInstanceIntent) {
        let traceparent = self.state.labels_of(instance.process_instance_key).traceparent;
        if traceparent.is_empty() {
            return self.element_event(instance, intent, 1);
        }
        let _ = self.log.encoded_event(instance.key, ValueType::ProcessInstance, intent, |out| {
            instance.put_value(out);
            tidemill_record::Field::put(&traceparent, out);
        });
        if self.can_apply() {
            applier::apply_element_event(self.state, self.definitions, (intent, 1), instance);
        }
    }

    /// Writes a follow-up command for an element instance.
    pub fn element_command(&mut self, instance: &Instance<'_>, intent: ProcessInstanceIntent) {
        let written = self.log.element_command(instance, intent);
        let target = (intent == ProcessInstanceIntent::ActivateElement).then(|| instance.into());
        self.queue.push_back(FollowUp { written, target, role: Role::Step });
    }

    /// Rejects the current command and answers the client.
    pub fn reject(&mut self, rejection_type: RejectionType, reason: &str, value: &[u8]) -> Outcome {
        let response = AnswerFrame { rejection_type, message: reason, ..AnswerFrame::default() };
        self.reject_as((rejection_type, reason), response, value)
    }

    /// Like [`Self::reject`], with a cause.
    pub fn reject_with(&mut self, rejection: &Rejection, value: &[u8]) -> Outcome {
        self.reject_as((rejection.kind, &rejection.reason), rejection.frame(), value)
    }

    /// Rejects the current command. The response may have another type or reason than the record.
    pub fn reject_as(
        &mut self,
        recorded: (RejectionType, &str),
        response: AnswerFrame<'_>,
        value: &[u8],
    ) -> Outcome {
        let header = self.header;
        let _ = self.log.rejection(header.key, header.value_type, header.intent, recorded, value);
        self.answer_command(AnswerFrame { value: rejected_for_client(value), ..response });
        Err(Rejected::Written)
    }

    /// Answers with the header of the current command, if it has a client.
    fn answer_command(&mut self, response: AnswerFrame<'_>) {
        if self.header.request_id < 0 {
            return;
        }
        let frame = AnswerFrame {
            request_id: self.header.request_id,
            partition_id: self.config.partition_id.into(),
            value_type: self.header.value_type,
            intent: i32::from(self.header.intent.0),
            key: self.header.key,
            ..response
        };
        self.effects.frame(FrameKind::Answer, &frame);
    }

    /// Answers the current command with a written record.
    pub fn respond(&mut self, written: WrittenRecord) {
        self.respond_to(self.header.request_id, written);
    }

    /// Answers the current command with its own value, before its effects take place.
    pub fn answer_with_command(&mut self, value: &[u8]) {
        self.answer_command(AnswerFrame { value, ..AnswerFrame::default() });
    }

    /// Lets the client wait until the command has reached all partitions, and stores the answer.
    pub fn await_distribution(&mut self, key: i64, answer: WrittenRecord) {
        if self.header.request_id < 0 {
            return;
        }
        if let Some(record) = self.log.view(answer) {
            let value = value_for_client(record.header.value_type, record.body, &mut Vec::new()).to_vec();
            let request_id = self.header.request_id;
            let warnings = self.warnings.clone();
            self.awaiting.insert(key, AwaitingClient { request_id, value, warnings, ..Default::default() });
        }
    }

    /// Answers the client that waits until this command has reached all partitions.
    pub fn answer_distribution(&mut self, key: i64, command: &CommandDistributionValue<'_>) {
        let Some(awaiting) = self.awaiting.remove(key) else { return };
        let value_type = command.value_type;
        let intent: Intent = match value_type {
            ValueType::ResourceDeletion => ResourceDeletionIntent::Deleted.into(),
            ValueType::GlobalListenerBatch => tidemill_record::GlobalListenerBatchIntent::Configured.into(),
            ValueType::JobPolicy => tidemill_record::JobPolicyIntent::Updated.into(),
            ValueType::Signal => SignalIntent::Broadcasted.into(),
            ValueType::BatchOperationCreation => BatchOperationCreationIntent::Created.into(),
            ValueType::BatchOperationLifecycleManagement => BatchOperationLifecycleIntent::Resumed.into(),
            ValueType::Clock if command.intent == ClockIntent::Reset as i32 => ClockIntent::Resetted.into(),
            ValueType::HistoryDeletion => HistoryDeletionIntent::Deleted.into(),
            ValueType::Clock => ClockIntent::Pinned.into(),
            // Each event has the number after that of its command.
            ValueType::ClusterVariable => Intent(command.intent as u8 + 1),
            _ => DeploymentIntent::Created.into(),
        };
        let frame = AnswerFrame {
            request_id: awaiting.request_id,
            partition_id: self.config.partition_id.into(),
            value_type,
            intent: i32::from(intent.0),
            key,
            value: &awaiting.value,
            message: &awaiting.warnings,
            ..AnswerFrame::default()
        };
        self.effects.frame(FrameKind::Answer, &frame);
    }

    /// Answers a request with a written record.
    pub fn respond_to(&mut self, request_id: i64, written: WrittenRecord) {
        self.respond_with_header_of(request_id, written, None);
    }

    /// Responds to the current command with a written record whose value is replaced.
    pub fn respond_with(&mut self, written: WrittenRecord, value: &[u8]) {
        self.respond_with_header_of(self.header.request_id, written, Some(value));
    }

    fn respond_with_header_of(&mut self, request_id: i64, written: WrittenRecord, value: Option<&[u8]>) {
        if request_id < 0 {
            return;
        }
        let Some(record) = self.log.view(written) else { return };
        let mut scratch = Vec::new();
        let frame = AnswerFrame {
            request_id,
            partition_id: self.config.partition_id.into(),
            value_type: record.header.value_type,
            intent: i32::from(record.header.intent.0),
            key: record.header.key,
            value: value_for_client(record.header.value_type, value.unwrap_or(record.body), &mut scratch),
            message: &self.warnings,
            ..AnswerFrame::default()
        };
        self.effects.frame(FrameKind::Answer, &frame);
    }

    /// The compiled process definition with this key.
    pub fn definition(&mut self, key: i64) -> Option<Arc<Definition>> {
        self.definitions.get(self.state, key)
    }

    /// Whether this is the engine's own partition.
    pub fn is_own_partition(&self, partition_id: i32) -> bool {
        partition_id == i32::from(self.config.partition_id)
    }
}
