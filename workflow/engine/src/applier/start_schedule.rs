//! The schedules of start events. They outlive their timers, so that a version continues its cycles when it is the latest again.

use tidemill_record::value::TimerValue;

use super::ApplierContext;
use crate::behavior::cycles::{NO_ANCHOR, schedule_keys};
use crate::state::State;
use crate::table::text_hash_wide;

/// Stores the timer of a start event that was created, or that has fired.
pub fn store(context: &mut ApplierContext<'_, '_>, timer: &TimerValue<'_>) {
    if timer.element_instance_key >= 0 || timer.anchor == NO_ANCHOR {
        return;
    }
    let state = &mut *context.state;
    let Some(definition) = context.definitions.get(state, timer.process_definition_key) else { return };
    let event = definition
        .process
        .find(timer.target_element_id)
        .expect("the process contains the element of the timer");
    for key in schedule_keys(&definition, event) {
        state.start_schedules.put(&mut state.undo, key, timer);
    }
}

/// Removes the schedules of a process that has no version left.
pub fn remove_all(state: &mut State, bpmn_process_id: &str) {
    let process = text_hash_wide(bpmn_process_id);
    while let Some(key) =
        state.start_schedules.keys().first_from(&(process, i64::MIN)).filter(|key| key.0 == process)
    {
        state.start_schedules.remove(&mut state.undo, &key);
    }
}
