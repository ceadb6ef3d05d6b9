//! The disk space of snapshots and spill files follows the size of the state.

use tidemill_core::random::Random;
use tidemill_partition::snapshot::CheckpointSettings;

use super::checkpoints::{QUICK, add_instances, fill, idle, next_snapshot, paths, read_all, restart, status};
use super::cold_rows::{complete, complete_all, jobs, partition};
use super::world::{Profile, World};

/// Segments are large enough that their padding hardly matters.
const LARGE: Profile = Profile {
    log_bytes: 256 << 10,
    hot_bytes_max: 400 << 10,
    checkpoints: CheckpointSettings { log_factor: 20, copied_above: 200 << 10, file_bytes: 256 << 10 },
    ..QUICK
};

fn bytes_of(world: &World, suffix: &str) -> u64 {
    paths(world, suffix).iter().map(|path| world.replicas[0].disk.content(path).unwrap().len() as u64).sum()
}

fn disk_bytes(world: &World) -> u64 {
    bytes_of(world, ".rows") + bytes_of(world, ".snapshot")
}

#[test]
fn disk_use_follows_the_state_while_instances_end_in_random_order() {
    let (mut world, mut random) = (fill(World::with(120, 1, LARGE)), Random::new(1));
    add_instances(&mut world, 9_000, 30);
    let (mut waiting, full_bytes) = (jobs(&world), disk_bytes(&world));
    for round in 0..6 {
        let ending: Vec<i64> = waiting.extract_if(.., |_| random.below(12) == 0).collect();
        complete(&mut world, &ending);
        if round % 3 == 2 {
            restart(&mut world);
        }
        idle(&mut world, 4);
        let (disk, rows) = (disk_bytes(&world), partition(&world, 0).engine().row_bytes());
        assert!(disk <= 3 * rows, "round {round}: {disk} bytes for {rows} bytes of rows");
        assert_eq!((read_all(&world, 0).len(), &jobs(&world)), (2, &waiting));
    }
    complete_all(&mut world);
    idle(&mut world, 5);
    assert!(disk_bytes(&world) < full_bytes / 10, "{} of {full_bytes} bytes remain", disk_bytes(&world));
    assert!(read_all(&world, 0).iter().all(|meta| !meta.is_checkpoint()));
    let before = status(&world);
    idle(&mut world, 10);
    assert_eq!((status(&world), before.failed_count), (before, 0), "an idle partition does nothing");
    restart(&mut world);
    assert!(jobs(&world).is_empty());
}

#[test]
fn rows_that_have_not_changed_are_not_written_again() {
    let mut world = fill(World::with(121, 1, LARGE));
    add_instances(&mut world, 3_000, 30);
    next_snapshot(&mut world);
    let before = read_all(&world, 0).remove(0);
    (0..2).for_each(|_| next_snapshot(&mut world));
    let after = read_all(&world, 0).remove(0);
    assert!(before.spill_files.keys().rev().skip(1).all(|file| after.spill_files.contains_key(file)));
    assert!(after.bytes < after.state_bytes / 5, "{after:?}");
}
