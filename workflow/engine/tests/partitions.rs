//! Communication between partitions over a network that loses and duplicates commands: distribution of deployments and
//! correlation of messages.

use crate::common::cluster::Cluster;
use crate::common::commands::find;
use serde_json::json;

const FILES: [&str; 4] = [
    "message_catch.bpmn",
    "message_boundary.bpmn",
    "message_cancel.bpmn",
    "message_boundary_non_interrupting.bpmn",
];

fn deployed(seed: u64, lost_percent: u64, doubled_percent: u64) -> Cluster {
    let mut cluster = Cluster::new(3, seed);
    (cluster.lost_percent, cluster.doubled_percent) = (lost_percent, doubled_percent);
    cluster.partitions[0].deploy(&FILES);
    cluster.deliver();
    cluster.wait(1_200);
    for partition in &cluster.partitions {
        assert_eq!(partition.keys_of("PROCESS", "CREATED").len(), FILES.len(), "seed {seed}");
        assert_eq!(
            partition.keys_of("PROCESS", "CREATED"),
            cluster.partitions[0].keys_of("PROCESS", "CREATED")
        );
    }
    assert_eq!(cluster.partitions[0].answers.len(), 1, "the deployment is answered once, when all have it");
    cluster
}

#[test]
fn deployments_are_distributed_to_all_partitions() {
    for seed in 1..=5 {
        let cluster = deployed(seed, 0, 0);
        let unsteady = deployed(seed, 50, 20);
        cluster.check_replay();
        unsteady.check_replay();
        let keys = unsteady.partitions[0].keys_of("COMMAND_DISTRIBUTION", "FINISHED");
        assert_eq!(keys.len(), 1);
    }
}

#[test]
fn decisions_are_distributed_to_all_partitions() {
    for (seed, lost, doubled) in [(1, 0, 0), (2, 50, 20)] {
        let mut cluster = Cluster::new(3, seed);
        (cluster.lost_percent, cluster.doubled_percent) = (lost, doubled);
        cluster.partitions[0].deploy(&["business_rule_task.bpmn", "business_rule_task.dmn"]);
        cluster.deliver();
        cluster.wait(1_200);
        for partition in &mut cluster.partitions {
            assert_eq!(partition.keys_of("DECISION_REQUIREMENTS", "CREATED").len(), 1, "seed {seed}");
            assert_eq!(partition.keys_of("DECISION", "CREATED").len(), 2, "seed {seed}");
            let variables = json!({"status": "gold", "total": 10, "amount": 5000, "which": "discount"});
            let instance = partition.create("business_rule_task", variables);
            assert!(partition.is_completed(instance), "seed {seed}");
        }
        let keys = |at: usize| cluster.partitions[at].keys_of("DECISION", "CREATED").to_vec();
        assert!(keys(0) == keys(1) && keys(0) == keys(2), "one key everywhere");
        cluster.check_replay();
    }
}

#[test]
fn messages_are_correlated_to_instances_on_other_partitions() {
    for (seed, lost, doubled) in [(1, 0, 0), (2, 0, 50), (3, 40, 0), (4, 40, 30), (5, 60, 20)] {
        let mut cluster = deployed(seed, lost, doubled);
        let empty: Vec<_> = cluster.partitions.iter().map(|partition| partition.row_counts()).collect();
        let mut instances = Vec::new();
        for number in 0..12 {
            let key = format!("o-{number}");
            let partition = number % 3;
            let process = FILES[number % 2].trim_end_matches(".bpmn");
            let instance = cluster.partitions[partition].create(process, json!({"order": key}));
            instances.push((partition, instance));
            if number % 4 == 0 {
                cluster.wait(30);
            }
            let harness = cluster.of_correlation_key(&key);
            let caused = harness.publish(process, &key, 3_600_000, json!({"amount": number}));
            assert!(find(&caused, "MESSAGE", "PUBLISHED").is_some());
            cluster.deliver();
        }
        cluster.wait(1_200);
        for (partition, instance) in &instances {
            let harness = &cluster.partitions[*partition];
            assert!(harness.is_completed(*instance), "seed {seed}: {instance} waits for ever");
            let correlated = harness.records.iter().filter(|record| {
                record["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION"
                    && record["intent"] == "CORRELATED"
                    && record["value"]["processInstanceKey"] == *instance
            });
            assert_eq!(correlated.count(), 1, "seed {seed}: a message comes once");
        }
        // Only the messages remain until their time to live ends.
        cluster.wait(3_700);
        for (partition, empty) in cluster.partitions.iter().zip(&empty) {
            assert_eq!(&partition.row_counts(), empty, "seed {seed}");
        }
        cluster.check_replay();
    }
}

/// Duplicates of commands can arrive after the original command was completely processed, or during the correlation of
/// the next message.
#[test]
fn late_duplicates_change_nothing() {
    for seed in 1..=6 {
        let mut cluster = deployed(seed, 0, 0);
        let empty: Vec<_> = cluster.partitions.iter().map(|partition| partition.row_counts()).collect();
        cluster.recorded = Some(Vec::new());
        let mut instances = Vec::new();
        for number in 0..12 {
            let key = format!("o-{}", number % 5);
            let process = FILES[[0, 1, 3][number % 3]].trim_end_matches(".bpmn");
            instances.push(cluster.partitions[number % 3].create(process, json!({"order": key})));
            cluster.deliver();
            cluster.of_correlation_key(&key).publish(process, &key, 60_000, json!({"amount": number}));
            if number % 2 == 0 {
                cluster.deliver();
            }
        }
        cluster.deliver();
        cluster.repeat();
        let mut taken = std::collections::HashSet::new();
        for record in cluster.partitions.iter().flat_map(|partition| &partition.records) {
            let value = &record["value"];
            let kind = (record["valueType"].as_str(), record["intent"].as_str());
            if kind == (Some("PROCESS_MESSAGE_SUBSCRIPTION"), Some("CORRELATED")) {
                let once = taken.insert((value["messageKey"].as_i64(), value["bpmnProcessId"].to_string()));
                assert!(once, "seed {seed}: a message is taken twice by one process: {record}");
            }
        }
        for (number, instance) in instances.into_iter().enumerate() {
            cluster.partitions[number % 3].cancel(instance);
        }
        cluster.wait(1_200);
        for (partition, empty) in cluster.partitions.iter().zip(&empty) {
            assert_eq!(&partition.row_counts(), empty, "seed {seed}");
        }
        cluster.check_replay();
    }
}

#[test]
fn a_duplicate_that_arrives_after_the_next_message_is_not_correlated() {
    let (mut cluster, process) = (deployed(1, 0, 0), "message_boundary_non_interrupting");
    cluster.recorded = Some(Vec::new());
    for key in ["a", "b", "c"] {
        cluster.partitions[0].create(process, json!({"order": key}));
        for amount in 0..5 {
            cluster.of_correlation_key(key).publish(process, key, 60_000, json!({"amount": amount}));
        }
    }
    cluster.deliver();
    cluster.repeat();
    assert_eq!(cluster.partitions[0].keys_of("PROCESS_MESSAGE_SUBSCRIPTION", "CORRELATED").len(), 15);
    cluster.check_replay();
}

#[test]
fn cancelling_an_instance_deletes_its_subscription_on_another_partition() {
    for (seed, lost, doubled) in [(1, 0, 0), (2, 50, 30)] {
        let mut cluster = deployed(seed, lost, doubled);
        let empty: Vec<_> = cluster.partitions.iter().map(|partition| partition.row_counts()).collect();
        for number in 0..9 {
            let instance = cluster.partitions[number % 3]
                .create("message_cancel", json!({"order": format!("c-{number}")}));
            if number % 2 == 0 {
                cluster.wait(60);
            }
            cluster.partitions[number % 3].cancel(instance);
            cluster.deliver();
        }
        cluster.wait(1_200);
        for (partition, empty) in cluster.partitions.iter().zip(&empty) {
            assert_eq!(&partition.row_counts(), empty, "seed {seed}");
        }
        cluster.check_replay();
    }
}

#[test]
fn a_deleted_process_is_removed_with_its_last_instance() {
    for (seed, lost, doubled) in [(1, 0, 0), (2, 50, 30)] {
        let mut cluster = deployed(seed, lost, doubled);
        let key = cluster.partitions[0].keys_of("PROCESS", "CREATED")[0];
        let instance = cluster.partitions[1].create("message_catch", json!({"order": "o-1"}));
        cluster.deliver();
        assert!(find(&cluster.partitions[0].delete(key), "PROCESS", "DELETED").is_some());
        cluster.deliver();
        cluster.wait(1_200);
        assert_eq!(cluster.partitions[0].answers.len(), 2, "answered once, when all have it, seed {seed}");
        for partition in &mut cluster.partitions {
            assert_eq!(partition.create("message_catch", json!({"order": "o-2"})), -1, "seed {seed}");
            assert_eq!(partition.keys_of("PROCESS", "DELETING").len(), 1, "seed {seed}");
        }
        let gone = |cluster: &Cluster| -> Vec<usize> {
            cluster.partitions.iter().map(|partition| partition.keys_of("PROCESS", "DELETED").len()).collect()
        };
        assert_eq!(gone(&cluster), [1, 0, 1], "an instance still runs on the second one, seed {seed}");
        cluster.partitions[1].cancel(instance);
        cluster.deliver();
        assert_eq!(gone(&cluster), [1, 1, 1], "seed {seed}");
        cluster.check_replay();
    }
}

#[test]
fn a_resource_cannot_be_deleted_during_its_distribution() {
    for files in [&["message_catch.bpmn"][..], &["business_rule_task.dmn"][..]] {
        let mut cluster = Cluster::new(3, 1);
        cluster.lost_percent = 100;
        cluster.partitions[0].deploy(files);
        cluster.deliver();
        let keys = ["PROCESS", "DECISION_REQUIREMENTS"]
            .map(|kind| cluster.partitions[0].keys_of(kind, "CREATED").to_vec());
        let key = keys.concat()[0];
        let refused = cluster.partitions[0].delete(key);
        assert!(refused.iter().any(|record| record["rejectionType"] == "INVALID_STATE"), "{refused:?}");
        cluster.lost_percent = 0;
        cluster.wait(1_200);
        assert!(find(&cluster.partitions[0].delete(key), "RESOURCE_DELETION", "DELETED").is_some());
        cluster.deliver();
        for partition in &cluster.partitions {
            assert_eq!(partition.keys_of("RESOURCE_DELETION", "DELETED").len(), 1);
        }
        cluster.check_replay();
    }
}
