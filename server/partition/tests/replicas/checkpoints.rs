//! Checkpoints: starts, transfers and backups, with and without corruption.

use std::path::{Path, PathBuf};

use tidemill_core::io::Files;
use tidemill_core::io::sim::Fault;
use tidemill_journal::{Identity, checksum};
use tidemill_partition::snapshot::{
    CheckpointSettings, OpenSnapshot, SnapshotMeta, SnapshotStatus, open_up_to,
};
use tidemill_record::frame::encoded;
use tidemill_record::value::HistoryDeletionValue;
use tidemill_record::{HistoryDeletionIntent, HistoryDeletionType, ValueType};

use super::cold_rows::{complete, complete_all, create, instance_of, jobs, partition, variables_of};
use super::jobs::deploy;
use super::members::{set_desired_voters, until_reconfigured};
use super::world::{NO_SNAPSHOTS, Profile, World};

/// A checkpoint after about ten instances.
pub const QUICK: Profile = Profile {
    log_bytes: 12 << 10,
    checkpoints: CheckpointSettings { log_factor: 0, copied_above: 0, file_bytes: 32 << 10 },
    ..NO_SNAPSHOTS
};

pub fn settle(world: &mut World) {
    (0..60).for_each(|_| world.reliable_round());
}

/// Lets minutes pass without any command.
pub fn idle(world: &mut World, minutes: u64) {
    for _ in 0..2 * minutes {
        world.now_ns += 30_000_000_000;
        (0..2).for_each(|_| settle(world));
    }
}

pub fn add_instances(world: &mut World, count: usize, at_once: usize) {
    for number in 0..count {
        create(world, b'a' + (number % 20) as u8);
        if (number + 1) % at_once == 0 {
            world.heal();
        }
    }
    settle(world);
}

/// Adds 200 waiting instances.
pub fn fill(mut world: World) -> World {
    settle(&mut world);
    deploy(&mut world);
    add_instances(&mut world, 200, 5);
    while partition(&world, 0).journal().first_index().get() == 1 {
        next_snapshot(&mut world);
    }
    world
}

pub fn paths(world: &World, suffix: &str) -> Vec<PathBuf> {
    let paths = world.replicas[0].disk.paths();
    paths.into_iter().filter(|path| path.to_string_lossy().ends_with(suffix)).collect()
}

pub fn status(world: &World) -> SnapshotStatus {
    *partition(world, 0).snapshot_status()
}

pub fn restart(world: &mut World) {
    (0..world.replicas.len()).for_each(|node| world.crash(node));
    world.heal();
    settle(world);
}

/// The snapshots of a replica, newest first.
fn opened(world: &World, node: usize) -> Vec<OpenSnapshot> {
    let identity = Identity { cluster: 7, partition: 1 };
    open_up_to(&world.replicas[node].disk, Path::new("partition-1/snapshots"), identity, u64::MAX).unwrap()
}

/// Reads all rows of each snapshot, which must match its digests.
pub fn read_all(world: &World, node: usize) -> Vec<SnapshotMeta> {
    opened(world, node)
        .iter()
        .map(|snapshot| snapshot.read(&world.replicas[node].disk, &mut |_| {}).unwrap())
        .collect()
}

/// Runs other instances to completion until a snapshot was taken.
pub fn next_snapshot(world: &mut World) {
    let before = status(world).taken_count;
    for _ in 0..2_000 {
        if status(world).taken_count > before {
            return settle(world);
        }
        create(world, b'p');
        world.heal();
        complete(world, &[*jobs(world).last().expect("a job is waiting")]);
    }
    panic!("no snapshot is taken: {:?}", status(world));
}

/// Checks that the instances of these jobs, which [`add_instances`] has created, have their variables and can complete.
pub fn check_instances(world: &mut World, waiting: &[i64]) {
    assert_eq!(jobs(world), waiting);
    let instance = instance_of(world, waiting[7]);
    assert_eq!(variables_of(world, instance), format!("{{\"note\":\"{}\"}}", "h".repeat(200)));
    complete_all(world);
    assert!(jobs(world).is_empty());
}

fn corrupt(world: &World, suffix: &str) {
    let disk = &world.replicas[0].disk;
    for path in paths(world, suffix) {
        let length = disk.content(&path).expect("it exists").len();
        (0..length).step_by(50).for_each(|offset| disk.corrupt(&path, offset, 0x10));
    }
}

#[test]
fn starts_continue_from_checkpoints() {
    for count in [1, 3] {
        let mut world = fill(World::with(90 + count as u64, count, QUICK));
        for round in 0..8 {
            restart(&mut world);
            assert!((0..count).all(|node| partition(&world, node).snapshot_status().has_loaded_checkpoint));
            add_instances(&mut world, round * 2, 1);
        }
        let waiting = jobs(&world);
        assert_eq!(waiting.len(), 256);
        check_instances(&mut world, &waiting);
    }
}

#[test]
fn a_start_survives_the_loss_of_one_checkpoint_and_one_copy_of_all_spill_files() {
    for (snapshot, copy, is_deleted) in
        [(0, ".a.rows", false), (1, ".a.rows", true), (1, ".b.rows", false), (0, ".b.rows", true)]
    {
        let mut world = fill(World::with(95, 1, QUICK));
        let waiting = jobs(&world);
        // The replay needs spilled rows.
        complete(&mut world, &waiting[100..]);
        settle(&mut world);
        world.crash(0);
        corrupt(&world, paths(&world, ".snapshot").iter().nth_back(snapshot).unwrap().to_str().unwrap());
        corrupt(&world, copy);
        paths(&world, copy)
            .iter()
            .filter(|_| is_deleted)
            .for_each(|path| world.replicas[0].disk.unlink(path).unwrap());
        world.heal();
        assert!(status(&world).has_loaded_checkpoint);
        check_instances(&mut world, &waiting[..100]);
    }
}

#[test]
fn scrubbing_restores_the_second_copy_of_rows_that_are_never_read() {
    for [first, second] in [[".a.rows", ".b.rows"], [".b.rows", ".a.rows"]] {
        let mut world = fill(World::with(96, 1, Profile { log_bytes: 1, ..QUICK }));
        restart(&mut world);
        let (waiting, corrupted) = (jobs(&world), paths(&world, first));
        corrupt(&world, first);
        while status(&world).checkpoint_count < 135 {
            next_snapshot(&mut world);
        }
        idle(&mut world, 3);
        assert!(paths(&world, first).iter().all(|path| !corrupted.contains(path)));
        assert_eq!(status(&world).failed_count, 0);
        corrupt(&world, second);
        restart(&mut world);
        check_instances(&mut world, &waiting);
    }
}

#[test]
fn an_idle_partition_replaces_missing_copies() {
    let mut world = fill(World::with(97, 1, QUICK));
    let waiting = jobs(&world);
    for copy in [".a.rows", ".b.rows", ".a.rows"] {
        world.crash(0);
        paths(&world, copy).iter().for_each(|path| world.replicas[0].disk.unlink(path).unwrap());
        world.heal();
        idle(&mut world, 4);
        assert_eq!(read_all(&world, 0).len(), 2);
    }
    check_instances(&mut world, &waiting);
}

#[test]
fn a_replica_that_loses_both_copies_recovers_from_the_others() {
    let mut world = fill(World::with(98, 3, QUICK));
    restart(&mut world);
    let waiting = jobs(&world);
    corrupt(&world, ".rows");
    world.failing = Some(0);
    world.replicas[0].partition.as_mut().unwrap().try_read_state(|state| state.job(waiting[0]).is_some());
    for _ in 0..500 {
        if world.exited.is_empty() {
            world.reliable_round();
        }
    }
    let (_, fatal) = world.exited.pop().expect("the process has exited");
    assert!(fatal.to_string().contains("either copy of a spill file"), "{fatal}");
    world.heal();
    (0..5).for_each(|_| settle(&mut world));
    assert_eq!(status(&world).installed_count, 1);
    check_instances(&mut world, &waiting);
}

/// One disk operation fails while rows are reloaded, rewritten and checkpointed. Later, the power fails.
#[test]
fn a_fault_in_any_operation_leaves_two_complete_snapshots() {
    for fault in [Fault::Error(5), Fault::BitRot] {
        let mut failed_count = 0;
        for number in 0.. {
            let checkpoints = CheckpointSettings { file_bytes: 0, ..QUICK.checkpoints };
            let mut world =
                World::with(99, 1, Profile { hot_bytes_max: 0, checkpoints, log_bytes: 1, ..QUICK });
            settle(&mut world);
            deploy(&mut world);
            add_instances(&mut world, 10, 5);
            idle(&mut world, 2);
            let (waiting, disk) = (jobs(&world), world.replicas[0].disk.clone());
            let faulty = disk.index() + number;
            disk.inject(faulty, fault);
            world.replicas[0]
                .partition
                .as_mut()
                .unwrap()
                .try_read_state(|state| state.job(waiting[0]).is_some());
            idle(&mut world, 4);
            if disk.index() <= faulty {
                break;
            }
            failed_count += status(&world).failed_count;
            world.crash(0);
            corrupt(&world, [".a.rows", ".b.rows"][number as usize / 2 % 2]);
            world.start(0);
            assert_eq!(read_all(&world, 0).len(), 2, "{fault:?} in operation {number}");
            world.heal();
            check_instances(&mut world, &waiting);
        }
        assert!(failed_count > 0, "{fault:?}: {failed_count} snapshots failed");
    }
}

/// Flips a bit in the body of a block, and recomputes the checksums of the file.
fn falsify(world: &World, path: &Path, block_number: usize, offset: usize) {
    let disk = &world.replicas[0].disk;
    let (mut content, mut start, mut before) = (disk.content(path).unwrap(), 0, 0u64);
    for number in 0.. {
        let Some(block) = content.get_mut(start..).filter(|block| !block.is_empty()) else { break };
        block[64 + offset] ^= u8::from(number == block_number);
        let end = 64 + u32::from_le_bytes(block[48..52].try_into().unwrap()) as usize;
        block[56..64].copy_from_slice(&before.to_le_bytes());
        before = checksum(&block[16..end]);
        block[8..16].copy_from_slice(&before.to_le_bytes());
        start += end.next_multiple_of(4_096);
    }
    disk.overwrite(path, 0, &content);
}

#[test]
fn a_checkpoint_of_a_release_with_other_tables_is_loaded_row_by_row() {
    let mut world = fill(World::with(100, 1, Profile { hot_bytes_max: 20_000, ..QUICK }));
    let (waiting, former) = (jobs(&world), paths(&world, ".rows"));
    // The number of the first table that can spill.
    paths(&world, ".snapshot").iter().for_each(|path| falsify(&world, path, 2, 8));
    restart(&mut world);
    assert_eq!(read_all(&world, 0).len(), 2);
    idle(&mut world, 3);
    assert!(paths(&world, ".rows").iter().all(|path| !former.contains(path)));
    restart(&mut world);
    check_instances(&mut world, &waiting);
}

#[test]
fn a_checkpoint_whose_rows_do_not_add_up_is_discarded() {
    let mut world = fill(World::with(101, 1, QUICK));
    for path in paths(&world, ".snapshot") {
        let content = world.replicas[0].disk.content(&path).unwrap();
        let kinds = content.chunks(4_096).filter(|page| page.starts_with(b"TMSN")).map(|page| page[28]);
        // The hash of the first part.
        falsify(&world, &path, kinds.take_while(|kind| *kind != 5).count(), 24);
    }
    restart(&mut world);
    add_instances(&mut world, 60, 5);
    assert!(status(&world).failed_count > 0 && status(&world).taken_count == 0, "{:?}", status(&world));
    assert!(status(&world).digest_mismatch_count > 0);
}

#[test]
fn an_open_checkpoint_stays_readable_after_its_files_are_deleted() {
    let mut world = fill(World::with(114, 1, QUICK));
    let (open, before, former) = (opened(&world, 0), read_all(&world, 0), paths(&world, ".rows"));
    corrupt(&world, ".a.rows");
    complete_all(&mut world);
    idle(&mut world, 3);
    assert!(before.iter().all(SnapshotMeta::is_checkpoint) && !paths(&world, ".rows").contains(&former[0]));
    let after = open.iter().map(|snapshot| snapshot.read(&world.replicas[0].disk, &mut |_| {}).unwrap());
    assert_eq!(after.collect::<Vec<_>>(), before);
}

#[test]
fn a_new_replica_receives_a_checkpoint_as_a_full_snapshot() {
    let mut world = World::idle(118, 2);
    (world.initial_member_count, world.profile, world.retired) = (1, QUICK, Some(1));
    world.start(0);
    let mut world = fill(world);
    let (sent, waiting) = (read_all(&world, 0).remove(0), jobs(&world));
    corrupt(&world, ".a.rows");
    set_desired_voters(&mut world, &[1, 2]);
    world.retired = None;
    world.start(1);
    until_reconfigured(&mut world, &[1, 2], |_| {});
    assert!(sent.is_checkpoint());
    assert_eq!(partition(&world, 1).snapshot_status().installed_count, 1);
    (0..3).for_each(|_| settle(&mut world));
    restart(&mut world);
    assert!(partition(&world, 1).snapshot_status().has_loaded_checkpoint);
    assert_eq!(partition(&world, 1).engine().table_digests(), partition(&world, 0).engine().table_digests());
    check_instances(&mut world, &waiting);
}

#[test]
fn a_replica_that_has_missed_many_checkpoints_catches_up_from_the_retained_log() {
    let mut world = fill(World::with(102, 3, Profile { retention_bytes: 1 << 20, ..QUICK }));
    let leader = world.leader().unwrap();
    let (absent, before) = ((leader + 1) % 3, *partition(&world, leader).snapshot_status());
    world.crash(absent);
    world.retired = Some(absent);
    while partition(&world, leader).snapshot_status().checkpoint_count < before.checkpoint_count + 4 {
        add_instances(&mut world, 5, 5);
    }
    let compacted = |world: &World| partition(world, leader).snapshot_status().compacted_segment_count;
    let count = compacted(&world);
    while compacted(&world) == count {
        add_instances(&mut world, 5, 5);
    }
    world.retired = None;
    world.heal();
    assert_eq!(partition(&world, absent).snapshot_status().installed_count, 0);
}

#[test]
fn the_erasure_of_spill_files_survives_its_pause_and_a_restart() {
    let mut world = fill(World::with(120, 1, Profile { hot_bytes_max: 20_000, ..QUICK }));
    let is_stored = |world: &World| {
        let mut contents =
            paths(world, ".rows").into_iter().filter_map(|it| world.replicas[0].disk.content(&it));
        contents.any(|bytes| bytes.windows(200).any(|it| it == [b'Q'; 200]))
    };
    let erase = |world: &mut World, job: i64| {
        let resource_key = instance_of(world, job);
        complete(world, &[job]);
        let resource_type = HistoryDeletionType::ProcessInstance;
        let value = encoded(&HistoryDeletionValue { resource_key, resource_type, ..Default::default() });
        let (intent, request) = (HistoryDeletionIntent::Delete.into(), world.next_request());
        assert!(world.command(0, ValueType::HistoryDeletion, intent, resource_key, &value, request));
        world.heal();
    };
    create(&mut world, b'Q');
    add_instances(&mut world, 100, 5);
    let waiting = jobs(&world);
    // The second deletion falls into the pause after the first pass.
    erase(&mut world, waiting[waiting.len() - 1]);
    (0..5).for_each(|_| settle(&mut world));
    erase(&mut world, waiting[200]);
    (0..2).for_each(|_| next_snapshot(&mut world));
    assert!(is_stored(&world) && !paths(&world, ".erase.rows").is_empty());
    restart(&mut world);
    idle(&mut world, 3);
    (0..2).for_each(|_| next_snapshot(&mut world));
    assert!(!is_stored(&world) && paths(&world, ".erase.rows").is_empty());
    let waiting = jobs(&world);
    check_instances(&mut world, &waiting);
}
