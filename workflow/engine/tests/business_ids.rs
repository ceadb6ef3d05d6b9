//! Business ids: inheritance, late assignment, messages and uniqueness.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use tidemill_base::ids::PartitionId;
use tidemill_engine::EngineConfig;

use crate::common::bpmn::{Resource, end, flows, node, process, process_beside, start, task};
use crate::common::cluster::Cluster;
use crate::common::commands::find;
use crate::common::harness::{Harness, config};

const BUSINESS_ID: &str = "PROCESS_INSTANCE_BUSINESS_ID";
const MESSAGE: &str = r#"<bpmn:message id="m" name="m"><bpmn:extensionElements>
    <zeebe:subscription correlationKey="=&quot;key&quot;"/></bpmn:extensionElements></bpmn:message>"#;
const ON_MESSAGE: &str = r#"<bpmn:messageEventDefinition messageRef="m"/>"#;

fn two_tasks(id: &str) -> Resource {
    process(id, &[start(), task("a"), task("b"), end("end"), flows(&["start", "a", "b", "end"])])
}

fn caller(attribute: &str) -> Resource {
    let called = format!(
        r#"<bpmn:extensionElements><zeebe:calledElement processId="p" {attribute}/></bpmn:extensionElements>"#
    );
    process("caller", &[start(), node("callActivity", "call", "", &called), flows(&["start", "call"])])
}

/// A process that starts with a message or without one.
fn started_by_message() -> Resource {
    let parts = [
        start(),
        node("startEvent", "m1", "", ON_MESSAGE),
        task("a"),
        flows(&["start", "a"]),
        flows(&["m1", "a"]),
    ];
    process_beside("p", &parts, MESSAGE)
}

/// The rejection type, if the command was rejected.
fn rejection(records: &[Value]) -> Option<&str> {
    records
        .iter()
        .find(|it| it["recordType"] == "COMMAND_REJECTION")
        .and_then(|it| it["rejectionType"].as_str())
}

/// The key of the new instance, or the rejection type.
fn create(harness: &mut Harness, process: &str, id: &str) -> Result<i64, String> {
    let value = json!({"bpmnProcessId": process, "businessId": id, "variables": {"part": "x"}});
    let records = harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &value);
    let created = find(&records, "PROCESS_INSTANCE_CREATION", "CREATED");
    created
        .map(|it| it["value"]["processInstanceKey"].as_i64().unwrap())
        .ok_or_else(|| rejection(&records).unwrap().to_owned())
}

fn assign(harness: &mut Harness, instance: i64, id: &str) -> Option<String> {
    rejection(&harness.command(BUSINESS_ID, "ASSIGN", instance, &json!({"businessId": id})))
        .map(str::to_owned)
}

fn publish(harness: &mut Harness, correlation_key: &str, id: &str, time_to_live: i64) -> Vec<Value> {
    let value =
        json!({"name": "m", "correlationKey": correlation_key, "businessId": id, "timeToLive": time_to_live});
    harness.command("MESSAGE", "PUBLISH", -1, &value)
}

/// Activates the jobs of a type, and returns their business ids.
fn ids_of_jobs(harness: &mut Harness, job_type: &str) -> Vec<String> {
    let value = json!({"type": job_type, "timeout": 1_000_000, "maxJobsToActivate": 100});
    let batch = harness.poll(&value);
    let jobs = batch["jobs"].as_array().unwrap();
    jobs.iter().map(|job| job["businessId"].as_str().unwrap_or_default().to_owned()).collect()
}

fn unique() -> Harness {
    Harness::with(EngineConfig { has_unique_business_ids: true, ..config() })
}

#[test]
fn a_call_passes_on_replaces_or_drops_the_id() {
    let too_long = r#"businessId='=string join(for i in 1..257 return "x")'"#;
    for (attribute, expected) in [
        ("", Some("A")),
        (r#"businessId="007""#, Some("007")),
        (r#"businessId="""#, Some("")),
        (r#"businessId="=null""#, Some("")),
        (r#"businessId="=camunda.processInstance.businessId + part""#, Some("Ax")),
        (r#"businessId="=missing""#, None),
        (r#"businessId="=7""#, None),
        (too_long, None),
    ] {
        let mut harness = unique();
        harness.deploy_bytes(&[two_tasks("p"), caller(attribute)]);
        let before = harness.row_counts();
        let instance = create(&mut harness, "caller", "A").unwrap();
        assert_eq!(ids_of_jobs(&mut harness, "a"), Vec::from_iter(expected), "{attribute}");
        assert_eq!(
            harness.keys_of("INCIDENT", "CREATED").len(),
            usize::from(expected.is_none()),
            "{attribute}"
        );
        let root = create(&mut harness, "p", "A").expect("called instances do not count for uniqueness");
        [instance, root].into_iter().for_each(|key| drop(harness.cancel(key)));
        assert_eq!(harness.row_counts(), before, "{attribute}");
        harness.check_replay();
    }
}

#[test]
fn an_invalid_id_is_refused_at_deployment() {
    for id in ["=1 +".to_owned(), "x".repeat(257)] {
        let records = Harness::new().deploy_bytes(&[caller(&format!(r#"businessId="{id}""#))]);
        assert_eq!(rejection(&records), Some("INVALID_ARGUMENT"), "{id}");
    }
}

#[test]
fn a_late_id_reaches_only_later_jobs() {
    let mut harness = Harness::new();
    harness.deploy_bytes(&[two_tasks("p"), caller("")]);
    let instance = create(&mut harness, "p", "").unwrap();
    let element = harness.instance_of("a");
    assert_eq!(assign(&mut harness, element, "A").as_deref(), Some("NOT_FOUND"));
    assert_eq!(assign(&mut harness, instance, "").as_deref(), Some("INVALID_ARGUMENT"));
    assert_eq!(assign(&mut harness, instance, "A"), None);
    for id in ["A", "B"] {
        assert_eq!(assign(&mut harness, instance, id).as_deref(), Some("INVALID_STATE"));
    }
    assert_eq!(ids_of_jobs(&mut harness, "a"), [""]);
    harness.complete(harness.keys_of("JOB", "CREATED")[0], json!({}));
    assert_eq!(ids_of_jobs(&mut harness, "b"), ["A"]);
    create(&mut harness, "caller", "").unwrap();
    let called = harness.instance_of("p");
    assert_eq!(assign(&mut harness, called, "A").as_deref(), Some("INVALID_STATE"));
    harness.check_replay();
}

#[test]
fn an_awaited_result_has_a_late_id() {
    use tidemill_record::value::{ProcessInstanceResultValue, Value as _};
    let mut harness = Harness::new();
    harness.deploy_bytes(&[two_tasks("p")]);
    let value = json!({"bpmnProcessId": "p"});
    harness.command("PROCESS_INSTANCE_CREATION", "CREATE_WITH_AWAITING_RESULT", -1, &value);
    let (request_id, instance) = (harness.last_request(), harness.instance_of("p"));
    assert_eq!(assign(&mut harness, instance, "A"), None);
    harness.complete_jobs("a");
    harness.complete_jobs("b");
    let answer = harness.answers.iter().find(|answer| answer.request_id == request_id).unwrap();
    assert_eq!(ProcessInstanceResultValue::take(&answer.value).unwrap().business_id, "A");
}

#[test]
fn an_id_is_unique_among_the_active_instances_of_a_process() {
    let mut harness = unique();
    let deployed = harness.deploy_bytes(&[two_tasks("q")]);
    let target = find(&deployed, "PROCESS", "CREATED").unwrap()["key"].clone();
    harness.deploy_bytes(&[two_tasks("p")]);
    let first = create(&mut harness, "p", "A").unwrap();
    assert_eq!(create(&mut harness, "p", "A").unwrap_err(), "ALREADY_EXISTS");
    let other = create(&mut harness, "q", "A").unwrap();
    let plain = create(&mut harness, "p", "").unwrap();
    assert_eq!(assign(&mut harness, plain, "B").as_deref(), Some("INVALID_STATE"));
    let plan = json!({"processInstanceKey": first, "targetProcessDefinitionKey": target,
        "mappingInstructions": [{"sourceElementId": "a", "targetElementId": "a"}]});
    assert_eq!(rejection(&harness.command("PROCESS_INSTANCE_MIGRATION", "MIGRATE", first, &plan)), None);
    create(&mut harness, "p", "A").expect("the instance has left the process");
    harness.cancel(other);
    assert_eq!(create(&mut harness, "q", "A").unwrap_err(), "ALREADY_EXISTS");
    harness.cancel(first);
    create(&mut harness, "q", "A").unwrap();
    harness.check_replay();
}

#[test]
fn a_message_with_an_id_reaches_only_subscriptions_with_that_id() {
    let mut harness = Harness::new();
    let parts = [start(), node("intermediateCatchEvent", "wait", "", ON_MESSAGE), flows(&["start", "wait"])];
    harness.deploy_bytes(&[process_beside("p", &parts, MESSAGE)]);
    let instances = ["", "A", "B"].map(|id| create(&mut harness, "p", id).unwrap());
    let completed = |harness: &Harness| instances.map(|key| harness.is_completed(key));
    publish(&mut harness, "key", "C", 10_000);
    publish(&mut harness, "key", "B", 0);
    assert_eq!(completed(&harness), [false, false, true]);
    (0..2).for_each(|_| drop(publish(&mut harness, "key", "", 0)));
    assert_eq!(completed(&harness), [true; 3]);
    let later = ["A", "C"].map(|id| create(&mut harness, "p", id).unwrap());
    assert_eq!(later.map(|key| harness.is_completed(key)), [false, true], "the buffered message");
    harness.check_replay();
}

#[test]
fn a_blocked_message_starts_its_instance_when_the_id_is_free() {
    let mut harness = unique();
    harness.deploy_bytes(&[started_by_message()]);
    let before = harness.row_counts();
    let holder = create(&mut harness, "p", "A").unwrap();
    for time_to_live in [0, 1_000, 60_000] {
        publish(&mut harness, "key", "A", time_to_live);
    }
    harness.wait(2_000);
    publish(&mut harness, "key", "B", 0);
    assert_eq!(ids_of_jobs(&mut harness, "a"), ["A", "B"]);
    let second = harness.instance_of("p");
    harness.cancel(holder);
    assert!(ids_of_jobs(&mut harness, "a").is_empty(), "an instance with the correlation key is running");
    harness.cancel(second);
    assert_eq!(ids_of_jobs(&mut harness, "a"), ["A"]);
    assert_eq!(create(&mut harness, "p", "A").unwrap_err(), "ALREADY_EXISTS");
    harness.cancel(harness.instance_of("p"));
    assert!(ids_of_jobs(&mut harness, "a").is_empty(), "the other messages have expired");
    harness.wait(60_000);
    assert_eq!(harness.row_counts(), before);
    harness.check_replay();
}

/// The running instances by business id, from the records alone: partition index and key.
fn running(cluster: &Cluster) -> BTreeMap<String, BTreeSet<(usize, i64)>> {
    let mut running = BTreeMap::<_, BTreeSet<_>>::new();
    for (at, partition) in cluster.partitions.iter().enumerate() {
        let ended = partition.keys_of("PROCESS_INSTANCE", "ELEMENT_TERMINATED");
        for record in
            partition.records.iter().filter(|it| it["valueType"] == BUSINESS_ID && it["intent"] == "ASSIGNED")
        {
            let key = record["value"]["processInstanceKey"].as_i64().unwrap();
            if !ended.contains(&key) {
                running
                    .entry(record["value"]["businessId"].as_str().unwrap().to_owned())
                    .or_default()
                    .insert((at, key));
            }
        }
    }
    running
}

#[test]
fn ids_stay_unique_across_partitions_and_every_message_gets_its_turn() {
    for seed in 1..=6 {
        let mut cluster = Cluster::new(3, 1);
        let partition = |id| {
            Harness::with(EngineConfig {
                has_unique_business_ids: true,
                ..EngineConfig::new(PartitionId::of(id), 3)
            })
        };
        cluster.partitions = (1..=3).map(partition).collect();
        cluster.random = crate::common::random_numbers::Random::new(seed);
        cluster.partitions[0].deploy_bytes(&[started_by_message()]);
        cluster.deliver();
        let before: Vec<_> = cluster.partitions.iter().map(Harness::row_counts).collect();
        (cluster.lost_percent, cluster.doubled_percent, cluster.recorded) = (20, 20, Some(Vec::new()));
        let mut published = 0;
        for step in 0..200 {
            let id = ["A", "B", "C"][cluster.random.below(3) as usize];
            if step == 60 {
                cluster.lost_percent = 0;
                cluster.repeat();
            }
            match if step < 60 { cluster.random.below(4) } else { 3 } {
                0 => drop(create(cluster.of_correlation_key(id), "p", id)),
                1 | 2 => {
                    let key = format!("key{}", cluster.random.below(5));
                    publish(cluster.of_correlation_key(&key), &key, id, 3_000_000);
                    published += 1;
                }
                _ => {
                    for (at, key) in running(&cluster).remove(id).unwrap_or_default() {
                        cluster.partitions[at].cancel(key);
                    }
                }
            }
            cluster.wait(2);
            let running = running(&cluster);
            assert!(
                running.values().all(|instances| instances.len() == 1),
                "seed {seed}, step {step}: {running:?}"
            );
        }
        let started = cluster
            .partitions
            .iter()
            .map(|it| it.keys_of("MESSAGE_START_EVENT_SUBSCRIPTION", "CORRELATED").len());
        assert_eq!(started.sum::<usize>(), published, "seed {seed}");
        cluster.partitions.iter_mut().for_each(|partition| drop(partition.wait(3_000_000)));
        assert_eq!(
            cluster.partitions.iter().map(Harness::row_counts).collect::<Vec<_>>(),
            before,
            "seed {seed}"
        );
        cluster.check_replay();
    }
}
