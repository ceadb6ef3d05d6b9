//! Migrating to an equal model with other element and process ids changes nothing.

use serde_json::{Value, json};
use tidemill_engine::limits::LOOPING_COMMANDS;

use super::super::case::Case;
use super::super::graph::Graph;
use super::super::xml::Xml;
use super::run::{Action, Checked, Run};
use super::{Disturbance, Runs, check};

#[derive(Default)]
struct Migrations {
    /// The number of log entries of the next action after which the instances migrate.
    delay: Option<u64>,
}

/// Migrates an instance to the other copy of its model. Returns whether the migration was accepted.
fn migrate(run: &mut Run<'_>, instance: i64, is_idle: bool) -> Result<bool, String> {
    let source = run.definition_of(instance);
    let is_target = |other: &&super::run::Definition| {
        other.process == source.process && other.is_renamed != source.is_renamed
    };
    let target = run.definitions.iter().find(is_target).expect("both copies were deployed");
    let xml = Xml::breakable(run.graph);
    let [from, to] =
        [source, target].map(|it| if it.is_renamed { xml.renamed() } else { xml }.ids(it.process));
    let mappings: Vec<Value> = from
        .iter()
        .zip(&to)
        .map(|(from, to)| json!({"sourceElementId": from, "targetElementId": to}))
        .collect();
    let plan = json!({"processInstanceKey": instance, "targetProcessDefinitionKey": target.key, "mappingInstructions": mappings});
    run.request("PROCESS_INSTANCE_MIGRATION", "MIGRATE", instance, &plan)?;
    // An instance may refuse while its tokens move, or while a termination waits for listeners.
    let is_terminating =
        run.observer.elements.values().any(|element| element.instance == instance && element.is_terminating);
    if is_idle && !is_terminating {
        run.expect_accepted("the migration")?;
    }
    Ok(run.rejection().is_empty())
}

/// Migrates the root instance and the called ones. Returns the paths of those that have accepted.
fn migrate_all(run: &mut Run<'_>, is_idle: bool) -> Result<Vec<String>, String> {
    let mut migrated = Vec::new();
    for (path, instance) in run.observer.elements_by_path("PROCESS") {
        if migrate(run, instance, is_idle)? {
            migrated.push(format!("  {path} migrated"));
        }
    }
    Ok(migrated)
}

impl Disturbance for Migrations {
    fn prepare<'g>(&mut self, graph: &'g Graph, case: &Case) -> Result<Runs<'g>, String> {
        let mut runs = Runs::new(graph, case.partition_count, [case.commands_in_batch; 2], LOOPING_COMMANDS)?;
        runs.disturbed.deploy(true)?;
        Ok(runs)
    }

    fn disturb(&mut self, runs: &mut Runs<'_>, _: u64, delay: u64) -> Checked {
        if delay > 0 {
            self.delay = Some(delay);
            return Ok(());
        }
        migrate_all(&mut runs.disturbed, true)?.into_iter().for_each(|line| runs.record_disturbance(line));
        runs.disturbed.settle(&mut |_| Ok(()))?;
        runs.compare()?;
        runs.check_invariants()
    }

    fn perform(&mut self, runs: &mut Runs<'_>, action: &Action) -> Checked {
        runs.undisturbed.perform(action)?;
        let mut migrated = Vec::new();
        let performed = runs.disturbed.perform_with(action, &mut |run| {
            self.delay = self.delay.map(|delay| delay.saturating_sub(1));
            if self.delay == Some(0) {
                migrated = migrate_all(run, false)?;
                self.delay = self.delay.filter(|_| migrated.is_empty());
            }
            Ok(())
        });
        migrated.into_iter().for_each(|line| runs.record_disturbance(line + " meanwhile"));
        performed.and_then(|()| runs.compare())
    }
}

#[test]
fn a_migration_to_an_equal_model_changes_nothing() {
    check::<Migrations>("migrations", &[208, 2060, 2116, 3859, 6090], 24);
}
