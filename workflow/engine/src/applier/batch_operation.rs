//! BATCH_OPERATION_*: the items of a batch operation on this partition, and its progress.

use tidemill_record::value::{
    BatchOperationChunkValue, BatchOperationCreationValue, BatchOperationExecutionValue,
    BatchOperationLifecycleValue,
};
use tidemill_record::{
    BatchOperationExecutionIntent as Execution, BatchOperationItemState,
    BatchOperationLifecycleIntent as Lifecycle,
};

use super::ApplierContext;
use crate::state::{BatchFailureRow, BatchLifecycleRow, BatchProgressRow, BatchState, NumberRow, State};

type Applier = fn(&mut ApplierContext<'_, '_>);

/// Applies BATCH_OPERATION_CREATION CREATED.
pub fn apply_created(context: &mut ApplierContext<'_, '_>) {
    let value: BatchOperationCreationValue<'_> = context.value();
    let (key, timestamp) = (value.batch_operation_key, context.record.header.timestamp);
    let state = &mut *context.state;
    state.batch_operations.put(&mut state.undo, key, &value);
    let lifecycle = BatchOperationLifecycleValue { batch_operation_key: key, ..Default::default() };
    let row = BatchLifecycleRow { state: BatchState::Created as i32, lifecycle };
    state.batch_lifecycles.put(&mut state.undo, key, &row);
    put_progress(state, key, &BatchProgressRow { run_ms: timestamp, ..BatchProgressRow::default() });
    state.active_batches.insert(&mut state.undo, key);
}

/// Applies BATCH_OPERATION_CHUNK CREATED.
pub fn apply_chunk(context: &mut ApplierContext<'_, '_>) {
    let value: BatchOperationChunkValue<'_> = context.value();
    let key = value.batch_operation_key;
    let mut progress = progress(context.state, key);
    progress.total += value.item_keys.len() as i64;
    let state = &mut *context.state;
    state.batch_items.put(&mut state.undo, (key, value.first_index), &value);
    put_progress(state, key, &progress);
}

/// The applier for an intent of BATCH_OPERATION_LIFECYCLE_MANAGEMENT.
pub fn lifecycle_applier(intent: Lifecycle) -> Option<Applier> {
    match intent {
        Lifecycle::Suspended => Some(|context| change(context, BatchState::Suspended)),
        Lifecycle::Resumed => Some(|context| change(context, BatchState::Active)),
        Lifecycle::Canceled => Some(|context| change(context, BatchState::Canceled)),
        Lifecycle::Completed => Some(apply_completed),
        Lifecycle::Cancel | Lifecycle::Suspend | Lifecycle::Resume => None,
    }
}

fn change(context: &mut ApplierContext<'_, '_>, to: BatchState) {
    let lifecycle: BatchOperationLifecycleValue<'_> = context.value();
    let (key, timestamp) = (lifecycle.batch_operation_key, context.record.header.timestamp);
    // A plan that never began leaves nothing behind.
    let to = if to == BatchState::Canceled && lifecycle.revision == 1 { BatchState::Removing } else { to };
    let mut progress = progress(context.state, key);
    let state = &mut *context.state;
    state.batch_lifecycles.put(&mut state.undo, key, &BatchLifecycleRow { state: to as i32, lifecycle });
    if progress.ended_ms > 0 {
        return;
    }
    match to {
        BatchState::Active => {
            (progress.base, progress.base_failed) = (progress.next, progress.failed);
            if progress.started_ms == 0 {
                progress.started_ms = timestamp;
            }
            state.active_batches.insert(&mut state.undo, key);
        }
        BatchState::Removing => {}
        BatchState::Created | BatchState::Suspended | BatchState::Canceled => {
            if to == BatchState::Canceled {
                progress.ended_ms = timestamp;
            }
            state.active_batches.remove(&mut state.undo, key);
        }
    }
    put_progress(state, key, &progress);
}

fn apply_completed(context: &mut ApplierContext<'_, '_>) {
    let value: BatchOperationLifecycleValue<'_> = context.value();
    let key = value.batch_operation_key;
    let progress =
        BatchProgressRow { ended_ms: context.record.header.timestamp, ..progress(context.state, key) };
    let state = &mut *context.state;
    state.active_batches.remove(&mut state.undo, key);
    put_progress(state, key, &progress);
}

/// The applier for an intent of BATCH_OPERATION_EXECUTION.
pub fn execution_applier(intent: Execution) -> Option<Applier> {
    match intent {
        Execution::Executed => Some(apply_executed),
        Execution::Failed => Some(apply_failed),
        Execution::Watched => Some(apply_watched),
        Execution::Removed => Some(apply_removed),
        Execution::DryRun => None,
    }
}

fn apply_executed(context: &mut ApplierContext<'_, '_>) {
    let value: BatchOperationExecutionValue<'_> = context.value();
    let (key, index, timestamp) = (value.batch_operation_key, value.index, context.record.header.timestamp);
    let mut progress = progress(context.state, key);
    assert_eq!(progress.next, index, "items are executed in order");
    let state = &mut *context.state;
    if progress.run_ms != timestamp || index == 0 {
        (progress.run_ms, progress.run_start) = (timestamp, index);
        state.batch_runs.insert(&mut state.undo, (key, index, timestamp));
    }
    if value.element_instance_key >= 0 {
        let row = NumberRow { number: value.element_instance_key };
        state.batch_watched.put(&mut state.undo, (key, index), &row);
    } else if progress.watched == index {
        progress.watched = index + 1;
    }
    progress.next = index + 1;
    put_progress(state, key, &progress);
}

fn apply_failed(context: &mut ApplierContext<'_, '_>) {
    let value: BatchOperationExecutionValue<'_> = context.value();
    let (key, index) = (value.batch_operation_key, value.index);
    let mut progress = progress(context.state, key);
    match value.state {
        BatchOperationItemState::Skipped => progress.skipped += 1,
        BatchOperationItemState::Failed | BatchOperationItemState::Completed => progress.failed += 1,
    }
    let state = &mut *context.state;
    let row = BatchFailureRow { state: value.state, error_message: value.error_message };
    state.batch_failures.put(&mut state.undo, (key, index), &row);
    state.batch_watched.remove(&mut state.undo, &(key, index));
    put_progress(state, key, &progress);
}

fn apply_watched(context: &mut ApplierContext<'_, '_>) {
    let value: BatchOperationExecutionValue<'_> = context.value();
    let key = value.batch_operation_key;
    let mut progress = progress(context.state, key);
    let state = &mut *context.state;
    for index in progress.watched..value.index {
        state.batch_watched.remove(&mut state.undo, &(key, index));
    }
    progress.watched = value.index;
    put_progress(state, key, &progress);
}

/// Removes rows of an operation, the operation itself last.
fn apply_removed(context: &mut ApplierContext<'_, '_>) {
    let value: BatchOperationExecutionValue<'_> = context.value();
    let key = value.batch_operation_key;
    let state = &mut *context.state;
    let lifecycle = BatchOperationLifecycleValue { batch_operation_key: key, ..Default::default() };
    let row = BatchLifecycleRow { state: BatchState::Removing as i32, lifecycle };
    state.batch_lifecycles.put(&mut state.undo, key, &row);
    state.active_batches.insert(&mut state.undo, key);
    for _ in 0..value.index {
        if !remove_row(state, key) {
            state.active_batches.remove(&mut state.undo, key);
            state.batch_lifecycles.remove(&mut state.undo, &key);
            state.batch_progress.remove(&mut state.undo, &key);
            state.batch_operations.remove(&mut state.undo, &key);
            return;
        }
    }
}

/// Removes a row that belongs to an operation. Returns false if there is none.
fn remove_row(state: &mut State, key: i64) -> bool {
    if let Some(run) = state.batch_runs.first_from((key, i64::MIN, i64::MIN)).filter(|run| run.0 == key) {
        return state.batch_runs.remove(&mut state.undo, run);
    }
    for table in [&mut state.batch_items, &mut state.batch_failures, &mut state.batch_watched] {
        if let Some(row) = table.keys().first_from(&(key, i64::MIN)).filter(|row| row.0 == key) {
            return table.remove(&mut state.undo, &row);
        }
    }
    false
}

fn progress(state: &State, key: i64) -> BatchProgressRow {
    state.batch_progress(key).expect("events are about batch operations that exist")
}

fn put_progress(state: &mut State, key: i64, progress: &BatchProgressRow) {
    assert!(progress.next <= progress.total, "only items that exist are executed");
    state.batch_progress.put(&mut state.undo, key, progress);
}
