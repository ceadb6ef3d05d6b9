//! Long output collections are written item by item. They look the same as short ones to all readers.

use crate::common::bpmn::{
    Resource, boundary, end, flows, multi_instance_of, node, process, process_beside, start, task, task_with,
};
use crate::common::commands::find;
use crate::common::harness::Harness;
use crate::common::scenario::check;
use serde_json::{Value, json};
use tidemill_record::frame::QueryFrame;

const ITEMS: usize = 12;

/// The results of the first `count` instances. They are long enough to be written item by item.
fn results(count: usize) -> Value {
    let result = |index| if index < count { json!(format!("{index}").repeat(1_000)) } else { Value::Null };
    (0..ITEMS).map(result).collect()
}

/// A multi-instance task with the result `r`, followed by another task.
fn collects(is_sequential: bool, condition: &str) -> Resource {
    let attributes = r#"inputCollection="=items" inputElement="i" outputCollection="out" outputElement="=r""#;
    let condition = match condition {
        "" => String::new(),
        _ => format!("<bpmn:completionCondition>={condition}</bpmn:completionCondition>"),
    };
    let work = task_with("work", "", "", &multi_instance_of(attributes, is_sequential, &condition));
    let stop = r#"<bpmn:messageEventDefinition id="m" messageRef="halt"/>"#;
    let parts = [
        start(),
        work,
        boundary("halted", "work", true, stop, "end"),
        task("after"),
        end("end"),
        flows(&["start", "work", "after", "end"]),
    ];
    let message = r#"<bpmn:message id="halt" name="halt"><bpmn:extensionElements>
        <zeebe:subscription correlationKey="=&quot;k&quot;"/></bpmn:extensionElements></bpmn:message>"#;
    process_beside("collects", &parts, message)
}

fn with_items() -> Value {
    json!({"items": (0..ITEMS).collect::<Vec<_>>()})
}

/// Activates a job and returns its key and variables.
fn activate_job(harness: &mut Harness, job_type: &str) -> (i64, Value) {
    let value = json!({"type": job_type, "worker": "w", "timeout": 60_000, "maxJobsToActivate": 1});
    let caused = harness.command("JOB_BATCH", "ACTIVATE", -1, &value);
    let batch = &find(&caused, "JOB_BATCH", "ACTIVATED").expect("a batch")["value"];
    (batch["jobKeys"][0].as_i64().expect("a job"), batch["jobs"][0]["variables"].clone())
}

/// Completes the next job and returns its variables.
fn complete_next(harness: &mut Harness) -> Value {
    let (job, seen) = activate_job(harness, "work");
    let index = seen["i"].as_u64().expect("an item") as usize;
    harness.complete(job, json!({"r": results(ITEMS)[index]}));
    seen
}

fn items_written(harness: &Harness) -> usize {
    harness.records.iter().filter(|record| record["valueType"] == "VARIABLE_ITEM").count()
}

#[test]
fn sequential_instances_see_the_previous_results() {
    check(&[collects(true, "")], &with_items(), |harness, _| {
        for index in 0..ITEMS {
            assert_eq!(complete_next(harness)["out"], results(index), "{index}");
        }
        assert!(items_written(harness) > ITEMS / 2, "most of them are written alone");
        let (job, seen) = activate_job(harness, "after");
        assert_eq!(seen["out"], results(ITEMS));
        harness.complete(job, json!({}));
    });
}

#[test]
fn results_have_the_order_of_the_items() {
    check(&[collects(false, "")], &with_items(), |harness, _| {
        let mut jobs: Vec<_> = (0..ITEMS).map(|_| activate_job(harness, "work")).collect();
        jobs.rotate_left(5);
        jobs.reverse();
        for (job, seen) in jobs {
            let index = seen["i"].as_u64().unwrap() as usize;
            harness.complete(job, json!({"r": results(ITEMS)[index]}));
        }
        let (job, seen) = activate_job(harness, "after");
        assert_eq!(seen["out"], results(ITEMS));
        harness.complete(job, json!({}));
    });
}

#[test]
fn a_completion_condition_sees_the_previous_results() {
    check(&[collects(true, "count(out[item != null]) = 9")], &with_items(), |harness, _| {
        (0..9).for_each(|_| drop(complete_next(harness)));
        let (job, seen) = activate_job(harness, "after");
        assert_eq!(seen["out"], results(9));
        harness.complete(job, json!({}));
    });
}

#[test]
fn results_can_be_overwritten() {
    check(&[collects(true, "")], &with_items(), |harness, instance| {
        (0..8).for_each(|_| drop(complete_next(harness)));
        let body =
            harness.records.iter().find(|record| record["value"]["bpmnElementType"] == "MULTI_INSTANCE_BODY");
        let body = body.expect("a body")["key"].as_i64().unwrap();
        harness.set_variables(body, json!({"out": 5}), true);
        let (job, _) = activate_job(harness, "work");
        harness.complete(job, json!({"r": 1}));
        let incident = *harness.keys_of("INCIDENT", "CREATED").last().expect("5 is no list");
        harness.set_variables(body, json!({"out": (0..ITEMS).collect::<Vec<_>>()}), true);
        // The remaining instances get the items that the collection had at the start.
        harness.set_variables(instance, json!({"items": [0, 1, 2, 3, 4, 5, 6, 7, 8, 1, 1, 1]}), false);
        harness.resolve(incident);
        (9..ITEMS).for_each(|item| assert_eq!(complete_next(harness)["i"], item));
        let (job, seen) = activate_job(harness, "after");
        let all = results(ITEMS);
        assert_eq!(seen["out"], json!([0, 1, 2, 3, 4, 5, 6, 7, 1, all[9], all[10], all[11]]));
        harness.complete(job, json!({}));
    });
}

#[test]
fn an_interrupted_body_leaves_no_rows() {
    check(&[collects(true, "")], &with_items(), |harness, instance| {
        (0..8).for_each(|_| drop(complete_next(harness)));
        assert!(items_written(harness) > 0);
        let question = QueryFrame { question: "instance", key: instance, ..QueryFrame::default() };
        let shown = harness.engine.query(&question).expect("it can be read").json;
        let shown: Value = serde_json::from_str(&shown).expect("JSON");
        let is_result = |variable: &&Value| variable["name"] == "out";
        let variables = shown["variables"].as_array().unwrap();
        assert_eq!(variables.iter().find(is_result).expect("it is there")["value"], results(8));
        harness.publish("halt", "k", 0, json!({}));
    });
}

/// Nested multi-instance bodies have separate results. An expression can see both.
#[test]
fn nested_bodies_have_separate_results() {
    let script = |expression: &str| {
        format!(
            r#"<bpmn:extensionElements><zeebe:script expression="{expression}" resultVariable="r"/>
               </bpmn:extensionElements>"#
        )
    };
    let long = "string join(for c in 1..500 return string(i * 10 + j), &quot;&quot;)";
    let inner = r#"inputCollection="=[1,2,3,4]" inputElement="j" outputCollection="row" outputElement="=r""#;
    let sums = r#"string(count(row)) + string(count(rows))"#;
    let inside = [
        multi_instance_of(
            r#"inputCollection="=[1,2,3,4]" inputElement="i" outputCollection="rows" outputElement="=row""#,
            true,
            "",
        ),
        node("startEvent", "inner", "", ""),
        node(
            "scriptTask",
            "cell",
            "",
            &format!("{}{}", script(&format!("={long}")), multi_instance_of(inner, true, "")),
        ),
        node("scriptTask", "sum", "", &script(&format!("={sums}"))),
        flows(&["inner", "cell", "sum"]),
    ];
    let parts = [
        start(),
        node("subProcess", "line", "", &inside.concat()),
        task("after"),
        flows(&["start", "line", "after"]),
    ];
    check(&[process("table", &parts)], &json!({}), |harness, _| {
        let (job, seen) = activate_job(harness, "after");
        let cell = |i: usize, j: usize| json!(format!("{}", i * 10 + j).repeat(500));
        let rows: Value = (1..=4).map(|i| (1..=4).map(|j| cell(i, j)).collect::<Value>()).collect();
        assert_eq!(seen["rows"], rows);
        assert_eq!(seen["r"], "44");
        harness.complete(job, json!({}));
    });
}
