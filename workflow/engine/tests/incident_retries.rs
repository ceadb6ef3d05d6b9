//! The resolution of an incident repeats the step that has failed, and nothing else.

use serde_json::json;

use crate::common::bpmn::{boundary, node};
use crate::common::commands::rejection;
use crate::common::harness::Harness;
use crate::common::paths::{condition, element, file, for_each, listeners, mappings, path, task, timer};

const HOUR_MS: i64 = 3_600_000;

fn set_cluster_variable(harness: &mut Harness, intent: &str, name: &str, value: &str) {
    let value = json!({"name": name, "value": value, "scope": "GLOBAL"});
    assert_eq!(rejection(&harness.command("CLUSTER_VARIABLE", intent, -1, &value)), "");
}

#[test]
fn a_failed_listener_repeats_its_event_but_no_mapping() {
    let extensions = mappings(&["=count + 1 -> count"], &["=balance + amount -> balance"])
        + &listeners(&["start first", "start =second", "end third", "end =fourth"]);
    let parts = [path("start book after"), task("book", &extensions), task("after", "")];
    let mut harness = Harness::deployed(&[file("p", &parts)]);
    let key = harness.create("p", json!({"count": 0, "balance": 0}));
    let fail_once = |harness: &mut Harness, before: &str, failing: &str| {
        harness.complete_next(before, json!({}));
        harness.set_variables(key, json!({failing: failing}), false);
        harness.resolve_incident();
        harness.complete_next(before, json!({}));
        harness.complete_next(failing, json!({}));
    };
    fail_once(&mut harness, "first", "second");
    assert_eq!(harness.variable(harness.instance_of("book"), "count"), Some(json!(1)));
    harness.complete_next("book", json!({"amount": 100}));
    fail_once(&mut harness, "third", "fourth");
    assert_eq!(
        (harness.open_jobs(), harness.variable(key, "balance")),
        (vec!["after".to_owned()], Some(json!(100)))
    );
    harness.check_replay();
}

#[test]
fn a_failure_after_the_listeners_does_not_repeat_them() {
    let extensions = r#"<zeebe:taskDefinition type="=kind"/>"#.to_owned()
        + &mappings(&["=1 -> count"], &[])
        + &listeners(&["start first", "end last"]);
    let each = for_each("=[1]", r#"outputCollection="all" outputElement="=assert(result, result != null)""#);
    let mut harness = Harness::deployed(&[file(
        "p",
        &[path("start work"), element("serviceTask", "work", &extensions, &each)],
    )]);
    let key = harness.create("p", json!({}));
    harness.complete_next("first", json!({"count": 2}));
    // The first attempt fails again.
    harness.resolve_incident();
    harness.set_variables(key, json!({"kind": "work"}), false);
    harness.resolve_incident();
    assert_eq!(harness.variable(harness.instance_of("work"), "count"), Some(json!(2)));
    harness.complete_next("work", json!({}));
    harness.complete_next("last", json!({}));
    harness.set_variables(key, json!({"result": 1}), false);
    harness.resolve_incident();
    harness.check_no_instance();
}

#[test]
fn input_mappings_see_corrections_unless_they_read_their_own_results() {
    let definition = r#"<zeebe:taskDefinition type="=kind"/>"#;
    for (inputs, corrected) in
        [(["=count -> count", "=wanted -> kind"], "wanted"), (["=count + 1 -> count", "=1 -> other"], "kind")]
    {
        let work = element("serviceTask", "work", &(definition.to_owned() + &mappings(&inputs, &[])), "");
        let mut harness = Harness::deployed(&[file("p", &[path("start work"), work])]);
        let key = harness.create("p", json!({"count": i32::from(corrected == "wanted")}));
        harness.set_variables(key, json!({corrected: "work"}), false);
        harness.resolve_incident();
        assert_eq!(harness.open_jobs(), ["work"]);
        assert_eq!(harness.variable(harness.instance_of("work"), "count"), Some(json!(1)));
    }
}

#[test]
fn failed_cycles_continue_with_their_remaining_repetitions() {
    let cycle =
        |id: &str, to: &str| boundary(id, "idle", false, &timer("Cycle", "=cycle"), to) + &task(to, "");
    let parts = [path("start idle"), task("idle", ""), cycle("one", "a"), cycle("two", "b")];
    let mut harness = Harness::deployed(&[file("p", &parts)]);
    let [key, other] = [(); 2].map(|()| harness.create("p", json!({"cycle": "R3/PT1H"})));
    for key in [key, other] {
        harness.set_variables(key, json!({"cycle": "hourly"}), false);
    }
    harness.wait(5 * HOUR_MS);
    assert_eq!((harness.complete_jobs("a"), harness.complete_jobs("b")), (2, 2));
    // The incident of an element ends with it.
    let jobs = harness.keys_of("JOB", "CREATED").to_vec();
    harness.complete(jobs[1], json!({}));
    assert!(harness.is_completed(other));
    harness.resolve_incident();
    harness.set_variables(key, json!({"cycle": "R3/PT1H"}), false);
    harness.resolve_incident();
    harness.wait(5 * HOUR_MS);
    assert_eq!((harness.complete_jobs("a"), harness.complete_jobs("b")), (2, 2));
    harness.complete(jobs[0], json!({}));
    harness.check_no_instance();
}

#[test]
fn only_failed_conditions_are_evaluated_again() {
    let when = |id: &str, expression: &str| {
        boundary(&format!("on_{id}"), "idle", false, &condition(expression), id) + &task(id, "")
    };
    let above = |factor: u32| {
        format!("=total > {factor} * assert(camunda.vars.env.limit, camunda.vars.env.limit != null)")
    };
    let parts = [
        path("start idle"),
        task("idle", ""),
        when("a", "=total > 0"),
        when("b", &above(1)),
        when("c", &above(2)),
    ];
    let mut harness = Harness::deployed(&[file("p", &parts)]);
    harness.create("p", json!({"total": 500}));
    harness.resolve_incident();
    assert_eq!(harness.open_jobs(), ["a", "idle"]);
    set_cluster_variable(&mut harness, "CREATE", "limit", "100");
    harness.resolve_incident();
    assert_eq!(harness.open_jobs(), ["a", "b", "c", "idle"]);
    assert!(harness.engine.state().incidents.is_empty());
    harness.check_replay();
}

#[test]
fn the_cycle_of_a_start_event_outlasts_an_invalid_value() {
    let mut harness = Harness::new();
    set_cluster_variable(&mut harness, "CREATE", "cycle", r#""R4/PT1H""#);
    let start = node("startEvent", "tick", "", &timer("Cycle", "=camunda.vars.env.cycle"));
    assert_eq!(
        rejection(&harness.deploy_bytes(&[file("p", &[start, path("tick work"), task("work", "")])])),
        ""
    );
    set_cluster_variable(&mut harness, "UPDATE", "cycle", r#""hourly""#);
    let records = harness.wait(HOUR_MS + 60_000);
    assert!(rejection(&records).contains("Cron expression"), "{}", rejection(&records));
    assert_eq!(harness.complete_jobs("work"), 1);
    set_cluster_variable(&mut harness, "UPDATE", "cycle", r#""R4/PT1H""#);
    harness.wait(10 * HOUR_MS);
    assert_eq!(harness.complete_jobs("work"), 3);
    harness.check_no_instance();
}
