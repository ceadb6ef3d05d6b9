//! The workers of each job type, by name, because a poll has no other identity and a stream can be reopened. Like
//! [streams](crate::streams), they are volatile.
//!
//! A long poll gets a job at once, so a hung worker would take back each of its jobs before a worker that polls at intervals
//! could see it. Such a job is therefore reserved while a worker with an older timeout, or none, is expected to poll.

use hashbrown::HashMap;
use tidemill_record::value::{JobBatchValue, JobValue};

use crate::limits::{WORKER_TYPES_MAX, WORKERS_PER_TYPE_MAX};
use crate::table::text_hash;

/// How long a worker is remembered after a poll or a timeout, ms.
pub(crate) const PRESENCE_MS: i64 = 60_000;
/// How long the next poll of a worker is expected at least, ms.
const INTERVAL_MS_MIN: i64 = 2_000;

/// All times are epoch ms by the machine's clock.
#[derive(Clone, Copy, Debug, Default)]
struct Worker {
    name_hash: u64,
    with_lease: bool,
    polled_ms: Option<i64>,
    /// Until when its next poll is expected.
    expected_until_ms: i64,
    /// The number of its last timeout among those of the partition; 0 if it has finished a job since.
    failure: u64,
    failed_ms: Option<i64>,
    /// Like `failure`, for its streams.
    stream_failure: u64,
}

/// A time in the future means that the clock was set back.
fn is_recent(time_ms: Option<i64>, now_ms: i64) -> bool {
    time_ms.is_some_and(|ms| (0..PRESENCE_MS).contains(&now_ms.saturating_sub(ms)))
}

/// The workers of a partition, by the hash of their job type.
#[derive(Debug, Default)]
pub(crate) struct Workers(HashMap<u64, Vec<Worker>>);

impl Workers {
    fn of_type(&self, job_type: &str) -> &[Worker] {
        self.0.get(&text_hash(job_type)).map_or(&[], Vec::as_slice)
    }

    /// Finds or adds a worker. It replaces the one that was active longest ago if its type has too many.
    fn entry(&mut self, job_type: &str, name: &str) -> Option<&mut Worker> {
        let (type_hash, name_hash) = (text_hash(job_type), text_hash(name));
        if self.0.len() >= WORKER_TYPES_MAX && !self.0.contains_key(&type_hash) {
            return None;
        }
        let workers = self.0.entry(type_hash).or_default();
        let index = workers.iter().position(|it| it.name_hash == name_hash).unwrap_or_else(|| {
            if workers.len() == WORKERS_PER_TYPE_MAX {
                workers.sort_unstable_by_key(|it| it.polled_ms.max(it.failed_ms));
                workers.remove(0);
            }
            workers.push(Worker { name_hash, ..Worker::default() });
            workers.len() - 1
        });
        Some(&mut workers[index])
    }

    /// Records a poll. The next one is expected within twice the time since the previous one.
    pub(crate) fn note_poll(&mut self, poll: &JobBatchValue<'_>, now_ms: i64) {
        let Some(worker) = self.entry(poll.job_type, poll.worker) else { return };
        let interval_ms = worker.polled_ms.map_or(0, |ms| now_ms.saturating_sub(ms));
        let wait_ms = interval_ms.saturating_mul(2).clamp(INTERVAL_MS_MIN, PRESENCE_MS);
        worker.expected_until_ms = worker.expected_until_ms.max(now_ms.saturating_add(wait_ms));
        (worker.polled_ms, worker.with_lease) = (Some(now_ms), poll.with_lease);
    }

    pub(crate) fn note_timeout(&mut self, job: &JobValue<'_>, was_pushed: bool, failure: u64, now_ms: i64) {
        match self.entry(job.job_type, job.worker) {
            Some(worker) if was_pushed => worker.stream_failure = failure,
            Some(worker) => (worker.failure, worker.failed_ms) = (failure, Some(now_ms)),
            None => {}
        }
    }

    /// A worker has reported the result of a job. Its name is read only if it matters.
    pub(crate) fn note_answer<'a>(&mut self, job_type: &str, name: impl FnOnce() -> &'a str) {
        let Some(workers) = self.0.get_mut(&text_hash(job_type)) else { return };
        if workers.iter().any(|it| it.failure > 0 || it.stream_failure > 0) {
            let name_hash = text_hash(name());
            for worker in workers.iter_mut().filter(|it| it.name_hash == name_hash) {
                (worker.failure, worker.stream_failure) = (0, 0);
            }
        }
    }

    /// The failure number that a new stream of this worker starts with.
    pub(crate) fn stream_failure(&self, job_type: &str, name: &str) -> u64 {
        let name_hash = text_hash(name);
        self.of_type(job_type).iter().find(|it| it.name_hash == name_hash).map_or(0, |it| it.stream_failure)
    }

    /// The lowest failure number among the workers that have polled recently.
    pub(crate) fn best_poller(&self, job_type: &str, now_ms: i64) -> Option<u64> {
        self.of_type(job_type).iter().filter(|it| is_recent(it.polled_ms, now_ms)).map(|it| it.failure).min()
    }

    /// Whether a poll must leave this job to another worker.
    pub(crate) fn is_reserved(&self, job: &JobValue<'_>, name: &str, now_ms: i64) -> bool {
        if job.worker.is_empty() {
            return false;
        }
        let (workers, name_hash) = (self.of_type(job.job_type), text_hash(name));
        let own = workers.iter().find(|it| it.name_hash == name_hash && is_recent(it.failed_ms, now_ms));
        let is_preferred = |other: &Worker| {
            own.is_some_and(|own| other.failure < own.failure)
                && is_recent(other.polled_ms, now_ms)
                && now_ms < other.expected_until_ms
                && (other.with_lease || job.lease_token.is_empty())
        };
        workers.iter().any(is_preferred)
    }

    /// Makes room for other job types once there is none.
    pub(crate) fn remove_idle(&mut self, now_ms: i64) {
        if self.0.len() >= WORKER_TYPES_MAX {
            self.0.retain(|_, workers| {
                workers.iter().any(|it| is_recent(it.polled_ms.max(it.failed_ms), now_ms))
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn poll(workers: &mut Workers, job_type: &str, worker: &str, now_ms: i64) {
        workers.note_poll(&JobBatchValue { job_type, worker, ..JobBatchValue::default() }, now_ms);
    }

    fn job(worker: &str) -> JobValue<'_> {
        JobValue { job_type: "t", worker, ..JobValue::default() }
    }

    #[test]
    fn a_job_is_reserved_while_a_better_worker_is_expected() {
        let mut workers = Workers::default();
        for now_ms in [0, 10_000, 10_001] {
            poll(&mut workers, "t", "healthy", now_ms);
        }
        workers.note_timeout(&job("hung"), false, 1, 11_000);
        let is_reserved = |workers: &Workers, job, name, now_ms| workers.is_reserved(&job, name, now_ms);
        assert_eq!([29_999, 30_000].map(|it| is_reserved(&workers, job("hung"), "hung", it)), [true, false]);
        assert!(!is_reserved(&workers, job(""), "hung", 11_000), "a new job is not reserved");
        assert!(!is_reserved(&workers, job("hung"), "healthy", 11_000));
        assert!(!is_reserved(&workers, JobValue { lease_token: "1", ..job("hung") }, "hung", 11_000));
        poll(&mut workers, "t", "healthy", 70_000);
        let end_ms = 11_000 + PRESENCE_MS;
        assert_eq!(
            [end_ms - 1, end_ms].map(|it| is_reserved(&workers, job("hung"), "hung", it)),
            [true, false]
        );
        workers.note_answer("t", || "hung");
        assert!(!is_reserved(&workers, job("hung"), "hung", 70_000));
    }

    #[test]
    fn the_worker_that_failed_first_is_preferred() {
        let mut workers = Workers::default();
        for (failure, name) in [(1, "a"), (2, "b")] {
            poll(&mut workers, "t", name, 0);
            workers.note_timeout(&job(name), false, failure, 0);
        }
        assert_eq!(["a", "b"].map(|name| workers.is_reserved(&job("b"), name, 0)), [false, true]);
        assert_eq!([0, PRESENCE_MS].map(|now_ms| workers.best_poller("t", now_ms)), [Some(1), None]);
    }

    #[test]
    fn types_and_names_are_limited() {
        let mut workers = Workers::default();
        for number in 0..=WORKER_TYPES_MAX {
            poll(&mut workers, "t", &number.to_string(), 0);
            poll(&mut workers, &number.to_string(), "a", 0);
        }
        assert_eq!((workers.0.len(), workers.of_type("t").len()), (WORKER_TYPES_MAX, WORKERS_PER_TYPE_MAX));
        poll(&mut workers, "t", "a", PRESENCE_MS);
        workers.remove_idle(PRESENCE_MS);
        assert_eq!(workers.0.len(), 1);
    }
}
