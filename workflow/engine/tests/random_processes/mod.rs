//! Random processes, driven by random steps. A failure is reduced to a minimal process and list of steps.
//!
//! `SEEDS` is the last seed, and `FIRST_SEED` the first.

#![allow(clippy::print_stdout, reason = "a long run reports what it has covered")]

mod agreement;
mod cancellation;
mod case;
mod equivalence;
mod generator;
mod graph;
mod model;
mod observer;
mod operaton;
mod xml;

use std::panic::{AssertUnwindSafe, catch_unwind};

use serde_json::{Value, json};

use case::{Case, VARIABLES};
use generator::Profile;
use graph::Graph;
use model::{Decision, denies};

fn pick_from<T: Clone>(items: &[T], pick: u64) -> Option<T> {
    items.get(pick as usize % items.len().max(1)).cloned()
}

/// The instructions that start the first inner flows of an ad-hoc sub-process.
fn first_elements(graph: &Graph, ad_hoc: usize, count: usize) -> Value {
    graph.0[ad_hoc].starts.iter().take(count).map(|start| json!({"elementId": format!("n{start}")})).collect()
}

/// The value of the command that completes a job of a node.
fn job_completion(
    graph: &Graph,
    node: usize,
    job_type: &str,
    choice: u64,
    change: Option<(usize, u64)>,
) -> Value {
    let Decision { start_count, is_fulfilled, cancels } = Decision::new(choice);
    match (job_type, change) {
        ("completing", _) => json!({"result": {"type": "USER_TASK", "denied": denies(choice)}}),
        ("agent", _) => {
            json!({"result": {"type": "AD_HOC_SUB_PROCESS", "isCancelRemainingInstances": cancels,
                "activateElements": first_elements(graph, node, start_count), "isCompletionConditionFulfilled": is_fulfilled}})
        }
        ("creating" | "canceling", _) | (_, None) => json!({}),
        (_, Some((variable, value))) => json!({"variables": {VARIABLES[variable]: value}}),
    }
}

/// Checks the cases of the selected seeds, and adds up the numbers that they return. Reports a minimal case for each failure.
fn check_seeds<const N: usize>(
    profiles: &[Profile],
    regressions: &[u64],
    default_count: u64,
    check: impl Fn(&Case) -> Result<[usize; N], String>,
) -> [usize; N] {
    let number = |name: &str, default: u64| {
        std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
    };
    let check = |case: &Case| {
        catch_unwind(AssertUnwindSafe(|| check(case)))
            .unwrap_or_else(|_| Err("an assertion failed".to_owned()))
    };
    let (mut sums, mut failed_seeds) = ([0; N], Vec::new());
    for seed in regressions.iter().copied().chain(number("FIRST_SEED", 1)..=number("SEEDS", default_count)) {
        let profile = profiles[(seed / 12) as usize % profiles.len()];
        let case = Case::generate(seed, profile);
        match check(&case) {
            Ok(counts) => sums.iter_mut().zip(counts).for_each(|(sum, count)| *sum += count),
            Err(problem) => {
                let (case, problem) = case.shrink(problem, |case| check(case).err());
                let Case { commands_in_batch, partition_count, stop_after, steps, .. } = &case;
                println!("seed {seed}: {problem}\n{steps:?}\n{}", Graph::new(&case.process));
                println!(
                    "{partition_count} partitions, {commands_in_batch} commands in a batch, stop after {stop_after:?}\n"
                );
                failed_seeds.push(seed);
                assert!(
                    failed_seeds.len() < number("FAILURES", 10) as usize,
                    "the seeds {failed_seeds:?} failed"
                );
            }
        }
    }
    assert!(failed_seeds.is_empty(), "the seeds {failed_seeds:?} failed");
    sums
}
