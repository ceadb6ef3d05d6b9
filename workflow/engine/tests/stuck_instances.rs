//! Instances that nothing can wake are marked, and lose the mark when they are repaired.

#![allow(clippy::print_stdout, reason = "a long run reports what it has covered")]

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidemill_engine::EngineConfig;
use tidemill_engine::limits::DEAD_END_SCAN_REPEATED_MAX;
use tidemill_record::{FLAG_PROCESSED, RecordHeader, ValueType, put_record, records};

use crate::common::bpmn::{boundary, compensated_by, flow, flows, gateway, node, throw};
use crate::common::cold_file::ColdFile;
use crate::common::commands::rejection;
use crate::common::harness::{Harness, config, overtaking};
use crate::common::migration::MigrationTest;
use crate::common::paths::{element, file, for_each, message, path, scope, task, timer};
use crate::common::random_numbers::Random;
use crate::wait_state_check::{WaitStateCheck, wait_states};

/// The parallel gateway `join` gets a token from the task `work`, but none from the task `never`.
fn deadlock(start: &str) -> String {
    let tasks = task("work", "") + &task("never", "") + &task("after", "");
    let gateways = gateway("exclusive", "split") + &gateway("parallel", "join");
    let branches = flow("split", "work", "true") + &flow("split", "never", "false");
    tasks
        + &gateways
        + &branches
        + &path(&format!("{start} split"))
        + &flows(&["work", "join", "after"])
        + &flows(&["never", "join"])
}

fn call(id: &str, process: &str, inside: &str) -> String {
    element("callActivity", id, &format!(r#"<zeebe:calledElement processId="{process}"/>"#), inside)
}

/// Deploys `p`, `middle` and `dead`. `middle` calls `dead`.
fn deployed(config: EngineConfig, parts: &[String]) -> Harness {
    let mut harness = Harness::with(config);
    let middle = file("middle", &[call("inner", "dead", ""), path("start inner end")]);
    let caused = harness.deploy_bytes(&[file("p", parts), middle, file("dead", &[deadlock("start")])]);
    assert_eq!(rejection(&caused), "");
    harness
}

fn stuck(harness: &mut Harness) -> Vec<i64> {
    WaitStateCheck::default().check(harness).unwrap_or_else(|problem| panic!("{problem}"))
}

fn reason(harness: &mut Harness, key: i64) -> Value {
    let wait = wait_states(harness, key).remove(0);
    json!([wait["reason"], wait["elementId"], wait["calledProcessInstanceKey"]])
}

#[test]
fn callers_lead_to_the_stuck_instance_and_continue_after_its_repair() {
    let mut harness = deployed(config(), &[call("outer", "middle", ""), path("start outer end")]);
    let root = harness.create("p", json!({}));
    let (middle, dead) = (harness.instance_of("middle"), harness.instance_of("dead"));
    assert!(stuck(&mut harness).is_empty());
    harness.complete_jobs("work");
    assert_eq!(stuck(&mut harness), [root, middle, dead]);
    assert_eq!(reason(&mut harness, dead), json!(["JOIN", "join", null]));
    assert_eq!(reason(&mut harness, root), json!(["CALLED_PROCESS_INSTANCE", "outer", dead]));
    assert!(harness.keys_of("INCIDENT", "CREATED").is_empty());
    harness.check_replay();
    harness.modify(dead, &["join"], &[]);
    assert!(stuck(&mut harness).is_empty());
    harness.complete_jobs("after");
    assert!(harness.is_completed(root));
    harness.check_replay();
}

#[test]
fn an_instance_is_stuck_only_after_its_last_timer() {
    let reminder = boundary("reminder", "sub", false, &timer("Cycle", "R2/PT1M"), "reminded");
    let parts = [
        scope("sub", "", &[deadlock("start1")]),
        reminder,
        node("endEvent", "reminded", "", ""),
        path("start sub end"),
    ];
    let mut harness = deployed(config(), &parts);
    let key = harness.create("p", json!({}));
    harness.complete_jobs("work");
    harness.wait(61_000);
    assert!(stuck(&mut harness).is_empty());
    harness.wait(61_000);
    assert_eq!(stuck(&mut harness), [key]);
    harness.cancel(key);
    assert!(stuck(&mut harness).is_empty());
    assert!(harness.engine.state().dead_ends.is_empty() && harness.engine.state().dead_end_counts.is_empty());
}

#[test]
fn the_last_timer_can_also_fire_after_a_resumption() {
    let reminder = boundary("reminder", "sub", false, &timer("Duration", "PT1M"), "reminded");
    let parts = [
        scope("sub", "", &[deadlock("start1")]),
        reminder,
        node("endEvent", "reminded", "", ""),
        path("start sub end"),
    ];
    let mut harness = deployed(config(), &parts);
    let key = harness.create("p", json!({}));
    harness.complete_jobs("work");
    harness.suspend(key);
    harness.wait(61_000);
    assert!(stuck(&mut harness).is_empty());
    harness.resume(key);
    harness.wait(1_000);
    assert_eq!(stuck(&mut harness), [key]);
}

#[test]
fn a_migration_changes_the_reason_or_removes_the_mark() {
    let mut renamed =
        MigrationTest::new(&[deadlock("start")], &[deadlock("start").replace("join", "merge")], json!({}));
    renamed.complete_job("work", json!({}));
    assert_eq!(renamed.migrate(&[("join", "merge")]), "");
    assert_eq!(reason(&mut renamed.harness, renamed.instance), json!(["JOIN", "merge", null]));

    let rescue = node("startEvent", "rescue", "", &timer("Duration", "PT1H"));
    let target = [deadlock("start"), node("subProcess", "events", r#"triggeredByEvent="true""#, &rescue)];
    let mut rescued = MigrationTest::new(&[deadlock("start")], &target, json!({}));
    rescued.complete_job("work", json!({}));
    assert_eq!(stuck(&mut rescued.harness), [rescued.instance]);
    assert_eq!(rescued.migrate(&[]), "");
    assert!(stuck(&mut rescued.harness).is_empty());
}

#[test]
fn the_reason_names_the_gateway_that_blocks_the_others() {
    let parts = [
        gateway("parallel", "last") + &gateway("parallel", "fork"),
        deadlock("fork"),
        path("start fork last end") + &flows(&["after", "last"]),
    ];
    let mut harness = deployed(config(), &parts);
    let key = harness.create("p", json!({}));
    harness.complete_jobs("work");
    assert_eq!(reason(&mut harness, key), json!(["JOIN", "join", null]));
    harness.modify(key, &["join"], &[]);
    harness.complete_jobs("after");
    assert!(harness.is_completed(key));
}

#[test]
fn a_compensation_is_stuck_when_its_last_running_handler_has_ended() {
    let handler = |text: String| text.replacen(" >", r#" isForCompensation="true">"#, 1);
    let parts = [
        task("book", "") + &task("pay", "") + &throw("undo", ""),
        handler(call("unbook", "dead", "")) + &handler(task("refund", "")),
        compensated_by("book", "unbook") + &compensated_by("pay", "refund"),
        path("start book pay undo end"),
    ];
    let mut harness = deployed(config(), &parts);
    let key = harness.create("p", json!({}));
    for job_type in ["book", "pay", "work"] {
        assert_eq!(harness.complete_jobs(job_type), 1);
    }
    let called = harness.instance_of("dead");
    assert_eq!(stuck(&mut harness), [called]);
    harness.complete_jobs("refund");
    assert_eq!(stuck(&mut harness), [key, called]);
    assert_eq!(reason(&mut harness, key), json!(["CALLED_PROCESS_INSTANCE", "unbook", called]));
    harness.modify(called, &["never"], &[]);
    assert!(stuck(&mut harness).is_empty());
    assert_eq!(harness.engine.state().dead_ends.len(), 0);
}

#[test]
fn a_banned_instance_is_stuck_but_not_counted() {
    let mut harness = deployed(EngineConfig { failing_on: Some(b"boom"), ..config() }, &[path("start end")]);
    let key = harness.create("middle", json!({}));
    let (job, called) = (harness.activate("work", 1)[0], harness.instance_of("dead"));
    harness.complete(job, json!({"boom": 1}));
    assert_eq!(stuck(&mut harness), [key, called]);
    assert_eq!(reason(&mut harness, called), json!(["BANNED", "dead", null]));
    assert_eq!(harness.engine.state().repairable_stuck_count(), 1);
}

#[test]
fn each_stuck_item_of_a_large_activity_writes_one_mark() {
    let items =
        element("subProcess", "each", "", &(for_each("=for i in 1..300 return i", "") + &deadlock("start1")));
    let mut harness = deployed(config(), &[items, path("start each end")]);
    let key = harness.create("p", json!({}));
    assert_eq!(harness.complete_jobs("work"), 300);
    assert_eq!(stuck(&mut harness), [key]);
    assert_eq!(
        (harness.keys_of("DEAD_END", "MARKED").len(), harness.keys_of("DEAD_END", "CLEARED").len()),
        (302, 0)
    );
}

#[test]
fn instances_of_an_earlier_release_are_found_after_the_upgrade() {
    for (count, recorded_count) in [(3, 0), (DEAD_END_SCAN_REPEATED_MAX + 1, 1)] {
        let mut harness = deployed(config(), &[path("start end")]);
        for _ in 0..count {
            harness.create("middle", json!({}));
        }
        while harness.complete_jobs("work") > 0 {}
        harness.forget(ValueType::DeadEnd);
        harness.cold_file = Some(ColdFile::default());
        harness.create("middle", json!({}));
        harness.engine.start_upgrade_scans();
        for _ in 0..2 {
            harness.wait(1_000);
            assert_eq!(harness.engine.state().stuck_instances.len(), 2 * count);
            assert_eq!(harness.keys_of("DEAD_END", "MARKED").len(), 3 * count);
            assert_eq!(harness.keys_of("DEAD_END", "SCANNED").len(), recorded_count);
            harness.check_replay();
            harness.engine.start_upgrade_scans();
        }
    }
}

/// Release 0.3 did not complete a body whose input collection had grown. Its log ends before that command.
#[test]
fn a_multi_instance_body_without_children_is_found_after_the_upgrade() {
    let items =
        element("serviceTask", "each", r#"<zeebe:taskDefinition type="each"/>"#, &for_each("=[1]", ""));
    let mut harness = deployed(config(), &[items, task("next", ""), path("start each next end")]);
    let key = harness.create("p", json!({}));
    let body = harness.records.iter().find(|it| it["value"]["bpmnElementType"] == "MULTI_INSTANCE_BODY");
    let body = body.unwrap()["key"].as_i64().unwrap();
    let job = harness.activate("each", 1)[0];
    let mut caused = harness.complete(job, json!({}));
    caused.truncate(caused.iter().position(|record| record["key"] == body).unwrap());
    let mut entry = harness.undo_to(harness.log.len() - 1).remove(0);
    let mut bytes = Vec::new();
    for record in records(&entry.bytes).take(caused.len()).flatten() {
        let header = RecordHeader { flags: record.header.flags | FLAG_PROCESSED, ..record.header };
        put_record(&mut bytes, &header, "", |out| out.extend_from_slice(record.body));
    }
    entry.bytes = bytes;
    harness.engine.apply(entry.index, &entry.bytes).unwrap();
    harness.entry_index = entry.index;
    harness.log.push(entry);
    harness.records.extend(caused);

    assert!(
        WaitStateCheck::default().check(&mut harness).is_err(),
        "the instance has no wait state and no mark yet"
    );
    harness.engine.start_upgrade_scans();
    harness.wait(1_000);
    assert_eq!(stuck(&mut harness), [key]);
    assert_eq!(reason(&mut harness, key), json!(["MULTI_INSTANCE", "each", null]));
    harness.modify(key, &["next"], &[body]);
    assert!(stuck(&mut harness).is_empty());
    harness.complete_jobs("next");
    assert!(harness.is_completed(key));
}

/// The elements of a random scope. Flows lead from any element to a later one, so its gateways do not form blocks.
fn random_scope(random: &mut Random, prefix: &str, depth: u32, called: Option<&str>) -> String {
    let count = 3 + random.below(5) as usize;
    let ids: Vec<String> = (0..count).map(|at| format!("{prefix}_{at}")).collect();
    let start = format!("{prefix}_start");
    let (mut parts, mut is_conditional) =
        (node("startEvent", &start, "", "") + &flow(&start, &ids[0], ""), Vec::new());
    let mut edges = std::collections::BTreeSet::new();
    for (at, id) in ids.iter().enumerate() {
        // An exclusive gateway at the start makes deadlocks likely, and so do calls.
        let kind = match (at, random.below(3)) {
            (0, 0 | 1) => 4,
            (1, 0) => 9,
            _ => random.below(14),
        };
        let each = if random.below(4) == 0 { for_each("=[1, 2]", "") } else { String::new() };
        parts += &match (kind, called) {
            (0..=3, _) => gateway("parallel", id),
            (4..=5, _) => gateway("exclusive", id),
            (6, _) => gateway("inclusive", id),
            (7..=8, _) if depth > 0 => {
                element("subProcess", id, "", &(each + &random_scope(random, id, depth - 1, called)))
            }
            (9, Some(process)) => call(id, process, &each),
            (10, _) => node("intermediateCatchEvent", id, "", &message(id, "=1")),
            _ => element("serviceTask", id, r#"<zeebe:taskDefinition type="work"/>"#, &each),
        };
        is_conditional.push((4..=6).contains(&kind));
        if matches!(kind, 7..=9 | 11..) && at + 1 < count && random.below(3) == 0 {
            let (event, interrupts) = (format!("{id}_timer"), random.below(2) == 0);
            parts += &boundary(&event, id, interrupts, &timer("Duration", "PT1M"), &ids[count - 1]);
        }
        let source_count = if at == 0 { 0 } else { 1 + u64::from(kind <= 6) };
        edges.extend((0..source_count).map(|_| (random.below(at as u64) as usize, at)));
    }
    for (source, target) in edges {
        let condition =
            if is_conditional[source] { ["true", "true", "true", "x"][random.below(4) as usize] } else { "" };
        parts += &flow(&ids[source], &ids[target], condition);
    }
    if random.below(6) == 0 {
        let (id, repeats) = (format!("{prefix}_event"), random.below(2) == 0);
        let attributes = format!(r#"isInterrupting="{}""#, !repeats);
        let event = node("startEvent", &id, &attributes, &timer("Duration", "PT2M"));
        parts += &node("subProcess", &format!("{id}s"), r#"triggeredByEvent="true""#, &event);
    }
    parts
}

/// Sends a random command without processing its leftover commands. Many of the commands are rejected.
fn random_step(harness: &mut Harness, random: &mut Random, stuck: &[i64]) {
    let recent = |value_type: &str, intent: &str, random: &mut Random| {
        let keys = harness.keys_of(value_type, intent);
        random.pick(&keys[keys.len().saturating_sub(6)..]).copied().unwrap_or(-1)
    };
    let (job, incident) = (recent("JOB", "CREATED", random), recent("INCIDENT", "CREATED", random));
    let activations: Vec<&Value> =
        harness.records.iter().filter(|it| it["intent"] == "ELEMENT_ACTIVATING").collect();
    let activation = (*random.pick(&activations).expect("the process was activated")).clone();
    let (instance, id) =
        (activation["value"]["processInstanceKey"].as_i64().unwrap(), &activation["value"]["elementId"]);
    let modify = |harness: &mut Harness, key: i64, instructions: &str, instruction: Value| {
        let value = json!({"processInstanceKey": key, instructions: [instruction]});
        harness.command_only("PROCESS_INSTANCE_MODIFICATION", "MODIFY", key, &value);
    };
    match random.below(24) {
        0..=8 => drop(harness.command_only("JOB", "COMPLETE", job, &json!({}))),
        9..=11 => {
            let subscribed =
                |it: &&Value| it["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION" && it["intent"] == "CREATING";
            let names: Vec<&Value> =
                harness.records.iter().filter(subscribed).map(|it| &it["value"]["messageName"]).collect();
            let Some(name) = random.pick(&names) else { return };
            let value = json!({"name": name, "correlationKey": "1"});
            harness.command_only("MESSAGE", "PUBLISH", -1, &value);
        }
        12 => drop(harness.wait(50_000)),
        13 => modify(harness, instance, "activateInstructions", json!({ "elementId": id })),
        14..=15 => {
            let key = recent("PROCESS_INSTANCE", "ELEMENT_ACTIVATED", random);
            if key != instance {
                modify(harness, instance, "terminateInstructions", json!({ "elementInstanceKey": key }));
            }
        }
        16 => drop(harness.command_only("PROCESS_INSTANCE", "SUSPEND", instance, &json!({}))),
        17..=18 => {
            let Some(key) = harness.engine.state().suspended.first() else { return };
            harness.command_only("PROCESS_INSTANCE", "RESUME", key, &json!({}));
        }
        19 => {
            let value = json!({"scopeKey": instance, "variables": {"x": true}});
            harness.command_only("VARIABLE_DOCUMENT", "UPDATE", -1, &value);
            harness.command_only("INCIDENT", "RESOLVE", incident, &json!({}));
        }
        // A new leader has no index of the leftover commands.
        20 if harness.cold_file.is_none() => harness.engine = harness.replayed(),
        _ => {
            let Some(&key) = random.pick(stuck) else { return };
            let mark = wait_states(harness, key).remove(0);
            let instruction =
                json!({"elementId": mark["elementId"], "ancestorScopeKey": mark["elementInstanceKey"]});
            if mark["reason"] == "JOIN" {
                modify(harness, key, "activateInstructions", instruction);
            }
        }
    }
}

/// Runs a random process. The marks are checked after each command and each leftover command.
fn run_random_process(seed: u64, counts: &mut BTreeMap<String, usize>) {
    let mut random = Random::new(seed);
    let max_commands_in_batch = [1, 2, 5, 100][random.below(4) as usize];
    let mut harness = Harness::with(EngineConfig { max_commands_in_batch, ..overtaking() });
    harness.cold_file = (random.below(4) == 0).then(ColdFile::default);
    let files = [
        file("p", &[random_scope(&mut random, "p", 2, Some("q"))]),
        file("q", &[random_scope(&mut random, "q", 1, None)]),
    ];
    assert_eq!(rejection(&harness.deploy_bytes(&files)), "", "seed {seed}");
    let root = harness.create("p", json!({"x": false}));
    let (mut check, mut stuck, mut step_count) = (WaitStateCheck::default(), Vec::new(), 0);
    while step_count < 40 && harness.records.len() < 1_500 {
        if harness.engine.has_pending() && random.below(5) > 0 {
            harness.run(crate::common::harness::Cause::Pending);
        } else {
            random_step(&mut harness, &mut random, &stuck);
            step_count += 1;
        }
        stuck = check.check(&mut harness).unwrap_or_else(|problem| panic!("seed {seed}: {problem}"));
        if harness.engine.state().elements.is_empty() {
            break;
        }
    }
    harness.command_only("PROCESS_INSTANCE", "CANCEL", root, &json!({}));
    while harness.engine.has_pending() {
        check.check(&mut harness).unwrap_or_else(|problem| panic!("seed {seed}, canceled: {problem}"));
        harness.run(crate::common::harness::Cause::Pending);
    }
    let state = harness.engine.state();
    assert!(state.dead_ends.is_empty() && state.dead_end_counts.is_empty(), "seed {seed}: marks remain");
    assert_eq!(harness.replayed().digest(), harness.engine.digest(), "seed {seed}");
    assert!(harness.keys_of("ERROR", "CREATED").is_empty(), "seed {seed}: the engine panicked");
    let marks = harness.records.iter().filter(|it| it["valueType"] == "DEAD_END");
    for mark in marks.filter(|it| it["key"] == it["value"]["processInstanceKey"]) {
        let (intent, reason) = (mark["intent"].as_str().unwrap(), mark["value"]["reason"].as_str().unwrap());
        assert_ne!(reason, "IDLE_ELEMENT", "seed {seed}: the engine has lost a token");
        *counts.entry(format!("{intent} {reason}")).or_default() += 1;
    }
}

/// `SEEDS` is the last seed, and `FIRST_SEED` the first.
#[test]
fn unstructured_processes_get_stuck_and_are_repaired() {
    let number = |name: &str, default: u64| {
        std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
    };
    let (mut counts, seeds) = (BTreeMap::new(), number("FIRST_SEED", 1)..=number("SEEDS", 100));
    seeds.for_each(|seed| run_random_process(seed, &mut counts));
    println!("{counts:?}");
    for kind in
        ["MARKED JOIN", "CLEARED JOIN", "MARKED CALLED_PROCESS_INSTANCE", "CLEARED CALLED_PROCESS_INSTANCE"]
    {
        assert!(counts.contains_key(kind), "no process has led to {kind}");
    }
}

#[test]
fn events_that_may_never_end_do_not_hide_a_blocked_join() {
    for (interrupts, event) in [(true, message("canceled", "=1")), (false, timer("Cycle", "R/P1D"))] {
        let handler = crate::common::paths::on_event("events", interrupts, &event, "end9", &[path("end9")]);
        let mut harness = deployed(config(), &[deadlock("start"), handler]);
        let key = harness.create("p", json!({}));
        harness.complete_jobs("work");
        assert_eq!(stuck(&mut harness), [key]);
    }
}
