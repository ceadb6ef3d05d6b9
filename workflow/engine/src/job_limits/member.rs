//! The work of every partition: it reports the use of its permits, and receives new ones.

use std::collections::BTreeMap;

use tidemill_record::value::JobKey;
use tidemill_record::{LimitPhase, PermitMode, PermitTable};

use super::{Changes, Items, keys};
use crate::applier::permit_accounts::{demand, rank};
use crate::context::Context;
use crate::limits::{DECLINED_PERMIT_MS, PERMIT_ITEMS_MAX};
use crate::state::{AccountRow, LimitRow, PolicyRow, Rank, State, WHOLE_LIMIT, number_row};
use crate::table::text_hash_wide;

number_row! {
    /// An item of a REPORT message: the changes of one account since its last report.
    Report {
        /// The permits that it waits for. This replaces the previous number.
        wanted: i64 = 0, "wanted";
        /// The [`Rank`] of its next job.
        rank: i64 = 0, "rank";
        /// The activations, if the limit has a rate.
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
    }
}

number_row! {
    /// An item of a GRANT message. The first one for a limit also means that all partitions have counted.
    Grant {
        /// The additional permits.
        permits: i64 = 0, "permits";
        /// Who waits for permits.
        mode: PermitMode = PermitMode::Own, "mode";
    }
}

/// Counts the next activated jobs towards a new limit. No job of its type is activated meanwhile.
pub(super) fn count_activated(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    limit: LimitRow,
    report: &mut Items,
) {
    let count_max = if limit.concurrency > 0 { PERMIT_ITEMS_MAX } else { 0 };
    let activated = context.state.deadlines.range_from((limit.cursor_deadline, limit.cursor_key));
    let activated: Vec<(i64, i64)> = activated.take(count_max).collect();
    let (mut counts, mut cursor, work) = (BTreeMap::<i64, i64>::new(), None, keys::Work::begin());
    for (index, (deadline, job_key)) in activated.into_iter().enumerate() {
        if index + 1 == count_max || work.is_exhausted() {
            cursor = Some((deadline, job_key));
            break;
        }
        let (_, job) = context.state.job_place(job_key).expect("an activated job exists");
        let holder = context.state.permit_holders.first_from((job_key, limit.id, i64::MIN));
        if text_hash_wide(job.job_type) != limit.job_type
            || holder.is_some_and(|it| (it.0, it.1) == (job_key, limit.id))
        {
            continue;
        }
        let scope_key = job.element_instance_key;
        // A worker already has the job, so an invalid key is no reason for an incident.
        let key_hash = match limit.is_per_key {
            true => keys::evaluate(context, limit.job_type, scope_key).unwrap_or(keys::NULL_HASH),
            false => WHOLE_LIMIT,
        };
        changes.mark(context.state, PermitTable::Holder, (limit.id, key_hash), job_key);
        *counts.entry(key_hash).or_default() += 1;
    }
    for (key_hash, counted) in counts {
        report.push(PermitTable::Account, (limit.id, key_hash), 0, &Report { counted, ..Report::default() });
    }
    let (cursor_deadline, cursor_key) = cursor.unwrap_or_default();
    let phase = if cursor.is_some() { LimitPhase::Counting } else { LimitPhase::Counted };
    changes.put_limit(context.state, &LimitRow { phase, cursor_deadline, cursor_key, ..limit });
    if cursor.is_none() {
        let complete = Report { is_count_complete: true, ..Report::default() };
        report.push(PermitTable::Account, (limit.id, WHOLE_LIMIT), 0, &complete);
    }
}

/// Adds the accounts whose report is due. They take turns, so that one limit with many keys cannot delay the others.
pub(super) fn add_due_reports(context: &mut Context<'_, '_, '_>, changes: &mut Changes, report: &mut Items) {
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
        let mut account = state.permit_account(id);
        if let Some(limit) = state.job_limit(id.0) {
            let item;
            (account, item) = settle(state, &limit, account, now_ms);
            report.push(PermitTable::Account, id, 0, &item);
        }
        changes.put(state, PermitTable::Account, id, 0, &account);
    }
}

/// The report for an account, and the account after it.
fn settle(state: &State, limit: &LimitRow, account: AccountRow, now_ms: i64) -> (AccountRow, Report) {
    let (demand, rank) = (demand(state, limit, &account), rank(state, limit, &account));
    let is_declined = (1..=now_ms).contains(&account.return_at);
    let permits = match account.mode {
        _ if is_declined => 0,
        PermitMode::Stock => account.permits,
        PermitMode::Own | PermitMode::Shared => account.permits.min(demand),
    };
    let wanted = (demand - permits).clamp(0, limit.capacity());
    let is_low = account.mode == PermitMode::Stock && (permits == 0 || 2 * permits < account.stock);
    let report = Report {
        wanted,
        // A job that no worker takes must not keep its place ahead of the other partitions.
        rank: if is_declined { Rank { priority: i32::MIN, backlog: u8::MAX } } else { rank }.number(),
        spent: account.spent,
        released: account.released,
        returned: account.permits - permits,
        is_low,
        ..Report::default()
    };
    let (stock, requested_rank) = (if is_low { 0 } else { account.stock }, rank.number());
    (
        AccountRow { permits, spent: 0, released: 0, requested: wanted, requested_rank, stock, ..account },
        report,
    )
}

/// Adds granted permits to their account.
pub(super) fn take_grant(
    state: &mut State,
    changes: &mut Changes,
    limit: LimitRow,
    key_hash: i64,
    grant: &Grant,
) {
    if limit.phase == LimitPhase::Counted {
        let phase = if limit.is_per_key { LimitPhase::Keying } else { LimitPhase::Active };
        changes.put_limit(state, &LimitRow { phase, ..limit });
    }
    if limit.is_per_key && key_hash == WHOLE_LIMIT {
        return;
    }
    let id = (limit.id, key_hash);
    let account = state.permit_account(id);
    let (permits, requested) = (account.permits + grant.permits, (account.requested - grant.permits).max(0));
    let stock = if grant.mode == PermitMode::Stock { permits } else { 0 };
    changes.put(
        state,
        PermitTable::Account,
        id,
        0,
        &AccountRow { permits, requested, stock, mode: grant.mode, ..account },
    );
    changes.wake(limit.job_type);
}

/// A worker has passed over a job that had permits, because it may not have that job. If other partitions wait for these
/// permits, and no worker uses one soon, they are returned.
pub fn decline(context: &mut Context<'_, '_, '_>, policy: &PolicyRow, key: JobKey) {
    for id in [(policy.limit_id, WHOLE_LIMIT), key] {
        let account = context.state.permit_account(id);
        let is_contended =
            account.mode == PermitMode::Shared && account.permits > 0 && account.return_at == 0;
        if is_contended && context.state.job_limit(id.0).is_some() {
            let (mut changes, return_at) =
                (Changes::default(), context.now_ms().saturating_add(DECLINED_PERMIT_MS));
            changes.put(context.state, PermitTable::Account, id, 0, &AccountRow { return_at, ..account });
            changes.finish(context);
        }
    }
}
