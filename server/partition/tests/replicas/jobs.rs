//! Pushed jobs that never left the broker are yielded, after a failover and after a restart.

use tidemill_engine::state::JobState;
use tidemill_record::frame::{FrameKind, PushFrame, StreamOpenFrame, encoded};
use tidemill_record::value::{DeploymentResource, DeploymentValue, ProcessInstanceCreationValue, Value};
use tidemill_record::{DeploymentIntent, ListBuffer, ProcessInstanceCreationIntent, ValueType};

use super::world::World;

const PROCESS: &[u8] = br#"<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:zeebe="http://camunda.org/schema/zeebe/1.0"
    targetNamespace="t">
  <process id="p" isExecutable="true">
    <startEvent id="s"><outgoing>f1</outgoing></startEvent>
    <serviceTask id="t"><extensionElements><zeebe:taskDefinition type="work"/></extensionElements>
      <incoming>f1</incoming><outgoing>f2</outgoing></serviceTask>
    <endEvent id="e"><incoming>f2</incoming></endEvent>
    <sequenceFlow id="f1" sourceRef="s" targetRef="t"/>
    <sequenceFlow id="f2" sourceRef="t" targetRef="e"/>
  </process>
</definitions>"#;

pub fn deploy(world: &mut World) {
    let mut resources = ListBuffer::default();
    resources.push(&DeploymentResource { resource_name: "p.bpmn", resource: PROCESS });
    let value = encoded(&DeploymentValue { resources: resources.as_list(), ..DeploymentValue::default() });
    let leader = world.leader().expect("there is one");
    let request = world.next_request();
    assert!(world.command(
        leader,
        ValueType::Deployment,
        DeploymentIntent::Create.into(),
        -1,
        &value,
        request
    ));
    world.heal();
    assert!(world.clients.done.contains(&request), "deployed");
}

fn create(world: &mut World, node: usize) -> i64 {
    let value = ProcessInstanceCreationValue { bpmn_process_id: "p", ..Default::default() };
    let request = world.next_request();
    let intent = ProcessInstanceCreationIntent::Create.into();
    assert!(world.command(node, ValueType::ProcessInstanceCreation, intent, -1, &encoded(&value), request));
    request
}

fn open_stream(world: &mut World, node: usize) {
    let frame = StreamOpenFrame {
        stream_id: 5,
        job_type: "work",
        worker: "w",
        timeout: 3_600_000,
        credit: 16,
        ..Default::default()
    };
    let partition = world.replicas[node].partition.as_mut().expect("it runs");
    assert!(partition.engine_mut().open_stream(&frame));
}

fn pushed(world: &World) -> Vec<(usize, i64)> {
    let of_push = |(node, tag, bytes): &(usize, u32, Vec<u8>)| {
        (*tag == FrameKind::Push as u32).then(|| (*node, PushFrame::take(bytes).expect("valid").job_key))
    };
    world.clients.other_frames.iter().filter_map(of_push).collect()
}

fn job_states(world: &mut World, node: usize) -> Vec<JobState> {
    let partition = world.replicas[node].partition.as_mut().expect("it runs");
    let state = partition.engine_mut().state();
    let keys: Vec<i64> = (1..200).map(|counter| (1 << 51) | counter).collect();
    keys.iter().filter_map(|key| state.job(*key)).map(|job| job.job_state()).collect()
}

fn ready(count: usize) -> World {
    let mut world = World::new(count as u64, count);
    (0..60).for_each(|_| world.reliable_round());
    deploy(&mut world);
    world
}

/// Runs until the remaining replicas have elected a leader.
fn elect_without(world: &mut World, leader: usize) {
    assert!(world.replicas[leader].partition.is_none(), "it is down");
    (0..100).for_each(|_| world.reliable_round());
}

#[test]
fn a_push_that_was_lost_with_its_leader_is_yielded_by_the_next_one() {
    let mut world = ready(3);
    let leader = world.leader().expect("there is one");
    open_stream(&mut world, leader);
    create(&mut world, leader);
    // All replicas store the entry. The leader crashes before it knows that the entry is committed.
    world.turn(leader);
    while !world.network.is_empty() {
        world.deliver(0, false);
    }
    let followers: Vec<usize> = (0..3).filter(|node| *node != leader).collect();
    for _ in 0..20 {
        followers.iter().for_each(|node| world.turn(*node));
    }
    world.network.clear();
    assert_eq!(pushed(&world), [], "nothing was pushed");
    world.crash(leader);
    elect_without(&mut world, leader);
    let next = world.leader().expect("one of the others leads");
    assert_eq!(job_states(&mut world, next), [JobState::Activatable], "yielded, long before its timeout");
    world.heal();
}

#[test]
fn a_push_that_was_sent_is_not_yielded() {
    let mut world = ready(3);
    let leader = world.leader().expect("there is one");
    open_stream(&mut world, leader);
    create(&mut world, leader);
    world.heal();
    (0..60).for_each(|_| world.reliable_round());
    assert_eq!(pushed(&world).len(), 1);
    world.crash(leader);
    elect_without(&mut world, leader);
    let next = world.leader().expect("one of the others leads");
    assert_eq!(job_states(&mut world, next), [JobState::Activated]);
}

#[test]
fn a_durable_but_unsent_push_is_yielded_after_a_restart() {
    let mut world = ready(1);
    open_stream(&mut world, 0);
    create(&mut world, 0);
    // The write reaches the disk, but the partition never sees its completion.
    let now = world.now();
    let replica = &mut world.replicas[0];
    let partition = replica.partition.as_mut().expect("it runs");
    partition.write(&mut replica.io, now).expect("the disk works");
    let mut completions = Vec::new();
    for _ in 0..10 {
        let wait = std::time::Duration::from_millis(1);
        tidemill_core::io::Io::wait(&mut replica.io, Some(wait), &mut completions).expect("the disk works");
    }
    assert!(!completions.is_empty());
    assert_eq!(pushed(&world), []);
    world.crash(0);
    world.heal();
    (0..5).for_each(|_| world.reliable_round());
    assert_eq!(job_states(&mut world, 0), [JobState::Activatable]);
}

#[test]
fn a_graceful_shutdown_does_not_yield_pushed_jobs() {
    let mut world = ready(1);
    open_stream(&mut world, 0);
    create(&mut world, 0);
    world.heal();
    assert_eq!(pushed(&world).len(), 1);
    for _ in 0..20 {
        world.replicas[0].partition.as_mut().expect("it runs").prepare_stop();
        world.turn(0);
    }
    assert!(world.replicas[0].partition.as_ref().expect("it runs").is_idle());
    world.crash(0);
    world.heal();
    (0..5).for_each(|_| world.reliable_round());
    assert_eq!(job_states(&mut world, 0), [JobState::Activated]);
}
