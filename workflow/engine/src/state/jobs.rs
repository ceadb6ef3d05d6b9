//! Queries of jobs and timers.

use tidemill_record::Input;
use tidemill_record::value::{JobBatchValue, JobPlace, TimerValue};

use super::{JobRow, JobState, State};

impl JobRow<'_> {
    /// The state of the job.
    pub fn job_state(&self) -> JobState {
        JobState::of(self.state)
    }
}

/// The hash under which activatable jobs with a priority are indexed. It differs from that of their type, so that a poll
/// finds the jobs without a priority without passing over them.
pub fn prioritized_type(job_type: u128) -> u128 {
    !job_type
}

/// A position in the order of polling: by descending priority, then by key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JobPosition {
    /// The priority.
    pub priority: i32,
    /// The key of the job.
    pub key: i64,
}

impl JobPosition {
    /// The position before all jobs.
    pub const FIRST: Self = Self { priority: i32::MAX, key: i64::MIN };

    /// The position at which an activation starts.
    pub fn start_of(request: &JobBatchValue<'_>) -> Self {
        if request.from_key == i64::MIN {
            Self::FIRST
        } else {
            Self { priority: request.from_priority, key: request.from_key }
        }
    }

    /// The position after this one.
    pub fn next(self) -> Self {
        Self { key: self.key + 1, ..self }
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

    /// The first activatable job of a type from the key `from` on, whatever its priority.
    pub fn activatable_from(&self, job_type: u128, from: i64) -> Option<i64> {
        let plain = self.first_indexed(job_type, from);
        if self.prioritized.is_empty() {
            return plain;
        }
        plain.into_iter().chain(self.first_indexed(prioritized_type(job_type), from)).min()
    }

    /// The first activatable job of a type in polling order, from a position on.
    #[inline]
    pub fn next_to_poll(&self, job_type: u128, from: JobPosition) -> Option<JobPosition> {
        let plain = match from.priority {
            1.. => self.first_indexed(job_type, i64::MIN),
            0 => self.first_indexed(job_type, from.key),
            ..0 => None,
        };
        let plain = plain.map(|key| JobPosition { priority: 0, key });
        if self.prioritized.is_empty() {
            return plain;
        }
        let found = self.prioritized.first_from((job_type, -i64::from(from.priority), from.key));
        let found = found.filter(|(other, ..)| *other == job_type);
        let found = found.map(|(_, negated, key)| JobPosition { priority: -negated as i32, key });
        found.filter(|job| job.priority > 0).or(plain).or(found)
    }

    fn first_indexed(&self, hash: u128, from: i64) -> Option<i64> {
        self.activatable.first_from((hash, from)).filter(|(other, _)| *other == hash).map(|(_, key)| key)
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
