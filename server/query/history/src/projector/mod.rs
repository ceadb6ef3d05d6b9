//! Turns events into rows. Each file handles one kind of entity.
//!
//! An event changes rows of the [`Draft`], which loads them from the tables of running instances if necessary. An event
//! about an instance that has ended changes nothing.

mod decisions;
mod definitions;
mod elements;
mod incidents;
mod instances;
mod jobs;
mod messages;
mod user_tasks;
mod variables;

pub use definitions::ParsedModel;
use thiserror::Error;
use tidemill_core::ids::PartitionId;
use tidemill_record::value::{HistoryDeletionValue, Value};
use tidemill_record::{
    HistoryDeletionIntent, KEY_PARTITION_SHIFT, Malformed, RawRecord, RecordHeader, RecordType, RecordView,
    ValueType, packed_to_json, partition_of_key,
};
use twox_hash::XxHash3_64;

use crate::draft::{Draft, Stored};
use crate::limits::HISTORY_ROWS_PENDING_MAX;
use crate::row::Text;
use crate::sampling::Budget;
use crate::settings::{Mode, Settings};
use crate::{Masks, RemovedMasks};

/// The keys that belong to the position of one record.
const KEYS_PER_POSITION: usize = 64;

/// The reason why an event could not be projected.
#[derive(Debug, Error)]
enum ProjectError {
    #[error(transparent)]
    Database(#[from] rusqlite::Error),
    #[error(transparent)]
    Malformed(#[from] Malformed),
}

type Projected = Result<(), ProjectError>;

/// Projects the events of one partition.
pub struct Projector {
    partition: PartitionId,
    masks: Masks,
    removed_masks: RemovedMasks,
    mode: Mode,
    /// The budget of [`Mode::Sampled`].
    pub budget: Budget,
    /// The changes since the last write.
    pub draft: Draft,
    /// The size of the events and loaded values in the draft.
    pending_bytes: usize,
    /// The highest key of this partition that any record had.
    pub key_max: i64,
}

impl Projector {
    /// A projector that has seen nothing.
    pub fn new(partition: PartitionId, settings: &Settings) -> Self {
        let (masks, mode, budget) = (settings.masks.clone(), settings.mode, Budget::new(settings.share()));
        let (removed_masks, draft) = Default::default();
        Self { partition, masks, removed_masks, mode, budget, draft, pending_bytes: 0, key_max: 0 }
    }

    /// Sets what is stored of the next records.
    pub fn configure(&mut self, mode: Mode, masks: Masks, removed_masks: RemovedMasks) {
        (self.mode, self.masks, self.removed_masks) = (mode, masks, removed_masks);
    }

    /// Makes the removed masks hide the values of the next records too, because a backfill does not know their age.
    pub fn extend_removed_masks(&mut self) {
        for masks in self.removed_masks.0.iter().map(|it| &it.masks) {
            self.masks.masked.extend(masks.masked.iter().chain(&masks.left_out).cloned());
        }
    }

    /// Whether the draft should be written to free its memory.
    pub fn is_full(&self, bytes_max: usize) -> bool {
        self.draft.row_count() > HISTORY_ROWS_PENDING_MAX || self.pending_bytes > bytes_max
    }

    /// Returns the draft and starts a new one.
    pub fn take_draft(&mut self) -> Draft {
        self.pending_bytes = 0;
        let next = self.draft.successor();
        std::mem::replace(&mut self.draft, next)
    }

    /// Whether a record can change anything. Commands cannot, nor can the intermediate states of elements.
    pub fn wants(record: RawRecord<'_>) -> bool {
        record.is_event()
            && (record.value_type() != Some(ValueType::ProcessInstance) || elements::changes(record.intent()))
    }

    /// Projects a [wanted](Self::wants) record. A malformed one is logged and skipped.
    pub fn take(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> rusqlite::Result<()> {
        let header = &record.header;
        assert_eq!(header.record_type, RecordType::Event, "nothing else is wanted");
        // Distributed commands bring keys of other partitions.
        if self.is_own(header.key) {
            self.key_max = self.key_max.max(header.key);
        }
        self.pending_bytes += record.body.len();
        match self.project(record, stored) {
            Err(ProjectError::Database(error)) => return Err(error),
            Err(ProjectError::Malformed(error)) => {
                tracing::warn!(
                    partition = self.partition.get(),
                    position = header.position,
                    "the history skipped a malformed record: {error}"
                );
            }
            Ok(()) => {}
        }
        Ok(())
    }

    fn project(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        match record.header.value_type {
            ValueType::ProcessInstance => self.element(record, stored),
            ValueType::ProcessInstanceCreation => self.creation(record, stored),
            ValueType::ProcessInstanceBusinessId => self.business_id(record, stored),
            ValueType::ProcessInstanceModification => self.modification(record, stored),
            ValueType::DeadEnd => self.dead_end(record, stored),
            ValueType::BatchOperationChunk => self.batch_items(record, stored),
            ValueType::Variable => self.variable(record, stored),
            ValueType::VariableItem => self.variable_item(record, stored),
            ValueType::VariableDocument => self.variable_document(record, stored),
            ValueType::Job => self.job(record, stored),
            ValueType::JobBatch => self.job_batch(record, stored),
            ValueType::Incident => self.incident(record, stored),
            ValueType::UserTask => self.user_task(record, stored),
            ValueType::ProcessMessageSubscription => self.message_subscription(record, stored),
            ValueType::MessageStartEventSubscription => self.start_subscription(record, stored),
            ValueType::DecisionEvaluation => self.decision_evaluation(record, stored),
            ValueType::Process => self.process(record),
            ValueType::Decision => self.decision(record),
            ValueType::DecisionRequirements => self.requirements(record),
            ValueType::Form => self.form(record),
            ValueType::Resource => self.resource(record),
            ValueType::HistoryDeletion if record.header.intent == HistoryDeletionIntent::Deleted.into() => {
                let value = HistoryDeletionValue::take(record.body)?;
                self.draft.deletions.push((value.resource_type, value.resource_key));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    fn is_own(&self, key: i64) -> bool {
        partition_of_key(key) == i64::from(self.partition)
    }

    /// A synthetic key for a row without one. It is derived from the record's position, so replicas agree on it.
    fn key_of(&self, header: &RecordHeader, number: usize) -> i64 {
        // A position can exceed the key's bits once a recovery has made it jump.
        let counter =
            header.position.wrapping_mul(KEYS_PER_POSITION as i64) & ((1 << KEY_PARTITION_SHIFT) - 1);
        let first = (i64::from(self.partition) << KEY_PARTITION_SHIFT) + counter;
        if number < KEYS_PER_POSITION {
            return first + number as i64;
        }
        XxHash3_64::oneshot_with_seed(number as u64, &first.to_le_bytes()) as i64 | i64::MIN
    }
}

/// A document as JSON text; empty for an empty document.
fn json(document: tidemill_record::Document<'_>) -> Text {
    if document.is_empty() { Text::default() } else { packed_to_json(document.0).into() }
}

/// A list of texts as JSON; empty for an empty list.
fn json_list<'a>(texts: impl Iterator<Item = &'a str>) -> Text {
    let texts: Vec<&str> = texts.collect();
    if texts.is_empty() {
        Text::default()
    } else {
        serde_json::to_string(&texts).expect("texts are JSON").into()
    }
}

/// Records have -1 for "none", and rows 0.
fn some(key: i64) -> i64 {
    key.max(0)
}
