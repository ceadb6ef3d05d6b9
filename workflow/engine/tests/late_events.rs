//! Events that reach an element instance which is already ending.

use serde_json::json;
use tidemill_engine::EngineConfig;

use crate::common::bpmn::{Resource, boundary, node, process_beside};
use crate::common::commands::rejection;
use crate::common::harness::{Cause, Harness, overtaking};
use crate::common::paths::{
    condition, element, file, for_each, mappings, on_event, path, scope, task, timer,
};

const FAILING_OUTPUT: &str = "=assert(1, ready = true) -> result";

/// An instance of `p` on a partition that processes one command in each entry.
fn started(resource: Resource) -> (Harness, i64) {
    let mut harness = Harness::with(EngineConfig { max_commands_in_batch: 1, ..overtaking() });
    assert_eq!(rejection(&harness.deploy_bytes(&[resource])), "");
    let key = harness.create("p", json!({}));
    (harness, key)
}

fn process_leftovers(harness: &mut Harness, count: usize) {
    for _ in 0..count {
        if harness.engine.has_pending() {
            harness.run(Cause::Pending);
        }
    }
}

#[test]
fn an_escalation_does_not_block_the_interruption_of_its_scope() {
    let escalation = r#"<bpmn:escalationEventDefinition escalationRef="late"/>"#;
    let inside = [path("start1 work raise"), task("work", ""), node("endEvent", "raise", "", escalation)];
    let parts = [
        path("start sub end") + &scope("sub", "", &inside),
        boundary("noted", "sub", false, escalation, "end1") + &path("end1"),
        on_event("abort", true, &condition("=stop"), "end2", &[path("end2")]),
    ];
    for count in 0..4 {
        let (mut harness, key) =
            started(process_beside("p", &parts, r#"<bpmn:escalation id="late" escalationCode="late"/>"#));
        let job = harness.activate("work", 1)[0];
        harness.command_only("JOB", "COMPLETE", job, &json!({}));
        process_leftovers(&mut harness, count);
        harness.set_variables(key, json!({"stop": true}), false);
        assert!(harness.is_completed(key), "after {count} steps");
    }
}

#[test]
fn a_timer_does_not_block_a_cancellation() {
    let reminder = boundary("reminder", "work", false, &timer("Duration", "PT1H"), "end1");
    for count in 0..4 {
        let (mut harness, key) =
            started(file("p", &[path("start work end"), task("work", ""), reminder.clone(), path("end1")]));
        harness.command_only("PROCESS_INSTANCE", "CANCEL", key, &json!({"processInstanceKey": key}));
        process_leftovers(&mut harness, count);
        harness.command("TIMER", "TRIGGER", harness.keys_of("TIMER", "CREATED")[0], &json!({}));
        assert!(harness.engine.state().elements.is_empty(), "after {count} steps");
    }
}

#[test]
fn a_resumption_cancels_the_due_timer_of_a_completing_element() {
    let deadline = boundary("deadline", "work", true, &timer("Duration", "PT1H"), "end1");
    let work = task("work", &mappings(&[], &[FAILING_OUTPUT]));
    let (mut harness, key) = started(file("p", &[path("start work end"), work, deadline, path("end1")]));
    harness.complete_jobs("work");
    harness.suspend(key);
    harness.wait(7_200_000);
    harness.resume(key);
    assert_eq!(harness.keys_of("TIMER", "CANCELED").len(), 1);
    assert_eq!(harness.engine.next_due_ms(), None);
}

#[test]
fn the_results_of_an_item_do_not_trigger_a_boundary_event_at_an_incident() {
    let extensions = r#"<zeebe:taskDefinition type="work"/>"#.to_owned() + &mappings(&[], &[FAILING_OUTPUT]);
    let work = element("serviceTask", "work", &extensions, &for_each("=[1]", ""));
    let alarm = boundary("alarm", "work", true, &condition("=total > 100"), "end1");
    let (mut harness, key) = started(file("p", &[path("start work end"), work, alarm, path("end1")]));
    harness.complete_next("work", json!({"total": 150}));
    assert_eq!(harness.keys_of("INCIDENT", "CREATED").len(), 1);
    harness.set_variables(key, json!({"ready": true}), false);
    harness.resolve_incident();
    assert!(harness.is_completed(key) && harness.keys_of("CONDITIONAL_SUBSCRIPTION", "TRIGGERED").is_empty());
}
