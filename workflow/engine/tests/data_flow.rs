//! The variables that handlers, listeners, boundary events and completion conditions see.

use serde_json::{Value, json};

use crate::common::bpmn::{boundary, compensated_by, gateway, multi_instance_of, task_with, throw, undo};
use crate::common::harness::Harness;
use crate::common::paths::{
    element, error, file, for_each, listeners, mappings, on_event, path, scope, task,
};

fn started(parts: &[String], variables: Value) -> (Harness, i64) {
    let mut harness = Harness::deployed(&[file("p", parts)]);
    let key = harness.create("p", variables);
    (harness, key)
}

#[test]
fn the_completed_items_of_an_interrupted_activity_are_compensated_with_their_variables() {
    let inside = [
        for_each("=[1, 2, 3]", r#"inputElement="leg""#),
        task("book", ""),
        undo("undo"),
        compensated_by("book", "undo"),
        path("start1 book"),
    ];
    let trip = scope("trip", &mappings(&["=null -> booking"], &[]), &inside);
    let parts =
        [trip, boundary("full", "trip", true, &error("full"), "back"), throw("back", ""), path("start trip")];
    let (mut harness, _) = started(&parts, json!({}));
    let jobs = harness.activate("book", 3);
    harness.complete(jobs[2], json!({"booking": "c"}));
    harness.complete(jobs[0], json!({"booking": "a"}));
    harness.throw(jobs[1], "full");
    let handlers = harness.activate("undo", 3);
    let seen = handlers.iter().map(|job| {
        let key = harness.engine.state().job(*job).unwrap().job.element_instance_key;
        json!([harness.variable(key, "leg"), harness.variable(key, "booking")])
    });
    assert_eq!(seen.collect::<Value>(), json!([[3, "c"], [1, "a"]]));
    handlers.iter().for_each(|job| _ = harness.complete(*job, json!({})));
    harness.check_no_instance();
}

#[test]
fn a_majority_of_sequential_items_refers_to_all_of_them() {
    let majority = "<bpmn:completionCondition>=numberOfCompletedInstances > numberOfInstances / 2</bpmn:completionCondition>";
    let votes = multi_instance_of(r#"inputCollection="=[1, 2, 3, 4, 5]""#, true, majority);
    let (mut harness, _) = started(&[task_with("vote", "", "", &votes), path("start vote end")], json!({}));
    assert_eq!([(); 4].map(|()| harness.complete_jobs("vote")), [1, 1, 1, 0]);
}

#[test]
fn an_end_listener_updates_a_variable_of_the_process() {
    let inside = [task("a", &listeners(&["end audit"])), task("b", ""), path("start1 a b")];
    let (mut harness, key) = started(
        &[scope("sub", "", &inside), task("after", ""), path("start sub after")],
        json!({"state": 0}),
    );
    harness.complete_jobs("a");
    harness.complete_next("audit", json!({"state": 1, "note": "local"}));
    harness.complete_next("b", json!({"state": 2}));
    assert_eq!((harness.variable(key, "state"), harness.variable(key, "note")), (Some(json!(2)), None));
}

#[test]
fn the_mappings_of_a_boundary_event_read_the_variables_of_its_activity() {
    let outputs = format!(
        "<bpmn:extensionElements>{}</bpmn:extensionElements><bpmn:outgoing>",
        mappings(&[], &["=[card, reason] -> failure"])
    );
    let event =
        boundary("failed", "pay", true, &error("declined"), "after").replace("<bpmn:outgoing>", &outputs);
    let pay = task("pay", &mappings(&["=7 -> card", "=0 -> reason"], &[]));
    let (mut harness, key) = started(&[pay, event, task("after", ""), path("start pay")], json!({}));
    let job = harness.activate("pay", 1)[0];
    harness.command(
        "JOB",
        "THROW_ERROR",
        job,
        &json!({"errorCode": "declined", "variables": {"reason": "expired"}}),
    );
    assert_eq!(
        (harness.variable(key, "failure"), harness.variable(key, "card")),
        (Some(json!([7, "expired"])), None)
    );
}

#[test]
fn simultaneous_errors_for_one_event_sub_process_raise_no_incident() {
    let branch = |n| {
        scope(
            &format!("s{n}"),
            "",
            &[element("endEvent", &format!("fail{n}"), "", &error("e")), path(&format!("start{n} fail{n}"))],
        )
    };
    let branches = (1..=3).map(|n| branch(n) + &path(&format!("fork s{n}"))).collect();
    let handler = on_event("handler", true, &error("e"), "repair", &[task("repair", "")]);
    let (harness, _) =
        started(&[gateway("parallel", "fork"), branches, handler, path("start fork")], json!({}));
    assert_eq!(
        (harness.open_jobs(), harness.keys_of("INCIDENT", "CREATED").len()),
        (vec!["repair".to_owned()], 0)
    );
}

#[test]
fn a_large_number_keeps_its_value_or_raises_an_incident() {
    for (expression, expected) in [
        ("10 ** 19 + 1", Some(json!(10_000_000_000_000_000_001_u64))),
        ("-2 * 10 ** 19", Some(json!(-2e19))),
        ("2 ** 4294967297", None),
        (r#"duration("P60D") / 2 = duration("P30D")"#, Some(json!(true))),
        (r#"substring("abc", 1, 4294967297)"#, Some(json!("abc"))),
        ("10 ** 400", None),
    ] {
        let (harness, _) = started(
            &[task("a", &mappings(&[&format!("={expression} -> n")], &[])), path("start a")],
            json!({}),
        );
        assert_eq!(harness.keys_of("INCIDENT", "CREATED").is_empty(), expected.is_some(), "{expression}");
        assert_eq!(harness.variable(harness.instance_of("a"), "n"), expected, "{expression}");
    }
}
