//! Parsing any text as a timer and computing its next due time causes no panic.

#![no_main]

use libfuzzer_sys::fuzz_target;
use tidemill_feel::Zone;
use tidemill_model::graph::TimerKind;
use tidemill_model::timer;

fuzz_target!(|input: (i64, &str)| {
    let (from, text) = input;
    let berlin = Zone::parse("Europe/Berlin").expect("it exists");
    for kind in [TimerKind::Date, TimerKind::Duration, TimerKind::Cycle] {
        if let Ok(timer) = timer::parse(kind, text) {
            for zone in [Zone::UTC, berlin] {
                let _ = (timer.first_due(from, zone), timer.next_due(from, zone));
            }
        }
    }
});
