//! JOB TIMEOUT_UPDATED: changes the deadline of the activation.

use tidemill_record::value::JobValue;

use super::ApplierContext;
use super::job::put_job;
use super::permit_accounts::rewind_counts;
use crate::state::JobState;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, job): (i64, JobValue<'_>) = (context.key(), context.value());
    put_job(context.state, key, JobState::Activated, &job);
    rewind_counts(context.state, job.deadline);
}
