//! The event with which a partition responds to a command. Each transport builds its response from the record value.

use tidemill_record::frame::AnswerFrame;
use tidemill_record::value::{
    JobBatchValue, JobValue, ProcessInstanceCreationValue, ProcessInstanceResultValue, Value,
};
use tidemill_record::{Intent, ValueType};

use crate::error::{ApiError, unreadable};
use crate::tenant::public_id;

/// The event that a command caused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// The record's key.
    pub key: i64,
    pub(crate) value_type: ValueType,
    pub(crate) intent: i32,
    pub(crate) value: Vec<u8>,
    /// The tenant of the partition's topic; empty if it has none.
    pub(crate) tenant: String,
    /// Warnings for the client, one per line.
    pub(crate) warnings: String,
}

impl From<&AnswerFrame<'_>> for Event {
    fn from(&AnswerFrame { key, value_type, intent, value, message, .. }: &AnswerFrame<'_>) -> Self {
        Self {
            key,
            value_type,
            intent,
            value: value.to_vec(),
            tenant: String::new(),
            warnings: message.to_owned(),
        }
    }
}

impl Event {
    /// Decodes the record's value.
    ///
    /// # Errors
    /// INTERNAL if it is not a valid `V`.
    pub fn value<'a, V: Value<'a>>(&'a self) -> Result<V, ApiError> {
        V::take(&self.value).map_err(unreadable)
    }

    /// The parts of the request that were ignored. Only deployments have warnings.
    pub fn warnings(&self) -> Vec<String> {
        self.warnings.lines().map(str::to_owned).collect()
    }

    /// Whether the record has this intent.
    pub fn has_intent(&self, intent: impl Into<Intent>) -> bool {
        self.intent == i32::from(intent.into().0)
    }

    /// The tenant that clients see. Inside a partition, every record belongs to the default tenant.
    pub fn tenant_id(&self) -> &str {
        public_id(&self.tenant)
    }

    /// The key of the entity that the command created, if any.
    pub(crate) fn created_key(&self) -> Option<i64> {
        use ValueType::*;
        match self.value_type {
            BatchOperationCreation | ConditionalEvaluation | Deployment | Message | Signal => Some(self.key),
            ProcessInstanceCreation => {
                Some(self.value::<ProcessInstanceCreationValue<'_>>().ok()?.process_instance_key)
            }
            ProcessInstanceResult => {
                Some(self.value::<ProcessInstanceResultValue<'_>>().ok()?.process_instance_key)
            }
            _ => None,
        }
    }

    pub(crate) fn job_keys(&self) -> Vec<i64> {
        activated_job_keys(self.value_type, &self.value)
    }
}

/// The keys of the jobs in a `JOB_BATCH` value; none for other types.
pub fn activated_job_keys(value_type: ValueType, value: &[u8]) -> Vec<i64> {
    let batch = (value_type == ValueType::JobBatch).then(|| JobBatchValue::take(value).ok());
    batch.flatten().map_or(Vec::new(), |batch| batch.job_keys.iter().collect())
}

/// The jobs that one partition activated for a poll.
#[derive(Debug)]
pub struct JobBatch {
    pub(crate) keys: Vec<i64>,
    pub(crate) event: Event,
}

impl JobBatch {
    /// The encoded size of the jobs.
    pub fn byte_count(&self) -> usize {
        self.event.value.len()
    }

    /// The jobs with their keys.
    pub fn jobs(&self) -> impl Iterator<Item = (i64, JobValue<'_>)> {
        let batch: JobBatchValue<'_> = self.event.value().expect("the poll has validated it");
        let jobs = batch.jobs.iter().map(|job| JobValue { tenant_id: self.event.tenant_id(), ..job });
        self.keys.iter().copied().zip(jobs)
    }
}
