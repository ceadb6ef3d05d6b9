//! Clients that may work on some processes alone get the jobs of these, however many others wait.

use serde_json::{Value, json};
use tidemill_engine::limits::{JOBS_PASSED_OVER_MAX, PUSHED_PER_ENTRY_MAX};
use tidemill_record::ListBuffer;
use tidemill_record::frame::{QueryFrame, StreamOpenFrame};

use crate::common::harness::{Cause, Harness};

/// A process with one job of the type `ship`.
fn process(id: &str) -> (String, Vec<u8>) {
    let text = format!(
        r#"<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"
            targetNamespace="t">
          <process id="{id}" isExecutable="true">
            <startEvent id="start"/><sequenceFlow id="one" sourceRef="start" targetRef="task"/>
            <serviceTask id="task"><extensionElements><z:taskDefinition type="ship"/></extensionElements></serviceTask>
            <sequenceFlow id="two" sourceRef="task" targetRef="end"/><endEvent id="end"/>
          </process>
        </definitions>"#
    );
    (format!("{id}.bpmn"), text.into_bytes())
}

/// What the activation answers.
fn activate(harness: &mut Harness, ids: &[&str], from: i64) -> Value {
    let value = json!({"type": "ship", "worker": "w", "timeout": 600_000, "maxJobsToActivate": 10,
        "tenantIds": ["<default>"], "processIds": ids, "fromKey": from});
    harness.poll(&value)
}

fn owner(harness: &Harness, key: i64) -> Option<Value> {
    ask(harness, "owner", key)
}

fn ask(harness: &Harness, question: &str, key: i64) -> Option<Value> {
    let question = QueryFrame { question, key, ..QueryFrame::default() };
    let result = harness.engine.query(&question).expect("an answer");
    result.found.then(|| serde_json::from_str(&result.json).expect("JSON"))
}

#[test]
fn jobs_of_other_processes_are_passed_over() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[process("secret"), process("order-new")]);
    for _ in 0..JOBS_PASSED_OVER_MAX {
        assert!(harness.create("secret", json!({})) > 0);
    }
    let instance = harness.create("order-new", json!({}));
    let first = activate(&mut harness, &["order-*"], i64::MIN);
    assert_eq!((&first["jobKeys"], &first["truncated"]), (&json!([]), &json!(true)), "the search continues");
    let last_passed = *harness.keys_of("JOB", "CREATED").iter().rev().nth(1).expect("many jobs");
    let second = activate(&mut harness, &["other", "order-*"], last_passed + 1);
    assert_eq!(
        (&second["jobs"][0]["bpmnProcessId"], &second["truncated"]),
        (&json!("order-new"), &json!(false))
    );
    assert_eq!(activate(&mut harness, &["secre"], i64::MIN)["jobKeys"], json!([]));
    let job = second["jobKeys"][0].as_i64().expect("a key");
    for key in [instance, job] {
        assert_eq!(owner(&harness, key), Some(json!({"processId": "order-new"})));
    }
    assert_eq!(owner(&harness, 1), None);
    let place = ask(&harness, "place", job).expect("it is somewhere");
    assert_eq!((&place["processDefinitionId"], &place["jobKey"]), (&json!("order-new"), &json!(job)));
    assert_eq!(place["processInstanceKey"], instance);
    let of_element = ask(&harness, "place", place["elementInstanceKey"].as_i64().expect("a key"));
    assert_eq!(of_element.expect("it is somewhere")["processInstanceKey"], instance);
    assert_eq!(ask(&harness, "place", 1), None);
}

/// Opens a stream that may have the jobs of some processes alone; of all where there is no pattern.
fn open_stream(harness: &mut Harness, stream_id: i64, credit: i32, ids: &[&str]) {
    let mut process_ids = ListBuffer::default();
    ids.iter().for_each(|id| process_ids.push(id));
    let process_ids = process_ids.as_list();
    let frame = StreamOpenFrame {
        stream_id,
        job_type: "ship",
        timeout: 600_000,
        credit,
        process_ids,
        ..Default::default()
    };
    assert!(harness.engine.open_stream(&frame));
}

/// Pushes until there is nothing left to push; gives the processes whose jobs were.
fn pushed(harness: &mut Harness) -> Vec<String> {
    let before = harness.keys_of("JOB_BATCH", "ACTIVATED").len();
    for _ in 0..1_000 {
        if !harness.engine.has_jobs_to_push() {
            let jobs =
                harness.records.iter().filter(|record| record["valueType"] == "JOB_BATCH").skip(before);
            return jobs
                .map(|it| it["value"]["jobs"][0]["bpmnProcessId"].as_str().unwrap().to_owned())
                .collect();
        }
        harness.run(Cause::Streams);
    }
    panic!("streams look for jobs without an end");
}

#[test]
fn a_stream_has_the_jobs_of_its_processes_alone() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[process("secret"), process("order-new")]);
    open_stream(&mut harness, 1, 1, &["order-*"]);
    harness.create("secret", json!({}));
    assert!(pushed(&mut harness).is_empty());
    harness.create("order-new", json!({}));
    assert_eq!(harness.keys_of("JOB_BATCH", "ACTIVATED").len(), 1, "it is pushed at once");
    // Jobs of others stand before those that wait for credit.
    for _ in 0..2 * PUSHED_PER_ENTRY_MAX {
        harness.create("secret", json!({}));
    }
    harness.create("order-new", json!({}));
    assert!(pushed(&mut harness).is_empty(), "there is no credit");
    harness.engine.add_credit(1, 5);
    assert_eq!(pushed(&mut harness), ["order-new"]);
    harness.engine.add_credit(1, 1);
    assert!(pushed(&mut harness).is_empty());
    open_stream(&mut harness, 2, 3, &[]);
    assert_eq!(pushed(&mut harness), ["secret"; 3], "another one may have them");
}

#[test]
fn who_takes_a_message_is_known() {
    const MESSAGE: &str = "message_catch";
    let mut harness = Harness::new();
    harness.deploy(&["message_catch.bpmn"]);
    let ask = |texts: &[&str]| -> Value {
        let mut list = ListBuffer::default();
        texts.iter().for_each(|text| list.push(text));
        let question = QueryFrame { question: "takers", texts: list.as_list(), ..QueryFrame::default() };
        let result = harness.engine.query(&question).expect("an answer");
        assert_eq!(result.next, -1);
        serde_json::from_str(&result.json).expect("JSON")
    };
    let (theirs, others) =
        (json!({"isTaken": true, "hasOthers": false}), json!({"isTaken": true, "hasOthers": true}));
    assert_eq!(ask(&["message", MESSAGE, "message_*"]), theirs);
    assert_eq!(ask(&["message", MESSAGE, "order-*"]), others);
    assert_eq!(ask(&["message", "unknown", "*"]), json!({"isTaken": false, "hasOthers": false}));
    assert_eq!(ask(&["signal", MESSAGE, "*"]), json!({"isTaken": false, "hasOthers": false}));
}
