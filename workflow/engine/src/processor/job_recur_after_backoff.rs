//! JOB RECUR_AFTER_BACKOFF: the back-off of a failed job is over, or is from before the time was set back.

use tidemill_record::{JobIntent, RejectionType, ValueType};

use super::job;
use crate::behavior::push;
use crate::context::{Context, Outcome};
use crate::state::{JobState, starts_later};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let job_state = job::state_or_reject(context, "back off", body)?;
    let row = context.state.job(key).expect("the guard checked that the job exists");
    let (end_ms, now_ms) = (row.job.recurring_time, context.log.timestamp);
    let is_due = end_ms <= now_ms || starts_later(end_ms, row.job.retry_backoff, now_ms);
    if job_state != JobState::Failed
        || !is_due
        || !context.state.backoffs.contains(&(row.job.recurring_time, key))
    {
        let reason =
            format!("Expected to back off failed job with key '{key}', but it must have failed and rested");
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let written = context.log.event(key, ValueType::Job, JobIntent::RecurredAfterBackoff, &row.job);
    context.apply(written);
    push::publish_again(context, key);
    Ok(())
}
