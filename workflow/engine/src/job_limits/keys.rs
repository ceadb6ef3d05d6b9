//! Gives jobs the key that the expression of their policy returns. Only its hash is stored.

use std::sync::Arc;

use tidemill_feel::budget::Reading;
use tidemill_model::PropertyText;
use tidemill_record::value::{JobKey, JobValue};
use tidemill_record::{LimitPhase, PermitTable};

use super::Changes;
use crate::behavior::incidents;
use crate::context::Context;
use crate::expression::{self, Property};
use crate::failure::Failure;
use crate::limits::{JOB_POLICIES_MAX, PERMIT_ITEMS_MAX, STEPS_IN_BATCH_SOFT};
use crate::state::{LimitRow, PolicyRow, WHOLE_LIMIT};
use crate::table::{text_hash, text_hash_wide};

/// The hash of the key that all jobs share whose expression returns null.
pub const NULL_HASH: i64 = 1;

/// The evaluation work of one step.
pub(super) struct Work(Reading);

impl Work {
    pub(super) fn begin() -> Self {
        Self(Reading::now())
    }

    pub(super) fn is_exhausted(&self) -> bool {
        self.0.steps_since() >= STEPS_IN_BATCH_SOFT
    }
}

/// Evaluates the key of a job in the scope of its element instance, and returns its hash.
pub(super) fn evaluate(
    context: &mut Context<'_, '_, '_>,
    job_type: u128,
    scope_key: i64,
) -> Result<i64, Failure> {
    let policy = context.state.job_policy(job_type).expect("a current limit has a policy");
    let source = policy.setting("key").expect("a limit for each key has an expression");
    let cache = &mut context.buffers.key_expressions;
    if cache.len() > JOB_POLICIES_MAX {
        cache.clear();
    }
    let property = Arc::clone(
        cache.entry_ref(source).or_insert_with(|| Arc::new(Property::new(&PropertyText::new(source)))),
    );
    let hash = expression::job_key(context, &property, scope_key, text_hash).map_err(|failure| {
        Failure::new(
            failure.error_type,
            format!("Cannot evaluate the key of the job policy: {}", failure.message),
        )
    })?;
    Ok(hash.map_or(NULL_HASH, |hash| hash as i64 | 2))
}

/// The limit under which the jobs of a type get their keys now.
fn keying_limit(context: &Context<'_, '_, '_>, policy: &PolicyRow) -> Option<LimitRow> {
    context.state.job_limit(policy.key_limit_id).filter(LimitRow::is_in_use)
}

/// The key of a job that is being created. If its expression fails, it gets none, and [`ensure`] raises the incident.
#[inline]
pub fn of_new_job(context: &mut Context<'_, '_, '_>, job_type: &str, scope_key: i64) -> JobKey {
    let Some(limit) = context.state.job_gate(job_type).and_then(|policy| keying_limit(context, &policy))
    else {
        return (0, 0);
    };
    evaluate(context, limit.job_type, scope_key).map_or((0, 0), |hash| (limit.id, hash))
}

/// Gives a key to an activatable job unless it has a current one. Returns false if the job has changed.
pub fn ensure(
    context: &mut Context<'_, '_, '_>,
    policy: &PolicyRow,
    job_key: i64,
    job: &JobValue<'_>,
) -> bool {
    if job.key_limit_id == policy.key_limit_id {
        return true;
    }
    let Some(limit) = keying_limit(context, policy) else { return true };
    match evaluate(context, text_hash_wide(job.job_type), job.element_instance_key) {
        Ok(key_hash) => {
            let mut changes = Changes::default();
            changes.mark(context.state, PermitTable::Job, (limit.id, key_hash), job_key);
            changes.wake(limit.job_type);
            changes.finish(context);
        }
        Err(failure) => incidents::create_for_job(context, job_key, &failure),
    }
    false
}

/// Gives keys to the next jobs that were waiting before the limit existed. Returns those whose expression has failed.
pub(super) fn assign_next(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    limit: LimitRow,
) -> Vec<(i64, Failure)> {
    let (mut failures, mut from, work) = (Vec::new(), limit.cursor_key, Work::begin());
    changes.wake(limit.job_type);
    for _ in 0..PERMIT_ITEMS_MAX {
        let Some(job_key) = context.state.activatable_from(limit.job_type, from) else {
            changes.put_limit(context.state, &LimitRow { phase: LimitPhase::Active, cursor_key: 0, ..limit });
            return failures;
        };
        from = job_key + 1;
        let (_, job) = context.state.job_place(job_key).expect("an activatable job exists");
        if job.policy_key.0 != limit.id {
            match evaluate(context, limit.job_type, job.element_instance_key) {
                Ok(key_hash) => changes.mark(context.state, PermitTable::Job, (limit.id, key_hash), job_key),
                Err(failure) => failures.push((job_key, failure)),
            }
        }
        if work.is_exhausted() {
            break;
        }
    }
    changes.put_limit(context.state, &LimitRow { cursor_key: from, ..limit });
    failures
}

const _: () = assert!(NULL_HASH != WHOLE_LIMIT && NULL_HASH & 2 == 0, "other hashes have this bit");
