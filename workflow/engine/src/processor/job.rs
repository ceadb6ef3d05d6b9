//! Common code of job commands.

use tidemill_record::{Intent, JobIntent, RejectionType};

use crate::context::{Context, Outcome, Rejected};
use crate::job_limits::holders;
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

/// Whether a worker that sends this command has stopped working on the job.
pub fn is_final_report(intent: Intent) -> bool {
    matches!(
        JobIntent::from_intent(intent),
        Some(JobIntent::Complete | JobIntent::Fail | JobIntent::ThrowError | JobIntent::Yield)
    )
}

/// Rejects a command whose job does not exist.
pub fn reject_missing(context: &mut Context<'_, '_, '_>, to: &str, body: &[u8]) -> Outcome {
    let key = context.header.key;
    if context.state.lingering_jobs.contains(&key) && is_final_report(context.header.intent) {
        holders::release(context, key);
    }
    let reason = format!("Expected to {to} job with key '{key}', but no such job was found");
    context.reject(RejectionType::NotFound, &reason, body)
}

/// Rejects a command for a leased job unless it has the current token.
pub fn check_lease(context: &mut Context<'_, '_, '_>, to: &str, token: &str, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let (_, place) = context.state.job_place(key).expect("the caller checked that the job exists");
    if place.lease_token.is_empty() || place.lease_token == token {
        if is_final_report(context.header.intent) {
            let worker = || context.state.job(key).map_or("", |row| row.job.worker);
            context.streams.note_answer(key, place.job_type, worker);
        }
        return Ok(());
    }
    let problem =
        if token.is_empty() { "no lease token was given" } else { "the lease token is not the current one" };
    let reason = format!("Expected to {to} job with key '{key}', but it is leased and {problem}");
    context.reject(RejectionType::InvalidState, &reason, body)
}

/// Rejects a worker's report of a failure or an error if the job is missing, already has one, or is leased to another worker.
pub fn check_can_fail(context: &mut Context<'_, '_, '_>, to: &str, token: &str, body: &[u8]) -> Outcome {
    let job_state = state_or_reject(context, to, body)?;
    if matches!(job_state, JobState::Failed | JobState::ErrorThrown) {
        let (key, state) = (context.header.key, job_state.name());
        let reason = format!("Expected to {to} job with key '{key}', but it is in state '{state}'");
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    check_lease(context, to, token, body)
}

/// Like [`state_or_reject`] for an update. It needs no lease token, but one that it has must be the current one.
pub fn state_for_update(
    context: &mut Context<'_, '_, '_>,
    token: &str,
    body: &[u8],
) -> Result<JobState, Rejected> {
    let job_state = state_or_reject(context, "update", body)?;
    if !token.is_empty() {
        check_lease(context, "update", token, body)?;
    }
    Ok(job_state)
}
