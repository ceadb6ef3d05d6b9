//! Timer cycles with a start time.

use serde_json::json;

use crate::common::bpmn::boundary;
use crate::common::harness::Harness;
use crate::common::paths::{element, file, path, task, timer};

const MINUTE_MS: i64 = 60_000;

/// The minutes after its creation at which a cycle fires, on a start event and on a boundary event.
fn firings(cycle: &str) -> [Vec<i64>; 2] {
    let cycle = timer("Cycle", cycle);
    let on_start = [element("startEvent", "begin", "", &cycle), path("begin end")];
    let on_task = [path("start a end"), task("a", ""), boundary("late", "a", false, &cycle, "end")];
    [(&on_start[..], false), (&on_task[..], true)].map(|(parts, needs_instance)| {
        let mut harness = Harness::new();
        let created_ms = harness.now_ms;
        harness.deploy_bytes(&[file("p", parts)]);
        if needs_instance {
            harness.create("p", json!({}));
        }
        harness.wait(300 * MINUTE_MS);
        harness.check_replay();
        let fired =
            harness.records.iter().filter(|it| it["valueType"] == "TIMER" && it["intent"] == "TRIGGERED");
        fired.map(|it| (it["value"]["dueDate"].as_i64().unwrap() - created_ms) / MINUTE_MS).collect()
    })
}

#[test]
fn a_cycle_whose_start_has_passed_fires_at_once_and_then_keeps_its_schedule() {
    // The clock starts at 22:13:20.
    assert_eq!(firings("R3/2023-11-01T00:00:00Z/PT1H"), [[0, 46, 106]; 2]);
    assert_eq!(firings("R1/2023-11-01T00:00:00Z/PT1H"), [[0]; 2]);
    assert_eq!(firings("R3/2023-11-15T00:00:00Z/PT1H"), [[106, 166, 226]; 2]);
}

#[test]
fn a_computed_start_is_evaluated_once() {
    assert_eq!(firings(r#"="R3/" + string(now() + duration("PT2H")) + "/PT10M""#), [[120, 130, 140]; 2]);
}

const DAY_MS: i64 = 24 * 60 * MINUTE_MS;

fn deploy_version(harness: &mut Harness, cycle: &str, version: u32) {
    harness.deploy_bytes(&[file(
        "p",
        &[element("startEvent", "begin", "", &timer("Cycle", cycle)), path(&format!("begin end{version}"))],
    )]);
}

/// The times of all occurrences since `start_ms`, in hours.
fn hours(harness: &Harness, start_ms: i64) -> Vec<i64> {
    let fired = harness.records.iter().filter(|it| it["valueType"] == "TIMER" && it["intent"] == "TRIGGERED");
    fired.map(|it| (it["value"]["dueDate"].as_i64().unwrap() - start_ms) / 60 / MINUTE_MS).collect()
}

#[test]
fn a_short_month_and_a_skipped_hour_do_not_shift_a_cycle() {
    for (cycle, start, expected) in [
        ("R3/P1M", "2031-01-31T12:00:00+01:00", [28 * 24, 59 * 24 - 1, 89 * 24 - 1]),
        ("R3/P1D", "2031-03-29T02:30:00+01:00", [24, 47, 71]),
    ] {
        let zone = tidemill_feel::Zone::from_setting("Europe/Berlin").unwrap();
        let mut harness =
            Harness::with(tidemill_engine::EngineConfig { zone, ..crate::common::harness::config() });
        let start_ms = tidemill_model::timer::parse_date_time(start).unwrap();
        harness.now_ms = start_ms;
        deploy_version(&mut harness, cycle, 1);
        harness.wait(100 * DAY_MS);
        assert_eq!(hours(&harness, start_ms), expected, "{cycle}");
    }
}

#[test]
fn versions_and_deletions_neither_repeat_nor_delay_a_schedule() {
    for (cycle, expected) in [("R3/2020-01-01T22:13:20Z/P1D", [0, 24, 48]), ("R3/P1D", [24, 48, 72])] {
        let mut harness = Harness::new();
        let start_ms = harness.now_ms;
        for version in 1..20 {
            deploy_version(&mut harness, cycle, version);
            harness.wait(DAY_MS / 3);
            if version % 2 == 0 {
                harness.delete(*harness.keys_of("PROCESS", "CREATED").last().unwrap());
            }
        }
        assert_eq!(hours(&harness, start_ms), expected, "{cycle}");
        harness.check_replay();
    }
}

#[test]
fn a_schedule_that_returns_after_a_deletion_skips_its_past() {
    let mut harness = Harness::new();
    let start_ms = harness.now_ms;
    deploy_version(&mut harness, "R4/2023-11-14T23:13:20Z/P1D", 1);
    deploy_version(&mut harness, "R/P1Y", 2);
    harness.wait(2 * DAY_MS);
    harness.delete(harness.keys_of("PROCESS", "CREATED")[1]);
    harness.wait(10 * DAY_MS);
    assert_eq!(hours(&harness, start_ms), [49, 73]);
}

#[test]
fn a_cycle_continues_when_a_version_with_another_cycle_is_deleted() {
    for (cycle, absent_hours, expected) in [
        ("R1/P1D", 1, &[24][..]),
        ("R3/P1D", 1, &[24, 48, 72]),
        ("R4/P1D", 25, &[24, 72, 96]),
        ("R2/P1D", 25, &[24]),
    ] {
        let mut harness = Harness::new();
        let start_ms = harness.now_ms;
        deploy_version(&mut harness, cycle, 1);
        harness.wait(DAY_MS * 4 / 3);
        deploy_version(&mut harness, cycle, 2);
        deploy_version(&mut harness, "R/P1Y", 3);
        harness.wait(absent_hours * 60 * MINUTE_MS);
        for key in harness.keys_of("PROCESS", "CREATED").to_vec().into_iter().rev() {
            harness.delete(key);
            harness.wait(10 * DAY_MS);
        }
        assert_eq!(hours(&harness, start_ms), expected, "{cycle}");
        assert!(harness.engine.state().start_schedules.is_empty());
        harness.check_replay();
    }
}

#[test]
fn start_events_with_equal_cycles_have_separate_schedules() {
    for (ids, is_interrupted) in [(["old", "new"], false), (["new", "old"], false), (["old", "new"], true)] {
        let version = |ids: &[&str]| {
            let start = |id: &&str| element("startEvent", id, "", &timer("Cycle", "R3/P1D"));
            [file("p", &ids.iter().map(start).collect::<Vec<_>>())]
        };
        let mut harness = Harness::deployed(&version(&["renamed"]));
        let start_ms = harness.now_ms;
        harness.wait(DAY_MS * 5 / 4);
        harness.deploy_bytes(&version(&["old"]));
        harness.wait(DAY_MS / 4);
        harness.deploy_bytes(&version(&ids));
        if is_interrupted {
            deploy_version(&mut harness, "R/P1Y", 1);
            harness.delete(*harness.keys_of("PROCESS", "CREATED").last().unwrap());
        }
        harness.wait(10 * DAY_MS);
        let fired =
            harness.records.iter().filter(|it| it["valueType"] == "TIMER" && it["intent"] == "TRIGGERED");
        let fired: Vec<_> = fired.map(|it| it["value"]["targetElementId"].clone()).collect();
        assert_eq!(fired, ["renamed", "old", "new", "old", "new", "new"]);
        assert_eq!(hours(&harness, start_ms), [24, 48, 60, 72, 84, 108]);
        harness.check_replay();
    }
}
