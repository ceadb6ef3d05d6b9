//! Queries of business ids and of the claims that keep them unique.

use tidemill_record::value::{BusinessIdValue, Value, record_value};

use super::{LabelsRow, NumberRow, State, texts_hash};
use crate::table::text_hash_wide;

record_value! {
    /// A process instance that a message will start if it gets its business id.
    PendingStartRow {
        /// Whether the id was in use when it was claimed.
        shown is_blocked: bool = false, "blocked";
        /// The claim, with a copy of the message.
        shown claim: &'a [u8] = &[], "claim";
    }
}

impl<'a> PendingStartRow<'a> {
    /// The decoded claim.
    pub fn decoded(&self) -> BusinessIdValue<'a> {
        BusinessIdValue::take(self.claim).expect("rows contain valid values")
    }
}

/// The hash under which a business id is unique.
pub fn business_id_hash(value: &BusinessIdValue<'_>) -> u128 {
    texts_hash(&[value.bpmn_process_id, value.business_id])
}

impl State {
    /// The labels of a job: those of its process instance, without a business id that was assigned after its creation.
    pub fn labels_of_job(&self, process_instance_key: i64, job_key: i64) -> LabelsRow<'_> {
        let labels = self.labels_of(process_instance_key);
        if job_key < labels.assignment_key { LabelsRow { business_id: "", ..labels } } else { labels }
    }

    /// Whether an active root instance has the business id with this hash, or it is reserved for one.
    pub fn is_business_id_taken(&self, hash: u128) -> bool {
        self.granted_claims.contains(&hash)
            || self.business_ids.first_from((hash, i64::MIN)).is_some_and(|(other, _)| other == hash)
    }

    /// The active root instance of a definition's process that has this business id.
    pub fn business_id_holder(&self, process_definition_key: i64, business_id: &str) -> Option<i64> {
        let hash = texts_hash(&[self.process(process_definition_key)?.bpmn_process_id, business_id]);
        self.business_ids.first_from((hash, i64::MIN)).filter(|(other, _)| *other == hash).map(|(_, key)| key)
    }

    /// Whether the business id is reserved for the instance of this claim.
    pub fn is_granted(&self, claim: &BusinessIdValue<'_>) -> bool {
        let granted: Option<NumberRow> = self.granted_claims.row(&business_id_hash(claim));
        granted.is_some_and(|row| row.number == claim.process_instance_key)
    }

    /// The instance of a process that a message will start if it gets its business id.
    pub fn pending_start(&self, message_key: i64, bpmn_process_id: &str) -> Option<PendingStartRow<'_>> {
        self.pending_starts.row(&(message_key, text_hash_wide(bpmn_process_id)))
    }

    /// The pending starts of a message, for all processes.
    pub fn pending_starts_of(&self, message_key: i64) -> impl Iterator<Item = PendingStartRow<'_>> {
        let keys = self.pending_starts.keys().range_from((message_key, 0));
        let keys = keys.take_while(move |(other, _)| *other == message_key);
        keys.map(|key| self.pending_starts.row(&key).expect("an ordered key has a row"))
    }
}
