//! Replicas whose tables differ: they notice, the wrong one ends, and its next start builds its tables anew.

use tidemill_engine::table::{SnapshotRows, SnapshotStep};
use tidemill_engine::{Engine, StateLoader};
use tidemill_partition::Partition;

use super::world::World;
use super::{check_acknowledged, seeds};

impl World {
    /// How often replicas found each other equal.
    pub fn comparisons(&self) -> u64 {
        let running = self.replicas.iter().filter_map(|replica| replica.partition.as_ref());
        running.map(Partition::comparison_count).sum()
    }
}

/// Takes the last row out of a replica's tables, as a fault of the machine or of the code would.
fn plant(engine: &mut Engine, applied: u64) {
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
            SnapshotStep::Dropped => panic!("nothing takes it back"),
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
        world.calm_round();
    }
}

fn check(seed: u64, plants_leader: bool) {
    let mut world = World::new(seed, 3);
    (0..60).for_each(|_| world.calm_round());
    busy(&mut world, 40);
    world.heal();
    let leader = world.leader().expect("one leads");
    let node = if plants_leader { leader } else { (leader + 1 + seed as usize % 2) % 3 };
    let partition = world.replicas[node].partition.as_mut().expect("it runs");
    let applied = partition.applied_index();
    plant(partition.engine_mut(), applied);
    world.planted = Some(node);
    busy(&mut world, 120);
    let [(ended, fatal)] = &world.ended[..] else { panic!("one ends: {:?}", world.describe()) };
    assert_eq!(*ended, node);
    assert!(
        fatal.reason.contains("partition 1: the state differs") && fatal.reason.contains("in table"),
        "{fatal}"
    );
    assert!(world.leader().is_some_and(|leader| leader != node), "another one leads: {:?}", world.describe());
    for other in (0..3).filter(|other| *other != node) {
        let partition = world.replicas[other].partition.as_ref().expect("the others go on");
        assert!(partition.differs_at().is_some(), "they know of it");
    }
    // Built anew from the log, it agrees again: the world compares all digests.
    world.start(node);
    busy(&mut world, 60);
    check_acknowledged(&mut world);
    for replica in &world.replicas {
        assert_eq!(replica.partition.as_ref().expect("it runs").differs_at(), None, "all agree again");
    }
    assert_eq!(world.ended.len(), 1);
}

#[test]
fn a_follower_whose_tables_differ_ends() {
    seeds(40_000, 6, |seed| check(seed, false));
}

#[test]
fn a_leader_whose_tables_differ_gives_way_and_ends() {
    seeds(41_000, 6, |seed| check(seed, true));
}

/// No replica ends while all tables are equal, whatever messages get lost.
#[test]
fn equal_tables_are_compared_and_no_replica_ends() {
    let mut world = World::new(42_000, 3);
    (0..60).for_each(|_| world.calm_round());
    busy(&mut world, 200);
    check_acknowledged(&mut world);
    assert!(world.ended.is_empty());
    assert!(world.comparisons() > 20, "{} comparisons", world.comparisons());
}
