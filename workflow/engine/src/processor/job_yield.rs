//! JOB YIELD: an activated job did not reach its client, and becomes activatable again. The gateway has closed the stream
//! before, or has taken its credit away. So the job may be pushed to another stream, in an entry of its own.

use tidemill_record::frame::{FrameKind, JobsAvailableFrame};
use tidemill_record::{JobIntent, RejectionType, ValueType};

use super::job;
use crate::behavior::push;
use crate::context::{Context, Outcome};
use crate::job_limits::keys;
use crate::state::JobState;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let job_state = job::state_or_reject(context, "yield", body)?;
    if job_state != JobState::Activated {
        let reason =
            format!("Expected to yield job with key '{key}', but it is in state '{}'", job_state.name());
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let row = context.state.job(key).expect("the guard checked that the job exists");
    let written = context.log.event(key, ValueType::Job, JobIntent::Yielded, &row.job);
    let partition_id = i32::from(context.config.partition_id);
    let notice = JobsAvailableFrame { job_type: row.job.job_type, partition_id };
    context.effects.frame(FrameKind::JobsAvailable, &notice);
    context.streams.job_returned(row.job.job_type);
    let policy = context.state.job_gate(row.job.job_type);
    context.apply(written);
    if let Some(policy) = policy.filter(|_| !context.log.overflowed()) {
        push::with_job(context, key, |context, job| keys::ensure(context, &policy, key, job));
    }
    Ok(())
}
