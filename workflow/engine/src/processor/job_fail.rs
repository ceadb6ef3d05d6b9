//! JOB FAIL: with retries left the job becomes activatable again, immediately or after its back-off. Without retries it
//! gets an incident.

use tidemill_record::RejectionType;
use tidemill_record::value::JobValue;

use super::{decode, job};
use crate::behavior::retries;
use crate::context::{Context, Outcome};
use crate::state::JobState;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: JobValue<'_> = decode(context, body)?;
    let key = context.header.key;
    let job_state = job::state_or_reject(context, "fail", body)?;
    if matches!(job_state, JobState::Failed | JobState::ErrorThrown) {
        let reason =
            format!("Expected to fail job with key '{key}', but it is in state '{}'", job_state.name());
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    job::check_lease(context, "fail", value.lease_token, body)?;
    retries::fail(context, key, &value, |context, written| context.respond(written));
    Ok(())
}
