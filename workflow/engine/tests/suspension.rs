//! Suspended process instances do not advance, and continue after their resumption as if nothing had happened.

use serde_json::{Value, json};
use tidemill_engine::EngineConfig;

use crate::common::bpmn::{Resource, boundary, gateway, multi_instance_of, process_beside, task_with};
use crate::common::cluster::Cluster;
use crate::common::harness::{Harness, config};
use crate::common::paths::{element, file, for_each, message, path, task, timer};

fn deployed(config: EngineConfig, resources: &[Resource]) -> Harness {
    let mut harness = Harness::with(config);
    assert_eq!(rejection(&harness.deploy_bytes(resources)), "");
    harness
}

fn one_task() -> Resource {
    file("p", &[path("start a end"), task("a", "")])
}

/// The type of the first rejection.
fn rejection(records: &[Value]) -> &str {
    let rejected = records.iter().find(|record| record["recordType"] == "COMMAND_REJECTION");
    rejected.map_or("", |record| record["rejectionType"].as_str().unwrap())
}

fn count(harness: &Harness, intent: &str, element: &str) -> usize {
    let is_it = |record: &&Value| record["intent"] == intent && record["value"]["elementId"] == element;
    harness.records.iter().filter(is_it).count()
}

fn check_nothing_is_left(harness: &Harness) {
    let state = harness.engine.state();
    assert!(state.suspended.is_empty() && state.deferrals.is_empty() && state.frozen_collections.is_empty());
    assert!(state.elements.is_empty() && state.jobs.is_empty() && state.timers.is_empty());
    harness.check_replay();
}

#[test]
fn jobs_wait_and_commands_are_rejected() {
    let mut harness = deployed(config(), &[one_task()]);
    let [held, timed_out, waiting, other] = [(); 4].map(|()| harness.create("p", json!({})));
    let jobs = harness.activate("a", 2);
    assert_eq!(rejection(&harness.resume(held)), "INVALID_STATE");
    assert_eq!(rejection(&harness.suspend(harness.instance_of("a"))), "NOT_FOUND");
    for key in [held, timed_out, waiting] {
        assert_eq!(rejection(&harness.suspend(key)), "");
    }
    let rejected = [
        harness.suspend(held),
        harness.complete(jobs[0], json!({})),
        harness.fail(jobs[0], 1, 0),
        harness.throw(jobs[0], "code"),
        harness.modify(held, &["a"], &[]),
    ];
    assert!(rejected.iter().all(|records| rejection(records) == "INVALID_STATE"), "{rejected:?}");
    assert_eq!(rejection(&harness.set_variables(held, json!({"x": 1}), false)), "");
    assert_eq!(harness.complete_jobs("a"), 1);
    harness.resume(held);
    harness.complete(jobs[0], json!({}));
    assert!(harness.is_completed(held) && harness.is_completed(other));
    harness.wait(700_000);
    assert_eq!(harness.complete_jobs("a"), 0);
    harness.resume(timed_out);
    harness.resume(waiting);
    assert_eq!(harness.complete_jobs("a"), 2);
    check_nothing_is_left(&harness);
}

#[test]
fn a_cycle_fires_once_and_signals_are_kept() {
    let signal = r#"<bpmn:signalEventDefinition signalRef="alarm"/>"#;
    let parts = [
        path("start a end"),
        task("a", ""),
        boundary("tick", "a", false, &timer("Cycle", "R/PT10S"), "end1"),
        boundary("heard", "a", false, signal, "end2"),
        path("end1"),
        path("end2"),
    ];
    let mut harness =
        deployed(config(), &[process_beside("p", &parts, r#"<bpmn:signal id="alarm" name="alarm"/>"#)]);
    let key = harness.create("p", json!({}));
    let broadcast =
        |harness: &mut Harness| harness.command("SIGNAL", "BROADCAST", -1, &json!({"signalName": "alarm"}));
    let fired = |harness: &Harness| ["tick", "heard"].map(|id| count(harness, "ELEMENT_ACTIVATING", id));
    harness.suspend(key);
    broadcast(&mut harness);
    harness.wait(95_000);
    assert_eq!((fired(&harness), harness.engine.next_due_ms()), ([0, 0], None));
    harness.resume(key);
    harness.wait(1_000);
    assert_eq!(fired(&harness), [1, 1]);
    broadcast(&mut harness);
    harness.wait(10_000);
    assert_eq!(fired(&harness), [2, 2]);
    harness.suspend(key);
    harness.wait(20_000);
    harness.activate("a", 1);
    harness.cancel(key);
    assert_eq!(fired(&harness), [2, 2]);
    check_nothing_is_left(&harness);
}

#[test]
fn awaited_messages_outlive_their_time_to_live() {
    for (seed, lost) in [(1, 0), (2, 40), (3, 40)] {
        let mut cluster = Cluster::new(3, seed);
        let event = boundary("got", "a", false, &message("m", "=id"), "end1");
        cluster.partitions[0]
            .deploy_bytes(&[file("p", &[path("start a end"), task("a", ""), event, path("end1")])]);
        cluster.deliver();
        let ids = ["a", "b", "c"];
        let keys = ids.map(|id| cluster.partitions[0].create("p", json!({"id": id})));
        cluster.deliver();
        cluster.lost_percent = lost;
        for (key, id) in keys.iter().zip(ids) {
            cluster.partitions[0].suspend(*key);
            for (ttl_ms, name) in
                [(0, "unbuffered"), (5_000, "expired"), (3_600_000, "first"), (3_600_000, "second")]
            {
                cluster.of_correlation_key(id).publish("m", id, ttl_ms, json!({name: true}));
                cluster.deliver();
            }
        }
        cluster.wait(300);
        assert_eq!(count(&cluster.partitions[0], "ELEMENT_ACTIVATING", "got"), 0);
        for key in keys {
            cluster.partitions[0].resume(key);
        }
        cluster.wait(600);
        let partition = &cluster.partitions[0];
        for key in keys {
            let has = ["unbuffered", "expired", "first", "second"]
                .map(|name| partition.variable(key, name).is_some());
            assert_eq!(has, [true; 4], "seed {seed}");
        }
        assert_eq!(count(partition, "ELEMENT_COMPLETED", "got"), 12, "seed {seed}");
        cluster.check_replay();
    }
}

#[test]
fn a_called_instance_runs_on_and_can_interrupt_its_caller() {
    let call = element("callActivity", "call", r#"<zeebe:calledElement processId="p"/>"#, "");
    let caught = boundary("caught", "call", true, "<bpmn:errorEventDefinition/>", "end1");
    let mut harness = deployed(
        config(),
        &[one_task(), file("caller", &[path("start call end"), call, caught, path("end1")])],
    );
    let keys = [(); 2].map(|()| harness.create("caller", json!({})));
    for key in keys {
        harness.suspend(key);
    }
    let jobs = harness.activate("a", 2);
    harness.complete(jobs[0], json!({"result": 1}));
    harness.throw(jobs[1], "code");
    let counts =
        [("ELEMENT_COMPLETING", "call"), ("ELEMENT_ACTIVATED", "caught"), ("ELEMENT_COMPLETING", "caught")];
    assert_eq!(counts.map(|(intent, id)| count(&harness, intent, id)), [0, 1, 0]);
    for key in keys {
        harness.resume(key);
        assert!(harness.is_completed(key));
    }
    check_nothing_is_left(&harness);
}

#[test]
fn a_multi_instance_body_keeps_its_collection() {
    let each = multi_instance_of(r#"inputCollection="=items" inputElement="item""#, true, "");
    let mut harness = deployed(config(), &[file("p", &[path("start a end"), task_with("a", "", "", &each)])]);
    let key = harness.create("p", json!({"items": [1, 2]}));
    harness.suspend(key);
    harness.set_variables(key, json!({"items": [7, 8, 9]}), false);
    harness.resume(key);
    harness.complete_jobs("a");
    assert_eq!(harness.variable(harness.instance_of("a"), "item"), Some(json!(2)));
    harness.complete_jobs("a");
    assert!(harness.is_completed(key));
    check_nothing_is_left(&harness);
}

#[test]
fn task_listeners_wait_and_a_cancellation_runs_them() {
    let listeners =
        ["creating", "canceling"].map(|it| format!(r#"<zeebe:taskListener eventType="{it}" type="{it}"/>"#));
    let extensions =
        format!("<zeebe:userTask/><zeebe:taskListeners>{}</zeebe:taskListeners>", listeners.concat());
    let mut harness =
        deployed(config(), &[file("p", &[path("start u end"), element("userTask", "u", &extensions, "")])]);
    let key = harness.create("p", json!({}));
    harness.suspend(key);
    assert_eq!(harness.complete_jobs("creating"), 0);
    harness.resume(key);
    assert_eq!(harness.complete_jobs("creating"), 1);
    harness.suspend(key);
    let user_task = harness.keys_of("USER_TASK", "CREATED")[0];
    let rejected = [
        harness.command("USER_TASK", "COMPLETE", user_task, &json!({})),
        harness.set_variables(harness.instance_of("u"), json!({"x": 1}), true),
        harness.command("PROCESS_INSTANCE_BUSINESS_ID", "ASSIGN", key, &json!({"businessId": "b"})),
    ];
    assert!(rejected.iter().all(|records| rejection(records) == "INVALID_STATE"), "{rejected:?}");
    harness.cancel(key);
    assert_eq!(harness.complete_jobs("canceling"), 1);
    check_nothing_is_left(&harness);
}

/// With batches of a few commands, the suspension arrives between any two steps of the instance.
#[test]
fn the_moment_of_a_suspension_does_not_change_the_result() {
    let parts = [
        path("start fork many join end"),
        path("fork x y z join"),
        gateway("parallel", "fork"),
        gateway("inclusive", "join"),
        element("task", "many", "", &for_each("=items", "")),
        ["x", "y", "z"].map(|id| element("task", id, "", "")).concat(),
    ];
    for (items, commands) in (1..25).map(|commands| (2, commands)).chain([(450, 14)]) {
        let mut harness = deployed(
            EngineConfig {
                max_commands_in_batch: commands,
                assumed_commands: tidemill_engine::limits::EXPENSIVE_COMMANDS,
                ..config()
            },
            &[file("p", &parts)],
        );
        let value = json!({"bpmnProcessId": "p", "variables": {"items": vec![0; items]}});
        harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
        let Some(&key) = harness.keys_of("PROCESS_INSTANCE", "ELEMENT_ACTIVATING").first() else { continue };
        harness.suspend(key);
        harness.command_only("PROCESS_INSTANCE", "RESUME", key, &json!({}));
        if items > 2 {
            assert!(!harness.is_completed(key) && harness.keys_of("DEFERRAL", "DEFERRED").len() > items - 2);
        }
        if !harness.is_completed(key) {
            let resumed = harness.keys_of("PROCESS_INSTANCE", "ELEMENT_COMPLETED").len();
            harness.suspend(key);
            assert_eq!(harness.keys_of("PROCESS_INSTANCE", "ELEMENT_COMPLETED").len(), resumed);
            harness.resume(key);
        }
        let counts = ["many", "z", "join", "p"].map(|id| count(&harness, "ELEMENT_COMPLETED", id));
        assert_eq!(counts, [items + 1, 1, 1, 1], "{commands} commands in a batch");
        check_nothing_is_left(&harness);
    }
}
