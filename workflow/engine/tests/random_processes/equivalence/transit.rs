//! Partitions change nothing.
//!
//! One run has one partition and no limits. The other has three partitions and shrunk limits, and its links are cut while a
//! client continues: it publishes a message right after another request, or just before a deadline. The commands in transit are
//! then delivered, or are lost in a change of leaders. A case ends early if the runs differ where [`super::unspecified`]
//! allows it.

use tidemill_engine::{EngineConfig, WorkLimits};

use super::run::{Action, Checked, Run};
use super::unspecified::{Events, may_differ};
use super::{Disturbance, Runs, check, script};
use crate::common::harness::Cause;
use crate::common::random_numbers::Random;
use crate::random_processes::case::{Case, Step};
use crate::random_processes::graph::Graph;

const ENTRIES_MAX: usize = 200_000;

struct CutLinks {
    random: Random,
    term_sum: u64,
    /// The number of entries that the first partition of each run had at the last comparison.
    compared: [usize; 2],
}

impl Default for CutLinks {
    fn default() -> Self {
        Self { random: Random::new(1), term_sum: 0, compared: [0; 2] }
    }
}

/// Processes entries until all partitions are idle. Like a broker, it passes their progress to each other.
fn settle(run: &mut Run<'_>, is_connected: bool) -> Checked {
    for _ in 0..ENTRIES_MAX {
        run.observer.update(&run.cluster.partitions[0])?;
        let partitions = &mut run.cluster.partitions;
        let until_ms = partitions.iter().map(|it| it.engine.arrived_until_ms()).min();
        partitions.iter_mut().for_each(|it| it.engine.set_arrived_until(until_ms, it.now_ms));
        let next = partitions.iter_mut().find_map(|it| match it.engine.next_due_ms() {
            Some(due_ms) if due_ms <= it.now_ms => Some((Cause::Due, it)),
            _ => it.engine.next_pending(false).map(|_| (Cause::Pending, it)),
        });
        if let Some((cause, partition)) = next {
            partition.run(cause);
        } else if !is_connected || !run.deliver_next() {
            return Ok(());
        }
    }
    Err("the partitions never become idle".to_owned())
}

impl CutLinks {
    fn compare(&mut self, runs: &mut Runs<'_>) -> Checked {
        runs.compare_facts()?;
        self.compared = [&runs.undisturbed, &runs.disturbed].map(|run| run.partitions()[0].log.len());
        Ok(())
    }

    /// Performs the actions while the links are cut.
    fn without_links(&mut self, runs: &mut Runs<'_>, actions: &[Action]) -> Checked {
        for action in actions {
            runs.record_disturbance(format!("  without links: {action:?}"));
            runs.undisturbed.perform(action)?;
            runs.disturbed.begin(action)?;
            settle(&mut runs.disturbed, false)?;
        }
        Ok(())
    }

    fn publication(&mut self, runs: &Runs<'_>) -> Vec<Action> {
        let step = Step::Publish {
            pick: self.random.below(1 << 20),
            is_buffered: self.random.below(3) == 0,
            change: None,
        };
        script::actions(&runs.undisturbed, step).unwrap_or_default()
    }
}

impl Disturbance for CutLinks {
    fn prepare<'g>(&mut self, graph: &'g Graph, case: &Case) -> Result<Runs<'g>, String> {
        self.random = Random::new(case.seed);
        let mut shrink =
            |default| Some(1 + self.random.below(9) as usize).filter(|it| *it <= 3).unwrap_or(default);
        let (max_commands_in_batch, work) = (shrink(7), WorkLimits::DEFAULT.map(shrink));
        let mut runs = Runs::of([
            Run::configured(graph, 1, |config| config),
            Run::configured(graph, 3, |config| EngineConfig { max_commands_in_batch, work, ..config }),
        ]);
        runs.undisturbed.deploy(false)?;
        runs.disturbed.deploy(false)?;
        Ok(runs)
    }

    fn disturb(&mut self, runs: &mut Runs<'_>, pick: u64, _: u64) -> Checked {
        let due_ms = runs.undisturbed.observer.work.values().filter_map(|work| work.due_ms).min();
        let Some(due_ms) =
            due_ms.filter(|ms| !runs.has_late_timers && *ms > runs.undisturbed.home().now_ms + 1)
        else {
            return Ok(());
        };
        runs.perform(self, &Action::AdvanceTo(due_ms - 1))?;
        let mut actions = self.publication(runs);
        actions.push(Action::AdvanceTo(due_ms));
        self.without_links(runs, &actions)?;
        if pick.is_multiple_of(2) {
            self.term_sum += 1;
            for partition in &mut runs.disturbed.cluster.partitions {
                partition.sent.clear();
                partition.engine.note_terms(self.term_sum, partition.now_ms);
            }
            let later = Action::AdvanceTo(due_ms + 500);
            runs.undisturbed.perform(&later)?;
            runs.disturbed.begin(&later)?;
        }
        runs.has_late_timers = true;
        settle(&mut runs.disturbed, true)?;
        self.compare(runs)
    }

    fn may_differ(&self, runs: &Runs<'_>) -> bool {
        let events = |run: &Run<'_>, first| Events::of(&run.partitions()[0], first);
        may_differ(&events(&runs.undisturbed, self.compared[0]), &events(&runs.disturbed, self.compared[1]))
    }

    fn perform(&mut self, runs: &mut Runs<'_>, action: &Action) -> Checked {
        if runs.has_late_timers {
            return runs.undisturbed.perform(action);
        }
        if matches!(action, Action::AdvanceTo(_) | Action::Break(_)) || self.random.below(3) > 0 {
            runs.undisturbed.perform(action)?;
            runs.disturbed.begin(action)?;
        } else {
            self.without_links(runs, std::slice::from_ref(action))?;
            // Only their times order the messages of two partitions.
            runs.has_late_timers = matches!(action, Action::Publish { .. });
            if runs.has_late_timers {
                let later = Action::AdvanceTo(runs.undisturbed.home().now_ms + 1);
                self.without_links(runs, &[later])?;
            }
            let next = self.publication(runs);
            self.without_links(runs, &next)?;
        }
        settle(&mut runs.disturbed, true)?;
        self.compare(runs)?;
        // The next action must not seem to occur at the same time as a message.
        if !matches!(action, Action::AdvanceTo(_)) {
            let next = Action::AdvanceTo(runs.undisturbed.home().now_ms + 1);
            self.perform(runs, &next)?;
        }
        Ok(())
    }
}

#[test]
fn partitions_and_cut_links_change_nothing() {
    check::<CutLinks>("actions without links", &[215, 257, 1172, 3061, 7167, 10746], 100);
}
