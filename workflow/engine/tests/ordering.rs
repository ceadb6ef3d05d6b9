//! The order of steps and inputs with the default limits: the exceptions for expensive instances and loops, and the bounds on
//! waiting. `random_processes/equivalence/limits.rs` checks the rule itself.

use serde_json::{Value, json};
use tidemill_engine::limits::{HELD_BYTES_MAX, HELD_MS_MAX};
use tidemill_record::RejectionType;

use crate::common::bpmn::{Resource, boundary, flow, gateway, multi_instance_of};
use crate::common::harness::{Cause, Harness};
use crate::common::paths::{
    element, file, flow_if, for_each, listeners, message, of_process, path, scope, signal, task, timer,
};

const HOUR_MS: i64 = 3_600_000;

fn catch(id: &str, definition: &str) -> String {
    element("intermediateCatchEvent", id, "", definition)
}

/// `size` automatic steps.
fn lines() -> String {
    element(
        "task",
        "lines",
        "",
        &multi_instance_of(r#"inputCollection="=for i in 1..size return i""#, true, ""),
    )
}

/// The job `side` is open while `lines` runs. Then the instance waits for a message and a signal.
fn busy() -> Resource {
    let events = catch("paid", &message("paid", "=id")) + &catch("go", &signal("go"));
    let tasks = task("side", "") + &task("after", "");
    file(
        "busy",
        &[
            gateway("parallel", "fork"),
            lines(),
            events,
            tasks,
            path("start fork lines paid go after"),
            path("fork side"),
        ],
    )
}

/// Starts an instance, and runs it until it is throttled.
fn start_expensive(harness: &mut Harness, process: &str) -> i64 {
    let creation = json!({"bpmnProcessId": process, "variables": {"size": 5_000, "id": "large"}});
    harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &creation);
    let key = harness.instance_of(process);
    while harness.engine.next_pending(true).is_some() {
        harness.run(Cause::Pending);
    }
    assert!(harness.engine.has_pending());
    key
}

/// Sends a request. Returns whether it was processed at once.
fn is_immediate(harness: &mut Harness, command: &str, key: i64, value: Value) -> bool {
    let (value_type, intent) = command.split_once(' ').unwrap();
    harness.command_only(value_type, intent, key, &value) > 0
}

fn payment(id: &str, ttl_ms: i64) -> Value {
    json!({"name": "paid", "correlationKey": id, "timeToLive": ttl_ms})
}

#[test]
fn only_the_inputs_that_an_expensive_instance_may_receive_wait_for_it() {
    let harness = &mut Harness::deployed(&[busy()]);
    harness.create("busy", json!({"size": 1, "id": "small"}));
    start_expensive(harness, "busy");
    let [small_job, large_job] = harness.keys_of("JOB", "CREATED").try_into().unwrap();
    assert!(is_immediate(harness, "JOB COMPLETE", small_job, json!({})));
    assert!(is_immediate(harness, "MESSAGE PUBLISH", -1, payment("small", 0)));
    assert!(is_immediate(harness, "MESSAGE PUBLISH", -1, payment("unknown", HOUR_MS)));
    assert!(is_immediate(harness, "SIGNAL BROADCAST", -1, json!({"signalName": "other"})));
    assert!(!is_immediate(harness, "JOB COMPLETE", large_job, json!({})));
    assert!(!is_immediate(harness, "MESSAGE PUBLISH", -1, payment("large", 0)));
    harness.drain();
    harness.command("SIGNAL", "BROADCAST", -1, &json!({"signalName": "go"}));
    assert_eq!(harness.open_jobs(), ["after", "after"]);
    harness.check_replay();
}

#[test]
fn a_message_starts_no_instance_in_place_of_an_expensive_one() {
    let by_message = element("startEvent", "first", "", &message("paid", "=id")) + &path("first end1");
    let paid = catch("paid", &message("paid", "=id"));
    let harness =
        &mut Harness::deployed(&[file("p", &[lines(), paid, path("start lines paid end"), by_message])]);
    let instance = start_expensive(harness, "p");
    assert!(!is_immediate(harness, "MESSAGE PUBLISH", -1, payment("large", HOUR_MS)));
    harness.drain();
    assert!(harness.is_completed(instance));
    assert!(harness.keys_of("MESSAGE_START_EVENT_SUBSCRIPTION", "CORRELATED").is_empty());
}

#[test]
fn the_gateway_does_not_repeat_a_request_that_has_waited_too_long() {
    let harness = &mut Harness::deployed(&[busy()]);
    start_expensive(harness, "busy");
    let [job] = harness.keys_of("JOB", "CREATED").try_into().unwrap();
    assert!(!is_immediate(harness, "JOB COMPLETE", job, json!({})));
    assert!(!harness.engine.take_timed_out(harness.now_ms + HOUR_MS).unwrap().transient);
}

#[test]
fn a_resumed_instance_takes_an_overdue_message_that_has_not_expired_yet() {
    let events = catch("first", &message("paid", "=id")) + &catch("second", &message("paid", "=id"));
    let harness = &mut Harness::deployed(&[file("p", &[events, path("start first second end")])]);
    let instance = harness.create("p", json!({"id": "a"}));
    harness.command("PROCESS_INSTANCE", "SUSPEND", instance, &json!({}));
    for _ in 0..2 {
        harness.command("MESSAGE", "PUBLISH", -1, &payment("a", 1_000));
    }
    harness.now_ms += 2_000;
    harness.command("PROCESS_INSTANCE", "RESUME", instance, &json!({}));
    assert!(harness.is_completed(instance));
}

#[test]
fn a_cancellation_overtakes_an_expensive_instance_and_its_held_inputs() {
    let harness = &mut Harness::deployed(&[busy()]);
    let key = start_expensive(harness, "busy");
    assert!(!is_immediate(harness, "JOB COMPLETE", harness.keys_of("JOB", "CREATED")[0], json!({})));
    assert!(is_immediate(harness, "PROCESS_INSTANCE CANCEL", key, json!({})));
    harness.drain();
    assert_eq!(harness.answers.last().unwrap().rejection_type, RejectionType::NotFound);
    harness.check_no_instance();
}

#[test]
fn held_requests_are_refused_when_they_are_too_many_or_too_old() {
    let harness = &mut Harness::deployed(&[busy()]);
    let key = start_expensive(harness, "busy");
    let count = HELD_BYTES_MAX / 2 / (1 << 20);
    for _ in 0..count + 3 {
        let update = json!({"scopeKey": key, "variables": {"text": "a".repeat(1 << 20)}});
        assert!(!is_immediate(harness, "VARIABLE_DOCUMENT UPDATE", -1, update));
    }
    assert_eq!(harness.redirects.len(), 3);
    harness.now_ms += HELD_MS_MAX;
    assert_eq!(harness.engine.next_timeout_ms(), Some(harness.now_ms));
    harness.run(Cause::Due);
    assert_eq!(harness.redirects.len(), count + 3);
    assert!(!is_immediate(
        harness,
        "VARIABLE_DOCUMENT UPDATE",
        -1,
        json!({"scopeKey": key, "variables": {"text": ""}})
    ));
    assert_eq!(harness.engine.take_held_requests(), [harness.last_request()]);
    harness.drain();
    assert_eq!(harness.variable(key, "text"), None);
}

#[test]
fn a_job_does_not_time_out_while_its_completion_is_held() {
    let harness = &mut Harness::deployed(&[busy()]);
    start_expensive(harness, "busy");
    let poll = json!({"type": "side", "timeout": 1_000, "maxJobsToActivate": 1, "tenantIds": ["<default>"]});
    assert!(is_immediate(harness, "JOB_BATCH ACTIVATE", -1, poll));
    assert!(!is_immediate(harness, "JOB COMPLETE", harness.keys_of("JOB", "CREATED")[0], json!({})));
    harness.now_ms += 2_000;
    harness.run(Cause::Due);
    harness.drain();
    assert_eq!(
        (harness.keys_of("JOB", "TIMED_OUT").len(), harness.keys_of("JOB", "COMPLETED").len()),
        (0, 1)
    );
}

#[test]
fn a_deadline_interrupts_an_endless_loop() {
    let step = element("scriptTask", "step", r#"<zeebe:script expression="=1" resultVariable="one"/>"#, "");
    let inside =
        [step, gateway("exclusive", "again"), path("start1 step again"), flow_if("again", "step", "true")];
    let deadline = boundary("deadline", "spin", true, &timer("Duration", "PT1H"), "late");
    let harness = &mut Harness::deployed(&[file(
        "p",
        &[scope("spin", "", &inside), deadline, task("late", ""), path("start spin")],
    )]);
    start_expensive(harness, "p");
    harness.wait(HOUR_MS);
    assert_eq!(harness.open_jobs(), ["late"]);
}

#[test]
fn instances_that_signal_each_other_forever_can_be_stopped() {
    let player = |own: &str, other: &str| {
        let events =
            catch("wait", &signal(own)) + &element("intermediateThrowEvent", "reply", "", &signal(other));
        let stop = boundary("stop", "game", true, &signal("stop"), "end");
        file(
            own,
            &[
                scope("game", "", &[events, path("start1 wait reply"), flow("reply", "wait", "")]),
                stop,
                path("start game end"),
            ],
        )
    };
    let harness = &mut Harness::deployed(&[player("ping", "pong"), player("pong", "ping")]);
    harness.create("ping", json!({}));
    harness.create("pong", json!({}));
    harness.command_only("SIGNAL", "BROADCAST", -1, &json!({"signalName": "ping"}));
    (0..20).for_each(|_| _ = harness.run(Cause::Pending));
    harness.command("SIGNAL", "BROADCAST", -1, &json!({"signalName": "stop"}));
    harness.check_no_instance();
}

#[test]
fn a_deadline_wins_against_a_later_completion_while_the_sweeps_are_behind() {
    let deadline = boundary("deadline", "pay", true, &timer("Duration", "PT1H"), "late");
    let harness = &mut Harness::deployed(&[file(
        "p",
        &[task("pay", ""), task("late", ""), deadline, path("start pay end")],
    )]);
    (0..200).for_each(|_| _ = harness.create("p", json!({})));
    harness.now_ms += 2 * HOUR_MS;
    harness.run(Cause::Due);
    harness.complete(harness.keys_of("JOB", "CREATED")[199], json!({}));
    assert_eq!(harness.answers.last().unwrap().rejection_type, RejectionType::NotFound);
    harness.wait(0);
    assert_eq!(harness.open_jobs(), ["late"; 200]);
}

#[test]
fn a_step_that_exceeds_an_entry_raises_an_incident_and_keeps_its_token() {
    let call = element("callActivity", "call", r#"<zeebe:calledElement processId="called"/>"#, "");
    let called = file("called", &[task("inside", ""), path("start inside")]);
    let harness = &mut Harness::deployed(&[file("p", &[task("a", ""), call, path("start a call")]), called]);
    let key = harness.create("p", json!({}));
    let set_all = |harness: &mut Harness, length| {
        (0..9).for_each(|number| {
            _ = harness.set_variables(key, json!({format!("v{number}"): "a".repeat(length)}), true)
        });
    };
    set_all(harness, 3 << 20);
    harness.complete(harness.keys_of("JOB", "CREATED")[0], json!({}));
    assert!(
        harness.records.last().unwrap()["value"]["errorMessage"]
            .as_str()
            .unwrap()
            .contains("next step at 'call'")
    );
    set_all(harness, 1);
    harness.resolve_incident();
    assert_eq!(harness.open_jobs(), ["inside"]);
    harness.check_replay();
}

#[test]
fn a_fulfilled_condition_survives_a_suspension_between_the_activations() {
    let items = for_each("=for i in 1..1200 return i", "").replace(
        "</bpmn:multi",
        "<bpmn:completionCondition>=loopCounter = 3</bpmn:completionCondition></bpmn:multi",
    );
    let harness = &mut Harness::deployed(&[file(
        "p",
        &[element("task", "each", "", &items), task("after", ""), path("start each after")],
    )]);
    harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &json!({"bpmnProcessId": "p"}));
    let key = harness.instance_of("p");
    // A pause lets the suspension overtake the steps.
    harness
        .engine
        .set_memory_limits(tidemill_engine::MemoryLimits { free_bytes: 0, instance_bytes_max: usize::MAX });
    harness.suspend(key);
    harness.engine.set_memory_limits(tidemill_engine::MemoryLimits::NONE);
    while harness.engine.has_pending() {
        harness.now_ms += 1;
        harness.run(Cause::Pending);
    }
    assert!(harness.engine.state().deferrals.len() > 1_000);
    harness.resume(key);
    assert_eq!(harness.open_jobs(), ["after"]);
    harness.check_replay();
}

#[test]
fn a_deadline_wins_against_a_later_completion_behind_many_timers_of_its_instance() {
    let items = [
        for_each("=for i in 1..600 return i", ""),
        catch("pause", &timer("Duration", "PT1M")),
        path("start1 pause"),
    ];
    let deadline = boundary("deadline", "pay", true, &timer("Duration", "PT1H"), "late");
    let resource = [file(
        "p",
        &[
            task("pay", ""),
            task("late", ""),
            deadline,
            scope("items", "", &items),
            path("start pay end"),
            flow("start", "items", ""),
        ],
    )];
    for sweep_count in [0, 1, 8] {
        let harness = &mut Harness::deployed(&resource);
        harness.create("p", json!({}));
        harness.now_ms += 2 * HOUR_MS;
        (0..sweep_count).for_each(|_| _ = harness.run(Cause::Due));
        harness.complete(harness.keys_of("JOB", "CREATED")[0], json!({}));
        assert_eq!(harness.open_jobs(), ["late"], "after {sweep_count} sweeps");
        assert_eq!(harness.keys_of("TIMER", "TRIGGERED").len(), 601);
    }
}

#[test]
fn a_start_event_with_too_many_variables_raises_an_incident() {
    let parts = [element("startEvent", "begin", "", &signal("go")), task("work", ""), path("begin work")];
    for (count, job_count) in [(19_994, 1), (19_995, 0)] {
        let harness = &mut Harness::deployed(&[file("p", &parts)]);
        let variables: Value = (0..count).map(|number| (format!("v{number}"), 1)).collect();
        harness.command("SIGNAL", "BROADCAST", -1, &json!({"signalName": "go", "variables": variables}));
        assert_eq!(
            [harness.open_jobs().len(), harness.keys_of("INCIDENT", "CREATED").len()],
            [job_count, 1 - job_count]
        );
        harness.cancel(harness.instance_of("p"));
        assert!(harness.engine.state().triggers.is_empty());
        harness.check_replay();
    }
}

#[test]
fn an_oversized_result_of_a_process_listener_raises_an_incident() {
    let variables = |count| (0..count).map(|number| (format!("v{number}"), 1)).collect::<Value>();
    for listener in ["start audit", "end audit"] {
        let harness =
            &mut Harness::deployed(&[file("p", &[of_process(&listeners(&[listener])), path("start end")])]);
        let key = harness.create("p", json!({}));
        harness.complete_next("audit", variables(21_000));
        // A variable that already has its value needs no record.
        harness.set_variables(key, variables(2_000), true);
        harness.resolve_incident();
        assert!(harness.is_completed(key), "{listener}");
        harness.check_no_instance();
    }
}
