//! Conditional events. `random_processes` checks their combinations with other elements.

use serde_json::{Value, json};

use crate::common::bpmn::{boundary, flows, node};
use crate::common::cold_file::ColdFile;
use crate::common::commands::find;
use crate::common::harness::{Cause, Harness};
use crate::common::migration::MigrationTest;
use crate::common::paths::{element, file, for_each, mappings, path, scope, task};

fn when(condition: &str) -> String {
    filtered(condition, "")
}

fn filtered(condition: &str, events: &str) -> String {
    format!(
        r#"<bpmn:conditionalEventDefinition><bpmn:extensionElements><zeebe:conditionalFilter variableEvents="{events}"/>
        </bpmn:extensionElements><bpmn:condition>={condition}</bpmn:condition></bpmn:conditionalEventDefinition>"#
    )
}

/// The boundary event `id`, which leads to an end event.
fn attached(id: &str, activity: &str, interrupts: bool, definition: &str) -> String {
    boundary(id, activity, interrupts, definition, &format!("{id}_end"))
        + &node("endEvent", &format!("{id}_end"), "", "")
}

fn started(parts: &[String], variables: Value) -> (Harness, i64) {
    let mut harness = Harness::new();
    let deployed = harness.deploy_bytes(&[file("p", parts)]);
    assert_eq!(deployed.last().unwrap()["rejectionReason"], "");
    let instance = harness.create("p", variables);
    (harness, instance)
}

fn completions(harness: &Harness, id: &str) -> usize {
    harness
        .records
        .iter()
        .filter(|it| it["intent"] == "ELEMENT_COMPLETED" && it["value"]["elementId"] == id)
        .count()
}

fn check_no_subscriptions(harness: &Harness) {
    for (table, count) in harness.row_counts() {
        assert!(count == 0 || !table.starts_with("condition"), "{count} {table} are left");
    }
    assert!(harness.keys_of("ERROR", "CREATED").is_empty());
    harness.check_replay();
}

#[test]
fn each_change_of_a_referenced_variable_triggers_once() {
    let events = [
        ("any", when("a.b > 1 or c > 1")),
        ("new", filtered("c > 2", "create")),
        ("old", filtered("c > 3", "update")),
    ];
    let events: String =
        events.iter().map(|(id, definition)| attached(id, "work", false, definition)).collect();
    let (mut harness, instance) = started(&[path("start work end"), task("work", ""), events], json!({}));
    harness.cold_file = Some(ColdFile::default());
    for (variables, expected) in [
        (json!({"a": {"b": 1}}), [0, 0, 0]),
        (json!({"a": {"b": 2}, "c": 9}), [1, 1, 0]),
        (json!({"b": 5, "c": 9}), [1, 1, 0]),
        (json!({"a": {"b": 2, "other": 1}}), [2, 1, 0]),
        (json!({"c": 8}), [3, 1, 1]),
    ] {
        harness.set_variables(instance, variables.clone(), false);
        assert_eq!(["any", "new", "old"].map(|id| completions(&harness, id)), expected, "{variables}");
    }
    let job = harness.activate("work", 1)[0];
    harness.complete(job, json!({"c": 7}));
    assert_eq!(completions(&harness, "any"), 3, "the result of an activity does not trigger its own events");
    assert!(harness.is_completed(instance));
    check_no_subscriptions(&harness);
}

#[test]
fn an_outer_interruption_prevents_inner_events() {
    let inner =
        [path("start2 work end2"), task("work", ""), attached("inner", "work", false, &when("x > 1"))];
    let parts =
        [path("start sub end"), scope("sub", "", &inner), attached("outer", "sub", true, &when("x > 1"))];
    let (mut harness, instance) = started(&parts, json!({}));
    harness.set_variables(instance, json!({"x": 2}), false);
    assert_eq!(
        (completions(&harness, "outer"), harness.keys_of("CONDITIONAL_SUBSCRIPTION", "TRIGGERED").len()),
        (1, 1)
    );
    let instance = harness.create("p", json!({}));
    harness.set_variables(harness.instance_of("work"), json!({"x": 2}), true);
    assert_eq!(
        (completions(&harness, "outer"), completions(&harness, "inner")),
        (1, 1),
        "a local change stays inside"
    );
    harness.cancel(instance);
    check_no_subscriptions(&harness);
}

#[test]
fn a_multi_instance_activity_sees_the_local_variables_of_each_instance() {
    let repeated = for_each("=[1, 7, 8]", r#"inputElement="item""#);
    let parts = [
        path("start work end"),
        element("serviceTask", "work", r#"<zeebe:taskDefinition type="work"/>"#, &repeated),
        attached("large", "work", false, &when("item > 5")),
        attached("stop", "work", true, &when("x > item")),
    ];
    let (mut harness, instance) = started(&parts, json!({}));
    let last = harness.instance_of("work");
    for (variables, expected) in
        [(json!({"x": 2}), [2, 0]), (json!({"item": 9}), [3, 0]), (json!({"x": 10}), [3, 1])]
    {
        harness.set_variables(last, variables, true);
        assert_eq!(["large", "stop"].map(|id| completions(&harness, id)), expected);
    }
    assert!(harness.is_completed(instance));
    check_no_subscriptions(&harness);
}

#[test]
fn a_gateway_takes_the_first_true_condition() {
    let catch = |id: &str, condition: &str| element("intermediateCatchEvent", id, "", &when(condition));
    let outgoing = "<bpmn:outgoing>choice_a</bpmn:outgoing><bpmn:outgoing>choice_b</bpmn:outgoing>";
    let parts = [
        path("start choice a end"),
        node("eventBasedGateway", "choice", "", outgoing),
        flows(&["choice", "b", "end"]),
        catch("a", "x > 2"),
        catch("b", "x > 1"),
    ];
    let (mut harness, _) = started(&parts, json!({"x": 3}));
    assert_eq!((completions(&harness, "a"), completions(&harness, "b")), (1, 0));
    let instance = harness.create("p", json!({}));
    harness.set_variables(instance, json!({"x": 2}), false);
    assert_eq!((completions(&harness, "a"), completions(&harness, "b")), (1, 1));
    check_no_subscriptions(&harness);
}

#[test]
fn a_change_reaches_more_subscriptions_than_one_command_evaluates() {
    let catch = element("intermediateCatchEvent", "wait", "", &when("x > 1"));
    let each =
        scope("each", "", &[for_each("=for i in 1..450 return i", ""), path("start2 wait end2"), catch]);
    let (mut harness, instance) = started(&[path("start each end"), each], json!({}));
    let unrelated = harness.set_variables(instance, json!({"y": 2}), false);
    assert!(find(&unrelated, "CONDITIONAL_SUBSCRIPTION", "TRIGGER").is_none());
    harness.set_variables(instance, json!({"x": 2}), false);
    assert_eq!(
        (harness.keys_of("CONDITIONAL_SUBSCRIPTION", "TRIGGER").len(), completions(&harness, "wait")),
        (2, 450)
    );
    assert!(harness.is_completed(instance));
    check_no_subscriptions(&harness);
}

#[test]
fn a_condition_that_triggers_itself_is_throttled_and_can_be_canceled() {
    let again = element("intermediateThrowEvent", "again", &mappings(&[], &["=x + 1 -> x"]), "");
    let parts = [
        path("start work end"),
        task("work", ""),
        boundary("b", "work", false, &when("x > 0"), "again"),
        again,
    ];
    let (mut harness, instance) = started(&parts, json!({"x": 0}));
    let change = json!({"scopeKey": instance, "updateSemantics": "LOCAL", "variables": {"x": 1}});
    harness.command_only("VARIABLE_DOCUMENT", "UPDATE", -1, &change);
    let mut entries = 0..200;
    while harness.engine.next_pending(true).is_some() {
        assert!(entries.next().is_some(), "the instance is not throttled");
        harness.run(Cause::Pending);
    }
    assert!(harness.engine.has_pending());
    harness.cancel(instance);
    assert!(!harness.engine.has_pending());
    check_no_subscriptions(&harness);
}

#[test]
fn a_condition_that_fails_raises_one_incident() {
    let catch = element("intermediateCatchEvent", "wait", "", &when("assert(x, x != null) > 1"));
    let (mut harness, instance) = started(&[path("start wait end"), catch], json!({}));
    harness.set_variables(instance, json!({"x": null}), false);
    assert_eq!(harness.keys_of("INCIDENT", "CREATED").len(), 1);
    harness.set_variables(instance, json!({"x": 2}), false);
    assert!(harness.is_completed(instance));
    assert_eq!(harness.keys_of("INCIDENT", "RESOLVED").len(), 1);
    check_no_subscriptions(&harness);
}

#[test]
fn a_condition_that_fails_again_leaves_the_same_state_as_its_replay() {
    let catch = element("intermediateCatchEvent", "wait", "", &when("assert(x, x > 5) > 1"));
    let (mut harness, instance) = started(&[path("start wait end"), catch], json!({"x": 1}));
    harness.set_variables(instance, json!({"x": 2}), false);
    harness.check_replay();
}

#[test]
fn a_condition_that_failed_for_an_item_is_evaluated_for_that_item_again() {
    let work =
        element("serviceTask", "work", r#"<zeebe:taskDefinition type="work"/>"#, &for_each("=[1]", ""));
    let event = attached("event", "work", true, &when("local = 1 and assert(true, is_repaired)"));
    let (mut harness, instance) =
        started(&[path("start work end"), work, event], json!({"is_repaired": false}));
    let item = *harness.keys_of("PROCESS_INSTANCE", "ELEMENT_ACTIVATED").last().unwrap();
    harness.set_variables(item, json!({"local": 1}), true);
    harness.set_variables(instance, json!({"is_repaired": true}), false);
    assert_eq!(harness.keys_of("INCIDENT", "CREATED").len(), 1);
    assert_eq!(completions(&harness, "event"), 1);
}

#[test]
fn a_migration_keeps_mapped_conditions_and_evaluates_new_ones() {
    let version = |events: [(&str, &str); 2]| {
        let events: String =
            events.iter().map(|(id, condition)| attached(id, "work", false, &when(condition))).collect();
        [path("start work end"), task("work", ""), events]
    };
    let (from, to) =
        (version([("a", "x > 1"), ("gone", "x > 2")]), version([("b", "y > 1"), ("new", "z > 1")]));
    let mut test = MigrationTest::new(&from, &to, json!({"z": 2}));
    assert_eq!(test.migrate(&[("work", "work"), ("a", "b")]), "");
    test.harness.set_variables(test.instance, json!({"y": 3}), false);
    assert_eq!(["b", "new"].map(|id| completions(&test.harness, id)), [0, 1]);
    test.harness.set_variables(test.instance, json!({"x": 3}), false);
    assert_eq!(["a", "b", "gone"].map(|id| completions(&test.harness, id)), [0, 1, 0]);
    test.complete_job("work", json!({}));
    test.check_completed();
    check_no_subscriptions(&test.harness);
}

#[test]
fn only_the_latest_version_starts_instances() {
    let version = |id: &str, conditions: [&str; 2]| {
        let start = |at: usize| element("startEvent", &format!("s{at}"), "", &when(conditions[at]));
        file(id, &[start(0), start(1), path("s0 end"), path("s1 end2")])
    };
    let evaluate = |harness: &mut Harness, key: i64| {
        let value = json!({"processDefinitionKey": key, "variables": {"x": 5}});
        let caused = harness.command("CONDITIONAL_EVALUATION", "EVALUATE", -1, &value);
        let started =
            find(&caused, "CONDITIONAL_EVALUATION", "EVALUATED")?["value"]["startedProcessInstances"].clone();
        Some(
            started
                .as_array()?
                .iter()
                .filter_map(|it| it["processDefinitionKey"].as_i64())
                .collect::<Vec<_>>(),
        )
    };
    let mut harness = Harness::new();
    for resource in
        [version("p", ["x > 1", "x > 2"]), version("q", ["x > 1", "y"]), version("p", ["x > 9", "x > 2"])]
    {
        harness.deploy_bytes(&[resource]);
    }
    let [old, other, new] = harness.keys_of("PROCESS", "CREATED").try_into().unwrap();
    assert_eq!(evaluate(&mut harness, -1), Some(vec![other, new]));
    assert_eq!(evaluate(&mut harness, other), Some(vec![other]));
    assert_eq!(evaluate(&mut harness, old), Some(vec![]));
    harness.delete(new);
    assert_eq!(evaluate(&mut harness, old), Some(vec![old, old]));
    assert_eq!(evaluate(&mut harness, new), None);
    assert_eq!((completions(&harness, "p"), completions(&harness, "q")), (3, 2));
    harness.delete(old);
    harness.delete(other);
    check_no_subscriptions(&harness);
}

#[test]
fn deployments_need_a_limited_number_of_variables() {
    let model = |condition: &str| {
        file("p", &[path("start wait end"), element("intermediateCatchEvent", "wait", "", &when(condition))])
    };
    let mut harness = Harness::new();
    let names: Vec<String> = (0..101).map(|at| format!("x{at}")).collect();
    harness.deploy_bytes(&[model(&names.join(" or "))]);
    assert!(harness.answers.last().unwrap().reason.contains("at most 100 variables"));
}

#[test]
fn a_suspended_instance_evaluates_its_conditions_when_it_is_resumed() {
    let parts = [path("start work end"), task("work", ""), attached("b", "work", true, &when("x > 1"))];
    let (mut harness, instance) = started(&parts, json!({}));
    harness.suspend(instance);
    harness.set_variables(instance, json!({"x": 2}), false);
    assert!(harness.keys_of("CONDITIONAL_SUBSCRIPTION", "TRIGGERED").is_empty());
    harness.resume(instance);
    assert_eq!((completions(&harness, "b"), completions(&harness, "p")), (1, 1));
    check_no_subscriptions(&harness);
}
