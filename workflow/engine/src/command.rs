//! Commands, and the result of processing one.

use tidemill_record::frame::RefusalFrame;
use tidemill_record::value::{
    MessageSubscriptionValue, ProcessMessageSubscriptionValue, Value, VariableDocumentValue,
};
use tidemill_record::{Intent, RecordView, ValueType};

use crate::definition::MissingModel;
use crate::table::WantedRows;

/// A command for the engine.
#[derive(Clone, Copy, Debug)]
pub struct Command<'a> {
    /// Type of the value.
    pub value_type: ValueType,
    /// The intent.
    pub intent: Intent,
    /// Key of the entity; -1 for none.
    pub key: i64,
    /// The client's operation reference; -1 for none.
    pub operation_reference: i64,
    /// Id of the client's request, which the answer repeats; -1 for none.
    pub request_id: i64,
    /// The encoded value.
    pub value: &'a [u8],
}

impl<'a> Command<'a> {
    /// A command that the engine issues itself. It has no key and no client.
    pub(crate) fn internal(value_type: ValueType, intent: impl Into<Intent>, value: &'a [u8]) -> Self {
        Self { value_type, intent: intent.into(), key: -1, operation_reference: -1, request_id: -1, value }
    }

    /// Creates a command from a record that another partition sent ([`crate::SendFrame`]).
    pub fn from_record(record: &RecordView<'a>) -> Self {
        Self {
            value_type: record.header.value_type,
            intent: record.header.intent,
            key: record.header.key,
            operation_reference: record.header.operation_reference,
            request_id: -1,
            value: record.body,
        }
    }

    /// The key of the entity that the command is for, as far as it tells.
    pub fn subject(&self) -> Option<i64> {
        let key = match self.value_type {
            ValueType::VariableDocument => VariableDocumentValue::take(self.value).ok()?.scope_key,
            ValueType::MessageSubscription => {
                MessageSubscriptionValue::take(self.value).ok()?.element_instance_key
            }
            ValueType::ProcessMessageSubscription => {
                ProcessMessageSubscriptionValue::take(self.value).ok()?.element_instance_key
            }
            _ => self.key,
        };
        (key >= 0).then_some(key)
    }
}

/// The result of processing a command or internal work.
#[derive(Debug)]
pub enum Processed {
    /// The records have to be appended to the log.
    Entry(Entry),
    /// The work is done, and has changed nothing, like a dry run. It may have effects.
    Unchanged,
    /// The command has had no effect. The caller passes this to its client, if it has one.
    Refused(RefusalFrame<'static>),
    /// The work has had no effect, and can succeed later.
    Blocked(Blocked),
}

/// The reason why a command or internal work is blocked.
#[derive(Debug)]
pub enum Blocked {
    /// Earlier steps. The engine holds the command, and [`crate::Engine::next_pending`] returns it in its turn.
    Steps,
    /// These spilled rows.
    Rows(Vec<WantedRows>),
    /// The compilation of a large model.
    Model(MissingModel),
    /// The result of [`crate::Engine::deployment_parser`].
    Parsing,
    /// A higher limit of its cost. The engine has throttled it, unless it is a new command.
    Preempted,
}

impl Processed {
    /// The number of records that were written.
    pub fn record_count(&self) -> u32 {
        if let Self::Entry(entry) = self { entry.record_count } else { 0 }
    }
}

/// The records that one call wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The number of records; at least one.
    pub record_count: u32,
    /// The first position of the entry. It is that of the first record, unless positions are skipped.
    pub first_position: i64,
    /// Position of the last record.
    pub last_position: i64,
    /// Time of the entry, epoch ms.
    pub timestamp: i64,
}

impl Entry {
    /// The positions that a recovery has left unused before the records.
    pub fn skipped_positions(&self) -> i64 {
        self.last_position + 1 - self.first_position - i64::from(self.record_count)
    }
}
