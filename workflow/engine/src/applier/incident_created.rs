//! INCIDENT CREATED: stores the incident of an element instance or a job.

use tidemill_record::ErrorType;
use tidemill_record::value::{IncidentValue, Value};

use super::ApplierContext;
use super::job::put_job;
use crate::state::{JobRow, JobState, NumberRow, State};

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, incident): (i64, IncidentValue<'_>) = (context.key(), context.value());
    let state = &mut *context.state;
    state.incidents.put(&mut state.undo, key, &incident);
    if incident.job_key >= 0 {
        state.job_incidents.put(&mut state.undo, incident.job_key, &NumberRow { number: key });
        if matches!(incident.error_type, ErrorType::MessageSizeExceeded | ErrorType::ExtractValueError) {
            disable(state, incident.job_key);
        }
    } else {
        state.element_incidents.put(
            &mut state.undo,
            incident.element_instance_key,
            &NumberRow { number: key },
        );
    }
}

/// Disables a job until its incident is resolved. It is too large for any worker, or its policy cannot give it a key.
fn disable(state: &mut State, job_key: i64) {
    let Some(bytes) = state.jobs.get(&job_key).map(<[u8]>::to_vec) else { return };
    let row = JobRow::take(&bytes).expect("rows contain valid values");
    put_job(state, job_key, JobState::Failed, &row.job);
}
