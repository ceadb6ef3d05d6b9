//! Expensive commands do not delay cheap ones. Work is measured in evaluation steps, and time is simulated.

use tidemill_core::time::{Now, Timestamp};
use tidemill_engine::limits::{HELD_BYTES_MAX, INLINE_MODEL_BYTES, NS_PER_STEP};
use tidemill_engine::{Command, Reading};
use tidemill_record::compact::first_timestamp;
use tidemill_record::frame::{FrameKind, QueryFrame, RefusalFrame, encoded};
use tidemill_record::query::{CloseForDeletion, Request};
use tidemill_record::value::{DeploymentResource, DeploymentValue, ProcessInstanceCreationValue, Value};
use tidemill_record::{DeploymentIntent, Document, ListBuffer, ProcessInstanceCreationIntent, ValueType};

use super::cold_rows::partition;
use super::world::World;

/// Costs about `EXPENSIVE_STEPS` steps, but runs much faster than the estimate for that many.
const EXPENSIVE: &str = r#"{t: string join(for i in 1..1000 return "0123456789012345678901234567890123456789"),
    r: some i in 1..700 satisfies contains(t, "x")}.r"#;
const EXPENSIVE_STEPS: u64 = 900_000;
const FOR_EACH: &str = r#"<multiInstanceLoopCharacteristics><extensionElements>
    <z:loopCharacteristics inputCollection="=[1, 2, 3, 4]"/></extensionElements></multiInstanceLoopCharacteristics>"#;

fn run_until(world: &mut World, is_done: impl Fn(&World) -> bool) {
    for _ in 0..2_000 {
        if is_done(world) {
            return;
        }
        world.reliable_round();
    }
    panic!("no progress: {:?}", world.describe());
}

fn submit(world: &mut World, value_type: ValueType, intent: tidemill_record::Intent, value: &[u8]) -> i64 {
    run_until(world, |world| world.leader().is_some_and(|node| partition(world, node).has_room()));
    let (leader, request) = (world.leader().expect("there is one"), world.next_request());
    assert!(world.command(leader, value_type, intent, -1, value, request));
    request
}

/// The deployment of a process with one script task.
fn deployment(id: &str, expression: &str, content: &str) -> Vec<u8> {
    let text = format!(
        r#"<definitions xmlns="http://www.omg.org/spec/BPMN/20100524/MODEL" xmlns:z="http://camunda.org/schema/zeebe/1.0"
        targetNamespace="t"><process id="{id}" isExecutable="true"><startEvent id="s"/><scriptTask id="t">
        <extensionElements><z:script expression='={expression}' resultVariable="r"/></extensionElements>{content}
        </scriptTask><sequenceFlow id="f" sourceRef="s" targetRef="t"/></process></definitions>"#
    );
    let mut resources = ListBuffer::default();
    resources.push(&DeploymentResource { resource_name: "p.bpmn", resource: text.as_bytes() });
    encoded(&DeploymentValue { resources: resources.as_list(), ..DeploymentValue::default() })
}

fn submit_deployment(world: &mut World, id: &str, expression: &str, content: &str) -> i64 {
    submit(
        world,
        ValueType::Deployment,
        DeploymentIntent::Create.into(),
        &deployment(id, expression, content),
    )
}

fn deploy(world: &mut World, id: &str, expression: &str, content: &str) {
    let request = submit_deployment(world, id, expression, content);
    world.heal();
    assert!(world.clients.done.contains(&request), "{id} is deployed");
}

fn create(world: &mut World, id: &str) -> i64 {
    let value = encoded(&ProcessInstanceCreationValue { bpmn_process_id: id, ..Default::default() });
    submit(world, ValueType::ProcessInstanceCreation, ProcessInstanceCreationIntent::Create.into(), &value)
}

fn deployed(replica_count: usize) -> World {
    let mut world = World::new(11, replica_count);
    world.heal();
    deploy(&mut world, "cheap", "1", "");
    deploy(&mut world, "medium", "some i in 1..20000 satisfies i = 0", "");
    deploy(&mut world, "expensive", EXPENSIVE, "");
    deploy(&mut world, "each", EXPENSIVE, FOR_EACH);
    world
}

/// The number of expensive expressions that are evaluated completely during `work`, if few others are evaluated.
fn evaluations(world: &mut World, work: impl FnOnce(&mut World)) -> u64 {
    let reading = Reading::now();
    work(world);
    (reading.steps_since() + EXPENSIVE_STEPS / 10) / EXPENSIVE_STEPS
}

/// Creates an instance that is expected to be refused.
fn create_refused(world: &mut World) {
    submit_refused(world, |world| create(world, "expensive"));
}

fn submit_refused(world: &mut World, submit: impl FnOnce(&mut World) -> i64) {
    world.clients.refusable.insert(world.clients.next + 1);
    let request = submit(world);
    world.clients.open.remove(&request);
}

pub fn refusal_codes(world: &World) -> Vec<i32> {
    let refusals =
        world.clients.other_frames.iter().filter(|(_, kind, _)| *kind == FrameKind::Refusal as u32);
    refusals.map(|(_, _, bytes)| RefusalFrame::take(bytes).expect("a refusal").code).collect()
}

#[test]
fn cheap_and_medium_commands_overtake_expensive_ones() {
    let mut world = deployed(3);
    let mut expensive = Vec::new();
    let count =
        evaluations(&mut world, |world| expensive.extend((0..16).map(|_| create(world, "expensive"))));
    assert_eq!(count, 1, "all but the first are preempted");
    let cheap = create(&mut world, "cheap");
    let done = |world: &World| expensive.iter().filter(|it| world.clients.done.contains(it)).count();
    run_until(&mut world, |world| world.clients.done.contains(&cheap));
    assert!(done(&world) <= 2, "{} went first", done(&world));
    let medium = create(&mut world, "medium");
    run_until(&mut world, |world| world.clients.done.contains(&medium));
    assert!(done(&world) <= 4, "{} went first", done(&world));
    world.heal();
    assert_eq!(done(&world), expensive.len());
    assert!((0..3).all(|node| partition(&world, node).engine().state().elements.is_empty()), "no incident");
}

#[test]
fn expensive_follow_ups_pause_for_their_estimated_or_measured_duration() {
    let mut world = deployed(1);
    let mut turns_after = |ns: u64, first: fn(&mut World)| {
        evaluations(&mut world, |world| {
            first(world);
            world.now_ns += ns;
            (0..10).for_each(|_| world.turn(0));
        })
    };
    let estimate_ns = EXPENSIVE_STEPS * NS_PER_STEP;
    assert_eq!(turns_after(1, |world| _ = create(world, "each")), 1);
    assert_eq!(turns_after(estimate_ns, |_| ()), 0);
    assert_eq!(turns_after(2 * estimate_ns, |_| ()), 1);
    // The next iteration starts late, which makes the measured duration of the evaluation this long.
    assert_eq!(turns_after(10 * estimate_ns, |_| ()), 0);
    assert_eq!(turns_after(9 * estimate_ns, |_| ()), 0);
    assert_eq!(turns_after(2 * estimate_ns, |_| ()), 1);
}

#[test]
fn a_partition_joins_the_pause_of_another_one() {
    let [mut first, mut second] = [1; 2].map(deployed);
    second.now_ns = first.now_ns;
    create(&mut first, "expensive");
    let pause = first.replicas[0].partition.as_mut().expect("it runs").take_new_pause();
    second.replicas[0].partition.as_mut().expect("it runs").join_pause(pause.expect("it has started one"));
    assert_eq!(evaluations(&mut second, |world| _ = create(world, "expensive")), 0);
    assert_eq!(evaluations(&mut second, World::heal), 1);
}

#[test]
fn a_new_leader_pauses_between_the_expensive_leftovers_that_it_finds() {
    let mut world = deployed(1);
    create(&mut world, "each");
    run_until(&mut world, |world| world.clients.open.is_empty());
    let count = evaluations(&mut world, |world| {
        world.crash(0);
        world.start(0);
    });
    assert_eq!(count, 0, "a replay evaluates nothing");
    assert!(partition(&world, 0).engine().has_pending());
    assert_eq!(evaluations(&mut world, |world| (0..50).for_each(|_| world.turn(0))), 1);
    run_until(&mut world, |world| partition(world, 0).engine().state().elements.is_empty());
}

#[test]
fn deferred_commands_are_refused_when_the_queue_is_full_they_expire_or_the_broker_stops() {
    const RESOURCE_EXHAUSTED: i32 = 8;
    const UNAVAILABLE: i32 = 14;
    let mut world = deployed(1);
    create(&mut world, "expensive");
    let large = "x".repeat(HELD_BYTES_MAX / 32);
    let value = ProcessInstanceCreationValue { bpmn_process_id: "expensive", ..Default::default() };
    let variables = Document::EMPTY.with_text("text", Some(&large));
    let value = encoded(&ProcessInstanceCreationValue { variables: Document(&variables), ..value });
    let intent = ProcessInstanceCreationIntent::Create.into();
    (0..17).for_each(|_| {
        submit_refused(&mut world, |world| submit(world, ValueType::ProcessInstanceCreation, intent, &value))
    });
    (0..10).for_each(|_| world.turn(0));
    assert_eq!(refusal_codes(&world), [RESOURCE_EXHAUSTED]);
    for _ in 0..2 {
        world.now_ns += 10_000_000_000;
        (0..10).for_each(|_| world.turn(0));
    }
    assert_eq!(refusal_codes(&world), [RESOURCE_EXHAUSTED; 17]);
    world.clients.other_frames.clear();
    create(&mut world, "expensive");
    create_refused(&mut world);
    world.replicas[0].partition.as_mut().expect("it runs").prepare_stop();
    world.heal();
    assert_eq!(refusal_codes(&world), [UNAVAILABLE]);
}

#[test]
fn a_follower_that_catches_up_compiles_a_limited_amount_at_a_time() {
    const MODEL_BYTES: usize = 200_000;
    let mut world = deployed(3);
    let ids = ["a", "b", "c", "d", "e"];
    ids.iter().for_each(|id| deploy(&mut world, id, "1", &" ".repeat(MODEL_BYTES)));
    let leader = world.leader().expect("there is one");
    let follower = (leader + 1) % 3;
    world.isolated = Some(follower);
    ids.iter().for_each(|id| _ = create(&mut world, id));
    run_until(&mut world, |world| world.clients.open.is_empty());
    world.isolated = None;
    let mut counts = Vec::new();
    let mut count = |world: &mut World, node: usize, work: &dyn Fn(&mut World)| {
        let reading = Reading::now();
        work(world);
        counts.extend((node == follower).then(|| reading.steps_since() as usize / MODEL_BYTES));
    };
    for _ in 0..100 {
        world.tick(leader);
        (0..3).for_each(|node| count(&mut world, node, &|world| world.turn(node)));
        while !world.network.is_empty() {
            let node = world.network[0].to.get() as usize - 1;
            count(&mut world, node, &|world| world.deliver(0, false));
        }
    }
    counts.retain(|count| *count > 0);
    assert_eq!(counts, [2, 2, 1]);
}

#[test]
fn large_models_are_not_compiled_on_the_shard() {
    let mut world = deployed(3);
    let last_index = |world: &World| partition(world, world.leader().unwrap()).journal().last_index();
    let (before, padding) = (last_index(&world), " ".repeat(INLINE_MODEL_BYTES));
    let deployment = submit_deployment(&mut world, "large", "1", &padding);
    assert_eq!(last_index(&world), before, "the deployment waits");
    create(&mut world, "cheap");
    assert_eq!(last_index(&world), before.next(), "another command overtakes it");
    run_until(&mut world, |world| world.clients.done.contains(&deployment));

    // The new leader and its follower have not compiled the model. Only a compilation on the shard is charged.
    world.heal();
    world.crash(world.leader().unwrap());
    let reading = Reading::now();
    let requests = [create(&mut world, "large"), create(&mut world, "large")];
    run_until(&mut world, |world| requests.iter().all(|it| world.clients.done.contains(it)));
    (0..20).for_each(|_| world.reliable_round());
    assert!(reading.steps_since() < INLINE_MODEL_BYTES as u64, "{}", reading.steps_since());
    world.heal();
}

#[test]
fn a_command_that_waits_keeps_the_timestamp_of_a_sender_whose_clock_is_ahead() {
    let mut world = deployed(1);
    let (now, mut scratch) = (world.now(), vec![0; tidemill_core::limits::BATCH_BYTES_MAX]);
    let ahead = Now { wall: Timestamp(now.wall.ms() + 800), ..now };
    let value = deployment("large", "1", &" ".repeat(INLINE_MODEL_BYTES));
    let (value_type, intent) = (ValueType::Deployment, DeploymentIntent::Create.into());
    let command =
        Command { value_type, intent, key: -1, operation_reference: -1, request_id: -1, value: &value };
    let partition = world.replicas[0].partition.as_mut().expect("it runs");
    let before = partition.journal().last_index();
    partition.process(&command, ahead, -1, &mut scratch);
    assert_eq!(partition.journal().last_index(), before, "the deployment waits");
    world.turn(0);
    let partition = world.replicas[0].partition.as_mut().expect("it runs");
    partition.work(now, &mut scratch);
    assert_eq!(partition.journal().last_index(), before.next());
    assert_eq!(first_timestamp(partition.journal().last_entry().payload()), Some(ahead.wall.ms()));
}

#[test]
fn waiting_deployments_leave_capacity_for_other_commands() {
    let mut world = deployed(1);
    let padding = " ".repeat(3 << 20);
    let submit = |world: &mut World| submit_deployment(world, "large", "1", &padding);
    (0..6).for_each(|_| _ = submit(&mut world));
    (0..2).for_each(|_| submit_refused(&mut world, submit));
    assert!(partition(&world, 0).has_room());
    world.turn(0);
    assert_eq!(refusal_codes(&world), [tidemill_partition::RESOURCE_EXHAUSTED; 2]);
}

#[test]
fn commands_that_wait_for_a_model_leave_capacity_for_other_commands() {
    let mut world = deployed(3);
    deploy(&mut world, "large", "1", &" ".repeat(INLINE_MODEL_BYTES));
    world.crash(world.leader().unwrap());
    let requests: Vec<i64> = (0..128).map(|_| create(&mut world, "large")).collect();
    submit_refused(&mut world, |world| create(world, "large"));
    run_until(&mut world, |world| requests.iter().all(|it| world.clients.done.contains(it)));
    assert_eq!(refusal_codes(&world), [tidemill_partition::RESOURCE_EXHAUSTED]);
}

#[test]
fn a_partition_that_is_closed_for_its_deletion_writes_nothing_for_a_while() {
    let mut world = deployed(1);
    create(&mut world, "each");
    let (now_ns, request) = (world.now_ns, CloseForDeletion {}.encode(-1));
    let closed = world.replicas[0].partition.as_mut().expect("it runs");
    closed.query(&QueryFrame::take(&request).unwrap(), now_ns).unwrap();
    let position = closed.engine().next_position();
    submit_refused(&mut world, |world| create(world, "cheap"));
    for _ in 0..20 {
        world.now_ns += 1_000_000_000;
        world.turn(0);
    }
    assert_eq!(refusal_codes(&world), [tidemill_partition::RESOURCE_EXHAUSTED]);
    assert!(partition(&world, 0).engine().has_pending());
    assert_eq!(partition(&world, 0).engine().next_position(), position);
    world.now_ns += CloseForDeletion::SECONDS * 1_000_000_000;
    run_until(&mut world, |world| partition(world, 0).engine().state().elements.is_empty());
}
