//! Retention removes the oldest instances first, and reports from when the history is complete.

use serde_json::json;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::{Clock, Timestamp};
use tidemill_history::{History, Masks, Mode, Settings};
use tidemill_search::rfc3339;
use tidemill_sinks::OpenSink;

use crate::crowd::{Crowd, Size};
use crate::recent::Events;
use crate::streams::{Folder, Log, START_MS, search};

const DAY_MS: i64 = 24 * 3600 * 1000;
const COUNT: u64 = 9_000;

/// Instances that end at an even rate. Returns the history, and the number of those since it is complete.
fn filled(
    folder: &Folder,
    (mode, bytes, days): (Mode, u64, u32),
    span_ms: i64,
    now_ms: i64,
) -> (History, u64) {
    let history = History::new(
        Settings::new(&folder.0, mode, bytes, days, Masks::default()),
        Clock::simulated(Timestamp(now_ms)).0,
    );
    Crowd::fill(&history, Size { ended: COUNT, span_ms, running: 0, incidents: 0 }, START_MS);
    let since_ms = history.completeness().since_ms;
    let expected = (0..COUNT)
        .filter(|number| START_MS + *number as i64 * span_ms / COUNT as i64 >= since_ms)
        .count() as u64;
    let since = json!({"startDate": {"$gte": rfc3339(since_ms)}});
    assert_eq!(total(&history, &since), expected, "all instances since {since} are there");
    (history, expected)
}

fn total(history: &History, filter: &serde_json::Value) -> u64 {
    search(history, "process-instances", json!({"filter": filter, "page": {"limit": 1}}))["page"]["totalItems"].as_u64().unwrap()
}

#[test]
fn old_days_expire_only_when_the_records_and_the_system_clock_agree() {
    let (span_ms, limits) = (30 * DAY_MS, (Mode::Full, 1 << 30, 10));
    let folder = Folder::new("expired");
    let (history, kept) = filled(&folder, limits, span_ms, START_MS + span_ms);
    assert!((COUNT / 3..=COUNT * 11 / 30).contains(&kept), "{kept}");
    assert_eq!(total(&history, &json!({})), kept);
    assert_eq!(filled(&Folder::new("travelled"), limits, span_ms, START_MS).1, COUNT);
}

#[test]
fn the_size_limit_removes_the_oldest_segments() {
    let folder = Folder::new("too-large");
    let (history, kept) = filled(&folder, (Mode::Full, 1 << 20, 100), 30 * DAY_MS, START_MS);
    assert!((1_000..COUNT - 1_000).contains(&kept), "{kept}");
    assert_eq!(total(&history, &json!({})), kept);
    let reopened = crate::streams::history(&folder.0);
    drop(reopened.open(PartitionId::FIRST).unwrap());
    assert_eq!(reopened.completeness().since_ms, history.completeness().since_ms);
}

#[test]
fn only_sampling_leaves_instances_out_and_it_says_so() {
    for (mode, is_sampled) in [(Mode::Full, false), (Mode::Sampled, true), (Mode::Counts, true)] {
        let folder = Folder::new("modes");
        let (history, kept) = filled(&folder, (mode, 1 << 30, 30), 500, START_MS);
        assert_eq!((history.completeness().is_sampled, kept < COUNT), (is_sampled, is_sampled), "{mode:?}");
    }
}

#[test]
fn a_missing_segment_is_reported() {
    let folder = Folder::new("missing");
    drop(filled(&folder, (Mode::Full, 1 << 30, 30), 4 * DAY_MS, START_MS));
    std::fs::remove_file(folder.0.join("1/ended/000002.seg")).unwrap();
    let history = crate::streams::history(&folder.0);
    drop(history.open(PartitionId::FIRST).unwrap());
    assert!(history.completeness().since_ms > START_MS + 2 * DAY_MS);
}

#[test]
fn an_idle_history_expires_across_restarts() {
    let (folder, (clock, time)) = (Folder::new("idle"), Clock::simulated(Timestamp(START_MS + DAY_MS)));
    let history = History::new(Settings::new(&folder.0, Mode::Full, 1 << 30, 2, Masks::default()), clock);
    Crowd::fill(&history, Size { ended: 10, span_ms: 1_000, running: 1, incidents: 0 }, START_MS);
    for expected in [11, 11, 1] {
        let mut store = history.open(PartitionId::FIRST).unwrap();
        time.advance_ns(DAY_MS as u64 * 900_000);
        crate::streams::settle(&mut store);
        assert_eq!(total(&history, &json!({})), expected);
    }
    assert!(history.completeness().since_ms > START_MS && !folder.0.join("1/ended/000000.seg").exists());
}

#[test]
fn a_segment_from_the_future_expires_with_the_next_one_unless_a_test_has_set_the_clock() {
    for (is_controlled, expected) in [(false, 1), (true, 3)] {
        let (folder, mut events) =
            (Folder::new("future"), Events { log: Log::new(PartitionId::FIRST), key: 0 });
        for (number, day) in [(1, 1_000), (2, -40), (3, 0)] {
            events.log.time_ms = START_MS + day * DAY_MS;
            if is_controlled {
                let (intent, time_ms) =
                    if day == 0 { ("RESETTED", 0) } else { ("PINNED", events.log.time_ms) };
                events.log.append_event("CLOCK", intent, -1, json!({"time": time_ms}));
            }
            events.start(number, "1");
            events.element("ELEMENT_COMPLETED");
        }
        let history = History::new(
            crate::streams::settings(&folder.0),
            Clock::simulated(Timestamp(START_MS + 1_000)).0,
        );
        events.log.feed(&mut history.open(PartitionId::FIRST).unwrap());
        assert_eq!(total(&history, &json!({})), expected);
        assert!(history.completeness().since_ms < START_MS);
    }
}
