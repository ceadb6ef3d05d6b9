//! Disks are restored from inconsistent copies, which were taken file by file while the group was running. Entries that
//! only the newest copy has may be lost, but every replica becomes a voter again without intervention.

use std::path::PathBuf;

use tidemill_core::io::OpenOptions;
use tidemill_core::io::sim::SimDisk;
use tidemill_core::random::Random;

use super::world::{NO_SNAPSHOTS, Profile, World};
use super::{seed_count, seeds};

/// The paths and contents of the files that were copied from a disk.
type Copy = Vec<(PathBuf, Vec<u8>)>;

fn publish_some(world: &mut World, count: u64) {
    for _ in 0..count {
        if let Some(leader) = world.leader() {
            world.publish(leader, None);
        }
        (0..3).for_each(|_| world.reliable_round());
    }
}

/// Copies file by file. The group processes `work` commands after each.
fn copy(world: &mut World, node: usize, work: u64) -> Copy {
    let disk = world.replicas[node].disk.clone();
    let mut files = Vec::new();
    for path in disk.paths() {
        // A file that was removed meanwhile is missing in the copy.
        let Some(content) = disk.inspect(|| disk.content(&path)) else { continue };
        files.push((path, content));
        publish_some(world, work);
    }
    files
}

fn disk_of(copy: &Copy, seed: u64) -> SimDisk {
    let disk = SimDisk::new(seed);
    let files = disk.files();
    for (path, content) in copy {
        let directory = path.parent().expect("a file has a parent");
        files.create_directories(directory).unwrap();
        let options = OpenOptions { write: true, create: true, ..OpenOptions::default() };
        let file = files.open(path, options).unwrap();
        files.write_at(&file, 0, content).unwrap();
        files.sync_data(&file).unwrap();
        files.sync_directory(directory).unwrap();
    }
    disk
}

/// Stops all replicas, replaces their disks with the copies, and starts those in `order` one at a time.
fn load_partition(world: &mut World, copies: &[(usize, Copy)], seed: u64, order: &[usize]) {
    for (node, copy) in copies {
        if world.replicas[*node].partition.is_some() {
            world.crash(*node);
        }
        world.replicas[*node].disk = disk_of(copy, seed + *node as u64);
    }
    world.forget_history();
    for node in order {
        world.start(*node);
        (0..seed % 40).for_each(|_| world.reliable_round());
    }
}

/// Runs until all replicas are voters with intact logs, and then checks that the group tolerates the loss of each.
fn assert_recovers(world: &mut World) {
    let mut whole_rounds = 0;
    for round in 0.. {
        publish_some(world, 1);
        let is_whole =
            |node: usize| world.replicas[node].partition.as_ref().is_some_and(|it| it.is_fully_replicated());
        whole_rounds = if (0..world.replicas.len()).all(is_whole) { whole_rounds + 1 } else { 0 };
        if whole_rounds == 50 {
            break;
        }
        assert!(round < 2000, "not all replicas rejoined: {:?}", world.describe());
    }
    world.heal();
    world.compare_again();
    for node in 0..world.replicas.len() {
        world.isolated = Some(node);
        let done = world.clients.done.len();
        for round in 0.. {
            publish_some(world, 1);
            if world.clients.done.len() >= done + 5 {
                break;
            }
            assert!(round < 200, "without replica {node}: {:?}", world.describe());
        }
        world.heal();
    }
}

/// The two older copies form a majority that is missing entries of the third.
#[test]
fn the_newest_of_three_copies_follows_a_majority_of_older_ones() {
    let mut restart_count = 0;
    for newest in 0..3 {
        let mut world = World::new(7, 3);
        publish_some(&mut world, 5);
        let nodes = [1, 2, 3].map(|step| (newest + step) % 3);
        let copies: Vec<(usize, Copy)> = nodes
            .iter()
            .map(|node| {
                let copy = copy(&mut world, *node, 0);
                publish_some(&mut world, 20);
                (*node, copy)
            })
            .collect();
        // The older ones write new entries before the newest starts.
        load_partition(&mut world, &copies, 39, &nodes[..2]);
        publish_some(&mut world, 10);
        world.start(newest);
        assert_recovers(&mut world);
        restart_count += world.replicas[newest].partition.as_ref().map_or(0, |it| it.restart_count());
    }
    assert_eq!(restart_count, 3, "each time the newest one starts again with an empty log");
}

/// Crashes and restarts the leader, so that another replica leads in a later term.
fn change_leader(world: &mut World) {
    let leader = world.leader().unwrap_or(0);
    world.crash(leader);
    (0..60).for_each(|_| world.reliable_round());
    world.start(leader);
    (0..30).for_each(|_| world.reliable_round());
}

/// The newest copy has a later term, so it deposes the leader, and it has the longest log, so it can win the election.
/// But the others have committed new entries in the meantime, and do not accept its log.
#[test]
fn a_newest_copy_that_wins_an_election_steps_down() {
    seeds(50_000, 10, |seed| {
        let mut world = World::new(seed, 3);
        publish_some(&mut world, 5);
        let older = [1, 2].map(|node| (node, copy(&mut world, node, 0)));
        (0..3).for_each(|_| change_leader(&mut world));
        publish_some(&mut world, 20);
        let newest = (0, copy(&mut world, 0, 0));
        let [first, second] = older;
        load_partition(&mut world, &[first, second, newest], seed, &[1, 2]);
        (0..60).for_each(|_| world.reliable_round());
        publish_some(&mut world, 10);
        assert!(!world.clients.done.is_empty(), "the older copies work");
        world.start(0);
        assert_recovers(&mut world);
    });
}

#[test]
fn a_group_recovers_from_copies_taken_at_arbitrary_times() {
    seeds(40_000, seed_count() / 4, |seed| {
        let mut random = Random::new(seed);
        let profile = Profile { log_bytes: 8 << 10, ..NO_SNAPSHOTS };
        let mut world = World::with(seed, 3, if seed % 2 == 0 { profile } else { NO_SNAPSHOTS });
        let mut copies = Vec::new();
        let first = random.below(3) as usize;
        for node in [first, (first + 1) % 3, (first + 2) % 3] {
            publish_some(&mut world, random.below(40));
            if random.below(3) == 0 {
                change_leader(&mut world);
            }
            let work = random.below(3);
            copies.push((node, copy(&mut world, node, work)));
        }
        let mut order = [0, 1, 2];
        order.rotate_left(random.below(3) as usize);
        if random.below(2) == 0 {
            order.swap(0, 1);
        }
        load_partition(&mut world, &copies, seed, &order);
        assert_recovers(&mut world);
    });
}

/// A broker is started with an empty disk by mistake, and shortly afterward with an old copy. The leader still expects
/// the empty incarnation, and ignores the messages of the old one.
#[test]
fn an_old_copy_in_place_of_an_empty_disk_rejoins() {
    for rounds in 1..40 {
        let mut world = World::new(rounds, 3);
        publish_some(&mut world, 5);
        let node = (world.leader().expect("one leads") + 1) % 3;
        let old = copy(&mut world, node, 0);
        publish_some(&mut world, 20);
        world.wipe(node);
        world.start(node);
        (0..rounds).for_each(|_| world.reliable_round());
        world.crash(node);
        world.replicas[node].disk = disk_of(&old, rounds);
        world.start(node);
        assert_recovers(&mut world);
    }
}
