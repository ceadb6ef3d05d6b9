//! DEAD_END: sets or removes the mark of an element instance that nothing can wake.

use tidemill_record::DeadEndIntent;
use tidemill_record::value::DeadEndValue;

use super::ApplierContext;
use crate::state::{Counter, NumberRow, State};

/// The applier for an intent of DEAD_END.
pub fn applier(intent: DeadEndIntent) -> fn(&mut ApplierContext<'_, '_>) {
    match intent {
        DeadEndIntent::Marked => marked,
        DeadEndIntent::Cleared => |context| clear(context.state, context.record.header.key),
        DeadEndIntent::Scanned => |context| context.state.set_counter(Counter::DeadEndScan, 1),
    }
}

/// The event is repeated when the reason changes.
fn marked(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, DeadEndValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    clear(state, key);
    state.dead_ends.put(&mut state.undo, key, &value);
    add_to_count(state, value.parent_key, 1);
    if key == value.process_instance_key {
        state.stuck_instances.insert(&mut state.undo, key);
    }
}

/// Removes the mark of an element instance, if it has one.
#[inline]
pub fn clear(state: &mut State, key: i64) {
    let Some(parent_key) = state.dead_end(key).map(|mark| mark.parent_key) else { return };
    state.dead_ends.remove(&mut state.undo, &key);
    state.stuck_instances.remove(&mut state.undo, key);
    add_to_count(state, parent_key, -1);
}

fn add_to_count(state: &mut State, parent_key: i64, change: i64) {
    if parent_key < 0 {
        return;
    }
    let number = state.dead_end_count(parent_key) + change;
    assert!(number >= 0, "element instance {parent_key} counts its dead ends");
    if number == 0 {
        state.dead_end_counts.remove(&mut state.undo, &parent_key);
    } else {
        state.dead_end_counts.put(&mut state.undo, parent_key, &NumberRow { number });
    }
}
