//! JOB TIMED_OUT, RECURRED_AFTER_BACKOFF and YIELDED: the job can be activated again.

use tidemill_record::value::JobValue;

use super::ApplierContext;
use super::job::put_job;
use crate::state::JobState;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, job): (i64, JobValue<'_>) = (context.key(), context.value());
    put_job(context.state, key, JobState::Activatable, &job);
}
