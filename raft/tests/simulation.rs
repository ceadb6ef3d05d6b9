//! The simulator's seeds; `SEEDS` sets their number, and `./test release` runs 5,000. To run one seed:
//! `SEED=42 ./test -p raft simulation::one_seed --nocapture`.

#![allow(clippy::print_stderr)]

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::sim;

const ROUNDS: u64 = 250;

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().map_or(default, |text| text.parse().expect("a number"))
}

fn run(seed: u64) -> BTreeMap<&'static str, u64> {
    let mut world = sim::World::new(seed, |_| {});
    world.run(ROUNDS);
    world.checks.count("seeds");
    world.checks.counts
}

#[test]
fn seeds() {
    let (first, count) = (number("FIRST_SEED", 1), number("SEEDS", 300));
    let mut totals: BTreeMap<&'static str, u64> = BTreeMap::new();
    let mut failed = Vec::new();
    let halves: Vec<_> = std::thread::scope(|scope| {
        let workers: Vec<_> = (0..2)
            .map(|half| {
                scope.spawn(move || {
                    let seeds = (first..first + count).filter(|seed| seed % 2 == half);
                    seeds.map(|seed| (seed, catch_unwind(AssertUnwindSafe(|| run(seed))))).collect::<Vec<_>>()
                })
            })
            .collect();
        workers.into_iter().flat_map(|worker| worker.join().unwrap()).collect()
    });
    for (seed, outcome) in halves {
        match outcome {
            Ok(counts) => {
                counts.into_iter().for_each(|(what, count)| *totals.entry(what).or_default() += count)
            }
            Err(_) => failed.push(seed),
        }
    }
    eprintln!("{totals:#?}");
    failed.sort_unstable();
    assert!(failed.is_empty(), "{} seeds failed: {failed:?}", failed.len());
    for what in
        ["crashes", "tails lost", "ranges corrupted", "disks lost", "leaders elected", "reads answered"]
    {
        assert!(count < 2000 || totals[what] > 100, "hardly any {what}");
    }
    assert!(count < 2000 || totals.contains_key("snapshots within logs"), "no repair by snapshot");
}

#[test]
fn one_seed() {
    let counts = run(number("SEED", 1));
    eprintln!("{counts:#?}");
}

/// A seed identifies a run only for one version of the code, so `corruption.rs` has the same case as a fixed scenario.
#[test]
fn a_leader_is_elected_when_only_a_learner_has_the_lost_entries() {
    run(5_071_611);
}

/// `changes.rs` has the same case as a fixed scenario.
#[test]
fn a_removed_leader_steps_down() {
    run(5_013_766);
}

/// Tests the simulator itself: it must detect each injected bug within `SEED_COUNT` seeds.
#[cfg(feature = "sabotage")]
#[test]
fn sabotage_is_found() {
    use tidemill_raft::Sabotage;
    const SEED_COUNT: u64 = 200;
    std::panic::set_hook(Box::new(|_| {}));
    let faults = [Sabotage::SkipDurableVote, Sabotage::AcknowledgeBeforeQuorum, Sabotage::DropChainCheck];
    let found = faults.map(|fault| {
        (1..=SEED_COUNT).find_map(|seed| {
            let mut world = sim::World::new(seed, |options| options.sabotage = fault);
            let outcome = catch_unwind(AssertUnwindSafe(|| world.run(ROUNDS)));
            // The same seed must pass without the injected bug.
            assert!(
                outcome.is_ok() || catch_unwind(|| run(seed)).is_ok(),
                "seed {seed} fails without sabotage"
            );
            outcome.err().map(|panic| (fault, seed, panic.downcast_ref::<String>().cloned()))
        })
    });
    let _ = std::panic::take_hook();
    eprintln!("{found:#?}");
    assert!(found.iter().all(Option::is_some), "a sabotage was not found within {SEED_COUNT} seeds");
}
