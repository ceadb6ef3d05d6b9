//! JOB, and what JOB_BATCH says of a job.

use tidemill_record::value::{JobValue, Value};
use tidemill_record::{JobIntent as Intent, RecordView};

use super::fresh::Given;
use super::{Projected, Projector, cut, json, some};
use crate::draft::Stored;
use crate::tables::Job;

impl Projector {
    pub(super) fn job(&mut self, record: &RecordView<'_>, stored: &Stored<'_>) -> Projected {
        let header = &record.header;
        let Some(intent) = Intent::from_intent(header.intent) else { return Ok(()) };
        let value = JobValue::take(record.body)?;
        let instance = value.process_instance_key;
        if intent != Intent::Created && !self.draft.runs(instance, stored)? {
            return Ok(());
        }
        // The state of a job is the last event that tells one.
        let state = match intent {
            Intent::Created | Intent::Yielded | Intent::RecurredAfterBackoff => Some(Intent::Created),
            Intent::TimeoutUpdated | Intent::Updated => None,
            other => Some(other),
        };
        let element_id = match self.draft.elements.get(value.element_instance_key, stored)? {
            // A job whose error nobody catches names no element.
            Some(element) => element.element_id.clone(),
            None => value.element_id.into(),
        };
        let before = self.draft.jobs.get(header.key, stored)?;
        let (created, before_state) = before.map_or((header.timestamp, 0), |job| (job.created, job.state));
        let is_over = matches!(intent, Intent::Completed | Intent::Canceled | Intent::ErrorThrown);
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
            error_code: cut(value.error_code),
            error_message: cut(value.error_message),
            headers: json(value.custom_headers),
            created,
            updated: header.timestamp,
            ended: if is_over { header.timestamp } else { 0 },
        });
        Ok(())
    }

    /// A worker has got a job.
    pub(super) fn job_was_given(&mut self, given: &Given, stored: &Stored<'_>) -> rusqlite::Result<()> {
        if let Some(job) = self.draft.jobs.get(given.job, stored)? {
            job.worker = given.worker.clone();
            (job.deadline, job.updated) = (given.deadline, given.time);
        }
        Ok(())
    }
}
