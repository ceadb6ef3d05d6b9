//! After a warm-up the engine processes commands without allocations.

use crate::common;
use crate::common::minimal_engine::{MinimalEngine, encoded};
use serde_json::{Value, json};
use tidemill_base::alloc_counter::allocations_of;
use tidemill_record::frame::StreamOpenFrame;
use tidemill_record::{Intent, JobIntent, MessageIntent, ValueType};

struct Commands {
    create: Vec<u8>,
    create_timer: Vec<u8>,
    create_message: Vec<u8>,
    complete: Vec<u8>,
    publish: Vec<u8>,
}

fn deployed() -> (MinimalEngine, Commands) {
    use base64::Engine as _;
    let resource = |file: &str| {
        json!({"resourceName": file,
        "resource": base64::engine::general_purpose::STANDARD.encode(common::process(file))})
    };
    let files = ["one_task.bpmn", "timer_catch.bpmn", "message_catch.bpmn"];
    let mut bare = MinimalEngine::new();
    let deployment = json!({"resources": files.map(resource)});
    bare.process(ValueType::Deployment, Intent(0), -1, &encoded(ValueType::Deployment, deployment));
    let stream = StreamOpenFrame {
        stream_id: 1,
        job_type: "one_task",
        worker: "worker",
        timeout: 60_000,
        credit: 8,
        ..StreamOpenFrame::default()
    };
    assert!(bare.engine.open_stream(&stream));
    let create = |id: &str, variables: Value| {
        encoded(ValueType::ProcessInstanceCreation, json!({"bpmnProcessId": id, "variables": variables}))
    };
    let message =
        json!({"name": "message_catch", "correlationKey": "o-1", "timeToLive": 0, "variables": {"m": 1}});
    let commands = Commands {
        create: create("one_task", json!({"a": 1, "text": "some text", "list": [1, 2, 3]})),
        create_timer: create("timer_catch", json!({})),
        create_message: create("message_catch", json!({"order": "o-1"})),
        complete: encoded(ValueType::Job, json!({"variables": {"a": 2, "b": {"c": null}}})),
        publish: encoded(ValueType::Message, message),
    };
    (bare, commands)
}

/// Creates an instance and completes its pushed job.
fn task(bare: &mut MinimalEngine, commands: &Commands) {
    bare.now_ms += 3;
    bare.process(ValueType::ProcessInstanceCreation, Intent(0), -1, &commands.create);
    let job = bare.pushed.pop().expect("the job is pushed");
    bare.engine.add_credit(1, 1);
    bare.process(ValueType::Job, JobIntent::Complete.into(), job, &commands.complete);
}

/// Creates an instance and triggers its timer.
fn timer(bare: &mut MinimalEngine, commands: &Commands) {
    bare.process(ValueType::ProcessInstanceCreation, Intent(0), -1, &commands.create_timer);
    bare.now_ms += 1_000;
    bare.run(None);
    while bare.engine.has_pending() {
        bare.run(None);
    }
}

/// Creates an instance and correlates a message.
fn message(bare: &mut MinimalEngine, commands: &Commands) {
    bare.now_ms += 3;
    bare.process(ValueType::ProcessInstanceCreation, Intent(0), -1, &commands.create_message);
    bare.process(ValueType::Message, MessageIntent::Publish.into(), -1, &commands.publish);
}

fn check(scenario: fn(&mut MinimalEngine, &Commands), record_count: u64) {
    let (mut bare, commands) = deployed();
    (0..400).for_each(|_| scenario(&mut bare, &commands));
    let before = bare.record_count;
    let (count, ()) = allocations_of(|| (0..200).for_each(|_| scenario(&mut bare, &commands)));
    assert_eq!(bare.record_count - before, 200 * record_count, "records of 200 courses");
    assert_eq!(count, 0, "allocations in {} records", 200 * record_count);
}

#[test]
fn tasks_do_not_allocate() {
    check(task, 39);
}

#[test]
fn timers_do_not_allocate() {
    check(timer, 33);
}

#[test]
fn messages_do_not_allocate() {
    check(message, 45);
}
