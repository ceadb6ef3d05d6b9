//! Migrations of process instances in various wait states. The migrated instances then run to their end.

use crate::common;
use crate::common::bpmn::{boundary, multi_instance_of, node};
use crate::common::harness::{Harness, overtaking};
use crate::common::migration::MigrationTest;
use crate::common::paths::{element, file, flow_if, for_each, mappings, message, path, scope, task, timer};
use serde_json::json;
use tidemill_engine::EngineConfig;

fn gate(id: &str) -> String {
    element("parallelGateway", id, "", "")
}

/// The parallel tasks `a` and `b`, followed by another task.
fn parallel_tasks(join: &str, a: &str, next: &str) -> Vec<String> {
    let [first, second] = [format!("start fork {a} {join} {next} end"), format!("fork b {join}")];
    let tasks = [task(a, ""), task("b", ""), task(next, "")];
    [&[path(&first), path(&second), gate("fork"), gate(join)][..], &tasks].concat()
}

#[test]
fn tokens_at_a_parallel_join_are_migrated() {
    let from = parallel_tasks("join", "a", "c");
    let check = |to: &[String], mapped: &[(&str, &str)], next: &str| {
        let mut test = MigrationTest::new(&from, to, json!({}));
        test.complete_job("a", json!({}));
        assert_eq!(test.migrate(mapped), "", "{mapped:?}");
        test.complete_job("b", json!({}));
        test.complete_job(next, json!({}));
        test.check_completed();
    };
    check(&parallel_tasks("join", "a", "c2"), &[("b", "b")], "c2");
    check(&parallel_tasks("join", "a", "c2"), &[("b", "b"), ("join", "join")], "c2");
    // The new sequence flow is the one from the same element, from the mapped element, or the one that is mapped
    // explicitly.
    check(&parallel_tasks("join2", "a", "d"), &[("b", "b"), ("join", "join2")], "d");
    check(&parallel_tasks("join2", "a2", "d"), &[("b", "b"), ("join", "join2"), ("a", "a2")], "d");
    check(&parallel_tasks("join2", "a2", "d"), &[("b", "b"), ("join", "join2"), ("a_join", "a2_join2")], "d");
    // The token of one flow is not used for the other one.
    let mut test = MigrationTest::new(&from, &parallel_tasks("join", "a", "c"), json!({}));
    test.complete_job("b", json!({}));
    assert_eq!(test.migrate(&[("a", "a")]), "");
    assert!(test.harness.activate("c", 1).is_empty(), "it waits for the other one");
    test.complete_job("a", json!({}));
    test.complete_job("c", json!({}));
    test.check_completed();
}

/// An inclusive join is activated as soon as no further token can arrive. In the new definition this may be the case
/// immediately.
#[test]
fn tokens_at_an_inclusive_join_are_migrated() {
    let with = |to: &str, next: &str| {
        let first = path(&format!("start fork a join {next} end"));
        let gates = [node("parallelGateway", "fork", "", ""), node("inclusiveGateway", "join", "", "")];
        let tasks = [task("a", ""), task("b", ""), task("x", ""), task(next, "")];
        [&[first, path("fork b"), path(to), path("fork x join")][..], &gates, &tasks].concat()
    };
    let mut test = MigrationTest::new(&with("b join", "c"), &with("b join", "d"), json!({}));
    test.complete_job("a", json!({}));
    assert_eq!(test.migrate(&[("b", "b"), ("x", "x")]), "");
    test.complete_job("x", json!({}));
    assert!(test.harness.activate("d", 1).is_empty(), "one can still come");
    test.complete_job("b", json!({}));
    test.complete_job("d", json!({}));
    test.check_completed();
    // In the new definition the last branch does not lead to the join.
    let elsewhere =
        with("b end2", "d").into_iter().chain([path("fork y join"), task("y", "")]).collect::<Vec<_>>();
    let mut test = MigrationTest::new(&with("b join", "c"), &elsewhere, json!({}));
    test.complete_job("a", json!({}));
    test.complete_job("x", json!({}));
    assert_eq!(test.migrate(&[("b", "b")]), "");
    test.complete_job("d", json!({}));
    test.complete_job("b", json!({}));
    test.check_completed();
}

#[test]
fn a_token_without_a_target_flow_prevents_the_migration() {
    let check = |to: &[String], mapped: &[(&str, &str)], reason: &str| {
        let mut test = MigrationTest::new(&parallel_tasks("join", "a", "c"), to, json!({}));
        test.complete_job("a", json!({}));
        let told = test.migrate(mapped);
        assert!(told.contains(reason), "{mapped:?}: {told}");
        ["b", "c"].iter().for_each(|id| test.complete_job(id, json!({})));
        test.check_completed();
    };
    let other = parallel_tasks("join2", "a2", "c");
    check(&other, &[("b", "b")], "no mapping instruction defined for joining gateway with id 'join'");
    check(&other, &[("b", "b"), ("join", "join2")], "sequence flow with id 'a_join' was taken");
    let both = [("b", "b"), ("join", "join2"), ("a_join", "b_join2")];
    let straight = [path("start b join end"), task("b", ""), gate("join")];
    check(&straight, &[("b", "b")], "fewer incoming sequence flows");
    // A sequence flow that will still be taken is not a valid target for the token.
    let mut test = MigrationTest::new(&parallel_tasks("join", "a", "c"), &other, json!({}));
    test.complete_job("a", json!({}));
    assert_eq!(test.migrate(&both), "", "the plan says so");
    assert!(test.harness.activate("c", 1).is_empty());
}

#[test]
fn tokens_at_joins_in_a_sub_process_are_migrated() {
    let inside = |id: &str, next: &str| {
        let parts = [
            path("start1 fork a join end1"),
            path("fork b join"),
            path("fork c join"),
            gate("fork"),
            gate("join"),
        ];
        let parts = [&parts[..], &[task("a", ""), task("b", ""), task("c", "")]].concat();
        let around = format!("start {id} {next} end");
        [path(&around), scope(id, "", &parts), task(next, "")]
    };
    let mut test = MigrationTest::new(&inside("s", "d"), &inside("t", "e"), json!({}));
    test.complete_job("a", json!({}));
    test.complete_job("b", json!({}));
    assert_eq!(test.migrate(&[("s", "t"), ("c", "c")]), "");
    test.complete_job("c", json!({}));
    test.complete_job("e", json!({}));
    test.check_completed();
}

/// A multi-instance task with three items.
fn multi_instance_task(job_type: &str, sequential: bool, next: &str) -> Vec<String> {
    let more = r#"inputElement="i" outputCollection="all" outputElement="=r""#;
    let multi_instance_of =
        multi_instance_of(&format!(r#"inputCollection="=[1, 2, 3]" {more}"#), sequential, "");
    let body = element(
        "serviceTask",
        "a",
        &format!(r#"<zeebe:taskDefinition type="{job_type}"/>"#),
        &multi_instance_of,
    );
    vec![path(&format!("start a {next} end")), body, task(next, "")]
}

#[test]
fn multi_instance_bodies_are_migrated() {
    for sequential in [false, true] {
        let (from, to) =
            (multi_instance_task("a", sequential, "b"), multi_instance_task("new", sequential, "c"));
        let mut test = MigrationTest::new(&from, &to, json!({}));
        test.complete_job("a", json!({"r": 10}));
        assert_eq!(test.migrate(&[("a", "a")]), "", "sequential: {sequential}");
        test.complete_job("a", json!({"r": 20}));
        // Later instances use the new definition.
        test.complete_job(if sequential { "new" } else { "a" }, json!({"r": 30}));
        assert_eq!(test.harness.variable(test.instance, "all"), Some(json!([10, 20, 30])));
        test.complete_job("c", json!({}));
        test.check_completed();
        // Long results are migrated too.
        let long = |text: &str| text.repeat(5_000);
        let mut test = MigrationTest::new(&from, &to, json!({}));
        test.complete_job("a", json!({"r": long("x")}));
        assert_eq!(test.migrate(&[("a", "a")]), "");
        test.complete_job("a", json!({"r": long("y"), "all": []}));
        test.complete_job(if sequential { "new" } else { "a" }, json!({"r": long("z")}));
        let all = json!([long("x"), long("y"), long("z")]);
        assert_eq!(test.harness.variable(test.instance, "all"), Some(all));
        test.complete_job("c", json!({}));
        test.check_completed();
        let mut test = MigrationTest::new(&from, &multi_instance_task("a", !sequential, "b"), json!({}));
        assert!(test.migrate(&[("a", "a")]).contains("loop characteristics"));
        let mut test = MigrationTest::new(&from, &[path("start a end"), task("a", "")], json!({}));
        assert!(test.migrate(&[("a", "a")]).contains("different type 'SERVICE_TASK'"));
    }
}

#[test]
fn multi_instance_scopes_events_and_calls_are_migrated() {
    let multi_instance_of = for_each("=[1, 2]", r#"inputElement="i""#);
    let with = |late: &str, next: &str, multi_instance_task: String| {
        let late = boundary(late, "a", true, &timer("Duration", "PT1H"), next);
        vec![path("start a end"), multi_instance_task, late, task(next, ""), path(&format!("{next} end2"))]
    };
    let inner = [multi_instance_of.clone(), path("start1 t end1"), task("t", "")];
    let called = r#"<zeebe:calledElement processId="called"/>"#;
    let kinds: [(String, &[(&str, &str)]); 3] = [
        (scope("a", "", &inner), &[("a", "a"), ("t", "t")]),
        (element("callActivity", "a", called, &multi_instance_of), &[("a", "a")]),
        (
            element("receiveTask", "a", "", &multi_instance_of)
                .replace("<bpmn:receiveTask", r#"<bpmn:receiveTask messageRef="m_m""#),
            &[("a", "a")],
        ),
    ];
    for (multi_instance_task, mapped) in kinds {
        // A receive task refers to a message outside the process.
        let declarations = element("intermediateCatchEvent", "unused", "", &message("m", "=string(i)"));
        let from = [
            with("late", "x", multi_instance_task.clone()),
            vec![declarations.clone(), path("fork unused end3"), gate("fork")],
        ];
        let to = [
            with("late2", "y", multi_instance_task),
            vec![declarations, path("fork unused end3"), gate("fork")],
        ];
        let mut harness = Harness::new();
        let called = file("called", &[path("start t end"), task("t", "")]);
        harness.deploy_bytes(&[file("p", &from.concat()), file("q", &to.concat()), called]);
        let instance = harness.create("p", json!({}));
        assert!(instance > 0, "{:?}", harness.records.last());
        let mut test = MigrationTest { harness, instance };
        let mapped = [&[("late", "late2")], mapped].concat();
        assert_eq!(test.migrate(&mapped), "", "{mapped:?}");
        test.harness.wait(3_600_000);
        test.complete_job("y", json!({}));
        test.check_completed();
    }
}

/// Incidents are migrated. Resolving them repeats the failed transition with the new definition.
#[test]
fn migrated_incidents_are_resolved_in_the_new_definition() {
    // The failing elements, their replacements, and the jobs before and after the incident.
    let check = |failing: &[String], valid: &[String], before: &[&str], after: &[&str]| {
        let with = |of: &[String], next: &str| [&[path("start a"), path(next), task("b", "")], of].concat();
        let next = if failing.concat().contains("exclusiveGateway") { "b end" } else { "a b end" };
        let mut test = MigrationTest::new(&with(failing, next), &with(valid, next), json!({}));
        before.iter().for_each(|job_type| test.complete_job(job_type, json!({})));
        let incident = *test.harness.keys_of("INCIDENT", "CREATED").last().expect("an incident");
        assert_eq!(test.migrate(&[("a", "a")]), "", "{failing:?}");
        test.harness.resolve(incident);
        after.iter().chain(&["b"]).for_each(|job_type| test.complete_job(job_type, json!({})));
        test.check_completed();
    };
    let typed =
        |text: &str| element("serviceTask", "a", &format!(r#"<zeebe:taskDefinition type="{text}"/>"#), "");
    let called =
        |id: &str| element("callActivity", "a", &format!(r#"<zeebe:calledElement processId="{id}"/>"#), "");
    let script = |text: &str| {
        element("scriptTask", "a", &format!(r#"<zeebe:script expression="={text}" resultVariable="r"/>"#), "")
    };
    let multi_instance_task = |items: &str| {
        element("serviceTask", "a", r#"<zeebe:taskDefinition type="a"/>"#, &for_each(items, ""))
    };
    let choice = |condition: &str| [element("exclusiveGateway", "a", "", ""), flow_if("a", "b", condition)];
    let (bad, good) = ("=assert(y, y != null) -> y", "=1 -> y");
    check(&[task("a", &mappings(&[bad], &[]))], &[task("a", &mappings(&[good], &[]))], &[], &["a"]);
    check(&[typed("=missing")], &[typed("=string(7)")], &[], &["7"]);
    check(&[called("nobody")], &[called("child")], &[], &[]);
    check(&[script("assert(y, false)")], &[script("1")], &[], &[]);
    check(&[multi_instance_task("=missing")], &[multi_instance_task("=[1]")], &[], &["a"]);
    check(&choice("missing"), &choice("true"), &[], &[]);
    // The job is completed. The boundary event of the task is migrated too.
    let late = boundary("late", "a", false, &timer("Duration", "PT1H"), "b");
    let done = |output: &str| [task("a", &mappings(&[], &[output])), late.clone()];
    check(&done(bad), &done(good), &["a"], &[]);
}

/// An interrupting event sub-process remains the only active element of its scope.
#[test]
fn interrupted_scopes_are_migrated_with_their_event_sub_process() {
    let parts = |inside: &str, next: &str| {
        let begin = element("startEvent", "begin", "", &message("m", "=k"));
        let event = [begin, path(&format!("begin {inside} end1")), task(inside, "")].concat();
        let event = node("subProcess", "e", r#"triggeredByEvent="true""#, &event);
        let parts = [path("start1 fork a join"), path("fork b join end2"), gate("fork"), gate("join")];
        let parts = [&parts[..], &[task("a", ""), task("b", ""), event]].concat();
        [path(&format!("start s {next} end")), scope("s", "", &parts), task(next, "")]
    };
    let mut test = MigrationTest::new(&parts("t", "c"), &parts("u", "d"), json!({"k": "k-1"}));
    test.complete_job("a", json!({}));
    test.harness.publish("m", "k-1", 0, json!({}));
    assert_eq!(test.migrate(&[("s", "s"), ("e", "e"), ("t", "u")]), "");
    test.complete_job("t", json!({}));
    test.complete_job("d", json!({}));
    test.check_completed();
}

/// While an element is about to be activated, the instance cannot be migrated.
#[test]
fn an_instance_with_pending_activations_is_migrated_later() {
    let parts = [path("start a end"), task("a", "")];
    let mut harness = Harness::with(EngineConfig { max_commands_in_batch: 1, ..overtaking() });
    harness.deploy_bytes(&[file("p", &parts), file("q", &parts)]);
    harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &json!({"bpmnProcessId": "p"}));
    harness.run(common::harness::Cause::Pending);
    let instance = harness.keys_of("PROCESS_INSTANCE", "ELEMENT_ACTIVATED")[0];
    assert!(harness.engine.has_pending(), "its start event is still to begin");
    let mut test = MigrationTest { harness, instance };
    assert!(test.migrate(&[("a", "a")]).contains("it is going on"));
    assert_eq!(test.migrate(&[("a", "a")]), "");
    test.complete_job("a", json!({}));
    test.check_completed();
}
