//! Topic routing and isolation.

use crate::ErrorCode;
use tidemill_core::ids::PartitionId;
use tidemill_core::ring::Consumer;
use tidemill_record::compose_key;
use tidemill_record::frame::{AnswerFrame, CommandFrame, FrameKind, StreamOpenFrame, encoded};
use tidemill_record::value::{MessageValue, ProcessInstanceCreationValue, Value};

use super::tests::{outcome, requests};
use super::*;
use crate::commands::{
    CancelProcessInstance, Command, CreateProcessInstance, DeployResource, PublishMessage,
};
use crate::tenant::Tenants;
use crate::{CallOptions, RequestContext};
use tidemill_cluster::{Policy, Topic};

/// Two shards with partitions 1 and 2 of the default topic, 3 to 5 of `orders`, and 6 of tenant `acme`.
fn world() -> (PendingRequests, Vec<Consumer>) {
    let (requests, ends) = requests(&[&[1], &[2]]);
    let topic = |name: &str, first_partition, shards: &[u16], tenant: &str| Topic {
        added: Vec::new(),
        extends: Default::default(),
        stage: tidemill_record::TopicStage::Active,
        name: name.to_owned(),
        first_partition,
        partition_count: shards.len() as u32,
        replication_factor: 1,
        tenant: tenant.to_owned(),
        placement: None,
        shards: shards.to_vec(),
    };
    // The default topic of these tests has three partitions.
    assert!(requests.config.topics.put(topic("orders", 4, &[1, 0, 1], "")));
    assert!(requests.config.topics.put(topic("of-acme", 7, &[0], "acme")));
    (requests, ends)
}

fn options(topic: &str) -> RequestContext {
    let options = CallOptions { topic: Some(topic.to_owned()), ..CallOptions::default() };
    RequestContext { options, ..RequestContext::unrestricted() }
}

/// The partitions of the commands in the rings.
fn partitions(ends: &mut [Consumer]) -> Vec<i32> {
    let mut all = Vec::new();
    for end in ends {
        while let Some(frame) = end.read() {
            if frame.kind() == FrameKind::Command as u32 {
                all.push(CommandFrame::take(&frame).unwrap().partition_id);
            }
        }
    }
    all
}

fn call(
    requests: &mut PendingRequests,
    command: &dyn Command,
    context: RequestContext,
) -> Result<i64, ApiError> {
    requests.send(command, &context, &mut Attempt::default(), 0)
}

#[test]
fn a_request_is_for_one_topic() {
    let (mut requests, _ends) = world();
    let named = |name: &str| if name.is_empty() { RequestContext::unrestricted() } else { options(name) };
    let mut check = |name: &str, tenants: &[&str], rests_on: i64, expected: Result<usize, ErrorCode>| {
        let tenants: Vec<String> = tenants.iter().map(|tenant| (*tenant).to_owned()).collect();
        let chosen = requests.choose(&named(name), Tenants::Many(&tenants), rests_on);
        assert_eq!(chosen.map_err(|error| error.code), expected, "{name} {tenants:?} {rests_on}");
    };
    check("", &[], 0, Ok(0));
    check("", &[""], 0, Ok(0));
    check("default", &["<default>"], 0, Ok(0));
    check("orders", &[], 0, Ok(1));
    check("orders", &["<default>"], 0, Ok(1));
    check("nowhere", &[], 0, Err(ErrorCode::NotFound));
    check("", &["acme"], 0, Ok(2));
    check("of-acme", &["acme"], 0, Ok(2));
    check("orders", &["acme"], 0, Err(ErrorCode::InvalidArgument));
    check("", &["acme", "<default>"], 0, Err(ErrorCode::InvalidArgument));
    check("", &["unbound"], 0, Ok(0));
    check("", &[], compose_key(5, 1), Ok(1));
    check("default", &[], compose_key(5, 1), Ok(0));
    check("", &["acme"], compose_key(5, 1), Ok(2));
}

#[test]
fn commands_stay_among_the_partitions_of_their_topic() {
    let (mut requests, mut ends) = world();
    let create = CreateProcessInstance::default();
    for _ in 0..6 {
        call(&mut requests, &create, options("orders")).unwrap();
    }
    let mut seen = partitions(&mut ends);
    seen.sort_unstable();
    assert_eq!(seen, [4, 4, 5, 5, 6, 6]);
    call(&mut requests, &DeployResource::default(), options("orders")).unwrap();
    call(&mut requests, &DeployResource::default(), RequestContext::unrestricted()).unwrap();
    let mut seen = partitions(&mut ends);
    seen.sort_unstable();
    assert_eq!(seen, [1, 4], "each topic's first partition");
    // 97 modulo 3 is 1, counted from 0.
    let publish = PublishMessage { correlation_key: "a".to_owned(), ..Default::default() };
    call(&mut requests, &publish, options("orders")).unwrap();
    call(&mut requests, &publish, RequestContext::unrestricted()).unwrap();
    let mut seen = partitions(&mut ends);
    seen.sort_unstable();
    assert_eq!(seen, [2, 5]);
}

#[test]
fn keys_find_their_partition_unless_another_topic_is_named() {
    let (mut requests, mut ends) = world();
    let process_instance_key = compose_key(5, 7);
    let request = CancelProcessInstance { process_instance_key, ..Default::default() };
    for topic in ["", "orders"] {
        let options = if topic.is_empty() { RequestContext::unrestricted() } else { options(topic) };
        call(&mut requests, &request, options).unwrap();
        assert_eq!(partitions(&mut ends), [5]);
    }
    for topic in ["default", "of-acme"] {
        let error = call(&mut requests, &request, options(topic)).unwrap_err();
        assert_eq!(error.code, ErrorCode::NotFound);
        let expected = format!("Expected to find the key '{process_instance_key}' in topic '{topic}'");
        assert!(error.message.as_str().starts_with(&expected), "{error}");
    }
    assert!(partitions(&mut ends).is_empty());
}

#[test]
fn a_tenant_selects_its_topic_and_appears_in_responses() {
    let (mut requests, mut ends) = world();
    let request = |tenant: &str| CreateProcessInstance { tenant_id: tenant.to_owned(), ..Default::default() };
    let error = call(&mut requests, &request("unbound"), RequestContext::unrestricted()).unwrap_err();
    assert!(error.message.as_str().contains("'unbound', but multi-tenancy is disabled"), "{error}");
    let id = call(&mut requests, &request("acme"), RequestContext::unrestricted()).unwrap();
    assert_eq!(partitions(&mut ends), [7]);
    let value = encoded(&ProcessInstanceCreationValue::default());
    let answer = AnswerFrame { request_id: id, partition_id: 7, value: &value, ..Default::default() };
    requests.receive(0, FrameKind::Answer as u32, &encoded(&answer), 0);
    match outcome(&mut requests, id) {
        Some(Ok(Reply::Event(event))) => assert_eq!(event.tenant_id(), "acme"),
        other => panic!("{other:?}"),
    }
    let publish = PublishMessage { tenant_id: "acme".to_owned(), ..Default::default() };
    let id = call(&mut requests, &publish, RequestContext::unrestricted()).unwrap();
    let value = encoded(&MessageValue::default());
    let answer = AnswerFrame { request_id: id, value: &value, ..Default::default() };
    requests.receive(0, FrameKind::Answer as u32, &encoded(&answer), 0);
    match outcome(&mut requests, id) {
        Some(Ok(Reply::Event(event))) => assert_eq!(event.tenant_id(), "acme"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn a_stream_names_the_partitions_of_its_topic() {
    let (mut requests, mut ends) = world();
    let request = ActivateJobs { job_type: "t".to_owned(), timeout: 5, ..Default::default() };
    requests.open_stream(&request, &options("orders"), |_, _, _| {}).unwrap();
    for end in &mut ends {
        let frame = end.read().expect("each shard is told");
        assert_eq!(frame.kind(), FrameKind::StreamOpen as u32);
        let opened = StreamOpenFrame::take(&frame).unwrap();
        assert_eq!((opened.first_partition, opened.partition_count), (4, 3));
    }
    assert_eq!(
        requests.open_stream(&request, &options("nowhere"), |_, _, _| {}).unwrap_err().code,
        ErrorCode::NotFound
    );
}

#[test]
fn a_topic_leaves_half_of_the_open_requests_to_others() {
    let (mut requests, _ends) = world();
    let create = CreateProcessInstance::default();
    let mut attempts = (0..100).map(|_| call(&mut requests, &create, options("orders")));
    let taken = attempts.by_ref().take_while(Result::is_ok).count();
    drop(attempts);
    assert_eq!(taken, 50, "of 100 on this thread");
    call(&mut requests, &create, RequestContext::unrestricted()).unwrap();
    let cancel = CancelProcessInstance { process_instance_key: compose_key(5, 7), ..Default::default() };
    call(&mut requests, &cancel, RequestContext::unrestricted()).expect("what ends work has room");
}

#[test]
fn new_instances_are_placed_by_the_topics_policy() {
    let (mut requests, mut ends) = world();
    let topic = Topic {
        name: "placed".to_owned(),
        first_partition: 8,
        partition_count: 3,
        replication_factor: 1,
        placement: Some(Policy::ByKey),
        shards: vec![0, 0, 0],
        ..Topic::default()
    };
    assert!(requests.config.topics.put(topic));
    let create = CreateProcessInstance::default();
    for _ in 0..3 {
        let (mut context, mut attempt) = (options("placed"), Attempt::default());
        context.options.placement_key = Some("a".to_owned());
        let id = requests.send(&create, &context, &mut attempt, 0).unwrap();
        assert_eq!(partitions(&mut ends), [9], "97 modulo 3 is 1");
        // A refused command is not retried on another partition.
        requests.abandon(id);
        assert!(
            attempt
                .refused(Refusal { error: error::exhausted("full"), transient: false, moved_to: None })
                .is_err()
        );
    }
    requests.config.placement = PlacementSettings { policy: Policy::LeastLoaded, ..Default::default() };
    requests.config.topics.set_load(PartitionId::of(4), 3);
    requests.config.topics.set_load(PartitionId::of(5), 1);
    requests.config.topics.set_load(PartitionId::of(6), 3);
    let mut seen = Vec::new();
    for _ in 0..4 {
        call(&mut requests, &create, options("orders")).unwrap();
        seen.extend(partitions(&mut ends));
    }
    assert_eq!(seen[..2], [5, 5], "until its open requests make up for it");
    assert!(seen.iter().filter(|partition| **partition == 5).count() <= 3, "{seen:?}");
}
