//! Modifications and migrations: no rows of terminated elements are left even if commands to them are pending. Invalid
//! instructions are rejected.

use crate::common::harness::{Cause, Harness, overtaking};
use crate::common::paths::{file, path, scope, task};
use serde_json::{Value, json};
use tidemill_engine::EngineConfig;

/// Runs an instance with one command per entry until this event of the element is written.
fn run_until(files: &[&str], process: &str, kind: (&str, &str), element: &str) -> (Harness, i64, i64) {
    let mut harness = Harness::with(EngineConfig { max_commands_in_batch: 1, ..overtaking() });
    harness.deploy(files);
    let value = json!({"bpmnProcessId": process, "variables": {"key": "o-1", "order": "o-1"}});
    harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
    for _ in 0..50 {
        let is_it = |record: &&Value| {
            (record["valueType"].as_str(), record["intent"].as_str()) == (Some(kind.0), Some(kind.1))
                && record["value"]["elementId"] == element
        };
        if let Some(record) = harness.records.iter().find(is_it) {
            let instance = record["value"]["processInstanceKey"].as_i64().expect("a key");
            let element = record["value"]["elementInstanceKey"].as_i64().or(record["key"].as_i64());
            return (harness, instance, element.expect("a key"));
        }
        harness.run(Cause::Pending);
    }
    panic!("{element} is never reached");
}

fn terminate(harness: &mut Harness, instance: i64, element: i64) {
    assert!(harness.engine.has_pending(), "something about it is still to be processed");
    let change =
        json!({"processInstanceKey": instance, "terminateInstructions": [{"elementInstanceKey": element}]});
    harness.command_only("PROCESS_INSTANCE_MODIFICATION", "MODIFY", instance, &change);
    harness.drain();
    assert_eq!(harness.keys_of("PROCESS_INSTANCE_MODIFICATION", "MODIFIED"), [instance]);
    for (table, count) in harness.row_counts() {
        let of_instances =
            ["elements", "variables", "process_subscriptions", "message_subscriptions", "running"];
        assert!(count == 0 || !of_instances.contains(&table), "{count} {table} are left");
    }
    harness.check_replay();
}

#[test]
fn terminating_a_call_activity_prevents_the_called_process() {
    let files = ["call.bpmn", "call_child.bpmn"];
    let (mut harness, instance, call) =
        run_until(&files, "call", ("PROCESS_INSTANCE", "ELEMENT_ACTIVATED"), "c");
    terminate(&mut harness, instance, call);
}

#[test]
fn a_subscription_that_is_closed_while_opening_is_removed() {
    let creating = ("PROCESS_MESSAGE_SUBSCRIPTION", "CREATING");
    let (mut harness, instance, catch) =
        run_until(&["message_catch.bpmn"], "message_catch", creating, "wait");
    terminate(&mut harness, instance, catch);
}

/// Processes a command. Returns the reason of its rejection, or an empty string.
fn rejection_reason(harness: &mut Harness, value_type: &str, intent: &str, value: &Value) -> String {
    let key = value["processInstanceKey"].as_i64().expect("a key");
    let caused = harness.command(value_type, intent, key, value);
    let refused = caused.iter().find(|record| record["recordType"] == "COMMAND_REJECTION");
    refused.map_or(String::new(), |record| record["rejectionReason"].as_str().expect("a text").to_owned())
}

#[test]
fn invalid_modifications_are_rejected() {
    let mut harness = Harness::new();
    harness.deploy(&["modify.bpmn"]);
    let process = "SCENARIO";
    let (instance, _other) = (harness.create(process, json!({})), harness.create(process, json!({})));
    let of_other = harness.records.iter().rev().find(|record| record["valueType"] == "JOB");
    let of_other = of_other.expect("it is at its first task")["value"]["elementInstanceKey"].clone();
    let mut modify = |activated: &[&str], terminated: &[&Value]| {
        let activated: Vec<_> = activated.iter().map(|id| json!({"elementId": id})).collect();
        let terminated: Vec<_> = terminated.iter().map(|key| json!({"elementInstanceKey": key})).collect();
        let change = json!({"processInstanceKey": instance, "activateInstructions": activated,
                            "terminateInstructions": terminated});
        rejection_reason(&mut harness, "PROCESS_INSTANCE_MODIFICATION", "MODIFY", &change)
    };
    assert!(modify(&[process], &[]).contains("type 'PROCESS' is not supported"), "not inside itself");
    assert!(modify(&[], &[&of_other]).contains("could not be found"), "not what belongs to another instance");
    assert_eq!(modify(&["sub", "sub"], &[]), "");
    assert!(modify(&["c"], &[]).contains("more than one active instance: 'sub'"), "not without saying where");
}

#[test]
fn a_migration_with_many_mapping_instructions_is_fast() {
    let mut harness = Harness::new();
    harness.deploy(&["one_task.bpmn"]);
    let instance = harness.create("one_task", json!({}));
    let target = harness.keys_of("PROCESS", "CREATED")[0];
    let part = |number: u32| json!({"sourceElementId": number.to_string(), "targetElementId": "x"});
    let parts: Vec<Value> = (0..150_000).map(part).collect();
    let plan = json!({"processInstanceKey": instance, "targetProcessDefinitionKey": target,
                      "mappingInstructions": parts});
    let reason = rejection_reason(&mut harness, "PROCESS_INSTANCE_MIGRATION", "MIGRATE", &plan);
    assert!(reason.contains("non-existing source element id '0'"), "{reason}");
}

/// An activated element needs its flow scopes. If a modification could terminate them, the instance would have no
/// active element.
#[test]
fn scopes_of_activated_elements_cannot_be_terminated() {
    let inner = scope("t", "", &[path("start2 a b end2"), task("a", ""), task("b", "")]);
    let outer = scope("s", "", &[path("start1 t c end1"), inner, task("c", "")]);
    let parts = [path("start s end"), outer];
    let check = |activated: &str, terminated: &str, around: Option<&str>| {
        let mut harness = Harness::new();
        harness.deploy_bytes(&[file("p", &parts)]);
        let instance = harness.create("p", json!({}));
        let key = |harness: &Harness, id: &str| if id == "p" { instance } else { harness.instance_of(id) };
        let ancestor = around.map_or(0, |id| key(&harness, id));
        let change = json!({"processInstanceKey": instance,
            "activateInstructions": [{"elementId": activated, "ancestorScopeKey": ancestor}],
            "terminateInstructions": [{"elementInstanceKey": key(&harness, terminated)}]});
        let reason = rejection_reason(&mut harness, "PROCESS_INSTANCE_MODIFICATION", "MODIFY", &change);
        // The instance still has an active task, unless it was terminated.
        let at = if reason.contains("required") { "a" } else { activated };
        let count = usize::from(terminated != "p");
        assert_eq!(harness.activate(at, 9).len(), count, "{activated} begins, {terminated} ends: {reason}");
        assert_eq!(harness.engine.state().element(instance).is_some(), terminated != "p");
        harness.check_replay();
        reason
    };
    for (activated, terminated) in [("c", "s"), ("b", "s"), ("b", "t")] {
        let reason = check(activated, terminated, None);
        assert!(
            reason.contains("required by activate instructions"),
            "{activated} and {terminated}: {reason}"
        );
    }
    assert!(check("b", "t", Some("t")).contains("required by activate instructions"));
    assert_eq!(check("b", "t", Some("s")), "", "it begins in a new scope");
    assert_eq!(check("b", "s", Some("p")), "", "both scopes are new");
    assert_eq!(check("c", "t", None), "", "what ends is beside it");
    assert!(!check("c", "p", None).contains("required"), "the whole instance ends");
}

/// Instructions that name an element stand for all of its instances.
#[test]
fn elements_are_moved_and_ended_by_their_ids() {
    let inner = scope("s", "", &[path("start1 a b end1"), task("a", ""), task("b", "")]);
    let parts = [path("start s end"), inner, task("c", ""), path("s c")];
    let check = |moved: Value, tasks: [usize; 3]| {
        let mut harness = Harness::new();
        harness.deploy_bytes(&[file("p", &parts)]);
        let instance = harness.create("p", json!({}));
        harness.modify(instance, &["a"], &[]);
        let change = json!({"processInstanceKey": instance, "moveInstructions": [moved]});
        let reason = rejection_reason(&mut harness, "PROCESS_INSTANCE_MODIFICATION", "MODIFY", &change);
        assert_eq!(["a", "b", "c"].map(|id| harness.activate(id, 9).len()), tasks, "{moved}: {reason}");
        harness.check_replay();
        reason
    };
    assert_eq!(check(json!({"sourceElementId": "a", "targetElementId": "b"}), [0, 2, 0]), "");
    assert_eq!(check(json!({"sourceElementId": "a", "targetElementId": "c"}), [0, 0, 2]), "");
    let in_own_scope = json!({"sourceElementId": "a", "targetElementId": "b",
                              "useSourceParentKeyAsAncestorScopeKey": true});
    assert_eq!(check(in_own_scope, [0, 2, 0]), "");
    let in_common_scope = json!({"sourceElementId": "a", "targetElementId": "c",
                                 "inferAncestorScopeFromSourceHierarchy": true});
    assert_eq!(check(in_common_scope, [0, 0, 2]), "");
    assert!(
        check(json!({"sourceElementId": "b", "targetElementId": "c"}), [2, 0, 0])
            .contains("no active instance: 'b'")
    );
    assert!(
        check(json!({"sourceElementId": "x", "targetElementId": "c"}), [2, 0, 0])
            .contains("not be found: 'x'")
    );
    assert_eq!(check(json!({"sourceElementId": "a"}), [0, 0, 0]), "", "what ends alone");
}

#[test]
fn tags_and_the_business_id_of_an_instance_come_with_its_jobs() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[file("p", &[path("start a end"), task("a", "")])]);
    let labelled = json!({"bpmnProcessId": "p", "tags": ["x", "y"], "businessId": "A-17"});
    harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &labelled);
    harness.create("p", json!({}));
    let jobs = harness.activate("a", 9);
    let activated =
        harness.records.iter().rev().find(|record| record["intent"] == "ACTIVATED").expect("it is there");
    let of_jobs = activated["value"]["jobs"].as_array().expect("a list").clone();
    assert_eq!((&of_jobs[0]["tags"], &of_jobs[0]["businessId"]), (&json!(["x", "y"]), &json!("A-17")));
    assert_eq!((&of_jobs[1]["tags"], &of_jobs[1]["businessId"]), (&Value::Null, &Value::Null), "it has none");
    let count = |harness: &Harness| {
        harness.row_counts().iter().find(|(table, _)| *table == "labels").map(|row| row.1)
    };
    assert_eq!(count(&harness), Some(1));
    harness.check_replay();
    jobs.into_iter().for_each(|job| drop(harness.complete(job, json!({}))));
    assert_eq!(count(&harness), Some(0));
}
