//! Instances that loop without waiting are throttled to a bounded share of the partition, but still make progress.

use tidemill_core::time::Timestamp;
use tidemill_record::frame::encoded;
use tidemill_record::value::{DeploymentResource, DeploymentValue, ProcessInstanceCreationValue};
use tidemill_record::{DeploymentIntent, ListBuffer, ProcessInstanceCreationIntent, ValueType};

use super::world::World;

/// The number of event loop iterations that are measured, and the time between them.
const TURNS: usize = 2_000;
const TURN_NS: u64 = 100_000;

pub const GATEWAY: &str =
    r#"<exclusiveGateway id="second"><incoming>on</incoming><outgoing>back</outgoing></exclusiveGateway>"#;

/// A process that loops between two elements forever.
fn looping(second: &str) -> String {
    format!(
        r#"<?xml version="1.0" encoding="UTF-8"?>
<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
    targetNamespace="t">
  <process id="p" isExecutable="true">
    <startEvent id="s"><outgoing>in</outgoing></startEvent>
    <exclusiveGateway id="first"><incoming>in</incoming><incoming>back</incoming>
      <outgoing>on</outgoing></exclusiveGateway>
    {second}
    <sequenceFlow id="in" sourceRef="s" targetRef="first"/>
    <sequenceFlow id="on" sourceRef="first" targetRef="second"/>
    <sequenceFlow id="back" sourceRef="second" targetRef="first"/>
  </process>
</definitions>"#
    )
}

/// A single replica that runs one instance of the looping process.
pub fn world(second: &str) -> World {
    let mut world = World::new(7, 1);
    world.heal();
    let process = looping(second);
    let mut resources = ListBuffer::default();
    resources.push(&DeploymentResource { resource_name: "p.bpmn", resource: process.as_bytes() });
    let value = encoded(&DeploymentValue { resources: resources.as_list(), ..DeploymentValue::default() });
    let request = world.next_request();
    assert!(world.command(0, ValueType::Deployment, DeploymentIntent::Create.into(), -1, &value, request));
    world.heal();
    create(&mut world);
    world
}

/// Creates an instance and waits for the response.
pub fn create(world: &mut World) {
    let value = encoded(&ProcessInstanceCreationValue { bpmn_process_id: "p", ..Default::default() });
    let request = world.next_request();
    let intent = ProcessInstanceCreationIntent::Create.into();
    // These small segments hold one batch each, so commands are refused while the next segment is being prepared.
    let taken = (0..50).any(|_| {
        world.reliable_round();
        world.command(0, ValueType::ProcessInstanceCreation, intent, -1, &value, request)
    });
    assert!(taken, "looping instances leave capacity for other commands");
    let answered = (0..100).any(|_| {
        world.reliable_round();
        world.clients.done.contains(&request)
    });
    assert!(answered, "other commands get a response: {:?}", world.describe());
}

/// Runs many short iterations. Returns the number of records and entries written, and the elapsed time in ns.
pub fn measure(world: &mut World) -> (u64, u64, u64) {
    let sample = |world: &World| {
        let partition = world.replicas[0].partition.as_ref().expect("it runs");
        (partition.engine().next_position() as u64, partition.applied_index(), world.now_ns)
    };
    let before = sample(world);
    for _ in 0..TURNS {
        world.now_ns += TURN_NS;
        world.turn(0);
    }
    let after = sample(world);
    (after.0 - before.0, after.1 - before.1, after.2 - before.2)
}

#[test]
fn an_instance_that_never_waits_is_throttled_and_does_not_starve_others() {
    let mut world = world(GATEWAY);
    for round in 0.. {
        assert!(round < 1_000, "the instance is never throttled");
        world.reliable_round();
        let engine = world.replicas[0].partition.as_ref().expect("it runs").engine();
        if engine.next_pending(false).expect("it continues").is_throttled {
            break;
        }
    }
    let (records, _, time_ns) = measure(&mut world);
    assert!(records > 0, "it makes progress");
    // Each record costs a pause of 10 µs, but the first batch can start immediately.
    assert!(records * 10_000 < time_ns + 1_000 * 10_000, "{records} records in {time_ns} ns");
    create(&mut world);
}

#[test]
fn a_zero_duration_timer_loop_fires_once_per_millisecond() {
    let timer = r#"<intermediateCatchEvent id="second"><incoming>on</incoming><outgoing>back</outgoing>
      <timerEventDefinition id="now">
        <timeDuration xsi:type="tFormalExpression">PT0S</timeDuration></timerEventDefinition>
    </intermediateCatchEvent>"#;
    let mut world = world(timer);
    let (records, entries, time_ns) = measure(&mut world);
    assert!(records > 0, "it makes progress");
    assert!(entries <= time_ns / 1_000_000 + 1, "{entries} entries in {time_ns} ns");
    create(&mut world);
    // The next sweep is delayed by at most a millisecond.
    let (clock, time) = tidemill_core::time::Clock::simulated(Timestamp(world.now().wall.ms()));
    time.advance_ns(world.now_ns);
    let partition = world.replicas[0].partition.as_ref().expect("it runs");
    let due_ns = partition.next_due_ns(&clock).expect("the timer is due");
    assert!(due_ns <= world.now_ns + 1_000_000, "due at {due_ns}, now {}", world.now_ns);
}
