//! One ActivateJobs call in one topic.
//!
//! The poll sends concurrent requests to the partitions that [may have jobs](super::availability), and waits if there are none. A
//! poll without a timeout visits all partitions until it is full, so that it also finds jobs whose notification is in transit.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tidemill_core::ids::PartitionId;
use tidemill_identity::IdPatterns;
use tidemill_record::value::JobBatchValue;
use tokio::sync::oneshot;

use super::availability::{Claim, Finding, JobFilter, PollGroup};
use super::claims::OpenClaim;
use super::{Failure, Outcome, PendingRequests, REFUSED_WAIT_MS_MAX, Refusal, Reply};
use crate::commands::ActivateJobs;
use crate::{ApiError, ErrorCode, JobBatch, error};

/// The delay before a retry after all partitions have refused the poll.
const RETRY_PAUSE_MS: u64 = 20;
/// The delay before a retry after a partition has reserved its next job for another worker.
const RESERVED_PAUSE_MS: u64 = 100;

/// The key and the priority of the job at which a partition starts its scan.
pub(crate) type Cursor = (i64, i32);
pub(crate) const FIRST_JOB: Cursor = (i64::MIN, 0);

#[derive(Debug)]
pub(crate) struct LongPoll {
    request: ActivateJobs,
    /// The number of jobs that the client still accepts.
    capacity: usize,
    /// The index of its topic in the list of known topics.
    topic: usize,
    group: Arc<PollGroup>,
    /// The IDs of the open requests.
    in_flight: Vec<(i64, Claim)>,
    /// Scans that have stopped after many jobs of other workers.
    unfinished: Vec<(Cursor, Claim)>,
    /// The partitions to visit even if they have no hints.
    required: BTreeSet<PartitionId>,
    /// The partitions that were visited since the poll last waited.
    visited: BTreeSet<PartitionId>,
    /// Whether there may be hints for other partitions.
    has_more: bool,
    wait: Option<Wait>,
    /// The end of the long-poll timeout.
    ends_at_ms: u64,
    /// The end of retries after transient refusals.
    retries_end_at_ms: u64,
    has_response: bool,
    has_jobs: bool,
    /// Whether a visited partition has reserved its next job for another worker.
    is_deferred: bool,
    /// The refusals before the first response.
    refusals: Vec<Refusal>,
    error: Option<ApiError>,
    /// The last response reached the message size limit.
    is_truncated: bool,
}

#[derive(Debug)]
struct Wait {
    timer: i64,
    /// The poll's place in its group, if new jobs wake it.
    ticket: Option<(u64, oneshot::Receiver<()>)>,
}

/// The result of [`LongPoll::poll`].
#[derive(Debug)]
pub(crate) enum Progress {
    Jobs(JobBatch),
    /// The poll has no open request, and its task is woken when it can continue.
    Waiting,
    Finished(Option<ApiError>),
}

impl LongPoll {
    /// Starts a poll in a topic. It must be [closed](Self::close).
    ///
    /// # Errors
    /// The request is invalid.
    pub(crate) fn new(
        request: ActivateJobs,
        process_ids: Option<IdPatterns>,
        topic: usize,
        requests: &mut PendingRequests,
        now_ms: u64,
    ) -> Result<Self, ApiError> {
        let filter = JobFilter { process_ids, with_lease: request.with_lease };
        requests.encode_activation(&request, &filter, topic, FIRST_JOB, 0)?;
        let (known, wait_ms) = (requests.topic(topic), requests.long_poll_ms(&request));
        let ends_at_ms = now_ms.saturating_add(wait_ms.unwrap_or(0));
        // As in Zeebe, a partition rejects a request without a type or a job timeout.
        let visits_all = wait_ms.is_none() || request.job_type.is_empty() || request.timeout < 1;
        Ok(Self {
            capacity: usize::try_from(request.max_jobs_to_activate).unwrap_or(0),
            topic,
            group: requests.config.availability.group(known.topic.first(), &request.job_type, filter),
            request,
            in_flight: Vec::new(),
            unfinished: Vec::new(),
            required: if visits_all { known.partitions.iter().copied().collect() } else { BTreeSet::new() },
            visited: BTreeSet::new(),
            has_more: true,
            wait: None,
            ends_at_ms,
            retries_end_at_ms: ends_at_ms.max(now_ms + REFUSED_WAIT_MS_MAX),
            has_response: false,
            has_jobs: false,
            is_deferred: false,
            refusals: Vec::new(),
            error: None,
            is_truncated: false,
        })
    }

    /// Lowers the number of jobs for further requests.
    pub(crate) fn limit_jobs(&mut self, count: usize) {
        self.capacity = self.capacity.min(count);
    }

    /// Whether more jobs follow that did not fit into the last message.
    pub(crate) fn is_truncated(&self) -> bool {
        self.is_truncated && self.capacity > 0
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.wait.is_some()
    }

    /// Whether it waits, and a notification or another poll has woken it.
    pub(crate) fn is_woken(&self) -> bool {
        self.wait.iter().flat_map(|wait| &wait.ticket).any(|(_, woken)| !woken.is_empty())
    }

    /// Advances the poll. It is pending while it has open requests.
    pub(crate) fn poll(
        &mut self,
        requests: &mut PendingRequests,
        context: &mut Context<'_>,
        now_ms: u64,
    ) -> Poll<Progress> {
        requests.watch_wakeups(now_ms);
        loop {
            if let Some(batch) = ready!(self.poll_responses(requests, context)) {
                return Poll::Ready(Progress::Jobs(batch));
            }
            if let Some(Wait { timer, ticket }) = &mut self.wait {
                let is_woken =
                    ticket.as_mut().is_some_and(|(_, woken)| Pin::new(woken).poll(context).is_ready());
                if !is_woken && requests.poll_timer(*timer, context).is_pending() {
                    return Poll::Ready(Progress::Waiting);
                }
                self.end_wait(requests);
            }
            requests.refresh_topics();
            let topic = &requests.topic(self.topic).topic;
            if topic.is_deleted() {
                self.error = Some(error::unknown_topic(&topic.name));
            }
            let is_running = self.error.is_none() && !requests.is_draining();
            if !(is_running && (self.send_requests(requests, now_ms) || self.retry_or_wait(requests, now_ms)))
            {
                return Poll::Ready(Progress::Finished(self.error.take().filter(|_| !self.has_jobs)));
            }
        }
    }

    /// Returns `false` if there is no partition to visit.
    fn send_requests(&mut self, requests: &mut PendingRequests, now_ms: u64) -> bool {
        if self.capacity == 0 {
            return false;
        }
        if let Some((cursor, mut claim)) = self.unfinished.pop() {
            (claim.count, claim.share_bytes) = (self.capacity, 0);
            self.send(claim, cursor, requests, now_ms);
            return true;
        }
        // A poll that is about to end does not chase new jobs.
        let is_ending = self.has_jobs || self.ends_at_ms <= now_ms;
        if is_ending && !self.has_more && self.required.is_empty() {
            return false;
        }
        let mut group = self.group.lock();
        group.refresh(&requests.topic(self.topic).partitions, requests.config.probe_ms, now_ms);
        let skipped = if is_ending || !self.has_response || self.is_deferred {
            &self.visited
        } else {
            &BTreeSet::new()
        };
        let claims;
        (claims, self.has_more) = group.claim(self.capacity, &self.required, skipped, now_ms);
        drop(group);
        let has_claims = !claims.is_empty();
        claims.into_iter().for_each(|claim| self.send(claim, FIRST_JOB, requests, now_ms));
        has_claims
    }

    fn send(&mut self, claim: Claim, cursor: Cursor, requests: &mut PendingRequests, now_ms: u64) {
        self.required.remove(&claim.partition);
        self.visited.insert(claim.partition);
        self.request.max_jobs_to_activate =
            i32::try_from(claim.count).expect("a claim is within the capacity");
        let open = OpenClaim { group: self.group.clone(), claim };
        let failure = match requests.request_jobs(&self.request, open, cursor, now_ms) {
            Ok(id) => return self.in_flight.push((id, claim)),
            Err(error) if matches!(error.code, ErrorCode::ResourceExhausted | ErrorCode::Unavailable) => {
                Failure::Refused(Refusal { error, transient: false, moved_to: None })
            }
            Err(error) => Failure::Failed(error),
        };
        self.group.lock().settle(&claim, Finding::Unavailable, now_ms);
        self.on_failure(failure);
    }

    /// Continues after all visits. Returns `false` if the poll ends.
    fn retry_or_wait(&mut self, requests: &mut PendingRequests, now_ms: u64) -> bool {
        if !self.has_response && !self.refusals.is_empty() {
            return self.retry(requests, now_ms);
        }
        if self.has_jobs || self.ends_at_ms <= now_ms {
            return false;
        }
        // As in Zeebe, a request for zero jobs only waits.
        if self.capacity == 0 {
            return self.start_wait(self.ends_at_ms, requests);
        }
        self.visited.clear();
        let group = self.group.clone();
        let mut group = group.lock();
        if std::mem::take(&mut self.is_deferred) {
            // Without a ticket, it leaves the hint to the other polls.
            group.pass_on(now_ms);
            return self.start_wait(self.ends_at_ms.min(now_ms + RESERVED_PAUSE_MS), requests);
        }
        let due_ms = group.due_ms();
        if now_ms < due_ms && self.start_wait(due_ms.min(self.ends_at_ms), requests) {
            self.wait.as_mut().expect("it was just started").ticket = Some(group.enqueue());
        }
        true
    }

    /// The client gets a refusal only if it is from all partitions, and is not transient.
    fn retry(&mut self, requests: &mut PendingRequests, now_ms: u64) -> bool {
        let partitions = requests.topic(self.topic).partitions.iter().copied();
        self.required = partitions.filter(|partition| !self.visited.contains(partition)).collect();
        if !self.required.is_empty() {
            return self.capacity > 0;
        }
        let refusals = std::mem::take(&mut self.refusals);
        if now_ms < self.retries_end_at_ms && refusals.iter().any(|refusal| refusal.transient) {
            self.required = std::mem::take(&mut self.visited);
            return self.start_wait(now_ms + RETRY_PAUSE_MS, requests);
        }
        let mut errors: Vec<ApiError> = refusals.into_iter().map(|refusal| refusal.error).collect();
        self.error = if errors.len() == 1 { errors.pop() } else { Some(error::all_refused(&errors)) };
        false
    }

    fn start_wait(&mut self, until_ms: u64, requests: &mut PendingRequests) -> bool {
        match requests.start_poll_timer(until_ms) {
            Ok(timer) => self.wait = Some(Wait { timer, ticket: None }),
            Err(error) => self.error = Some(error),
        }
        self.is_waiting()
    }

    fn end_wait(&mut self, requests: &mut PendingRequests) {
        let Some(Wait { timer, ticket }) = self.wait.take() else { return };
        requests.remove_poll_timer(timer);
        if let Some((ticket, _)) = ticket {
            self.group.lock().dequeue(ticket);
        }
    }

    /// Returns the next jobs, or `None` once no request is open.
    fn poll_responses(
        &mut self,
        requests: &mut PendingRequests,
        context: &mut Context<'_>,
    ) -> Poll<Option<JobBatch>> {
        let mut index = 0;
        while let Some((id, _)) = self.in_flight.get(index) {
            let Poll::Ready(outcome) = requests.poll_outcome(*id, context) else {
                index += 1;
                continue;
            };
            let (_, claim) = self.in_flight.swap_remove(index);
            if let Some(batch) = self.on_outcome(claim, outcome) {
                return Poll::Ready(Some(batch));
            }
        }
        if self.in_flight.is_empty() { Poll::Ready(None) } else { Poll::Pending }
    }

    fn on_outcome(&mut self, claim: Claim, outcome: Outcome) -> Option<JobBatch> {
        let failure = match outcome {
            Ok(Reply::Event(event)) => match event.value() {
                Ok(batch) => {
                    let keys = self.on_batch(claim, &batch);
                    return (!keys.is_empty()).then_some(JobBatch { keys, event });
                }
                Err(error) => Failure::Failed(error),
            },
            Ok(_) => Failure::Failed(error::unreadable("it is not a job batch")),
            Err(failure) => failure,
        };
        self.on_failure(failure);
        None
    }

    /// Returns the keys of the jobs.
    fn on_batch(&mut self, claim: Claim, batch: &JobBatchValue<'_>) -> Vec<i64> {
        let keys: Vec<i64> = batch.job_keys.iter().collect();
        (self.has_response, self.is_truncated) = (true, batch.truncated);
        self.has_jobs |= !keys.is_empty();
        self.is_deferred |= batch.is_reserved();
        self.capacity = self.capacity.saturating_sub(keys.len());
        let cursor = (batch.from_key, batch.from_priority);
        if batch.truncated && cursor != FIRST_JOB {
            self.unfinished.push((cursor, claim));
        } else if !batch.is_drained && (batch.truncated || keys.len() >= claim.count) {
            self.required.insert(claim.partition);
        }
        keys
    }

    fn on_failure(&mut self, failure: Failure) {
        match failure {
            Failure::Refused(_) if self.has_response => {}
            Failure::Refused(refusal) => self.refusals.push(refusal),
            Failure::Failed(error) => self.error = Some(error),
        }
    }

    /// Cleans up after the end or a disconnect. Jobs that were activated and not returned are yielded.
    pub(crate) fn close(&mut self, requests: &mut PendingRequests) {
        self.end_wait(requests);
        self.in_flight.iter().for_each(|(id, _)| requests.abandon(*id));
        let (mut group, now_ms) = (self.group.lock(), requests.now_ns / 1_000_000);
        for claim in self.in_flight.drain(..).map(|it| it.1).chain(self.unfinished.drain(..).map(|it| it.1)) {
            group.settle(&claim, Finding::Remaining(1), now_ms);
        }
        group.pass_on(now_ms);
        requests.watch_wakeups(now_ms);
    }
}
