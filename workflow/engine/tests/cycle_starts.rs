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
