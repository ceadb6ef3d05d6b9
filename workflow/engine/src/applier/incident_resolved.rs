//! INCIDENT RESOLVED: removes the incident. Its job can be activated again.

use tidemill_record::value::IncidentValue;

use super::ApplierContext;
use super::element::reset_listener_count;
use super::job::put_job;
use crate::state::JobState;

/// Version 1: the listeners of the element instance start again from the first one.
pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let incident: IncidentValue<'_> = context.value();
    if incident.job_key < 0 {
        reset_listener_count(context.state, incident.element_instance_key);
    }
    apply_v2(context);
}

/// Version 2: listeners that have completed are not called again.
pub fn apply_v2(context: &mut ApplierContext<'_, '_>) {
    let (key, incident): (i64, IncidentValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    assert!(state.incidents.remove(&mut state.undo, &key), "incident {key} is resolved once");
    if incident.job_key < 0 {
        state.note_lost_wait_state(incident.element_instance_key);
        state.element_incidents.remove(&mut state.undo, &incident.element_instance_key);
        return;
    }
    state.job_incidents.remove(&mut state.undo, &incident.job_key);
    let Some(row) = state.job(incident.job_key) else { return };
    if !matches!(row.job_state(), JobState::Failed | JobState::ErrorThrown) {
        return;
    }
    let bytes = state.jobs.get(&incident.job_key).expect("read before").to_vec();
    let row: crate::state::JobRow<'_> =
        tidemill_record::value::Value::take(&bytes).expect("rows contain valid values");
    let mut job = row.job;
    let instance = state.element(job.element_instance_key);
    let definition = context.definitions.get(state, job.process_definition_key);
    if let (Some(instance), Some(definition)) = (instance, &definition) {
        // After an uncaught error the job's element id is `NO_CATCH_EVENT_FOUND`.
        let index = tidemill_model::ElementIndex(instance.element_index as u32);
        job.element_id = &definition.element(index).id;
    }
    put_job(state, incident.job_key, JobState::Activatable, &job);
}
