//! Snapshots that are appended to the file of an earlier one.

use std::path::{Path, PathBuf};

use tidemill_core::io::{Files, OpenOptions};
use tidemill_core::level::Level;
use tidemill_journal::{Identity, checksum};
use tidemill_partition::snapshot::{
    CheckpointSettings, OpenSnapshot, SnapshotMeta, SnapshotStatus, open_up_to,
};

use super::checkpoints::{QUICK, add_instances, corrupt, fill, has_loaded_checkpoint, paths, restart};
use super::cold_rows::{complete, complete_all, create, instance_of, jobs, partition, variables_of};
use super::members::{decide, until_arrived};
use super::world::{Course, World};

const PAGE: usize = 4_096;
const DIRECTORY: &str = "partition-1/snapshots";

fn status(world: &World) -> SnapshotStatus {
    *partition(world, 0).snapshot_status()
}

/// The snapshots of a replica, newest first.
fn opened(world: &World, node: usize) -> Vec<OpenSnapshot> {
    let identity = Identity { cluster: 7, partition: 1 };
    open_up_to(&world.replicas[node].disk, Path::new(DIRECTORY), identity, u64::MAX).unwrap()
}

/// Reads all rows of each, which have to add up.
fn read_all(world: &World, node: usize) -> Result<Vec<SnapshotMeta>, String> {
    let read = |snapshot: &OpenSnapshot| snapshot.read(&world.replicas[node].disk, &mut |_| {});
    opened(world, node).iter().map(read).collect::<Result<_, _>>().map_err(|error| error.to_string())
}

/// The files of the older and of the newer snapshot.
fn files(world: &World) -> [PathBuf; 2] {
    paths(world, ".snapshot").try_into().expect("there are two")
}

fn length(world: &World, path: &Path) -> u64 {
    world.replicas[0].disk.content(path).expect("it is there").len() as u64
}

/// Writes log and leaves no row behind.
fn pass_instance(world: &mut World) {
    create(world, b'p');
    world.heal();
    let newest = *jobs(world).last().expect("it waits");
    complete(world, &[newest]);
}

fn pass_until(world: &mut World, mut is_done: impl FnMut(&World) -> bool) {
    for _ in 0..2_000 {
        if is_done(world) {
            return;
        }
        pass_instance(world);
    }
    panic!("it does not happen: {:?}", status(world));
}

fn next_snapshot(world: &mut World) {
    let before = status(world).taken_count;
    pass_until(world, |world| status(world).taken_count > before);
    (0..5).for_each(|_| world.calm_round());
}

/// 600 instances wait, and both snapshots have them in an earlier layer.
fn layered(world: World) -> World {
    let mut world = fill(world);
    (0..2).for_each(|_| add_instances(&mut world, 250));
    (0..5).for_each(|_| next_snapshot(&mut world));
    assert!(read_all(&world, 0).unwrap().iter().all(|meta| meta.layer_count > 1));
    world
}

fn start_without_checkpoint(world: &mut World) {
    world.crash(0);
    let disk = world.replicas[0].disk.clone();
    paths(world, ".checkpoint").iter().for_each(|path| disk.unlink(path).unwrap());
    world.heal();
    (0..60).for_each(|_| world.calm_round());
    assert!(!has_loaded_checkpoint(world, 0));
    assert!(partition(world, 0).journal().first_index().get() > 1, "the log alone would not do");
}

#[test]
fn rows_that_have_not_changed_are_not_written_again_and_the_log_stays_short() {
    let mut world = layered(World::with(110, 1, QUICK));
    let log_bytes = |world: &World| partition(world, 0).journal().status().content_bytes;
    let ([older, _], log_before) = (files(&world), log_bytes(&world));
    let before = world.replicas[0].disk.content(&older).unwrap();
    next_snapshot(&mut world);
    let ([_, newer], meta) = (files(&world), read_all(&world, 0).unwrap().remove(0));
    let after = world.replicas[0].disk.content(&newer).unwrap();
    assert!(after.starts_with(&before) && after.len() as u64 == meta.bytes);
    let written = (after.len() - before.len()) as u64;
    assert!(written < meta.state_bytes / 4, "{written} bytes of {}", meta.state_bytes);
    let between = (log_bytes(&world) - log_before) as f64 / meta.state_bytes as f64;
    assert_eq!(between.round(), 1.0, "it is twice the state when all is written");
}

#[test]
fn each_layer_has_all_rows_while_instances_come_and_go() {
    let checkpoints = CheckpointSettings { layers_max: 3, ..QUICK.checkpoints };
    let mut world = fill(World::with(111, 1, Course { checkpoints, hot_bytes_max: 20_000, ..QUICK }));
    add_instances(&mut world, 200);
    let mut counts = Vec::new();
    for round in 0..16 {
        let waiting = jobs(&world);
        let ending: Vec<i64> = match round % 2 {
            0 => waiting.into_iter().take(40).collect(),
            _ => waiting.into_iter().skip(round).step_by(37).collect(),
        };
        complete(&mut world, &ending);
        add_instances(&mut world, 25);
        next_snapshot(&mut world);
        counts.push(read_all(&world, 0).unwrap()[0].layer_count);
        if round % 5 == 4 {
            restart(&mut world, 1);
        }
        assert_eq!(status(&world).failed_count, 0);
    }
    assert_eq!(counts.iter().max(), Some(&3));
    assert!(counts.iter().skip_while(|count| **count < 3).any(|count| *count == 1), "{counts:?}");
    let waiting = jobs(&world);
    start_without_checkpoint(&mut world);
    assert_eq!(jobs(&world), waiting);
    complete_all(&mut world);
    assert!(jobs(&world).is_empty());
}

#[test]
fn a_start_does_without_either_file() {
    for which in 0..2 {
        let mut world = layered(World::with(112, 1, QUICK));
        let (waiting, damaged) = (jobs(&world), files(&world)[which].clone());
        corrupt(&world, damaged.to_str().unwrap());
        start_without_checkpoint(&mut world);
        assert_eq!(jobs(&world), waiting);
    }
}

#[test]
fn damage_in_an_early_layer_ends_with_a_new_file() {
    let mut world = layered(World::with(113, 1, QUICK));
    let [older, _] = files(&world);
    let content = world.replicas[0].disk.content(&older).unwrap();
    let note = content.windows(200).position(|bytes| bytes == [b'c'; 200]).expect("it waits");
    world.replicas[0].disk.corrupt(&older, note, 1);
    assert!(read_all(&world, 0).unwrap_err().contains("do not match their hash"));
    // Every other snapshot is a layer of this file.
    for _ in 0..2 * 16 {
        if read_all(&world, 0).is_err() {
            next_snapshot(&mut world);
        }
    }
    assert_eq!(read_all(&world, 0).unwrap()[0].layer_count, 1);
    assert_eq!(status(&world).failed_count, 0);
}

#[test]
fn an_open_snapshot_stays_what_it_was() {
    let mut world = layered(World::with(114, 1, QUICK));
    let (open, before) = (opened(&world, 0), read_all(&world, 0).unwrap());
    let waiting = jobs(&world);
    complete(&mut world, &waiting[..100]);
    (0..2).for_each(|_| next_snapshot(&mut world));
    assert!(
        read_all(&world, 0).unwrap().iter().all(|meta| meta.index > before[0].index && meta.layer_count > 2)
    );
    let after = open.iter().map(|snapshot| snapshot.read(&world.replicas[0].disk, &mut |_| {}).unwrap());
    assert_eq!(after.collect::<Vec<_>>(), before);
}

#[test]
fn what_a_crash_has_left_of_a_layer_does_not_count() {
    let mut world = layered(World::with(115, 1, QUICK));
    let ([older, _], before) = (files(&world), read_all(&world, 0).unwrap());
    world.replicas[0].disk.overwrite(&older, before[1].bytes as usize, &vec![7; 100 * PAGE + 512]);
    assert_eq!(read_all(&world, 0).unwrap(), before);
    next_snapshot(&mut world);
    let meta = read_all(&world, 0).unwrap().remove(0);
    assert_eq!(
        (meta.layer_count, meta.bytes),
        (before[1].layer_count + 1, length(&world, &files(&world)[1]))
    );
}

/// Has the head of each checkpoint tell another digest, under sound checksums.
fn falsify_checkpoints(world: &World, done: &mut Vec<PathBuf>) {
    let disk = &world.replicas[0].disk;
    for path in paths(world, ".checkpoint") {
        if done.contains(&path) {
            continue;
        }
        let (mut content, mut start, mut before) = (disk.content(&path).unwrap(), 0, 0u64);
        content[64 + 48 + 16] ^= 1;
        while let Some(block) = content.get_mut(start..).filter(|block| !block.is_empty()) {
            let end = 64 + u32::from_le_bytes(block[48..52].try_into().unwrap()) as usize;
            block[56..64].copy_from_slice(&before.to_le_bytes());
            before = checksum(&block[16..end]);
            block[8..16].copy_from_slice(&before.to_le_bytes());
            start += end.next_multiple_of(PAGE);
        }
        disk.overwrite(&path, 0, &content);
        done.push(path);
    }
}

#[test]
fn a_layer_whose_rows_do_not_add_up_is_taken_back() {
    let mut world = layered(World::with(116, 1, QUICK));
    let (before, mut done) = (read_all(&world, 0).unwrap(), Vec::new());
    pass_until(&mut world, |world| {
        falsify_checkpoints(world, &mut done);
        status(world).failed_count > 0
    });
    assert_eq!(status(&world).wrong_count, 1);
    assert_eq!(read_all(&world, 0).unwrap(), before);
    assert_eq!(length(&world, &files(&world)[0]), before[1].bytes);
}

#[test]
fn there_are_no_layers_until_the_upgrade_is_finished() {
    let mut world = fill(World::with(117, 1, Course { level: Level::RELEASE_0_1, ..QUICK }));
    (0..4).for_each(|_| next_snapshot(&mut world));
    assert!(status(&world).assembled_count >= 4);
    for path in files(&world) {
        assert_eq!(world.replicas[0].disk.content(&path).unwrap()[..8], *b"TMSN\x01\0\0\0");
    }
    world.course.level = Level::RELEASE_0_2;
    restart(&mut world, 1);
    (0..3).for_each(|_| next_snapshot(&mut world));
    assert_eq!(status(&world).appended_count, 1);
}

#[test]
fn a_new_replica_gets_a_file_with_layers_and_starts_from_it() {
    let mut world = World::idle(118, 2);
    (world.founder_count, world.course, world.retired) = (1, QUICK, Some(1));
    world.start(0);
    let mut world = layered(world);
    let (sent, waiting) = (read_all(&world, 0).unwrap().remove(0), jobs(&world));
    decide(&mut world, &[1, 2]);
    world.retired = None;
    world.start(1);
    until_arrived(&mut world, &[1, 2], |_| {});
    assert_eq!(read_all(&world, 1).unwrap().last(), Some(&sent));
    restart(&mut world, 2);
    assert_eq!(partition(&world, 1).engine().table_digests(), partition(&world, 0).engine().table_digests());
    assert_eq!(jobs(&world), waiting);
}

/// `kept/layers.tar.gz` has the directory of a partition without its checkpoint, as the first commit with layers wrote it.
#[test]
fn a_kept_directory_with_layers_opens() {
    let mut world = World::idle(119, 1);
    let disk = world.replicas[0].disk.clone();
    let packed = include_bytes!("../kept/layers.tar.gz");
    for entry in tar::Archive::new(flate2::read::GzDecoder::new(&packed[..])).entries().unwrap() {
        let (mut entry, mut content) = (entry.unwrap(), Vec::new());
        let path = entry.path().unwrap().into_owned();
        std::io::copy(&mut entry, &mut content).unwrap();
        disk.create_directories(path.parent().unwrap()).unwrap();
        let file =
            disk.open(&path, OpenOptions { write: true, create: true, ..OpenOptions::default() }).unwrap();
        disk.write_at_durable(&file, 0, &content).unwrap();
    }
    assert!(read_all(&world, 0).unwrap().iter().map(|meta| meta.layer_count > 1).eq([true; 2]));
    (world.course, world.now_ns) = (QUICK, 1_000_000_000_000);
    world.start(0);
    (0..60).for_each(|_| world.calm_round());
    let waiting = jobs(&world);
    assert_eq!(waiting.len(), 600);
    let instance = instance_of(&mut world, waiting[7]);
    assert_eq!(variables_of(&mut world, instance), format!("{{\"note\":\"{}\"}}", "h".repeat(200)));
    complete_all(&mut world);
    assert!(jobs(&world).is_empty());
}
