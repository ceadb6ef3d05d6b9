//! Ad-hoc sub-processes, driven by the model, by a client and by a worker.

use serde_json::{Value, json};
use tidemill_engine::EngineConfig;

use crate::common::bpmn::{boundary, compensated_by, flows, gateway, node, throw, undo};
use crate::common::commands::find;
use crate::common::harness::{Harness, overtaking};
use crate::common::migration::MigrationTest;
use crate::common::paths::{element, file, for_each, mappings, message, path, task, timer};
use crate::common::random_numbers::Random;

const COLLECT: &str = r#"outputCollection="results" outputElement="=result""#;
const WORKER: &str = r#"<zeebe:taskDefinition type="agent"/>"#;

/// The sub-process `tools` between the start event and the task `after`.
fn around(attributes: &str, extensions: &str, inside: &[String]) -> Vec<String> {
    let inside = format!("<bpmn:extensionElements>{extensions}</bpmn:extensionElements>{}", inside.concat());
    vec![
        node("adHocSubProcess", "tools", attributes, &inside),
        task("after", ""),
        path("start tools after end"),
    ]
}

/// A sub-process that activates the elements in the variable `chosen`.
fn by_model(attributes: &str, inside: &[String]) -> Vec<String> {
    around(attributes, &format!(r#"<zeebe:adHoc activeElementsCollection="=chosen" {COLLECT}/>"#), inside)
}

fn by_worker(inside: &[String]) -> Vec<String> {
    around("", &format!("{WORKER}<zeebe:adHoc {COLLECT}/>"), inside)
}

fn tasks(ids: &str) -> String {
    ids.split(' ').map(|id| task(id, "")).collect()
}

fn condition(expression: &str) -> String {
    format!("<bpmn:completionCondition>={expression}</bpmn:completionCondition>")
}

/// An event sub-process that the message `note` starts. It has the task `noted`.
fn on_note(interrupts: bool) -> String {
    let start =
        node("startEvent", "note", &format!(r#"isInterrupting="{interrupts}""#), &message("note", "=\"k\""));
    node(
        "subProcess",
        "on_note",
        r#"triggeredByEvent="true""#,
        &(start + &tasks("noted") + &flows(&["note", "noted"])),
    )
}

fn rejection(records: &[Value]) -> String {
    let rejected = records.iter().find(|record| record["recordType"] == "COMMAND_REJECTION");
    let text = |record: &Value, name: &str| record[name].as_str().unwrap().to_owned();
    rejected
        .map_or(String::new(), |it| format!("{}: {}", text(it, "rejectionType"), text(it, "rejectionReason")))
}

#[track_caller]
fn assert_rejected(records: &[Value], rejection_type: &str, words: &str) {
    let found = rejection(records);
    assert!(found.starts_with(rejection_type) && found.contains(words), "{found}");
}

fn elements(ids: &[&str]) -> Value {
    ids.iter().map(|id| json!({ "elementId": id })).collect()
}

fn start(parts: &[String], variables: Value) -> MigrationTest {
    MigrationTest::new(parts, parts, variables)
}

impl MigrationTest {
    /// The types of the open jobs, sorted.
    fn open_jobs(&self) -> String {
        let ended = ["COMPLETED", "CANCELED", "ERROR_THROWN"]
            .map(|intent| self.harness.keys_of("JOB", intent))
            .concat();
        let created =
            self.harness.records.iter().filter(|it| it["valueType"] == "JOB" && it["intent"] == "CREATED");
        let open = created.filter(|job| !ended.contains(&job["key"].as_i64().unwrap()));
        let mut types: Vec<&str> = open.map(|job| job["value"]["type"].as_str().unwrap()).collect();
        types.sort_unstable();
        types.join(" ")
    }

    fn activate_elements(&mut self, elements: Value, cancels: bool) -> Vec<Value> {
        let value = json!({"activateElements": elements, "cancelRemainingInstances": cancels});
        self.harness.command(
            "AD_HOC_SUB_PROCESS_INSTRUCTION",
            "ACTIVATE",
            self.harness.instance_of("tools"),
            &value,
        )
    }

    fn complete_with_result(
        &mut self,
        job: i64,
        ids: &[&str],
        is_fulfilled: bool,
        cancels: bool,
    ) -> Vec<Value> {
        let result = json!({"type": "AD_HOC_SUB_PROCESS", "activateElements": elements(ids),
            "isCompletionConditionFulfilled": is_fulfilled, "isCancelRemainingInstances": cancels});
        self.harness.command("JOB", "COMPLETE", job, &json!({ "result": result }))
    }

    /// Completes the job of the sub-process.
    fn decide(&mut self, ids: &[&str], is_fulfilled: bool, cancels: bool) {
        let job = self.harness.activate("agent", 1)[0];
        assert_eq!(rejection(&self.complete_with_result(job, ids, is_fulfilled, cancels)), "");
    }

    fn local(&self, name: &str) -> Option<Value> {
        self.harness.variable(self.harness.instance_of("tools"), name)
    }

    fn last_incident(&self) -> (i64, String) {
        let is_incident = |it: &&Value| it["valueType"] == "INCIDENT" && it["intent"] == "CREATED";
        let incident = self.harness.records.iter().rfind(is_incident).expect("an incident");
        (incident["key"].as_i64().unwrap(), incident["value"].to_string())
    }

    /// Checks that only the task after the sub-process is active, and completes the instance.
    #[track_caller]
    fn finish_with(&mut self, results: Value) {
        assert_eq!(self.open_jobs(), "after");
        assert_eq!(self.harness.variable(self.instance, "results"), Some(results));
        assert_eq!(self.harness.variable(self.instance, "adHocSubProcessElements"), None);
        self.complete_job("after", json!({}));
        self.check_completed();
        assert!(self.harness.row_counts().contains(&("fulfilled_scopes", 0)));
    }
}

#[test]
fn without_a_condition_it_ends_with_its_last_inner_flow() {
    let inside = [tasks("a b c unused"), flows(&["a", "b"])];
    let mut test = start(&by_model("", &inside), json!({"chosen": ["a", "c", "c"]}));
    assert_eq!(test.open_jobs(), "a c c");
    for (job_type, result) in [("c", 1), ("a", 2), ("c", 3), ("b", 4)] {
        test.complete_job(job_type, json!({ "result": result }));
    }
    test.finish_with(json!([1, 3, 4]));
}

#[test]
fn each_inner_flow_joins_its_own_tokens() {
    let inside = [
        gateway("parallel", "fork") + &gateway("parallel", "join") + &tasks("a b c"),
        flows(&["fork", "a", "join", "c"]) + &flows(&["fork", "b", "join"]),
    ];
    let mut test = start(&by_model("", &inside), json!({"chosen": ["fork", "fork"], "result": 0}));
    let (a, b) = (test.harness.activate("a", 2), test.harness.activate("b", 2));
    test.harness.complete(a[0], json!({}));
    test.harness.complete(b[1], json!({}));
    assert_eq!(test.open_jobs(), "a b");
    test.harness.complete(a[1], json!({}));
    test.harness.complete(b[0], json!({}));
    assert_eq!(test.harness.complete_jobs("c"), 2);
    test.finish_with(json!([0, 0]));
}

#[test]
fn the_condition_sees_the_latest_result_and_cancels_the_rest() {
    let inside = [tasks("a b c"), condition("count(results) = 2")];
    let mut test = start(&by_model("", &inside), json!({"chosen": ["a", "b", "c"]}));
    test.complete_job("a", json!({"result": 1}));
    test.complete_job("b", json!({"result": 2}));
    test.finish_with(json!([1, 2]));
}

#[test]
fn a_fulfilled_condition_stays_fulfilled_while_the_rest_completes() {
    let parts = by_model(r#"cancelRemainingInstances="false""#, &[tasks("a b"), condition("result = 1")]);
    let mut test = start(&parts, json!({"chosen": ["a", "b"]}));
    test.complete_job("a", json!({"result": 1}));
    assert_eq!(test.open_jobs(), "b");
    assert_rejected(&test.activate_elements(elements(&["a"]), false), "INVALID_STATE", "already fulfilled");
    test.complete_job("b", json!({"result": 2}));
    test.finish_with(json!([1, 2]));
}

#[test]
fn a_client_activates_elements_until_the_condition_holds() {
    let mut test =
        start(&by_model("", &[tasks("a b"), condition("count(results) = 2")]), json!({"chosen": []}));
    let with_result = |id: &str, result: i32| json!([{"elementId": id, "variables": {"result": result}}]);
    test.activate_elements(with_result("a", 1), false);
    test.complete_job("a", json!({}));
    assert_eq!(test.open_jobs(), "");
    test.activate_elements(with_result("a", 2), false);
    test.activate_elements(with_result("b", 3), true);
    assert_eq!((test.open_jobs(), test.local("result")), ("b".to_owned(), None));
    test.complete_job("b", json!({}));
    test.finish_with(json!([1, 3]));
}

#[test]
fn invalid_activations_change_nothing() {
    let late = boundary("late", "a", true, &timer("Duration", "PT1H"), "b");
    let mut test = start(&by_model("", &[tasks("a b"), late, on_note(false)]), json!({"chosen": ["a"]}));
    for id in ["b", "late", "on_note", "noted", "after", "tools", "tools#innerInstance", "late_b", "unknown"]
    {
        assert_rejected(&test.activate_elements(elements(&["a", id]), true), "NOT_FOUND", &format!("'{id}'"));
    }
    assert_rejected(
        &test.activate_elements(elements(&["a"; 1_001]), false),
        "INVALID_ARGUMENT",
        "at most 1000",
    );
    for key in
        [test.instance, test.harness.instance_of("a"), test.harness.instance_of("tools#innerInstance"), 7]
    {
        let value = json!({"activateElements": elements(&["a"])});
        let records = test.harness.command("AD_HOC_SUB_PROCESS_INSTRUCTION", "ACTIVATE", key, &value);
        assert_rejected(&records, "NOT_FOUND", "element instance");
    }
    assert_eq!(test.open_jobs(), "a");
}

#[test]
fn invalid_active_elements_are_an_incident_that_can_be_resolved() {
    for (chosen, words) in
        [(json!("a"), "'ARRAY'"), (json!(["a", 1]), "'NUMBER'"), (json!(["a", "after"]), "'after'")]
    {
        let mut test = start(&by_model("", &[tasks("a")]), json!({ "chosen": chosen }));
        let (key, incident) = test.last_incident();
        assert!(incident.contains("EXTRACT_VALUE_ERROR") && incident.contains(words), "{incident}");
        assert_eq!(test.open_jobs(), "");
        assert_rejected(&test.activate_elements(elements(&["a"]), false), "INVALID_STATE", "not active");
        test.harness.set_variables(test.instance, json!({"chosen": ["a"]}), false);
        test.harness.resolve(key);
        test.complete_job("a", json!({"result": 1}));
        test.finish_with(json!([1]));
    }
}

#[test]
fn incidents_at_the_end_of_a_flow_add_its_result_once() {
    let mut test = start(&by_model("", &[tasks("a"), condition("done")]), json!({"chosen": ["a"]}));
    let tools = test.harness.instance_of("tools");
    test.complete_job("a", json!({"result": 1, "results": "no list"}));
    let (key, incident) = test.last_incident();
    assert!(incident.contains("not a list"), "{incident}");
    test.harness.set_variables(tools, json!({"results": [0]}), true);
    test.harness.resolve(key);
    let (key, incident) = test.last_incident();
    assert!(incident.contains("'BOOLEAN'"), "{incident}");
    test.harness.set_variables(tools, json!({"done": true}), true);
    test.harness.resolve(key);
    test.finish_with(json!([0, 1]));
}

#[test]
fn a_called_process_does_not_return_an_old_output_collection() {
    let call = element("callActivity", "call", r#"<zeebe:calledElement processId="q"/>"#, "");
    let called = [path("start a end"), task("a", "")];
    let mut test = MigrationTest::new(&by_model("", &[call]), &called, json!({"chosen": ["call", "call"]}));
    test.complete_job("a", json!({"result": 1}));
    test.complete_job("a", json!({"result": 2}));
    test.finish_with(json!([1, 2]));
}

#[test]
fn a_long_output_collection_grows_by_single_items_and_is_read_as_one_list() {
    let parts = by_model("", &[tasks("a"), condition("count(results) = 20")]);
    let mut test = start(&parts, json!({"chosen": vec!["a"; 30]}));
    let results: Vec<String> = (0..20).map(|number| format!("{number:01000}")).collect();
    results.iter().for_each(|result| test.complete_job("a", json!({"result": result})));
    assert_eq!(test.harness.keys_of("VARIABLE_ITEM", "UPDATED").len(), 15, "five results fill 4 KiB");
    test.finish_with(json!(results));
}

#[test]
fn the_output_collection_is_bounded() {
    let mut test =
        start(&by_model("", &[tasks("a")]), json!({"chosen": ["a", "a"], "result": "x".repeat(2 << 20)}));
    let jobs = test.harness.keys_of("JOB", "CREATED").to_vec();
    jobs.into_iter().for_each(|job| drop(test.harness.complete(job, json!({}))));
    assert!(test.last_incident().1.contains("would exceed 4194304 bytes"));
}

#[test]
fn the_number_of_inner_flows_is_bounded() {
    let parts = by_model("", &[element("userTask", "a", "<zeebe:userTask/>", "")]);
    let mut test = start(&parts, json!({"chosen": []}));
    let (key, value) =
        (test.harness.instance_of("tools"), json!({"activateElements": elements(&["a"; 1_000])}));
    for _ in 0..10 {
        test.harness.command_only("AD_HOC_SUB_PROCESS_INSTRUCTION", "ACTIVATE", key, &value);
    }
    test.harness.command_only("AD_HOC_SUB_PROCESS_INSTRUCTION", "ACTIVATE", key, &value);
    test.harness.keeps_records = false;
    test.harness.finish_request();
    let reasons: Vec<&str> =
        test.harness.answers.iter().rev().take(2).map(|answer| &*answer.reason).collect();
    assert!(reasons[0].contains("at most 10000 active") && reasons[1].is_empty(), "{reasons:?}");
}

#[test]
fn elements_are_described_with_their_parameters() {
    let inputs = [
        r#"=if fromAi(call.exact, null, "boolean") then [1][fromAi(call.at)] else "fromAi(no)" -> x"#,
        r#"={a: upper case(fromAi(schema: {enum: ["a", -1.5]}, value: call.b.c, options: {required: false}))} -> y"#,
    ];
    let extensions = mappings(&inputs, &[r#"=for i in fromAi(items, "The items") return i -> z"#])
        + r#"<zeebe:properties><zeebe:property name="kind" value="mcp"/></zeebe:properties>"#;
    let inside = format!(
        "<bpmn:documentation>Looks up</bpmn:documentation><bpmn:extensionElements>{WORKER}{extensions}\
         </bpmn:extensionElements>{}",
        for_each("=[1]", "")
    );
    let inside = [
        node("serviceTask", "a", r#"name="A""#, &inside),
        tasks("b c"),
        flows(&["b", "c"]),
        undo("u"),
        on_note(false),
    ];
    let expected = json!([
        {"elementId": "a", "elementName": "A", "documentation": "Looks up", "properties": {"kind": "mcp"}, "parameters": [
            {"name": "call.exact", "type": "boolean"},
            {"name": "call.at"},
            {"name": "call.b.c", "schema": {"enum": ["a", -1.5]}, "options": {"required": false}},
            {"name": "items", "description": "The items"},
        ]},
        {"elementId": "b", "elementName": null, "documentation": null, "properties": {}, "parameters": []},
    ]);
    assert_eq!(start(&by_worker(&inside), json!({})).local("adHocSubProcessElements"), Some(expected));
}

#[test]
fn invalid_models_are_rejected_with_the_element_and_the_cause() {
    let tool = |source: &str| by_worker(&[task("a", &mappings(&[&format!("={source} -> x")], &[]))]);
    for (parts, words) in [
        (tool(r#"fromAi("city")"#), "'value' of fromAi() must be a variable"),
        (tool("fromAi(a, b)"), "'description' of fromAi() must be a string"),
        (tool("fromAi(value: a, schema: {b: c})"), "'schema' of fromAi() must be a context"),
        (tool("fromAi(value: a, kind: 1)"), "no parameter 'kind'"),
        (by_model("", &[tasks("a"), on_note(true)]), "Element: on_note"),
        (by_model(r#"ordering="Sequential""#, &[tasks("a")]), "'Sequential' of the attribute 'ordering'"),
        (by_model(r#"triggeredByEvent="true""#, &[tasks("a")]), "attribute 'triggeredByEvent'"),
    ] {
        assert_rejected(&Harness::new().deploy_bytes(&[file("p", &parts)]), "INVALID_ARGUMENT", words);
    }
}

#[test]
fn the_worker_gets_a_new_job_after_each_flow() {
    let mut test = start(&by_worker(&[tasks("a b"), on_note(false)]), json!({}));
    assert_eq!(
        find(&test.harness.records, "JOB", "CREATED").unwrap()["value"]["jobKind"],
        "AD_HOC_SUB_PROCESS"
    );
    test.decide(&["a", "b"], false, false);
    test.complete_job("a", json!({"result": 1}));
    let stale = test.harness.activate("agent", 1)[0];
    test.complete_job("b", json!({"result": 2}));
    assert_rejected(&test.complete_with_result(stale, &[], true, false), "NOT_FOUND", "no such job");
    let job = test.harness.activate("agent", 1)[0];
    assert_rejected(&test.complete_with_result(job, &["a"], true, false), "INVALID_ARGUMENT", "cannot both");
    assert_rejected(&test.complete_with_result(job, &["noted"], false, false), "NOT_FOUND", "'noted'");
    assert_eq!(test.local("results"), Some(json!([1, 2])));
    test.harness.complete(job, json!({"results": [], "memory": 5}));
    assert_eq!(
        (test.open_jobs(), test.harness.variable(test.instance, "memory")),
        (String::new(), Some(json!(5)))
    );
    test.harness.publish("note", "k", 0, json!({}));
    test.complete_job("noted", json!({"result": 3}));
    test.decide(&[], true, false);
    test.finish_with(json!([3]));
}

#[test]
fn the_worker_cancels_or_awaits_the_remaining_flows() {
    for cancels in [true, false] {
        let mut test = start(&by_worker(&[tasks("a b c")]), json!({"result": 0}));
        test.decide(&["a", "b"], false, false);
        test.complete_job("a", json!({}));
        test.decide(&["a", "c"], false, true);
        assert_eq!(test.open_jobs(), "a c");
        test.complete_job("a", json!({}));
        test.decide(&[], true, cancels);
        assert_eq!(test.harness.complete_jobs("c"), usize::from(!cancels));
        test.finish_with(if cancels { json!([0, 0]) } else { json!([0, 0, 0]) });
    }
}

#[test]
fn a_job_without_retries_has_its_own_incident() {
    let mut test = start(&by_worker(&[tasks("a")]), json!({}));
    let job = test.harness.activate("agent", 1)[0];
    test.harness.fail(job, 0, 0);
    let (key, incident) = test.last_incident();
    assert!(incident.contains("AD_HOC_SUB_PROCESS_NO_RETRIES"), "{incident}");
    assert_rejected(&test.harness.resolve(key), "INVALID_STATE", "no retries left");
    test.activate_elements(elements(&["a"]), false);
    test.complete_job("a", json!({"result": 1}));
    assert_eq!(test.harness.keys_of("INCIDENT", "RESOLVED"), [key], "the new job replaces the failed one");
    test.decide(&[], true, false);
    test.finish_with(json!([1]));
}

#[test]
fn an_interrupting_event_sub_process_ends_it_without_the_worker() {
    let mut test = start(&by_worker(&[tasks("a"), on_note(true)]), json!({}));
    test.activate_elements(elements(&["a"]), false);
    test.harness.publish("note", "k", 0, json!({}));
    assert_eq!(test.open_jobs(), "noted");
    assert_rejected(&test.activate_elements(elements(&["a"]), false), "INVALID_STATE", "not active");
    test.complete_job("noted", json!({"result": 1}));
    test.finish_with(json!([1]));
}

#[test]
fn boundary_events_work_inside_and_outside() {
    let inside = [tasks("a b"), boundary("late", "a", true, &timer("Duration", "PT1M"), "b")];
    let mut parts = by_worker(&inside);
    parts.push(boundary("failed", "tools", true, "<bpmn:errorEventDefinition/>", "after"));
    for thrower in ["agent", "b"] {
        let mut test = start(&parts, json!({}));
        test.activate_elements(elements(&["a"]), false);
        test.harness.wait(60_000);
        assert_eq!(test.open_jobs(), "agent b");
        let job = test.harness.activate(thrower, 1)[0];
        test.harness.throw(job, "broken");
        assert_eq!(test.open_jobs(), "after");
        test.complete_job("after", json!({}));
        test.check_completed();
    }
}

#[test]
fn each_instance_of_a_multi_instance_sub_process_has_its_own_flows() {
    let repeated =
        for_each("=calls", r#"inputElement="call" outputCollection="results" outputElement="=result""#);
    let extensions =
        mappings(&["=null -> result"], &[]) + r#"<zeebe:adHoc activeElementsCollection="=[call]"/>"#;
    let mut test = start(&around("", &extensions, &[repeated, tasks("a b")]), json!({"calls": ["a", "b"]}));
    test.complete_job("b", json!({"result": 2}));
    test.complete_job("a", json!({"result": 1}));
    test.finish_with(json!([1, 2]));
}

#[test]
fn completed_flows_are_compensated_from_inside_and_outside() {
    let inside = [tasks("a b"), undo("undo_a"), undo("undo_b"), throw("revert_a", "a")];
    let mut parts = by_worker(&inside);
    // The helper for processes moves associations out of the sub-process, which does not affect them.
    parts[0] = parts[0].replace("</bpmn:adHocSubProcess>", "")
        + &compensated_by("a", "undo_a")
        + &compensated_by("b", "undo_b")
        + "</bpmn:adHocSubProcess>";
    parts[2] = throw("revert", "") + &path("start tools revert after end");
    let mut test = start(&parts, json!({"result": 0}));
    test.decide(&["a", "b"], false, false);
    test.complete_job("a", json!({}));
    test.complete_job("b", json!({}));
    test.decide(&["revert_a"], false, false);
    assert_eq!(test.open_jobs(), "undo_a");
    test.complete_job("undo_a", json!({}));
    test.decide(&[], true, false);
    assert_eq!(test.open_jobs(), "undo_b");
    test.complete_job("undo_b", json!({}));
    test.finish_with(json!([0, 0, 0]));
}

#[test]
fn modifications_and_start_instructions_create_inner_flows() {
    let mut test = start(&by_worker(&[tasks("a b c"), flows(&["a", "b"])]), json!({}));
    test.harness.cancel(test.instance);
    let value =
        json!({"bpmnProcessId": "p", "startInstructions": elements(&["a", "c"]), "variables": {"result": 0}});
    test.harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
    test.instance = test.harness.instance_of("p");
    test.complete_job("c", json!({}));
    assert_eq!(test.open_jobs(), "a agent");
    let inner = |test: &MigrationTest| test.harness.instance_of("tools#innerInstance");
    let before = inner(&test);
    assert_eq!(rejection(&test.harness.modify(test.instance, &["b"], &[test.harness.instance_of("a")])), "");
    assert_eq!(inner(&test), before, "a token that moves within its flow stays in it");
    assert_eq!(rejection(&test.harness.modify(test.instance, &["c"], &[])), "");
    assert_ne!(inner(&test), before);
    assert_rejected(
        &test.harness.modify(test.instance, &["tools#innerInstance"], &[]),
        "INVALID_ARGUMENT",
        "unsupported",
    );
    test.complete_job("b", json!({}));
    test.complete_job("c", json!({}));
    assert_eq!(test.local("adHocSubProcessElements").unwrap()[1]["elementId"], "c");
    test.decide(&[], true, false);
    test.finish_with(json!([0, 0, 0]));
}

#[test]
fn flows_migrate_with_their_sub_process() {
    let renamed: Vec<String> =
        by_worker(&[tasks("x new")]).iter().map(|part| part.replace("tools", "kit")).collect();
    let mut test = MigrationTest::new(&by_worker(&[tasks("a")]), &renamed, json!({"result": 0}));
    test.activate_elements(elements(&["a"]), false);
    assert!(
        test.migrate(&[("a", "x")])
            .contains("no mapping instruction defined for active element with id 'tools'")
    );
    assert!(test.migrate(&[("tools", "kit"), ("a", "after")]).contains("flow scope"));
    assert_eq!(test.migrate(&[("tools", "kit"), ("a", "x")]), "");
    assert_eq!(test.local("adHocSubProcessElements").unwrap()[1]["elementId"], "new");
    test.decide(&["new"], false, false);
    test.complete_job("a", json!({}));
    test.complete_job("new", json!({}));
    test.decide(&[], true, false);
    test.finish_with(json!([0, 0]));

    let mut test = MigrationTest::new(&by_worker(&[tasks("a")]), &by_model("", &[tasks("a")]), json!({}));
    assert!(test.migrate(&[("tools", "tools")]).contains("only one of them has a job worker"));
}

#[test]
fn completion_waits_for_canceling_listeners() {
    let listener = r#"<zeebe:userTask/><zeebe:taskListeners>
        <zeebe:taskListener eventType="canceling" type="notify"/></zeebe:taskListeners>"#;
    let inside =
        [tasks("a"), element("userTask", "u", listener, ""), condition("camunda.processInstance.key > 0")];
    let mut test = start(&by_model("", &inside), json!({"chosen": ["a", "u"]}));
    test.complete_job("a", json!({"result": 1}));
    assert_eq!(test.open_jobs(), "notify");
    test.complete_job("notify", json!({}));
    test.finish_with(json!([1]));
}

#[test]
fn a_suspended_instance_accepts_no_activations() {
    let mut test = start(&by_worker(&[tasks("a")]), json!({}));
    let job = test.harness.activate("agent", 1)[0];
    test.harness.command("PROCESS_INSTANCE", "SUSPEND", test.instance, &json!({}));
    assert_rejected(&test.activate_elements(elements(&["a"]), false), "INVALID_STATE", "suspended");
    assert_rejected(&test.complete_with_result(job, &["a"], false, false), "INVALID_STATE", "suspended");
    test.harness.command("PROCESS_INSTANCE", "RESUME", test.instance, &json!({}));
    test.complete_with_result(job, &["a"], false, false);
    assert_eq!(test.open_jobs(), "a");
}

/// With one command per batch, clients act between any two steps of the engine.
#[test]
fn it_ends_cleanly_however_commands_interleave() {
    let inside = |more: String| [tasks("a b"), flows(&["a", "b"]), node("task", "c", "", ""), more];
    let models = [
        by_worker(&inside(on_note(false))),
        by_worker(&inside(on_note(true))),
        by_model("", &inside(on_note(false))),
        by_model("", &inside(on_note(false) + &condition("count(results) > 2"))),
        by_model(
            r#"cancelRemainingInstances="false""#,
            &inside(on_note(false) + &condition("count(results) > 2")),
        ),
    ];
    for seed in 0..50 {
        let mut random = Random::new(seed + 1);
        let mut harness = Harness::with(EngineConfig { max_commands_in_batch: 1, ..overtaking() });
        harness.deploy_bytes(&[file("p", &models[seed as usize % models.len()])]);
        let instance = harness.create("p", json!({"chosen": ["a"]}));
        let mut test = MigrationTest { harness, instance };
        test.harness.random_draining = Some(Random::new(seed + 1_000));
        for _ in 0..30 {
            let ids = [&["a"][..], &["c"], &["a", "c"], &[]][random.below(4) as usize];
            let cancels = random.below(4) == 0;
            match random.below(6) {
                0 => drop(test.activate_elements(elements(ids), cancels)),
                1 => drop(test.harness.publish("note", "k", 0, json!({}))),
                2 => {
                    for job in test.harness.activate("agent", 1) {
                        test.complete_with_result(job, ids, ids.is_empty(), cancels);
                    }
                }
                _ => _ = test.harness.complete_jobs(["a", "b", "noted"][random.below(3) as usize]),
            }
            assert!(test.open_jobs().matches("agent").count() <= 1, "seed {seed}");
        }
        test.harness.random_draining = None;
        test.harness.drain();
        test.activate_elements(elements(&["c"; 3]), false);
        for job_type in ["a", "b", "noted"] {
            test.harness.complete_jobs(job_type);
        }
        for job in test.harness.activate("agent", 1) {
            test.complete_with_result(job, &[], true, false);
        }
        let is_flow = |it: &&Value| {
            matches!(it["value"]["elementId"].as_str(), Some("tools#innerInstance" | "on_note"))
        };
        let count = test
            .harness
            .records
            .iter()
            .filter(is_flow)
            .filter(|it| it["intent"] == "ELEMENT_COMPLETED")
            .count();
        assert_eq!(test.open_jobs(), "after", "seed {seed}");
        test.finish_with(vec![Value::Null; count].into());
    }
}
