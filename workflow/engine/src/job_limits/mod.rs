//! Enforces the limits of job policies across the partitions of a topic. `docs/internals/job-limits.md` has the design.
//!
//! Each activation under a limit uses a *permit*. The topic's first partition is the [`coordinator`], which lends permits.
//! Every partition is also a [`member`], which keeps them in accounts:
//!
//! ```text
//! member                                              coordinator
//!         ── REPORT: used, released, returned, wanted ──▶
//!         ◀── GRANT: permits, and whether others wait ──
//! ```
//!
//! A message is a distributed command, and a sender has at most one unacknowledged message for each receiver. Messages are
//! therefore processed once and in order, and a busy partition sends larger ones instead of more. Whatever is in transit counts
//! as lent, so a delay can only lower the number of activations.
//!
//! All other work is done by CONTINUE commands in bounded steps. They depend only on the state, so a new leader resumes them.

mod coordinator;
pub mod keys;
mod member;
pub mod settings;

use tidemill_record::frame::{FrameKind, JobsAvailableFrame};
use tidemill_record::value::{JobPermitValue, PermitItem, Value};
use tidemill_record::{
    Intent, JobPermitIntent, LimitPhase, List, ListBuffer, PermitTable, RejectionType, ValueType,
    partition_of_key,
};

pub use member::decline;

use crate::applier;
use crate::behavior::{distribute, incidents};
use crate::config::EngineConfig;
use crate::context::{Context, Outcome};
use crate::limits::PERMIT_ROWS_REMOVED_MAX;
use crate::processor::{Processor, decode, job_policy};
use crate::state::{AccountId, Counter, LimitRow, LinkRow, PENDING_RENEWAL, State, WHOLE_LIMIT};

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
        let item = PermitItem { table, limit_id: id.0, key_hash: id.1, number, row: &[] };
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

/// Notifies the polls and streams of a job type that has a policy, if one of its jobs can be activated.
fn wake(context: &mut Context<'_, '_, '_>, job_type: u128) {
    if let Some(policy) = context.state.job_policy(job_type) {
        let job_type = policy.job_type.to_owned();
        wake_workers(context, &job_type);
    }
}

/// Whether a job of this type is activatable, and no policy holds it.
pub fn has_available_job(state: &State, job_type: &str) -> bool {
    let hash = crate::table::text_hash_wide(job_type);
    match state.job_gate(job_type) {
        Some(policy) => state.free_permits(&policy) > 0 && state.first_job(&policy, hash).is_some(),
        None => state.activatable_from(hash, i64::MIN).is_some(),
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
    if state.job_limits.is_empty() {
        return None;
    }
    if next_unsettled(state, config).is_some() || coordinator::next_receiver(state, 0).is_some() {
        return Some(0);
    }
    let report = state.due_accounts.first().filter(|_| can_report(state, config));
    report.into_iter().chain(state.due_buckets.first()).map(|(at_ms, ..)| at_ms).min()
}

fn can_report(state: &State, config: &EngineConfig) -> bool {
    state.is_permit_link_free(config.first_partition.into())
}

/// A limit that can take a step towards its next phase.
pub fn next_unsettled(state: &State, config: &EngineConfig) -> Option<LimitRow> {
    let limits = state.unsettled_limits.range_from(0).filter_map(|id| state.job_limits.row::<LimitRow>(&id));
    let ready = limits.filter(|limit| match limit.phase {
        LimitPhase::Counting => can_report(state, config),
        LimitPhase::Counted => coordinator::can_open(state, config, limit),
        LimitPhase::Keying | LimitPhase::Active | LimitPhase::Retired => true,
    });
    // The order of the phases puts long work last.
    ready.min_by_key(|limit| limit.phase)
}

/// Processes CONTINUE.
fn run_step(context: &mut Context<'_, '_, '_>, _: &[u8]) -> Outcome {
    let (mut changes, mut report, mut failed_keys) = (Changes::default(), Items::default(), Vec::new());
    let unsettled = next_unsettled(context.state, context.config);
    if let Some(limit) = unsettled {
        match limit.phase {
            LimitPhase::Counting => member::count_activated(context, &mut changes, limit, &mut report),
            LimitPhase::Counted => coordinator::open(context, &mut changes, limit),
            LimitPhase::Keying | LimitPhase::Active => {
                failed_keys = keys::assign_next(context, &mut changes, limit)
            }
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
    exchange(context, &mut changes, report);
    changes.finish(context);
    failed_keys.iter().for_each(|(job_key, failure)| incidents::create_for_job(context, *job_key, failure));
    if unsettled.is_some_and(|limit| limit.id == PENDING_RENEWAL) {
        job_policy::restart_limits(context);
    }
    Ok(())
}

/// Sends the reports and the grants that are due. `report` has the first items of the report.
fn exchange(context: &mut Context<'_, '_, '_>, changes: &mut Changes, mut report: Items) {
    if can_report(context.state, context.config) {
        member::add_due_reports(context, changes, &mut report);
    }
    send(context, changes, context.config.first_partition.into(), JobPermitIntent::Report, &report);
    coordinator::refill_buckets(context, changes);
    let mut from = 0;
    while let Some(partition) = coordinator::next_receiver(context.state, from) {
        let grants = coordinator::take_grants(context, changes, partition);
        send(context, changes, partition, JobPermitIntent::Grant, &grants);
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
    let link = LinkRow { sent_key, sent_at: context.keys.now_ms(), ..context.state.permit_link(to) };
    changes.put(context.state, PermitTable::Link, (0, 0), to, &link);
}

fn deliver<'i>(
    context: &mut Context<'_, '_, '_>,
    changes: &mut Changes,
    from: i64,
    intent: JobPermitIntent,
    items: List<'i, PermitItem<'i>>,
) {
    for item in items.iter() {
        let Some(limit) = context.state.job_limit(item.limit_id) else { continue };
        if intent == JobPermitIntent::Report {
            coordinator::take_report(
                context,
                changes,
                limit,
                (item.key_hash, from),
                &Value::take(item.row).unwrap_or_default(),
            );
        } else {
            member::take_grant(
                context.state,
                changes,
                limit,
                item.key_hash,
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
    if key < 0
        || !context.state.has_partition(context.config, from)
        || items.iter().any(|it| it.limit_id > known_key)
    {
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
    exchange(context, &mut changes, Items::default());
    changes.finish(context);
    Ok(())
}
