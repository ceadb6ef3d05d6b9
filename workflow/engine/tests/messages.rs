//! No acknowledged message is lost for a waiting process instance: neither while it receives another message nor if it
//! ends before it receives the message. This holds even if the network between partitions loses, duplicates and
//! reorders commands.

use std::collections::BTreeMap;

use crate::common::bpmn::{boundary, flows};
use crate::common::cluster::Cluster;
use crate::common::harness::Harness;
use crate::common::paths::{element, file, message, path, signal, task};
use serde_json::{Value, json};

/// A cluster in which these processes are deployed.
fn cluster(seed: u64, files: &[(String, Vec<u8>)]) -> Cluster {
    let mut cluster = Cluster::new(3, seed);
    let deployed = cluster.partitions[0].deploy_bytes(files);
    assert!(deployed.iter().all(|record| record["rejectionReason"] == ""), "{deployed:?}");
    cluster.deliver();
    cluster.wait(30);
    cluster
}

/// A task with a non-interrupting message boundary event.
fn with_boundary_event() -> (String, Vec<u8>) {
    let event = boundary("b", "a", false, &message("m", "=k"), "x");
    file("p", &[path("start a end"), task("a", ""), event, task("x", ""), path("x end2")])
}

/// The number of correlations of each message, by message key.
fn correlations(cluster: &Cluster, process: &str) -> BTreeMap<i64, usize> {
    let mut correlations = BTreeMap::new();
    for record in cluster.partitions.iter().flat_map(|partition| &partition.records) {
        let kind = (record["valueType"].as_str(), record["intent"].as_str());
        let is_correlation = kind == (Some("PROCESS_MESSAGE_SUBSCRIPTION"), Some("CORRELATED"))
            || kind == (Some("MESSAGE_START_EVENT_SUBSCRIPTION"), Some("CORRELATED"));
        if is_correlation && record["value"]["bpmnProcessId"] == process {
            *correlations.entry(record["value"]["messageKey"].as_i64().expect("a key")).or_default() += 1;
        }
    }
    correlations
}

/// Publishes a message without a time to live and returns its key.
fn publish(cluster: &mut Cluster, correlation_key: &str, number: usize) -> i64 {
    let partition = cluster.of_correlation_key(correlation_key);
    let answers = partition.answers.len();
    partition.publish("m", correlation_key, 0, json!({ "number": number }));
    let answer = &partition.answers[answers];
    assert_eq!(answer.reason, "", "it is acknowledged");
    answer.key
}

/// Checks that no rows of messages and subscriptions are left.
fn check_empty(cluster: &mut Cluster) {
    (cluster.lost_percent, cluster.doubled_percent) = (0, 0);
    cluster.wait(60);
    for partition in &cluster.partitions {
        for (table, count) in partition.row_counts() {
            let is_of_messages =
                ["messages", "messages_by_name", "message_deadlines", "message_ids", "correlated"];
            let is_of_subscriptions = table.contains("subscription") && !table.contains("start");
            let is_ours = is_of_messages.contains(&table)
                || is_of_subscriptions
                || table.starts_with("reten")
                || table.starts_with("retained");
            assert!(count == 0 || !is_ours, "{count} {table} are left");
        }
    }
    cluster.check_replay();
}

#[test]
fn a_non_interrupting_event_receives_every_message_once_in_order() {
    for (seed, lost, doubled) in [(1, 0, 0), (2, 0, 60), (3, 50, 0), (4, 40, 30), (5, 20, 50)] {
        let mut cluster = cluster(seed, &[with_boundary_event()]);
        (cluster.lost_percent, cluster.doubled_percent) = (lost, doubled);
        let instances: Vec<i64> = (0..6)
            .map(|number| cluster.partitions[number % 3].create("p", json!({"k": format!("k-{number}")})))
            .collect();
        cluster.deliver();
        cluster.wait(100);
        let mut published = Vec::new();
        for number in 0..60 {
            published.push(publish(&mut cluster, &format!("k-{}", number % 6), number));
            if number % 7 == 0 {
                cluster.deliver();
            }
        }
        cluster.deliver();
        cluster.wait(600);
        let correlations = correlations(&cluster, "p");
        assert_eq!(correlations.len(), published.len(), "seed {seed}: some were lost");
        assert!(
            correlations.values().all(|count| *count == 1),
            "seed {seed}: some came twice: {correlations:?}"
        );
        for partition in &cluster.partitions {
            let mut last = BTreeMap::new();
            for record in partition.records.iter().filter(|record| record["intent"] == "CORRELATED") {
                let (instance, message) =
                    (record["value"]["elementInstanceKey"].as_i64(), record["value"]["messageKey"].as_i64());
                if record["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION" {
                    assert!(last.insert(instance, message) < Some(message), "seed {seed}: out of order");
                }
            }
        }
        for (number, instance) in instances.into_iter().enumerate() {
            cluster.partitions[number % 3].cancel(instance);
            cluster.deliver();
        }
        check_empty(&mut cluster);
    }
}

/// Each instance receives one message and completes. Some instances are cancelled. Their messages are correlated to
/// other waiting instances.
#[test]
fn a_message_for_an_ended_instance_is_correlated_to_another_one() {
    let parts = [path("start a end"), element("intermediateCatchEvent", "a", "", &message("m", "=k"))];
    for seed in 1..=20 {
        let mut cluster = cluster(seed, &[file("p", &parts)]);
        let chance = [0, 30][seed as usize % 2];
        (cluster.lost_percent, cluster.doubled_percent) = (chance, chance);
        let instances: Vec<(usize, i64)> = (0..9)
            .map(|number| (number % 3, cluster.partitions[number % 3].create("p", json!({"k": "k"}))))
            .collect();
        cluster.deliver();
        cluster.wait(100);
        let (mut published, mut cancelled) = (Vec::new(), 0);
        for (number, (partition, instance)) in instances.iter().enumerate() {
            // There are never more messages than remaining instances.
            if cluster.random.below(3) > 0 && published.len() + cancelled < instances.len() {
                published.push(publish(&mut cluster, "k", number));
            }
            if cluster.random.below(3) == 0 && published.len() + cancelled < instances.len() {
                let partition = &mut cluster.partitions[*partition];
                let was_there = partition.engine.state().element(*instance).is_some();
                partition.cancel(*instance);
                cancelled += usize::from(was_there);
            }
            if cluster.random.below(3) == 0 {
                cluster.deliver();
            }
        }
        cluster.deliver();
        cluster.wait(600);
        let correlations = correlations(&cluster, "p");
        let lost: Vec<_> = published.iter().filter(|key| !correlations.contains_key(key)).collect();
        assert!(lost.is_empty(), "seed {seed}: {lost:?} of {published:?} were lost, {cancelled} cancelled");
        assert!(
            correlations.values().all(|count| *count == 1),
            "seed {seed}: some came twice: {correlations:?}"
        );
        for (partition, instance) in instances {
            cluster.partitions[partition].cancel(instance);
        }
        check_empty(&mut cluster);
    }
}

/// An instance that reaches the same event again receives the messages that were published while it received the
/// previous one.
#[test]
fn an_event_in_a_cycle_receives_all_messages() {
    let catch = element("intermediateCatchEvent", "a", "", &message("m", "=k"));
    let merge = element("exclusiveGateway", "g", "", "");
    let parts = [path("start g a"), catch, merge, flows(&["a", "g"])];
    let mut cluster = cluster(1, &[file("p", &parts)]);
    cluster.in_order = true;
    for (number, key) in ["k-0", "k-1", "k-2"].into_iter().enumerate() {
        let instance = cluster.partitions[0].create("p", json!({ "k": key }));
        cluster.deliver();
        let published: Vec<i64> = (0..10).map(|number| publish(&mut cluster, key, number)).collect();
        cluster.deliver();
        let correlations = correlations(&cluster, "p");
        assert!(
            published.iter().all(|key| correlations.get(key) == Some(&1)),
            "{number}: {published:?}, {correlations:?}"
        );
        cluster.partitions[0].cancel(instance);
        cluster.deliver();
    }
    check_empty(&mut cluster);
}

/// A message is correlated once to each process. A busy process does not delay the other one.
#[test]
fn a_message_is_correlated_once_to_each_process() {
    let process = |id: &str| {
        let event = boundary("b", "a", false, &message("m", "=k"), "x");
        file(id, &[path("start a end"), task("a", ""), event, task("x", ""), path("x end2")])
    };
    let mut cluster = cluster(2, &[process("p"), process("q")]);
    let at = |cluster: &mut Cluster, partition: usize, id: &str| {
        let instance = cluster.partitions[partition].create(id, json!({"k": "k-1"}));
        cluster.deliver();
        (partition, instance)
    };
    let instances = [
        at(&mut cluster, 0, "p"),
        at(&mut cluster, 1, "p"),
        at(&mut cluster, 1, "q"),
        at(&mut cluster, 2, "q"),
    ];
    let published: Vec<i64> = (0..20).map(|number| publish(&mut cluster, "k-1", number)).collect();
    cluster.deliver();
    for process in ["p", "q"] {
        let correlations = correlations(&cluster, process);
        assert!(published.iter().all(|key| correlations.get(key) == Some(&1)), "{process}: {correlations:?}");
    }
    instances
        .into_iter()
        .for_each(|(partition, instance)| drop(cluster.partitions[partition].cancel(instance)));
    cluster.deliver();
    check_empty(&mut cluster);
}

/// A message is not lost if its time to live ends while its subscription is correlating another message.
#[test]
fn a_message_that_expires_during_another_correlation_is_retained() {
    let mut cluster = cluster(1, &[with_boundary_event()]);
    for key in ["k-0", "k-1", "k-2"] {
        let instance = cluster.partitions[0].create("p", json!({ "k": key }));
        cluster.deliver();
        for time_to_live in [0, 0, 500, 500] {
            cluster.of_correlation_key(key).publish("m", key, time_to_live, json!({}));
        }
        // The acknowledgements arrive late.
        let sent: Vec<_> = cluster.partitions.iter_mut().map(|it| std::mem::take(&mut it.sent)).collect();
        cluster.partitions.iter_mut().for_each(|partition| drop(partition.wait(2_000)));
        for (partition, sent) in cluster.partitions.iter_mut().zip(sent) {
            partition.sent.extend(sent);
        }
        cluster.deliver();
        cluster.partitions[0].cancel(instance);
        cluster.deliver();
    }
    assert_eq!(correlations(&cluster, "p").len(), 12);
    check_empty(&mut cluster);
}

/// The same message can start the process and is awaited inside it. It is correlated to the waiting instance. If that
/// instance ends before, the message starts a new one.
#[test]
fn a_message_for_an_ended_instance_starts_a_new_one() {
    let start_event = |kind: &str| element("startEvent", kind, "", &message("m", "=k"));
    let event = boundary("b", "a", false, &message("m", "=k"), "x");
    let parts = [
        path("start a end"),
        flows(&["by", "a"]),
        start_event("by"),
        task("a", ""),
        event,
        task("x", ""),
        path("x end2"),
    ];
    let mut cluster = cluster(1, &[file("p", &parts)]);
    for (number, key) in ["k-0", "k-1", "k-2"].into_iter().enumerate() {
        let instance = cluster.partitions[1].create("p", json!({ "k": key }));
        cluster.deliver();
        let published: Vec<i64> = (0..3).map(|number| publish(&mut cluster, key, number)).collect();
        // The instance ends before the first message arrives.
        cluster.partitions[1].cancel(instance);
        cluster.deliver();
        let correlations = correlations(&cluster, "p");
        assert_eq!(correlations.get(&published[0]), Some(&1), "{number}: {correlations:?}");
    }
    cluster.check_replay();
}

/// The number of retained messages is limited. Further messages are rejected, so that the client can publish them again
/// later.
#[test]
fn messages_beyond_the_retention_limit_are_rejected() {
    let mut cluster = cluster(1, &[with_boundary_event()]);
    let key = (0..9).map(|number| format!("k-{number}"));
    let key =
        key.into_iter().find(|key| std::ptr::eq(cluster.of_correlation_key(key), &cluster.partitions[1]));
    let key = key.expect("one of them lives there");
    cluster.partitions[0].create("p", json!({ "k": key }));
    cluster.deliver();
    let home: &mut Harness = &mut cluster.partitions[1];
    let value = json!({"name": "m", "correlationKey": key, "timeToLive": 0, "variables": {}});
    let mut refused = None;
    for number in 0..=20_001 {
        home.command_only("MESSAGE", "PUBLISH", -1, &value);
        let answer = home.answers.pop().expect("an answer");
        if !answer.reason.is_empty() {
            refused = Some((number, answer.reason));
            break;
        }
        // The test does not need these. They would use too much memory.
        home.records.clear();
        home.log.clear();
    }
    let (number, reason) = refused.expect("there is a bound");
    assert_eq!(number, 20_001, "the first one is under way, as many as there is room for are kept");
    assert!(reason.contains("Please publish it again later"), "{reason}");
}

/// A repeated acknowledgement refers only to the message that it contains.
#[test]
fn each_correlation_has_the_variables_of_its_message() {
    let mut cluster = cluster(1, &[with_boundary_event()]);
    cluster.partitions[0].create("p", json!({"k": "k-1"}));
    cluster.deliver();
    for number in 0..5 {
        publish(&mut cluster, "k-1", number);
    }
    cluster.deliver();
    let jobs = cluster.partitions[0].activate("x", 10);
    assert_eq!(jobs.len(), 5);
    let brought = |record: &Value| record["value"]["variables"]["number"].as_i64();
    let records = cluster.partitions[0].records.iter();
    let correlated = records
        .filter(|it| it["valueType"] == "PROCESS_MESSAGE_SUBSCRIPTION" && it["intent"] == "CORRELATED");
    assert_eq!(correlated.filter_map(brought).collect::<Vec<_>>(), [0, 1, 2, 3, 4]);
}

#[test]
fn a_message_starts_no_instance_while_an_earlier_subscription_is_in_transit() {
    let by_message = element("startEvent", "first", "", &message("item", "=key")) + &path("first end1");
    let next = element("intermediateCatchEvent", "next", "", &message("item", "=key"));
    let mut cluster = Cluster::new(2, 1);
    cluster.partitions[0].deploy_bytes(&[file("p", &[path("start next end"), next, by_message])]);
    cluster.deliver();
    let report = |cluster: &mut Cluster| {
        let until_ms = cluster.partitions.iter().map(|it| it.engine.arrived_until_ms()).min();
        for partition in &mut cluster.partitions {
            partition.now_ms += 1;
            partition.engine.set_arrived_until(until_ms, partition.now_ms);
            partition.drain();
        }
    };
    report(&mut cluster);
    let instance = cluster.partitions[0].create("p", json!({"key": "a"}));
    for key in ["a", "c"] {
        let value = json!({"name": "item", "correlationKey": key, "timeToLive": 0});
        assert_eq!(cluster.partitions[1].command_only("MESSAGE", "PUBLISH", -1, &value), 0);
    }
    report(&mut cluster);
    assert!(cluster.partitions[1].answers.is_empty());
    cluster.deliver();
    report(&mut cluster);
    cluster.deliver();
    assert!(cluster.partitions[0].is_completed(instance));
    assert_eq!(cluster.partitions[1].answers.len(), 2);
    assert_eq!(cluster.partitions[1].keys_of("MESSAGE_START_EVENT_SUBSCRIPTION", "CORRELATED").len(), 1);
}

#[test]
fn a_message_that_a_suspended_instance_keeps_is_not_in_transit() {
    let next = element("intermediateCatchEvent", "next", "", &message("item", "=key"));
    let mut cluster = Cluster::new(2, 1);
    cluster.partitions[0].deploy_bytes(&[file("p", &[path("start next end"), next])]);
    cluster.deliver();
    let instance = cluster.partitions[0].create("p", json!({"key": "a"}));
    cluster.deliver();
    cluster.partitions[0].command("PROCESS_INSTANCE", "SUSPEND", instance, &json!({}));
    let value = json!({"name": "item", "correlationKey": "a", "timeToLive": 0});
    cluster.partitions[1].command("MESSAGE", "PUBLISH", -1, &value);
    assert!(cluster.partitions[1].engine.arrived_until_ms() < i64::MAX);
    cluster.deliver();
    assert!(cluster.partitions.iter().all(|it| it.engine.arrived_until_ms() == i64::MAX));
    assert!(!cluster.partitions[0].is_completed(instance));
    cluster.partitions[0].command("PROCESS_INSTANCE", "RESUME", instance, &json!({}));
    cluster.deliver();
    assert!(cluster.partitions[0].is_completed(instance));
}

/// Five notes for a task are on the other partition, and another input follows before the links deliver anything.
#[test]
fn no_later_input_overtakes_the_messages_that_wait_on_another_partition() {
    let model = [
        task("work", ""),
        boundary("note", "work", false, &message("note", "=key"), "end1"),
        boundary("close", "work", true, &message("close", "=key"), "end2"),
        boundary("recall", "work", true, &signal("recall"), "end3"),
        path("start work end") + &path("end1") + &path("end2") + &path("end3"),
    ];
    for input in ["close", "recall", "work"] {
        for situation in ["buffered", "published", "resumed"] {
            let mut cluster = Cluster::new(2, 1);
            cluster.partitions[0].deploy_bytes(&[file("p", &model)]);
            cluster.deliver();
            let publish = |cluster: &mut Cluster, name, count| {
                for _ in 0..count {
                    let value = json!({"name": name, "correlationKey": "a", "timeToLive": 60_000});
                    cluster.partitions[1].command("MESSAGE", "PUBLISH", -1, &value);
                }
                cluster.partitions.iter_mut().for_each(|it| it.now_ms += 1);
            };
            publish(&mut cluster, "note", if situation == "buffered" { 5 } else { 0 });
            let instance = cluster.partitions[0].create("p", json!({"key": "a"}));
            if situation != "buffered" {
                cluster.deliver();
            }
            if situation == "resumed" {
                cluster.partitions[0].command("PROCESS_INSTANCE", "SUSPEND", instance, &json!({}));
            }
            publish(&mut cluster, "note", if situation == "buffered" { 0 } else { 5 });
            if situation == "resumed" {
                cluster.deliver();
                cluster.partitions[0].command("PROCESS_INSTANCE", "RESUME", instance, &json!({}));
            }
            let job = cluster.partitions[0].keys_of("JOB", "CREATED")[0];
            match input {
                "close" => publish(&mut cluster, "close", 1),
                "recall" => {
                    _ = cluster.partitions[0].command(
                        "SIGNAL",
                        "BROADCAST",
                        -1,
                        &json!({"signalName": "recall"}),
                    )
                }
                // A completion does not ask for messages that have only just been published.
                _ if situation == "published" => continue,
                _ => _ = cluster.partitions[0].command_only("JOB", "COMPLETE", job, &json!({})),
            }
            cluster.deliver();
            assert!(cluster.partitions[0].is_completed(instance), "{input} {situation}");
            assert_eq!(
                correlations(&cluster, "p").len(),
                5 + usize::from(input == "close"),
                "{input} {situation}"
            );
        }
    }
}
