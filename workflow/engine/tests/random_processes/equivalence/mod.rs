//! Each test runs a random process twice with the same actions, and disturbs one of the runs in a way that must not matter.
//! After each action, both must have executed the same elements, created the same jobs with the same variables, set the same
//! variables, and wait for the same things. No expected values are needed.

mod incidents;
mod limits;
mod migration;
mod replay;
mod run;
mod script;
mod spilling;
mod suspension;
mod transit;
mod unspecified;

use std::collections::{BTreeMap, BTreeSet};

use super::case::{Case, Step, Trigger};
use super::check_seeds;
use super::generator::Profile;
use super::graph::{Graph, Kind, Node};
use crate::common::harness::Harness;
use crate::wait_state_check::WaitStateCheck;
use run::{Action, Checked, Run};
use tidemill_engine::EngineConfig;

const CANCELLATION_INTERVAL: usize = 5;
const DIFFERENCE: &str = "the runs differ";

/// A kind of disturbance, and its state in one case.
trait Disturbance: Default {
    const PROFILES: &[Profile] = &[Profile::EVERYTHING, Profile::RACES];
    /// Whether time passes only in [`Step::Wait`], and then all at once, as in an outage.
    const SKIPS_TIME: bool = false;

    /// The two runs, with their definitions.
    fn prepare<'g>(&mut self, graph: &'g Graph, case: &Case) -> Result<Runs<'g>, String>;

    /// Handles a [`Step::Disturb`].
    fn disturb(&mut self, runs: &mut Runs<'_>, pick: u64, delay: u64) -> Checked;

    /// Performs an action in both runs and compares them.
    fn perform(&mut self, runs: &mut Runs<'_>, action: &Action) -> Checked;

    /// Whether the last comparison has failed in a situation whose result is not specified.
    fn may_differ(&self, _runs: &Runs<'_>) -> bool {
        false
    }

    /// Ends a disturbance that still lasts.
    fn finish(&mut self, _runs: &mut Runs<'_>) -> Checked {
        Ok(())
    }
}

struct Runs<'g> {
    undisturbed: Run<'g>,
    disturbed: Run<'g>,
    wait_states: WaitStateCheck,
    comparison_count: usize,
    disturbance_count: usize,
    /// Whether an event was delayed, and the timers that follow it with it. Due dates are then not compared.
    has_late_timers: bool,
    /// The steps executed so far, printed if the test fails.
    history: Vec<String>,
}

impl<'g> Runs<'g> {
    fn new(
        graph: &'g Graph,
        partition_count: u32,
        commands_in_batch: [usize; 2],
        assumed_commands: u64,
    ) -> Result<Self, String> {
        let mut runs = Self::without_definitions(graph, partition_count, commands_in_batch, assumed_commands);
        runs.undisturbed.deploy(false)?;
        runs.disturbed.deploy(false)?;
        runs.disturbed.home().keeps_records = true;
        Ok(runs)
    }

    fn without_definitions(
        graph: &'g Graph,
        partition_count: u32,
        commands_in_batch: [usize; 2],
        assumed_commands: u64,
    ) -> Self {
        Self::of(commands_in_batch.map(|max_commands_in_batch| {
            Run::configured(graph, partition_count, |config| EngineConfig {
                max_commands_in_batch,
                assumed_commands,
                ..config
            })
        }))
    }

    fn of([undisturbed, disturbed]: [Run<'g>; 2]) -> Self {
        Self {
            undisturbed,
            disturbed,
            wait_states: WaitStateCheck::default(),
            comparison_count: 0,
            disturbance_count: 0,
            has_late_timers: false,
            history: Vec::new(),
        }
    }

    /// Compares what has changed since the last comparison, and the open work.
    fn compare(&mut self) -> Checked {
        if self.compare_facts()? { self.check_invariants() } else { Ok(()) }
    }

    /// Returns whether anything has changed.
    fn compare_facts(&mut self) -> Result<bool, String> {
        let (has_changed, has_late_timers) =
            (!self.undisturbed.observer.changes.is_empty(), self.has_late_timers);
        let [expected, actual] = [&mut self.undisturbed, &mut self.disturbed].map(|run| {
            let mut facts: BTreeMap<String, String> = std::mem::take(&mut run.observer.changes);
            facts.extend(run.observer.work_by_path().into_iter().fold(
                BTreeMap::new(),
                |mut open, (path, _)| {
                    let end = path.find(" at ").filter(|_| has_late_timers).unwrap_or(path.len());
                    open.entry(path[..end].to_owned())
                        .and_modify(|text: &mut String| text.push_str(" and open again"))
                        .or_insert("open".to_owned());
                    open
                },
            ));
            run.observer.happenings.clear();
            facts
        });
        if expected != actual {
            let paths: BTreeSet<&String> = expected.keys().chain(actual.keys()).collect();
            let differing = paths.into_iter().filter(|path| expected.get(*path) != actual.get(*path));
            let line = |path| {
                format!("\n  {path}: {:?} if undisturbed, but {:?}", expected.get(path), actual.get(path))
            };
            return Err(format!("{DIFFERENCE}{}", differing.take(8).map(line).collect::<String>()));
        }
        self.comparison_count += usize::from(has_changed);
        Ok(has_changed)
    }

    /// Checks the wait states, and that the instance can be canceled.
    fn check_invariants(&mut self) -> Checked {
        self.wait_states.check(self.disturbed.home())?;
        if self.disturbed.home().cold_file.is_some() {
            // Entries whose rows have left memory cannot be undone. The other run has the same state.
            return self.undisturbed.check_cancellation();
        }
        // Undoing a cancellation discards the compiled models, so the other tests take a sample that varies with the case.
        let is_sampled = self.disturbed.home().log.len().is_multiple_of(CANCELLATION_INTERVAL);
        if is_sampled { self.disturbed.check_cancellation() } else { Ok(()) }
    }

    fn record_disturbance(&mut self, description: String) {
        self.disturbance_count += 1;
        self.history.push(description);
    }

    fn perform(&mut self, disturbance: &mut impl Disturbance, action: &Action) -> Checked {
        self.history.push(format!("{action:?}"));
        disturbance.perform(self, action)
    }

    /// Advances the time from one due date to the next.
    fn wait(&mut self, disturbance: &mut impl Disturbance, duration_ms: i64) -> Checked {
        let end_ms = self.undisturbed.home().now_ms + duration_ms;
        while self.undisturbed.home().now_ms < end_ms {
            let due_dates = self.undisturbed.observer.work.values().filter_map(|work| work.due_ms);
            let next_ms = due_dates.fold(end_ms, i64::min);
            if next_ms <= self.undisturbed.home().now_ms {
                return Err("a timer that is due does not fire".to_owned());
            }
            self.perform(disturbance, &Action::AdvanceTo(next_ms))?;
        }
        Ok(())
    }

    fn follow<D: Disturbance>(&mut self, disturbance: &mut D, steps: &[Step]) -> Checked {
        let mut is_created = false;
        for step in steps {
            if let Step::Disturb { pick, delay } = *step {
                disturbance.disturb(self, pick, delay)?;
                continue;
            }
            if !matches!(step, Step::Break { .. }) && !std::mem::replace(&mut is_created, true) {
                self.perform(disturbance, &Action::Create)?;
            }
            if is_created && self.undisturbed.observer.elements.is_empty() {
                break;
            }
            let step = script::applicable(&self.undisturbed, *step);
            if !D::SKIPS_TIME {
                self.wait(disturbance, script::duration_ms(step))?;
            } else if matches!(step, Step::Wait { .. }) {
                let end_ms = self.undisturbed.home().now_ms + script::duration_ms(step);
                self.perform(disturbance, &Action::AdvanceTo(end_ms))?;
            }
            for action in script::actions(&self.undisturbed, step).unwrap_or_default() {
                self.perform(disturbance, &action)?;
            }
        }
        disturbance.finish(self)?;
        self.disturbed.partitions().iter().for_each(Harness::check_replay);
        Ok(())
    }
}

/// Runs the seeds with one kind of disturbance.
fn check<D: Disturbance>(name: &str, regressions: &[u64], default_count: u64) {
    let [cases, comparisons, disturbances, unspecified] =
        check_seeds(D::PROFILES, regressions, default_count, |case| {
            let (graph, mut disturbance) = (Graph::new(&case.process), D::default());
            let mut runs = disturbance.prepare(&graph, case)?;
            let followed = runs.follow(&mut disturbance, &case.steps);
            // As in Zeebe, a non-interrupting event sub-process catches its own escalations, and thus starts itself forever.
            let may_restart = |node: &Node| {
                node.kind == Kind::Start
                    && !node.interrupts
                    && matches!(node.trigger, Some(Trigger::Escalation(_)))
            };
            if runs.undisturbed.is_endless
                && (runs.undisturbed.throws_signals || graph.0.iter().any(may_restart))
            {
                return Ok([0; 4]);
            }
            if followed.as_ref().is_err_and(|problem| problem.starts_with(DIFFERENCE))
                && disturbance.may_differ(&runs)
            {
                return Ok([1, runs.comparison_count, runs.disturbance_count, 1]);
            }
            followed.map_err(|problem| format!("{problem}\nafter\n  {}", runs.history.join("\n  ")))?;
            Ok([1, runs.comparison_count, runs.disturbance_count, 0])
        });
    println!(
        "{cases} processes, {comparisons} compared steps, {disturbances} {name}, {unspecified} unspecified results"
    );
    assert!(unspecified <= 3 + cases / 100, "too many unspecified results");
    assert!(cases < 20 || disturbances > cases, "too few {name} to show anything");
}
