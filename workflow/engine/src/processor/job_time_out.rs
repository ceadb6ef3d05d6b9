//! JOB TIME_OUT: the deadline of an activated job has passed, so it becomes activatable again. After as many timeouts as its
//! retry policy allows, it fails without retries instead. A timeout from before the time was set back is restarted.

use tidemill_record::value::JobValue;
use tidemill_record::{JobIntent, RejectionType, ValueType};

use super::job;
use crate::behavior::{push, retries};
use crate::context::{Context, Outcome};
use crate::state::{JobState, starts_later};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let job_state = job::state_or_reject(context, "time out", body)?;
    let row = context.state.job(key).expect("the guard checked that the job exists");
    let (now_ms, timeout) = (context.log.timestamp, row.job.granted_timeout);
    if job_state == JobState::Activated && starts_later(row.job.deadline, timeout, now_ms) {
        let restarted = JobValue { deadline: now_ms.saturating_add(timeout), ..row.job };
        context.streams.note_deadline(key, restarted.deadline);
        let written = context.log.event(key, ValueType::Job, JobIntent::TimeoutUpdated, &restarted);
        context.apply(written);
        return Ok(());
    }
    if job_state != JobState::Activated || row.job.deadline > now_ms {
        let reason = format!(
            "Expected to time out activated job with key '{key}', but it must be activated and overdue"
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    // A worker cannot complete the job of a suspended instance, so such a timeout does not count.
    let is_counted = !context.state.is_suspended(row.job.process_instance_key);
    let count_max = retries::policy_of(context, key).timeout_count_max.filter(|_| is_counted);
    let job = context.state.job(key).expect("the guard checked that the job exists").job;
    if is_counted {
        context.streams.note_timeout(key, &job, context.keys.now_ms());
    }
    let timeout_count = job.timeout_count.saturating_add(count_max.is_some().into());
    let written =
        context.log.event(key, ValueType::Job, JobIntent::TimedOut, &JobValue { timeout_count, ..job });
    context.apply(written);
    match count_max.filter(|count_max| timeout_count >= *count_max) {
        None => push::publish_again(context, key),
        Some(count_max) => {
            let error_message = &format!(
                "The job has timed out {timeout_count} time(s), and its 'maxTimeouts' is {count_max}."
            );
            retries::fail(
                context,
                key,
                &JobValue { retries: 0, error_message, ..JobValue::default() },
                |_, _| {},
            );
        }
    }
    Ok(())
}
