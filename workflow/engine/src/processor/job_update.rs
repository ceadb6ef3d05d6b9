//! JOB UPDATE_RETRIES, UPDATE_TIMEOUT and UPDATE. The last one changes all of its `changed_attributes` or none of them.

use tidemill_record::value::JobValue;
use tidemill_record::{JobIntent, RejectionType, ValueType};

use super::{decode, job};
use crate::behavior::leases;
use crate::context::{Context, Outcome};
use crate::log::WrittenRecord;
use crate::state::JobState;

/// An attribute that can be updated.
#[derive(Clone, Copy)]
enum Attribute {
    Retries,
    /// It is counted from now, and only an activated job has one.
    Timeout,
    Priority,
}

/// UPDATE_RETRIES
pub fn retries(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    update_one(context, Attribute::Retries, body)
}

/// UPDATE_TIMEOUT
pub fn timeout(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    update_one(context, Attribute::Timeout, body)
}

fn update_one(context: &mut Context<'_, '_, '_>, attribute: Attribute, body: &[u8]) -> Outcome {
    let value: JobValue<'_> = decode(context, body)?;
    let job_state = job::state_for_update(context, value.lease_token, body)?;
    check(context, attribute, job_state, &value, body)?;
    let written = change(context, attribute, &value);
    context.respond(written);
    Ok(())
}

/// UPDATE
pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: JobValue<'_> = decode(context, body)?;
    let key = context.header.key;
    let job_state = job::state_for_update(context, value.lease_token, body)?;
    let all =
        [("retries", Attribute::Retries), ("timeout", Attribute::Timeout), ("priority", Attribute::Priority)];
    let changed = all.into_iter().filter(|(name, _)| value.changed_attributes.iter().any(|it| it == *name));
    if value.changed_attributes.is_empty() || changed.clone().count() != value.changed_attributes.len() {
        let reason = format!(
            "Expected to update job with key '{key}', but the changes must be among retries, timeout and priority"
        );
        return context.reject(RejectionType::InvalidArgument, &reason, body);
    }
    for (_, attribute) in changed.clone() {
        check(context, attribute, job_state, &value, body)?;
    }
    for (_, attribute) in changed {
        change(context, attribute, &value);
    }
    let row = context.state.job(key).expect("the guard checked that the job exists");
    let updated = JobValue { changed_attributes: value.changed_attributes, ..row.job };
    let written = context.log.event(key, ValueType::Job, JobIntent::Updated, &updated);
    context.apply(written);
    context.respond(written);
    Ok(())
}

fn check(
    context: &mut Context<'_, '_, '_>,
    attribute: Attribute,
    job_state: JobState,
    value: &JobValue<'_>,
    body: &[u8],
) -> Outcome {
    let key = context.header.key;
    match attribute {
        Attribute::Retries if value.retries < 1 => {
            let reason = format!(
                "Expected to update retries for job with key '{key}' with a positive amount of retries, \
                 but the amount given was '{}'",
                value.retries
            );
            context.reject(RejectionType::InvalidArgument, &reason, body)
        }
        Attribute::Timeout if job_state != JobState::Activated => {
            let reason =
                format!("Expected to update the timeout of job with key '{key}', but it is not active");
            context.reject(RejectionType::InvalidState, &reason, body)
        }
        _ => Ok(()),
    }
}

/// Writes and applies the event for one attribute.
fn change(context: &mut Context<'_, '_, '_>, attribute: Attribute, value: &JobValue<'_>) -> WrittenRecord {
    let key = context.header.key;
    let (deadline, granted_timeout) = leases::deadline(context.now_ms(), value.timeout);
    let job = context.state.job(key).expect("the guard checked that the job exists").job;
    let (intent, updated) = match attribute {
        Attribute::Retries => (JobIntent::RetriesUpdated, JobValue { retries: value.retries, ..job }),
        Attribute::Timeout => (JobIntent::TimeoutUpdated, JobValue { deadline, granted_timeout, ..job }),
        Attribute::Priority => (JobIntent::PriorityUpdated, JobValue { priority: value.priority, ..job }),
    };
    context.streams.note_deadline(key, updated.deadline);
    let written = context.log.event(key, ValueType::Job, intent, &updated);
    context.apply(written);
    written
}
