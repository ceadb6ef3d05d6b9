//! The trace context of an instance reaches its jobs, its called instances and the events that end its elements.

use crate::common::harness::Harness;
use crate::common::paths::{element, file, path, task};
use serde_json::{Value, json};

const TRACEPARENT: &str = "00-0af7651916cd43dd8448eb211c80319c-00f067aa0ba902b7-01";

/// Starts an instance with a trace context and one without. Each waits for a job in a called instance.
fn start() -> Harness {
    let mut harness = Harness::new();
    let call = element("callActivity", "call", r#"<zeebe:calledElement processId="child"/>"#, "");
    harness.deploy_bytes(&[
        file("parent", &[path("start call end"), call]),
        file("child", &[path("start a end"), task("a", "")]),
    ]);
    let traced = json!({"bpmnProcessId": "parent", "traceparent": TRACEPARENT});
    harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &traced);
    harness.create("parent", json!({}));
    harness
}

fn traced_events(harness: &Harness) -> Vec<&Value> {
    let is_traced =
        |record: &&Value| record["recordType"] == "EVENT" && record.to_string().contains(TRACEPARENT);
    harness.records.iter().filter(is_traced).collect()
}

fn label_count(harness: &Harness) -> usize {
    harness.row_counts().iter().find(|(table, _)| *table == "labels").expect("the table exists").1
}

#[test]
fn called_instances_inherit_the_trace_context() {
    let mut harness = start();
    let jobs = harness.activate("a", 9);
    let activated = &traced_events(&harness).last().expect("the jobs were activated")["value"]["jobs"];
    assert_eq!(
        (&activated[0]["traceparent"], &activated[1]["traceparent"]),
        (&json!(TRACEPARENT), &Value::Null)
    );
    assert_eq!(label_count(&harness), 2);
    harness.check_replay();
    jobs.into_iter().for_each(|job| drop(harness.complete(job, json!({}))));
    let events = traced_events(&harness);
    let of_elements = events.iter().filter(|record| record["valueType"] == "PROCESS_INSTANCE");
    let ended: Vec<_> = of_elements.map(|record| record["value"]["elementId"].as_str().unwrap()).collect();
    assert_eq!(ended, ["start", "start", "a", "end", "child", "call", "end", "parent"]);
    assert_eq!(label_count(&harness), 0);
    harness.check_replay();
}
