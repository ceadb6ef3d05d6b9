//! Suspending and resuming an instance changes nothing, whichever messages, timers and variables arrive in between.
//!
//! The undisturbed run performs each action first. If that shows that a suspension would rightly change the result, the other
//! run resumes before the action. [`Suspension::must_end_before`] has the reasons.

use serde_json::json;
use tidemill_engine::limits::EXPENSIVE_COMMANDS;

use super::super::case::Case;
use super::super::graph::Graph;
use super::super::observer::{Happening, node_of};
use super::super::pick_from;
use super::super::xml::message_of;
use super::run::{Action, Checked, Run};
use super::{Disturbance, Runs, check};

#[derive(Default)]
struct Suspensions {
    current: Option<Suspension>,
    /// Selects the instance to suspend during the next action, and the number of log entries before that.
    planned: Option<(u64, u64)>,
}

struct Suspension {
    /// The key of the instance in the undisturbed run, and in the disturbed one.
    keys: (i64, i64),
    /// Whether the instance has advanced in the undisturbed run since the suspension, and whether it has created a timer.
    is_behind: bool,
    lacks_timer: bool,
    /// Whether it has terminated a called instance or returned to its caller there. Those still take events in the disturbed run.
    delays_others: bool,
}

/// The keys of an instance in both runs, and its path.
fn pick_instance(
    undisturbed: &[(String, i64)],
    disturbed: &Run<'_>,
    pick: u64,
) -> Option<((i64, i64), String)> {
    let (path, key) = pick_from(undisturbed, pick)?;
    Some(((key, disturbed.find(&path)?.0), path))
}

fn is_ending(run: &Run<'_>, instance: i64) -> bool {
    run.observer.elements.get(&instance).is_none_or(|element| element.is_terminating)
}

/// Whether several subscriptions wait for a message. It is not defined which of them gets it.
fn is_contested(run: &Run<'_>, action: &Action) -> bool {
    let Action::Publish { name, .. } = action else { return false };
    let messages = run.observer.work.values().filter_map(|work| message_of(run.graph, node_of(&work.label)?));
    messages.filter(|(other, _)| other == name).count() > 1
}

fn suspend(run: &mut Run<'_>, keys: (i64, i64)) -> Result<Option<Suspension>, String> {
    if is_ending(run, keys.1) {
        return Ok(None);
    }
    run.request("PROCESS_INSTANCE", "SUSPEND", keys.1, &json!({}))?;
    run.expect_accepted("the suspension")?;
    Ok(Some(Suspension { keys, is_behind: false, lacks_timer: false, delays_others: false }))
}

impl Suspension {
    fn note(&mut self, happenings: &[(i64, Happening)]) {
        self.is_behind |=
            happenings.iter().any(|(instance, it)| *instance == self.keys.0 && *it != Happening::Termination);
        self.delays_others |= self.is_behind
            && happenings
                .iter()
                .any(|(instance, it)| *instance != self.keys.0 && *it == Happening::Termination);
        self.lacks_timer |= self.is_behind && happenings.iter().any(|(_, it)| *it == Happening::NewTimer);
    }

    /// Whether the suspension would rightly change the result of an action, which has caused `happenings` if undisturbed.
    fn must_end_before(&self, disturbed: &Run<'_>, action: &Action, happenings: &[(i64, Happening)]) -> bool {
        let elements = &disturbed.observer.elements;
        let is_own = |instance: &i64| *instance == self.keys.0;
        let begins_elsewhere = happenings.first().is_some_and(|(instance, _)| !is_own(instance))
            || happenings.iter().any(|(instance, it)| *it == Happening::Event && !is_own(instance));
        let mut after_own =
            happenings.iter().skip_while(|(instance, it)| !is_own(instance) || *it == Happening::Termination);
        // The other instances continue, and would overtake the suspended one.
        let overtakes =
            begins_elsewhere && (self.is_behind || after_own.any(|(instance, _)| !is_own(instance)));
        // A resumed instance takes one event at a time, when its tokens are at rest.
        let is_race = happenings.iter().any(|(_, it)| *it == Happening::Race);
        overtakes
            || is_race
            || self.delays_others
            || match action {
                // A timer counts from the time at which its token arrives. This includes the next repetition of a cycle.
                // A called instance fires its own timer, although one of its caller would have terminated it.
                Action::AdvanceTo(now_ms) => {
                    self.lacks_timer
                        || disturbed.observer.work.values().any(|work| {
                            work.due_ms.is_some_and(|due_ms| due_ms <= *now_ms)
                                && !begins_elsewhere
                                && elements[&work.owner].instance != self.keys.1
                        })
                }
                // A token reads the variables that it finds when it continues.
                Action::SetVariables(_) | Action::Cancel => self.is_behind,
                // A condition that has failed is evaluated once more at the resumption.
                Action::Break(_) => true,
                Action::Command { path, .. } => {
                    self.is_behind
                        || disturbed
                            .find(path)
                            .is_none_or(|(_, owner)| elements[&owner].instance == self.keys.1)
                }
                // Another instance of the same process would get the message.
                Action::Publish { is_buffered: true, .. } => elements.iter().any(|(key, it)| {
                    *key != self.keys.1 && elements.get(&self.keys.1).is_some_and(|own| own.id == it.id)
                }),
                // These are kept only for the events that the instance is already waiting for.
                Action::Publish { .. } | Action::Broadcast(_) => self.is_behind,
                Action::Create => true,
            }
    }

    /// Whether an action must have no effect at all during the suspension.
    fn ignores(&self, disturbed: &Run<'_>, action: &Action) -> bool {
        let elements = &disturbed.observer.elements;
        match action {
            Action::Command { path, .. } => {
                disturbed.find(path).is_some_and(|(_, owner)| elements[&owner].instance == self.keys.1)
            }
            _ => false,
        }
    }
}

impl Suspensions {
    fn resume(&mut self, runs: &mut Runs<'_>) -> Checked {
        let Some(Suspension { keys, .. }) = self.current.take() else { return Ok(()) };
        runs.history.push("  resumed".to_owned());
        runs.disturbed.command("PROCESS_INSTANCE", "RESUME", keys.1, &json!({}))?;
        runs.disturbed.expect_accepted("the resumption")?;
        runs.disturbed.settle(&mut |_| Ok(()))
    }

    /// Suspends an instance in the middle of an action, unless that would decide a race: terminations and other instances
    /// continue during a suspension, and events join the end of the queue.
    fn suspend_during(
        &mut self,
        runs: &mut Runs<'_>,
        action: &Action,
        instances: &[(String, i64)],
        happenings: &[(i64, Happening)],
    ) -> Checked {
        let Some((pick, mut delay)) = self.planned else { return runs.disturbed.perform(action) };
        let can_race = happenings.iter().enumerate().any(|(at, (instance, it))| {
            *instance != happenings[0].0
                || matches!(it, Happening::Termination | Happening::Race)
                || (at > 0 && *it == Happening::Event)
        });
        let is_lost = matches!(action, Action::Publish { is_buffered: false, .. } | Action::Broadcast(_));
        if can_race || is_lost || happenings.is_empty() {
            return runs.disturbed.perform(action);
        }
        let mut suspended = None;
        runs.disturbed.perform_with(action, &mut |run| {
            delay = delay.saturating_sub(1);
            if let Some((keys, path)) =
                pick_instance(instances, run, pick).filter(|_| delay == 0 && suspended.is_none())
            {
                (self.current, suspended) = (suspend(run, keys)?, Some(path));
            }
            Ok(())
        })?;
        self.planned = if suspended.is_some() { None } else { Some((pick, delay)) };
        if let Some(path) = suspended.filter(|_| self.current.is_some()) {
            runs.record_disturbance(format!("  {path} suspended meanwhile"));
        }
        Ok(())
    }
}

impl Disturbance for Suspensions {
    /// Only batches of one command reveal which events occur while tokens move. Only an expensive instance can be suspended
    /// between its steps.
    fn prepare<'g>(&mut self, graph: &'g Graph, case: &Case) -> Result<Runs<'g>, String> {
        Runs::new(graph, case.partition_count, [1, case.commands_in_batch], EXPENSIVE_COMMANDS)
    }

    fn disturb(&mut self, runs: &mut Runs<'_>, pick: u64, delay: u64) -> Checked {
        self.finish(runs)?;
        self.planned = (delay > 0).then_some((pick, delay));
        let instances = runs.undisturbed.observer.elements_by_path("PROCESS");
        if let Some((keys, path)) = pick_instance(&instances, &runs.disturbed, pick).filter(|_| delay == 0) {
            self.current = suspend(&mut runs.disturbed, keys)?;
            if self.current.is_some() {
                runs.record_disturbance(format!("  {path} suspended"));
            }
        }
        Ok(())
    }

    fn perform(&mut self, runs: &mut Runs<'_>, action: &Action) -> Checked {
        let instances = runs.undisturbed.observer.elements_by_path("PROCESS");
        let is_contested = is_contested(&runs.undisturbed, action) || is_contested(&runs.disturbed, action);
        runs.undisturbed.perform(action)?;
        let happenings = std::mem::take(&mut runs.undisturbed.observer.happenings);
        if let Some(suspension) = self
            .current
            .as_ref()
            .filter(|it| is_contested || it.must_end_before(&runs.disturbed, action, &happenings))
        {
            if suspension.ignores(&runs.disturbed, action) {
                runs.disturbed.perform(action)?;
            }
            self.resume(runs)?;
            runs.history.push("  and then the action above".to_owned());
        }
        if is_contested {
            runs.disturbed.perform(action)?;
        } else {
            self.suspend_during(runs, action, &instances, &happenings)?;
        }
        // A termination ends the suspension.
        self.current.take_if(|suspension| is_ending(&runs.disturbed, suspension.keys.1));
        let Some(suspension) = &mut self.current else { return runs.compare() };
        suspension.note(&happenings);
        let is_called = runs.disturbed.observer.root() != Some(suspension.keys.1);
        suspension.delays_others |= is_called && is_ending(&runs.undisturbed, suspension.keys.0);
        if happenings.is_empty() { Ok(()) } else { runs.check_invariants() }
    }

    fn finish(&mut self, runs: &mut Runs<'_>) -> Checked {
        self.resume(runs)?;
        runs.compare()
    }
}

#[test]
fn a_suspension_changes_nothing() {
    check::<Suspensions>("suspensions", &[], 24);
}
