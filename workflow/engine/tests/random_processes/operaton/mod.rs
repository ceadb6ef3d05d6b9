//! Runs random processes on Tidemill and on Operaton with the same requests, and compares the executed steps and the open
//! work after each request. A failure is reduced to a minimal process and list of steps.
//!
//! `SEEDS` is the last seed, and `FIRST_SEED` the first.

mod dialect;
mod differences;
mod engines;
mod races;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use super::case::{CODE_COUNT, Case, Hooks, Step, Trigger, VALUE_END};
use super::generator::Profile;
use super::graph::{Graph, Kind, Node};
use differences::Divergence;
use engines::{Failure, Operaton, Outcome, Request, Tidemill, node_of};

/// After the steps of a case, the first open job is completed until the instance has ended or had this many requests.
const REQUESTS_MAX: usize = 100;

/// How the comparison of a case has ended, if it has not failed.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum End {
    Completed,
    /// Both engines wait at a join that cannot fire.
    Stuck,
    /// Both engines found no catch event for the error of an end event.
    UncaughtError,
    /// An event sub-process starts itself again and again in both engines.
    Endless,
    TooLong,
    KnownDifference(&'static str),
}

/// The request for a step, if the step applies to this test.
fn request_for(step: Step, job_count: usize) -> Option<Request> {
    let job = |pick: u64| pick as usize % job_count;
    match step {
        Step::CompleteJob { pick, choice, .. } if choice < CODE_COUNT => {
            Some(Request::Throw { job: job(pick), code: choice })
        }
        Step::CompleteJob { pick, change, .. } => {
            Some(Request::Complete { job: job(pick), x: change.map(|(_, value)| value) })
        }
        Step::ThrowError { pick } => Some(Request::Throw { job: job(pick), code: 0 }),
        _ => None,
    }
}

/// The first step sets the initial value of `x`.
fn generate(seed: u64) -> Case {
    let mut case = Case {
        stop_after: None,
        ..Case::generate(seed, Profile { loops: true, data: true, ..Profile::OPERATON })
    };
    case.steps.retain(|step| request_for(*step, 1).is_some());
    case.steps.insert(0, Step::SetVariable(0, seed / 12 % VALUE_END));
    case
}

/// Mappings are left out, because they are not part of BPMN and have other rules in Operaton.
fn graph_of(case: &Case) -> Graph {
    let mut graph = Graph::new(&races::without_races(&case.process));
    graph.0.iter_mut().for_each(|node| node.hooks = Hooks::default());
    graph
}

/// Runs a case. Returns the outcomes on which the engines agree, and how it ended.
fn check(case: &Case, operaton: &mut Operaton) -> Result<(Vec<Outcome>, End), String> {
    let (graph, mut tidemill) = (graph_of(case), Tidemill::new(case.commands_in_batch));
    let x = case
        .steps
        .iter()
        .find_map(|step| if let Step::SetVariable(_, value) = step { Some(*value) } else { None });
    let (mut request, mut steps, mut history) =
        (Request::Start { x: x.unwrap_or(0) }, case.steps.iter(), String::new());
    let mut agreed = Vec::new();
    while agreed.len() < REQUESTS_MAX {
        let first = tidemill.harness.records.len();
        let (ours, theirs) = (tidemill.send(&graph, request), operaton.send(&graph, request));
        // Operaton rolls the request back, so its open work is that of the request before.
        let is_uncaught = |outcome: &Outcome| outcome.failure == Some(Failure::UncaughtError);
        if is_uncaught(&ours) && is_uncaught(&theirs) && ours.steps == theirs.steps && !ours.steps.is_empty()
        {
            agreed.push(ours);
            return Ok((agreed, End::UncaughtError));
        }
        if [&ours, &theirs].iter().all(|outcome| outcome.failure == Some(Failure::Endless)) {
            return Ok((agreed, End::Endless));
        }
        if ours != theirs || matches!(ours.failure, Some(Failure::Other(_))) {
            let divergence =
                Divergence { graph: &graph, tidemill: &tidemill, first, ours: &ours, theirs: &theirs };
            return match divergence.explanation() {
                Some(name) => Ok((agreed, End::KnownDifference(name))),
                None => Err(format!("{history}{request:?}\nTidemill: {ours:?}\nOperaton: {theirs:?}")),
            };
        }
        agreed.push(ours.clone());
        if ours.jobs.is_empty() {
            return Ok((agreed, if ours.processes.is_empty() { End::Completed } else { End::Stuck }));
        }
        history += &format!("{request:?} leaves the jobs {:?}\n", ours.jobs);
        let next = steps.find_map(|step| request_for(*step, ours.jobs.len()));
        request = next.unwrap_or(Request::Complete { job: 0, x: None });
    }
    Ok((agreed, End::TooLong))
}

/// The feature that the activation of a node exercises.
fn feature(node: &Node) -> Option<&'static str> {
    Some(match (node.kind, node.trigger) {
        _ if node.is_for_compensation => "compensation handler",
        _ if node.items.is_some() => "multi-instance activity",
        (_, Some(Trigger::Error(_))) => "caught error",
        (_, Some(Trigger::Escalation(_))) => "caught escalation",
        (Kind::SubProcess, _) => "sub-process",
        (Kind::EventSubProcess, _) => "event sub-process",
        (Kind::Call { .. }, _) => "call activity",
        (Kind::Fork(_), _) => "gateway",
        (Kind::Repeat { .. }, _) => "loop",
        _ => return None,
    })
}

fn count<T: Ord>(counts: &mut BTreeMap<T, usize>, items: impl IntoIterator<Item = T>) {
    items.into_iter().for_each(|item| *counts.entry(item).or_default() += 1);
}

#[test]
#[ignore = "needs Java and Operaton; run ./test operaton"]
fn the_engine_agrees_with_operaton() {
    let number = |name: &str, default: u64| {
        std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
    };
    let operaton = RefCell::new(Operaton::start());
    let check = |case: &Case| check(case, &mut operaton.borrow_mut());
    let (mut ends, mut features, mut adaptations) = Default::default();
    let (mut request_count, mut failed_seeds) = (0, Vec::new());
    for seed in number("FIRST_SEED", 1)..=number("SEEDS", 200) {
        let case = generate(seed);
        match check(&case) {
            Ok((agreed, end)) => {
                let graph = graph_of(&case);
                let nodes = agreed.iter().flat_map(|outcome| &outcome.steps).filter_map(|id| node_of(id));
                count(&mut features, nodes.filter_map(|at| feature(&graph.0[at])).collect::<BTreeSet<_>>());
                count(&mut adaptations, dialect::adaptations(&graph));
                count(&mut ends, [end]);
                request_count += agreed.len();
            }
            Err(problem) => {
                let (case, problem) = case.shrink(problem, |case| check(case).err());
                println!("seed {seed}:\n{}{problem}\n", graph_of(&case));
                failed_seeds.push(seed);
                assert!(failed_seeds.len() < 10, "the seeds {failed_seeds:?} failed");
            }
        }
    }
    println!("{request_count} requests had equal outcomes. Cases by their end: {ends:?}");
    println!("Cases by executed feature: {features:?}\nCases by adaptation for Operaton: {adaptations:?}");
    assert!(failed_seeds.is_empty(), "the seeds {failed_seeds:?} failed");
    let case_count: usize = ends.values().sum();
    ends.retain(|end, _| matches!(end, End::KnownDifference(_) | End::TooLong | End::Endless));
    assert!(ends.values().sum::<usize>() <= 1 + case_count / 20, "too many comparisons ended early");
}
