//! Lends the permits of release 0.4's limits on the topic's first partition, until they are replaced.
//!
//! A lent permit counts towards the concurrency until its job is reported as ended. It also occupies a token of the bucket until
//! its activation is reported, and only then does that token start to refill. The rate therefore holds whenever a partition uses
//! its permits, and does not depend on the clocks of other brokers.

use std::cmp::Reverse;

use tidemill_record::{PermitMode, PermitTable};

use super::member::{Grant, Report};
use super::{Changes, Items, divide_up};
use crate::config::EngineConfig;
use crate::context::Context;
use crate::limits::PERMIT_ITEMS_MAX;
use crate::state::{AccountId, BucketRow, LimitRow, LoanRow, Rank, State, WHOLE_LIMIT};

/// A partition may get a permit out of turn if the [`Rank::backlog`] of its next job is lower by this much.
const SHORT_BACKLOG_MARGIN: u8 = 3;

/// Whether this partition is the coordinator, and all partitions have counted their activated jobs for a new limit.
pub(super) fn can_open(state: &State, config: &EngineConfig, limit: &LimitRow) -> bool {
    let is_counted = |partition: u32| {
        state
            .permit_loans
            .row::<LoanRow>(&(limit.id, WHOLE_LIMIT, partition.into()))
            .is_some_and(|loan| loan.is_counted)
    };
    config.partition_id == config.first_partition
        && !limit.is_open
        && !limit.is_scheduled()
        && state.partitions(config).all(is_counted)
}

/// Tells all partitions that they can request permits.
pub(super) fn open(context: &mut Context<'_, '_, '_>, changes: &mut Changes, limit: LimitRow) {
    let limit = LimitRow { is_open: true, ..limit };
    changes.put_limit(context.state, &limit);
    let mut lending = Lending::load(context, limit, WHOLE_LIMIT);
    for borrower in &mut lending.borrowers {
        borrower.loan.is_unsent = true;
        // An added partition can still be deleted, so it gets no stock before it has jobs.
        borrower.wants_stock = context.config.initial_partitions().contains(&(borrower.partition as u32));
    }
    lending.finish(context, changes);
}

/// Accounts for an item of a partition's report, and lends what has become free.
pub(super) fn take_report(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    limit: LimitRow,
    (key_hash, partition): (i64, i64),
    report: &Report,
) {
    if limit.is_open && !limit.is_outdated {
        changes.put_limit(context.state, &LimitRow { is_outdated: true, ..limit });
        changes.requests_renewal = true;
    }
    let mut lending = Lending::load(context, limit, key_hash);
    lending.bucket.debt =
        lending.bucket.debt.saturating_add(report.spent.saturating_mul(limit.rate_period_ms));
    let next_turn = lending.next_turn();
    let Borrower { loan, wants_stock, .. } = lending.borrower(partition);
    loan.held = (loan.held + report.counted - report.released - report.returned).max(0);
    loan.unspent = (loan.unspent - report.spent - report.returned).max(0);
    loan.turn = if loan.wanted == 0 { next_turn } else { loan.turn };
    (loan.wanted, loan.rank) = ((report.wanted - loan.unsent).max(0), report.rank);
    *wants_stock = report.is_low || report.wanted > 0;
    if report.is_count_complete {
        (loan.is_counted, loan.is_unsent) = (true, limit.is_open);
    }
    lending.finish(context, changes);
}

/// Lends the permits that the rate has freed, and deletes the buckets that are full again.
pub(super) fn refill_buckets(context: &mut Context<'_, '_, '_>, changes: &mut Changes) {
    let due =
        context.state.due_buckets.range_from((0, 0, i64::MIN)).take_while(|due| due.0 <= context.now_ms());
    for (_, limit_id, key_hash) in due.take(PERMIT_ITEMS_MAX).collect::<Vec<_>>() {
        match context.state.job_limit(limit_id) {
            Some(limit) => Lending::load(context, limit, key_hash).finish(context, changes),
            None => changes.put(
                context.state,
                PermitTable::Bucket,
                (limit_id, key_hash),
                0,
                &BucketRow::default(),
            ),
        }
    }
}

/// Removes the next unsent grants of a partition from its loans.
pub(super) fn take_grants(context: &mut Context<'_, '_, '_>, changes: &mut Changes, partition: i64) -> Items {
    let (state, mut grants) = (&mut *context.state, Items::default());
    let exists = state.has_partition(context.config, partition);
    let unsent = state.unsent_loans.range_from((partition, 0, i64::MIN)).take_while(|it| it.0 == partition);
    // It is more than a report can cause, so that grants never fall behind.
    for (_, limit_id, key_hash) in unsent.take(16 * PERMIT_ITEMS_MAX).collect::<Vec<_>>() {
        let id = (limit_id, key_hash);
        let loan = state.permit_loans.row::<LoanRow>(&(limit_id, key_hash, partition)).filter(|_| exists);
        if let Some(LoanRow { unsent, mode, .. }) = loan {
            grants.push(PermitTable::Loan, id, 0, &Grant { permits: unsent, mode, ..Grant::default() });
        }
        changes.put(
            state,
            PermitTable::Loan,
            id,
            partition,
            &LoanRow { unsent: 0, is_unsent: false, ..loan.unwrap_or_default() },
        );
    }
    grants
}

struct Borrower {
    partition: i64,
    stored: LoanRow,
    loan: LoanRow,
    /// Whether it gets stock if permits are left.
    wants_stock: bool,
}

impl Borrower {
    fn lend(&mut self, limit: &LimitRow, count: i64) {
        let loan = &mut self.loan;
        loan.held += if limit.concurrency > 0 { count } else { 0 };
        loan.unspent += if limit.rate_count > 0 { count } else { 0 };
        (loan.wanted, loan.unsent) = ((loan.wanted - count).max(0), loan.unsent + count);
        loan.is_unsent |= count > 0;
    }
}

/// The loans and the bucket of one account, while they are being changed.
struct Lending {
    limit: LimitRow,
    id: AccountId,
    borrowers: Vec<Borrower>,
    stored_bucket: BucketRow,
    bucket: BucketRow,
}

impl Lending {
    fn load(context: &Context<'_, '_, '_>, limit: LimitRow, key_hash: i64) -> Self {
        let (id, now_ms) = ((limit.id, key_hash), context.now_ms());
        let borrower = |(partition, loan): (i64, LoanRow)| Borrower {
            partition,
            stored: loan,
            loan,
            wants_stock: loan.wanted > 0,
        };
        let stored_bucket: BucketRow = context.state.permit_buckets.row(&id).unwrap_or_default();
        let refilled = now_ms.saturating_sub(stored_bucket.as_of).max(0).saturating_mul(limit.rate_count);
        let bucket =
            BucketRow { debt: (stored_bucket.debt - refilled).max(0), as_of: now_ms, ..stored_bucket };
        Self {
            limit,
            id,
            borrowers: context.state.permit_loans_of(id).map(borrower).collect(),
            stored_bucket,
            bucket,
        }
    }

    fn borrower(&mut self, partition: i64) -> &mut Borrower {
        let index = self.borrowers.iter().position(|it| it.partition == partition).unwrap_or_else(|| {
            let loan = LoanRow::default();
            self.borrowers.push(Borrower { partition, stored: loan, loan, wants_stock: false });
            self.borrowers.len() - 1
        });
        &mut self.borrowers[index]
    }

    fn sum(&self, field: impl Fn(&LoanRow) -> i64) -> i64 {
        self.borrowers.iter().map(|it| field(&it.loan)).sum()
    }

    fn next_turn(&self) -> i64 {
        self.borrowers.iter().map(|it| it.loan.turn).max().unwrap_or(0) + 1
    }

    fn free_by_concurrency(&self) -> i64 {
        if self.limit.concurrency > 0 {
            self.limit.concurrency - self.sum(|loan| loan.held)
        } else {
            i64::MAX
        }
    }

    fn free(&self) -> i64 {
        let by_rate = match self.limit.rate_count {
            0 => i64::MAX,
            _ => {
                self.limit.burst
                    - self.sum(|loan| loan.unspent)
                    - divide_up(self.bucket.debt, self.limit.rate_period_ms)
            }
        };
        by_rate.min(self.free_by_concurrency()).max(0)
    }

    /// Lends the free permits and stores the changed rows.
    fn finish(mut self, context: &mut Context<'_, '_, '_>, changes: &mut Changes) {
        let has_permits = self.limit.is_open && (self.id.1 == WHOLE_LIMIT) != self.limit.is_per_key;
        if has_permits {
            self.lend_to_waiting();
            self.update_modes(context.state.partitions(context.config).count() as i64);
        }
        for Borrower { partition, loan, .. } in self.borrowers.iter().filter(|it| it.loan != it.stored) {
            changes.put(context.state, PermitTable::Loan, self.id, *partition, loan);
        }
        let bucket = match self.bucket.debt {
            0 => BucketRow { was_out_of_turn: self.bucket.was_out_of_turn, ..BucketRow::default() },
            _ => BucketRow { due_at: self.next_refill_ms(), ..self.bucket },
        };
        if bucket != self.stored_bucket {
            changes.put(context.state, PermitTable::Bucket, self.id, 0, &bucket);
        }
    }

    /// Divides the free permits among the waiting partitions with the highest priority, in turn. Every other time, a partition
    /// whose next key has a much shorter backlog goes first.
    fn lend_to_waiting(&mut self) {
        while let free @ 1.. = self.free() {
            let waiting = self.borrowers.iter().enumerate().filter(|(_, it)| it.loan.wanted > 0);
            let waiting = waiting.map(|(index, it)| (index, Rank::of(it.loan.rank), it.loan.turn));
            let Some(next) = waiting.clone().min_by_key(|(_, rank, turn)| (Reverse(rank.priority), *turn))
            else {
                return;
            };
            let equals = waiting.filter(|(_, rank, _)| rank.priority == next.1.priority);
            let shortest = equals.clone().min_by_key(|(_, rank, turn)| (rank.backlog, *turn)).unwrap_or(next);
            let is_out_of_turn =
                !self.bucket.was_out_of_turn && next.1.backlog - shortest.1.backlog >= SHORT_BACKLOG_MARGIN;
            let (share, turn) = ((free / equals.count() as i64).max(1), self.next_turn());
            let borrower = &mut self.borrowers[if is_out_of_turn { shortest.0 } else { next.0 }];
            borrower.lend(&self.limit, share.min(borrower.loan.wanted));
            (borrower.loan.turn, self.bucket.was_out_of_turn) =
                (turn, is_out_of_turn && !self.limit.is_per_key);
        }
    }

    /// Recalls all stock while a partition waits. Otherwise, lends stock, so that most activations need no message.
    fn update_modes(&mut self, partition_count: i64) {
        let waiting_count = self.sum(|loan| i64::from(loan.wanted > 0));
        for index in 0..self.borrowers.len() {
            let free = self.free();
            let (limit, borrower) = (&self.limit, &mut self.borrowers[index]);
            let LoanRow { held, unspent, wanted, unsent, mode: before, .. } = borrower.loan;
            let mode = match waiting_count {
                0 if borrower.wants_stock && !limit.is_per_key => PermitMode::Stock,
                0 if unsent == 0 || before == PermitMode::Stock => before,
                _ if waiting_count > i64::from(wanted > 0) => PermitMode::Shared,
                _ => PermitMode::Own,
            };
            if mode == PermitMode::Stock && borrower.wants_stock {
                let share =
                    limit.capacity() / partition_count - if limit.rate_count > 0 { unspent } else { held };
                borrower.lend(limit, share.max(free / partition_count).min(free));
            }
            let matters = [before, mode].contains(&PermitMode::Stock)
                || mode == PermitMode::Shared && held + unspent > 0;
            borrower.loan.is_unsent |= mode != before && matters;
            borrower.loan.mode = mode;
        }
    }

    /// When the rate frees a permit for a waiting partition, or else when the bucket is full.
    fn next_refill_ms(&self) -> i64 {
        let is_awaited = self.sum(|loan| loan.wanted) > 0 && self.free_by_concurrency() > 0;
        let missing_max =
            if is_awaited { (self.limit.burst - self.sum(|loan| loan.unspent) - 1).max(0) } else { 0 };
        let excess = self.bucket.debt - missing_max.saturating_mul(self.limit.rate_period_ms);
        self.bucket.as_of.saturating_add(divide_up(excess, self.limit.rate_count).max(1))
    }
}

/// Deletes the next buckets of a closing limit, and reports their missing tokens. Returns whether none is left.
pub(super) fn hand_over(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    limit: &LimitRow,
    report: &mut Items,
) -> bool {
    let ids = context
        .state
        .permit_buckets
        .keys()
        .range_from((limit.id, i64::MIN))
        .take_while(|id| id.0 == limit.id);
    let ids = Vec::from_iter(ids.take(PERMIT_ITEMS_MAX));
    for id in &ids {
        let debt = Lending::load(context, *limit, id.1).bucket.debt;
        let spent = divide_up(debt, limit.rate_period_ms.max(1));
        report.push(PermitTable::Account, *id, 0, &Report { spent, ..Report::default() });
        changes.put(context.state, PermitTable::Bucket, *id, 0, &BucketRow::default());
    }
    ids.len() < PERMIT_ITEMS_MAX
}
