//! Executes batch operations. What is to be done next, and when, follows from the tables alone, so that a new leader
//! goes on where the last one has stopped.
//!
//! An item is noted as executed in the entry that has its commands and all that follows from them: nothing is done twice
//! and nothing is left out, whenever a leader fails.

use tidemill_base::ids::PartitionId;
use tidemill_record::frame::encoded;
use tidemill_record::value::{
    BatchOperationExecutionValue, BatchOperationLifecycleValue, IncidentValue, Value,
};
use tidemill_record::{
    BatchOperationExecutionIntent as Execution, BatchOperationItemState,
    BatchOperationLifecycleIntent as Lifecycle, BatchOperationType, RecordType, ValueType, partition_of_key,
};

use super::Engine;
use super::batch_items::{ItemCommand, Work};
use super::order::Input;
use crate::backlog::{Rank, root_of};
use crate::command::Command;
use crate::context::CommandHeader;
use crate::effects::Effects;
use crate::limits::{
    BATCH_BYTES_SOFT, BATCH_FAILURE_TEXTS_MAX, BATCH_ITEMS_IN_SWEEP_MAX, BATCH_JUDGED_ITEMS_MIN,
    BATCH_PLAN_KEPT_MS, BATCH_RECORDS_IN_SWEEP_SOFT, BATCH_REST_MS, BATCH_WATCHED_MAX,
};
use crate::log::{Log, WrittenRecord};
use crate::processor;
use crate::state::{BatchItem, BatchProgressRow, BatchState, NumberRow, State};

/// The next step of a batch operation on this partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// Remove its rows.
    Remove,
    /// Execute items before this index.
    Execute(i64),
    /// Look whether incidents of executed items have come back.
    Watch,
    /// Suspend it, because too many items have failed.
    Stop,
    /// The items that were tried first went well. All partitions go on.
    Proceed,
    /// Everything is done here.
    Complete,
}

/// The due date of a step that has nothing to wait for.
const AT_ONCE: i64 = 0;

impl State {
    /// The next step of a batch operation, and when it is due, epoch ms.
    fn next_batch_step(
        &self,
        key: i64,
        own_partition: PartitionId,
        partition_count: u32,
    ) -> Option<(i64, Step)> {
        let (row, progress) = (self.batch_lifecycle(key)?, self.batch_progress(key)?);
        match row.batch_state() {
            BatchState::Removing => return Some((AT_ONCE, Step::Remove)),
            BatchState::Created => {
                // The partition that has created it decides whether it can still begin. The others forget it later, also if
                // their clocks are ahead.
                let is_creator = partition_of_key(key) == i64::from(own_partition);
                let kept_ms = if is_creator { BATCH_PLAN_KEPT_MS } else { 2 * BATCH_PLAN_KEPT_MS };
                return Some((progress.run_ms.saturating_add(kept_ms), Step::Remove));
            }
            BatchState::Active => {}
            BatchState::Suspended | BatchState::Canceled => return None,
        }
        let lifecycle = &row.lifecycle;
        let is_canary = lifecycle.canary_items > 0;
        if is_canary && lifecycle.canary_partition != i32::from(own_partition) {
            return None;
        }
        let end = match is_canary {
            true => progress.total.min(progress.base.saturating_add(i64::from(lifecycle.canary_items))),
            false => progress.total,
        };
        let watch = (progress.watched < progress.next).then(|| {
            let executed_ms = self.batch_item_time(key, progress.watched).unwrap_or(AT_ONCE);
            (executed_ms.saturating_add(lifecycle.watch_ms.max(0)), Step::Watch)
        });
        // Items from before a resumption are settled first, so that their failures do not count against later items.
        if progress.watched < progress.base {
            return watch;
        }
        let is_executed = progress.next >= end;
        let is_done = is_executed && progress.watched >= progress.next;
        // When everything is done, there is nothing left to stop.
        let is_last = is_done && partition_count == 1 && end == progress.total;
        if has_too_many_failures(lifecycle, &progress, is_done) && !is_last {
            return Some((AT_ONCE, Step::Stop));
        }
        if is_done {
            return Some((AT_ONCE, if is_canary { Step::Proceed } else { Step::Complete }));
        }
        let may_execute = !is_executed && progress.next - progress.watched < BATCH_WATCHED_MAX;
        let execute = may_execute.then(|| {
            let rest_ms = rest_ms(lifecycle, progress.next - progress.run_start, partition_count);
            (progress.run_ms.saturating_add(rest_ms), Step::Execute(end))
        });
        watch.into_iter().chain(execute).min_by_key(|(due_ms, _)| *due_ms)
    }
}

/// How long this partition rests after it has executed `count` items.
fn rest_ms(lifecycle: &BatchOperationLifecycleValue<'_>, count: i64, partition_count: u32) -> i64 {
    if lifecycle.items_per_second <= 0 {
        return BATCH_REST_MS;
    }
    // The limit holds for all partitions. Only one of them executes the items that are tried first.
    let sharing = if lifecycle.canary_items > 0 { 1 } else { i64::from(partition_count) };
    let rest_ms = count.saturating_mul(1_000 * sharing) / i64::from(lifecycle.items_per_second);
    rest_ms.max(BATCH_REST_MS)
}

/// The number of items in a sweep: as many as the limit allows in a tenth of a second, so that the work is even.
fn items_in_sweep(lifecycle: &BatchOperationLifecycleValue<'_>, partition_count: u32) -> i64 {
    match lifecycle.items_per_second {
        ..=0 => BATCH_ITEMS_IN_SWEEP_MAX,
        rate => (i64::from(rate) / (10 * i64::from(partition_count))).clamp(1, BATCH_ITEMS_IN_SWEEP_MAX),
    }
}

fn has_too_many_failures(
    lifecycle: &BatchOperationLifecycleValue<'_>,
    progress: &BatchProgressRow,
    is_done: bool,
) -> bool {
    let (count, failed) = (progress.next - progress.base, progress.failed - progress.base_failed);
    let is_judged = lifecycle.failed_percent_max >= 0 && (is_done || count >= BATCH_JUDGED_ITEMS_MIN);
    is_judged && failed.saturating_mul(100) > count.saturating_mul(i64::from(lifecycle.failed_percent_max))
}

impl Engine {
    fn next_batch_step(&self, key: i64) -> Option<(i64, Step)> {
        self.state.next_batch_step(
            key,
            self.config.partition_id,
            self.state.partitions(&self.config).count() as u32,
        )
    }

    /// When the next step of a batch operation is due, epoch ms.
    pub(super) fn next_batch_ms(&self) -> Option<i64> {
        if self.state.active_batches.is_empty() {
            return None;
        }
        let mut steps =
            self.state.active_batches.range_from(i64::MIN).filter_map(|key| self.next_batch_step(key));
        match self.state.pinned_time_ms() {
            None => steps.map(|(due_ms, _)| self.state.shown_time().reached_at(due_ms)).min(),
            // While time stands still, nothing rests, and a plan does not expire.
            Some(_) => steps.find(is_due_at_pinned_time).map(|_| AT_ONCE),
        }
    }

    /// Does the next step of one batch operation: the one that has waited longest.
    pub(super) fn run_batch_operations(&mut self, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let (now_ms, is_pinned) = (log.timestamp, self.state.pinned_time_ms().is_some());
        let active = self.state.active_batches.range_from(i64::MIN);
        let steps =
            active.filter_map(|key| self.next_batch_step(key).map(|(due_ms, step)| (due_ms, key, step)));
        let due = steps.filter(|(due_ms, _, step)| {
            if is_pinned { is_due_at_pinned_time(&(*due_ms, *step)) } else { *due_ms <= now_ms }
        });
        let Some((_, key, step)) = due.min_by_key(|(due_ms, key, _)| (*due_ms, *key)) else { return };
        (log.source_position, log.operation_reference) = (-1, -1);
        match step {
            Step::Execute(end) => self.execute_items(key, end, log, effects),
            Step::Watch => self.watch_items(key, log, effects),
            Step::Remove => {
                let mut context = self.context_for(log, effects, execution_header());
                processor::remove_batch_operation(&mut context, key);
            }
            Step::Complete => {
                let value = BatchOperationLifecycleValue { batch_operation_key: key, ..Default::default() };
                let value_type = ValueType::BatchOperationLifecycleManagement;
                let mut context = self.context_for(log, effects, execution_header());
                context.event(key, value_type, Lifecycle::Completed, &value);
            }
            Step::Stop | Step::Proceed => self.change_batch_operation(key, step, log, effects),
        }
    }

    /// Suspends an operation, or lets all partitions go on with it.
    fn change_batch_operation(&mut self, key: i64, step: Step, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let row = self.state.batch_lifecycle(key).expect("it has a step to do");
        let progress = self.state.batch_progress(key).expect("it has a step to do");
        let (failed, count) = (progress.failed - progress.base_failed, progress.next - progress.base);
        let reason = format!("{failed} of {count} items failed");
        let (intent, reason) =
            if step == Step::Stop { (Lifecycle::Suspend, reason.as_str()) } else { (Lifecycle::Resume, "") };
        let canary_items = if step == Step::Stop { row.lifecycle.canary_items } else { 0 };
        let bytes = encoded(&BatchOperationLifecycleValue { canary_items, reason, ..row.lifecycle });
        let command = Command::internal(ValueType::BatchOperationLifecycleManagement, intent, &bytes);
        self.run_client_command(&command, log, effects);
    }

    /// Executes the next items, as many as fit into a sweep.
    fn execute_items(&mut self, key: i64, end: i64, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let row = self.state.batch_lifecycle(key).expect("it has a step to do");
        let count = items_in_sweep(&row.lifecycle, self.state.partitions(&self.config).count() as u32);
        let count = count.min(self.config.work.items_per_sweep as i64);
        let reference = self.state.batch_operation(key).expect("it has a step to do").operation_reference;
        let reference = if reference >= 0 { reference } else { key };
        let first = self.state.batch_progress(key).expect("it has a step to do").next;
        let items: Vec<BatchItem> =
            self.state.batch_items(key, first).take(count.min(end - first) as usize).collect();
        let first_record = log.record_count;
        for (index, item) in (first..).zip(items) {
            let is_full = (log.record_count - first_record) as usize >= BATCH_RECORDS_IN_SWEEP_SOFT
                || log.end() >= BATCH_BYTES_SOFT;
            if is_full || (index > first && self.is_out_of_steps()) || self.is_item_blocked(key, item) {
                return;
            }
            log.operation_reference = reference;
            if !self.execute_item(key, index, item, log, effects) {
                if index > first {
                    // It gets an entry of its own.
                    return;
                }
                self.note_executed((key, index), item, -1, log, effects);
                let reason = "what follows from its command exceeds the size of a batch";
                self.note_failed((key, index), item, (BatchOperationItemState::Failed, reason), log, effects);
            }
        }
    }

    /// Whether an item has to wait for the steps of its instance. A later sweep tries again.
    fn is_item_blocked(&mut self, key: i64, item: BatchItem) -> bool {
        use BatchOperationType::{CancelProcessInstance, SuspendProcessInstance};
        if self.is_at_rest() {
            return false;
        }
        let root = root_of(&self.state, item.process_instance_key);
        let input = match self.state.batch_operation(key).expect("it has a step to do").batch_operation_type {
            CancelProcessInstance | SuspendProcessInstance => Input::Stop(root),
            _ => Input::Instance(root),
        };
        // An item has no ticket, so it would never get ahead of the work of other instances.
        self.blocker(input, Rank::of_input(0)).is_some()
    }

    /// Executes an item. Returns false, without a change, if the entry has no room for what follows from it.
    fn execute_item(
        &mut self,
        key: i64,
        index: i64,
        item: BatchItem,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) -> bool {
        let (log_savepoint, effects_savepoint) = (log.savepoint(), effects.savepoint());
        let (state_savepoint, keys) = (self.state.savepoint(), self.keys);
        let work = self.work_for(key, item);
        let watched = match &work {
            Work::Commands { watched, .. } => *watched,
            Work::None(_) => -1,
        };
        self.note_executed((key, index), item, watched, log, effects);
        let commands = match work {
            Work::Commands { commands, .. } => commands,
            Work::None(reason) => {
                let outcome = (BatchOperationItemState::Skipped, reason.as_str());
                self.note_failed((key, index), item, outcome, log, effects);
                return true;
            }
        };
        for command in commands {
            let ItemCommand { key: target, value_type, intent, value, .. } = &command;
            let position = log.next_position;
            log.source_position = -1;
            let written = log.raw_command(*target, *value_type, *intent, value);
            if log.overflowed() || !self.run_due_command(written, position, log, effects) {
                log.roll_back_to(log_savepoint);
                effects.roll_back_to(effects_savepoint);
                self.state.return_to(state_savepoint);
                self.keys = keys;
                return false;
            }
            if let Some(reason) = rejection_of(log, written, position) {
                let outcome = (BatchOperationItemState::Failed, reason.as_str());
                self.note_failed((key, index), item, outcome, log, effects);
                return true;
            }
        }
        true
    }

    /// Looks at executed items whose time is over: one whose incident has come back has failed.
    fn watch_items(&mut self, key: i64, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let (first, next, watch_ms) = {
            let row = self.state.batch_lifecycle(key).expect("it has a step to do");
            let progress = self.state.batch_progress(key).expect("it has a step to do");
            (progress.watched, progress.next, row.lifecycle.watch_ms.max(0))
        };
        let (is_pinned, now_ms) = (self.state.pinned_time_ms().is_some(), log.timestamp);
        let mut index = first;
        while index < next && index < first + BATCH_ITEMS_IN_SWEEP_MAX {
            let executed_ms = self.state.batch_item_time(key, index).unwrap_or(AT_ONCE);
            if !is_pinned && executed_ms.saturating_add(watch_ms) > now_ms {
                break;
            }
            if let Some(message) = self.incident_again(key, index) {
                let item = self.state.batch_items(key, index).next().expect("an executed item exists");
                let reason = format!("it failed again: {message}");
                let outcome = (BatchOperationItemState::Failed, reason.as_str());
                self.note_failed((key, index), item, outcome, log, effects);
            }
            index += 1;
        }
        assert!(index > first, "the first item was due");
        let value = BatchOperationExecutionValue { batch_operation_key: key, index, ..Default::default() };
        let mut context = self.context_for(log, effects, execution_header());
        context.event(key, ValueType::BatchOperationExecution, Execution::Watched, &value);
        let progress = self.state.batch_progress(key).expect("it has a step to do");
        if first < progress.base && index >= progress.base && progress.failed > progress.base_failed {
            self.restart_failure_count(key, log, effects);
        }
    }

    /// Repeats the last resumption on this partition only. Failures are counted from a resumption on.
    fn restart_failure_count(&mut self, key: i64, log: &mut Log<'_, '_>, effects: &mut Effects) {
        let row = self.state.batch_lifecycle(key).expect("it has a step to do");
        let bytes = encoded(&row.lifecycle);
        let value = BatchOperationLifecycleValue::take(&bytes).expect("it was just encoded");
        let mut context = self.context_for(log, effects, execution_header());
        context.event(key, ValueType::BatchOperationLifecycleManagement, Lifecycle::Resumed, &value);
    }

    /// The message of a new incident at the place where the item's incident was resolved.
    fn incident_again(&self, key: i64, index: i64) -> Option<String> {
        let watched: NumberRow = self.state.batch_watched.row(&(key, index))?;
        let element = self.state.element(watched.number)?;
        let own: Option<NumberRow> = self.state.element_incidents.row(&watched.number);
        let of_job = || self.state.job_incidents.row::<NumberRow>(&element.job_key);
        let incident: IncidentValue<'_> = self.state.incidents.row(&own.or_else(of_job)?.number)?;
        Some(incident.error_message.to_owned())
    }

    fn note_executed(
        &mut self,
        (key, index): (i64, i64),
        item: BatchItem,
        element_instance_key: i64,
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) {
        let value = BatchOperationExecutionValue {
            batch_operation_key: key,
            index,
            item_key: item.key,
            process_instance_key: item.process_instance_key,
            element_instance_key,
            ..BatchOperationExecutionValue::default()
        };
        log.source_position = -1;
        let mut context = self.context_for(log, effects, execution_header());
        context.event(key, ValueType::BatchOperationExecution, Execution::Executed, &value);
    }

    fn note_failed(
        &mut self,
        (key, index): (i64, i64),
        item: BatchItem,
        (state, message): (BatchOperationItemState, &str),
        log: &mut Log<'_, '_>,
        effects: &mut Effects,
    ) {
        let progress = self.state.batch_progress(key).expect("it was executed");
        let is_told = progress.failed + progress.skipped < BATCH_FAILURE_TEXTS_MAX;
        let value = BatchOperationExecutionValue {
            batch_operation_key: key,
            index,
            item_key: item.key,
            process_instance_key: item.process_instance_key,
            state,
            error_message: if is_told { cut(message) } else { "" },
            ..BatchOperationExecutionValue::default()
        };
        log.source_position = -1;
        let mut context = self.context_for(log, effects, execution_header());
        context.event(key, ValueType::BatchOperationExecution, Execution::Failed, &value);
    }
}

fn is_due_at_pinned_time((due_ms, step): &(i64, Step)) -> bool {
    *step != Step::Remove || *due_ms == AT_ONCE
}

fn execution_header() -> CommandHeader {
    CommandHeader::internal(ValueType::BatchOperationExecution, Execution::Executed)
}

/// The beginning of a message, at most 250 bytes.
fn cut(message: &str) -> &str {
    const BYTES_MAX: usize = 250;
    let end = (0..=BYTES_MAX.min(message.len())).rev().find(|end| message.is_char_boundary(*end));
    &message[..end.unwrap_or(0)]
}

/// Why a command was rejected. The rejection follows the command, or the ERROR record behind it.
fn rejection_of(log: &Log<'_, '_>, command: WrittenRecord, position: i64) -> Option<String> {
    const RECORDS_SEARCHED: usize = 2;
    let mut at = command.end;
    for _ in 0..RECORDS_SEARCHED {
        if at >= log.end() {
            return None;
        }
        let written = log.written_at(at);
        let record = log.view(written)?;
        let is_it = record.header.record_type == RecordType::CommandRejection
            && record.header.source_position == position;
        if is_it {
            return Some(record.rejection_reason.to_owned());
        }
        at = written.end;
    }
    None
}
