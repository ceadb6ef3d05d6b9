//! BATCH_OPERATION_*: a client creates a batch operation on the first partition of the topic, gives each partition its
//! items, and then lets it begin. Creation and changes are distributed to all partitions.

use tidemill_record::value::{
    BatchOperationChunkValue, BatchOperationCreationValue, BatchOperationExecutionValue,
    BatchOperationLifecycleValue,
};
use tidemill_record::{
    BatchOperationChunkIntent, BatchOperationCreationIntent, BatchOperationExecutionIntent,
    BatchOperationLifecycleIntent as Lifecycle, RejectionType, ValueType, partition_of_key,
};

use super::decode;
use crate::behavior::{distribute, partitions};
use crate::context::{Context, Outcome};
use crate::limits::{
    BATCH_CHUNK_ITEMS, BATCH_ITEMS_KEPT_MAX, BATCH_ITEMS_MAX, BATCH_OPERATIONS_ACTIVE_MAX,
    BATCH_OPERATIONS_MAX, BATCH_ROWS_REMOVED,
};
use crate::state::{BatchState, State};

fn not_found(context: &mut Context<'_, '_, '_>, doing: &str, key: i64, body: &[u8]) -> Outcome {
    let reason = format!(
        "Expected to {doing} a batch operation with key '{key}', but no such batch operation was found"
    );
    context.reject(RejectionType::NotFound, &reason, body)
}

/// Processes BATCH_OPERATION_CREATION CREATE.
pub fn create(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: BatchOperationCreationValue<'_> = decode(context, body)?;
    let (value_type, intent) = (ValueType::BatchOperationCreation, BatchOperationCreationIntent::Created);
    if distribute::is_received(context, context.header.key) {
        let key = context.header.key;
        partitions::check(context, partition_of_key(key), body)?;
        distribute::acknowledge(context, key);
        if context.state.batch_operations.contains(&key) {
            let reason =
                format!("Expected to create batch operation with key '{key}', but it exists already");
            return context.reject(RejectionType::AlreadyExists, &reason, body);
        }
        make_room(context);
        let created = BatchOperationCreationValue { batch_operation_key: key, ..value };
        context.event(key, value_type, intent, &created);
        return Ok(());
    }
    if !make_room(context) {
        let reason = format!(
            "Expected to create a batch operation, but {BATCH_OPERATIONS_ACTIVE_MAX} have not ended yet; \
             cancel some or wait"
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let key = context.next_key();
    let created = BatchOperationCreationValue { batch_operation_key: key, ..value };
    let written = context.event(key, value_type, intent, &created);
    let command = BatchOperationCreationIntent::Create.into();
    distribute::command(context, key, (value_type, command), &created, written);
    Ok(())
}

/// Begins to remove the oldest operations that have ended, until there is room for another one. Returns false if too many
/// have not ended.
fn make_room(context: &mut Context<'_, '_, '_>) -> bool {
    let (mut count, mut items, mut ended) = (0, 0, Vec::new());
    for key in context.state.batch_operations.keys().iter() {
        let progress = context.state.batch_progress(key).unwrap_or_default();
        if is_removing(context.state, key) {
            continue;
        }
        (count, items) = (count + 1, items + progress.total);
        if progress.ended_ms > 0 {
            ended.push((key, progress.total));
        }
    }
    let active = count - ended.len();
    for (key, total) in ended {
        if count < BATCH_OPERATIONS_MAX && items <= BATCH_ITEMS_KEPT_MAX {
            break;
        }
        (count, items) = (count - 1, items - total);
        remove(context, key);
    }
    active < BATCH_OPERATIONS_ACTIVE_MAX
}

fn is_removing(state: &State, key: i64) -> bool {
    state.batch_lifecycle(key).is_none_or(|row| row.batch_state() == BatchState::Removing)
}

/// Removes the next rows of a batch operation.
pub fn remove(context: &mut Context<'_, '_, '_>, key: i64) {
    let value = BatchOperationExecutionValue {
        batch_operation_key: key,
        index: BATCH_ROWS_REMOVED,
        ..BatchOperationExecutionValue::default()
    };
    let intent = BatchOperationExecutionIntent::Removed;
    context.event(key, ValueType::BatchOperationExecution, intent, &value);
}

/// Processes BATCH_OPERATION_CHUNK CREATE. A repeated command changes nothing and is answered as the first one.
pub fn create_chunk(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: BatchOperationChunkValue<'_> = decode(context, body)?;
    let key = value.batch_operation_key;
    let lifecycle = context.state.batch_lifecycle(key);
    let Some(state) = lifecycle.map(|row| row.batch_state()).filter(|state| *state != BatchState::Removing)
    else {
        return not_found(context, "add items to", key, body);
    };
    let total = context.state.batch_progress(key).unwrap_or_default().total;
    let count = value.item_keys.len();
    let (instances, chunk) = (value.process_instance_keys.len(), BATCH_CHUNK_ITEMS as i64);
    let is_usable = (1..=BATCH_CHUNK_ITEMS).contains(&count)
        && (instances == 0 || instances == count)
        && value.first_index >= 0
        && value.first_index % chunk == 0;
    if !is_usable {
        let reason = format!(
            "Expected to add items to batch operation '{key}', but a chunk has 1 to {BATCH_CHUNK_ITEMS} items and \
             begins at a multiple of that"
        );
        return context.reject(RejectionType::InvalidArgument, &reason, &[]);
    }
    if value.first_index < total {
        context.answer_with_command(&[]);
        let reason = format!("Expected to add items to batch operation '{key}', but it has them already");
        let header = context.header;
        let rejection = (RejectionType::AlreadyExists, reason.as_str());
        let _ = context.log.rejection(header.key, header.value_type, header.intent, rejection, &[]);
        return Err(crate::context::Rejected::Written);
    }
    if state != BatchState::Created || value.first_index != total {
        let reason = format!(
            "Expected to add items to batch operation '{key}' behind its {total} ones, before it begins"
        );
        return context.reject(RejectionType::InvalidState, &reason, &[]);
    }
    if total + count as i64 > BATCH_ITEMS_MAX {
        let reason = format!(
            "Expected to add items to batch operation '{key}', but a partition takes {BATCH_ITEMS_MAX} at most; \
             choose fewer by a narrower filter"
        );
        return context.reject(RejectionType::InvalidArgument, &reason, &[]);
    }
    context.event(key, ValueType::BatchOperationChunk, BatchOperationChunkIntent::Created, &value);
    context.answer_with_command(&[]);
    Ok(())
}

/// Processes SUSPEND, RESUME and CANCEL. The first RESUME lets an operation begin.
pub fn change(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: BatchOperationLifecycleValue<'_> = decode(context, body)?;
    let command = Lifecycle::from_intent(context.header.intent);
    let (doing, intent, to) = match command {
        Some(Lifecycle::Suspend) => ("suspend", Lifecycle::Suspended, BatchState::Suspended),
        Some(Lifecycle::Resume) => ("resume", Lifecycle::Resumed, BatchState::Active),
        _ => ("cancel", Lifecycle::Canceled, BatchState::Canceled),
    };
    let is_received = distribute::is_received(context, context.header.key);
    if is_received {
        let key = context.header.key;
        partitions::check(context, partition_of_key(key), body)?;
        distribute::acknowledge(context, key);
    }
    let key = value.batch_operation_key;
    let current = context.state.batch_lifecycle(key);
    let current = current.map(|row| (row.lifecycle.revision, row.batch_state()));
    let Some((revision, state)) = current.filter(|(_, state)| *state != BatchState::Removing) else {
        return not_found(context, doing, key, body);
    };
    let value_type = ValueType::BatchOperationLifecycleManagement;
    if is_received {
        // Two partitions may have changed it at the same time. All partitions decide alike which change holds.
        if (value.revision, to as i32) <= (revision, state as i32) {
            let reason =
                format!("Expected to {doing} batch operation '{key}', but it was changed again since then");
            return context.reject(RejectionType::InvalidState, &reason, body);
        }
        context.event(context.header.key, value_type, intent, &value);
        return Ok(());
    }
    let is_possible = match to {
        BatchState::Suspended => matches!(state, BatchState::Created | BatchState::Active),
        BatchState::Active => {
            matches!(state, BatchState::Created | BatchState::Suspended | BatchState::Active)
        }
        _ => state != BatchState::Canceled,
    };
    if !is_possible {
        let reason = format!(
            "Expected to {doing} a batch operation with key '{key}', but it is in state '{}'",
            state.name()
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let changed = BatchOperationLifecycleValue { revision: revision.saturating_add(1), ..value };
    let change_key = context.next_key();
    let written = context.event(change_key, value_type, intent, &changed);
    distribute::command(context, change_key, (value_type, context.header.intent), &changed, written);
    Ok(())
}
