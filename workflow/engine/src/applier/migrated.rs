//! The MIGRATED events of an element instance and its entities, which now belong to another process definition. Keys
//! and index values do not change.

use tidemill_record::value::{IncidentValue, JobValue, SignalSubscriptionValue, TimerValue};
use tidemill_record::{Document, ListBuffer};

use super::ApplierContext;
use super::element::count_instance;
use crate::definition::Definitions;
use crate::instance::Instance;
use crate::limits::FORMER_PROCESS_IDS_MAX;
use crate::state::{FormerProcessesRow, JobRow, State};

/// PROCESS_INSTANCE ELEMENT_MIGRATED
pub fn apply_element(state: &mut State, _: &mut Definitions, instance: &Instance<'_>) {
    let (definition_key, element_index) = (instance.definition.key, instance.element.index.0 as i32);
    let row = state.element_mut(instance.key).expect("the element instance of an event exists");
    let before = *row;
    (row.process_definition_key, row.element_index) = (definition_key, element_index);
    if before.flow_scope_key < 0 {
        count_instance(state, before.process_definition_key, -1);
        count_instance(state, definition_key, 1);
        if !state.business_ids.is_empty() {
            super::business_id::migrated(
                state,
                instance.key,
                before.process_definition_key,
                &instance.definition.process.id,
            );
        }
    } else if let Some(scope) = state.element_mut(before.flow_scope_key)
        && scope.interrupted_by == before.element_index
    {
        scope.interrupted_by = element_index;
    }
}

/// PROCESS_INSTANCE ELEMENT_MIGRATED, version 2: a process instance gets another process id, and remembers the old one.
pub fn apply_process(state: &mut State, definitions: &mut Definitions, instance: &Instance<'_>) {
    let row = state.element(instance.key).expect("the element instance of an event exists");
    let source =
        definitions.get(state, row.process_definition_key).expect("the definition of an instance exists");
    let (before, after) = (&*source.process.id, &*instance.definition.process.id);
    assert!(row.flow_scope_key < 0 && before != after, "only a process instance with a new id has version 2");
    let older = state.former_process_ids(instance.key).iter().filter(|id| *id != after);
    let mut ids = ListBuffer::default();
    ids.extend(std::iter::once(before).chain(older).take(FORMER_PROCESS_IDS_MAX));
    state.former_processes.put(&mut state.undo, instance.key, &FormerProcessesRow { ids: ids.as_list() });
    apply_element(state, definitions, instance);
}

/// JOB MIGRATED
pub fn apply_job(context: &mut ApplierContext<'_, '_>) {
    let (key, job): (i64, JobValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    let Some(row) = state.jobs.row::<JobRow<'_>>(&key) else { return };
    let row = JobRow { state: row.state, job: JobValue { variables: Document::EMPTY, ..job } };
    state.jobs.put(&mut state.undo, key, &row);
}

/// INCIDENT MIGRATED
pub fn apply_incident(context: &mut ApplierContext<'_, '_>) {
    let (key, incident): (i64, IncidentValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.incidents.put(&mut state.undo, key, &incident);
}

/// TIMER MIGRATED
pub fn apply_timer(context: &mut ApplierContext<'_, '_>) {
    let (key, timer): (i64, TimerValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.timers.put(&mut state.undo, key, &timer);
}

/// SIGNAL_SUBSCRIPTION MIGRATED
pub fn apply_signal(context: &mut ApplierContext<'_, '_>) {
    let (key, value): (i64, SignalSubscriptionValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.signal_subscriptions.put(&mut state.undo, key, &value);
}
