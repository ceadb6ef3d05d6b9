//! Replaces the limits of release 0.4, whose permits the topic's first partition has lent. That partition asks for new ones,
//! and lends nothing meanwhile. Its buckets collect the used quota until the old limits close.

use tidemill_record::PermitTable;

use super::member::Report;
use super::{Changes, Items, divide_up};
use crate::config::EngineConfig;
use crate::context::Context;
use crate::limits::PERMIT_ITEMS_MAX;
use crate::state::{AccountId, BucketRow, LimitRow, State};

/// Whether this partition has to ask for new limits.
pub fn has_earlier_limits(state: &State, config: &EngineConfig) -> bool {
    let mut limits = state.job_limits.keys().iter().filter_map(|id| state.job_limit(id));
    config.partition_id == config.first_partition && limits.any(|it| it.needs_permits() && !it.is_scheduled())
}

/// The missing tokens of a bucket, multiplied by the period of the rate.
fn debt(context: &Context<'_, '_, '_>, limit: &LimitRow, id: AccountId) -> i64 {
    let BucketRow { debt, as_of, .. } = context.state.permit_buckets.row(&id).unwrap_or_default();
    (debt - context.now_ms().saturating_sub(as_of).max(0).saturating_mul(limit.rate_count)).max(0)
}

/// Charges the activations that a partition has reported.
pub(super) fn charge(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    limit: &LimitRow,
    id: AccountId,
    report: &Report,
) {
    if report.spent > 0 {
        let debt = debt(context, limit, id).saturating_add(report.spent.saturating_mul(limit.rate_period_ms));
        let bucket = BucketRow { debt, as_of: context.now_ms(), ..BucketRow::default() };
        changes.put(context.state, PermitTable::Bucket, id, 0, &bucket);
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
        let spent = divide_up(debt(context, limit, *id), limit.rate_period_ms.max(1));
        report.push(PermitTable::Account, *id, 0, &Report { spent, ..Report::default() });
        changes.put(context.state, PermitTable::Bucket, *id, 0, &BucketRow::default());
    }
    ids.len() < PERMIT_ITEMS_MAX
}
