//! Endless repetitions are slowed down: timers without an interval, cycles with timers, and timer start events without
//! capacity for new instances.

use crate::common::bpmn::{boundary, flows};
use crate::common::cluster::Cluster;
use crate::common::harness::{Cause, Harness};
use crate::common::paths::{element, file, message, path, task, timer};
use serde_json::json;
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;

/// The number of records in two seconds with a sweep every millisecond, as on an idle broker.
fn records_in_two_seconds(harness: &mut Harness) -> usize {
    let before = harness.records.len();
    for _ in 0..2_000 {
        harness.now_ms += 1;
        if harness.engine.next_due_ms().is_some_and(|due| due <= harness.now_ms) {
            harness.run(Cause::Due);
            harness.drain();
        }
    }
    harness.check_replay();
    harness.records.len() - before
}

fn deployed(parts: &[String]) -> Harness {
    let mut harness = Harness::new();
    let deployed = harness.deploy_bytes(&[file("p", parts)]);
    assert!(deployed.iter().all(|record| record["rejectionReason"] == ""), "{deployed:?}");
    harness
}

#[test]
fn timers_without_an_interval_are_delayed() {
    let cycles = ["R/PT0S", "R/PT0.001S", "R/2020-01-01T00:00:00Z/PT0S", "R/PT-1S"];
    for cycle in cycles {
        let begin = element("startEvent", "begin", "", &timer("Cycle", cycle));
        let mut harness = deployed(&[begin, flows(&["begin", "end"]), element("endEvent", "end", "", "")]);
        let count = records_in_two_seconds(&mut harness);
        let started = harness.keys_of("PROCESS_INSTANCE", "ELEMENT_COMPLETED").len() / 3;
        assert!((15..=21).contains(&started), "{cycle}: {started} instances in two seconds, {count} records");
        // The same for a boundary event.
        let late = boundary("late", "a", false, &timer("Cycle", cycle), "end");
        let mut harness = deployed(&[path("start a end"), task("a", ""), late]);
        harness.create("p", json!({}));
        records_in_two_seconds(&mut harness);
        let triggered = harness.keys_of("TIMER", "TRIGGERED").len();
        assert!((15..=21).contains(&triggered), "{cycle}: {triggered} times in two seconds");
    }
}

#[test]
fn cycles_with_an_immediate_timer_are_delayed() {
    let wait = element("intermediateCatchEvent", "wait", "", &timer("Duration", "PT0S"));
    let mut harness = deployed(&[
        path("start g wait"),
        element("exclusiveGateway", "g", "", ""),
        wait,
        flows(&["wait", "g"]),
    ]);
    harness.create("p", json!({}));
    records_in_two_seconds(&mut harness);
    let laps = harness.keys_of("TIMER", "TRIGGERED").len();
    assert!((15..=21).contains(&laps), "{laps} laps in two seconds");
    // Timers of client commands are not delayed.
    let before = harness.now_ms;
    harness.create("p", json!({}));
    assert!(harness.engine.next_due_ms().is_some_and(|due| due <= before), "the first timer is due at once");
}

/// Timer start events are postponed while new instances of clients are refused. None of them is lost.
#[test]
fn timer_start_events_wait_for_capacity() {
    let once = element("startEvent", "once", "", &timer("Date", "2023-11-14T22:13:25Z"));
    let often = element("startEvent", "often", "", &timer("Cycle", "R3/PT1S"));
    let mut harness = deployed(&[
        once,
        often,
        flows(&["once", "a"]),
        flows(&["often", "a"]),
        task("a", ""),
        flows(&["a", "end"]),
        element("endEvent", "end", "", ""),
    ]);
    harness.engine.postpone_starts(true);
    let caused = harness.wait(60_000);
    assert!(caused.len() < 1_000, "{} records while nothing may begin", caused.len());
    assert!(harness.keys_of("PROCESS_INSTANCE", "ELEMENT_ACTIVATING").is_empty());
    harness.engine.postpone_starts(false);
    harness.wait(60_000);
    assert_eq!(harness.activate("a", 10).len(), 4, "each of them has come");
    harness.check_replay();
}

/// A banned instance rejects messages. The other partition then stops sending them.
#[test]
fn a_banned_instance_does_not_block_messages() {
    let event = boundary("b", "a", false, &message("m", "=k"), "end");
    let mut cluster = Cluster::new(3, 1);
    let failing_on = Some(b"break it".as_slice());
    cluster.partitions[0] =
        Harness::with(EngineConfig { failing_on, ..EngineConfig::new(PartitionId::FIRST, 3) });
    cluster.partitions[0].deploy_bytes(&[file("p", &[path("start a end"), task("a", ""), event])]);
    cluster.deliver();
    let broken = cluster.partitions[0].create("p", json!({"k": "k-1"}));
    let valid = cluster.partitions[1].create("p", json!({"k": "k-1"}));
    cluster.deliver();
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| ()));
    cluster.partitions[0].set_variables(broken, json!({"x": "break it"}), false);
    std::panic::set_hook(hook);
    assert_eq!(cluster.partitions[0].keys_of("ERROR", "CREATED").len(), 1);
    for _ in 0..4 {
        cluster.of_correlation_key("k-1").publish("m", "k-1", 0, json!({}));
        cluster.deliver();
    }
    let correlation_count = |partition: &Harness, instance: i64| {
        let of = |record: &&serde_json::Value| record["value"]["processInstanceKey"] == instance;
        let records = partition.records.iter().filter(of);
        records
            .filter(|it| it["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION" && it["intent"] == "CORRELATED")
            .count()
    };
    assert_eq!(
        (correlation_count(&cluster.partitions[0], broken), correlation_count(&cluster.partitions[1], valid)),
        (0, 4)
    );
}
