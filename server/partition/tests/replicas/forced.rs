//! Forced recovery after the permanent loss of a majority. One replica continues alone with its log. The others may
//! have made progress without it, and rejoin as its followers regardless of their data.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::random::Random;
use tidemill_engine::positions::RECOVERY_DELAY_NS;
use tidemill_journal::Identity;
use tidemill_partition::{BrokerSurvey, Verdict, judge};
use tidemill_partition::{Partition, ReplicaState, ReplicaSurvey, StoppedReplica};
use tidemill_raft::{Configuration, MemberSet, generation_of};

use super::world::{TICK_NS, World};
use super::{check_acknowledged, seeds};

fn with_replica<T>(world: &World, node: usize, ask: impl FnOnce(&StoppedReplica<'_>) -> T) -> T {
    assert!(world.replicas[node].partition.is_none(), "its broker is down");
    let initial_members: Vec<u64> = (1..=world.initial_member_count as u64).collect();
    ask(&StoppedReplica {
        files: Arc::clone(&world.replicas[node].disk.files()),
        directory: Path::new("partition-1"),
        identity: Identity { cluster: 7, partition: 1 },
        initial_members: Configuration::of_voters(MemberSet::of(&initial_members).expect("few")),
        committed_term: 0,
    })
}

fn survey(world: &World, node: usize) -> ReplicaSurvey {
    with_replica(world, node, |replica| replica.survey()).expect("the disk works")
}

fn order(world: &World, node: usize) {
    let survey = survey(world, node);
    with_replica(world, node, |replica| replica.order_force(&survey)).expect("the disk works");
}

fn publish_some(world: &mut World, count: usize) {
    for _ in 0..count {
        if let Some(leader) = world.leader() {
            world.publish(leader, None);
        }
        (0..4).for_each(|_| world.reliable_round());
    }
    (0..10).for_each(|_| world.reliable_round());
}

fn crash_all(world: &mut World) {
    for node in 0..world.replicas.len() {
        if world.replicas[node].partition.is_some() {
            world.crash(node);
        }
    }
    world.network.clear();
}

fn have_all_rejoined(world: &World) -> bool {
    let votes = |partition: &Partition| {
        let configuration = partition.configuration();
        partition.is_member()
            && *configuration == of_all(world)
            && generation_of(partition.leadership().term) > 0
    };
    world.replicas.iter().all(|replica| replica.partition.as_ref().is_some_and(votes))
}

fn of_all(world: &World) -> Configuration {
    let ids: Vec<u64> = (1..=world.replicas.len() as u64).collect();
    Configuration::of_voters(MemberSet::of(&ids).expect("few"))
}

/// Starts all replicas that are down, and runs until all are voters in the new generation.
fn until_all_rejoined(world: &mut World) {
    world.isolated = None;
    for _ in 0..3000 {
        if have_all_rejoined(world) {
            return;
        }
        for node in 0..world.replicas.len() {
            if world.replicas[node].partition.is_none() {
                world.start(node);
            }
        }
        world.reliable_round();
    }
    panic!("not all replicas rejoined: {:?}", world.describe());
}

/// Stops expecting the commands that the survivor is missing, because a forced recovery loses them.
fn forget(world: &mut World, lost: &[i64]) {
    world.clients.done.retain(|id| !lost.contains(id));
}

#[test]
fn a_forced_replica_continues_and_the_others_rejoin_with_old_or_new_disks() {
    seeds(60_000, 40, |seed| {
        let mut random = Random::new(seed ^ 0xf0);
        let mut world = World::new(seed, 3);
        world.heal();
        publish_some(&mut world, 6);
        world.heal();
        let survivor = seed as usize % 3;
        let others: Vec<usize> = (0..3).filter(|node| *node != survivor).collect();
        let kept = world.clients.done.clone();
        assert!(kept.len() >= 6);
        // The others commit more entries. In some runs, they continue to do so after the order has been written.
        world.isolated = Some(survivor);
        (0..60).for_each(|_| world.reliable_round());
        publish_some(&mut world, 4);
        crash_all(&mut world);
        if random.below(2) == 0 {
            order(&world, survivor);
        }
        others.iter().for_each(|node| world.start(*node));
        (0..60).for_each(|_| world.reliable_round());
        publish_some(&mut world, 3);
        let lost: Vec<i64> = world.clients.done.difference(&kept).copied().collect();
        assert!(lost.len() >= 4, "the others acknowledged what the survivor never got");
        let are_wiped = random.below(2) == 0;
        if are_wiped {
            others.iter().for_each(|node| world.wipe(*node));
        }
        forget(&mut world, &lost);
        order(&world, survivor);
        assert_eq!(survey(&world, survivor).state, ReplicaState::Forced);
        order(&world, survivor);
        // The order survives a crash at any point of the startup.
        world.isolated = Some(survivor);
        for _ in 0..random.below(4) {
            world.start(survivor);
            for _ in 0..random.below(6) {
                world.turn(survivor);
                world.now_ns += RECOVERY_DELAY_NS;
            }
            world.crash(survivor);
        }
        world.start(survivor);
        (0..30 + RECOVERY_DELAY_NS / TICK_NS).for_each(|_| world.reliable_round());
        let serves =
            |world: &World| world.replicas[survivor].partition.as_ref().is_some_and(Partition::is_serving);
        assert!(serves(&world), "it serves without peers: {:?}", world.describe());
        (0..5).for_each(|_| assert!(world.publish(survivor, None)));
        (0..10).for_each(|_| world.reliable_round());
        until_all_rejoined(&mut world);
        let count = |node: &usize| world.replicas[*node].partition.as_ref().expect("it runs").restart_count();
        let counts: Vec<u64> = others.iter().map(count).collect();
        let expected = if are_wiped { 0 } else { 1 };
        assert_eq!(counts, [expected; 2], "each old replica discards its data once");
        assert!(world.clients.done.len() >= kept.len() + 5);
        check_acknowledged(&mut world);
        // The group is back to normal, so it tolerates the loss of the survivor.
        world.crash(survivor);
        (0..100).for_each(|_| world.reliable_round());
        publish_some(&mut world, 3);
        until_all_rejoined(&mut world);
        check_acknowledged(&mut world);
    });
}

/// The chosen survivor has every entry that any survivor had committed, whatever was in flight.
#[test]
fn the_best_survivor_has_all_entries_that_any_survivor_committed() {
    seeds(61_000, 30, |seed| {
        let mut random = Random::new(seed ^ 0xf1);
        let mut world = World::new(seed, 5);
        world.heal();
        publish_some(&mut world, 4);
        for _ in 0..4 {
            world.isolated = Some(random.below(5) as usize);
            (0..40).for_each(|_| world.reliable_round());
            publish_some(&mut world, 3);
        }
        crash_all(&mut world);
        let first = random.below(5) as u32;
        let all = [0, 1, 2, 3, 4].map(BrokerId);
        let lost: Vec<BrokerId> = (0..3).map(|number| BrokerId((first + number) % 5)).collect();
        let left: Vec<BrokerId> = all.into_iter().filter(|broker| !lost.contains(broker)).collect();
        let surveys = |broker: &BrokerId| BrokerSurvey {
            broker: *broker,
            cluster_id: 7,
            replicas: vec![survey(&world, broker.index())],
        };
        let surveys: Vec<BrokerSurvey> = left.iter().map(surveys).collect();
        let committed = surveys.iter().map(|of| of.replicas[0].committed).max().unwrap();
        let Verdict::Force(best) = judge(PartitionId::FIRST, &all, &lost, &surveys) else {
            panic!("not forced")
        };
        assert!(left.contains(&best) && survey(&world, best.index()).last_index >= committed);
        assert_eq!(
            judge(PartitionId::FIRST, &all, &lost, &surveys[..1]),
            Verdict::Ask(vec![surveys[1].broker])
        );
        assert_eq!(judge(PartitionId::FIRST, &all, &lost[..2], &surveys), Verdict::HasQuorum);
        lost.iter().for_each(|broker| world.wipe(broker.index()));
        order(&world, best.index());
        world.clients.done.clear();
        until_all_rejoined(&mut world);
        publish_some(&mut world, 3);
        assert_eq!(world.clients.done.len(), 3);
        check_acknowledged(&mut world);
    });
}

/// Both recoveries start from the same state, and the second one starts as soon as the first one has served.
#[test]
fn two_recoveries_in_quick_succession_share_neither_keys_nor_positions() {
    let counters = |world: &World| {
        let engine = world.replicas[0].partition.as_ref().expect("it runs").engine();
        (engine.next_position(), engine.state().counter(tidemill_engine::state::Counter::Key))
    };
    // The simulated wall clock starts in 2023, before positions can follow it.
    let (mut now_ns, mut used) = (100_000_000 * 1_000_000_000, (0, 0));
    for _ in 0..4 {
        let mut world = World::new(1, 1);
        publish_some(&mut world, 2);
        crash_all(&mut world);
        order(&world, 0);
        world.now_ns = now_ns;
        world.start(0);
        let is_available =
            |world: &World| world.replicas[0].partition.as_ref().unwrap().unavailable().is_none();
        assert!((0..200).any(|_| {
            world.reliable_round();
            is_available(&world)
        }));
        let first = counters(&world);
        assert!(first.0 > used.0 && first.1 > used.1, "{first:?} after {used:?}");
        world.publish(0, None);
        world.reliable_round();
        (now_ns, used) = (world.now_ns, counters(&world));
    }
}
