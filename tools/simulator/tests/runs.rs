//! Tests of the simulator: runs are clean and repeatable, and it detects intentional bugs.

use tidemill_simulator::{Counts, Outcome, Plan, SCENARIOS, Trace, note_panics};

fn plan(seed: u64, seconds: u64) -> Plan {
    Plan::of_seed(seed, seconds)
}

fn check_clean(plan: &Plan) -> Outcome {
    let outcome = plan.run(Trace::keeping());
    if let Some(violation) = &outcome.violation {
        panic!("{}\n{violation}\n{}", outcome.lines.join("\n"), plan.command());
    }
    outcome
}

#[test]
fn a_seed_replays_exactly() {
    for (brokers, seconds) in [(1, 5), (3, 1)] {
        let of = |seed| Plan { brokers: Some(brokers), ..plan(seed, seconds) };
        let (first, second) = (of(1).run(Trace::default()), of(1).run(Trace::keeping()));
        assert_eq!(first.trace_hash, second.trace_hash, "{brokers} brokers");
        assert_eq!(first.event_count, second.event_count, "{brokers} brokers");
        assert!(first.event_count > 50, "{}", first.event_count);
        let other = of(2).run(Trace::default());
        assert_ne!(first.trace_hash, other.trace_hash, "{brokers} brokers");
    }
}

#[test]
fn some_seeds_are_clean() {
    for seed in 1..=3 {
        check_clean(&Plan { brokers: Some(1), ..plan(seed, 10) });
    }
}

/// The scenarios of clusters take minutes in a debug build, so the test command runs them in a release build.
#[test]
fn every_scenario_of_one_broker_runs_clean() {
    note_panics();
    for (scenario, _) in SCENARIOS {
        if !scenario.starts_with("crash-") && !scenario.starts_with("planted") {
            check_clean(&Plan { scenario: Some(scenario), ..Plan::of_seed(3, 8) });
        }
    }
    drop(std::panic::take_hook());
}

/// A run with an odd seed and without corruption always ends with all kinds of restores.
#[test]
fn backups_and_restores_are_clean_and_repeatable() {
    note_panics();
    let plan = Plan { scenario: Some("backup-restore"), brokers: Some(3), ..Plan::of_seed(3, 4) };
    let (first, second) = (check_clean(&plan), check_clean(&plan));
    drop(std::panic::take_hook());
    assert_eq!(first.trace_hash, second.trace_hash);
    let Counts { restores_to_time, adopted_ids, repeated_restores, named, .. } = &first.counts;
    assert!(*restores_to_time.min(adopted_ids).min(repeated_restores) > 0, "{:?}", first.counts);
    assert!(named.contains_key("verified restorable times"), "{named:?}");
}

/// This seed has backups.
#[test]
fn a_careless_operator_is_survived_and_repeatable() {
    let plan = Plan { scenario: Some("careless-operator"), ..Plan::of_seed(4, 10) };
    let (first, second) = (check_clean(&plan), check_clean(&plan));
    assert_eq!(first.trace_hash, second.trace_hash);
    let changes = ["sink", "user", "setting"].map(|kind| format!("{kind} changes acknowledged"));
    for event in changes.iter().map(String::as_str).chain(["verified restorable times"]) {
        assert!(first.counts.named.contains_key(event), "{:?}", first.counts);
    }
}

#[test]
fn cluster_changes_are_clean_and_repeatable() {
    let plan = Plan { scenario: Some("cluster-changes"), brokers: Some(1), ..Plan::of_seed(2, 1) };
    let (first, second) = (check_clean(&plan), check_clean(&plan));
    assert_eq!(first.trace_hash, second.trace_hash);
    for event in ["correlated_messages", "message_starts", "rejected_message_ids"] {
        assert!(first.counts.named.contains_key(event), "{:?}", first.counts);
    }
}

/// An instance whose processing has failed must not make progress: its jobs are not activated and its deadlines are not
/// processed.
#[test]
fn a_quarantined_instance_makes_no_progress() {
    note_panics();
    let outcome = check_clean(&Plan { scenario: Some("poison"), ..Plan::of_seed(3, 8) });
    drop(std::panic::take_hook());
    assert!(outcome.counts.poisoned > 0, "nothing was poisoned");
}

/// The simulator must notice data that a power loss destroys.
#[test]
fn answers_before_the_flush_are_found() {
    note_panics();
    let found = (1..=20).find_map(|seed| {
        let plan = Plan { scenario: Some("planted-late-flush"), ..Plan::of_seed(seed, 6) };
        plan.run(Trace::default()).violation
    });
    drop(std::panic::take_hook());
    let found = found.expect("the planted bug is found within 20 seeds");
    assert!(found.contains("lost"), "{found}");
}

#[test]
fn a_run_prints_the_command_that_repeats_it() {
    let plan = Plan { scenario: Some("kill"), ..Plan::of_seed(7, 3) };
    assert_eq!(plan.command(), "tidemill-lab sim --seed 7 --seconds 3 --scenario kill");
}
