//! The limits as partition 1 knows them: their rules, their start and their end.
//!
//! A *lender* stands for the limit of one job type in one topic. Its rules name the *pools* in which a job needs room. The ids
//! of pools depend only on names, so what has been used of them outlives every change.

use std::collections::BTreeMap;

use tidemill_record::{PermitTable, TopicStage};

use super::member::Grant;
use super::settings::{self, LIMIT, Settings};
use super::{Changes, Items};
use crate::context::Context;
use crate::limits::PERMIT_ITEMS_MAX;
use crate::state::{CreditRow, LenderRow, LimitRow, RuleRow, State, WHOLE_LIMIT};
use crate::table::text_hash;

/// The selectors of the rules for all jobs of a lender. Any other selector is a host key, whose rule is that of a named limit.
pub(super) const TYPE: i64 = 1;
pub(super) const KEY: i64 = 2;
pub(super) const HOST: i64 = 3;
pub(super) const NAMED: i64 = 4;

/// The stages of pools. Those that more lenders share are served first, so that none of these can pass the line.
pub(super) const KEY_STAGE: i64 = 0;
const NAMED_STAGE: i64 = 1;
pub(super) const HOST_STAGE: i64 = 2;
pub(super) const TYPE_STAGE: i64 = 3;

const VALID: &str = "only valid settings are stored";

fn id_of(text: &str) -> i64 {
    text_hash(text) as i64
}

fn rule(name: &str, stage: i64, limit: Option<LimitRow>, is_paused: bool) -> RuleRow {
    let LimitRow { concurrency, rate_count, rate_period_ms, burst, .. } = limit.unwrap_or_default();
    RuleRow { pool: id_of(name), stage, concurrency, rate_count, rate_period_ms, burst, is_paused }
}

/// The rules for a job type, from its policy and the named limits.
pub struct Plan {
    lender: LenderRow,
    rules: BTreeMap<i64, RuleRow>,
}

impl Plan {
    /// Returns `None` if the jobs need no permits.
    pub fn new(
        first_partition: i32,
        job_type: &str,
        own: &Settings<'_>,
        named: &BTreeMap<&str, Settings<'_>>,
    ) -> Option<Self> {
        let [of_type, of_key] = settings::validate(own).expect(VALID);
        let policy = format!("{first_partition}/{job_type}");
        let mut rules = BTreeMap::from([(
            TYPE,
            rule(&format!("type {policy}"), TYPE_STAGE, of_type, own.contains_key("paused")),
        )]);
        if of_key.is_some_and(|it| it.needs_permits()) {
            rules.insert(KEY, rule(&format!("key {policy}"), KEY_STAGE, of_key, false));
        }
        let concurrency = settings::host_concurrency(own).expect(VALID);
        if concurrency > 0 {
            rules.insert(
                HOST,
                rule("host", HOST_STAGE, Some(LimitRow { concurrency, ..LimitRow::default() }), false),
            );
        }
        for (name, shared) in named.iter().filter(|_| concurrency > 0 || own.contains_key(LIMIT)) {
            let [limit, _] = settings::validate(shared).expect(VALID);
            let shared_rule =
                rule(&format!("limit {name}"), NAMED_STAGE, limit, shared.contains_key("paused"));
            if own.get(LIMIT) == Some(name) {
                rules.insert(NAMED, shared_rule);
            }
            if concurrency > 0 {
                rules.extend(
                    settings::hosts(shared).expect(VALID).into_iter().map(|host| (host, shared_rule)),
                );
            }
        }
        let pools = Vec::from_iter(rules.iter().map(|(selector, rule)| format!("{selector}:{}", rule.pool)));
        let shape = id_of(&format!("{} {}", pools.join(","), own.get("key").unwrap_or(&"")));
        let is_per_key = of_key.is_some() || concurrency > 0;
        let lender =
            LenderRow { policy: id_of(&policy), first_partition, shape, is_per_key, ..LenderRow::default() };
        (of_type.is_some() || rules.len() > 1).then_some(Self { lender, rules })
    }

    /// Whether its queues are keys or hosts.
    pub fn is_per_key(&self) -> bool {
        self.lender.is_per_key
    }

    /// Whether a lender can continue with this plan, so that its jobs need not be counted again.
    pub fn continues(&self, state: &State, id: i64) -> bool {
        state
            .permit_lenders
            .row::<LenderRow>(&id)
            .is_some_and(|it| !it.is_retired && it.shape == self.lender.shape)
    }

    /// Whether it permits less than a lender that it continues, apart from a pause.
    pub fn is_stricter(&self, state: &State, id: i64) -> bool {
        state.rules_of(id).zip(self.rules.values()).any(|((_, old), new)| {
            let is_lower = |old: i64, new: i64| new > 0 && (old == 0 || new < old);
            is_lower(old.concurrency, new.concurrency)
                || is_lower(old.burst, new.burst)
                || new.rate_count * old.rate_period_ms < old.rate_count * new.rate_period_ms
        })
    }

    /// Stores it as a new lender, or as a new epoch of one that it continues. Returns whether anything has changed.
    pub fn store(&self, context: &mut Context<'_, '_, '_>, id: i64) -> bool {
        let old = context.state.permit_lenders.row::<LenderRow>(&id);
        if old.is_some()
            && context.state.rules_of(id).eq(self.rules.iter().map(|(selector, rule)| (*selector, *rule)))
        {
            return false;
        }
        self.write(context, id, old.unwrap_or(self.lender));
        true
    }

    fn write(&self, context: &mut Context<'_, '_, '_>, id: i64, lender: LenderRow) {
        let (mut changes, epoch) = (Changes::default(), context.next_key());
        let rate = |rule: RuleRow| (rule.rate_count, rule.rate_period_ms);
        let keeps_rates =
            context.state.rules_of(id).map(|(_, rule)| rate(rule)).eq(self.rules.values().copied().map(rate));
        let rates_changed_at = if keeps_rates { lender.rates_changed_at } else { context.now_ms() };
        changes.put(
            context.state,
            PermitTable::Lender,
            (id, WHOLE_LIMIT),
            0,
            &LenderRow { epoch, rates_changed_at, ..lender },
        );
        for (selector, rule) in &self.rules {
            changes.put(context.state, PermitTable::Rule, (id, *selector), 0, rule);
        }
        changes.finish(context);
    }

    /// Lets the limits of release 0.4 that this plan replaces report what they have used.
    pub fn inherit(&self, context: &mut Context<'_, '_, '_>, ids: [i64; 2]) {
        for (id, selector) in ids.into_iter().zip([TYPE, KEY]) {
            if let Some(rule) =
                self.rules.get(&selector).filter(|_| id != 0 && !context.state.permit_lenders.contains(&id))
            {
                let lender = LenderRow { is_retired: true, is_per_key: selector == KEY, ..self.lender };
                Self { lender, rules: BTreeMap::from([(selector, *rule)]) }.write(context, id, lender);
            }
        }
    }
}

/// The row with which partitions enforce a lender's limit; `None` if the id is not that of a lender.
pub fn limit_row(state: &State, id: i64) -> Option<LimitRow> {
    let LenderRow { epoch, is_per_key, .. } = state.permit_lenders.row(&id)?;
    let [has_key_limits, has_hosts, is_named] =
        [KEY, HOST, NAMED].map(|selector| state.permit_rules.contains(&(id, selector)));
    Some(LimitRow {
        id,
        epoch,
        is_per_key,
        has_key_limits,
        has_hosts,
        is_shared: has_hosts || is_named,
        ..LimitRow::default()
    })
}

/// Retires the lenders of a topic that are not `current`. One is dropped unless it has a successor that is still counting.
pub fn retire_others(context: &mut Context<'_, '_, '_>, first_partition: i32, current: &[i64]) {
    let mut changes = Changes::default();
    retire(context.state, &mut changes, first_partition, |id, _| current.contains(&id));
    if !changes.items.list.is_empty() {
        changes.finish(context);
    }
}

fn retire(
    state: &mut State,
    changes: &mut Changes,
    first_partition: i32,
    is_current: impl Fn(i64, &LenderRow) -> bool,
) {
    let of_topic = state.lenders().filter(|(_, it)| it.first_partition == first_partition && !it.is_dropped);
    let (current, others): (Vec<_>, Vec<_>) = of_topic.partition(|(id, lender)| is_current(*id, lender));
    for (id, lender) in others {
        let is_dropped = current.iter().all(|(_, it)| it.is_open || it.policy != lender.policy);
        if !lender.is_retired || is_dropped {
            changes.put(
                state,
                PermitTable::Lender,
                (id, WHOLE_LIMIT),
                0,
                &LenderRow { is_retired: true, is_dropped, ..lender },
            );
        }
    }
}

/// The partitions of a topic that can have jobs.
fn serving_partitions(context: &Context<'_, '_, '_>, first_partition: i32) -> Vec<u32> {
    let default =
        Some(context.config.initial_partitions()).filter(|range| range.start as i32 == first_partition);
    let ranges = context.state.live_topics().filter(|row| {
        row.first_partition == first_partition
            || row.extends == first_partition && row.stage >= TopicStage::Moving
    });
    default.into_iter().chain(ranges.map(|row| row.partitions())).flatten().collect()
}

/// A partition has counted its activated jobs. Returns the partitions that may now request permits, and must be told.
pub(super) fn note_counted(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    id: i64,
    counted: Vec<i64>,
    last: i64,
) -> Vec<i64> {
    let lender: LenderRow = context.state.permit_lenders.row(&id).expect("the caller has found it");
    let serving = serving_partitions(context, lender.first_partition);
    if !lender.is_open && !serving.iter().all(|it| counted.contains(&i64::from(*it))) {
        return Vec::new();
    }
    let opened_at = if lender.is_open { lender.opened_at } else { context.now_ms() };
    let partition_count = serving.len().max(if lender.is_open { counted.len() } else { 0 }) as i64;
    changes.put(
        context.state,
        PermitTable::Lender,
        (id, WHOLE_LIMIT),
        0,
        &LenderRow { is_open: true, partition_count, opened_at, ..lender },
    );
    retire(context.state, changes, lender.first_partition, |_, it| !it.is_retired);
    if lender.is_open { vec![last] } else { counted }
}

/// The partition with unsent grants that will be stalled first, and when.
pub(super) fn next_stall(state: &State) -> Option<(i64, i64)> {
    let next = |from| state.unsent_credits.first_from((from, 0, i64::MIN)).map(|it| it.0);
    let busy = std::iter::successors(next(0), |partition| next(partition + 1))
        .filter(|it| !state.is_permit_link_free(*it));
    busy.map(|partition| (state.permit_link(partition).stalls_at, partition))
        .filter(|(at_ms, _)| *at_ms > 0)
        .min()
}

/// Removes the next unsent grants of a partition from its credits.
pub(super) fn take_grants(context: &mut Context<'_, '_, '_>, changes: &mut Changes, partition: i64) -> Items {
    let (state, mut grants) = (&mut *context.state, Items::default());
    let exists = context.config.initial_partitions().contains(&(partition as u32))
        || state.live_topics().any(|row| row.partitions().contains(&(partition as u32)));
    let unsent = state.unsent_credits.range_from((partition, 0, i64::MIN)).take_while(|it| it.0 == partition);
    // It is more than a report can cause, so that grants never fall behind.
    for (_, limit_id, queue) in Vec::from_iter(unsent.take(8 * PERMIT_ITEMS_MAX)) {
        let credit: CreditRow =
            state.permit_credits.row(&(limit_id, queue, partition)).expect("an unsent credit exists");
        let CreditRow { unsent, mode, epoch, unrated, hold, is_withdrawn, lent_for, .. } = credit;
        if exists {
            grants.push(
                PermitTable::Credit,
                (limit_id, queue),
                0,
                &Grant { permits: unsent, mode, epoch, unrated, hold, is_withdrawn, lent_for },
            );
        }
        changes.put(
            state,
            PermitTable::Credit,
            (limit_id, queue),
            partition,
            &CreditRow { unsent: 0, is_unsent: false, is_withdrawn: false, lent_for: 0, ..credit },
        );
    }
    grants
}
