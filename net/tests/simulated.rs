//! Hubs and listeners in the simulated network. Failures name their seed. `SEED=<n> cargo test -p tidemill-net
//! simulated::` repeats a single one.

use std::sync::atomic::Ordering;

use crate::world::World;
use tidemill_core::io::sim::NetworkRates;
use tidemill_core::random::Random;

const SECOND_NS: u64 = 1_000_000_000;

fn seeds(count: u64) -> Vec<u64> {
    match std::env::var("SEED") {
        Ok(seed) => vec![seed.parse().expect("SEED is a number")],
        // SEEDS=1000 runs more of them.
        Err(_) => (0..std::env::var("SEEDS").map_or(count, |all| all.parse().expect("a number"))).collect(),
    }
}

/// Runs a check for each seed and reports the seed of a failure.
fn on_seeds(count: u64, check: impl Fn(u64) + std::panic::RefUnwindSafe) {
    for seed in seeds(count) {
        if let Err(panic) = std::panic::catch_unwind(|| check(seed)) {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            panic!("SEED={seed}: {}", text.unwrap_or_default());
        }
    }
}

/// Five simulated seconds with all faults. Returns a digest of the received frames.
fn storm(seed: u64) -> u64 {
    let mut random = Random::new(seed ^ 0x5EED);
    let shards: Vec<u16> = (0..3).map(|_| 1 << random.below(3)).collect();
    let mut world = World::new(seed, &shards);
    let rate =
        |random: &mut Random, most: u64| if random.below(2) == 0 { 0 } else { random.below(most) as u32 };
    world.network.set_rates(NetworkRates {
        delay_ns_max: 1 + 100_000 * (1 + random.below(300)),
        delay_ns_min: 1,
        reset: rate(&mut random, 3_000),
        corrupt: rate(&mut random, 3_000),
        clog: rate(&mut random, 5_000),
        clog_ns_max: 2 * SECOND_NS,
    });
    while world.now_ns() < 5 * SECOND_NS {
        world.send_some(&mut random);
        match random.below(60) {
            0 => world.cut(&mut random, true),
            1 => world.cut(&mut random, false),
            2 | 3 => world.network.heal_all(),
            4 => world.reset(&mut random),
            _ => {}
        }
        let until_ns = world.now_ns() + random.below(100_000_000);
        world.run_until(until_ns);
    }
    world.check_order();
    world.network.set_rates(NetworkRates::default());
    world.network.heal_all();
    world.check_all_reach_all();
    world.digest()
}

#[test]
fn nothing_wrong_twice_or_out_of_order_under_any_faults() {
    on_seeds(8, |seed| assert_ne!(storm(seed), 0));
}

#[test]
fn a_seed_replays_exactly() {
    on_seeds(2, |seed| assert_eq!(storm(seed), storm(seed)));
}

#[test]
fn a_one_way_cut_ends_the_connections_and_others_go_on() {
    on_seeds(4, |seed| {
        let mut world = World::new(seed, &[1, 2, 1]);
        world.check_all_reach_all();
        let (one, two) = (world.address(0).ip(), world.address(1).ip());
        world.network.cut_one_way(one, two);
        let mut random = Random::new(seed);
        let until_ns = world.now_ns() + 8 * SECOND_NS;
        while world.now_ns() < until_ns {
            world.send_some(&mut random);
            world.run_until(world.now_ns() + SECOND_NS / 20);
        }
        let silent = |world: &World, node: usize| world.sum(node, |counters| counters.silent);
        assert!(silent(&world, 1) > 0, "2 hears nothing of 1");
        assert_eq!(silent(&world, 2), 0, "3 hears everybody");
        assert!(!world.is_connected(0, 1) && !world.is_connected(1, 0), "no half of a connection is left");
        assert!(world.is_connected(0, 2) && world.is_connected(2, 1), "others go on");
        assert_eq!(world.sum(2, |counters| counters.lost), 0, "broker 3 lost no connection");
        world.check_order();
        world.network.heal_all();
        world.check_all_reach_all();
    });
}

#[test]
fn a_cut_both_ways_is_bounded_and_heals() {
    on_seeds(4, |seed| {
        let mut world = World::new(seed, &[2, 1, 4]);
        world.check_all_reach_all();
        let nodes: Vec<_> = (0..3).map(|node| world.address(node).ip()).collect();
        world.network.isolate(nodes[0], &nodes);
        let mut random = Random::new(seed);
        let until_ns = world.now_ns() + 20 * SECOND_NS;
        while world.now_ns() < until_ns {
            world.send_some(&mut random);
            world.run_until(world.now_ns() + SECOND_NS / 10);
        }
        assert!(!world.is_connected(0, 1) && !world.is_connected(0, 2));
        // The back-off grows, so there are fewer attempts than with the first delay.
        let attempts = world.sum(0, |counters| counters.connect_failures);
        assert!((1..2000).contains(&attempts), "{attempts} attempts in 20 s");
        world.check_order();
        world.network.heal_all();
        world.check_all_reach_all();
    });
}

#[test]
fn a_node_that_crashes_comes_back() {
    on_seeds(4, |seed| {
        let mut world = World::new(seed, &[1, 2, 2]);
        world.check_all_reach_all();
        for (round, is_silent) in [true, false].into_iter().enumerate() {
            let mut random = Random::new(seed);
            world.crash(1, is_silent);
            let until_ns = world.now_ns() + 6 * SECOND_NS;
            while world.now_ns() < until_ns {
                world.send_some(&mut random);
                world.run_until(world.now_ns() + SECOND_NS / 10);
            }
            assert!(!world.is_connected(0, 1) && world.is_connected(0, 2));
            world.restart(1, [4, 1][round]);
            world.check_all_reach_all();
        }
    });
}

/// Frames that were queued for a previous process are dropped, but answers for the new one must not be.
#[test]
fn a_restarted_broker_gets_answers() {
    on_seeds(16, |seed| {
        let mut world = World::new(seed, &[1, 2]);
        world.check_all_reach_all();
        world.crash(0, false);
        // Long enough for the back-off to grow.
        world.run_until(world.now_ns() + SECOND_NS * (1 + seed % 4) / 2);
        world.restart(0, 1);
        while world.received_last(0, 1) == 0 {
            assert!(world.send(0, 0, 1, 1, 10).is_some());
            world.run_until(world.now_ns() + SECOND_NS / 1000);
        }
        let answer = world.send(1, 0, 0, 1, 10).expect("it has an address");
        world.run_until(world.now_ns() + SECOND_NS / 10);
        assert_eq!(world.received_last(1, 0), answer);
    });
}

#[test]
fn partitions_keep_their_shard_when_a_shared_connection_moves() {
    on_seeds(4, |seed| {
        let mut world = World::new(seed, &[1, 2]);
        world.last_partition.store(1, Ordering::Relaxed);
        for partition in [2, 1] {
            world.send(0, 0, 1, partition, 10).expect("it has an address");
            world.run_until(world.now_ns() + SECOND_NS);
        }
        world.last_partition.store(u32::MAX, Ordering::Relaxed);
        world.network.reset(world.address(0).ip(), world.address(1).ip());
        world.run_until(world.now_ns() + 10 * SECOND_NS);
        world.check_all_reach_all();
    });
}
