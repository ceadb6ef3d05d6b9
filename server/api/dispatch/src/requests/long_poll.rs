//! One ActivateJobs call in one topic. Each round sends one request per partition. Without jobs, the call waits.
//!
//! ```text
//!   one request per partition ──▶ jobs: end
//!        │        ▲ truncated response: the same partition again, for the next message
//!        │ no jobs
//!        ├─ long polling is off: end without jobs
//!        └─ wait for a notification or the timeout, see `job_waiters`
//! ```

use std::collections::VecDeque;

use crate::{ApiError, ErrorCode};
use tidemill_core::ids::PartitionId;
use tidemill_identity::IdPatterns;
use tidemill_record::value::JobBatchValue;

use super::job_waiters::{Round, awaited};
use super::open_requests::Failure;
use super::{Outcome, Parking, PendingRequests, REFUSED_WAIT_MS_MAX, Reply};
use crate::JobBatch;
use crate::commands::ActivateJobs;
use crate::error;

/// Empty wake-ups after which a poll backs off, so that many polls for few jobs do not spin.
const EMPTY_WAKE_COUNT_MAX: u32 = 8;
/// Duration of that backoff.
const BACKOFF_MS: u64 = 100;
/// Delay before retrying partitions after a transient refusal.
const RETRY_PAUSE_MS: u64 = 20;

/// Which jobs of a type a call gets.
#[derive(Clone, Debug)]
pub(crate) struct JobFilter {
    /// Patterns of process ids; `None` for all processes.
    pub(crate) process_ids: Option<IdPatterns>,
    /// The key at which the next partition starts its scan.
    pub(crate) from_key: i64,
    /// The priority of the job with that key.
    pub(crate) from_priority: i32,
}

impl Default for JobFilter {
    fn default() -> Self {
        Self { process_ids: None, from_key: i64::MIN, from_priority: 0 }
    }
}

#[derive(Debug)]
pub(crate) struct LongPoll {
    /// The client's request; `max_jobs_to_activate` counts down.
    request: ActivateJobs,
    filter: JobFilter,
    /// The wait key: the job type, and any process restriction.
    awaited: Box<str>,
    /// The index of its topic in the list of known topics.
    topic: usize,
    /// The partitions left in this round.
    remaining: VecDeque<PartitionId>,
    is_in_round: bool,
    /// The partition of the latest request.
    current: Option<PartitionId>,
    /// The deadline; `None` if the poll does not wait.
    ends_at_ms: Option<u64>,
    has_response: bool,
    has_jobs: bool,
    refusals: Vec<ApiError>,
    /// At least one refusal was transient.
    transient: bool,
    /// The deadline for retries after transient refusals.
    retries_end_at_ms: u64,
    /// The call is waiting for such a retry.
    awaits_capacity: bool,
    /// The last response hit the message size limit, so its partition has more jobs.
    is_truncated: bool,
    /// Another poll must be woken when this one ends.
    owes_wake: bool,
    empty_wake_count: u32,
}

/// The next action of a poll.
#[derive(Debug)]
pub(crate) enum Step {
    /// Wait for the outcome of this request, then `take_outcome`.
    AwaitResponse(i64),
    /// Wait until this parked poll is woken, then `woken`.
    Park(i64),
    /// The poll is complete.
    End,
    /// The poll fails with this error.
    Fail(ApiError),
}

impl LongPoll {
    /// Starts a poll in a topic.
    pub(crate) fn new(
        request: ActivateJobs,
        filter: JobFilter,
        topic: usize,
        requests: &mut PendingRequests,
        now_ms: u64,
    ) -> Self {
        let awaited =
            awaited(&request.job_type, filter.process_ids.as_deref().unwrap_or_default(), request.with_lease);
        let ends_at_ms = requests.long_poll_ms(&request).map(|wait_ms| now_ms.saturating_add(wait_ms));
        let mut poll = Self {
            remaining: VecDeque::new(),
            is_in_round: false,
            current: None,
            topic,
            request,
            filter,
            awaited,
            ends_at_ms,
            has_response: false,
            has_jobs: false,
            refusals: Vec::new(),
            transient: false,
            retries_end_at_ms: ends_at_ms.unwrap_or(0).max(now_ms + REFUSED_WAIT_MS_MAX),
            awaits_capacity: false,
            is_truncated: false,
            owes_wake: false,
            empty_wake_count: 0,
        };
        // A poll that does not wait always queries the partitions.
        if ends_at_ms.is_none() || requests.may_have_jobs(topic, &poll.awaited, now_ms) {
            poll.start_round(requests, now_ms);
        }
        poll
    }

    /// As in Zeebe, a request for zero jobs reaches no partition.
    fn start_round(&mut self, requests: &mut PendingRequests, now_ms: u64) {
        assert!(!self.is_in_round, "one round at a time");
        if self.request.max_jobs_to_activate < 1 {
            return;
        }
        (self.has_response, self.refusals) = (false, Vec::new());
        if let Some(remaining) = requests.start_round(self.topic, &self.awaited, now_ms) {
            (self.remaining, self.is_in_round) = (remaining, true);
        } else {
            self.refusals.push(error::exhausted(
                "Long polls are waiting for too many different job types; try again later",
            ));
        }
    }

    /// Ends the round, if there is one; true when another one is due.
    fn end_round(&mut self, requests: &mut PendingRequests) -> bool {
        let is_empty = self.has_response && !self.has_jobs && self.remaining.is_empty();
        let round = if is_empty { Round::Empty } else { Round::Other };
        std::mem::take(&mut self.is_in_round) && requests.end_round(self.topic, &self.awaited, round)
    }

    /// Lowers the number of jobs to request, after other topics have returned some for the same call.
    pub(crate) fn limit_jobs(&mut self, count: i32) {
        self.request.max_jobs_to_activate = self.request.max_jobs_to_activate.min(count);
    }

    /// Returns the next action.
    pub(crate) fn step(&mut self, requests: &mut PendingRequests, now_ms: u64) -> Step {
        if requests.is_draining() {
            return Step::End;
        }
        loop {
            while self.request.max_jobs_to_activate > 0 {
                let Some(partition_id) = self.remaining.pop_front() else { break };
                self.current = Some(partition_id);
                match requests.request_jobs(&self.request, &self.filter, partition_id, now_ms) {
                    Ok(id) => return Step::AwaitResponse(id),
                    Err(refusal) if is_transient(&refusal) => self.refusals.push(refusal),
                    Err(error) => return Step::Fail(error),
                }
            }
            if self.has_jobs {
                return Step::End;
            }
            if !self.has_response && !self.refusals.is_empty() {
                // No partition responded, so another round is due regardless of notifications.
                let _ = self.end_round(requests);
                match self.await_capacity(requests, now_ms) {
                    Some(Parking::At(id)) => return Step::Park(id),
                    _ => return Step::Fail(self.refused_by_all()),
                }
            }
            let Some(ends_at_ms) = self.ends_at_ms.filter(|ends_at_ms| now_ms < *ends_at_ms) else {
                return Step::End;
            };
            if self.end_round(requests) {
                self.start_round(requests, now_ms);
                continue;
            }
            match self.wait(requests, ends_at_ms, now_ms) {
                Parking::At(id) => return Step::Park(id),
                Parking::Full => {
                    return Step::Fail(error::exhausted("Too many long polls are waiting for jobs"));
                }
            }
        }
    }

    /// Backs off after transient refusals; `None` if a retry cannot help or its deadline has passed.
    fn await_capacity(&mut self, requests: &mut PendingRequests, now_ms: u64) -> Option<Parking> {
        self.awaits_capacity = std::mem::take(&mut self.transient) && now_ms < self.retries_end_at_ms;
        self.awaits_capacity.then(|| requests.park_until(self.topic, None, now_ms + RETRY_PAUSE_MS))
    }

    fn wait(&mut self, requests: &mut PendingRequests, ends_at_ms: u64, now_ms: u64) -> Parking {
        if self.request.max_jobs_to_activate < 1 {
            return requests.park_until(self.topic, None, ends_at_ms);
        }
        if self.empty_wake_count >= EMPTY_WAKE_COUNT_MAX {
            self.empty_wake_count = 0;
            return requests.park_until(self.topic, None, ends_at_ms.min(now_ms + BACKOFF_MS));
        }
        requests.park(self.topic, &self.awaited, ends_at_ms, now_ms)
    }

    fn refused_by_all(&mut self) -> ApiError {
        if self.refusals.len() == 1 { self.refusals.remove(0) } else { error::all_refused(&self.refusals) }
    }

    /// Handles a partition's response and returns any jobs for the client.
    ///
    /// # Errors
    /// The error that ends the call.
    pub(crate) fn take_outcome(&mut self, outcome: Outcome) -> Result<Option<JobBatch>, ApiError> {
        let event = match outcome {
            Ok(Reply::Event(event)) => event,
            Ok(_) => return Err(error::unreadable("it is not a job batch")),
            Err(Failure::Refused(refusal)) => {
                self.refusals.push(refusal.error);
                self.transient |= refusal.transient;
                return Ok(None);
            }
            // The client already has earlier jobs, so the poll ends successfully.
            Err(Failure::Failed(_)) if self.has_jobs => return Ok(None),
            Err(Failure::Failed(error)) => return Err(error),
        };
        let batch: JobBatchValue<'_> = event.value()?;
        let keys: Vec<i64> = batch.job_keys.iter().collect();
        (self.has_response, self.is_truncated) = (true, batch.truncated);
        (self.filter.from_key, self.filter.from_priority) = (batch.from_key, batch.from_priority);
        if let Some(current) = self.current.filter(|_| batch.truncated) {
            // The rest follows in the next message. A job too large for any message has become an incident.
            self.remaining.push_front(current);
        }
        if keys.is_empty() {
            return Ok(None);
        }
        self.has_jobs = true;
        let count = i32::try_from(keys.len()).unwrap_or(i32::MAX);
        self.request.max_jobs_to_activate = self.request.max_jobs_to_activate.saturating_sub(count);
        self.owes_wake |= self.request.max_jobs_to_activate < 1;
        Ok(Some(JobBatch { keys, event }))
    }

    /// Whether more jobs follow that did not fit into the last message.
    pub(crate) fn is_truncated(&self) -> bool {
        self.is_truncated && self.request.max_jobs_to_activate > 0
    }

    /// Resumes a parked call. It starts a round if it was notified or a probe is due; otherwise it ends.
    pub(crate) fn woken(&mut self, requests: &mut PendingRequests, id: i64, now_ms: u64) {
        self.owes_wake = requests.unpark(id, self.topic, &self.awaited);
        self.empty_wake_count += u32::from(self.owes_wake);
        let is_over = self.ends_at_ms.is_none_or(|ends_at_ms| ends_at_ms <= now_ms);
        let awaited_capacity = std::mem::take(&mut self.awaits_capacity);
        let is_due = !is_over && requests.may_have_jobs(self.topic, &self.awaited, now_ms);
        if awaited_capacity || self.owes_wake || is_due {
            self.start_round(requests, now_ms);
        }
    }

    /// Cleans up after completion or a disconnect. `parked` is the call's wait entry.
    pub(crate) fn close(&mut self, requests: &mut PendingRequests, parked: Option<i64>) {
        // Other polls get the jobs that did not fit.
        self.owes_wake |= self.end_round(requests) || self.is_truncated;
        if let Some(id) = parked {
            self.owes_wake |= requests.unpark(id, self.topic, &self.awaited);
        }
        if std::mem::take(&mut self.owes_wake) {
            requests.wake_next_poll(self.topic, &self.awaited);
        }
    }
}

/// Whether another partition may accept the refused request.
fn is_transient(error: &ApiError) -> bool {
    matches!(error.code, ErrorCode::ResourceExhausted | ErrorCode::Unavailable)
}
