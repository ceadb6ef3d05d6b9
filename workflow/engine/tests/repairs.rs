//! Migrations, modifications and cancellations of instances that wait for listeners, start events or compensations, and the
//! events that such instances receive afterwards.

use serde_json::json;

use crate::common::bpmn::{boundary, compensated_by, multi_instance_of, node, task_with, throw, undo};
use crate::common::cluster::Cluster;
use crate::common::commands::rejection;
use crate::common::harness::Harness;
use crate::common::migration::MigrationTest;
use crate::common::paths::{
    element, file, listeners, mappings, message, of_process, on_event, path, scope, task, timer,
};

const HOUR_MS: i64 = 3_600_000;

fn with_event(interrupts: bool, definition: &str) -> Vec<String> {
    vec![
        path("start idle"),
        task("idle", ""),
        boundary("event", "idle", interrupts, definition, "note"),
        task("note", ""),
    ]
}

const BOTH: [(&str, &str); 2] = [("idle", "idle"), ("event", "event")];

#[test]
fn a_migrated_cycle_fires_no_more_often_than_its_target() {
    let targets = [("Date", "2020-01-01T00:00:00Z", 1), ("Duration", "PT1H", 1), ("Cycle", "R3/PT1H", 3)];
    for (kind, text, count) in targets {
        let (from, to) =
            (with_event(false, &timer("Cycle", "R/PT1H")), with_event(false, &timer(kind, text)));
        let mut test = MigrationTest::new(&from, &to, json!({}));
        assert_eq!(test.migrate(&BOTH), "");
        test.harness.wait(10 * HOUR_MS);
        assert_eq!(test.harness.complete_jobs("note"), count, "{text}");
    }
}

#[test]
fn another_process_id_does_not_repeat_messages() {
    let catch = |id: &str| element("intermediateCatchEvent", id, "", &message("m", "=1"));
    let parts = [path("start first idle second"), catch("first"), task("idle", ""), catch("second")];
    let mut test = MigrationTest::new(&parts, &parts, json!({}));
    test.harness.publish("m", "1", HOUR_MS, json!({}));
    assert_eq!(test.migrate(&[("idle", "idle")]), "");
    test.complete_job("idle", json!({}));
    assert!(!test.harness.is_completed(test.instance));
    test.harness.publish("m", "1", HOUR_MS, json!({}));
    test.harness.check_no_instance();
}

#[test]
fn a_migrated_message_event_interrupts_as_its_target_does() {
    let cases =
        ["a", "b"].into_iter().flat_map(|id| [(id, true, false), (id, true, true), (id, false, true)]);
    for (id, interrupted, is_lost) in cases {
        let mut cluster = Cluster::new(2, 1);
        let version =
            |name: &str, interrupts: bool| file(name, &with_event(interrupts, &message("m", "=id")));
        cluster.partitions[0].deploy_bytes(&[version("p", interrupted), version("q", !interrupted)]);
        let key = cluster.partitions[0].create("p", json!({"id": id}));
        cluster.deliver();
        let mapped = BOTH.map(|(from, to)| json!({"sourceElementId": from, "targetElementId": to}));
        let target = cluster.partitions[0].keys_of("PROCESS", "CREATED")[1];
        let plan = json!({"processInstanceKey": key, "targetProcessDefinitionKey": target, "mappingInstructions": mapped});
        assert_eq!(
            rejection(&cluster.partitions[0].command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", key, &plan)),
            ""
        );
        if is_lost {
            cluster.partitions[0].sent.clear();
        }
        for _ in 0..3 {
            cluster.deliver();
            cluster.of_correlation_key(id).publish("m", id, HOUR_MS, json!({}));
            cluster.wait(30);
        }
        let expected: &[&str] = if interrupted { &["idle", "note", "note", "note"] } else { &["note"] };
        assert_eq!(cluster.partitions[0].open_jobs(), expected, "{id} {interrupted} {is_lost}");
        cluster.check_replay();
    }
}

#[test]
fn a_scope_subscribes_once_whatever_happens_to_its_start_event() {
    let start = element("startEvent", "begin", &mappings(&[], &["=assert(a, a != null) -> b"]), "");
    let remind = on_event("due", false, &timer("Duration", "PT1H"), "remind", &[task("remind", "")]);
    let parts = [start, path("begin idle"), task("idle", ""), remind];
    for migrates in [true, false] {
        let mut test = MigrationTest::new(&parts, &parts, json!({}));
        if migrates {
            assert_eq!(test.migrate(&[("begin", "begin")]), "");
            test.harness.set_variables(test.instance, json!({"a": 1}), false);
            test.harness.resolve_incident();
        } else {
            let start = test.harness.instance_of("begin");
            assert_eq!(rejection(&test.harness.modify(test.instance, &["idle"], &[start])), "");
        }
        test.harness.wait(2 * HOUR_MS);
        assert_eq!(test.harness.open_jobs(), ["idle", "remind"]);
    }
}

fn with_listener(listener: &str) -> Vec<String> {
    vec![of_process(&listeners(&[listener])), path("start work end"), task("work", "")]
}

#[test]
fn a_migration_corrects_a_listener_of_the_process() {
    for event in ["start", "end", "cancel"] {
        let (from, to) =
            (with_listener(&format!("{event} =1 + typo")), with_listener(&format!("{event} fixed")));
        let mut test = MigrationTest::new(&from, &to, json!({}));
        if event == "cancel" {
            test.harness.cancel(test.instance);
        }
        test.harness.complete_jobs("work");
        assert_eq!(test.migrate(&[]), "", "{event}");
        test.harness.resolve_incident();
        test.complete_job("fixed", json!({}));
        test.harness.complete_jobs("work");
        test.harness.check_no_instance();
    }
}

#[test]
fn the_message_that_started_an_instance_outlasts_its_start_listeners() {
    let version = |id: &str, listener: &str| {
        let start = element("startEvent", "begin", "", &message(id, "=1"));
        file(id, &[of_process(&listeners(&[listener])), start, path("begin work"), task("work", "")])
    };
    for action in ["migrate", "modify", "cancel"] {
        let mut harness = Harness::deployed(&[version("p", "start =1 + typo"), version("q", "start fixed")]);
        harness.publish("p", "", 0, json!({"order": 7}));
        let key = harness.instance_of("p");
        if action == "migrate" {
            let plan = json!({"processInstanceKey": key, "targetProcessDefinitionKey": harness.keys_of("PROCESS", "CREATED")[1]});
            assert_eq!(rejection(&harness.command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", key, &plan)), "");
            harness.resolve_incident();
            harness.complete_next("fixed", json!({}));
        } else if action == "modify" {
            assert_eq!(rejection(&harness.modify(key, &["work"], &[])), "");
        }
        assert_eq!(harness.variable(key, "order"), (action != "cancel").then(|| json!(7)));
        assert_eq!(harness.open_jobs().len(), usize::from(action != "cancel"));
        harness.cancel(key);
        harness.check_no_instance();
    }
}

#[test]
fn a_second_cancellation_skips_only_listeners_that_have_failed() {
    let call = element("callActivity", "call", r#"<zeebe:calledElement processId="called"/>"#, "");
    let canceling = r#"<zeebe:userTask/><zeebe:taskListeners>
        <zeebe:taskListener eventType="canceling" type="=typo"/></zeebe:taskListeners>"#;
    let called = [
        of_process(&listeners(&["cancel =clean-up"])),
        path("start work"),
        element("userTask", "work", canceling, ""),
    ];
    let caller = [of_process(&listeners(&["cancel audit"])), path("start call"), call];
    let mut harness = Harness::deployed(&[file("called", &called), file("p", &caller)]);
    let key = harness.create("p", json!({}));
    for _ in 0..3 {
        assert_eq!(harness.open_jobs(), [""; 0]);
        assert_eq!(rejection(&harness.cancel(key)), "");
    }
    assert!(rejection(&harness.cancel(key)).contains("already being terminated"));
    assert!(rejection(&harness.modify(key, &["call"], &[])).contains("it is being terminated"));
    assert_eq!(harness.open_jobs(), ["p"]);
    assert_eq!(rejection(&harness.modify(key, &[], &[key])), "");
    let key = harness.create("p", json!({}));
    harness.cancel(key);
    assert_eq!(rejection(&harness.modify(key, &[], &[key])), "");
    harness.check_no_instance();
}

#[test]
fn a_handler_from_another_scope_can_be_migrated() {
    let trip = scope(
        "trip",
        "",
        &[path("start1 book"), task("book", ""), compensated_by("book", "unbook"), undo("unbook")],
    );
    let version = |last: &str| {
        vec![path(&format!("start trip undo {last}")), trip.clone(), throw("undo", ""), task(last, "")]
    };
    let mut test = MigrationTest::new(&version("old"), &version("new"), json!({}));
    test.complete_job("book", json!({}));
    assert_eq!(test.migrate(&["trip", "book", "book_unbook", "unbook", "undo"].map(|id| (id, id))), "");
    test.complete_job("unbook", json!({}));
    test.complete_job("new", json!({}));
    test.check_completed();
}

#[test]
fn terminating_a_sequential_item_skips_it_and_moving_it_ends_the_loop() {
    let each = multi_instance_of(r#"inputCollection="=[1, 2, 3]" inputElement="item""#, true, "");
    let parts = [path("start pay after"), task_with("pay", "", "", &each), task("after", "")];
    let mut harness = Harness::deployed(&[file("p", &parts)]);
    let key = harness.create("p", json!({}));
    for item in 1..=3 {
        let current = harness.instance_of("pay");
        assert_eq!(harness.variable(current, "item"), Some(json!(item)));
        harness.modify(key, &[], &[current]);
    }
    harness.complete_next("after", json!({}));
    let key = harness.create("p", json!({}));
    harness.modify(key, &["after"], &[harness.instance_of("pay")]);
    harness.complete_next("after", json!({}));
    harness.check_no_instance();
}

#[test]
fn an_agent_decides_again_after_its_only_tool_was_terminated() {
    let agent =
        element("adHocSubProcess", "agent", r#"<zeebe:taskDefinition type="agent"/>"#, &task("tool", ""));
    let mut harness = Harness::deployed(&[file("p", &[path("start agent"), agent])]);
    let key = harness.create("p", json!({}));
    let job = harness.activate("agent", 1)[0];
    let result = json!({"type": "AD_HOC_SUB_PROCESS", "activateElements": [{"elementId": "tool"}]});
    harness.command("JOB", "COMPLETE", job, &json!({"result": result}));
    harness.modify(key, &[], &[harness.instance_of("tool")]);
    assert_eq!(harness.open_jobs(), ["agent"]);
}

#[test]
fn an_instance_cannot_start_inside_a_multi_instance_activity() {
    let inside = multi_instance_of(r#"inputCollection="=[1, 2]""#, false, "")
        + &path("start1 pack")
        + &task("pack", "");
    let mut harness =
        Harness::deployed(&[file("p", &[path("start each"), node("subProcess", "each", "", &inside)])]);
    let mut create = |id: &str| {
        let value = json!({"bpmnProcessId": "p", "startInstructions": [{"elementId": id}]});
        rejection(&harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value)).to_owned()
    };
    assert!(create("pack").contains("inside a multi-instance subprocess"));
    assert_eq!(create("each"), "");
}

#[test]
fn an_event_sub_process_keeps_its_message_in_a_migration_at_its_start_listener() {
    for interrupts in [true, false] {
        let events = on_event("events", interrupts, &message("m", "=1"), "note", &[task("note", "")]);
        let events = events.replacen('>', &format!(">{}", of_process(&listeners(&["start before"]))), 1);
        let from = [path("start idle"), task("idle", ""), events];
        let to = [&[task("other", "")], &from[..]].concat();
        let mut test = MigrationTest::new(&from, &to, json!({}));
        test.harness.publish("m", "1", 0, json!({"amount": 5}));
        assert_eq!(test.migrate(&[("idle", "idle"), ("events", "events"), ("on_events", "on_events")]), "");
        test.complete_job("before", json!({}));
        assert_eq!(test.harness.variable(test.instance, "amount"), Some(json!(5)));
        test.complete_job("note", json!({}));
        test.harness.complete_jobs("idle");
        test.check_completed();
    }
}

#[test]
fn an_interrupted_sub_process_migrates_at_its_end_listener() {
    let stop = node("endEvent", "stop", "", "<bpmn:terminateEventDefinition/>");
    let parts =
        [path("start sub end"), scope("sub", &listeners(&["end after"]), &[path("start1 stop"), stop])];
    let mut test = MigrationTest::new(&parts, &parts, json!({}));
    assert_eq!(test.migrate(&[("sub", "sub")]), "");
    test.complete_job("after", json!({}));
    test.check_completed();
}

#[test]
fn a_parallel_gateway_migrates_between_its_listeners() {
    let fork = element("parallelGateway", "fork", &listeners(&["start first", "start second"]), "");
    let parts = [path("start fork end"), fork];
    let mut test = MigrationTest::new(&parts, &parts, json!({}));
    test.complete_job("first", json!({}));
    assert_eq!(test.migrate(&[("fork", "fork")]), "");
    test.complete_job("second", json!({}));
    test.check_completed();
}

#[test]
fn a_parallel_gateway_that_is_terminated_between_its_listeners_does_not_continue() {
    let fork = element("parallelGateway", "fork", &listeners(&["start first", "start second"]), "");
    let mut harness = Harness::deployed(&[file("p", &[path("start fork ship"), fork, task("ship", "")])]);
    let instance = harness.create("p", json!({}));
    harness.complete_next("first", json!({}));
    let gateway = harness.instance_of("fork");
    harness.modify(instance, &[], &[gateway]);
    harness.check_no_instance();
}
