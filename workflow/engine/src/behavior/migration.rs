//! Migration of an element instance to another process definition, with its job, incident, variables and subscriptions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidemill_record::value::{IncidentValue, JobValue, Value, VariableValue};
use tidemill_record::{IncidentIntent, JobIntent, PackedValue, ValueType, VariableIntent};

use super::{
    ad_hoc, conditions, event_sub_processes, events, multi_instance, signals, subscriptions, timers,
    transitions, user_task_migration, user_tasks, waiting, waiting_tokens,
};
use crate::context::Context;
use crate::definition::Definition;
use crate::instance::Instance;
use crate::state::{ElementState, JobState, NumberRow, VariableRow};

/// Nil in MessagePack, because the event does not repeat the value.
const NOT_SHOWN: &[u8] = &[0xc0];

/// The mapping of a migration.
pub struct Plan<'a> {
    /// The current definition.
    pub source: Arc<Definition>,
    /// The target definition.
    pub target: Arc<Definition>,
    /// The mapped elements: source id to target id.
    pub mapped: BTreeMap<&'a str, &'a str>,
    /// The ids of all target elements.
    pub targets: BTreeSet<&'a str>,
}

impl Plan<'_> {
    /// The target id of an element.
    pub fn target_of(&self, source: &str) -> Option<&str> {
        self.mapped.get(source).copied()
    }
}

/// Migrates an element instance. `instance` is its new form; its row still has the old definition.
///
/// # Errors
/// A new subscription cannot be created.
pub(crate) fn migrate(
    context: &mut Context<'_, '_, '_>,
    plan: &Plan<'_>,
    instance: &Instance<'_>,
) -> Result<(), String> {
    let row = context.state.element(instance.key).expect("the caller checked that the instance exists");
    let source = Instance::from_row(&plan.source, instance.key, &row);
    if row.flow_scope_key < 0 && row.element_state() == ElementState::Activating {
        migrate_start(context, plan, &source, instance)?;
    }
    migrate_element(context, plan, instance)?;
    event_sub_processes::migrate_triggers(context, plan, instance);
    multi_instance::migrate_output(context, &source, instance);
    migrate_job(context, instance);
    user_tasks::migrate_of(context, &source, instance);
    user_task_migration::convert(context, &source, instance)?;
    let incident = context.state.element_incidents.row(&instance.key);
    if let Some(NumberRow { number }) = incident {
        migrate_incident(context, instance, number);
    }
    migrate_variables(context, instance);
    ad_hoc::describe_elements(context, instance);
    let stays = |id: &str| plan.target_of(id).is_some();
    let row = context.state.element(instance.key).expect("a migrated instance exists");
    // The children still have the old definition.
    if row.element_state() == ElementState::Activated
        && waiting::has_subscribed(context.state, &plan.source, instance.key)
    {
        waiting::renew(context, instance, stays, |id| plan.targets.contains(id))?;
    } else {
        // The instance creates its subscriptions later, or no longer needs them.
        waiting::close(context, instance.key, |id| !stays(id));
    }
    subscriptions::migrate_all(context, instance, |id| plan.target_of(id));
    timers::migrate_all(context, instance, |id| plan.target_of(id));
    signals::migrate_all(context, instance, |id| plan.target_of(id));
    conditions::migrate_all(context, instance, |id| plan.target_of(id));
    Ok(())
}

/// Chooses the start event of a process instance that still waits for its start listeners.
fn migrate_start(
    context: &mut Context<'_, '_, '_>,
    plan: &Plan<'_>,
    source: &Instance<'_>,
    instance: &Instance<'_>,
) -> Result<(), String> {
    let Some(trigger) = events::take_start_trigger(context, source) else {
        let error =
            "it has not reached its none start event yet, and the target process definition has none.";
        return instance.element.start_event.map(drop).ok_or_else(|| error.to_owned());
    };
    let start = plan.source.element(trigger.element);
    let id = plan.target_of(&start.id).unwrap_or(&start.id);
    let mut starts = instance.element.start_events.iter().map(|index| plan.target.element(*index));
    let Some(target) = starts.find(|target| *target.id == *id && target.event_type == start.event_type)
    else {
        return Err(format!(
            "no mapping instruction defined for start event with id '{}', which has started the instance, to a start \
             event of the same type.",
            start.id
        ));
    };
    events::triggered(context, &source.into(), plan.source.key, &trigger);
    events::triggering(context, &instance.into(), plan.target.key, target.index, &trigger.variables);
    Ok(())
}

/// Migrates the row of the instance and the tokens that wait in it.
fn migrate_element(
    context: &mut Context<'_, '_, '_>,
    plan: &Plan<'_>,
    instance: &Instance<'_>,
) -> Result<(), String> {
    let waiting = waiting_tokens::tokens_in_scope(context.state, instance.key);
    let row = context.state.element(instance.key).expect("the caller checked that the instance exists");
    let is_interrupted = row.interrupted_by >= 0;
    let to = if is_interrupted {
        Vec::new()
    } else {
        waiting_tokens::map_to_target(plan, instance.element, &waiting)?
    };
    let before = Instance::from_row(&plan.source, instance.key, &row);
    waiting_tokens::write_events(context, &before, &waiting, transitions::flow_deleted);
    transitions::migrated(context, &before, instance);
    waiting_tokens::write_events(context, instance, &to, waiting_tokens::arrive);
    Ok(())
}

fn migrate_job(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let key = context.state.element(instance.key).expect("a migrated instance exists").job_key;
    let Some(row) = context.state.job(key) else { return };
    let job = JobValue {
        process_definition_key: instance.definition.key,
        bpmn_process_id: &instance.definition.process.id,
        process_definition_version: instance.definition.version,
        element_id: &instance.element.id,
        ..row.job
    };
    // Workers that are restricted to the new process may now have the job.
    let available_type = (row.job_state() == JobState::Activatable).then(|| job.job_type.to_owned());
    let written = context.log.event(key, ValueType::Job, JobIntent::Migrated, &job);
    context.apply(written);
    if let Some(job_type) = available_type {
        crate::job_limits::wake_workers(context, &job_type);
    }
    if let Some(NumberRow { number }) = context.state.job_incidents.row(&key) {
        migrate_incident(context, instance, number);
    }
}

fn migrate_incident(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>, key: i64) {
    let incident: IncidentValue<'_> = context.state.incidents.row(&key).expect("an indexed incident exists");
    let incident = IncidentValue {
        process_definition_key: instance.definition.key,
        bpmn_process_id: &instance.definition.process.id,
        element_id: &instance.element.id,
        ..incident
    };
    let written = context.log.event(key, ValueType::Incident, IncidentIntent::Migrated, &incident);
    context.apply(written);
}

/// Migrates variables ordered by the length of their name, then by name, as in Zeebe.
fn migrate_variables(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) {
    let mut found: Vec<(usize, String, i64)> = Vec::new();
    let rows = context.state.variables.range_from((instance.key, 0));
    for (_, bytes) in rows.take_while(|((scope_key, _), _)| *scope_key == instance.key) {
        let row = VariableRow::take(bytes).expect("rows contain valid values");
        found.push((row.name.len(), row.name.to_owned(), row.key));
    }
    found.sort_unstable();
    for (_, name, key) in found {
        let value = VariableValue {
            name: &name,
            value: PackedValue(NOT_SHOWN),
            scope_key: instance.key,
            process_instance_key: instance.process_instance_key,
            process_definition_key: instance.definition.key,
            bpmn_process_id: &instance.definition.process.id,
            ..VariableValue::default()
        };
        context.event(key, ValueType::Variable, VariableIntent::Migrated, &value);
    }
}
