//! A long poll for jobs, as a stream of batches.
//!
//! A request for several tenants polls the topic of each. The topics share the request's job limit and take turns, so only
//! one of them has open requests at a time. They wait for jobs concurrently.

use std::task::{Context, Poll, ready};

use crate::commands::ActivateJobs;
use crate::requests::{LongPoll, PendingRequests, Progress};
use crate::{ApiError, JobBatch, RequestContext, thread_local};

/// The responses of one call.
#[derive(Debug, Default)]
pub struct JobPoll {
    /// The polls that have not finished yet. The first one has its turn.
    topics: Vec<LongPoll>,
    /// The number of jobs that may still be requested.
    remaining: usize,
    has_jobs: bool,
    /// The first error of a topic. The client receives it only if no topic has returned jobs.
    error: Option<ApiError>,
    /// The entry that tracks delivery; created with the first jobs.
    delivery: Option<i64>,
}

/// Jobs that are collected for one response. They are yielded if this is dropped, as after a disconnect.
#[derive(Debug, Default)]
pub struct CollectedJobs(Vec<i64>);

impl JobPoll {
    /// Starts the poll.
    ///
    /// # Errors
    /// The request was refused.
    pub fn open(request: ActivateJobs, context: &RequestContext) -> Result<Self, ApiError> {
        let mut poll = Self::default();
        poll.remaining = usize::try_from(request.max_jobs_to_activate).unwrap_or(0);
        thread_local::with_time(|requests, now_ms| {
            for (topic, request) in requests.split_by_topic("ActivateJobs", request, context)? {
                let process_ids = context.principal.allowed_ids().map(|ids| ids.patterns);
                poll.topics.push(LongPoll::new(request, process_ids, topic, requests, now_ms)?);
            }
            Ok::<_, ApiError>(())
        })?;
        if poll.topics.len() > 1 {
            // Start at a pseudorandom topic, so that one tenant's backlog cannot starve the others.
            let first = (thread_local::now_ns().wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32) as usize
                % poll.topics.len();
            poll.topics.rotate_left(first);
        }
        Ok(poll)
    }

    /// Ends a poll that has returned jobs after the responses to its open requests.
    pub fn stop_requesting(&mut self) {
        self.remaining = 0;
    }

    /// Returns the next batch. The poll is over after `None` or an error.
    pub fn poll_batch(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<JobBatch, ApiError>>> {
        thread_local::with_time(|requests, now_ms| {
            let mut waiting_count = 0;
            while let Some(poll) = self.topics.get_mut(waiting_count) {
                poll.limit_jobs(self.remaining);
                // After a full message, more jobs are activated only once it has been written to the client.
                if let Some(delivery) = self.delivery.filter(|_| poll.is_truncated()) {
                    ready!(requests.deliveries.poll_written(delivery, context));
                }
                match poll.poll(requests, context, now_ms) {
                    Poll::Pending => {
                        self.topics[..=waiting_count].rotate_right(1);
                        return Poll::Pending;
                    }
                    Poll::Ready(Progress::Jobs(batch)) => {
                        if let Some(batch) = requests.resolve_batch(batch) {
                            self.record(&batch, requests);
                            return Poll::Ready(Some(Ok(batch)));
                        }
                    }
                    Poll::Ready(Progress::Waiting) if !self.has_jobs => waiting_count += 1,
                    Poll::Ready(Progress::Waiting) => self.topics.remove(waiting_count).close(requests),
                    Poll::Ready(Progress::Finished(error)) => {
                        self.topics.remove(waiting_count).close(requests);
                        self.error = self.error.take().or(error);
                    }
                }
            }
            if waiting_count > 0 {
                Poll::Pending
            } else {
                Poll::Ready(self.error.take().filter(|_| !self.has_jobs).map(Err))
            }
        })
    }

    /// Counts the jobs of a batch and tracks their delivery.
    fn record(&mut self, batch: &JobBatch, requests: &mut PendingRequests) {
        self.has_jobs = true;
        self.remaining = self.remaining.saturating_sub(batch.keys.len());
        // New jobs must wake other calls, because this one may now be blocked by its client.
        self.topics.extract_if(.., |poll| poll.is_waiting()).for_each(|mut poll| poll.close(requests));
        self.delivery = self.delivery.or_else(|| requests.deliveries.open());
        if let Some(delivery) = self.delivery {
            requests.deliveries.stage(delivery, batch.keys.iter().copied());
        }
    }
}

impl Drop for JobPoll {
    fn drop(&mut self) {
        thread_local::try_with(|requests| {
            self.topics.iter_mut().for_each(|poll| poll.close(requests));
            self.delivery.into_iter().for_each(|delivery| requests.deliveries.close(delivery));
        });
    }
}

impl CollectedJobs {
    /// Adds the jobs of a batch.
    pub fn add(&mut self, batch: &JobBatch) {
        self.0.extend(&batch.keys);
    }

    /// Passes the jobs to the client.
    pub fn deliver(mut self) {
        self.0.clear();
    }
}

impl Drop for CollectedJobs {
    fn drop(&mut self) {
        thread_local::try_with(|requests| requests.yield_jobs(&self.0));
    }
}
