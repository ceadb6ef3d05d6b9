//! Instances are evicted immediately. Commands, queries, snapshots, followers and restarts must reload their rows.

use tidemill_core::io::sim::FaultRates;
use tidemill_partition::Partition;
use tidemill_record::frame::{FrameKind, QueryAnswerFrame, QueryFrame, encoded};
use tidemill_record::value::{JobValue, ProcessInstanceCreationValue, Value};
use tidemill_record::{Document, JobIntent, ProcessInstanceCreationIntent, ValueType};

use super::jobs::deploy;
use super::world::{NO_SNAPSHOTS, Profile, World};

const COLD: Profile = Profile { hot_bytes_max: 0, ..NO_SNAPSHOTS };
/// Takes a snapshot after about ten instances.
const COLD_WITH_SNAPSHOTS: Profile = Profile { log_bytes: 16 << 10, ..COLD };

/// `{"note": "xxx..."}` as MessagePack.
fn note(letter: u8) -> Vec<u8> {
    let mut document = b"\x81\xa4note\xd9\xc8".to_vec();
    document.extend([letter; 200]);
    document
}

pub fn create(world: &mut World, letter: u8) {
    let leader = world.leader().expect("there is one");
    let variables = note(letter);
    let value = ProcessInstanceCreationValue {
        bpmn_process_id: "p",
        variables: Document(&variables),
        ..ProcessInstanceCreationValue::default()
    };
    let (request, intent) = (world.next_request(), ProcessInstanceCreationIntent::Create.into());
    let bytes = encoded(&value);
    assert!(world.command(leader, ValueType::ProcessInstanceCreation, intent, -1, &bytes, request));
}

pub fn partition(world: &World, node: usize) -> &Partition {
    world.replicas[node].partition.as_ref().expect("it runs")
}

/// The number of variables that are not in memory.
pub fn cold_count(world: &World, node: usize) -> usize {
    let mut tables = partition(world, node).engine().cold_tables();
    tables.find(|(name, _)| *name == "variables").expect("variables can be spilled").1.row_count
}

/// The keys of the activatable jobs.
pub fn jobs(world: &World) -> Vec<i64> {
    let leader = world.leader().expect("there is one");
    let activatable = &partition(world, leader).engine().state().activatable;
    activatable.range_from((0, i64::MIN)).map(|(_, key)| key).collect()
}

/// The process instance of a job. Waits until the job's row has been reloaded.
pub fn instance_of(world: &mut World, job: i64) -> i64 {
    for _ in 0..200 {
        let leader = world.leader().expect("there is one");
        let partition = world.replicas[leader].partition.as_mut().expect("it runs");
        let found = partition
            .try_read_state(|state| state.job(job).expect("the job exists").job.process_instance_key);
        if let Some(found) = found {
            return found;
        }
        world.reliable_round();
    }
    panic!("the row is not reloaded");
}

/// Completes all jobs, and overwrites the `note` variable of each instance.
pub fn complete_all(world: &mut World) {
    complete(world, &jobs(world));
}

pub fn complete(world: &mut World, jobs: &[i64]) {
    for some in jobs.chunks(30) {
        for job in some {
            let variables = note(b'z');
            let value = encoded(&JobValue { variables: Document(&variables), ..JobValue::default() });
            let (leader, request) = (world.leader().expect("there is one"), world.next_request());
            assert!(world.command(leader, ValueType::Job, JobIntent::Complete.into(), *job, &value, request));
        }
        world.heal();
    }
}

pub fn variables_of(world: &mut World, instance: i64) -> String {
    let request_id = world.next_request();
    world.clients.refusable.insert(request_id);
    let (now_ns, leader) = (world.now().monotonic_ns, world.leader().expect("there is one"));
    let question = QueryFrame { request_id, question: "variables", key: instance, ..QueryFrame::default() };
    let partition = world.replicas[leader].partition.as_mut().expect("it runs");
    partition.query(&question, now_ns).expect("it leads");
    for _ in 0..200 {
        world.reliable_round();
        let is_answer = |(_, kind, _): &(usize, u32, Vec<u8>)| *kind == FrameKind::QueryAnswer as u32;
        if let Some(at) = world.clients.other_frames.iter().position(is_answer) {
            let (_, _, bytes) = world.clients.other_frames.swap_remove(at);
            return QueryAnswerFrame::take(&bytes).expect("a valid response").json.to_owned();
        }
    }
    panic!("no response");
}

fn filled(seed: u64, count: usize, profile: Profile) -> World {
    let mut world = World::with(seed, count, profile);
    (0..60).for_each(|_| world.reliable_round());
    deploy(&mut world);
    (0..30).for_each(|number| create(&mut world, b'a' + number % 20));
    world.heal();
    (0..60).for_each(|_| world.reliable_round());
    world.clients.other_frames.clear();
    (0..count)
        .for_each(|node| assert_eq!(cold_count(&world, node), 30, "all notes of replica {node} are cold"));
    world
}

#[test]
fn commands_and_queries_reload_their_rows() {
    for count in [1, 3] {
        let mut world = filled(50 + count as u64, count, COLD);
        let job = jobs(&world)[7];
        let instance = instance_of(&mut world, job);
        let expected = format!("{{\"note\":\"{}\"}}", "h".repeat(200));
        assert_eq!(variables_of(&mut world, instance), expected);
        complete_all(&mut world);
        assert!(jobs(&world).is_empty(), "{count} replicas");
        let leader = world.leader().expect("there is one");
        assert!(partition(&world, leader).thawed_row_count() > 30, "{count} replicas");
        assert_eq!(cold_count(&world, leader), 0);
    }
}

#[test]
fn snapshots_and_restarts_preserve_spilled_rows() {
    for count in [1, 3] {
        let mut world = filled(60 + count as u64, count, COLD_WITH_SNAPSHOTS);
        for round in 0..40 {
            create(&mut world, b'a' + round % 20);
            world.heal();
        }
        let taken = partition(&world, 0).snapshot_status().taken_count;
        assert!(taken > 1, "{count} replicas: {taken} snapshots");
        let job = jobs(&world)[7];
        let instance = instance_of(&mut world, job);
        (0..count).for_each(|node| world.crash(node));
        // Equal digests are checked at each step.
        world.heal();
        (0..60).for_each(|_| world.reliable_round());
        assert!(cold_count(&world, 0) > 60, "{count} replicas: startup must also spill rows");
        let expected = format!("{{\"note\":\"{}\"}}", "h".repeat(200));
        assert_eq!(variables_of(&mut world, instance), expected);
        complete_all(&mut world);
        assert!(jobs(&world).is_empty(), "{count} replicas");
    }
}

#[test]
fn a_full_disk_keeps_variables_in_memory() {
    let mut world = World::with(70, 1, COLD);
    (0..60).for_each(|_| world.reliable_round());
    deploy(&mut world);
    world.replicas[0].partition.as_mut().expect("it runs").set_disk_full(true);
    create(&mut world, b'a');
    (0..60).for_each(|_| world.reliable_round());
    assert_eq!(cold_count(&world, 0), 0);
    world.replicas[0].partition.as_mut().expect("it runs").set_disk_full(false);
    (0..60).for_each(|_| world.reliable_round());
    assert_eq!(cold_count(&world, 0), 1);
}

/// An unreadable spilled row can only be recovered from the snapshot and the log.
#[test]
fn a_start_restores_rows_that_cannot_be_read() {
    let mut world = filled(80, 1, COLD);
    let job = jobs(&world)[7];
    let instance = instance_of(&mut world, job);
    (0..60).for_each(|_| world.reliable_round());
    let disk = world.replicas[0].disk.clone();
    disk.set_rates(FaultRates { read_error: 1_000_000, ..FaultRates::default() });
    world.failing = Some(0);
    let request_id = world.next_request();
    world.clients.refusable.insert(request_id);
    let now_ns = world.now().monotonic_ns;
    let question = QueryFrame { request_id, question: "variables", key: instance, ..QueryFrame::default() };
    world.replicas[0].partition.as_mut().expect("it runs").query(&question, now_ns).expect("it leads");
    (0..60).for_each(|_| world.reliable_round());
    let (_, fatal) = world.exited.pop().expect("the process has exited");
    assert!(fatal.to_string().contains("either copy of a spill file"), "{fatal}");
    disk.set_rates(FaultRates::default());
    world.heal();
    assert_eq!(variables_of(&mut world, instance), format!("{{\"note\":\"{}\"}}", "h".repeat(200)));
}
