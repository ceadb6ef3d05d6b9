//! JOB CREATED: stores a job, which can be activated now. Jobs of listeners are counted.

use tidemill_record::JobKind;
use tidemill_record::value::JobValue;

use super::ApplierContext;
use super::job::{put_encoded_job, set_job_of_element};
use crate::state::{JobState, NumberRow, State};

pub fn apply(context: &mut ApplierContext<'_, '_>) {
    let (key, job): (i64, JobValue<'_>) = (context.key(), context.value());
    add_job(context.state, key, &job, context.record.body);
}

/// Stores the job of an event, given its encoding there.
pub fn add_job(state: &mut State, key: i64, job: &JobValue<'_>, encoded: &[u8]) {
    put_encoded_job(state, key, JobState::Activatable, job, encoded);
    if matches!(job.job_kind, JobKind::ExecutionListener | JobKind::TaskListener) {
        let NumberRow { number } = state.listener_indexes.row(&job.element_instance_key).unwrap_or_default();
        state.listener_indexes.put(
            &mut state.undo,
            job.element_instance_key,
            &NumberRow { number: number + 1 },
        );
    }
    set_job_of_element(state, job.element_instance_key, key);
}
