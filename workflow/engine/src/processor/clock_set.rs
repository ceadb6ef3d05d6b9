//! CLOCK PIN and RESET: tests pin the time of the engine on all partitions of a topic, move it ahead, or let it be the
//! machine's again.

use tidemill_record::value::ClockValue;
use tidemill_record::{ClockIntent, RejectionType, ValueType};

use super::decode;
use crate::behavior::distribute;
use crate::context::{Context, Outcome};
use crate::state::{Counter, ShownTime};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let mut value: ClockValue<'_> = decode(context, body)?;
    let (key, mut command) = (context.header.key, context.header.intent);
    if value.added != 0 {
        let added = std::mem::take(&mut value.added);
        match context.state.shown_time() {
            ShownTime::Pinned(time_ms) => value.time = time_ms.saturating_add(added),
            ShownTime::Ahead(offset_ms) => value.offset = offset_ms.saturating_add(added),
            ShownTime::Machine => value.offset = added,
        }
        if (value.time, value.offset) == (0, 0) {
            command = ClockIntent::Reset.into();
        }
    }
    let is_pin = command == ClockIntent::Pin.into();
    if is_pin && value.time < 0 {
        let reason = format!("Expected pinned time to be not negative but it was {}", value.time);
        return context.reject(RejectionType::InvalidArgument, &reason, body);
    }
    let intent = if is_pin { ClockIntent::Pinned } else { ClockIntent::Resetted };
    let is_rewound = context.state.shown_time() == ShownTime::Machine
        && context.log.timestamp < context.state.counter(Counter::Timestamp);
    let event = ClockValue { is_rewound, ..value };
    if !distribute::is_received(context, key) {
        let key = context.next_key();
        let written = context.event(key, ValueType::Clock, intent, &event);
        if is_pin || value.time == 0 {
            distribute::command(context, key, (ValueType::Clock, command), &value, written);
        }
        return Ok(());
    }
    distribute::acknowledge(context, key);
    // A repeated command must not replace a later one.
    if key <= context.state.counter(Counter::Clock) {
        if is_rewound {
            // The entry sets the time back even so.
            let own_reset = ClockValue { time: context.log.timestamp, ..event };
            let key = context.next_key();
            context.event(key, ValueType::Clock, ClockIntent::Resetted, &own_reset);
            return Ok(());
        }
        let reason = "Expected to change the clock, but it was changed again since then";
        return context.reject(RejectionType::InvalidState, reason, body);
    }
    context.event(key, ValueType::Clock, intent, &event);
    Ok(())
}
