//! JOB_BATCH ACTIVATED: a worker has activated the jobs until their deadlines.

use tidemill_record::value::{JobBatchValue, JobValue, Value};

use super::ApplierContext;
use super::job::put_encoded_job;
use crate::state::JobState;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let jobs = JobBatchValue::take_jobs(context.record.body);
    let (job_keys, jobs) = jobs.expect("written by the engine or validated before");
    assert_eq!(job_keys.len(), jobs.len(), "each activated job has its key");
    for (key, encoded) in job_keys.iter().zip(jobs.encoded_values()) {
        let job = JobValue::take(encoded).expect("written by the engine or validated before");
        put_encoded_job(context.state, key, JobState::Activated, &job, encoded);
    }
}
