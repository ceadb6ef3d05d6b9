//! Functions that several appliers of jobs use. They keep the indexes consistent.

use tidemill_record::value::{JobPlace, JobValue};
use tidemill_record::{Document, Out, put_nested};

use super::permit_accounts::{self, WaitingJob};
use crate::state::{JobRow, JobState, State, prioritized_type};
use crate::table::text_hash_wide;

/// Stores a job and updates the indexes. Variables in commands and activations are not stored.
pub fn put_job(state: &mut State, key: i64, job_state: JobState, job: &JobValue<'_>) {
    let row = JobRow { state: job_state as i32, job: JobValue { variables: Document::EMPTY, ..*job } };
    state.undo.stage(&row);
    put_staged(state, key, job_state, job);
}

/// Like [`put_job`], for a job whose encoding is at hand.
pub fn put_encoded_job(state: &mut State, key: i64, job_state: JobState, job: &JobValue<'_>, encoded: &[u8]) {
    if job.variables != Document::EMPTY {
        return put_job(state, key, job_state, job);
    }
    state.undo.stage_with(|row| {
        row.put_signed(job_state as i64);
        put_nested(encoded, row);
    });
    put_staged(state, key, job_state, job);
}

fn put_staged(state: &mut State, key: i64, job_state: JobState, job: &JobValue<'_>) {
    let previous = IndexEntry::of_job(state, key);
    // This comes first, because any other row would replace the staged one.
    state.jobs.put_staged(&mut state.undo, key);
    if let Some(entry) = previous {
        entry.remove(state, key, job_state == JobState::Activated);
    }
    match job_state {
        JobState::Activatable => {
            let (job_type, priority) = (text_hash_wide(job.job_type), job.priority);
            if priority == 0 {
                state.activatable.insert(&mut state.undo, (job_type, key));
            } else {
                state.activatable.insert(&mut state.undo, (prioritized_type(job_type), key));
                state.prioritized.insert(&mut state.undo, (job_type, -i64::from(priority), key));
            }
            if !state.job_limits.is_empty() {
                permit_accounts::add_waiting(
                    state,
                    key,
                    WaitingJob { job_type, priority, policy_key: job.policy_key(), host: job.host_key },
                );
            }
        }
        JobState::Activated => {
            state.deadlines.insert(&mut state.undo, (job.deadline, key));
        }
        JobState::Failed | JobState::ErrorThrown => {}
    }
}

/// Removes a job from the index of its state. Does nothing if there is no job.
pub fn unindex(state: &mut State, key: i64) {
    if let Some(entry) = IndexEntry::of_job(state, key) {
        entry.remove(state, key, false);
    }
}

/// Removes a job and its reference in the element instance.
pub fn remove_job(state: &mut State, key: i64) {
    let (job_state, place) = state.job_place(key).unwrap_or_else(|| panic!("job {key} ends once"));
    let (entry, element_instance_key) = (IndexEntry::new(job_state, &place), place.element_instance_key);
    remove_known_job(state, key, entry, element_instance_key);
}

/// Like [`remove_job`], for a job whose row was read before.
pub fn remove_known_job(state: &mut State, key: i64, entry: IndexEntry, element_instance_key: i64) {
    entry.remove(state, key, false);
    assert!(state.jobs.remove(&mut state.undo, &key), "job {key} ends once");
    set_job_of_element(state, element_instance_key, -1);
}

/// Sets the job of an element instance.
pub fn set_job_of_element(state: &mut State, element_instance_key: i64, job_key: i64) {
    if let Some(row) = state.element_mut(element_instance_key) {
        row.job_key = job_key;
    }
}

/// The entry of a job in the index of its state.
#[derive(Clone, Copy, Debug)]
pub enum IndexEntry {
    /// What finds it among the activatable jobs.
    Activatable(WaitingJob),
    /// The end of its activation, epoch ms.
    Activated(i64),
    /// The end of its back-off, epoch ms. There is no entry for a job that does not wait for it.
    Resting(i64),
}

impl IndexEntry {
    /// The entry of a job in this state.
    pub fn new(job_state: JobState, place: &JobPlace<'_>) -> Self {
        match job_state {
            JobState::Activatable => Self::Activatable(WaitingJob {
                job_type: text_hash_wide(place.job_type),
                priority: place.priority,
                policy_key: place.policy_key,
                host: place.host_key,
            }),
            JobState::Activated => Self::Activated(place.deadline),
            JobState::Failed | JobState::ErrorThrown => Self::Resting(place.recurring_time),
        }
    }

    fn of_job(state: &State, key: i64) -> Option<Self> {
        state.job_place(key).map(|(job_state, place)| Self::new(job_state, &place))
    }

    /// `is_activated` says whether the job is activated afterwards, and so uses or keeps its permits.
    fn remove(self, state: &mut State, key: i64, is_activated: bool) {
        match self {
            Self::Activatable(job @ WaitingJob { job_type, priority, .. }) => {
                let was_indexed = if priority == 0 {
                    state.activatable.remove(&mut state.undo, (job_type, key))
                } else {
                    state.activatable.remove(&mut state.undo, (prioritized_type(job_type), key));
                    state.prioritized.remove(&mut state.undo, (job_type, -i64::from(priority), key))
                };
                if was_indexed && !state.job_limits.is_empty() {
                    permit_accounts::remove_waiting(state, key, job, is_activated);
                }
            }
            Self::Activated(deadline) => {
                state.deadlines.remove(&mut state.undo, (deadline, key));
                if !is_activated && !state.permit_holders.is_empty() && !state.lingering_jobs.contains(&key) {
                    permit_accounts::release(state, key);
                }
            }
            Self::Resting(until) => _ = state.backoffs.remove(&mut state.undo, (until, key)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_record::value::Value;

    #[test]
    fn an_encoded_job_gives_the_same_row() {
        let job = JobValue { job_type: "ship", deadline: 5, business_id: "b", ..JobValue::default() };
        let mut bytes = Vec::new();
        job.put(&mut bytes);
        let rows = [true, false].map(|is_encoded| {
            let mut state = State::new();
            state.begin_entry(1);
            match is_encoded {
                true => put_encoded_job(&mut state, 7, JobState::Activated, &job, &bytes),
                false => put_job(&mut state, 7, JobState::Activated, &job),
            }
            assert!(state.deadlines.contains(&(5, 7)));
            state.jobs.get(&7).expect("it was put there").to_vec()
        });
        assert_eq!(rows[0], rows[1]);
    }
}
