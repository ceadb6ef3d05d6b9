//! TIMER CREATED: stores a timer.

use tidemill_record::value::TimerValue;

use super::ApplierContext;
use crate::state::timer_owner;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, timer): (i64, TimerValue<'_>) = (context.key(), context.value());
    super::start_schedule::store(context, &timer);
    let state = &mut *context.state;
    state.timers.put(&mut state.undo, key, &timer);
    // The failed cycle of an element instance waits for the resolution of its incident.
    if timer.error_message.is_empty() || timer.element_instance_key < 0 {
        state.due_timers.insert(&mut state.undo, (timer.due_date, key));
    }
    state.element_timers.insert(&mut state.undo, (timer_owner(&timer), key));
}
