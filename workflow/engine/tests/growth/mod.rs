//! Topics that gain partitions while they are in use, and the deletion of topics.

mod messages;
pub mod network;

use serde_json::json;
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;
use tidemill_record::TopicStage;

use self::network::Network;
use crate::common::commands::{find, rejection};
use crate::common::harness::{Cause, Harness};
use crate::common::paths::{element, file, message, path, task};

/// Tables that must be equal on all partitions of a topic.
fn shared_tables(harness: &Harness) -> Vec<(&'static str, u64)> {
    fn digests<R: tidemill_engine::table::Registry>(state: &R) -> Vec<(&'static str, u64)> {
        let words = [
            "processes",
            "process_versions",
            "decision",
            "requirements",
            "form",
            "resource",
            "global_listeners",
        ];
        let is_shared =
            |name: &str| name == "cluster_variables" || words.iter().any(|word| name.contains(word));
        let tables = R::TABLES.iter().filter(|(_, name)| is_shared(name));
        tables.map(|(id, name)| (*name, state.store(*id).unwrap().digest().total())).collect()
    }
    digests(harness.engine.state())
}

#[test]
fn added_partitions_get_what_is_deployed_before_and_during_the_growth() {
    for seed in 1..=12 {
        let mut network = Network::new(seed);
        network.fault_percent = 15;
        for round in 0..40 {
            let padding = " ".repeat(round * 1_000);
            let mut decision = include_bytes!("../../../../tests/processes/discount.dmn").to_vec();
            decision.extend(padding.bytes());
            let resource = match network.random.below(4) {
                0 => file("p", &[path("start a"), task("a", ""), padding]),
                1 => ("discount.dmn".to_owned(), decision),
                2 => (
                    "f.form".to_owned(),
                    format!(r#"{{"id": "f", "versionTag": "t", "components": []}}{padding}"#).into(),
                ),
                _ => ("notes.txt".to_owned(), format!("notes{padding}").into()),
            };
            assert!(find(&network.first().deploy_bytes(&[resource]), "DEPLOYMENT", "CREATED").is_some());
            let intent = ["CREATE", "UPDATE", "DELETE"][network.random.below(3) as usize];
            let name = format!("v{}", network.random.below(8));
            let variable = |scope| json!({"name": name, "scope": scope, "value": round.to_string()});
            network.at(1).command("CLUSTER_VARIABLE", intent, -1, &variable("GLOBAL"));
            network.first().command("CLUSTER_VARIABLE", intent, -1, &variable("TENANT"));
            if round == 20 {
                network.first().command("CLOCK", "PIN", -1, &json!({"time": 1_800_000_000_000_i64}));
                let listener = json!({"id": "l", "type": "t", "eventTypes": ["creating"], "retries": 3});
                network.at(1).command("GLOBAL_LISTENER", "CREATE", -1, &listener);
                network.grow(2);
            }
            (0..25).for_each(|_| _ = network.step());
            network.advance(300);
        }
        network.settle();
        let expected = shared_tables(network.first());
        for partition in network.serving() {
            assert_eq!(shared_tables(network.at(partition)), expected, "seed {seed}, partition {partition}");
            assert_eq!(network.at(partition).engine.state().pinned_time_ms(), Some(1_800_000_000_000));
            network.at(partition).check_replay();
        }
    }
}

#[test]
fn a_growth_can_be_cancelled_until_slots_move() {
    let stages = [TopicStage::Creating, TopicStage::Announcing, TopicStage::Copying, TopicStage::Moving];
    let mut cancelled = std::collections::BTreeSet::new();
    for (seed, stage) in (1..=16).flat_map(|seed| stages.map(|stage| (seed, stage))) {
        let mut network = Network::new(seed);
        network.first().deploy(&["one_task.bpmn"]);
        let before = network.serving();
        network.fault_percent = 25;
        network.grow(2);
        while network.stage() < stage {
            if !network.step() {
                network.advance(500);
            }
        }
        (0..seed % 3).for_each(|_| _ = network.step());
        if network.stage() >= TopicStage::Moving {
            assert!(rejection(&network.cancel_growth()).contains("may already have instances"));
            network.settle();
            assert_eq!(network.serving().len(), before.len() + 2);
            continue;
        }
        cancelled.insert(network.stage());
        // Their clients wait for the added partitions too.
        network.first().command("SIGNAL", "BROADCAST", -1, &json!({"signalName": "s"}));
        let (first, signal) = (before[0], network.first().last_request());
        network.at(1).command(
            "CLUSTER_VARIABLE",
            "CREATE",
            -1,
            &json!({"name": "v", "scope": "GLOBAL", "value": "1"}),
        );
        assert!(find(&network.cancel_growth(), "TOPIC", "DELETED").is_some());
        let repeated = network.cancel_growth().into_iter().filter(|record| record["valueType"] == "TOPIC");
        assert_eq!(repeated.count(), 1, "a repeated command is neither applied nor rejected");
        // The next growth may start before the partitions have heard of the cancellation.
        let added_count = seed as usize % 2;
        if added_count > 0 {
            network.grow(added_count);
        }
        network.settle();
        assert!(network.at(first).answers.iter().any(|answer| answer.request_id == signal));
        let (serving, expected) = (network.serving(), shared_tables(network.first()));
        assert_eq!(serving.len(), before.len() + added_count);
        for partition in &serving {
            let harness = network.at(*partition);
            let state = harness.engine.state();
            assert_eq!(Vec::from_iter(state.partitions(&harness.config)), serving, "seed {seed}, {stage:?}");
            assert!(!state.is_growing() && shared_tables(harness) == expected, "seed {seed}, {stage:?}");
            harness.check_replay();
        }
    }
    assert_eq!(Vec::from_iter(cancelled), stages[..3]);
}

#[test]
fn a_late_announcement_does_not_revive_a_cancelled_growth() {
    let mut catalog = Harness::new();
    let mut member = Harness::with(EngineConfig::in_topic(PartitionId::of(2), PartitionId::of(2), 1));
    let mut added = Harness::with(EngineConfig::in_topic(PartitionId::of(3), PartitionId::of(2), 1));
    catalog.command(
        "TOPIC",
        "CREATE",
        -1,
        &json!({"name": "t", "partitionCount": 1, "replicationFactor": 1}),
    );
    catalog.command("TOPIC", "EXTEND", -1, &json!({"name": "t", "partitionCount": 2}));
    added.receive(&catalog.sent.pop().unwrap().1);
    catalog.receive(&added.sent.pop().unwrap().1);
    let announcement = catalog.sent.pop().unwrap().1;
    catalog.command("TOPIC", "DELETE", -1, &json!({"name": "t", "firstPartition": 3, "extends": 2}));
    member.receive(&catalog.sent.pop().unwrap().1);
    member.receive(&announcement);
    assert_eq!(Vec::from_iter(member.engine.state().partitions(&member.config)), [2]);
    member.sent.iter().for_each(|(_, record)| catalog.receive(record));
    assert!(catalog.engine.state().distributions.is_empty());
}

#[test]
fn global_listeners_reach_other_topics() {
    let mut catalog = Harness::with(EngineConfig::single());
    let topic = |name, count| json!({"name": name, "partitionCount": count, "replicationFactor": 1});
    catalog.command("TOPIC", "CREATE", -1, &topic("old", 2));
    catalog.command("GLOBAL_LISTENER", "CREATE", -1, &json!({"id": "l", "type": "t", "eventTypes": ["all"]}));
    catalog.command("TOPIC", "CREATE", -1, &topic("new", 1));
    // The topics are unavailable, and a new leader repeats the commands.
    catalog.sent.clear();
    catalog.engine = catalog.replayed();
    catalog.now_ms += 60_000;
    catalog.run(Cause::Due);
    let sent = std::mem::take(&mut catalog.sent);
    assert_eq!(Vec::from_iter(sent.iter().map(|(to, _)| *to as u32)), [2, 3, 4]);
    for (to, record) in sent {
        let mut partition =
            Harness::with(EngineConfig::in_topic(PartitionId::of(to as u32), PartitionId::of(to as u32), 1));
        partition.receive(&record);
        assert_eq!(partition.engine.state().stored_global_listeners().listeners.len(), 1);
        catalog.receive(&partition.sent.pop().unwrap().1);
    }
    assert!(catalog.engine.state().distributions.is_empty());
    catalog.check_replay();
}

#[test]
fn unsafe_changes_are_rejected_during_a_growth() {
    let mut catalog = Harness::new();
    catalog.deploy(&["one_task.bpmn"]);
    let mut extend =
        |name, count| catalog.command("TOPIC", "EXTEND", -1, &json!({"name": name, "partitionCount": count}));
    assert!(rejection(&extend("other", 3)).contains("does not exist"));
    assert!(rejection(&extend("default", 5_000)).contains("are left"));
    assert!(find(&extend("default", 3), "TOPIC", "EXTENDED").is_some());
    assert_eq!(extend("default", 3).len(), 1, "a repeated command changes nothing");
    assert!(rejection(&extend("default", 2)).contains("cannot be removed"));
    assert!(rejection(&extend("default", 4)).contains("still in progress"));
    assert!(rejection(&catalog.command("PURGE", "PURGE", -1, &json!({}))).contains("growing"));
    for first in [1, 2] {
        let records =
            catalog.command("TOPIC", "DELETE", -1, &json!({"name": "default", "firstPartition": first}));
        assert!(rejection(&records).contains("default topic"));
    }
}

#[test]
fn a_deleted_topic_frees_its_name_but_not_its_partition_ids() {
    let mut catalog = Harness::new();
    let topic = json!({"name": "t", "partitionCount": 2, "replicationFactor": 1, "tenantId": "acme"});
    catalog.command("TOPIC", "CREATE", -1, &topic);
    catalog.command("TOPIC", "EXTEND", -1, &json!({"name": "t", "partitionCount": 3}));
    catalog.command(
        "CLUSTER",
        "MOVE",
        -1,
        &json!({"change": 0, "partition": 2, "brokers": "1", "former": "0"}),
    );
    catalog.command("CLUSTER_VARIABLE", "CREATE", -1, &json!({"name": "v", "scope": "GLOBAL", "value": "1"}));
    let waiting = catalog.last_request();
    let deletion = json!({"name": "t", "firstPartition": 2});
    assert!(find(&catalog.command("TOPIC", "DELETE", -1, &deletion), "CLUSTER", "ARRIVED").is_some());
    assert!(catalog.answers.iter().any(|answer| answer.request_id == waiting));
    assert!(catalog.engine.next_due_ms().is_none() && !catalog.engine.state().is_growing());
    catalog.check_replay();
    let records = catalog.command("TOPIC", "CREATE", -1, &topic);
    assert_eq!(find(&records, "TOPIC", "CREATED").unwrap()["value"]["firstPartition"], 5);
    assert!(rejection(&catalog.command("TOPIC", "DELETE", -1, &deletion)).contains("does not exist"));
}

#[test]
fn a_message_to_a_migrated_and_canceled_instance_is_received_once_while_its_slot_moves() {
    let mut moved_count = 0;
    for seed in 1..=40 {
        let mut network = Network::new(seed);
        let catch = element("intermediateCatchEvent", "catch", "", &message("m", "=id"));
        let parts = [path("start catch idle"), catch, task("idle", "")];
        network.first().deploy_bytes(&["p", "q"].map(|id| file(id, &parts)));
        network.settle();
        let target = network.first().keys_of("PROCESS", "CREATED")[1];
        let keys = Vec::from_iter((0..12).map(|index| format!("key{index}")));
        let create = |network: &mut Network| {
            let instances =
                Vec::from_iter(keys.iter().map(|id| network.first().create("p", json!({"id": id}))));
            network.settle();
            instances
        };
        let instances = create(&mut network);
        // The commands that carry the messages are lost.
        for key in &keys {
            let value =
                json!({"name": "m", "correlationKey": key, "timeToLive": 3_600_000, "variables": {"x": 1}});
            let (partition, _) = network.send_message("MESSAGE", "PUBLISH", &value).unwrap();
            network.at(partition).drain();
            network.at(partition).sent.clear();
        }
        for instance in &instances {
            let plan = json!({
                "processInstanceKey": instance,
                "targetProcessDefinitionKey": target,
                "mappingInstructions": [{"sourceElementId": "catch", "targetElementId": "catch"}],
            });
            network.first().command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", *instance, &plan);
        }
        while network.step() {}
        network.grow(2);
        for instance in &instances {
            (0..network.random.below(20)).for_each(|_| _ = network.step());
            network.first().cancel(*instance);
        }
        network.settle();
        for (canceled, later) in instances.iter().zip(create(&mut network)) {
            let received = [*canceled, later].map(|key| {
                let records = &network.first().records;
                records
                    .iter()
                    .any(|it| it["value"]["name"] == "x" && it["value"]["processInstanceKey"] == key)
            });
            assert_ne!(received[0], received[1], "seed {seed}");
        }
        let added = network.serving().split_off(network.serving().len() - 2);
        moved_count += added
            .iter()
            .map(|id| network.at(*id).keys_of("MESSAGE_SUBSCRIPTION", "DELETED").len())
            .sum::<usize>();
    }
    assert!(moved_count > 0, "no subscription has ended on an added partition");
}
