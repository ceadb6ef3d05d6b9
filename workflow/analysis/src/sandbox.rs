//! An engine in memory, with one partition and a virtual clock. Nothing leaves it: no job reaches a worker or a connector.

use std::cell::Cell;

use thiserror::Error;
use tidemill_engine::{Command, Effect, Effects, Engine, EngineConfig, Processed};
use tidemill_feel::Zone;
use tidemill_record::frame::{AnswerFrame, FrameKind, encoded};
use tidemill_record::value::*;
use tidemill_record::{
    DeploymentIntent, Document, Intent, ListBuffer, RecordType, RecordView, RejectionType, SliceOut,
    ValueType, records,
};

use crate::File;
use crate::limits::RECORDS_PER_COMMAND_MAX;

/// The maximum size of a log entry, as in a broker.
const ENTRY_BYTES: usize = 24 << 20;

thread_local! {
    /// The entry that is being written. A replay has many sandboxes, which share it.
    static ENTRY: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Why the engine has not executed a command to its end.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum Rejection {
    /// The command is invalid, or does not fit the state.
    #[error("{0}")]
    Refused(String),
    /// A loop has no wait state.
    #[error("the process has written {RECORDS_PER_COMMAND_MAX} records without waiting for anything")]
    Endless,
    /// The records since the last rewind exceed this size, bytes.
    #[error("the instances have written more than {} MiB of records; is a loop endless?", .0 >> 20)]
    TooLarge(usize),
}

/// Receives the events that the engine writes.
pub(crate) type Observer<'o> = &'o mut dyn FnMut(&RecordView<'_>);

/// A command without its key.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub value_type: ValueType,
    pub intent: Intent,
    pub value: Vec<u8>,
}

impl Request {
    pub(crate) fn new<'v>(value_type: ValueType, intent: impl Into<Intent>, value: &impl Value<'v>) -> Self {
        Self { value_type, intent: intent.into(), value: encoded(value) }
    }

    pub(crate) fn decoded<'r, V: Value<'r>>(&'r self) -> V {
        V::take(&self.value).expect("it was encoded from a value")
    }

    /// The variables that it carries.
    pub(crate) fn variables(&self) -> Document<'_> {
        match self.value_type {
            ValueType::ProcessInstanceCreation => {
                self.decoded::<ProcessInstanceCreationValue<'_>>().variables
            }
            ValueType::Message => self.decoded::<MessageValue<'_>>().variables,
            ValueType::Signal => self.decoded::<SignalValue<'_>>().variables,
            ValueType::ConditionalEvaluation => self.decoded::<ConditionalEvaluationValue<'_>>().variables,
            ValueType::Job => self.decoded::<JobValue<'_>>().variables,
            ValueType::UserTask => self.decoded::<UserTaskValue<'_>>().variables,
            ValueType::ProcessMessageSubscription => {
                self.decoded::<ProcessMessageSubscriptionValue<'_>>().variables
            }
            ValueType::VariableDocument => self.decoded::<VariableDocumentValue<'_>>().variables,
            _ => Document::EMPTY,
        }
    }
}

pub(crate) struct Sandbox {
    engine: Engine,
    /// The time of the next command, epoch ms.
    pub now_ms: i64,
    entry_index: u64,
    /// The entry to which [`Self::rewind`] returns.
    kept_index: u64,
    /// Whether a later entry is a deployment.
    has_deployed: bool,
    /// The size of the later entries, and its limit. The engine keeps about as much to undo them.
    written_bytes: usize,
    bytes_max: usize,
    request_count: i64,
    effects: Effects,
}

impl Sandbox {
    pub(crate) fn new(zone: Zone) -> Self {
        Self::with_config(EngineConfig { zone, ..EngineConfig::single() })
    }

    /// A sandbox whose clock moves only by instruction, so that a delayed timer would never fire.
    pub(crate) fn with_stopped_clock(zone: Zone) -> Self {
        Self::with_config(EngineConfig { zone, delays_single_timers: false, ..EngineConfig::single() })
    }

    fn with_config(config: EngineConfig) -> Self {
        Self {
            engine: Engine::new(config),
            now_ms: 1,
            entry_index: 0,
            kept_index: 0,
            has_deployed: false,
            written_bytes: 0,
            bytes_max: usize::MAX,
            request_count: 0,
            effects: Effects::default(),
        }
    }

    pub(crate) fn engine(&self) -> &Engine {
        &self.engine
    }

    /// Deploys files together.
    pub(crate) fn deploy<'f>(
        &mut self,
        files: impl IntoIterator<Item = &'f File>,
        observer: Observer<'_>,
    ) -> Result<(), Rejection> {
        let mut resources = ListBuffer::default();
        let resource = |file: &'f File| DeploymentResource {
            resource_name: file.resource_name(),
            resource: &file.bytes,
        };
        resources.extend(files.into_iter().map(resource));
        let value = DeploymentValue { resources: resources.as_list(), ..DeploymentValue::default() };
        self.has_deployed = true;
        self.run(-1, &Request::new(ValueType::Deployment, DeploymentIntent::Create, &value), observer)
    }

    /// Makes the current state the one to which [`Self::rewind`] returns, and limits what is written after it.
    pub(crate) fn keep(&mut self, bytes_max: usize) {
        (self.written_bytes, self.bytes_max) = (0, bytes_max);
        self.engine.release(self.entry_index);
        (self.kept_index, self.has_deployed) = (self.entry_index, false);
    }

    /// Undoes everything since [`Self::keep`], which is much faster than deploying again.
    pub(crate) fn rewind(&mut self) {
        if std::mem::take(&mut self.has_deployed) {
            self.engine.undo_after(self.kept_index);
        } else {
            self.engine.undo_instances_after(self.kept_index);
        }
        (self.entry_index, self.written_bytes) = (self.kept_index, 0);
    }

    /// Processes a command and all that follow from it.
    pub(crate) fn run(
        &mut self,
        key: i64,
        request: &Request,
        observer: Observer<'_>,
    ) -> Result<(), Rejection> {
        let Request { value_type, intent, ref value } = *request;
        self.request_count += 1;
        let request_id = self.request_count;
        let command = Command { value_type, intent, key, operation_reference: -1, request_id, value };
        let record_count = self.write(observer, |engine, index, now_ms, out, effects| {
            engine.process(index, &command, now_ms, out, effects)
        });
        let rejection = self.effects.iter().find_map(|effect| {
            let Effect::Frame(FrameKind::Answer, bytes) = effect else { return None };
            let response = AnswerFrame::take(bytes).expect("the engine has encoded it");
            (response.request_id == request_id && response.rejection_type != RejectionType::NullVal)
                .then(|| response.message.to_owned())
        });
        self.drain(record_count, observer)?;
        rejection.map_or(Ok(()), |reason| Err(Rejection::Refused(reason)))
    }

    /// Fires the timers that are due, and expires messages.
    pub(crate) fn run_due(&mut self, observer: Observer<'_>) -> Result<(), Rejection> {
        let mut record_count = 0;
        while self.engine.next_due_ms().is_some_and(|due_ms| due_ms <= self.now_ms) {
            let written = self.write(observer, Engine::process_due);
            record_count = self.drain(record_count + written.max(1), observer)?;
        }
        Ok(())
    }

    /// Fails once too much has been written since the last rewind.
    pub(crate) fn check_size(&self) -> Result<(), Rejection> {
        if self.written_bytes > self.bytes_max { Err(Rejection::TooLarge(self.bytes_max)) } else { Ok(()) }
    }

    fn drain(&mut self, mut record_count: usize, observer: Observer<'_>) -> Result<usize, Rejection> {
        while record_count <= RECORDS_PER_COMMAND_MAX {
            self.check_size()?;
            let Some(pending) = self.engine.next_pending(false) else { return Ok(record_count) };
            let written = self.write(observer, |engine, index, now_ms, out, effects| {
                engine.process_pending(index, pending, now_ms, out, effects)
            });
            record_count += written.max(1);
        }
        Err(Rejection::Endless)
    }

    /// Writes one entry, and returns the number of its records.
    fn write(
        &mut self,
        observer: Observer<'_>,
        process: impl FnOnce(&mut Engine, u64, i64, &mut SliceOut<'_>, &mut Effects) -> Processed,
    ) -> usize {
        let mut buffer =
            Some(ENTRY.take()).filter(|it| !it.is_empty()).unwrap_or_else(|| vec![0; ENTRY_BYTES]);
        let mut out = SliceOut::new(&mut buffer);
        self.effects.clear();
        let processed =
            process(&mut self.engine, self.entry_index + 1, self.now_ms, &mut out, &mut self.effects);
        self.entry_index += u64::from(processed.record_count() > 0);
        self.written_bytes += out.bytes().len();
        let written = records(out.bytes()).map(|record| record.expect("the engine has encoded it"));
        written
            .filter(|record| record.header.record_type == RecordType::Event)
            .for_each(|record| observer(&record));
        ENTRY.set(buffer);
        processed.record_count() as usize
    }
}

/// Decodes the value of an event of the sandbox.
pub(crate) fn value_of<'r, V: Value<'r>>(record: &RecordView<'r>) -> V {
    V::take(record.body).expect("the engine has encoded it")
}
