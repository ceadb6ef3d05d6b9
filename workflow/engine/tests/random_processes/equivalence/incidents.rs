//! An expression that fails once, and whose incident is resolved, changes nothing.

use serde_json::json;
use tidemill_engine::limits::LOOPING_COMMANDS;

use super::super::case::Case;
use super::super::graph::Graph;
use super::super::observer::Happening;
use super::super::xml::broken_expression;
use super::run::{Action, Checked, Run};
use super::{Disturbance, Runs, check, script};

/// In each action, the selected expressions fail until they have caused an incident.
#[derive(Default)]
struct Failures {
    selected: Vec<usize>,
}

/// Repairs the expressions that have failed and resolves their incidents, which may reach further broken ones.
fn repair(run: &mut Run<'_>, broken: &mut Vec<usize>, repaired: &mut Vec<usize>) -> Checked {
    loop {
        let failure =
            run.observer.work.iter().find_map(|(key, work)| Some((*key, broken_expression(&work.message)?)));
        let Some((incident, expression)) = failure else { return Ok(()) };
        if repaired.len() > 1_000 {
            return Err(format!("expression {expression} still fails after its repair"));
        }
        broken.retain(|other| *other != expression);
        repaired.push(expression);
        run.set_broken(broken)?;
        run.home().finish_request();
        run.command("INCIDENT", "RESOLVE", incident, &json!({}))?;
        run.expect_accepted("the resolution")?;
    }
}

impl Disturbance for Failures {
    /// Other tokens would rightly overtake one that has an incident. With one command in a batch and inputs that
    /// overtake steps, the incident can be resolved
    /// before any of them moves.
    fn prepare<'g>(&mut self, graph: &'g Graph, _: &Case) -> Result<Runs<'g>, String> {
        let runs = Runs::new(graph, 1, [1, 1], LOOPING_COMMANDS)?;
        self.selected = script::some_expressions(&runs.disturbed, 0);
        Ok(runs)
    }

    fn disturb(&mut self, runs: &mut Runs<'_>, pick: u64, _: u64) -> Checked {
        self.selected = script::some_expressions(&runs.disturbed, pick);
        Ok(())
    }

    fn perform(&mut self, runs: &mut Runs<'_>, action: &Action) -> Checked {
        if matches!(action, Action::Break(_)) {
            return Ok(());
        }
        runs.undisturbed.perform(action)?;
        let (mut broken, mut repaired) = (self.selected.clone(), Vec::new());
        // A failure delays a condition or the step or condition that it competes with, and would thus decide the race.
        if runs
            .undisturbed
            .observer
            .happenings
            .iter()
            .any(|(_, it)| matches!(it, Happening::Race | Happening::ChoiceOfCondition))
        {
            broken.clear();
        }
        runs.disturbed.set_broken(&broken)?;
        let performed =
            runs.disturbed.perform_with(action, &mut |run| repair(run, &mut broken, &mut repaired));
        repaired
            .iter()
            .for_each(|expression| runs.record_disturbance(format!("  expression {expression} failed")));
        performed.and_then(|()| runs.compare())
    }
}

#[test]
fn a_resolved_incident_changes_nothing() {
    check::<Failures>("incidents", &[703, 1175, 1271, 6604], 24);
}
