//! Starts from checkpoints: quick ones, and those that cannot use theirs.

use std::path::PathBuf;

use tidemill_partition::snapshot::CheckpointSettings;

use super::cold_rows::{complete, complete_all, create, instance_of, jobs, partition, variables_of};
use super::jobs::deploy;
use super::members::{decide, until_arrived};
use super::world::{Course, QUIET, World};

/// A snapshot after as much log as 40 instances write, and a checkpoint after a fifth of that.
pub const QUICK: Course = Course {
    log_bytes: 64 << 10,
    checkpoints: CheckpointSettings {
        log_bytes: 12 << 10,
        log_factor: 1,
        copied_above: 0,
        percent_in_file: 50,
        ..CheckpointSettings::USUAL
    },
    ..QUIET
};

pub fn add_instances(world: &mut World, count: u8) {
    for number in 0..count {
        create(world, b'a' + number % 20);
        world.heal();
    }
    (0..40).for_each(|_| world.calm_round());
}

/// A world with instances that wait, and a checkpoint that is newer than the last snapshot.
fn filled(seed: u64, count: usize) -> World {
    fill(World::with(seed, count, QUICK))
}

pub fn fill(mut world: World) -> World {
    (0..60).for_each(|_| world.calm_round());
    deploy(&mut world);
    add_instances(&mut world, 100);
    while paths(&world, ".checkpoint").is_empty() {
        add_instances(&mut world, 1);
    }
    world
}

pub fn paths(world: &World, suffix: &str) -> Vec<PathBuf> {
    let paths = world.replicas[0].disk.paths();
    paths.into_iter().filter(|path| path.to_string_lossy().ends_with(suffix)).collect()
}

pub fn has_loaded_checkpoint(world: &World, node: usize) -> bool {
    partition(world, node).snapshot_status().has_loaded_checkpoint
}

pub fn restart(world: &mut World, count: usize) {
    (0..count).for_each(|node| world.crash(node));
    world.heal();
    (0..60).for_each(|_| world.calm_round());
}

/// So it is on a disk that takes longer for a snapshot than the log for the next one.
#[test]
fn checkpoints_are_taken_although_a_snapshot_is_always_due() {
    let mut world = World::with(89, 1, Course { log_bytes: 1, ..QUICK });
    (0..60).for_each(|_| world.calm_round());
    deploy(&mut world);
    add_instances(&mut world, 100);
    let before = partition(&world, 0).snapshot_status();
    let before = (before.checkpoint_count, before.taken_count);
    add_instances(&mut world, 100);
    let after = partition(&world, 0).snapshot_status();
    assert!(after.checkpoint_count > before.0 && after.taken_count > before.1, "{before:?} {after:?}");
}

#[test]
fn starts_go_on_from_checkpoints() {
    for count in [1, 3] {
        let mut world = filled(90 + count as u64, count);
        let mut loaded_count = 0;
        let job = jobs(&world)[7];
        let instance = instance_of(&mut world, job);
        for round in 0..12 {
            restart(&mut world, count);
            loaded_count += (0..count).filter(|node| has_loaded_checkpoint(&world, *node)).count();
            add_instances(&mut world, round * 2);
            assert!(paths(&world, ".checkpoint").len() < 3 && paths(&world, ".rows").len() < 3);
        }
        assert!(loaded_count > 6 * count, "{count} replicas: {loaded_count} of 12 starts");
        assert_eq!(variables_of(&mut world, instance), format!("{{\"note\":\"{}\"}}", "h".repeat(200)));
        let waiting = jobs(&world).len();
        assert!(waiting > 200, "{count} replicas: {waiting} instances");
        complete_all(&mut world);
        assert!(jobs(&world).is_empty(), "{count} replicas");
    }
}

/// Adds instances until so many more snapshots were made of checkpoints.
pub fn until_assembled(world: &mut World, count: u64) {
    let assembled = |world: &World| partition(world, 0).snapshot_status().assembled_count;
    let wanted = assembled(world) + count;
    for _ in 0..200 {
        if assembled(world) >= wanted {
            return;
        }
        add_instances(world, 5);
    }
    panic!("no snapshot is made of a checkpoint: {:?}", partition(world, 0).snapshot_status());
}

#[test]
fn a_disk_with_room_gets_fewer_snapshots() {
    let factor_with = |room_in_snapshots: u64| {
        let checkpoints = CheckpointSettings { layers_max: 0, ..QUICK.checkpoints };
        let mut world = fill(World::with(94, 1, Course { checkpoints, ..QUICK }));
        until_assembled(&mut world, 1);
        let known = |world: &World| {
            let partition = partition(world, 0);
            (partition.snapshot_status().newest_bytes, partition.journal().status().content_bytes)
        };
        let (bytes, log_before) = known(&world);
        world.replicas[0].partition.as_mut().expect("it runs").set_disk_room(room_in_snapshots * bytes);
        until_assembled(&mut world, 1);
        ((known(&world).1 - log_before) as f64 / bytes as f64).round()
    };
    assert_eq!([5, 6].map(factor_with), [2.0, 4.0]);
}

#[test]
fn a_snapshot_that_was_made_of_a_checkpoint_has_all_rows() {
    let mut world = filled(94, 1);
    complete_all(&mut world);
    add_instances(&mut world, 100);
    until_assembled(&mut world, 2);
    assert_eq!(partition(&world, 0).snapshot_status().failed_count, 0);
    let (waiting, snapshot) = (jobs(&world), partition(&world, 0).snapshot_status().newest_index);
    assert!(partition(&world, 0).journal().first_index().get() > 1, "the log alone would not do");
    corrupt(&world, ".checkpoint");
    corrupt(&world, ".rows");
    restart(&mut world, 1);
    assert!(!has_loaded_checkpoint(&world, 0));
    assert!(partition(&world, 0).snapshot_status().newest_index >= snapshot);
    assert_eq!(jobs(&world), waiting);
    complete_all(&mut world);
    assert!(jobs(&world).is_empty());
}

#[test]
fn a_start_beside_a_new_snapshot_loads_the_checkpoint() {
    let mut world = filled(97, 1);
    for _ in 0..2 {
        let before = partition(&world, 0).snapshot_status().assembled_count;
        while partition(&world, 0).snapshot_status().assembled_count == before {
            create(&mut world, b'a');
            world.heal();
        }
        restart(&mut world, 1);
        assert!(has_loaded_checkpoint(&world, 0));
    }
}

/// The copies are damaged, and memory has the rows.
#[test]
fn a_snapshot_is_taken_of_the_tables_when_the_file_of_rows_is_damaged() {
    let mut world = filled(98, 1);
    corrupt(&world, ".rows");
    let status = |world: &World| *partition(world, 0).snapshot_status();
    let before = status(&world);
    for _ in 0..200 {
        if status(&world).taken_count == before.taken_count {
            add_instances(&mut world, 5);
        }
    }
    let after = status(&world);
    assert_eq!((after.taken_count, after.failed_count), (before.taken_count + 1, before.failed_count + 1));
    assert_eq!(after.assembled_count, before.assembled_count);
    assert!(paths(&world, ".tmp").iter().all(|path| !path.to_string_lossy().contains("snapshots")));
}

/// Consensus knows no log before the checkpoint, so the snapshot before it is of no use to the new replica.
#[test]
fn a_group_of_one_grows_after_a_start_from_a_checkpoint() {
    let mut world = World::idle(99, 2);
    (world.founder_count, world.course, world.retired) = (1, QUICK, Some(1));
    world.start(0);
    let mut world = fill(world);
    until_assembled(&mut world, 1);
    add_instances(&mut world, 20);
    world.course.log_bytes = QUIET.log_bytes;
    restart(&mut world, 1);
    assert!(has_loaded_checkpoint(&world, 0));
    decide(&mut world, &[1, 2]);
    world.retired = None;
    world.start(1);
    until_arrived(&mut world, &[1, 2], |_| {});
    assert_eq!(partition(&world, 1).snapshot_status().installed_count, 1);
}

pub fn corrupt(world: &World, suffix: &str) {
    let disk = &world.replicas[0].disk;
    for path in paths(world, suffix) {
        let length = disk.content(&path).expect("it is there").len();
        (0..length).step_by(50).for_each(|offset| disk.corrupt(&path, offset, 0x10));
    }
}

#[test]
fn a_start_does_without_a_damaged_checkpoint() {
    let mut world = filled(95, 1);
    corrupt(&world, ".checkpoint");
    restart(&mut world, 1);
    assert!(!has_loaded_checkpoint(&world, 0));
    complete_all(&mut world);
    assert!(jobs(&world).is_empty());
}

#[test]
fn a_start_loads_the_snapshot_when_the_log_needs_damaged_rows_of_the_checkpoint() {
    let mut world = filled(93, 1);
    let (checkpoints, waiting) = (paths(&world, ".checkpoint"), jobs(&world));
    complete(&mut world, &waiting[..1]);
    assert_eq!(paths(&world, ".checkpoint"), checkpoints, "that is in the log alone");
    corrupt(&world, ".rows");
    restart(&mut world, 1);
    assert!(!has_loaded_checkpoint(&world, 0));
    assert_eq!(jobs(&world), waiting[1..]);
}

/// They are read when they are needed. Then the process ends, and the next start has all rows from snapshot and log.
#[test]
fn rows_of_a_checkpoint_that_are_damaged_are_restored() {
    let mut world = filled(96, 1);
    corrupt(&world, ".rows");
    world.crash(0);
    world.start(0);
    assert!(has_loaded_checkpoint(&world, 0));
    world.failing = Some(0);
    for _ in 0..100 {
        if let Some(partition) = &mut world.replicas[0].partition
            && partition.is_serving()
        {
            let job = partition.engine().state().activatable.range_from((0, i64::MIN)).next();
            let (_, job) = job.expect("instances wait");
            partition.look(|state| state.job(job).is_some());
        }
        world.calm_round();
    }
    let (_, fatal) = world.ended.pop().expect("the process has ended");
    assert!(fatal.to_string().contains("the next start rebuilds these rows"), "{fatal}");
    restart(&mut world, 1);
    assert!(!has_loaded_checkpoint(&world, 0));
    complete_all(&mut world);
    assert!(jobs(&world).is_empty());
}
