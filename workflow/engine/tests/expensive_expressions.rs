//! Expensive expressions in processes are rejected at deployment, evaluated or lead to an incident. The engine
//! continues to process commands in all cases.

use crate::common::bpmn::{Resource, node};
use crate::common::harness::{Cause, Harness};
use crate::common::paths::{element, file, flow_if, for_each, mappings, path, task, timer};
use serde_json::json;
use tidemill_engine::{Blocked, Effects, Processed};
use tidemill_feel::budget::Reading;
use tidemill_feel::limits::EVALUATION_STEPS_MAX;
use tidemill_record::{RejectionType, SliceOut};

/// A process with an exclusive gateway and this condition.
fn process(id: &str, condition: &str) -> (String, Vec<u8>) {
    let condition = condition.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
    let text = format!(
        "<bpmn:definitions xmlns:bpmn=\"http://www.omg.org/spec/BPMN/20100524/MODEL\" id=\"d\" \
         targetNamespace=\"n\"><bpmn:process id=\"{id}\" isExecutable=\"true\">\
         <bpmn:startEvent id=\"start\"/><bpmn:exclusiveGateway id=\"decide\" default=\"no\"/>\
         <bpmn:endEvent id=\"held\"/><bpmn:endEvent id=\"did_not\"/>\
         <bpmn:sequenceFlow id=\"in\" sourceRef=\"start\" targetRef=\"decide\"/>\
         <bpmn:sequenceFlow id=\"yes\" sourceRef=\"decide\" targetRef=\"held\">\
         <bpmn:conditionExpression>={condition}</bpmn:conditionExpression></bpmn:sequenceFlow>\
         <bpmn:sequenceFlow id=\"no\" sourceRef=\"decide\" targetRef=\"did_not\"/>\
         </bpmn:process></bpmn:definitions>"
    );
    (format!("{id}.bpmn"), text.into_bytes())
}

/// Deploys and runs the process. Returns the message of its incident, if there is one.
fn run(condition: &str) -> Option<String> {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[process("bomb", condition), process("after", "1 = 1")]);
    let instance = harness.create("bomb", json!({}));
    let incidents = harness.keys_of("INCIDENT", "CREATED").to_vec();
    assert_eq!(harness.is_completed(instance), incidents.is_empty(), "it ends or waits with an incident");
    let after = harness.create("after", json!({}));
    assert!(harness.is_completed(after), "the next instance runs");
    let key = incidents.first()?;
    let found = harness.records.iter().find(|record| record["key"] == *key).expect("its record is there");
    Some(found["value"]["errorMessage"].as_str().expect("a text").to_owned())
}

#[test]
fn deeply_nested_brackets_are_rejected_at_deployment() {
    let mut harness = Harness::new();
    let bomb = format!("{}1{}", "(".repeat(10_000), ")".repeat(10_000));
    harness.deploy_bytes(&[process("bomb", &bomb)]);
    let answer = harness.answers.last().expect("an answer");
    assert_eq!(answer.rejection_type, RejectionType::InvalidArgument);
    assert!(answer.reason.contains("nested deeper than"), "{}", answer.reason);
}

#[test]
fn long_sums_are_evaluated() {
    assert_eq!(run(&format!("0{} = 100000", "+1".repeat(100_000))), None);
}

#[test]
fn long_iterations_create_an_incident() {
    let text = run("count(for x in 1..10000000 return x) > 1").expect("an incident");
    assert!(text.contains("A list of 10000000 items is longer than"), "{text}");
}

#[test]
fn backtracking_patterns_are_evaluated() {
    assert_eq!(run("matches(\"aaaaaaaaaaaaaaaaaaaaaaaaaaaa!\", \"(a+)+$\")"), None);
    let text = run("matches(\"aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa!\", \"(?=a)(a+)+\\\\1$\")");
    let text = text.expect("the budget is used up");
    assert!(text.contains("steps"), "{text}");
}

/// Is false after about a tenth of the steps that a command may take.
const SLOW: &str = "some x in 1..100 satisfies contains(text, string(x))";

fn with_text() -> serde_json::Value {
    json!({ "text": "a".repeat(128_000) })
}

fn script(id: &str, expression: &str, inside: &str) -> String {
    element(
        "scriptTask",
        id,
        &format!(r#"<zeebe:script expression="={expression}" resultVariable="r"/>"#),
        inside,
    )
}

fn deployed(resources: &[Resource]) -> Harness {
    let mut harness = Harness::new();
    harness.deploy_bytes(resources);
    assert_eq!(harness.answers.last().expect("an answer").reason, "");
    harness
}

fn incidents(harness: &Harness) -> Vec<&str> {
    let incidents =
        harness.records.iter().filter(|it| it["valueType"] == "INCIDENT" && it["intent"] == "CREATED");
    incidents.map(|it| it["value"]["errorMessage"].as_str().expect("a text")).collect()
}

/// Processes all leftover commands, and checks that no entry evaluates `SLOW` twice. Returns the number of entries.
fn drain_in_short_entries(harness: &mut Harness, first: impl FnOnce(&mut Harness)) -> usize {
    let (mut reading, mut entries) = (Reading::now(), 1);
    first(harness);
    loop {
        assert!(reading.steps_since() < EVALUATION_STEPS_MAX / 6, "{} steps", reading.steps_since());
        if !harness.engine.has_pending() {
            return entries;
        }
        (reading, entries) = (Reading::now(), entries + 1);
        harness.run(Cause::Pending);
    }
}

#[test]
fn conditions_of_one_gateway_share_a_budget() {
    let flows: String = (0..20)
        .map(|at| node("endEvent", &format!("e{at}"), "", "") + &flow_if("g", &format!("e{at}"), SLOW))
        .collect();
    let mut harness =
        deployed(&[file("p", &[path("start g"), node("exclusiveGateway", "g", "", ""), flows])]);
    harness.create("p", with_text());
    assert!(
        matches!(incidents(&harness)[..], [text] if text.contains("of the same command")),
        "{:?}",
        incidents(&harness)
    );
    harness.check_replay();
}

#[test]
fn a_batch_yields_after_an_expensive_expression() {
    let mut harness = deployed(&[file(
        "p",
        &[path("start s end"), script("s", SLOW, &for_each("=for i in 1..12 return i", ""))],
    )]);
    let entries = drain_in_short_entries(&mut harness, |harness| {
        let value = json!({ "bpmnProcessId": "p", "variables": with_text() });
        harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
        assert!(harness.engine.next_pending(false).is_some_and(|pending| pending.is_throttled));
    });
    assert!(entries >= 12 && incidents(&harness).is_empty(), "{entries} entries");
    assert!(harness.is_completed(harness.instance_of("p")));
    harness.check_replay();
}

#[test]
fn a_sweep_yields_after_an_expensive_expression() {
    let wait = element("intermediateCatchEvent", "t", "", &timer("Duration", "PT1S"));
    let mut harness = deployed(&[file("p", &[path("start t s end"), wait, script("s", SLOW, "")])]);
    let instances: Vec<i64> = (0..5).map(|_| harness.create("p", with_text())).collect();
    harness.now_ms += 1_000;
    drain_in_short_entries(&mut harness, |harness| {
        harness.run(Cause::Due);
    });
    assert!(instances.iter().all(|instance| harness.is_completed(*instance)));
    harness.check_replay();
}

const CHEAP_STEPS: u64 = 30_000;

fn is_creation_preempted(harness: &mut Harness, value: &serde_json::Value) -> bool {
    let (value_type, intent, bytes) =
        crate::common::harness::encoded("PROCESS_INSTANCE_CREATION", "CREATE", value);
    matches!(harness.raw_command_only(value_type, intent, -1, bytes), Processed::Blocked(Blocked::Preempted))
}

#[test]
fn a_preempted_command_leaves_no_trace() {
    let resources = [file("p", &[path("start s end"), script("s", SLOW, "")])];
    let [mut preempted, mut unlimited] = [(); 2].map(|()| deployed(&resources));
    let value = json!({ "bpmnProcessId": "p", "variables": with_text() });
    preempted.engine.set_preemption(Some(CHEAP_STEPS));
    assert!(is_creation_preempted(&mut preempted, &value) && preempted.engine.entry_steps() <= CHEAP_STEPS);
    assert_eq!(preempted.answers.len(), unlimited.answers.len());
    preempted.engine.set_preemption(None);
    for harness in [&mut preempted, &mut unlimited] {
        harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
    }
    assert!(preempted.records == unlimited.records);
    assert_eq!(preempted.engine.digest(), unlimited.engine.digest());
}

#[test]
fn a_command_with_large_records_is_preempted() {
    let mut harness = deployed(&[file("p", &[path("start end")])]);
    harness.engine.set_preemption(Some(CHEAP_STEPS));
    for (bytes, is_preempted) in [(10_000, false), (300_000, true)] {
        let value = json!({ "bpmnProcessId": "p", "variables": { "text": "a".repeat(bytes) } });
        assert_eq!(is_creation_preempted(&mut harness, &value), is_preempted);
    }
}

#[test]
fn any_number_of_preempted_instances_let_others_pass() {
    let wait = element("intermediateCatchEvent", "t", "", &timer("Duration", "PT1S"));
    let mut harness = deployed(&[
        file("p", &[path("start t s end"), wait, script("s", SLOW, "")]),
        file("long", &[path("start s end"), script("s", "1", &for_each("=for i in 1..200 return i", ""))]),
    ]);
    let slow: Vec<i64> = (0..70).map(|_| harness.create("p", with_text())).collect();
    harness.engine.set_preemption(Some(CHEAP_STEPS));
    harness.now_ms += 1_000;
    let run_unthrottled = |harness: &mut Harness| {
        while let Some(pending) = harness.engine.next_pending(true) {
            let (index, mut buffer) = (harness.entry_index + 1, vec![0; 1 << 20]);
            let (mut out, mut effects) = (SliceOut::new(&mut buffer), Effects::default());
            if harness
                .engine
                .process_pending(index, pending, harness.now_ms, &mut out, &mut effects)
                .record_count()
                > 0
            {
                harness.entry_index = index;
            }
        }
    };
    while harness.engine.next_due_ms().is_some() {
        harness.run(Cause::Due);
        run_unthrottled(&mut harness);
    }
    harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &json!({ "bpmnProcessId": "long" }));
    let (long, is_running) =
        (harness.instance_of("long"), |harness: &Harness, key| harness.engine.state().element(key).is_some());
    assert!(is_running(&harness, long));
    run_unthrottled(&mut harness);
    assert!(!is_running(&harness, long) && slow.iter().all(|key| is_running(&harness, *key)));
    harness.engine.set_preemption(None);
    harness.drain();
    assert!(slow.iter().all(|key| !is_running(&harness, *key)));
}

#[test]
fn large_results_of_mappings_create_an_incident() {
    let copies: Vec<String> = (0..1_000).map(|at| format!("=text -> copy{at}")).collect();
    let deep = vec![format!("=1 -> {}a", "a.".repeat(100_000))];
    for (inputs, expected) in [(copies, "MiB of memory"), (deep, "more than 200 parts")] {
        let inputs: Vec<&str> = inputs.iter().map(String::as_str).collect();
        let mut harness = deployed(&[file("p", &[path("start a end"), task("a", &mappings(&inputs, &[]))])]);
        harness.create("p", with_text());
        assert!(
            matches!(incidents(&harness)[..], [text] if text.contains(expected)),
            "{:?}",
            incidents(&harness)
        );
    }
}

fn decisions(content: &str) -> Resource {
    let root =
        "<definitions xmlns='https://www.omg.org/spec/DMN/20191111/MODEL/' id='g' name='g' namespace='n'>";
    ("g.dmn".to_owned(), format!("{root}{content}</definitions>").into_bytes())
}

/// A table with the hit policy COLLECT and equal rules.
fn table(rules: usize, input: &str, entry: &str, output: &str) -> Resource {
    let rule = format!(
        "<rule><inputEntry><text>{entry}</text></inputEntry><outputEntry><text>{output}</text></outputEntry></rule>"
    );
    decisions(&format!(
        "<decision id='d' name='d'><decisionTable hitPolicy='COLLECT' aggregation='COUNT'><input><inputExpression>\
         <text>{input}</text></inputExpression></input><output name='o'/>{}</decisionTable></decision>",
        rule.repeat(rules)
    ))
}

#[test]
fn rules_and_the_audit_of_a_decision_share_a_budget() {
    let called = r#"<zeebe:calledDecision decisionId="d" resultVariable="r"/>"#;
    let caller = file("p", &[path("start b end"), element("businessRuleTask", "b", called, "")]);
    for (table, expected) in [
        (table(20, "1", "-", SLOW), Some("steps")),
        (table(1_000, "1", "-", "text"), Some("MiB of memory")),
        (table(20_000, "0", "[1..5]", "\"a\""), None),
    ] {
        let mut harness = deployed(&[caller.clone(), table]);
        let instance = harness.create("p", with_text());
        assert_eq!(harness.is_completed(instance), expected.is_none());
        assert!(incidents(&harness).iter().all(|text| text.contains(expected.unwrap_or_default())));
    }
}

#[test]
fn deployments_that_are_expensive_to_validate_are_rejected() {
    let slow_timer = timer("Duration", r#"=if some x in 1..500000 satisfies false then "PT1S" else "PT2S""#);
    let starts: String =
        (0..50).map(|at| element("startEvent", &format!("s{at}"), "", &slow_timer)).collect();
    let names: String = (0..20_000).map(|at| format!("v{at}+")).collect();
    let message = format!(
        r#"<bpmn:message id="m" name="{}"><bpmn:extensionElements>
        <zeebe:subscription correlationKey="=k"/></bpmn:extensionElements></bpmn:message>"#,
        "n".repeat(500_000)
    );
    let throws: String =
        (0..2_000).map(|at| node("sendTask", &format!("t{at}"), r#"messageRef="m""#, "")).collect();
    let receivers = throws.replace("sendTask", "receiveTask");
    let shared_name = crate::common::bpmn::process_beside("p", &[path("start end"), receivers], &message);
    for resource in [file("p", &[starts]), table(1, &format!("{names}1"), "-", "1"), shared_name] {
        let mut harness = Harness::new();
        harness.deploy_bytes(&[resource]);
        let answer = harness.answers.last().expect("an answer");
        assert_eq!(answer.rejection_type, RejectionType::InvalidArgument);
        assert!(answer.reason.contains("too complex"), "{:.300}", answer.reason);
    }
}

#[test]
fn large_ordinary_models_are_deployed() {
    let ids: Vec<String> = (0..5_000).map(|at| format!("t{at}")).collect();
    let tasks: String = ids
        .iter()
        .map(|id| task(id, &mappings(&["=order.total * 2 -> total"], &["=result -> last"])))
        .collect();
    deployed(&[file("p", &[path(&format!("start {} end", ids.join(" "))), tasks])]);
}
