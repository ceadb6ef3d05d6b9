//! Enforces the limits of job policies across partitions. `docs/internals/job-limits.md` has the design.
//!
//! Each activation under a limit uses a *permit*. Partition 1 has the [`scheduler`], which lends permits. Every partition is also
//! a [`member`], which keeps them in accounts:
//!
//! ```text
//! member                                              scheduler
//!         ── REPORT: used, released, returned, wanted ──▶
//!         ◀── GRANT: permits, and whether others wait ──
//! ```
//!
//! A message is a distributed command, and a sender has at most one unacknowledged message for each receiver. Messages are
//! therefore processed once and in order, and a busy partition sends larger ones instead of more. Whatever is in transit counts
//! as lent, so a delay can only lower the number of activations.
//!
//! All other work is done by CONTINUE commands in bounded steps. They depend only on the state, so a new leader resumes them.

pub mod holders;
pub mod keys;
pub mod lenders;
mod loans;
mod member;
pub mod migration;
mod scheduler;
pub mod settings;
pub mod stored;

use tidemill_base::ids::PartitionId;
use tidemill_record::frame::{FrameKind, JobsAvailableFrame};
use tidemill_record::value::{JobPermitValue, PermitItem, Value};
use tidemill_record::{
    Intent, JobPermitIntent, LimitPhase, List, ListBuffer, PermitTable, RejectionType, ValueType,
    partition_of_key,
};

pub use loans::is_scheduler_silent;
pub use member::{decline, note_worker};

use crate::applier;
use crate::behavior::distribute;
use crate::config::EngineConfig;
use crate::context::{Context, Outcome};
use crate::limits::{PERMIT_ROWS_REMOVED_MAX, PERMIT_STALL_MS};
use crate::processor::{Processor, decode, job_policy};
use crate::state::{AccountId, Counter, LimitRow, LinkRow, PENDING_RENEWAL, State, WHOLE_LIMIT};
use scheduler::Scheduler;

/// The partition that lends permits.
const SCHEDULER: i64 = PartitionId::CATALOG.get() as i64;

const VALUE_TYPE: ValueType = ValueType::JobPermit;

/// The processor for an intent.
pub fn processor(intent: Intent) -> Option<Processor> {
    match JobPermitIntent::from_intent(intent)? {
        JobPermitIntent::Continue => Some(run_step),
        JobPermitIntent::Report | JobPermitIntent::Grant => Some(receive),
        JobPermitIntent::Updated => None,
    }
}

/// A list of encoded rows: the changes of a command, or the items of a message.
#[derive(Default)]
struct Items {
    list: ListBuffer,
    row: Vec<u8>,
}

impl Items {
    fn push<'v>(
        &mut self,
        table: PermitTable,
        id: AccountId,
        number: i64,
        row: &impl Value<'v>,
    ) -> PermitItem<'_> {
        self.row.clear();
        row.put(&mut self.row);
        let item = PermitItem { table, limit_id: id.0, key_hash: id.1, number, row: &self.row };
        self.list.push(&item);
        item
    }

    fn value(&self) -> JobPermitValue<'_> {
        JobPermitValue { item_count: self.list.len() as i32, items: self.list.as_list() }
    }
}

/// The changes of a command. Each is applied at once, so that later decisions see it, and all become one UPDATED event.
#[derive(Default)]
struct Changes {
    items: Items,
    /// The job types whose workers may find jobs now.
    woken: Vec<u128>,
}

impl Changes {
    fn put<'v>(
        &mut self,
        state: &mut State,
        table: PermitTable,
        id: AccountId,
        number: i64,
        row: &impl Value<'v>,
    ) {
        applier::apply_permit_item(state, &self.items.push(table, id, number, row));
    }

    /// Applies a change that has no row.
    fn mark(&mut self, state: &mut State, table: PermitTable, id: AccountId, number: i64) {
        self.put_bytes(state, table, id, number, &[]);
    }

    fn put_bytes(&mut self, state: &mut State, table: PermitTable, id: AccountId, number: i64, row: &[u8]) {
        let item = PermitItem { table, limit_id: id.0, key_hash: id.1, number, row };
        self.items.list.push(&item);
        applier::apply_permit_item(state, &item);
    }

    fn put_limit(&mut self, state: &mut State, limit: &LimitRow) {
        self.put(state, PermitTable::Limit, (limit.id, WHOLE_LIMIT), 0, limit);
    }

    fn wake(&mut self, job_type: u128) {
        if !self.woken.contains(&job_type) {
            self.woken.push(job_type);
        }
    }

    /// Writes the event. No other event may change a job or an account between the first change and this call.
    fn finish(self, context: &mut Context<'_, '_, '_>) {
        context.event_with(-1, VALUE_TYPE, JobPermitIntent::Updated, &self.items.value(), |_| {});
        self.woken.into_iter().for_each(|job_type| wake(context, job_type));
    }
}

fn divide_up(dividend: i64, divisor: i64) -> i64 {
    (dividend.max(0) as u64).div_ceil(divisor as u64) as i64
}

/// Notifies the polls and streams of a job type that has a policy, if one of its jobs can be activated.
fn wake(context: &mut Context<'_, '_, '_>, job_type: u128) {
    if let Some(policy) = context.state.job_policy(job_type) {
        let job_type = policy.job_type.to_owned();
        wake_workers(context, &job_type);
    }
}

/// Whether a job of this type is activatable, and no policy holds it. A dormant limit only waits for a poll.
pub fn has_available_job(state: &State, job_type: &str) -> bool {
    let hash = crate::table::text_hash_wide(job_type);
    match state.job_gate(job_type) {
        Some(policy) if state.free_permits(&policy) > 0 && state.first_job(&policy, hash).is_some() => true,
        Some(policy) if !state.scheduled_limit(&policy).is_some_and(|limit| limit.is_dormant) => false,
        _ => state.activatable_from(hash, i64::MIN).is_some(),
    }
}

/// Notifies the polls and streams of a job type, if one of its jobs can be activated.
pub fn wake_workers(context: &mut Context<'_, '_, '_>, job_type: &str) {
    if has_available_job(context.state, job_type) {
        let partition_id = i32::from(context.config.partition_id);
        context.effects.frame(FrameKind::JobsAvailable, &JobsAvailableFrame { job_type, partition_id });
        context.streams.job_returned(job_type);
    }
}

/// When a CONTINUE command can make progress, in the engine's time; 0 for now.
pub fn next_step_ms(state: &State, config: &EngineConfig) -> Option<i64> {
    let is_idle =
        state.job_limits.is_empty() && state.permit_lenders.is_empty() && state.due_pools.is_empty();
    if is_idle && state.due_lingering.is_empty() {
        return None;
    }
    if next_unsettled(state, config).is_some()
        || loans::is_due(state, config)
        || !state.dropped_lenders.is_empty()
        || next_receiver(state, 0).is_some()
    {
        return Some(0);
    }
    let report = state.due_accounts.first().filter(|_| can_report(state, config));
    let times = report.into_iter().map(|(at_ms, ..)| at_ms);
    times
        .chain(
            state
                .due_pools
                .first()
                .into_iter()
                .chain(state.due_lingering.first())
                .chain(lenders::next_stall(state))
                .map(|(at_ms, _)| at_ms),
        )
        .min()
}

fn can_report(state: &State, config: &EngineConfig) -> bool {
    state.is_permit_link_free(SCHEDULER) && state.is_permit_link_free(config.first_partition.into())
}

/// A limit that can take a step towards its next phase.
pub fn next_unsettled(state: &State, config: &EngineConfig) -> Option<LimitRow> {
    let limits = state.unsettled_limits.range_from(0).filter_map(|id| state.job_limits.row::<LimitRow>(&id));
    let ready = limits.filter(|limit| match limit.phase {
        _ if limit.is_recalling => true,
        LimitPhase::Counting | LimitPhase::Closing => can_report(state, config),
        LimitPhase::Counted => false,
        LimitPhase::Keying | LimitPhase::Active | LimitPhase::Retired => true,
    });
    // A limit is closed before its successor is counted. The order of the other phases puts long work last.
    ready.min_by_key(|limit| (limit.phase != LimitPhase::Closing, !limit.is_recalling, limit.phase))
}

/// The reports of one step.
#[derive(Default)]
struct Reports {
    to_scheduler: Items,
    /// Reports for the limits of release 0.4.
    to_first_partition: Items,
}

impl Reports {
    fn of(&mut self, config: &EngineConfig, limit: &LimitRow) -> &mut Items {
        let is_separate = !limit.is_scheduled()
            && limit.phase != LimitPhase::Closing
            && i64::from(config.first_partition) != SCHEDULER;
        if is_separate { &mut self.to_first_partition } else { &mut self.to_scheduler }
    }
}

/// Processes CONTINUE.
fn run_step(context: &mut Context<'_, '_, '_>, _: &[u8]) -> Outcome {
    let (mut changes, mut reports) = (Changes::default(), Reports::default());
    let unsettled = next_unsettled(context.state, context.config);
    if let Some(limit) = unsettled {
        let report = reports.of(context.config, &limit);
        match limit.phase {
            _ if limit.is_recalling => member::recall(context.state, &mut changes, limit),
            LimitPhase::Closing => member::close(context, &mut changes, limit, report),
            LimitPhase::Counting => member::count_activated(context, &mut changes, limit, report),
            LimitPhase::Counted => unreachable!("it waits for a grant"),
            LimitPhase::Keying | LimitPhase::Active => keys::assign_next(context, &mut changes, limit),
            LimitPhase::Retired => {
                changes.mark(
                    context.state,
                    PermitTable::Cleanup,
                    (limit.id, WHOLE_LIMIT),
                    PERMIT_ROWS_REMOVED_MAX,
                );
            }
        }
    }
    holders::release_overdue(context, &mut changes);
    loans::lend(context.state, context.config, &mut changes);
    exchange(context, &mut changes, reports);
    changes.finish(context);
    if unsettled.is_some_and(|limit| limit.id == PENDING_RENEWAL) {
        job_policy::restart_limits(context);
    }
    Ok(())
}

/// Sends the reports and the grants that are due. `reports` has their first items.
fn exchange(context: &mut Context<'_, '_, '_>, changes: &mut Changes, mut reports: Reports) {
    if can_report(context.state, context.config) {
        member::add_due_reports(context, changes, &mut reports);
    }
    send(context, changes, SCHEDULER, JobPermitIntent::Report, &reports.to_scheduler);
    send(
        context,
        changes,
        context.config.first_partition.into(),
        JobPermitIntent::Report,
        &reports.to_first_partition,
    );
    Scheduler::run(context, changes, |scheduler| scheduler.take_due());
    let mut from = 0;
    while let Some(partition) = next_receiver(context.state, from) {
        let grants = lenders::take_grants(context, changes, partition);
        send(context, changes, partition, JobPermitIntent::Grant, &grants);
        from = partition + 1;
    }
}

/// The first partition from `from` on that has unsent grants and can get a message.
fn next_receiver(state: &State, mut from: i64) -> Option<i64> {
    loop {
        let (partition, ..) = state.unsent_credits.first_from((from, 0, i64::MIN))?;
        if state.is_permit_link_free(partition) {
            return Some(partition);
        }
        from = partition + 1;
    }
}

fn send(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    to: i64,
    intent: JobPermitIntent,
    items: &Items,
) {
    if items.list.is_empty() {
        return;
    }
    if context.is_own_partition(to as i32) {
        return deliver(context, changes, to, intent, items.value().items);
    }
    assert!(context.state.is_permit_link_free(to), "partition {to} has acknowledged the previous message");
    let (sent_key, message) = (context.next_key(), items.value());
    distribute::send_until_acknowledged(
        context,
        sent_key,
        [to as u32],
        (VALUE_TYPE, intent.into()),
        &message,
    );
    let stalls_at = if context.state.permit_lenders.is_empty() {
        0
    } else {
        context.now_ms().saturating_add(PERMIT_STALL_MS)
    };
    let link = LinkRow {
        sent_key,
        sent_at: context.keys.now_ms(),
        stalls_at,
        is_stalled: false,
        ..context.state.permit_link(to)
    };
    changes.put(context.state, PermitTable::Link, (0, 0), to, &link);
}

fn deliver<'i>(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    from: i64,
    intent: JobPermitIntent,
    items: List<'i, PermitItem<'i>>,
) {
    let is_report = intent == JobPermitIntent::Report;
    if is_report && !context.state.permit_lenders.is_empty() {
        Scheduler::run(context, changes, |scheduler| {
            for item in items.iter() {
                scheduler.take_report(
                    (item.limit_id, item.key_hash),
                    from,
                    &Value::take(item.row).unwrap_or_default(),
                );
            }
        });
    }
    for item in items.iter() {
        let Some(limit) = context.state.job_limit(item.limit_id) else { continue };
        if !is_report {
            member::take_grant(
                context,
                changes,
                limit,
                item.key_hash,
                &Value::take(item.row).unwrap_or_default(),
            );
        } else if !limit.is_scheduled() {
            migration::charge(
                context,
                changes,
                &limit,
                (limit.id, item.key_hash),
                &Value::take(item.row).unwrap_or_default(),
            );
        }
    }
}

/// Processes REPORT and GRANT.
fn receive(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let JobPermitValue { items, .. } = decode(context, body)?;
    let (key, known_key) = (context.header.key, context.state.counter(Counter::JobPolicies));
    let from = partition_of_key(key);
    // Without an acknowledgement, the sender repeats the message.
    let is_scheduled = context.is_own_partition(SCHEDULER as i32);
    let is_of_topic = context.state.has_partition(context.config, from);
    let is_early =
        |it: PermitItem<'_>| it.limit_id > known_key && !context.state.permit_lenders.contains(&it.limit_id);
    // The scheduler knows all its limits before their partitions do.
    let is_known = if is_of_topic || from == SCHEDULER { !items.iter().any(is_early) } else { is_scheduled };
    if key < 0 || !is_known {
        let reason =
            "Expected to process a message about permits, but its partition or its limit is not known yet";
        return context.reject(RejectionType::InvalidState, reason, &[]);
    }
    distribute::acknowledge(context, key);
    let link = context.state.permit_link(from);
    if key <= link.received_key {
        let reason = "Expected a new message about permits, but it was already received";
        return context.reject(RejectionType::AlreadyExists, reason, &[]);
    }
    let mut changes = Changes::default();
    changes.put(context.state, PermitTable::Link, (0, 0), from, &LinkRow { received_key: key, ..link });
    let intent = JobPermitIntent::from_intent(context.header.intent).expect("it has selected this processor");
    deliver(context, &mut changes, from, intent, items);
    exchange(context, &mut changes, Reports::default());
    changes.finish(context);
    Ok(())
}
