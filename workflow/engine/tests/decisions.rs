//! Deployment and evaluation of decisions, in addition to the golden scenarios.

use crate::common;
use crate::common::commands::{expect, find};
use crate::common::harness::Harness;
use serde_json::{Value, json};
use tidemill_engine::EngineConfig;
use tidemill_record::RejectionType;

fn deployed(files: &[&str]) -> Harness {
    let mut harness = Harness::new();
    harness.deploy(files);
    harness
}

fn evaluate(harness: &mut Harness, decision: &str, variables: Value) -> Vec<Value> {
    let value = json!({"decisionId": decision, "variables": variables});
    harness.command("DECISION_EVALUATION", "EVALUATE", -1, &value)
}

/// A DMN model with one decision requirements graph.
fn model(id: &str, content: &str) -> (String, Vec<u8>) {
    let text = format!(
        "<definitions xmlns=\"https://www.omg.org/spec/DMN/20191111/MODEL/\" id=\"{id}\" name=\"G\" \
         namespace=\"n\">{content}</definitions>"
    );
    (format!("{id}.dmn"), text.into_bytes())
}

fn literal(id: &str, expression: &str) -> String {
    format!(
        "<decision id=\"{id}\" name=\"{id}\"><variable name=\"{id}\"/>\
         <literalExpression><text>{expression}</text></literalExpression></decision>"
    )
}

#[test]
fn a_decision_is_deployed_and_evaluated() {
    let mut harness = Harness::new();
    let caused = harness.deploy_bytes(&[model("g", &literal("sum", "a + b"))]);
    expect(
        &caused,
        "C DEPLOYMENT CREATE
         E DECISION_REQUIREMENTS CREATED
         E DECISION CREATED
         E DEPLOYMENT CREATED",
    );
    let caused = evaluate(&mut harness, "sum", json!({"a": 2, "b": 3}));
    let value = &find(&caused, "DECISION_EVALUATION", "EVALUATED").unwrap()["value"];
    assert_eq!(value["decisionOutput"], "5");
    assert_eq!(value["evaluatedDecisions"][0]["decisionType"], "LITERAL_EXPRESSION");
    harness.check_replay();
}

/// Without a cache each definition is compiled again for each use.
#[test]
fn definitions_evicted_from_the_cache_are_compiled_again() {
    let mut harness = Harness::with(EngineConfig { compiled_bytes_max: 1, ..EngineConfig::single() });
    harness.deploy_bytes(&[model("g", &literal("one", "a + 1")), model("h", &literal("two", "a + 2"))]);
    harness.deploy(&["one_task.bpmn"]);
    for at in 0..3 {
        let instance = harness.create("one_task", json!({}));
        for (decision, output) in [("one", at + 1), ("two", at + 2)] {
            let caused = evaluate(&mut harness, decision, json!({"a": at}));
            let value = &find(&caused, "DECISION_EVALUATION", "EVALUATED").unwrap()["value"];
            assert_eq!(value["decisionOutput"], output.to_string());
        }
        let job = harness.activate("one_task", 1)[0];
        harness.complete(job, json!({}));
        assert!(harness.is_completed(instance));
    }
    harness.check_replay();
}

#[test]
fn file_extensions_are_case_insensitive() {
    let mut harness = Harness::new();
    let (_, bytes) = model("g", &literal("sum", "a + b"));
    let caused = harness.deploy_bytes(&[("G.DMN".to_owned(), bytes)]);
    assert_eq!(
        find(&caused, "DEPLOYMENT", "CREATED").unwrap()["value"]["decisionsMetadata"][0]["decisionId"],
        "sum"
    );
}

/// The record has the message of Zeebe, which does not contain the cause. The answer to the client does.
#[test]
fn the_answer_to_a_failed_deployment_has_cause_and_element() {
    let mut harness = Harness::new();
    let table = |entry: &str| {
        let table = "<decisionTable><input><inputExpression><text>x</text></inputExpression></input><output id=\"o\"/>\
                     <rule id=\"r\"><inputEntry id=\"cell\">ENTRY</inputEntry><outputEntry id=\"out\"><text>1</text>\
                     </outputEntry></rule></decisionTable>";
        format!("<decision id=\"d\" name=\"d\">{}</decision>", table.replace("ENTRY", entry))
    };
    for (entry, recorded, detail) in [
        (
            "",
            "'g.dmn': Failed to parse DMN: org.camunda.bpm.model.dmn.DmnModelException: Unable to parse model",
            "'g.dmn': - Element: cell\n    - ERROR: An input entry must have a text",
        ),
        (
            "<text>=5</text>",
            "'g.dmn': FEEL unary-tests: failed to parse expression '=5': Expected an expression, but there is a \
             '=' in front of it at 1:1",
            "'g.dmn': - Element: cell\n    - ERROR: FEEL unary-tests: failed to parse expression '=5': Expected an \
             expression, but there is a '=' in front of it at 1:1",
        ),
    ] {
        let caused = harness.deploy_bytes(&[model("g", &table(entry))]);
        let reason = caused[1]["rejectionReason"].as_str().unwrap();
        assert!(reason.ends_with(&format!("the following errors:\n{recorded}")), "{reason}");
        assert_eq!(harness.answers.last().unwrap().reason, format!("{reason}\n{detail}"));
    }
}

#[test]
fn a_failed_evaluation_is_answered_and_not_rejected() {
    let mut harness = deployed(&["decision_evaluate.dmn"]);
    let variables = json!({"status": "gold", "total": 200_000});
    let caused = evaluate(&mut harness, "decision_evaluate_price", variables);
    let value = &find(&caused, "DECISION_EVALUATION", "FAILED").unwrap()["value"];
    assert_eq!(value["failedDecisionId"], "decision_evaluate_discount");
    let answer = harness.answers.last().unwrap();
    assert_eq!(answer.rejection_type, RejectionType::NullVal);
    assert_eq!(answer.key, harness.keys_of("DECISION_EVALUATION", "FAILED")[0]);
}

#[test]
fn unknown_decisions_are_rejected() {
    let mut harness = Harness::new();
    harness.command("DECISION_EVALUATION", "EVALUATE", -1, &json!({"decisionKey": -1}));
    let answer = harness.answers.last().unwrap();
    assert_eq!(answer.rejection_type, RejectionType::InvalidArgument);
    assert_eq!(answer.reason, "Expected either a decision id or a valid decision key, but none provided");
    evaluate(&mut harness, "nothing", json!({}));
    let reason = "Expected to evaluate decision 'nothing', but no decision found for id 'nothing'";
    assert_eq!(harness.answers.last().unwrap().reason, reason);
}

#[test]
fn an_invalid_model_is_rejected_and_uses_no_key() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[model("good", &literal("good", "1")), model("bad", &literal("bad", "1 +"))]);
    let reason = &harness.answers.last().unwrap().reason;
    let expected = "Expected to deploy new resources, but encountered the following errors:\n\
                    'bad.dmn': FEEL expression: failed to parse expression '1 +'";
    assert!(reason.starts_with(expected), "{reason}");
    assert!(harness.keys_of("DECISION", "CREATED").is_empty());
    let caused = harness.deploy_bytes(&[model("good", &literal("good", "1"))]);
    let first = find(&caused, "DEPLOYMENT", "CREATED").unwrap()["key"].as_i64();
    assert_eq!(first, Some(common::commands::KEY_BASE + 1));
}

#[test]
fn a_business_knowledge_model_is_reported_without_a_key() {
    let mut harness = Harness::new();
    let content = "<decision id=\"d\" name=\"d\"><variable name=\"d\"/>\
        <knowledgeRequirement><requiredKnowledge href=\"#m\"/></knowledgeRequirement>\
        <literalExpression><text>twice(a)</text></literalExpression></decision>\
        <businessKnowledgeModel id=\"m\" name=\"twice\"><variable name=\"twice\"/><encapsulatedLogic>\
        <formalParameter name=\"n\"/><literalExpression><text>n * 2</text></literalExpression>\
        </encapsulatedLogic></businessKnowledgeModel>";
    harness.deploy_bytes(&[model("g", content)]);
    let caused = evaluate(&mut harness, "d", json!({"a": 4}));
    let value = &find(&caused, "DECISION_EVALUATION", "EVALUATED").unwrap()["value"];
    assert_eq!(value["decisionOutput"], "8");
    for decision in value["evaluatedDecisions"].as_array().unwrap() {
        assert_eq!(decision["decisionKey"] == -1, decision["decisionId"] == "m", "{decision}");
    }
}

#[test]
fn undo_restores_the_previous_version_of_a_decision() {
    let mut harness = Harness::new();
    let output = |harness: &mut Harness| {
        let caused = evaluate(harness, "d", json!({}));
        find(&caused, "DECISION_EVALUATION", "EVALUATED").unwrap()["value"]["decisionOutput"].clone()
    };
    harness.deploy_bytes(&[model("g", &literal("d", "1"))]);
    let kept = harness.log.len();
    harness.deploy_bytes(&[model("g", &literal("d", "2"))]);
    assert_eq!(output(&mut harness), "2");
    harness.undo_to(kept);
    assert_eq!(output(&mut harness), "1");
    harness.deploy_bytes(&[model("g", &literal("d", "3"))]);
    assert_eq!(output(&mut harness), "3");
    harness.check_replay();
}

#[test]
fn a_missing_decision_of_a_business_rule_task_is_an_incident() {
    let mut harness = deployed(&["business_rule_incident.bpmn"]);
    let variables = json!({"which": "business_rule_incident_price", "status": "gold", "total": 10});
    let instance = harness.create("business_rule_incident", variables);
    let incidents = harness.keys_of("INCIDENT", "CREATED").to_vec();
    assert_eq!(incidents.len(), 1);
    harness.deploy(&["business_rule_incident.dmn"]);
    let caused = harness.resolve(incidents[0]);
    assert!(find(&caused, "DECISION_EVALUATION", "EVALUATED").is_some());
    assert!(harness.is_completed(instance));
    harness.check_replay();
}

#[test]
fn a_decision_bound_by_tag_or_deployment_is_found_on_replay_too() {
    let mut harness = deployed(&["decision_by_deployment.bpmn", "decision_by_deployment_1.dmn"]);
    harness.deploy(&["decision_by_tag.bpmn", "decision_by_tag_1.dmn"]);
    harness.deploy(&["decision_by_deployment_2.dmn", "decision_by_tag_3.dmn"]);
    for process in ["decision_by_deployment", "decision_by_tag"] {
        let instance = harness.create(process, json!({"which": "price"}));
        assert!(harness.is_completed(instance), "{process}");
    }
    harness.create("decision_by_tag", json!({"which": "base"}));
    assert_eq!(harness.keys_of("INCIDENT", "CREATED").len(), 1);
    harness.check_replay();
}
