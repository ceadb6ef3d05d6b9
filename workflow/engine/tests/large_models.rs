//! The budget of a deployment grows with its size, and warnings reach its client.

use serde_json::json;
use tidemill_engine::limits::INLINE_MODEL_BYTES;
use tidemill_engine::{
    ApplyError, Arrival, Blocked, Command, Effects, Engine, EngineConfig, MemoryLimits, Processed, Reading,
};
use tidemill_feel::limits::EVALUATION_BYTES_MAX;
use tidemill_record::frame::encoded;
use tidemill_record::value::{DeploymentResource, DeploymentValue};
use tidemill_record::{DeploymentIntent, ListBuffer, RecordView, RejectionType, SliceOut, ValueType};

use crate::common::cluster::Cluster;
use crate::common::harness::{Harness, config};
use crate::common::paths::{file, path};

/// Deploys a process with this many tasks, and returns the response.
fn deploy(harness: &mut Harness, count: usize, attributes: &str) -> (RejectionType, String) {
    let tasks = (0..count).map(|at| format!("<bpmn:task id='t{at}' {attributes}/>")).collect();
    harness.deploy_bytes(&[file("p", &[path("start end"), tasks])]);
    let response = harness.answers.last().expect("a response");
    (response.rejection_type, response.reason.clone())
}

#[test]
fn a_process_with_the_maximal_number_of_elements_runs() {
    let mut harness = Harness::new();
    assert_eq!(deploy(&mut harness, 99_990, ""), (RejectionType::NullVal, String::new()));
    let instance = harness.create("p", json!({}));
    assert!(harness.is_completed(instance));
}

#[test]
fn free_memory_bounds_the_models_of_a_deployment() {
    let mut harness = Harness::new();
    harness.engine.set_memory_limits(MemoryLimits { free_bytes: 10 << 20, ..MemoryLimits::NONE });
    assert_eq!(deploy(&mut harness, 19_000, "").0, RejectionType::NullVal);
    let bytes = harness.engine.compiled_bytes();
    // Elements without expressions take less than they are charged.
    assert!((EVALUATION_BYTES_MAX / 4..EVALUATION_BYTES_MAX / 2).contains(&bytes), "{bytes}");
    let (rejection, reason) = deploy(&mut harness, 21_000, "");
    assert!(
        rejection == RejectionType::InvalidArgument && reason.ends_with("raise --memory"),
        "{reason:.300}"
    );
}

#[test]
fn the_response_has_a_limited_number_of_warnings() {
    let (rejection, warnings) = deploy(&mut Harness::new(), 30, "zeebe:colour='red'");
    let lines: Vec<&str> = warnings.lines().collect();
    assert_eq!(
        (rejection, lines.len(), lines[20]),
        (RejectionType::NullVal, 21, "Further warnings are omitted")
    );
    assert!(lines[0].starts_with(
        "'p.bpmn', element 't0': The unknown attribute 'zeebe:colour' of 'bpmn:task' is ignored"
    ));
}

/// If it waited, the deletion of its process could overtake it.
#[test]
fn a_resent_deployment_does_not_wait_for_the_compiler() {
    let mut cluster = Cluster::new(2, 1);
    cluster.partitions[0].deploy_bytes(&[file("p", &[path("start end"), " ".repeat(INLINE_MODEL_BYTES)])]);
    let (_, bytes) = cluster.partitions[0].sent[0].clone();
    let (record, _) = RecordView::read(&bytes).unwrap();
    let waits = |cluster: &mut Cluster| {
        let engine = &mut cluster.partitions[1].engine;
        engine.defer_compilation(true);
        let waits = engine.needs_parsing(&Command::from_record(&record));
        engine.defer_compilation(false);
        waits
    };
    assert!(waits(&mut cluster));
    cluster.deliver();
    assert!(!waits(&mut cluster));
}

#[test]
fn an_entry_that_needs_an_unreadable_model_is_an_error() {
    let mut harness = Harness::new();
    deploy(&mut harness, 1, "name='original'");
    harness.create("p", json!({}));
    let mut engine = Engine::new(harness.config.clone());
    let error = harness.log.iter().find_map(|entry| {
        let mut bytes = entry.bytes.clone();
        while let Some(at) = bytes.windows(8).position(|word| word == b"original") {
            bytes[at] = b'&';
        }
        engine.apply(entry.index, &bytes).err()
    });
    let Some(ApplyError::UnreadableModel(reason)) = error else { panic!("{error:?}") };
    assert!(reason.contains("version 1 of the process 'p'") && reason.contains("p.bpmn"), "{reason}");
}

#[test]
fn a_large_deployment_waits_for_earlier_steps_and_keeps_its_parsed_resources() {
    let mut harness = Harness::with(EngineConfig { max_commands_in_batch: 1, ..config() });
    harness.deploy_bytes(&[file("p", &[path("start end")])]);
    harness.command_only("PROCESS_INSTANCE_CREATION", "CREATE", -1, &json!({"bpmnProcessId": "p"}));
    let (name, bytes) = file("q", &[path("start end"), " ".repeat(INLINE_MODEL_BYTES)]);
    let mut resources = ListBuffer::default();
    resources.push(&DeploymentResource { resource_name: &name, resource: &bytes });
    let value = &encoded(&DeploymentValue { resources: resources.as_list(), ..DeploymentValue::default() });
    let (value_type, intent) = (ValueType::Deployment, DeploymentIntent::Create.into());
    let command = Command { value_type, intent, key: -1, operation_reference: -1, request_id: 99, value };
    let engine = &mut harness.engine;
    engine.defer_compilation(true);
    let arrival = Arrival {
        parsed: engine.deployment_parser(&command)().map(Into::into),
        ..Arrival::at(harness.now_ms, -1)
    };
    let (index, out) = (harness.entry_index + 1, &mut SliceOut::new(&mut []));
    let processed =
        engine.process_arrived(index, (&command, &arrival), harness.now_ms, out, &mut Effects::default());
    assert!(matches!(processed, Processed::Blocked(Blocked::Steps)), "{processed:?}");
    engine.undo_after(index - 1);
    let reading = Reading::now();
    harness.drain();
    assert!(reading.steps_since() < INLINE_MODEL_BYTES as u64 / 2, "it is not parsed again");
    assert_eq!(harness.keys_of("PROCESS", "CREATED").len(), 2);
}
