//! Instances that go on without a wait take a bounded share of a partition, and go on.

use tidemill_core::time::Timestamp;
use tidemill_record::frame::encoded;
use tidemill_record::value::{DeploymentResource, DeploymentValue, ProcessInstanceCreationValue};
use tidemill_record::{DeploymentIntent, ListBuffer, ProcessInstanceCreationIntent, ValueType};

use super::world::World;

/// Turns that are watched, and the time between two of them.
const TURNS: usize = 2_000;
const TURN_NS: u64 = 100_000;

pub const GATEWAY: &str =
    r#"<exclusiveGateway id="second"><incoming>on</incoming><outgoing>back</outgoing></exclusiveGateway>"#;

/// A process that runs between two elements for ever.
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

/// A replica on which an instance of such a process runs.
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

/// One more instance, and its answer.
pub fn create(world: &mut World) {
    let value = encoded(&ProcessInstanceCreationValue { bpmn_process_id: "p", ..Default::default() });
    let request = world.next_request();
    let intent = ProcessInstanceCreationIntent::Create.into();
    // The small segments of these tests take one batch each: there is no room while the next one is prepared.
    let taken = (0..50).any(|_| {
        world.calm_round();
        world.command(0, ValueType::ProcessInstanceCreation, intent, -1, &value, request)
    });
    assert!(taken, "there is room between the batches of those that do not wait");
    let answered = (0..100).any(|_| {
        world.calm_round();
        world.clients.done.contains(&request)
    });
    assert!(answered, "others are answered: {:?}", world.describe());
}

/// Records and entries written, and time that went by, ns, in many short turns.
pub fn watch(world: &mut World) -> (u64, u64, u64) {
    let look = |world: &World| {
        let partition = world.replicas[0].partition.as_ref().expect("it runs");
        (partition.engine().next_position() as u64, partition.applied_index(), world.now_ns)
    };
    let before = look(world);
    for _ in 0..TURNS {
        world.now_ns += TURN_NS;
        world.turn(0);
    }
    let after = look(world);
    (after.0 - before.0, after.1 - before.1, after.2 - before.2)
}

#[test]
fn an_instance_that_never_waits_gets_a_share_and_others_are_answered() {
    let mut world = world(GATEWAY);
    for round in 0.. {
        assert!(round < 1_000, "it never counts as one that goes on without a wait");
        world.calm_round();
        let engine = world.replicas[0].partition.as_ref().expect("it runs").engine();
        if engine.next_pending(false).expect("it goes on").is_throttled {
            break;
        }
    }
    let (records, _, time_ns) = watch(&mut world);
    assert!(records > 0, "it goes on");
    // 10 us of rest for each record; the first batch may begin at once.
    assert!(records * 10_000 < time_ns + 1_000 * 10_000, "{records} records in {time_ns} ns");
    create(&mut world);
}

#[test]
fn a_timer_that_sets_itself_again_at_once_is_looked_at_once_a_millisecond() {
    let timer = r#"<intermediateCatchEvent id="second"><incoming>on</incoming><outgoing>back</outgoing>
      <timerEventDefinition id="now">
        <timeDuration xsi:type="tFormalExpression">PT0S</timeDuration></timerEventDefinition>
    </intermediateCatchEvent>"#;
    let mut world = world(timer);
    let (records, entries, time_ns) = watch(&mut world);
    assert!(records > 0, "it goes on");
    assert!(entries <= time_ns / 1_000_000 + 1, "{entries} entries in {time_ns} ns");
    create(&mut world);
    // The next look is not put off any further than that.
    let (clock, time) = tidemill_core::time::Clock::simulated(Timestamp(world.now().wall.ms()));
    time.advance_ns(world.now_ns);
    let partition = world.replicas[0].partition.as_ref().expect("it runs");
    let due_ns = partition.next_due_ns(&clock).expect("the timer is due");
    assert!(due_ns <= world.now_ns + 1_000_000, "due at {due_ns}, now {}", world.now_ns);
}
