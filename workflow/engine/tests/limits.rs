//! Endless loops, oversized batches and failing instances do not affect other instances.

use crate::common;
use crate::common::commands::find;
use crate::common::harness::{Cause, Harness, config};
use serde_json::json;

const LOOP: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<bpmn:definitions xmlns:bpmn="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="http://bpmn.io/schema/bpmn">
  <bpmn:process id="endless" isExecutable="true">
    <bpmn:startEvent id="start"><bpmn:outgoing>a</bpmn:outgoing></bpmn:startEvent>
    <bpmn:sequenceFlow id="a" sourceRef="start" targetRef="again" />
    <bpmn:exclusiveGateway id="again"><bpmn:incoming>a</bpmn:incoming><bpmn:incoming>c</bpmn:incoming>
      <bpmn:outgoing>b</bpmn:outgoing></bpmn:exclusiveGateway>
    <bpmn:sequenceFlow id="b" sourceRef="again" targetRef="step" />
    <bpmn:exclusiveGateway id="step"><bpmn:incoming>b</bpmn:incoming><bpmn:outgoing>c</bpmn:outgoing>
    </bpmn:exclusiveGateway>
    <bpmn:sequenceFlow id="c" sourceRef="step" targetRef="again" />
  </bpmn:process>
</bpmn:definitions>"#;

fn looping() -> Harness {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[("endless.bpmn".to_owned(), LOOP.as_bytes().to_vec())]);
    harness
}

fn command_only(
    harness: &mut Harness,
    value_type: &str,
    intent: &str,
    key: i64,
    value: serde_json::Value,
) -> usize {
    harness.command_only(value_type, intent, key, &value)
}

#[test]
fn an_endless_loop_does_not_block_others_and_can_be_cancelled() {
    let mut harness = looping();
    harness.deploy(&["one_task.bpmn"]);
    let value = json!({"bpmnProcessId": "endless"});
    let count = command_only(&mut harness, "PROCESS_INSTANCE_CREATION", "CREATE", -1, value);
    assert!(count < 1_000, "{count} records in one entry");
    assert!(harness.engine.has_pending());
    assert!(!harness.answers.is_empty(), "the answer leaves with the first entry");
    let instance = find(&harness.records, "PROCESS_INSTANCE_CREATION", "CREATED").unwrap()["value"]
        ["processInstanceKey"]
        .as_i64()
        .unwrap();
    for turn in 0..20 {
        let processed = harness.run(Cause::Pending);
        assert!((1..1_000).contains(&processed.record_count()));
        assert!(harness.engine.has_pending(), "it never ends by itself");
        if turn == 3 {
            harness.check_replay();
        }
        // Other commands are processed in between.
        let before = harness.records.len();
        command_only(
            &mut harness,
            "PROCESS_INSTANCE_CREATION",
            "CREATE",
            -1,
            json!({"bpmnProcessId": "one_task"}),
        );
        assert!(find(&harness.records[before..], "JOB", "CREATED").is_some());
    }
    command_only(&mut harness, "PROCESS_INSTANCE", "CANCEL", instance, json!({}));
    harness.drain();
    assert!(harness.keys_of("PROCESS_INSTANCE", "ELEMENT_TERMINATED").contains(&instance));
    harness.check_replay();
}

const CHOICE: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<bpmn:definitions xmlns:bpmn="http://www.omg.org/spec/BPMN/20100524/MODEL" targetNamespace="http://bpmn.io/schema/bpmn">
  <bpmn:process id="choice" isExecutable="true">
    <bpmn:startEvent id="start"><bpmn:outgoing>a</bpmn:outgoing></bpmn:startEvent>
    <bpmn:sequenceFlow id="a" sourceRef="start" targetRef="which" />
    <bpmn:exclusiveGateway id="which"><bpmn:incoming>a</bpmn:incoming><bpmn:outgoing>b</bpmn:outgoing>
    </bpmn:exclusiveGateway>
    <bpmn:sequenceFlow id="b" sourceRef="which" targetRef="end">
      <bpmn:conditionExpression>=x</bpmn:conditionExpression></bpmn:sequenceFlow>
    <bpmn:endEvent id="end"><bpmn:incoming>b</bpmn:incoming></bpmn:endEvent>
  </bpmn:process>
</bpmn:definitions>"#;

/// An entry ends between both commands. The child elements are still active, but must not continue without their
/// process instance.
#[test]
fn resolving_an_incident_does_not_stop_the_cancellation_of_its_instance() {
    let mut harness = Harness::with(tidemill_engine::EngineConfig { max_commands_in_batch: 2, ..config() });
    harness.deploy_bytes(&[("choice.bpmn".to_owned(), CHOICE.as_bytes().to_vec())]);
    let instance = harness.create("choice", json!({}));
    let incident = harness.keys_of("INCIDENT", "CREATED")[0];
    harness.set_variables(instance, json!({"x": true}), false);
    command_only(&mut harness, "PROCESS_INSTANCE", "CANCEL", instance, json!({}));
    assert!(harness.engine.has_pending(), "what is inside is still to be cancelled");
    command_only(&mut harness, "INCIDENT", "RESOLVE", incident, json!({}));
    harness.drain();
    assert!(harness.keys_of("PROCESS_INSTANCE", "ELEMENT_TERMINATED").contains(&instance));
    harness.check_replay();
}

#[test]
fn a_throttled_instance_can_be_postponed() {
    let mut harness = looping();
    let create = json!({"bpmnProcessId": "endless"});
    command_only(&mut harness, "PROCESS_INSTANCE_CREATION", "CREATE", -1, create.clone());
    let mut turns = 0;
    while !harness.engine.next_pending(false).expect("it goes on").is_throttled {
        harness.run(Cause::Pending);
        turns += 1;
        assert!(turns < 1_000, "it never counts as one that goes on without a wait");
    }
    assert!(turns > 10, "an instance is throttled after {turns} batches already");
    assert_eq!(harness.engine.next_pending(true), None, "nothing else is left over");
    command_only(&mut harness, "PROCESS_INSTANCE_CREATION", "CREATE", -1, create);
    let fresh = harness.engine.next_pending(true).expect("the younger one has just begun");
    let oldest = harness.engine.next_pending(false).expect("both are left over");
    assert!(!fresh.is_throttled && oldest.is_throttled);
    harness.check_replay();
}

#[test]
fn follow_ups_beyond_the_batch_limit_continue_in_a_later_entry() {
    let streams: Vec<Vec<String>> = [1, 2, 5, 100]
        .map(|max_commands_in_batch| {
            let mut harness =
                Harness::with(tidemill_engine::EngineConfig { max_commands_in_batch, ..config() });
            harness.deploy(&["one_task.bpmn"]);
            let instance = harness.create("one_task", json!({"a": 1}));
            let job = harness.activate("one_task", 1)[0];
            harness.complete(job, json!({"b": 2}));
            assert!(harness.is_completed(instance));
            harness.check_replay();
            harness.records.iter().map(common::commands::line).collect()
        })
        .into();
    // The order of records does not depend on where entries end.
    assert_eq!(streams[0], streams[3]);
    assert_eq!(streams[1], streams[3]);
    assert_eq!(streams[2], streams[3]);
}

#[test]
fn a_command_that_exceeds_the_batch_is_rejected() {
    let mut harness = Harness::new();
    harness.deploy(&["one_task.bpmn"]);
    let digest = harness.engine.digest();
    let large = "x".repeat(3_900_000);
    let caused = {
        let first = harness.records.len();
        let value = json!({"bpmnProcessId": "one_task", "variables": {"a": large, "b": 1}});
        harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
        harness.records[first..].to_vec()
    };
    let rejected = caused.iter().find(|record| record["recordType"] == "COMMAND_REJECTION");
    if let Some(rejected) = rejected {
        assert_eq!(rejected["rejectionType"], "EXCEEDED_BATCH_RECORD_SIZE");
        assert_eq!(caused.len(), 2, "the command and its rejection");
        assert_ne!(digest, 0);
    } else {
        assert!(find(&caused, "JOB", "CREATED").is_some(), "or it fits and is done");
    }
    harness.check_replay();
}

/// Appends an entry with a forged event: the process instance ends although its task is active. Processing the task
/// then violates an invariant and panics.
fn forge_end(harness: &mut Harness, instance: i64) {
    use tidemill_record::{ProcessInstanceIntent, RecordHeader, RecordType, ValueType, put_record, records};
    let is_activated = |header: &RecordHeader| {
        header.value_type == ValueType::ProcessInstance
            && header.intent == ProcessInstanceIntent::ElementActivated.into()
            && header.record_type == RecordType::Event
            && header.key == instance
    };
    let all = harness.log.iter().flat_map(|entry| records(&entry.bytes)).map(|record| record.unwrap());
    let activated = all.into_iter().find(|record| is_activated(&record.header)).expect("it was activated");
    let header = RecordHeader {
        position: harness.engine.next_position(),
        intent: ProcessInstanceIntent::ElementCompleted.into(),
        source_position: -1,
        ..activated.header
    };
    let body = activated.body.to_vec();
    let mut bytes = Vec::new();
    put_record(&mut bytes, &header, "", |out: &mut Vec<u8>| out.extend_from_slice(&body));
    harness.entry_index += 1;
    harness.engine.apply(harness.entry_index, &bytes).expect("an event like others");
    let (index, now_ms) = (harness.entry_index, harness.now_ms);
    harness.log.push(common::harness::Entry { index, now_ms, cause: Cause::Due, bytes });
}

#[test]
fn a_panic_bans_only_its_process_instance() {
    let mut harness = Harness::new();
    harness.deploy(&["one_task.bpmn"]);
    let broken = harness.create("one_task", json!({"a": 1}));
    let valid = harness.create("one_task", json!({"a": 1}));
    let jobs = harness.activate("one_task", 2);
    forge_end(&mut harness, broken);
    harness.is_corrupt = harness.engine.state().validate().is_err();
    assert!(harness.is_corrupt);
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| ()));
    let caused = harness.complete(jobs[0], json!({"b": 2}));
    std::panic::set_hook(hook);
    let error = find(&caused, "ERROR", "CREATED").expect("an ERROR record");
    assert_eq!(error["value"]["processInstanceKey"], broken);
    assert!(!error["value"]["exceptionMessage"].as_str().unwrap().is_empty(), "with its cause");
    // Other instances continue. Commands to the banned instance are rejected.
    let again = harness.complete(jobs[0], json!({}));
    assert_eq!(again.last().unwrap()["recordType"], "COMMAND_REJECTION");
    harness.complete(jobs[1], json!({}));
    assert!(harness.is_completed(valid));
    let another = harness.create("one_task", json!({}));
    let job = harness.activate("one_task", 5);
    assert_eq!(job.len(), 1);
    harness.complete(job[0], json!({}));
    assert!(harness.is_completed(another));
    harness.check_replay();
}

#[test]
fn a_banned_instance_has_no_activatable_jobs_and_no_due_items() {
    let mut harness = Harness::with(tidemill_engine::EngineConfig { failing_on: Some(b"pill"), ..config() });
    harness.deploy(&["one_task.bpmn"]);
    let hook = std::panic::take_hook();
    std::panic::set_hook(Box::new(|_| ()));
    // The job is activated or activatable.
    for activated in [true, false] {
        let broken = harness.create("one_task", json!({"a": 1}));
        let job = *harness.keys_of("JOB", "CREATED").last().unwrap();
        if activated {
            assert_eq!(harness.activate("one_task", 1), [job]);
        }
        let caused = harness.complete(job, json!({"pill": 2}));
        let error = find(&caused, "ERROR", "CREATED").expect("an ERROR record");
        assert_eq!(error["value"]["processInstanceKey"], broken);
        assert!(harness.activate("one_task", 5).is_empty(), "it is handed out");
        assert_eq!(harness.engine.next_due_ms(), None, "something of it is due");
    }
    std::panic::set_hook(hook);
    harness.check_replay();
}

#[test]
fn a_step_that_has_ended_the_process_twice_bans_only_its_instance() {
    use tidemill_record::{JobIntent, ValueType};
    let prepare = |fatal_steps| {
        let mut harness = Harness::with(tidemill_engine::EngineConfig { fatal_steps, ..config() });
        harness.deploy(&["one_task.bpmn"]);
        let instances = [(); 2].map(|()| harness.create("one_task", json!({})));
        let jobs = harness.activate("one_task", 2);
        (harness, instances, jobs)
    };
    let job = prepare(Vec::new()).2[0].to_le_bytes();
    let step = tidemill_engine::step_fingerprint(ValueType::Job, JobIntent::Complete.into(), &job);
    let (mut harness, [fatal, other], jobs) = prepare(vec![step]);
    let caused = harness.complete(jobs[0], json!({}));
    assert_eq!(
        find(&caused, "ERROR", "CREATED").expect("an ERROR record")["value"]["processInstanceKey"],
        fatal
    );
    harness.complete(jobs[1], json!({}));
    assert!(harness.is_completed(other) && !harness.is_completed(fatal));
    harness.check_replay();
}

#[test]
fn a_backfill_has_the_variables_of_an_instance_whose_activation_is_pending() {
    let mut harness = Harness::with(tidemill_engine::EngineConfig { max_commands_in_batch: 1, ..config() });
    harness.deploy(&["one_task.bpmn"]);
    let value = json!({"bpmnProcessId": "one_task", "variables": {"a": 1, "b": 2}});
    harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
    let (mut events, mut keys) = (tidemill_engine::InstanceEvents::new(&harness.engine), Vec::new());
    let [instance] = events.starting().collect::<Vec<_>>()[..] else { panic!("one instance is starting") };
    events.begin(instance);
    let take =
        &mut |record: &[u8]| keys.push(tidemill_record::RecordView::read(record).unwrap().0.header.key);
    assert!(events.tell(&harness.engine, take).is_ok());
    keys.sort_unstable();
    assert!(keys.len() == 2 && keys == harness.keys_of("VARIABLE", "CREATED"));
}
