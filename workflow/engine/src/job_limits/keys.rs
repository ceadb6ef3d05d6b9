//! Gives jobs the key that the expression of their policy returns, and the host of their URL. Only hashes are stored.

use std::sync::Arc;

use tidemill_feel::budget::Reading;
use tidemill_model::PropertyText;
use tidemill_record::message_pack::Reader;
use tidemill_record::value::JobValue;
use tidemill_record::{LimitPhase, PermitTable, host_key};

use super::Changes;
use crate::context::Context;
use crate::expression::{self, Property};
use crate::failure::Failure;
use crate::limits::{
    HOST_ALIAS_MS, HOST_ALIASES_MAX, JOB_POLICIES_MAX, PERMIT_ITEMS_MAX, STEPS_IN_BATCH_SOFT,
};
use crate::state::{INVALID_HASH, LimitRow, NULL_HASH, NumberRow, PolicyRow, State, WHOLE_LIMIT, number_row};
use crate::table::text_hash;

/// A longer error of a key is shortened.
const ERROR_CHARS_MAX: usize = 500;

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
    let Some(source) = policy.setting("key") else { return Ok(NULL_HASH) };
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

/// The host key that the variable `url` suggests.
fn guessed_host(state: &State, scope_key: i64) -> i64 {
    let value = state.variable(scope_key, "url").map(|(scope, row)| state.value_of(scope, &row));
    host_key::of_url(value.as_deref().and_then(|value| Reader::new(value).text()).unwrap_or_default())
}

number_row! {
    /// The real host key for a guessed one.
    AliasRow {
        /// The key.
        host: i64 = 0, "host";
        /// When the connector has reported it, epoch ms.
        learned_at: i64 = 0, "learnedAt";
    }
}

/// The host key of a job; 0 if its limit has no hosts. `known` is the one that it already has, or 0.
pub(super) fn host_of(context: &Context<'_, '_, '_>, limit: &LimitRow, scope_key: i64, known: i64) -> i64 {
    if !limit.has_hosts || known != 0 {
        return if limit.has_hosts { known } else { 0 };
    }
    let guess = guessed_host(context.state, scope_key);
    let is_recent =
        |alias: &AliasRow| (0..HOST_ALIAS_MS).contains(&context.now_ms().saturating_sub(alias.learned_at));
    context.state.host_aliases.row(&guess).filter(is_recent).map_or(guess, |alias| alias.host)
}

/// The connector has resolved the secrets in a job's URL. The next jobs with the same URL get that host at once.
pub fn learn_host(context: &mut Context<'_, '_, '_>, scope_key: i64, host: i64) {
    let (learned_at, state, mut changes) = (context.now_ms(), &mut *context.state, Changes::default());
    let guess = guessed_host(state, scope_key);
    if state.host_aliases.len() >= HOST_ALIASES_MAX {
        let keys = state.host_aliases.keys();
        let evicted = keys.first_from(&guess).or_else(|| keys.first_from(&i64::MIN)).expect("it is full");
        changes.mark(state, PermitTable::Alias, (0, 0), evicted);
    }
    changes.put(state, PermitTable::Alias, (0, 0), guess, &AliasRow { host, learned_at });
    changes.finish(context);
}

/// The limit under which the jobs of a type get their keys now.
fn keying_limit(state: &State, policy: &PolicyRow) -> Option<LimitRow> {
    state.job_limit(policy.key_limit_id).filter(LimitRow::is_in_use)
}

/// Sets the fields of a new job that its policy needs. If its expression fails, it gets no key, and [`ensure`] handles that.
#[inline]
pub fn prepare(context: &mut Context<'_, '_, '_>, job: &mut JobValue<'_>) {
    let Some(policy) = context.state.job_gate(job.job_type) else { return };
    job.created_at = context.now_ms();
    if let Some(limit) = keying_limit(context.state, &policy)
        && let Ok(key_hash) = evaluate(context, limit.job_type, job.element_instance_key)
    {
        let host_key = host_of(context, &limit, job.element_instance_key, 0);
        (job.key_limit_id, job.key_hash, job.host_key) = (limit.id, key_hash, host_key);
    }
}

/// Gives a key to an activatable job. One that cannot be evaluated holds the job.
fn assign(context: &mut Context<'_, '_, '_>, changes: &mut Changes, limit: &LimitRow, job_key: i64) {
    let (_, job) = context.state.job_place(job_key).expect("an activatable job exists");
    // Only a change of its variables assigns a job under the same limit again.
    let (scope_key, known_host) =
        (job.element_instance_key, if job.policy_key.0 == limit.id { 0 } else { job.host_key });
    match evaluate(context, limit.job_type, scope_key) {
        Ok(key_hash) => match host_of(context, limit, scope_key, known_host) {
            0 => changes.mark(context.state, PermitTable::Job, (limit.id, key_hash), job_key),
            number => changes.put(
                context.state,
                PermitTable::Job,
                (limit.id, key_hash ^ number),
                job_key,
                &NumberRow { number },
            ),
        },
        Err(failure) => {
            let message = format!("{:.ERROR_CHARS_MAX$}", failure.message);
            if context.state.key_errors.get(&limit.id) != Some(message.as_bytes()) {
                changes.put_bytes(
                    context.state,
                    PermitTable::KeyError,
                    (limit.id, WHOLE_LIMIT),
                    0,
                    message.as_bytes(),
                );
            }
            changes.mark(context.state, PermitTable::Job, (limit.id, INVALID_HASH), job_key);
        }
    }
    changes.wake(limit.job_type);
}

/// Gives a key to an activatable job unless it has a valid and current one. Returns false if the job has changed.
pub fn ensure(
    context: &mut Context<'_, '_, '_>,
    policy: &PolicyRow,
    job_key: i64,
    job: &JobValue<'_>,
) -> bool {
    if job.key_limit_id == policy.key_limit_id && job.key_hash != INVALID_HASH {
        return true;
    }
    let Some(limit) = keying_limit(context.state, policy) else { return true };
    let mut changes = Changes::default();
    assign(context, &mut changes, &limit, job_key);
    changes.finish(context);
    false
}

/// Variables of a task were set, so its waiting job may call another host.
pub fn update_host(context: &mut Context<'_, '_, '_>, job_key: i64) {
    let state = &*context.state;
    let Some((_, job)) =
        (job_key >= 0 && !state.keyed_jobs.is_empty()).then(|| state.job_place(job_key)).flatten()
    else {
        return;
    };
    let (limit_id, queue) = job.policy_key;
    let is_waiting = state.keyed_jobs.contains(&(limit_id, queue, -i64::from(job.priority), job_key));
    if let Some(limit) = state.job_limit(limit_id).filter(|limit| limit.has_hosts && is_waiting) {
        let mut changes = Changes::default();
        assign(context, &mut changes, &limit, job_key);
        changes.finish(context);
    }
}

/// Variables of an instance were set, so the invalid keys of its jobs are evaluated again.
pub fn retry_invalid(context: &mut Context<'_, '_, '_>, process_instance_key: i64) {
    let state = &*context.state;
    let has_invalid = |limit: &LimitRow| state.permit_account((limit.id, INVALID_HASH)).waiting > 0;
    let ids = state.job_limits.keys().iter().take_while(|_| !state.key_errors.is_empty());
    let limits = Vec::from_iter(ids.filter_map(|id| state.job_limit(id)).filter(has_invalid));
    if limits.is_empty() {
        return;
    }
    let (mut elements, mut changes, mut at) = (vec![process_instance_key], Changes::default(), 0);
    while at < elements.len() && elements.len() <= PERMIT_ITEMS_MAX {
        elements.extend(state.children_of(elements[at]).take(PERMIT_ITEMS_MAX));
        at += 1;
    }
    if elements.len() > PERMIT_ITEMS_MAX {
        // The steps of the limits visit the jobs of a large instance.
        for limit in limits {
            changes.put_limit(context.state, &LimitRow { phase: LimitPhase::Keying, cursor_key: 0, ..limit });
        }
        return changes.finish(context);
    }
    for key in elements {
        let Some(job_key) = context.state.element(key).map(|row| row.job_key).filter(|key| *key >= 0) else {
            continue;
        };
        let Some((_, job)) = context.state.job_place(job_key) else { continue };
        let is_held = |limit: &&LimitRow| {
            context.state.keyed_jobs.contains(&(limit.id, INVALID_HASH, -i64::from(job.priority), job_key))
        };
        if let Some(limit) = limits.iter().find(is_held) {
            assign(context, &mut changes, limit, job_key);
        }
    }
    if !changes.items.list.is_empty() {
        changes.finish(context);
    }
}

/// Gives keys to the next jobs that were waiting before the limit existed.
pub(super) fn assign_next(context: &mut Context<'_, '_, '_>, changes: &mut Changes, limit: LimitRow) {
    let (mut from, work) = (limit.cursor_key, Work::begin());
    changes.wake(limit.job_type);
    for _ in 0..PERMIT_ITEMS_MAX {
        let Some(job_key) = context.state.activatable_from(limit.job_type, from) else {
            changes.put_limit(context.state, &LimitRow { phase: LimitPhase::Active, cursor_key: 0, ..limit });
            return;
        };
        from = job_key + 1;
        let (limit_id, key_hash) =
            context.state.job_place(job_key).expect("an activatable job exists").1.policy_key;
        if limit_id != limit.id || key_hash == INVALID_HASH {
            assign(context, changes, &limit, job_key);
        }
        if work.is_exhausted() {
            break;
        }
    }
    changes.put_limit(context.state, &LimitRow { cursor_key: from, ..limit });
}

const _: () = assert!((NULL_HASH | INVALID_HASH) & 2 == 0, "other hashes have this bit");
