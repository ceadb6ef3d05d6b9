//! Lets the REST connector continue while partition 1 is unavailable, if nobody has set a limit for its jobs.
//!
//! The limit per host is automatic, so it must not make a topic depend on partition 1. A partition whose report is not
//! acknowledged lends itself permits, up to that limit for each host. It reports them as a negative return, so the accounts
//! are right again afterwards. Meanwhile, each connector process still limits its own calls.

use tidemill_model::input_branches::REST_JOB_TYPE;
use tidemill_record::{LimitPhase, PermitMode, PermitTable};

use super::settings::HOST_CONCURRENCY;
use super::{Changes, SCHEDULER};
use crate::config::EngineConfig;
use crate::limits::{PERMIT_ITEMS_MAX, PERMIT_STALL_MS};
use crate::state::{AccountId, AccountRow, INVALID_HASH, LimitRow, State, WHOLE_LIMIT};
use crate::table::text_hash_wide;

/// Whether partition 1 has not acknowledged this partition's last report in time.
pub fn is_scheduler_silent(state: &State, now_ms: i64) -> bool {
    !state.is_permit_link_free(SCHEDULER)
        && now_ms.saturating_sub(state.permit_link(SCHEDULER).sent_at) >= PERMIT_STALL_MS
}

/// The limit of the connector's jobs and its number, if that is their only setting.
fn automatic_limit(state: &State, config: &EngineConfig) -> Option<(LimitRow, i64)> {
    if config.may_have_host_limits {
        return None;
    }
    let policy = state.job_policy(text_hash_wide(REST_JOB_TYPE))?;
    let is_retry = |name| tidemill_model::retry_policy::SETTINGS.contains(&name);
    let is_automatic = policy.settings.iter().all(|it| it.name == HOST_CONCURRENCY || is_retry(it.name));
    let limit = state.job_limit(policy.key_limit_id).filter(|it| is_automatic && it.is_scheduled())?;
    Some((limit, policy.setting(HOST_CONCURRENCY)?.parse().ok()?))
}

/// The automatic limit, if this partition is lending itself permits.
fn lent_limit(state: &State, config: &EngineConfig) -> Option<(LimitRow, i64)> {
    let is_lending = config.is_scheduler_silent && !state.is_permit_link_free(SCHEDULER);
    is_lending.then(|| automatic_limit(state, config)).flatten()
}

fn is_of_host(id: &AccountId) -> bool {
    ![WHOLE_LIMIT, INVALID_HASH].contains(&id.1)
}

/// How many more permits an account may hold. A grant can answer a report from before the partition lent itself some.
pub(super) fn room(state: &State, config: &EngineConfig, id: AccountId, account: &AccountRow) -> i64 {
    let limit = automatic_limit(state, config).filter(|(limit, _)| limit.id == id.0 && is_of_host(&id));
    limit.map_or(i64::MAX, |(_, concurrency)| (concurrency - account.active - account.permits).max(0))
}

/// The accounts whose jobs wait although their host has room, each with its missing permits.
fn needs(state: &State, limit: i64, concurrency: i64) -> impl Iterator<Item = (AccountId, i64)> {
    let ids = state.permit_accounts.keys().range_from((limit, i64::MIN)).take_while(move |id| id.0 == limit);
    let missing = move |id| {
        let account = state.permit_account(id);
        (id, account.waiting.min(concurrency - account.active) - account.permits)
    };
    ids.filter(is_of_host).map(missing).filter(|(_, count)| *count > 0)
}

/// Whether [`lend`] has something to do.
pub(super) fn is_due(state: &State, config: &EngineConfig) -> bool {
    lent_limit(state, config).is_some_and(|(limit, concurrency)| {
        limit.phase == LimitPhase::Counted || needs(state, limit.id, concurrency).next().is_some()
    })
}

pub(super) fn lend(state: &mut State, config: &EngineConfig, changes: &mut Changes) {
    let Some((limit, concurrency)) = lent_limit(state, config) else { return };
    if limit.phase == LimitPhase::Counted {
        return changes.put_limit(state, &LimitRow { phase: LimitPhase::Keying, ..limit });
    }
    for (id, count) in Vec::from_iter(needs(state, limit.id, concurrency).take(PERMIT_ITEMS_MAX)) {
        let before = state.permit_account(id);
        let (permits, returned) = (before.permits + count, before.returned - count);
        changes.put(
            state,
            PermitTable::Account,
            id,
            0,
            &AccountRow { permits, returned, mode: PermitMode::Own, stock: 0, is_stale: true, ..before },
        );
        changes.wake(limit.job_type);
    }
}
