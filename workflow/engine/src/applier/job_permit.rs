//! JOB_PERMIT UPDATED: stores the rows that a step of the permit protocol has computed, and updates their indexes.

use tidemill_record::PermitTable;
use tidemill_record::value::{JobPermitValue, JobValue, PermitItem, Value};

use super::job::put_job;
use super::{ApplierContext, job_scheduler, permit_accounts};
use crate::job_limits::holders::LingerRow;
use crate::state::{AccountId, AccountRow, BucketRow, JobRow, JobState, LimitRow, LoanRow, NumberRow, State};

const VALID: &str = "the engine has encoded the row";

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    for item in context.value::<JobPermitValue<'_>>().items.iter() {
        apply_item(context.state, &item);
    }
}

/// Applies one item of the event.
pub fn apply_item(state: &mut State, item: &PermitItem<'_>) {
    let PermitItem { limit_id, key_hash, number, row, .. } = *item;
    let id = (limit_id, key_hash);
    match item.table {
        PermitTable::Account => match state.job_limit(limit_id) {
            Some(limit) => {
                permit_accounts::update(state, &limit, key_hash, |it| *it = Value::take(row).expect(VALID))
            }
            None => remove_account(state, id),
        },
        PermitTable::Loan => put_loan(state, id, number, &Value::take(row).expect(VALID)),
        PermitTable::Bucket => put_bucket(state, id, &Value::take(row).expect(VALID)),
        PermitTable::Limit => put_limit(state, &Value::take(row).expect(VALID)),
        PermitTable::Link => state.permit_links.put_bytes(&mut state.undo, number, row),
        PermitTable::Holder => {
            let limit = state.job_limit(limit_id).expect("only a current limit counts jobs");
            permit_accounts::add_holder(state, &limit, key_hash, number);
            if !limit.is_per_key || limit.is_scheduled() {
                permit_accounts::count_active(state, &limit, key_hash, 1, |account| {
                    account.host = number_in(row)
                });
            }
        }
        PermitTable::Linger => {
            state.lingering_jobs.put_bytes(&mut state.undo, number, row);
            state
                .due_lingering
                .insert(&mut state.undo, (LingerRow::take(row).expect(VALID).deadline, number));
        }
        PermitTable::Release => {
            if let Some(LingerRow { deadline, .. }) = state.lingering_jobs.row(&number) {
                state.lingering_jobs.remove(&mut state.undo, &number);
                state.due_lingering.remove(&mut state.undo, (deadline, number));
            }
            permit_accounts::release(state, number);
        }
        PermitTable::Alias if row.is_empty() => _ = state.host_aliases.remove(&mut state.undo, &number),
        PermitTable::Alias => state.host_aliases.put_bytes(&mut state.undo, number, row),
        PermitTable::KeyError => state.key_errors.put_bytes(&mut state.undo, limit_id, row),
        PermitTable::Lender => job_scheduler::put_lender(state, limit_id, row),
        PermitTable::Rule => job_scheduler::put_rule(state, id, row),
        PermitTable::Pool => job_scheduler::put_pool(state, number, &Value::take(row).expect(VALID)),
        PermitTable::Credit => job_scheduler::put_credit(state, id, number, &Value::take(row).expect(VALID)),
        PermitTable::Place => job_scheduler::put_place(state, (limit_id, key_hash, number), row),
        PermitTable::Job => {
            let bytes = state.jobs.get(&number).expect("only an activatable job gets a key").to_vec();
            let (host_key, job) = (number_in(row), JobRow::take(&bytes).expect(VALID).job);
            let job = JobValue { key_limit_id: limit_id, key_hash: key_hash ^ host_key, host_key, ..job };
            put_job(state, number, JobState::Activatable, &job);
        }
        PermitTable::Cleanup => {
            if !(0..number).all(|_| remove_next_row(state, limit_id)) {
                state.job_limits.remove(&mut state.undo, &limit_id);
                state.key_errors.remove(&mut state.undo, &limit_id);
                state.unsettled_limits.remove(&mut state.undo, limit_id);
            }
        }
    }
}

/// The number in an item's row; 0 if it has no row.
fn number_in(row: &[u8]) -> i64 {
    if row.is_empty() { 0 } else { NumberRow::take(row).expect(VALID).number }
}

/// Stores a limit.
pub fn put_limit(state: &mut State, limit: &LimitRow) {
    state.job_limits.put(&mut state.undo, limit.id, limit);
    if limit.is_settled() {
        state.unsettled_limits.remove(&mut state.undo, limit.id);
    } else {
        state.unsettled_limits.insert(&mut state.undo, limit.id);
    }
}

fn remove_account(state: &mut State, id: AccountId) {
    let AccountRow { report_at, .. } = state.permit_account(id);
    state.due_accounts.remove(&mut state.undo, (report_at, id.0, id.1));
    state.permit_accounts.remove(&mut state.undo, &id);
}

fn put_loan(state: &mut State, (limit, key): AccountId, partition: i64, loan: &LoanRow) {
    assert!(loan.held >= 0 && loan.unspent >= 0 && loan.wanted >= 0, "a loan is negative: {loan:?}");
    if loan.is_unsent {
        state.unsent_loans.insert(&mut state.undo, (partition, limit, key));
    } else {
        state.unsent_loans.remove(&mut state.undo, (partition, limit, key));
    }
    if loan.held + loan.unspent + loan.wanted == 0 && !loan.is_unsent && !loan.is_counted {
        state.permit_loans.remove(&mut state.undo, &(limit, key, partition));
    } else {
        state.permit_loans.put(&mut state.undo, (limit, key, partition), loan);
    }
}

fn put_bucket(state: &mut State, id: AccountId, bucket: &BucketRow) {
    if let Some(BucketRow { due_at, .. }) = state.permit_buckets.row(&id) {
        state.due_buckets.remove(&mut state.undo, (due_at, id.0, id.1));
    }
    if bucket.due_at >= 0 {
        state.due_buckets.insert(&mut state.undo, (bucket.due_at, id.0, id.1));
    }
    if *bucket == BucketRow::default() {
        state.permit_buckets.remove(&mut state.undo, &id);
    } else {
        state.permit_buckets.put(&mut state.undo, id, bucket);
    }
}

/// Makes all buckets and pools due, because the clock may have gone back.
pub fn reschedule_buckets(state: &mut State) {
    job_scheduler::reschedule_pools(state);
    while let Some((_, limit_id, key_hash)) = state.due_buckets.first_from((1, i64::MIN, i64::MIN)) {
        let bucket: BucketRow = state.permit_buckets.row(&(limit_id, key_hash)).expect("a due bucket exists");
        put_bucket(state, (limit_id, key_hash), &BucketRow { due_at: 0, ..bucket });
    }
}

/// Deletes one row of a retired limit. Returns false if none is left.
fn remove_next_row(state: &mut State, limit: i64) -> bool {
    const MIN: i64 = i64::MIN;
    if let Some(job) = state.keyed_jobs.first_from((limit, MIN, MIN, MIN)).filter(|it| it.0 == limit) {
        state.keyed_jobs.remove(&mut state.undo, job);
    } else if let Some(turn) =
        state.key_turns.first_from((limit, MIN, MIN, (0, MIN), MIN)).filter(|it| it.0 == limit)
    {
        state.key_turns.remove(&mut state.undo, turn);
    } else if let Some(id) = state.permit_accounts.keys().first_from(&(limit, MIN)).filter(|it| it.0 == limit)
    {
        remove_account(state, id);
    } else if let Some(id) =
        state.permit_loans.keys().first_from(&(limit, MIN, MIN)).filter(|it| it.0 == limit)
    {
        put_loan(state, (id.0, id.1), id.2, &LoanRow::default());
    } else if let Some(id) = state.permit_buckets.keys().first_from(&(limit, MIN)).filter(|it| it.0 == limit)
    {
        put_bucket(state, id, &BucketRow::default());
    } else {
        return false;
    }
    true
}
