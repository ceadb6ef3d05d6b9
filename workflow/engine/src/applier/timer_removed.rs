//! TIMER TRIGGERED and CANCELED: removes a timer.

use tidemill_record::TimerIntent;
use tidemill_record::value::TimerValue;

use super::ApplierContext;
use crate::state::timer_owner;

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let key = context.key();
    if context.record.header.intent == TimerIntent::Triggered.into() {
        // The next timer of the cycle replaces this one.
        let fired = TimerValue { repetitions: 0, ..context.value() };
        super::start_schedule::store(context, &fired);
    }
    let state = &mut *context.state;
    let timer = state.timer(key).expect("a timer ends once");
    let (due_date, owner) = (timer.due_date, timer_owner(&timer));
    state.note_lost_wait_state(timer.element_instance_key);
    state.timers.remove(&mut state.undo, &key);
    state.due_timers.remove(&mut state.undo, (due_date, key));
    state.element_timers.remove(&mut state.undo, (owner, key));
}
