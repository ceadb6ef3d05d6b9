//! Replay of the log after a restart and on followers: events change the state, unprocessed commands are stored.

use tidemill_base::ids::PartitionId;
use tidemill_record::print::check_value;
use tidemill_record::value::{ProcessInstanceValue, Value};
use tidemill_record::{FLAG_PROCESSED, RecordType, RecordView, ValueType, compose_key, partition_of_key};

use super::counters::Counters;
use super::{ApplyError, Engine};
use crate::applier::{self, ApplierContext, element_event};
use crate::definition::MissingModel;
use crate::positions::is_recovery;
use crate::state::ShownTime;
use crate::table::Registry;
use crate::unwind::{Unwound, catch};

impl Engine {
    /// Applies an entry. Events change the state. Unprocessed commands are stored as pending.
    ///
    /// # Errors
    /// [`ApplyError`] if the bytes are not records of this engine. The state must not be used after that, except for
    /// [`ApplyError::Missing`] and [`ApplyError::MissingModel`].
    pub fn apply(&mut self, entry_index: u64, bytes: &[u8]) -> Result<(), ApplyError> {
        let savepoint = self.state.savepoint();
        let unwound = match catch(|| self.apply_entry(entry_index, bytes)) {
            Ok(result) => return result,
            Err(unwound) => unwound,
        };
        self.state.return_to(savepoint);
        // The start of the entry is removed too, because a snapshot may be taken before the next attempt.
        self.state.undo_after(entry_index - 1);
        self.counters = None;
        Err(match unwound {
            Unwound::Rows(missing) => ApplyError::Missing(self.rows_for_replay(&missing, bytes)),
            Unwound::Model(MissingModel { key, failure }) => {
                failure.map_or(ApplyError::MissingModel(key), ApplyError::UnreadableModel)
            }
            other => other.resume(),
        })
    }

    fn apply_entry(&mut self, entry_index: u64, bytes: &[u8]) -> Result<(), ApplyError> {
        self.state.begin_entry(entry_index);
        self.input_collections.clear();
        self.backlog.clear();
        let was_changed = self.state.shown_time() != ShownTime::Machine;
        let mut progress = Progress { counters: self.counters(), was_changed };
        let mut rest = bytes;
        while !rest.is_empty() {
            let (record, length) = RecordView::read(rest)?;
            progress.advance(&record, self.config.partition_id)?;
            self.apply_record(&record, &rest[..length])?;
            rest = &rest[length..];
        }
        self.store_counters(progress.counters);
        self.state.end_entry();
        self.plan_resend(progress.counters.timestamp, false);
        Ok(())
    }

    fn apply_record(&mut self, record: &RecordView<'_>, bytes: &[u8]) -> Result<(), ApplyError> {
        let header = &record.header;
        if header.source_position >= 0 && !self.state.pending.is_empty() {
            self.state.pending.remove(&mut self.state.undo, &header.source_position);
        }
        match header.record_type {
            RecordType::Event => self.apply_event(record),
            RecordType::Command => {
                if header.flags & FLAG_PROCESSED == 0 {
                    self.add_pending(header.position, bytes);
                }
                Ok(())
            }
            RecordType::CommandRejection => Ok(()),
        }
    }

    fn apply_event(&mut self, record: &RecordView<'_>) -> Result<(), ApplyError> {
        let (value_type, position) = (record.header.value_type, record.header.position);
        // Appliers expect valid values. Values from a disk or from another broker are checked here.
        let invalid = |error| ApplyError::Value { position, error };
        // Most events are those of elements. Decoding the value checks it, so it is decoded only once.
        if let Some(apply) = element_event::applier_of(&record.header) {
            let value = ProcessInstanceValue::take(record.body).map_err(invalid)?;
            let mut context =
                ApplierContext { state: &mut self.state, definitions: &mut self.definitions, record };
            element_event::apply_value(&mut context, apply, &value);
            return Ok(());
        }
        check_value(value_type, record.body).map_err(invalid)?;
        if applier::apply(&mut self.state, &mut self.definitions, record) {
            return Ok(());
        }
        let header = &record.header;
        Err(ApplyError::NoApplier {
            value_type: header.value_type.name(),
            intent: header.intent.name(header.value_type),
            version: header.record_version,
            position: header.position,
        })
    }
}

/// The counters while the records of an entry are applied. They are stored once, after the last record.
struct Progress {
    counters: Counters,
    /// Whether the clock showed another time than the machine's before the entry. The timestamps of its records do not
    /// count then.
    was_changed: bool,
}

impl Progress {
    fn advance(&mut self, record: &RecordView<'_>, partition_id: PartitionId) -> Result<(), ApplyError> {
        let (header, counters) = (&record.header, &mut self.counters);
        let is_jump = || header.position > counters.position && is_recovery(header.value_type, header.intent);
        if header.position != counters.position + 1 && !is_jump() {
            return Err(ApplyError::Gap { last: counters.position, found: header.position });
        }
        counters.position = header.position;
        if !self.was_changed {
            let may_go_back = super::rewind::is_reset(header.value_type, header.intent);
            counters.timestamp =
                if may_go_back { header.timestamp } else { counters.timestamp.max(header.timestamp) };
        }
        // A key in a record is not generated again.
        if has_generated_key(record) && partition_of_key(header.key) == i64::from(partition_id) {
            counters.key = counters.key.max(header.key - compose_key(partition_id.get(), 0));
        }
        Ok(())
    }
}

/// Whether the engine generated the key of the record. The keys of client commands and of their rejections come from
/// clients. Events without a source are those of job streams that got credit.
fn has_generated_key(record: &RecordView<'_>) -> bool {
    let header = &record.header;
    match header.record_type {
        RecordType::Event => header.value_type != ValueType::Error,
        RecordType::Command => header.source_position >= 0,
        RecordType::CommandRejection => false,
    }
}
