//! Cluster variables, the `camunda` context of expressions, and version tags that are expressions.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;
use tidemill_engine::limits::CLUSTER_VARIABLE_BYTES_MAX;

use crate::common::bpmn::{flows, node, process, start, task, task_with};
use crate::common::cluster::Cluster;
use crate::common::commands::find;
use crate::common::harness::Harness;
use crate::common::random_numbers::Random;

/// Returns the rejection type, or an empty text.
fn change(harness: &mut Harness, intent: &str, scope: &str, name: &str, value: &Value) -> String {
    let variable = json!({"name": name, "scope": scope, "value": value.to_string()});
    let records = harness.command("CLUSTER_VARIABLE", intent, -1, &variable);
    let rejection = records.iter().find(|it| it["recordType"] == "COMMAND_REJECTION");
    rejection.map_or("", |it| it["rejectionType"].as_str().unwrap()).to_owned()
}

/// The result of an expression in an input mapping.
fn evaluate(harness: &mut Harness, expression: &str, variables: Value) -> Value {
    let mapping = format!(
        r#"<zeebe:ioMapping><zeebe:input source='={expression}' target="result"/></zeebe:ioMapping>"#
    );
    harness
        .deploy_bytes(&[process("p", &[start(), task_with("a", &mapping, "", ""), flows(&["start", "a"])])]);
    harness.create("p", variables);
    harness.variable(harness.instance_of("a"), "result").unwrap()
}

#[test]
fn expressions_read_both_scopes_and_the_instance() {
    let mut harness = Harness::new();
    for (scope, name, value) in [
        ("GLOBAL", "shop", json!({"city": "Oslo", "limit": 5})),
        ("TENANT", "shop", json!({"city": "Bern"})),
        ("GLOBAL", "new-camunda", json!(true)),
    ] {
        assert_eq!(change(&mut harness, "CREATE", scope, name, &value), "");
    }
    for (expression, expected) in [
        ("camunda.vars.env.shop", json!({"city": "Bern"})),
        ("[camunda.vars.cluster.shop.limit, camunda.vars.tenant.shop.limit]", json!([5, null])),
        ("camunda.vars.env.`new-camunda`", json!(true)),
        (r#"get value(camunda.vars.env, "new-" + "cam" + "unda")"#, json!(true)),
        ("{c: camunda, r: c.vars.cluster.shop.city}.r", json!("Oslo")),
        ("[camunda.vars.env.other, camunda.processInstance.businessId]", json!([null, null])),
    ] {
        assert_eq!(evaluate(&mut harness, expression, json!({})), expected, "{expression}");
    }
    let key = evaluate(&mut harness, "camunda.processInstance.key", json!({}));
    assert_eq!(key, json!(harness.instance_of("p")));
    assert_eq!(evaluate(&mut harness, "camunda.vars", json!({"camunda": {"vars": 1}})), json!(1));
    harness.check_replay();
}

#[test]
fn changes_are_checked() {
    let mut harness = Harness::new();
    let large = json!("x".repeat(CLUSTER_VARIABLE_BYTES_MAX * 2 / 3));
    for (intent, name, expected) in [
        ("UPDATE", "a", "NOT_FOUND"),
        ("DELETE", "a", "NOT_FOUND"),
        ("CREATE", "a", ""),
        ("CREATE", "a", "ALREADY_EXISTS"),
        ("UPDATE", "a", ""),
        ("CREATE", "b", "INVALID_ARGUMENT"),
        ("DELETE", "a", ""),
        ("CREATE", "b", ""),
    ] {
        assert_eq!(change(&mut harness, intent, "GLOBAL", name, &large), expected, "{intent} {name}");
    }
}

#[test]
fn decisions_version_tags_and_start_events_read_the_context() {
    let mut harness = Harness::new();
    change(&mut harness, "CREATE", "GLOBAL", "tag", &json!("old"));
    for tag in ["old", "new"] {
        let graph = format!(
            r#"<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="g" name="g" namespace="n"
            xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"><decision id="d" name="d">
            <extensionElements><zeebe:versionTag value="{tag}"/></extensionElements><variable name="d"/>
            <literalExpression><text>"{tag} " + camunda.vars.env.tag</text></literalExpression></decision></definitions>"#
        );
        harness.deploy_bytes(&[("d.dmn".to_owned(), graph.into_bytes())]);
    }
    let called = r#"<bpmn:extensionElements><zeebe:calledDecision decisionId="d" resultVariable="r" bindingType="versionTag"
        versionTag="=camunda.vars.env.tag"/></bpmn:extensionElements>"#;
    let timer = "<bpmn:timerEventDefinition><bpmn:timeCycle>=camunda.vars.env.cycle</bpmn:timeCycle></bpmn:timerEventDefinition>";
    let (timed, decide) =
        (node("startEvent", "start", "", timer), node("businessRuleTask", "decide", "", called));
    let model = [process("p", &[timed, decide, task("a"), flows(&["start", "decide", "a"])])];
    assert!(find(&harness.deploy_bytes(&model), "DEPLOYMENT", "CREATED").is_none(), "the cycle is null");
    change(&mut harness, "CREATE", "GLOBAL", "cycle", &json!("R/PT1M"));
    harness.deploy_bytes(&model);
    for (tag, expected) in [("old", "old old"), ("new", "new new")] {
        change(&mut harness, "UPDATE", "GLOBAL", "tag", &json!(tag));
        harness.wait(60_000);
        assert_eq!(harness.variable(harness.instance_of("a"), "r"), Some(json!(expected)));
    }
    let records = harness.command("DECISION_EVALUATION", "EVALUATE", -1, &json!({"decisionId": "d"}));
    assert_eq!(
        find(&records, "DECISION_EVALUATION", "EVALUATED").unwrap()["value"]["decisionOutput"],
        r#""new new""#
    );
}

#[test]
fn conditional_start_events_read_the_context() {
    let mut harness = Harness::new();
    change(&mut harness, "CREATE", "GLOBAL", "limit", &json!(5));
    let condition = r#"<bpmn:conditionalEventDefinition>
        <bpmn:condition>=x > camunda.vars.env.limit</bpmn:condition></bpmn:conditionalEventDefinition>"#;
    let parts = [node("startEvent", "start", "", condition), task("a"), flows(&["start", "a"])];
    harness.deploy_bytes(&[process("p", &parts)]);
    for (x, started) in [(5, 0), (6, 1)] {
        let value = json!({"processDefinitionKey": -1, "variables": {"x": x}});
        harness.command("CONDITIONAL_EVALUATION", "EVALUATE", -1, &value);
        assert_eq!(harness.keys_of("JOB", "CREATED").len(), started, "{x}");
    }
}

/// Partitions 1 and 2 are the default topic. Partitions 3 and 4 are a topic that is created between the changes.
#[test]
fn all_partitions_agree_although_commands_are_lost_repeated_and_reordered() {
    for seed in 1..=20 {
        let mut cluster = Cluster::new(4, 1);
        cluster.partitions = [(1, 1), (2, 1), (3, 3), (4, 3)]
            .map(|(id, first)| {
                Harness::with(EngineConfig::in_topic(PartitionId::of(id), PartitionId::of(first), 2))
            })
            .into();
        (cluster.lost_percent, cluster.doubled_percent, cluster.recorded) = (30, 20, Some(Vec::new()));
        cluster.random = Random::new(seed);
        let mut expected = BTreeMap::new();
        for step in 0..40 {
            if step == 20 {
                let topic = json!({"name": "t", "partitionCount": 2, "replicationFactor": 1});
                assert!(
                    find(&cluster.partitions[0].command("TOPIC", "CREATE", -1, &topic), "TOPIC", "CREATED")
                        .is_some()
                );
            }
            let name = format!("v{}", cluster.random.below(8));
            let intent = match expected.insert(name.clone(), step) {
                None => "CREATE",
                Some(_) if cluster.random.below(2) == 0 => "UPDATE",
                Some(_) => expected.remove(&name).map_or("", |_| "DELETE"),
            };
            assert_eq!(change(&mut cluster.partitions[0], intent, "GLOBAL", &name, &json!(step)), "");
            let seconds = cluster.random.below(3) as u32;
            cluster.wait(seconds);
        }
        cluster.lost_percent = 0;
        cluster.wait(25);
        cluster.repeat();
        let graph = r#"<definitions xmlns="https://www.omg.org/spec/DMN/20191111/MODEL/" id="g" name="g" namespace="n">
            <decision id="d" name="d"><literalExpression><text>camunda.vars.env</text></literalExpression></decision>
            </definitions>"#;
        for first in [0, 2] {
            cluster.partitions[first].deploy_bytes(&[("d.dmn".to_owned(), graph.into())]);
        }
        cluster.deliver();
        for partition in &mut cluster.partitions {
            let records =
                partition.command("DECISION_EVALUATION", "EVALUATE", -1, &json!({"decisionId": "d"}));
            let output =
                find(&records, "DECISION_EVALUATION", "EVALUATED").unwrap()["value"]["decisionOutput"]
                    .as_str()
                    .unwrap();
            assert_eq!(serde_json::from_str::<Value>(output).unwrap(), json!(expected), "seed {seed}");
        }
        assert_eq!(change(&mut cluster.partitions[0], "CREATE", "GLOBAL", "last", &json!(1)), "");
        cluster.deliver();
        for partition in &cluster.partitions {
            assert!(
                partition.row_counts().contains(&("cluster_variable_changes", 1)),
                "old changes are forgotten"
            );
        }
        cluster.check_replay();
    }
}
