//! CLOCK: pins the time of the engine, moves it ahead, or lets it be the machine's.

use tidemill_record::ClockIntent as Intent;
use tidemill_record::value::{ClockValue, MessageValue, Value};

use super::ApplierContext;
use crate::state::{Counter, ShownTime, State};

/// The applier of an intent.
pub fn applier(intent: Intent) -> Option<fn(&mut ApplierContext<'_, '_>)> {
    match intent {
        Intent::Pinned => Some(apply_pinned),
        Intent::Resetted => Some(apply_resetted),
        Intent::Pin | Intent::Reset => None,
    }
}

fn apply_pinned(context: &mut ApplierContext<'_, '_>) {
    let value: ClockValue<'_> = context.value();
    let shown =
        if value.offset == 0 { ShownTime::Pinned(value.time) } else { ShownTime::Ahead(value.offset) };
    change(context, shown);
}

fn apply_resetted(context: &mut ApplierContext<'_, '_>) {
    let value: ClockValue<'_> = context.value();
    let header = context.record.header;
    if value.is_repaired {
        return context.state.set_counter(Counter::RewindRepair, header.position);
    }
    if value.is_rewound {
        context.state.set_counter(Counter::Rewind, header.position);
        restart_messages(context.state, header.timestamp);
    }
    if value.time == 0 {
        change(context, ShownTime::Machine);
    } else {
        // The counter orders the changes from the topic's first partition, and this is not one of them.
        super::job_permit::reschedule_buckets(context.state);
    }
}

/// Counts the time to live from now for the buffered messages that were published at a later time.
fn restart_messages(state: &mut State, now_ms: i64) {
    let is_misdated = |(deadline, key): &(i64, i64)| {
        state.message(*key).is_some_and(|it| {
            (it.deadline, it.kept_at) == (*deadline, MessageValue::default().kept_at)
                && deadline.saturating_sub(it.time_to_live) > now_ms
        })
    };
    for (old, key) in Vec::from_iter(state.message_deadlines.range_from((now_ms, 0)).filter(is_misdated)) {
        let bytes = state.messages.get(&key).expect("an indexed message exists").to_vec();
        let message = MessageValue::take(&bytes).expect("rows contain valid values");
        let deadline = now_ms.saturating_add(message.time_to_live);
        state.messages.put(&mut state.undo, key, &MessageValue { deadline, ..message });
        state.message_deadlines.remove(&mut state.undo, (old, key));
        state.message_deadlines.insert(&mut state.undo, (deadline, key));
    }
}

fn change(context: &mut ApplierContext<'_, '_>, shown: ShownTime) {
    let key = context.key();
    context.state.show_time(shown);
    context.state.set_counter(Counter::Clock, key);
    super::job_permit::reschedule_buckets(context.state);
}
