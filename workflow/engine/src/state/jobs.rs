//! Queries of jobs and timers.

use tidemill_record::Input;
use tidemill_record::value::{JobPlace, TimerValue};

use super::{JobRow, JobState, State};

impl JobRow<'_> {
    /// The state of the job.
    pub fn job_state(&self) -> JobState {
        JobState::of(self.state)
    }
}

/// The owner of a timer: an element instance, or the process definition of a timer start event.
pub fn timer_owner(timer: &TimerValue<'_>) -> i64 {
    if timer.element_instance_key >= 0 { timer.element_instance_key } else { timer.process_definition_key }
}

impl State {
    /// A job.
    pub fn job(&self, key: i64) -> Option<JobRow<'_>> {
        self.jobs.row(&key)
    }

    /// The state of a job and the job, encoded.
    fn job_parts(&self, key: i64) -> Option<(JobState, &[u8])> {
        let mut row = Input::new(self.jobs.get(&key)?);
        let job_state = row.take_field().expect("rows contain valid values");
        // The length of the job stands before it.
        row.take(4).expect("rows contain valid values");
        Some((JobState::of(job_state), row.rest()))
    }

    /// A job without its state, encoded.
    pub fn encoded_job(&self, key: i64) -> Option<&[u8]> {
        self.job_parts(key).map(|(_, job)| job)
    }

    /// The state of a job and its place in the indexes, without decoding the rest of its row.
    pub fn job_place(&self, key: i64) -> Option<(JobState, JobPlace<'_>)> {
        let (job_state, job) = self.job_parts(key)?;
        Some((job_state, JobPlace::take(job).expect("rows contain valid values")))
    }

    /// The first activatable job of a type from the key `from` on.
    pub fn activatable_from(&self, job_type: u128, from: i64) -> Option<i64> {
        self.activatable
            .first_from((job_type, from))
            .filter(|(other, _)| *other == job_type)
            .map(|(_, key)| key)
    }

    /// A timer.
    pub fn timer(&self, key: i64) -> Option<TimerValue<'_>> {
        self.timers.row(&key)
    }

    /// The first timer of an owner from the key `from` on.
    pub fn timer_of_from(&self, owner: i64, from: i64) -> Option<i64> {
        let found = self.element_timers.first_from((owner, from))?;
        (found.0 == owner).then_some(found.1)
    }
}
