//! Common code of job commands.

use tidemill_record::RejectionType;

use crate::context::{Context, Outcome, Rejected};
use crate::state::JobState;

/// Returns the state of the command's job, or rejects the command if the job does not exist.
pub fn state_or_reject(
    context: &mut Context<'_, '_, '_>,
    to: &str,
    body: &[u8],
) -> Result<JobState, Rejected> {
    if let Some(row) = context.state.job(context.header.key) {
        return Ok(row.job_state());
    }
    Err(reject_missing(context, to, body).expect_err("a rejection was written"))
}

/// Rejects a command whose job does not exist.
pub fn reject_missing(context: &mut Context<'_, '_, '_>, to: &str, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let reason = format!("Expected to {to} job with key '{key}', but no such job was found");
    context.reject(RejectionType::NotFound, &reason, body)
}
