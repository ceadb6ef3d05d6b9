//! JOB, and what JOB_BATCH says of a job.

use tidemill_record::value::{JobBatchValue, JobValue, Value};
use tidemill_record::{JobIntent as Intent, RecordView};

use super::{Projected, Projector, json, some};
use crate::draft::Stored;
use crate::row::Row;
use crate::tables::Job;

impl Projector {
    pub(super) fn job(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let Some(intent) = Intent::from_intent(header.intent) else { return Ok(()) };
        let value = JobValue::take(record.body)?;
        let instance = value.process_instance_key;
        let Some(owner) = self.draft.running(instance, stored)? else { return Ok(()) };
        let texts = value.job_type.len() + value.element_id.len() + value.custom_headers.0.len();
        owner.bytes +=
            if intent == Intent::Created { Job::own_bytes() + texts } else { value.error_message.len() }
                as i64;
        owner.is_remarkable |=
            i64::from(matches!(intent, Intent::Failed | Intent::TimedOut | Intent::ErrorThrown));
        // The state of a job is the last event that tells one.
        let state = match intent {
            Intent::Created | Intent::Yielded | Intent::RecurredAfterBackoff => Some(Intent::Created),
            Intent::TimeoutUpdated | Intent::Updated => None,
            other => Some(other),
        };
        let element_id = match self.draft.elements.get(value.element_instance_key, instance, stored)? {
            // A job whose error nobody catches names no element.
            Some(element) => element.element_id.clone(),
            None => value.element_id.into(),
        };
        let before = self.draft.jobs.get(header.key, instance, stored)?;
        let (created, before_state) = before.map_or((header.timestamp, 0), |job| (job.created, job.state));
        // A job that waits after a failure stays visible as such.
        let has_failed = [Intent::Failed as i64, Intent::ErrorThrown as i64].contains(&before_state);
        let state = state.filter(|state| *state != Intent::PriorityUpdated || !has_failed);
        let is_over = matches!(intent, Intent::Completed | Intent::Canceled | Intent::ErrorThrown);
        let result = (!value.result.is_none()).then(|| value.result.decode()).filter(|result| result.denied);
        self.draft.jobs.put(Job {
            key: header.key,
            instance,
            definition: value.process_definition_key,
            element: value.element_instance_key,
            element_id,
            job_type: value.job_type.into(),
            worker: value.worker.into(),
            state: state.map_or(before_state, |state| state as i64),
            kind: value.job_kind as i64,
            listener_event: value.job_listener_event_type as i64,
            retries: i64::from(value.retries),
            deadline: some(value.deadline),
            error_code: value.error_code.into(),
            error_message: value.error_message.into(),
            headers: json(value.custom_headers),
            created,
            updated: header.timestamp,
            ended: if is_over { header.timestamp } else { 0 },
            denied: i64::from(result.is_some()),
            denied_reason: result.map_or("", |result| result.denied_reason).into(),
            priority: i64::from(value.priority),
        });
        Ok(())
    }

    /// A worker has activated jobs.
    pub(super) fn job_batch(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let batch = JobBatchValue::take(record.body)?;
        for (key, value) in batch.job_keys.iter().zip(batch.jobs.iter()) {
            if let Some(job) = self.draft.jobs.get(key, value.process_instance_key, stored)? {
                (job.worker, job.deadline, job.updated) =
                    (batch.worker.into(), some(value.deadline), record.header.timestamp);
            }
        }
        Ok(())
    }
}
