//! Requests with an idempotency key, or with a business id that serves as one, create at most one instance.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use tidemill_engine::EngineConfig;
use tidemill_engine::limits::{IDEMPOTENCY_KEYS_EXPIRED_MAX, IDEMPOTENCY_MS, IDEMPOTENT_RESULT_BYTES_MAX};
use tidemill_engine::state::idempotency_entry;
use tidemill_record::slots::correlation_hash;
use tidemill_record::value::{ProcessInstanceCreationValue, ProcessInstanceResultValue, Value as _};
use tidemill_record::{RejectionType, ValueType, message_pack_to_json};

use crate::common::bpmn::{Resource, flows, process, start, task};
use crate::common::cold_file::ColdFile;
use crate::common::harness::{Answer, Harness};
use crate::common::random_numbers::seeds;
use crate::growth::network::Network;

fn one_task(id: &str, uses_business_id: bool) -> Resource {
    let property =
        format!(r#"<zeebe:property name="io.tidemill:idempotentBusinessId" value="{uses_business_id}"/>"#);
    let extensions = format!(
        "<bpmn:extensionElements><zeebe:properties>{property}</zeebe:properties></bpmn:extensionElements>"
    );
    process(id, &[extensions, start(), task("work"), flows(&["start", "work"])])
}

fn deployed() -> Harness {
    Harness::deployed(&[one_task("p", false), one_task("q", false), one_task("by_id", true)])
}

fn outcome(answer: &Answer) -> Result<i64, String> {
    match (answer.rejection_type, answer.value_type) {
        (RejectionType::NullVal, ValueType::ProcessInstanceCreation) => {
            Ok(ProcessInstanceCreationValue::take(&answer.value).unwrap().process_instance_key)
        }
        (RejectionType::NullVal, _) => Ok(answer.key),
        _ => Err(answer.reason.clone()),
    }
}

fn create(harness: &mut Harness, request: &Value) -> Result<i64, String> {
    harness.command("PROCESS_INSTANCE_CREATION", "CREATE", -1, request);
    outcome(harness.answers.last().unwrap())
}

fn with_key(key: &str) -> Value {
    json!({"bpmnProcessId": "p", "idempotencyKey": key})
}

#[test]
fn a_repetition_returns_the_first_instance_until_the_key_expires() {
    let mut harness = deployed();
    for request in [with_key("k"), json!({"bpmnProcessId": "by_id", "businessId": "k"})] {
        let first = create(&mut harness, &request).unwrap();
        let response = ProcessInstanceCreationValue::take(&harness.answers.last().unwrap().value).unwrap();
        let definition_key = response.process_definition_key;
        harness.complete_next("work", json!({}));
        harness.wait(IDEMPOTENCY_MS - 1);
        assert_eq!(create(&mut harness, &request), Ok(first));
        let response = ProcessInstanceCreationValue::take(&harness.answers.last().unwrap().value).unwrap();
        assert_eq!((response.process_definition_key, response.version), (definition_key, 1));
        harness.wait(1);
        assert!(create(&mut harness, &request).unwrap() > first);
        harness.complete_next("work", json!({}));
    }
    harness.wait(IDEMPOTENCY_MS + 1_000);
    assert!(
        harness.engine.state().idempotency_keys.is_empty()
            && harness.engine.state().idempotency_index.is_empty()
    );
    harness.check_replay();
}

#[test]
fn only_the_same_request_is_a_repetition() {
    let mut harness = deployed();
    let request = |changes: Value| {
        let mut request = with_key("k");
        request["variables"] = json!({"a": [1, 2], "b": {"c": null, "d": "x"}});
        request.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
        request
    };
    assert!(create(&mut harness, &request(json!({"version": 7}))).is_err(), "a rejection is not remembered");
    let first = create(&mut harness, &request(json!({})));
    assert_eq!(create(&mut harness, &request(json!({"traceparent": "t"}))), first);
    let mut reordered = Vec::new();
    tidemill_record::json_to_message_pack(r#"{"b": {"d": "x", "c": null}, "a": [1, 2]}"#, &mut reordered)
        .unwrap();
    let variables = tidemill_record::Document(&reordered);
    let value = ProcessInstanceCreationValue {
        bpmn_process_id: "p",
        idempotency_key: "k",
        variables,
        ..Default::default()
    };
    let intent = tidemill_record::ProcessInstanceCreationIntent::Create.into();
    harness.raw_command(
        ValueType::ProcessInstanceCreation,
        intent,
        -1,
        tidemill_record::frame::encoded(&value),
    );
    assert_eq!(outcome(harness.answers.last().unwrap()), first);
    for changes in [
        json!({"variables": {"a": [2, 1], "b": {"c": null, "d": "x"}}}),
        json!({"variables": {"a": [1, 2], "b": {"d": null, "c": "x"}}}),
        json!({"variables": {"a": [1, 2], "b": {"d": "x"}}}),
        json!({"variables": {"a": [1, "2"], "b": {"c": null, "d": "x"}}}),
        json!({"version": 1}),
        json!({"startedBy": "other"}),
        json!({"businessId": "b"}),
        json!({"tags": ["t"]}),
        json!({"startInstructions": [{"elementId": "work"}]}),
    ] {
        let error = create(&mut harness, &request(changes.clone())).unwrap_err();
        assert!(
            error.contains("its idempotency key was already used for a different request"),
            "{changes}: {error}"
        );
    }
    assert!(create(&mut harness, &request(json!({"bpmnProcessId": "q"}))).unwrap() > first.unwrap());
    let plain = json!({"bpmnProcessId": "p", "businessId": "b"});
    assert_ne!(create(&mut harness, &plain), create(&mut harness, &plain));
}

#[test]
fn a_repetition_awaits_or_repeats_the_result() {
    let mut harness = deployed();
    let request = |harness: &mut Harness, key: &str| {
        let value = json!({"bpmnProcessId": "p", "idempotencyKey": key, "fetchVariables": ["total"]});
        harness.command("PROCESS_INSTANCE_CREATION", "CREATE_WITH_AWAITING_RESULT", -1, &value);
        harness.last_request()
    };
    let response = |harness: &Harness, request_id: i64| {
        let answer = harness.answers.iter().find(|answer| answer.request_id == request_id).unwrap();
        let mut variables = String::new();
        message_pack_to_json(
            ProcessInstanceResultValue::take(&answer.value).unwrap().variables.0,
            &mut variables,
        );
        outcome(answer).map(|_| variables)
    };
    let [first, second] = [(); 2].map(|()| request(&mut harness, "done"));
    assert!(response(&harness, first).unwrap_err().contains("a repetition of the request awaits it now"));
    harness.complete_next("work", json!({"total": 5, "other": 1}));
    let third = request(&mut harness, "done");
    assert_eq!(
        [second, third].map(|it| response(&harness, it)),
        [(); 2].map(|()| Ok(r#"{"total":5}"#.to_owned()))
    );
    assert!(create(&mut harness, &with_key("done")).is_err());

    request(&mut harness, "canceled");
    // The new leader does not know the waiting client.
    harness.engine = harness.replayed();
    harness.cancel(harness.instance_of("p"));
    let repeated = request(&mut harness, "canceled");
    assert!(response(&harness, repeated).unwrap_err().ends_with("it was cancelled"));

    let first = request(&mut harness, "large");
    harness.complete_next("work", json!({"total": "x".repeat(IDEMPOTENT_RESULT_BYTES_MAX)}));
    let repeated = request(&mut harness, "large");
    assert!(
        response(&harness, first).is_ok()
            && response(&harness, repeated).unwrap_err().contains("which has completed")
    );

    request(&mut harness, "slow");
    harness.wait(2 * IDEMPOTENCY_MS);
    harness.complete_next("work", json!({}));
    assert_eq!(harness.keys_of("PROCESS_INSTANCE_CREATION", "CREATED").len(), 4);
    assert!(harness.engine.state().awaited_results.is_empty());
    harness.check_replay();
}

#[test]
fn spilled_keys_are_found_and_expire_in_batches_and_new_ones_read_no_disk() {
    let mut harness = Harness::with(EngineConfig { idempotency_ms: 60_000, ..EngineConfig::single() });
    harness.deploy_bytes(&[process("p", &[start()])]);
    let count = IDEMPOTENCY_KEYS_EXPIRED_MAX + 64 * 3;
    let instances: Vec<_> =
        (0..count).map(|number| create(&mut harness, &with_key(&number.to_string()))).collect();
    let mut file = ColdFile::default();
    harness.engine.release(harness.entry_index);
    file.freeze(&mut harness.engine);
    harness.cold_file = Some(file);
    let cold_count =
        |harness: &Harness| harness.engine.cold_tables().map(|(_, rows)| rows.row_count as i64).sum::<i64>();
    assert_eq!(cold_count(&harness), count);
    harness.wait(30_000);
    let late = create(&mut harness, &with_key("late"));
    assert_eq!(harness.cold_file.as_ref().unwrap().thawed_count, 0);
    assert_eq!(create(&mut harness, &with_key("700")), instances[700]);
    harness.wait(31_000);
    assert_eq!((harness.keys_of("IDEMPOTENCY_KEY", "EXPIRED").len(), cold_count(&harness)), (2, 1));
    assert_eq!(create(&mut harness, &with_key("late")), late);
    harness.check_replay();
}

#[test]
fn keys_with_the_same_index_prefix_are_told_apart() {
    let mut seen = BTreeMap::new();
    let prefix = |key: &str| idempotency_entry(tidemill_engine::state::texts_hash(&["key", "p", key]), 0);
    let mut keys = (0..).map(|number| format!("k{number}"));
    let pair = keys.find_map(|key| Some([seen.insert(prefix(&key), key.clone())?, key])).unwrap();
    let mut harness = deployed();
    let instances = pair.clone().map(|key| create(&mut harness, &with_key(&key)));
    assert_ne!(instances[0], instances[1]);
    assert_eq!(pair.map(|key| create(&mut harness, &with_key(&key))), instances);
}

/// Sends a request as a gateway does, and lets the partitions work between its redirects.
fn send(network: &mut Network, mut request: Value) -> Result<i64, String> {
    let (serving, initial_count) = (network.serving(), network.first().config.partition_count as i32);
    let mut partition = match request["idempotencyKey"].as_str() {
        Some(key) => serving[(correlation_hash(key) % initial_count).unsigned_abs() as usize],
        None => *network.random.pick(&serving).unwrap(),
    };
    for _ in 0..10 {
        network.at(partition).command("PROCESS_INSTANCE_CREATION", "CREATE", -1, &request);
        let Some(next) = network.at(partition).redirects.pop() else {
            return outcome(network.at(partition).answers.last().unwrap());
        };
        (partition, request["redirectedTo"]) = (next as u32, next.into());
        (0..network.random.below(20)).for_each(|_| _ = network.step());
    }
    panic!("{request} is redirected forever");
}

#[test]
fn a_key_with_a_business_id_survives_a_rejection_and_keeps_its_instance() {
    for number in 0..8 {
        let mut network = Network::new(number);
        network.first().deploy_bytes(&[one_task("by_id", true)]);
        network.settle();
        let request =
            |key: &str, id: &str| json!({"bpmnProcessId": "by_id", "idempotencyKey": key, "businessId": id});
        let (id, mut mistyped) = (number.to_string(), request("first", &number.to_string()));
        mistyped["startInstructions"] = json!([{"elementId": "none"}]);
        assert!(send(&mut network, mistyped).is_err());
        let instance = send(&mut network, request("first", &id)).unwrap();
        assert_eq!(send(&mut network, request("second", &id)), Ok(instance));
        for other in ["a", "b", "c"] {
            assert!(send(&mut network, request("second", other)).unwrap_err().contains("different request"));
        }
    }
}

#[test]
fn no_key_creates_two_instances_while_the_topic_grows() {
    let mut added_count = 0;
    for seed in seeds(20) {
        let mut network = Network::new(seed);
        network.first().deploy_bytes(&[one_task("p", false), one_task("by_id", true)]);
        network.settle();
        network.fault_percent = 10;
        // The request and the instance of each key.
        let mut known = BTreeMap::<String, (Value, i64)>::new();
        for round in 0..200 {
            let (number, variant) = (network.random.below(5 + round / 3), network.random.below(6) / 5);
            let (key, id) = (format!("key-{number}"), format!("id-{number}-{variant}"));
            let request = match number % 4 {
                0 => json!({"bpmnProcessId": "by_id", "businessId": key, "variables": {"v": variant}}),
                1 => json!({"bpmnProcessId": "p", "idempotencyKey": key, "businessId": id}),
                2 => json!({"bpmnProcessId": "by_id", "idempotencyKey": key, "businessId": id}),
                _ => json!({"bpmnProcessId": "p", "idempotencyKey": key, "variables": {"v": variant}}),
            };
            match (send(&mut network, request.clone()), known.get(&key)) {
                (Ok(instance), None) => drop(known.insert(key, (request, instance))),
                (Ok(instance), Some(first)) => assert_eq!(&(request, instance), first),
                (Err(error), first) => {
                    assert!(first.is_some_and(|it| it.0 != request) && error.contains("different"), "{error}")
                }
            }
            let serving = network.serving();
            let partition = *network.random.pick(&serving).unwrap();
            match network.random.below(30) {
                0 if serving.len() < 6 && !network.is_growing() => network.grow(1 + round as usize % 2),
                1 => network.fail_over(partition),
                2..6 => drop(network.at(partition).complete_jobs("work")),
                _ => network.advance(200),
            }
            (0..network.random.below(12)).for_each(|_| _ = network.step());
        }
        network.settle();
        assert_eq!(network.events("PROCESS_INSTANCE_CREATION", "CREATED").count(), known.len());
        let last_initial = i64::from(network.first().config.initial_partitions().end - 1);
        added_count +=
            known.values().filter(|(_, key)| tidemill_record::partition_of_key(*key) > last_initial).count();
        network.partitions.values().for_each(Harness::check_replay);
    }
    assert!(added_count > 0, "added partitions take their share of the keys");
}
