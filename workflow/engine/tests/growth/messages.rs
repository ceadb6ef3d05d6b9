//! Compares message correlation during growths with a model that has no partitions: each message name and correlation key
//! is a queue, whose messages are each received once and in order.
//!
//! `SEEDS` is the last seed, and `FIRST_SEED` the first.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tidemill_record::{RejectionType, partition_of_key};

use super::network::Network;
use crate::common::bpmn::{boundary, flows};
use crate::common::commands::find;
use crate::common::paths::{element, file, message, path, task};
use crate::common::random_numbers::seeds;

const TIME_TO_LIVE_MS: i64 = 100_000_000;

/// The process, which has the name of its message, and the correlation key.
type Queue = (String, String);

#[derive(Default)]
struct Model {
    /// The keys of the acknowledged messages.
    published: BTreeMap<Queue, Vec<i64>>,
    received: BTreeMap<Queue, Vec<i64>>,
    ids: BTreeSet<(Queue, u64)>,
    /// The running instances that a message has started.
    started: BTreeMap<i64, Queue>,
    business_ids: BTreeMap<i64, String>,
    /// The number of records of each partition that were observed.
    observed: BTreeMap<u32, usize>,
    /// The partitions and ids of the requests that wait for a correlation.
    requests: Vec<(u32, i64)>,
}

fn text(value: &Value) -> String {
    value.as_str().unwrap().to_owned()
}

impl Model {
    /// Must be called after each step, so that it sees the records of all partitions in causal order.
    fn observe(&mut self, network: &Network) {
        for (id, harness) in &network.partitions {
            let from = self.observed.insert(*id, harness.records.len()).unwrap_or(0);
            for record in &harness.records[from..] {
                let (value, value_type) = (&record["value"], record["valueType"].as_str().unwrap());
                let instance = value["processInstanceKey"].as_i64().unwrap_or(-1);
                match (value_type, record["intent"].as_str().unwrap()) {
                    ("PROCESS_MESSAGE_SUBSCRIPTION" | "MESSAGE_START_EVENT_SUBSCRIPTION", "CORRELATED") => {
                        let queue = (text(&value["bpmnProcessId"]), text(&value["correlationKey"]));
                        self.received
                            .entry(queue.clone())
                            .or_default()
                            .push(value["messageKey"].as_i64().unwrap());
                        if value_type.starts_with("MESSAGE") {
                            assert!(
                                self.started.values().all(|other| *other != queue),
                                "{queue:?} runs twice"
                            );
                            self.started.insert(instance, queue);
                        }
                    }
                    ("PROCESS_INSTANCE_BUSINESS_ID", "ASSIGNED") => {
                        assert!(
                            self.business_ids.values().all(|other| value["businessId"] != **other),
                            "{record}"
                        );
                        self.business_ids.insert(instance, text(&value["businessId"]));
                    }
                    ("PROCESS_INSTANCE", "ELEMENT_COMPLETED") if record["key"] == instance => {
                        self.started.remove(&instance);
                        self.business_ids.remove(&instance);
                    }
                    ("ERROR", _) => panic!("{record}"),
                    _ => {}
                }
            }
        }
    }

    fn publish(&mut self, network: &mut Network, name: &str, key: &str, bytes: usize) {
        let (queue, id) = ((name.to_owned(), key.to_owned()), network.random.below(12));
        let mut value = json!({"name": name, "correlationKey": key, "variables": {"v": "x".repeat(bytes)}});
        // These messages are not buffered, but retained while their subscription is busy.
        let has_id = name != "instant";
        if has_id {
            (value["timeToLive"], value["messageId"]) = (TIME_TO_LIVE_MS.into(), id.to_string().into());
        }
        if name == "claims" {
            value["businessId"] = format!("b{}", id % 4).into();
        }
        let Some((_, records)) = network.send_message("MESSAGE", "PUBLISH", &value) else { return };
        let published = find(&records, "MESSAGE", "PUBLISHED").map(|record| record["key"].as_i64().unwrap());
        assert_eq!(
            published.is_some(),
            !has_id || self.ids.insert((queue.clone(), id)),
            "{queue:?}, id {id}"
        );
        self.published.entry(queue).or_default().extend(published);
    }

    /// Runs until no step is left.
    fn run(&mut self, network: &mut Network) {
        self.observe(network);
        while network.step() {
            self.observe(network);
        }
    }
}

fn deploy(network: &mut Network) {
    let on = |name| message(name, "=k");
    let repeatedly = |name| {
        file(
            name,
            &[
                path("start wait"),
                task("wait", ""),
                boundary("b", "wait", false, &on(name), "end"),
                path("end"),
            ],
        )
    };
    let starts = |name| {
        file(name, &[element("startEvent", "s", "", &on(name)), task("work", ""), flows(&["s", "work"])])
    };
    let once = file("once", &[path("start c end"), element("intermediateCatchEvent", "c", "", &on("once"))]);
    let all = [
        once,
        repeatedly("many"),
        repeatedly("instant"),
        repeatedly("awaited"),
        starts("starts"),
        starts("claims"),
    ];
    let records = network.first().deploy_bytes(&all);
    assert!(find(&records, "DEPLOYMENT", "CREATED").is_some(), "{:?}", records.last());
    network.settle();
}

fn any_partition(network: &mut Network) -> u32 {
    let serving = network.serving();
    *network.random.pick(&serving).unwrap()
}

fn create(network: &mut Network, process: &str, key: &str) -> i64 {
    let partition = any_partition(network);
    let instance = network.at(partition).create(process, json!({"k": key}));
    assert!(instance > 0, "partition {partition} has the process");
    instance
}

fn run(seed: u64) {
    let (network, model) = (&mut Network::new(seed), &mut Model::default());
    deploy(network);
    let keys: Vec<String> = (0..6).map(|number| format!("{seed}-{number}")).collect();
    let mut instances = Vec::new();
    for key in &keys {
        instances.extend(["instant", "awaited"].map(|process| create(network, process, key)));
    }
    network.settle();
    if seed.is_multiple_of(5) {
        // These slots need several chunks.
        (0..12).for_each(|number| model.publish(network, "many", &keys[number % 2], 300_000));
    }
    network.fault_percent = [0, 5, 20][seed as usize % 3];
    let (mut growths, mut receivers, mut subscribed) = (0, Vec::new(), BTreeSet::new());
    for round in 0..500 {
        let (key, partition) = (network.random.pick(&keys).unwrap(), any_partition(network));
        match network.random.below(14) {
            13 if seed % 2 == 1
                && network.deleted.len() < 4
                && network.stage() < tidemill_record::TopicStage::Moving =>
            {
                assert!(find(&network.cancel_growth(), "TOPIC", "DELETED").is_some());
                growths -= 1;
            }
            _ if round > 60 && growths < 3 && !network.is_growing() => {
                growths += 1;
                network.grow(1 + round % 3);
            }
            kind @ 0..5 => {
                model.publish(network, ["once", "many", "instant", "starts", "claims"][kind as usize], key, 1)
            }
            5 | 6 => receivers.push(create(network, "once", key)),
            7 if round % 4 == 0 && subscribed.insert(key) => instances.push(create(network, "many", key)),
            8 if round % 2 == 0 => receivers.last().into_iter().for_each(|key| cancel(network, *key)),
            9 | 10 => _ = network.at(partition).complete_jobs("work"),
            11 => {
                let value = json!({"name": "awaited", "correlationKey": key});
                if let Some((partition, _)) = network.send_message("MESSAGE_CORRELATION", "CORRELATE", &value)
                {
                    model.requests.push((partition, network.at(partition).last_request()));
                }
            }
            12 if round % 8 == 0 => {
                network.fail_over(partition);
                model.requests.retain(|(other, _)| *other != partition);
            }
            _ => {}
        }
        model.observe(network);
        for _ in 0..network.random.below(24) {
            network.step();
            model.observe(network);
        }
        network.advance(40);
    }
    // Every remaining message gets a receiver.
    network.fault_percent = 0;
    for key in &keys {
        instances.extend(subscribed.insert(key).then(|| create(network, "many", key)));
        model.observe(network);
        for _ in 0..12 {
            receivers.push(create(network, "once", key));
            model.observe(network);
        }
    }
    let mut idle_rounds = 0;
    while idle_rounds < 4 {
        idle_rounds += 1;
        network.advance(10_000);
        model.run(network);
        for partition in network.serving() {
            if network.at(partition).complete_jobs("work") > 0 {
                idle_rounds = 0;
            }
            model.run(network);
        }
    }
    check(network, model);
    instances.into_iter().chain(receivers).for_each(|instance| cancel(network, instance));
    network.advance(TIME_TO_LIVE_MS);
    network.settle();
    remove_reopened(network);
    for harness in network.partitions.values() {
        let words = [
            "messages",
            "subscription",
            "correlat",
            "started",
            "claims",
            "pending",
            "leaving",
            "message_ids",
        ];
        let mut left = harness.row_counts();
        left.retain(|(name, count)| *count > 0 && words.iter().any(|word| name.contains(word)));
        assert_eq!(left, [], "partition {}", harness.config.partition_id);
        harness.check_replay();
    }
}

/// A delayed duplicate of CREATE reopens a deleted subscription. If the DELETE that follows is lost too, the next message
/// removes the subscription.
fn remove_reopened(network: &mut Network) {
    let element = |record: &Value| record["value"]["elementInstanceKey"].as_i64().unwrap();
    let mut counts = BTreeMap::<i64, usize>::new();
    let reopened = network
        .events("MESSAGE_SUBSCRIPTION", "CREATED")
        .filter(|record| *counts.entry(element(record)).and_modify(|count| *count += 1).or_insert(1) > 1);
    for value in Vec::from_iter(reopened.map(|record| record["value"].clone())) {
        let (name, key) = (&value["messageName"], &value["correlationKey"]);
        let value = json!({"name": name, "correlationKey": key, "timeToLive": 0});
        network.send_message("MESSAGE", "PUBLISH", &value).unwrap();
        network.settle();
    }
}

fn cancel(network: &mut Network, instance: i64) {
    network.at(partition_of_key(instance) as u32).cancel(instance);
}

fn check(network: &Network, model: &Model) {
    assert!(!network.is_growing());
    for (queue, published) in &model.published {
        let mut received = model.received.get(queue).cloned().unwrap_or_default();
        // Several instances receive these messages concurrently, or a message waits for its business id.
        if ["once", "claims"].contains(&&*queue.0) {
            received.sort_unstable();
        }
        assert_eq!(received, *published, "{queue:?}");
    }
    for (partition, request) in &model.requests {
        let responses: Vec<_> =
            network.partitions[partition].answers.iter().filter(|it| it.request_id == *request).collect();
        assert_eq!(responses.len(), 1, "request {request} at partition {partition}");
        let count = model.received.values().flatten().filter(|key| **key == responses[0].key).count();
        assert_eq!(count, usize::from(responses[0].rejection_type == RejectionType::NullVal));
    }
}

#[test]
fn each_message_is_received_once_and_in_order() {
    for seed in [341].into_iter().chain(seeds(6)) {
        assert!(std::panic::catch_unwind(|| run(seed)).is_ok(), "seed {seed}");
    }
}

#[test]
fn many_subscriptions_move_in_bounded_chunks_and_spread_evenly() {
    let network = &mut Network::new(3);
    deploy(network);
    (0..1_500).for_each(|number| _ = create(network, "once", &format!("order-{number}")));
    network.settle();
    network.grow(2);
    network.settle();
    assert!(network.events("TOPIC_GROWTH", "SENT").count() >= 4);
    let serving = network.serving();
    for partition in &serving {
        let count = network.at(*partition).engine.state().message_subscriptions.len();
        assert!(count.abs_diff(1_500 / serving.len()) < 100, "{count} on partition {partition}");
    }
    for number in 0..1_500 {
        let value = json!({"name": "once", "correlationKey": format!("order-{number}")});
        network.send_message("MESSAGE", "PUBLISH", &value).unwrap();
    }
    network.settle();
    assert!(network.partitions.values().all(|harness| harness.engine.state().running.is_empty()));
}

#[test]
fn the_messages_that_are_kept_for_a_resumed_loop_move_with_their_slot() {
    for seed in seeds(40) {
        let mut network = Network::new(seed);
        let wait = element("intermediateCatchEvent", "wait", "", &message("approve", "=id"));
        network.first().deploy_bytes(&[file("p", &[wait, task("pay", ""), path("start wait pay wait")])]);
        let instances = [0, 1, 2, 3, 4, 5].map(|id| network.first().create("p", json!({"id": id})));
        network.settle();
        instances.iter().for_each(|key| _ = network.first().suspend(*key));
        for n in 0..4 {
            for id in 0..instances.len() {
                let value = json!({"name": "approve", "correlationKey": id.to_string(), "timeToLive": 0, "variables": {"n": n}});
                network.send_message("MESSAGE", "PUBLISH", &value).unwrap();
            }
            while network.step() {}
            network.advance(3_600_000);
        }
        instances.iter().for_each(|key| _ = network.first().resume(*key));
        for n in 0..4 {
            if n == seed % 4 {
                network.grow(3);
            }
            network.settle();
            let received = network
                .events("PROCESS_MESSAGE_SUBSCRIPTION", "CORRELATED")
                .skip(n as usize * instances.len());
            assert_eq!(
                Vec::from_iter(received.map(|it| it["value"]["variables"]["n"].clone())),
                [n; 6],
                "seed {seed}"
            );
            assert_eq!(network.first().complete_jobs("pay"), instances.len(), "seed {seed}");
        }
        network.partitions.values().for_each(|partition| partition.check_replay());
    }
}
