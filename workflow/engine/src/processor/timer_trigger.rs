//! TIMER TRIGGER: triggers the event of a due timer. A timer cycle gets its next due date. A timer from before the time
//! was set back is restarted instead.

use tidemill_record::RejectionType;
use tidemill_record::value::{TimerValue, Value};

use crate::behavior::{events, start_events, timers};
use crate::context::{Context, Outcome};
use crate::inbox::{self, races};
use crate::state::starts_later;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let Some(timer) = context.state.timers.get(&key) else {
        let reason = format!("Expected to trigger timer with key '{key}', but no such timer was found");
        return context.reject(RejectionType::NotFound, &reason, body);
    };
    let bytes = context.buffers.copy(timer);
    let timer = TimerValue::take(&bytes).expect("rows contain valid values");
    let outcome = trigger(context, key, &timer, body);
    context.buffers.give(bytes);
    outcome
}

fn trigger(context: &mut Context<'_, '_, '_>, key: i64, timer: &TimerValue<'_>, body: &[u8]) -> Outcome {
    let element_instance_key = timer.element_instance_key;
    if starts_later(timer.due_date, timer.wait, context.now_ms()) {
        timers::restart(context, key, timer);
        return Ok(());
    }
    if element_instance_key < 0 {
        return start_events::on_timer(context, key, timer, body);
    }
    if !events::can_trigger(context, element_instance_key) {
        // The timer is cancelled. Otherwise it would stay due forever.
        timers::cancel(context, key);
        let reason = format!(
            "Expected to trigger a timer with key '{key}', \
             but the element with key '{element_instance_key}' is not active"
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    let (process_instance_key, occurred_at) = (timer.process_instance_key, timer.due_date - timer.delay);
    let event = races::Event {
        process_instance_key,
        owner: element_instance_key,
        key,
        occurred_at,
        source: None,
        kind: races::Kind::Timer,
    };
    if races::defer_rivals(context, event) {
        inbox::add_timer(context, process_instance_key, key);
    } else {
        timers::fire(context, key, timer);
    }
    Ok(())
}
