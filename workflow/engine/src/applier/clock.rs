//! CLOCK: pins the time of the engine, moves it ahead, or lets it be the machine's.

use tidemill_record::ClockIntent as Intent;
use tidemill_record::value::ClockValue;

use super::ApplierContext;
use crate::state::{Counter, ShownTime};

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
    if value.time == 0 {
        change(context, ShownTime::Machine);
    } else {
        // The counter orders the changes from the topic's first partition, and this is not one of them.
        super::job_permit::reschedule_buckets(context.state);
    }
}

fn change(context: &mut ApplierContext<'_, '_>, shown: ShownTime) {
    let key = context.key();
    context.state.show_time(shown);
    context.state.set_counter(Counter::Clock, key);
    super::job_permit::reschedule_buckets(context.state);
}
