//! Groups in two zones: failover to one of them, and snapshots that stay within a zone.

use tidemill_core::ids::BrokerId;
use tidemill_partition::{FailoverOrder, FailoverVerdict, Partition, judge_failover};
use tidemill_raft::{NodeId, generation_of};

use super::snapshots::{WITH_SNAPSHOTS, compact_past, partition};
use super::world::{NO_SNAPSHOTS, Profile, World};
use super::{check_acknowledged, seed_count, seeds};

/// The first `west` replicas are in one zone, and the next `east` in the other.
fn two_zones(seed: u64, (west, east): (usize, usize), profile: Profile) -> World {
    let mut world = World::idle(seed, west + east);
    world.profile = profile;
    world.zones = (0..west + east).map(|node| (id(node), u32::from(node >= west))).collect();
    until_complete(&mut world);
    world
}

fn id(node: usize) -> NodeId {
    NodeId::new(node as u64 + 1)
}

fn until(world: &mut World, what: &str, mut is_done: impl FnMut(&mut World) -> bool) {
    for _ in 0..3000 {
        if is_done(world) {
            return;
        }
        world.reliable_round();
    }
    panic!("{what}: {:#?}", world.describe());
}

fn until_complete(world: &mut World) {
    world.heal();
    until(world, "all vote", |world| {
        (0..world.replicas.len()).all(|node| partition(world, node).is_fully_replicated())
    });
}

fn lead(world: &mut World, node: usize) {
    until(world, "a transfer", |world| {
        let now_ns = world.now_ns;
        world.replicas[node].partition.as_mut().expect("it runs").transfer_leadership(id(node), now_ns);
        world.leader() == Some(node)
    });
}

fn verdict(world: &World, west: usize) -> FailoverVerdict {
    let all: Vec<BrokerId> = BrokerId::below(world.replicas.len() as u32).collect();
    let report = |id: &BrokerId| Some((*id, world.replicas[id.index()].partition.as_ref()?.report()));
    let reports: Vec<_> = all[west..].iter().filter_map(report).collect();
    judge_failover(&all, &all[..west], &reports.iter().map(|(node, it)| (*node, it)).collect::<Vec<_>>())
}

fn send_order(world: &mut World, order: &FailoverOrder) {
    world.replicas.iter_mut().filter_map(|it| it.partition.as_mut()).for_each(|it| it.fail_over(order));
}

/// One round of a coordinator. Returns whether the failover is complete.
fn coordinate(world: &mut World, west: usize) -> bool {
    match verdict(world, west) {
        FailoverVerdict::FailOver(order) => send_order(world, &order),
        FailoverVerdict::HasQuorum(_) => return world.leader().is_some_and(|leader| leader >= west),
        FailoverVerdict::Unsafe(_) => {}
    }
    false
}

/// One random step under load. Messages are reordered and duplicated, and lost if they cross the `cut`.
fn step(world: &mut World, cut: usize) {
    let node = world.random.below(world.replicas.len() as u64) as usize;
    world.network.retain(|it| (it.from < id(cut)) == (it.to < id(cut)));
    match world.random.below(20) {
        0..=5 => world.turn(node),
        6..=16 if !world.network.is_empty() => {
            let (at, keep) = (world.random.below(world.network.len() as u64), world.random.below(20) == 0);
            world.deliver(at as usize, keep);
        }
        17 => _ = world.publish(node, None),
        18 | 19 => world.tick(node),
        _ => {}
    }
}

#[test]
fn half_of_the_voters_continue_with_their_logs_and_fence_the_others() {
    seeds(70_000, seed_count(), |seed| {
        let half = 1 + seed as usize % 3;
        let mut world = two_zones(seed, (half, half), NO_SNAPSHOTS);
        // This survivor misses acknowledged commands.
        world.isolated = (half > 1).then_some(half + seed as usize % 2);
        while world.clients.done.len() < 10 {
            step(&mut world, 0);
        }
        (0..half).for_each(|node| world.crash(node));
        world.isolated = None;
        until(&mut world, "a failover", |world| coordinate(world, half));
        let before = world.clients.done.len();
        until(&mut world, "a command", |world| {
            world.leader().is_some_and(|leader| world.publish(leader, None))
                && world.clients.done.len() > before
        });
        until_complete(&mut world);
        for node in 0..2 * half {
            let replica = partition(&world, node);
            assert_eq!(generation_of(replica.leadership().term), 1);
            assert_eq!(
                replica.restart_count(),
                u64::from(node < half),
                "only the lost zone gives up its logs"
            );
        }
        check_acknowledged(&mut world);
    });
}

/// The other zone is only cut off, and returns at a random step, at which a survivor may be down.
#[test]
fn a_failover_can_be_interrupted_at_any_step() {
    seeds(71_000, 4 * seed_count(), |seed| {
        let half = 2 + usize::from(seed % 4 == 0);
        let mut world = two_zones(seed, (half, half), NO_SNAPSHOTS);
        (0..300).for_each(|_| step(&mut world, 0));
        let is_elected = |it: &Partition| it.is_recovering() && it.is_serving();
        let mut steps = 0..100_000;
        while !(half..2 * half).any(|node| is_elected(partition(&world, node))) {
            steps.next().expect("the survivors elect a leader");
            coordinate(&mut world, half);
            step(&mut world, half);
        }
        (0..world.random.below(200)).for_each(|_| step(&mut world, half));
        let victim = half + world.random.below(half as u64) as usize;
        world.crash(victim);
        (0..world.random.below(3000)).for_each(|_| step(&mut world, 0));
        until_complete(&mut world);
        assert!((half..2 * half).all(|node| partition(&world, node).restart_count() == 0));
        check_acknowledged(&mut world);
    });
}

#[test]
fn an_unsafe_order_is_refused_and_has_no_effect() {
    type Fault = fn(&mut World);
    let wipe: Fault = |world| {
        world.wipe(3);
        world.start(3);
    };
    let cases: [(usize, Fault, &str); 3] = [
        (1, |_| {}, "a majority of its voters"),
        (2, |world| world.crash(3), "broker 3 is not responding"),
        (2, wipe, "broker 3 has lost its disk"),
    ];
    for (east, fault, expected) in cases {
        let mut world = two_zones(1, (2, east), NO_SNAPSHOTS);
        (0..2).for_each(|node| world.crash(node));
        fault(&mut world);
        for survivors in [vec![2], vec![2, 3], vec![2, 2]] {
            for _ in 0..100 {
                send_order(
                    &mut world,
                    &FailoverOrder { generation: 0, survivors: BrokerId::list(&survivors) },
                );
                world.reliable_round();
            }
            assert_eq!(world.leader(), None, "{expected}");
        }
        let verdict = verdict(&world, 2);
        assert!(
            matches!(&verdict, FailoverVerdict::Unsafe(reason) if reason.contains(expected)),
            "{verdict:?}"
        );
    }
}

/// While a replica is being promoted, the old voters commit entries that neither survivor has.
#[test]
fn a_zone_that_is_lost_during_a_promotion_loses_nothing() {
    seeds(72_000, seed_count(), |seed| {
        let mut world = two_zones(seed, (2, 2), NO_SNAPSHOTS);
        lead(&mut world, 0);
        world.wipe(3);
        world.start(3);
        until(&mut world, "a demotion", |world| partition(world, 2).configuration().learners.contains(id(3)));
        until(&mut world, "a promotion", |world| partition(world, 2).configuration().voters.contains(id(3)));
        assert!(matches!(verdict(&world, 2), FailoverVerdict::Unsafe(_)), "the old voters still count");
        let mut steps = 0..100_000;
        while matches!(verdict(&world, 2), FailoverVerdict::Unsafe(_)) {
            steps.next().expect("the promotion completes");
            step(&mut world, 0);
        }
        (0..2).for_each(|node| world.wipe(node));
        world.network.clear();
        until(&mut world, "a failover", |world| coordinate(world, 2));
        check_acknowledged(&mut world);
    });
}

#[test]
fn a_second_failover_replaces_the_disk_of_one_of_two_survivors() {
    let mut world = two_zones(1, (2, 2), NO_SNAPSHOTS);
    (0..1000).for_each(|_| step(&mut world, 0));
    (0..2).for_each(|node| world.crash(node));
    until(&mut world, "a failover", |world| coordinate(world, 2));
    world.wipe(3);
    world.start(3);
    until(&mut world, "another failover", |world| coordinate(world, 2));
    until_complete(&mut world);
    check_acknowledged(&mut world);
}

#[test]
fn a_failover_entry_does_not_wait_for_a_survivor_that_has_lost_its_disk() {
    let mut world = two_zones(1, (2, 2), WITH_SNAPSHOTS);
    compact_past(&mut world, 0, 1);
    world.heal();
    (0..2).for_each(|node| world.crash(node));
    until(&mut world, "the entry", |world| {
        coordinate(world, 2);
        world.leader().is_some_and(|leader| partition(world, leader).report().voter_sets.len() > 1)
    });
    let leader = world.leader().expect("it has appended the entry");
    world.wipe(5 - leader);
    [0, 1, 5 - leader].into_iter().for_each(|node| world.start(node));
    until(&mut world, "its commit", |world| partition(world, leader).report().generation == 1);
    until(&mut world, "another failover", |world| coordinate(world, 2));
    until_complete(&mut world);
    check_acknowledged(&mut world);
}

/// Three replicas in the leader's zone, and two in the other. The `absent` ones are down and need a snapshot.
fn left_behind(seed: u64, absent: &[usize]) -> World {
    let mut world = two_zones(seed, (3, 2), WITH_SNAPSHOTS);
    lead(&mut world, 0);
    absent
        .iter()
        .for_each(|node| if seed.is_multiple_of(2) { world.wipe(*node) } else { world.crash(*node) });
    let last = partition(&world, 0).journal().last_index().get();
    compact_past(&mut world, absent[0], last);
    world
}

fn sender(world: &mut World, node: usize) -> NodeId {
    until(world, "a snapshot", |world| partition(world, node).snapshot_status().installed_count > 0);
    partition(world, node).snapshot_status().received_from.expect("it has received one")
}

#[test]
fn a_snapshot_comes_from_the_same_zone() {
    seeds(73_000, 2, |seed| {
        let mut world = left_behind(seed, &[4]);
        world.start(4);
        assert_eq!(sender(&mut world, 4), id(3));
        until_complete(&mut world);
    });
}

#[test]
fn the_leader_sends_the_snapshot_if_the_source_fails() {
    seeds(74_000, 4, |seed| {
        let mut world = left_behind(seed, &[4]);
        world.start(4);
        if seed % 4 >= 2 {
            until(&mut world, "a chunk", |world| {
                (0..4).for_each(|_| world.turn(3));
                world.network.iter().any(|it| (it.from, it.to) == (id(3), id(4)) && it.bytes.len() > 3000)
            });
        }
        world.crash(3);
        assert_eq!(sender(&mut world, 4), id(0));
        until_complete(&mut world);
    });
}

#[test]
fn one_snapshot_refills_a_zone() {
    seeds(75_000, 2, |seed| {
        let mut world = left_behind(seed, &[3, 4]);
        (3..5).for_each(|node| world.start(node));
        let senders = [sender(&mut world, 3), sender(&mut world, 4)];
        assert!(senders == [id(0), id(3)] || senders == [id(4), id(0)], "{senders:?}");
        until_complete(&mut world);
    });
}
