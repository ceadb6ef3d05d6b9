//! Replicas detect that their tables differ. The diverged replica exits and rebuilds its tables at the next startup.

use tidemill_engine::table::{SnapshotRows, SnapshotStep};
use tidemill_engine::{Engine, StateLoader};
use tidemill_partition::Partition;

use super::world::World;
use super::{check_acknowledged, seeds};

impl World {
    /// The total number of successful consistency checks.
    pub fn comparisons(&self) -> u64 {
        let running = self.replicas.iter().filter_map(|replica| replica.partition.as_ref());
        running.map(Partition::comparison_count).sum()
    }
}

/// Removes the last row from a replica's tables, to simulate a hardware fault or a bug.
fn inject_divergence(engine: &mut Engine, applied: u64) {
    let before = engine.digest();
    let (mut rows, mut slice) = (Vec::new(), Vec::new());
    engine.begin_snapshot(applied);
    loop {
        slice.clear();
        let step = engine.snapshot_slice(1 << 20, &mut slice);
        rows.extend_from_slice(&slice);
        match step {
            SnapshotStep::More => {}
            SnapshotStep::Done => break,
            SnapshotStep::Dropped => panic!("nothing rolls it back"),
        }
    }
    let mut last = 0;
    let mut walk = SnapshotRows::new(&rows);
    loop {
        let start = walk.offset();
        if walk.next().is_none() {
            break;
        }
        last = start;
    }
    assert!(last > 0, "there is more than one row");
    let mut loader = StateLoader::default();
    loader.take(&rows[..last]).expect("its own rows");
    engine.adopt(loader.finish().expect("its own rows"), applied);
    assert_ne!(engine.digest(), before);
}

fn busy(world: &mut World, rounds: usize) {
    for _ in 0..rounds {
        if let Some(leader) = world.leader() {
            world.publish(leader, None);
        }
        world.reliable_round();
    }
}

fn check(seed: u64, is_leader_affected: bool) {
    let mut world = World::new(seed, 3);
    (0..60).for_each(|_| world.reliable_round());
    busy(&mut world, 40);
    world.heal();
    let leader = world.leader().expect("one leads");
    let node = if is_leader_affected { leader } else { (leader + 1 + seed as usize % 2) % 3 };
    let partition = world.replicas[node].partition.as_mut().expect("it runs");
    let applied = partition.applied_index();
    inject_divergence(partition.engine_mut(), applied);
    world.diverged = Some(node);
    busy(&mut world, 120);
    let [(exited, fatal)] = &world.exited[..] else { panic!("one exits: {:?}", world.describe()) };
    assert_eq!(*exited, node);
    assert!(
        fatal.reason.contains("partition 1: the state differs") && fatal.reason.contains("in table"),
        "{fatal}"
    );
    assert!(world.leader().is_some_and(|leader| leader != node), "another one leads: {:?}", world.describe());
    for other in (0..3).filter(|other| *other != node) {
        let partition = world.replicas[other].partition.as_ref().expect("the others keep running");
        assert!(partition.differs_at().is_some(), "they detect the divergence");
    }
    // The replica rebuilds its tables from the log. The harness compares all digests.
    world.start(node);
    busy(&mut world, 60);
    check_acknowledged(&mut world);
    for replica in &world.replicas {
        assert_eq!(replica.partition.as_ref().expect("it runs").differs_at(), None, "all agree again");
    }
    assert_eq!(world.exited.len(), 1);
}

#[test]
fn a_diverged_follower_exits() {
    seeds(40_000, 6, |seed| check(seed, false));
}

#[test]
fn a_diverged_leader_steps_down_and_exits() {
    seeds(41_000, 6, |seed| check(seed, true));
}

/// No replica exits while all tables are equal.
#[test]
fn equal_tables_are_compared_and_no_replica_exits() {
    let mut world = World::new(42_000, 3);
    (0..60).for_each(|_| world.reliable_round());
    busy(&mut world, 200);
    check_acknowledged(&mut world);
    assert!(world.exited.is_empty());
    assert!(world.comparisons() > 20, "{} comparisons", world.comparisons());
}
