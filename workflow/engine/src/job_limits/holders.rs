//! Ties the permit of an activated job to the work that it stands for, where the job's state differs from that.

use tidemill_record::PermitTable;
use tidemill_record::value::CONNECTOR_WORKER;

use super::Changes;
use crate::context::Context;
use crate::limits::PERMIT_ITEMS_MAX;
use crate::state::{AccountRow, LimitRow, NO_RATES, State, number_row};
use crate::table::text_hash_wide;

number_row! {
    /// A canceled job whose call may still be running.
    LingerRow {
        /// The end of its timeout, epoch ms.
        deadline: i64 = 0, "deadline";
    } optional {
        /// The lower half of its type's hash. A new limit of that type counts it with its last key and host.
        job_type: i64 = 0;
        /// The hash of its key.
        key_hash: i64 = 0;
        /// Its host key.
        host: i64 = 0;
    }
}

fn scheduled_account(state: &State, job_key: i64) -> Option<(i64, i64)> {
    state
        .accounts_of_holder(job_key)
        .find(|id| state.job_limit(id.0).as_ref().is_some_and(LimitRow::is_scheduled))
}

/// A job is about to be canceled. If the connector runs it, it keeps its permit until the call is aborted or its timeout ends.
pub fn linger(context: &mut Context<'_, '_, '_>, job_key: i64) {
    let state = &*context.state;
    if state.permit_holders.is_empty() || state.accounts_of_holder(job_key).next().is_none() {
        return;
    }
    // Its permit may be from a limit that has just been replaced.
    let is_scheduled =
        |job_type| state.job_gate(job_type).is_some_and(|it| state.scheduled_limit(&it).is_some());
    let job = state.job(job_key).map(|row| row.job);
    if let Some(job) = job.filter(|job| job.worker == CONNECTOR_WORKER && is_scheduled(job.job_type)) {
        let (job_type, mut changes) = (text_hash_wide(job.job_type) as i64, Changes::default());
        let row = LingerRow { deadline: job.deadline, job_type, key_hash: job.key_hash, host: job.host_key };
        changes.put(context.state, PermitTable::Linger, (0, 0), job_key, &row);
        changes.finish(context);
    }
}

/// The worker has stopped working on a job that is canceled, or whose result a suspension refuses.
pub fn release(context: &mut Context<'_, '_, '_>, job_key: i64) {
    if scheduled_account(context.state, job_key).is_some() || context.state.lingering_jobs.contains(&job_key)
    {
        let mut changes = Changes::default();
        changes.mark(context.state, PermitTable::Release, (0, 0), job_key);
        changes.finish(context);
    }
}

/// Releases the permits of the canceled jobs whose timeouts have ended.
pub(super) fn release_overdue(context: &mut Context<'_, '_, '_>, changes: &mut Changes) {
    let due = context
        .state
        .due_lingering
        .range_from((i64::MIN, i64::MIN))
        .take_while(|due| due.0 <= context.now_ms());
    for (_, job_key) in Vec::from_iter(due.take(PERMIT_ITEMS_MAX)) {
        changes.mark(context.state, PermitTable::Release, (0, 0), job_key);
    }
}

/// A job that was activated at this time is about to be returned without having started, so it does not count towards a rate.
pub fn refund(context: &mut Context<'_, '_, '_>, job_key: i64, activated_at: i64) {
    let Some(id) = scheduled_account(context.state, job_key) else { return };
    let (mut changes, account) = (Changes::default(), context.state.permit_account(id));
    // An account that has had no grant has only the jobs from before its limit.
    if [0, NO_RATES].contains(&account.unrated) || activated_at < account.refunds_from {
        return;
    }
    let refunded_at = if account.refunded > 0 { account.refunded_at.min(activated_at) } else { activated_at };
    changes.put(
        context.state,
        PermitTable::Account,
        id,
        0,
        &AccountRow { refunded: account.refunded + 1, refunded_at, ..account },
    );
    changes.finish(context);
}
