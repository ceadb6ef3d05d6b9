//! Lets the REST connector continue while partition 1 is unavailable, if nobody has set a limit for its jobs.
//!
//! The limit per host is automatic, so it must not make a topic depend on partition 1. A partition whose report is not
//! acknowledged lends itself permits, up to that limit for each host. It reports them as a negative return, so the accounts
//! are right again afterwards. Meanwhile, each connector process still limits its own calls.

use tidemill_model::input_branches::REST_JOB_TYPE;
use tidemill_record::{LimitPhase, PermitTable};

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

/// The limit of the connector's jobs and its number, if that is their only setting and permits are lent here.
fn automatic_limit(state: &State, config: &EngineConfig) -> Option<(LimitRow, i64)> {
    if !config.lends_host_permits || state.is_permit_link_free(SCHEDULER) {
        return None;
    }
    let policy = state.job_policy(text_hash_wide(REST_JOB_TYPE))?;
    let is_retry = |name| tidemill_model::retry_policy::SETTINGS.contains(&name);
    let is_automatic = policy.settings.iter().all(|it| it.name == HOST_CONCURRENCY || is_retry(it.name));
    let limit = state.job_limit(policy.key_limit_id).filter(|it| is_automatic && it.is_scheduled())?;
    Some((limit, policy.setting(HOST_CONCURRENCY)?.parse().ok()?))
}

/// The accounts whose jobs wait although their host has room, each with its missing permits.
fn needs(state: &State, limit: i64, concurrency: i64) -> impl Iterator<Item = (AccountId, i64)> {
    let ids = state.permit_accounts.keys().range_from((limit, i64::MIN)).take_while(move |id| id.0 == limit);
    let missing = move |id| {
        let account = state.permit_account(id);
        (id, account.waiting.min(concurrency - account.active) - account.permits)
    };
    ids.filter(|id| ![WHOLE_LIMIT, INVALID_HASH].contains(&id.1)).map(missing).filter(|(_, count)| *count > 0)
}

/// Whether [`lend`] has something to do.
pub(super) fn is_due(state: &State, config: &EngineConfig) -> bool {
    automatic_limit(state, config).is_some_and(|(limit, concurrency)| {
        limit.phase == LimitPhase::Counted || needs(state, limit.id, concurrency).next().is_some()
    })
}

pub(super) fn lend(state: &mut State, config: &EngineConfig, changes: &mut Changes) {
    let Some((limit, concurrency)) = automatic_limit(state, config) else { return };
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
            &AccountRow { permits, returned, is_stale: true, ..before },
        );
        changes.wake(limit.job_type);
    }
}
