//! The work of every partition: it reports the use of its permits, and receives new ones.

use std::collections::BTreeMap;

use tidemill_record::value::JobKey;
use tidemill_record::{LimitPhase, PermitMode, PermitTable};

use super::holders::LingerRow;
use super::{Changes, Items, Reports, keys, migration};
use crate::applier::permit_accounts::{demand, rank, request_mark};
use crate::context::Context;
use crate::limits::{
    DECLINED_PERMIT_MS, PERMIT_ITEMS_MAX, PERMIT_LEASE_DOUBLINGS_MAX, PERMIT_LEASE_MS, PERMIT_STOCK_MS,
};
use crate::state::{
    AccountId, AccountRow, LimitRow, NULL_HASH, NumberRow, PolicyRow, Rank, State, WHOLE_LIMIT, number_row,
};
use crate::table::text_hash_wide;

number_row! {
    /// An item of a REPORT message: the changes of one account since its last report.
    Report {
        /// The permits that it waits for. This replaces the previous number.
        wanted: i64 = 0, "wanted";
        /// The [`Rank`] of its next job.
        rank: i64 = 0, "rank";
        /// See [`AccountRow::spent`].
        spent: i64 = 0, "spent";
        /// The activations that have ended.
        released: i64 = 0, "released";
        /// The unused permits that it gives back.
        returned: i64 = 0, "returned";
        /// Whether its stock is running out.
        is_low: bool = false, "low";
        /// Jobs that were activated before the limit existed.
        counted: i64 = 0, "counted";
        /// Whether all such jobs of the limit have been reported.
        is_count_complete: bool = false, "countComplete";
    } optional {
        /// The epoch in which it waits.
        epoch: i64 = 0;
        /// The host key of its jobs.
        host: i64 = 0;
        /// The creation time of its next job, epoch ms, if the order of its key matters.
        created_at: i64 = 0;
        /// See [`AccountRow::refunded`].
        refunded: i64 = 0;
        /// See [`AccountRow::refunded_at`].
        refunded_at: i64 = 0;
        /// See [`LimitRow::is_dormant`].
        is_dormant: bool = false;
        /// The [`AccountRow::unrated`] of `spent` and `refunded`.
        unrated: i64 = 0;
    }
}

number_row! {
    /// An item of a GRANT message. The first one for a limit also means that all partitions have counted.
    Grant {
        /// The additional permits.
        permits: i64 = 0, "permits";
        /// Who waits for permits.
        mode: PermitMode = PermitMode::Own, "mode";
    } optional {
        /// The epoch in which the permits are valid.
        epoch: i64 = 0;
        /// See [`crate::state::CreditRow::unrated`].
        unrated: i64 = 0;
        /// See [`AccountRow::hold`].
        hold: i64 = 0;
        /// Whether the partition has to repeat its request.
        is_withdrawn: bool = false;
        /// See [`crate::state::CreditRow::lent_for`].
        lent_for: i64 = 0;
    }
}

/// Counts the next activated jobs towards a new limit, and then the canceled ones that linger. No job of its type is
/// activated meanwhile.
pub(super) fn count_activated(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    limit: LimitRow,
    report: &mut Items,
) {
    let count_max = if limit.counts_active() { PERMIT_ITEMS_MAX } else { 0 };
    let activated = context.state.deadlines.range_from((limit.cursor_deadline, limit.cursor_key));
    let activated: Vec<(i64, i64)> = activated.take(count_max).collect();
    let (mut holders, mut cursor, work) = (Vec::new(), None, keys::Work::begin());
    let is_counted = |state: &State, job_key| state.accounts_of_holder(job_key).any(|id| id.0 == limit.id);
    for (index, (deadline, job_key)) in activated.into_iter().enumerate() {
        if index + 1 == count_max || work.is_exhausted() {
            cursor = Some((deadline, job_key));
            break;
        }
        let (_, job) = context.state.job_place(job_key).expect("an activated job exists");
        if text_hash_wide(job.job_type) != limit.job_type || is_counted(context.state, job_key) {
            continue;
        }
        let (scope_key, known_host) = (job.element_instance_key, job.host_key);
        let (mut key_hash, mut host) = (WHOLE_LIMIT, 0);
        if limit.is_per_key {
            // A worker already has the job, so an invalid key cannot hold it.
            host = keys::host_of(context, &limit, scope_key, known_host);
            key_hash = keys::evaluate(context, limit.job_type, scope_key).unwrap_or(NULL_HASH) ^ host;
        }
        holders.push((job_key, key_hash, host));
    }
    if cursor.is_none() && limit.is_scheduled() {
        let state = &*context.state;
        let lingering = state.due_lingering.range_from((i64::MIN, i64::MIN)).filter_map(|(_, job_key)| {
            let row: LingerRow = state.lingering_jobs.row(&job_key)?;
            let host = if limit.has_hosts { row.host } else { 0 };
            let key_hash = if row.key_hash == 0 { NULL_HASH } else { row.key_hash };
            let key_hash = if limit.is_per_key { key_hash ^ host } else { WHOLE_LIMIT };
            (row.job_type == limit.job_type as i64 && !is_counted(state, job_key))
                .then_some((job_key, key_hash, host))
        });
        holders.extend(lingering.take(count_max - holders.len()));
        cursor = (holders.len() == count_max).then_some((i64::MAX, 0));
    }
    let mut counts = BTreeMap::<(i64, i64), i64>::new();
    for (job_key, key_hash, host) in holders {
        if host == 0 {
            changes.mark(context.state, PermitTable::Holder, (limit.id, key_hash), job_key);
        } else {
            changes.put(
                context.state,
                PermitTable::Holder,
                (limit.id, key_hash),
                job_key,
                &NumberRow { number: host },
            );
        }
        *counts.entry((key_hash, host)).or_default() += 1;
    }
    for ((key_hash, host), counted) in counts {
        report.push(
            PermitTable::Account,
            (limit.id, key_hash),
            0,
            &Report { counted, host, ..Report::default() },
        );
    }
    let (cursor_deadline, cursor_key) = cursor.unwrap_or_default();
    let phase = if cursor.is_some() { LimitPhase::Counting } else { LimitPhase::Counted };
    changes.put_limit(context.state, &LimitRow { phase, cursor_deadline, cursor_key, ..limit });
    if cursor.is_none() {
        let complete = Report { is_count_complete: true, ..Report::default() };
        report.push(PermitTable::Account, (limit.id, WHOLE_LIMIT), 0, &complete);
    }
}

fn accounts_from(state: &State, from: AccountId) -> Vec<AccountId> {
    let ids = state.permit_accounts.keys().range_from(from).take_while(|id| id.0 == from.0);
    ids.take(PERMIT_ITEMS_MAX).collect()
}

/// Withdraws the permits of the next accounts, and makes them repeat their requests.
pub(super) fn recall(state: &mut State, changes: &mut Changes, limit: LimitRow) {
    let mut ids = accounts_from(state, (limit.id, limit.recall_from));
    let next = (ids.len() == PERMIT_ITEMS_MAX).then(|| ids.pop()).flatten();
    for id in ids.into_iter().filter(|id| (id.1 == WHOLE_LIMIT) != limit.is_per_key) {
        let account = state.permit_account(id);
        let (returned, mode) = (account.returned + account.permits, PermitMode::Own);
        let withdrawn =
            AccountRow { permits: 0, stock: 0, returned, mode, is_stale: true, hold: 0, ..account };
        changes.put(state, PermitTable::Account, id, 0, &withdrawn);
    }
    changes.put_limit(
        state,
        &LimitRow { is_recalling: next.is_some(), recall_from: next.map_or(0, |id| id.1), ..limit },
    );
    changes.wake(limit.job_type);
}

/// Deletes an account of a limit that is no longer current. Its activations still count towards the rates.
fn drop_account(state: &mut State, changes: &mut Changes, id: AccountId, report: Option<&mut Items>) {
    let AccountRow { spent, host, unrated, refunded, refunded_at, .. } = state.permit_account(id);
    if let Some(report) = report.filter(|_| spent > 0 || refunded > 0) {
        let last = Report { spent, host, unrated, refunded, refunded_at, ..Report::default() };
        report.push(PermitTable::Account, id, 0, &last);
    }
    changes.put(state, PermitTable::Account, id, 0, &AccountRow::default());
}

/// Reports the next accounts of a closing limit.
pub(super) fn close(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    limit: LimitRow,
    report: &mut Items,
) {
    let ids = accounts_from(context.state, (limit.id, i64::MIN));
    ids.iter().for_each(|id| drop_account(context.state, changes, *id, Some(report)));
    if ids.len() < PERMIT_ITEMS_MAX && migration::hand_over(context, changes, &limit, report) {
        changes.put_limit(context.state, &LimitRow { phase: LimitPhase::Retired, ..limit });
    }
}

/// Adds the accounts whose report is due. They take turns, so that one limit with many keys cannot delay the others.
pub(super) fn add_due_reports(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    reports: &mut Reports,
) {
    let (now_ms, state) = (context.now_ms(), &mut *context.state);
    // The starting point is pseudorandom, because the keys of a limit are sorted by their hashes.
    let start = (context.log.next_position as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) as i64;
    let (mut ids, mut from) = (Vec::new(), (0, 0, i64::MIN));
    while let Some((at_ms, limit, _)) = state.due_accounts.first_from(from).filter(|due| due.0 <= now_ms) {
        let of_limit = |from| {
            state
                .due_accounts
                .range_from((at_ms, limit, from))
                .take_while(|it| (it.0, it.1) == (at_ms, limit))
        };
        let rotated = of_limit(start).chain(of_limit(i64::MIN).take_while(|it| it.2 < start));
        let count_max = PERMIT_ITEMS_MAX.saturating_sub(ids.len()).max(PERMIT_ITEMS_MAX / 16);
        ids.extend(rotated.take(count_max).map(|(_, limit, key_hash)| (limit, key_hash)));
        from = (at_ms, limit + 1, i64::MIN);
        if at_ms > 0 && ids.len() >= PERMIT_ITEMS_MAX {
            break;
        }
    }
    for id in ids {
        let Some(limit) = state.job_limit(id.0) else {
            let is_closing =
                state.job_limits.row::<LimitRow>(&id.0).is_some_and(|it| it.phase == LimitPhase::Closing);
            drop_account(state, changes, id, is_closing.then_some(&mut reports.to_scheduler));
            continue;
        };
        let mut account = state.permit_account(id);
        let is_expired =
            limit.is_scheduled() && !account.is_declined && (1..=now_ms).contains(&account.return_at);
        if is_expired && account.mode == PermitMode::Stock && account.activations != account.mark {
            (account.mark, account.return_at) = (account.activations, now_ms.saturating_add(PERMIT_STOCK_MS));
        } else if is_expired && account.mode == PermitMode::Shared {
            end_lease(state, changes, limit, account.mark);
        }
        // The end of a lease can change the limit.
        let (account, item) =
            settle(state, &state.job_limit(id.0).expect("it was found before"), account, now_ms);
        reports.of(context.config, &limit).push(PermitTable::Account, id, 0, &item);
        changes.put(state, PermitTable::Account, id, 0, &account);
    }
}

/// Makes a limit dormant if no worker has come during a lease. The next lease is longer if none came during the previous one
/// either, so that a worker that polls rarely still gets jobs.
fn end_lease(state: &mut State, changes: &mut Changes, limit: LimitRow, mark: i64) {
    if state.permit_account((limit.id, WHOLE_LIMIT)).activations == mark && !limit.is_dormant {
        let change = if limit.dormant_mark == mark + 1 { 1 } else { -1 };
        let lease_doublings = (limit.lease_doublings + change).clamp(0, PERMIT_LEASE_DOUBLINGS_MAX);
        let dormant = LimitRow { is_dormant: true, dormant_mark: mark + 1, lease_doublings, ..limit };
        changes.put_limit(state, &LimitRow { is_recalling: true, recall_from: i64::MIN, ..dormant });
    }
}

/// A worker asks for jobs, so a dormant limit requests permits again.
pub fn note_worker(context: &mut Context<'_, '_, '_>, policy: &PolicyRow) {
    if let Some(limit) = context.state.scheduled_limit(policy).filter(|limit| limit.is_dormant) {
        let mut changes = Changes::default();
        changes.put_limit(
            context.state,
            &LimitRow { is_dormant: false, is_recalling: true, recall_from: i64::MIN, ..limit },
        );
        changes.finish(context);
    }
}

/// The report for an account, and the account after it.
fn settle(state: &State, limit: &LimitRow, account: AccountRow, now_ms: i64) -> (AccountRow, Report) {
    let demand = demand(state, limit, &account);
    let is_expired = (1..=now_ms).contains(&account.return_at);
    let is_declined = is_expired && (account.is_declined || !limit.is_scheduled());
    let mode = if is_expired && account.mode == PermitMode::Stock && limit.is_scheduled() {
        PermitMode::Own
    } else {
        account.mode
    };
    let permits = match mode {
        _ if is_expired => 0,
        PermitMode::Stock => account.permits,
        PermitMode::Own | PermitMode::Shared => account.permits.min(demand),
    };
    let wanted = (demand - permits).clamp(0, limit.capacity());
    let is_low = mode == PermitMode::Stock && (permits == 0 || 2 * permits < account.stock);
    let first_job = (limit.has_key_limits && wanted > 0).then(|| state.job(account.first_job)).flatten();
    let report = Report {
        wanted,
        // A job that no worker takes must not keep its place ahead of the other partitions.
        rank: if is_declined {
            Rank { priority: i32::MIN, backlog: u8::MAX }
        } else {
            rank(state, limit, &account)
        }
        .number(),
        spent: account.spent,
        released: account.released,
        returned: account.returned + account.permits - permits,
        is_low,
        epoch: limit.epoch,
        is_dormant: limit.is_dormant,
        host: account.host,
        created_at: first_job.map_or(0, |row| row.job.created_at),
        refunded: account.refunded,
        refunded_at: account.refunded_at,
        unrated: account.unrated,
        ..Report::default()
    };
    let (stock, requested_rank) =
        (if is_low { 0 } else { account.stock }, request_mark(state, limit, &account));
    let (spent, released, returned, refunded, refunded_at, is_stale) = Default::default();
    let reported = AccountRow { spent, released, returned, refunded, refunded_at, is_stale, ..account };
    (AccountRow { permits, mode, requested: wanted, requested_rank, stock, ..reported }, report)
}

/// Whether an account can use the permits of a current grant. Otherwise, it returns them and repeats its request.
fn can_use(state: &State, account: &AccountRow, grant: &Grant) -> bool {
    // One report cannot contain activations under different rates.
    let mixes_rates = grant.unrated != account.unrated && (account.spent != 0 || account.refunded > 0);
    // The job for which the permit was lent has left, and another partition may have the next one.
    let is_out_of_order = grant.lent_for > 0
        && state.job(account.first_job).is_some_and(|row| row.job.created_at > grant.lent_for);
    !mixes_rates && !is_out_of_order
}

/// Adds granted permits to their account.
pub(super) fn take_grant(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    limit: LimitRow,
    key_hash: i64,
    grant: &Grant,
) {
    let (now_ms, state) = (context.now_ms(), &mut *context.state);
    if limit.phase == LimitPhase::Counted {
        let phase = if limit.is_per_key { LimitPhase::Keying } else { LimitPhase::Active };
        changes.put_limit(state, &LimitRow { phase, ..limit });
    }
    if limit.is_per_key && key_hash == WHOLE_LIMIT {
        return;
    }
    let id = (limit.id, key_hash);
    let before = state.permit_account(id);
    if grant.epoch != limit.epoch {
        let refused = AccountRow { returned: before.returned + grant.permits, is_stale: true, ..before };
        return changes.put(state, PermitTable::Account, id, 0, &refused);
    }
    let Grant { mode, unrated, hold, .. } = *grant;
    let mut account = AccountRow { mode, hold, is_stale: before.is_stale || grant.is_withdrawn, ..before };
    if can_use(state, &before, grant) {
        let taken = grant.permits.min(super::loans::room(state, context.config, id, &before));
        account.permits += taken;
        account.returned += grant.permits - taken;
        account.is_stale |= taken < grant.permits;
        account.requested = (before.requested - grant.permits).max(0);
        if unrated != before.unrated {
            account.unrated = unrated;
            account.refunds_from = if before.active > 0 { now_ms.saturating_add(1) } else { 0 };
        }
    } else {
        (account.returned, account.is_stale) = (before.returned + grant.permits, true);
    }
    account.stock = if mode == PermitMode::Stock { account.permits } else { 0 };
    if limit.is_scheduled() && !account.is_declined && (mode != before.mode || before.return_at == 0) {
        (account.return_at, account.mark) = match mode {
            PermitMode::Stock if limit.is_per_key || limit.is_shared => {
                (now_ms.saturating_add(PERMIT_STOCK_MS), account.activations)
            }
            PermitMode::Shared if limit.is_shared => {
                let activations = state.permit_account((limit.id, WHOLE_LIMIT)).activations;
                (now_ms.saturating_add(PERMIT_LEASE_MS << limit.lease_doublings), activations)
            }
            _ => (0, 0),
        };
    }
    changes.put(state, PermitTable::Account, id, 0, &account);
    changes.wake(limit.job_type);
}

/// A worker has passed over a job that had permits, because it may not have that job. If other partitions wait for these
/// permits, and no worker uses one soon, they are returned.
pub fn decline(context: &mut Context<'_, '_, '_>, policy: &PolicyRow, key: JobKey) {
    for id in [(policy.limit_id, WHOLE_LIMIT), key] {
        let Some(limit) = context.state.job_limit(id.0) else { continue };
        let (account, is_declined) = (context.state.permit_account(id), limit.is_scheduled());
        let is_new = if is_declined { !account.is_declined } else { account.return_at == 0 };
        if account.mode == PermitMode::Shared && account.permits > 0 && is_new {
            let (mut changes, return_at) =
                (Changes::default(), context.now_ms().saturating_add(DECLINED_PERMIT_MS));
            changes.put(
                context.state,
                PermitTable::Account,
                id,
                0,
                &AccountRow { return_at, is_declined, ..account },
            );
            changes.finish(context);
        }
    }
}
