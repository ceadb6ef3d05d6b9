//! A long poll for jobs, as a stream of batches.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use crate::call::PendingReply;
use crate::commands::{ActivateJobs, Command};
use crate::requests::{JobFilter, LongPoll, Step, thread_local};
use crate::tenant::check_tenants;
use crate::{ApiError, JobBatch, RequestContext};

/// The responses of one call.
#[derive(Debug)]
pub struct JobPoll {
    poll: LongPoll,
    state: State,
    /// The entry that tracks delivery; created with the first jobs.
    delivery: Option<i64>,
}

#[derive(Debug)]
enum State {
    Step,
    Waiting(PendingReply),
    Parked(i64),
    Over,
}

impl JobPoll {
    /// Starts the poll.
    ///
    /// # Errors
    /// The request was refused.
    pub fn open(request: ActivateJobs, context: &RequestContext) -> Result<Self, ApiError> {
        let poll = thread_local::with_time(|requests, now_ms| {
            let topic = requests.choose_own(context, request.tenants(), 0)?;
            check_tenants("ActivateJobs", &request.tenant_ids, &requests.topic(topic).topic.tenant)?;
            let process_ids = context.principal.allowed_ids().map(|ids| ids.patterns);
            let filter = JobFilter { process_ids, ..JobFilter::default() };
            Ok::<_, ApiError>(LongPoll::new(request, filter, topic, requests, now_ms))
        })?;
        Ok(Self { poll, state: State::Step, delivery: None })
    }

    /// Tracks the delivery of a batch.
    fn follow(&mut self, batch: &JobBatch) {
        thread_local::with(|requests| {
            self.delivery = self.delivery.or_else(|| requests.deliveries.open());
            if let Some(delivery) = self.delivery {
                requests.deliveries.stage(delivery, batch.keys.iter().copied());
            }
        });
    }

    fn step(&mut self) -> Option<ApiError> {
        match thread_local::with_time(|requests, now_ms| self.poll.step(requests, now_ms)) {
            Step::AwaitResponse(id) => self.state = State::Waiting(PendingReply::new(id)),
            Step::Park(id) => self.state = State::Parked(id),
            Step::End => self.state = State::Over,
            Step::Fail(error) => {
                self.state = State::Over;
                return Some(error);
            }
        }
        None
    }

    /// Returns the next batch. The poll is over after `None` or an error.
    pub fn poll_batch(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<JobBatch, ApiError>>> {
        loop {
            match &mut self.state {
                State::Step => {
                    // After a full message, more jobs are activated only once it has been written to the client.
                    if let Some(delivery) = self.delivery.filter(|_| self.poll.is_truncated()) {
                        ready!(thread_local::with(|requests| requests
                            .deliveries
                            .poll_written(delivery, context)));
                    }
                    if let Some(error) = self.step() {
                        return Poll::Ready(Some(Err(error)));
                    }
                }
                State::Waiting(pending) => {
                    let outcome = ready!(Pin::new(pending).poll(context));
                    self.state = State::Step;
                    match self.poll.take_outcome(outcome) {
                        Ok(None) => {}
                        Ok(Some(batch)) => {
                            self.follow(&batch);
                            return Poll::Ready(Some(Ok(batch)));
                        }
                        Err(error) => {
                            self.state = State::Over;
                            return Poll::Ready(Some(Err(error)));
                        }
                    }
                }
                State::Parked(id) => {
                    let id = *id;
                    ready!(thread_local::with(|requests| requests.poll_parked(id, context)));
                    thread_local::with_time(|requests, now_ms| self.poll.woken(requests, id, now_ms));
                    self.state = State::Step;
                }
                State::Over => return Poll::Ready(None),
            }
        }
    }
}

impl Drop for JobPoll {
    fn drop(&mut self) {
        let parked = if let State::Parked(id) = self.state { Some(id) } else { None };
        thread_local::try_with(|requests| {
            self.poll.close(requests, parked);
            self.delivery.into_iter().for_each(|delivery| requests.deliveries.close(delivery));
        });
    }
}
