//! A process definition with running instances drains: each partition deletes it, and its history, after its last instance.

use serde_json::json;

use crate::common::cluster::Cluster;
use crate::common::commands::{find, rejection};
use crate::common::harness::Harness;
use crate::common::paths::{element, file, path, task};

fn deploy(harness: &mut Harness, id: &str) -> i64 {
    harness.deploy_bytes(&[file(id, &[path("start a end"), task("a", "")])]);
    *harness.keys_of("PROCESS", "CREATED").last().unwrap()
}

#[test]
fn each_partition_deletes_the_history_after_its_last_instance() {
    let mut cluster = Cluster::new(3, 1);
    let [definition, target] = ["p", "q"].map(|id| deploy(&mut cluster.partitions[0], id));
    cluster.deliver();
    let [cancelled, _, migrated] = [0, 0, 1].map(|at| cluster.partitions[at].create("p", json!({})));
    let value = json!({"resourceKey": definition, "resourceType": "RESOURCE"});
    cluster.partitions[0].command("HISTORY_DELETION", "DELETE", definition, &value);
    cluster.deliver();
    assert_eq!(cluster.partitions[0].answers.last().unwrap().reason, "");
    let deleted = |cluster: &Cluster| {
        let count =
            |it: &Harness| ["PROCESS", "HISTORY_DELETION"].map(|kind| it.keys_of(kind, "DELETED").len());
        cluster.partitions.iter().map(count).collect::<Vec<_>>()
    };
    assert!(cluster.partitions.iter_mut().all(|partition| partition.create("p", json!({})) == -1));
    cluster.partitions[0].cancel(cancelled);
    assert_eq!(deleted(&cluster), [[0, 0], [0, 0], [1, 1]]);
    cluster.partitions[0].complete_jobs("a");
    assert_eq!(deleted(&cluster), [[1, 1], [0, 0], [1, 1]]);
    let plan = json!({"processInstanceKey": migrated, "targetProcessDefinitionKey": target,
        "mappingInstructions": [{"sourceElementId": "a", "targetElementId": "a"}]});
    cluster.partitions[1].command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", migrated, &plan);
    assert_eq!(deleted(&cluster), [[1, 1]; 3]);
    assert_eq!(cluster.partitions[1].complete_jobs("a"), 1);
    cluster.check_replay();
}

#[test]
fn every_use_of_a_draining_definition_says_that_it_is_draining() {
    let mut harness = Harness::new();
    let (name, xml) = file("p", &[path("start a end"), task("a", "")]);
    let tag = r#"isExecutable="true"><bpmn:extensionElements><zeebe:versionTag value="v1"/></bpmn:extensionElements>"#;
    let mut files =
        vec![(name, String::from_utf8(xml).unwrap().replace(r#"isExecutable="true">"#, tag).into_bytes())];
    let bindings = [("latest", ""), ("deployment", ""), ("versionTag", r#"versionTag="v1""#)];
    for (binding, tag) in bindings {
        let called = format!(r#"<zeebe:calledElement processId="p" bindingType="{binding}" {tag}/>"#);
        files.push(file(binding, &[path("start c end"), element("callActivity", "c", &called, "")]));
    }
    harness.deploy_bytes(&files);
    let definition = harness.keys_of("PROCESS", "CREATED")[0];
    deploy(&mut harness, "q");
    let [running, other] = ["p", "q"].map(|id| harness.create(id, json!({})));
    harness.delete(definition);
    let create = ("PROCESS_INSTANCE_CREATION", "CREATE", -1);
    let commands = [
        (create, json!({"bpmnProcessId": "p"})),
        (create, json!({"bpmnProcessId": "p", "version": 1})),
        (create, json!({"processDefinitionKey": definition})),
        (("RESOURCE_DELETION", "DELETE", definition), json!({"resourceKey": definition})),
        (("CONDITIONAL_EVALUATION", "EVALUATE", -1), json!({"processDefinitionKey": definition})),
        (
            ("PROCESS_INSTANCE_MIGRATION", "MIGRATE", other),
            json!({"processInstanceKey": other, "targetProcessDefinitionKey": definition}),
        ),
    ];
    let check = |harness: &mut Harness, rejection_type: &str, is_draining: bool| {
        for ((value_type, intent, key), value) in &commands {
            let caused = harness.command(value_type, intent, *key, value);
            assert_eq!(caused.last().unwrap()["rejectionType"], rejection_type, "{value_type} {value}");
            assert_eq!(rejection(&caused).contains("draining"), is_draining, "{}", rejection(&caused));
        }
        for (binding, _) in bindings {
            let caused = harness.command(create.0, create.1, -1, &json!({"bpmnProcessId": binding}));
            let incident = &find(&caused, "INCIDENT", "CREATED").expect("the call fails")["value"];
            assert_eq!(
                incident["errorMessage"].as_str().unwrap().contains("draining"),
                is_draining,
                "{incident}"
            );
        }
    };
    check(&mut harness, "INVALID_STATE", true);
    let unknown = harness.command(create.0, create.1, -1, &json!({"bpmnProcessId": "p", "version": 2}));
    assert_eq!(unknown.last().unwrap()["rejectionType"], "NOT_FOUND");
    harness.cancel(running);
    check(&mut harness, "NOT_FOUND", false);
}
