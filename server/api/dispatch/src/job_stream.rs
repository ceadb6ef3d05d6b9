//! A stream to which partitions push jobs. A request for several tenants opens one stream per topic and merges them.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use crate::commands::ActivateJobs;
use crate::requests::{JobEncoder, PushedJob, thread_local};
use crate::{ApiError, OpenStreams, RequestContext, error};

/// The jobs of one call. Dropping it closes its streams.
#[derive(Debug)]
pub struct JobStream {
    /// The stream of each topic. The one that returned the last job is at the end, so that topics take turns.
    ids: Vec<i64>,
    /// The entry that tracks delivery; `None` if there are too many calls.
    delivery: Option<i64>,
    is_finished: bool,
    open: Arc<OpenStreams>,
}

impl JobStream {
    /// Opens the stream.
    ///
    /// # Errors
    /// The request is invalid or unauthorized.
    pub fn open(
        request: ActivateJobs,
        context: &RequestContext,
        encoder: JobEncoder,
        open: Arc<OpenStreams>,
    ) -> Result<Self, ApiError> {
        let parts =
            thread_local::with(|requests| requests.split_by_topic("StreamActivatedJobs", request, context))?;
        let delivery = thread_local::with(|requests| requests.deliveries.open());
        // If one topic refuses its stream, dropping this closes the others.
        let mut stream = Self { ids: Vec::new(), delivery, is_finished: false, open };
        for (topic, request) in parts {
            let id = thread_local::with(|requests| requests.open_stream(&request, context, encoder))?;
            stream.ids.push(id);
            let tenant = thread_local::with(|requests| requests.topic(topic).topic.tenant.clone());
            stream.open.opened(id, &request, tenant);
        }
        Ok(stream)
    }

    /// Polls for the next encoded job. An error ends the stream.
    pub fn poll_job(&mut self, context: &mut Context<'_>) -> Poll<Option<Result<PushedJob, ApiError>>> {
        if self.is_finished {
            return Poll::Ready(None);
        }
        let next = thread_local::with_time(|requests, now_ms| {
            if let Some(delivery) = self.delivery.filter(|_| !requests.is_draining()) {
                ready!(requests.deliveries.poll_written(delivery, context));
            }
            for index in 0..self.ids.len() {
                let Poll::Ready(next) = requests.poll_stream(self.ids[index], context, now_ms) else {
                    continue;
                };
                if self.ids.len() > 1 {
                    self.ids.rotate_left(index + 1);
                }
                if let (Some(delivery), Some(job)) = (self.delivery, &next) {
                    requests.deliveries.stage(delivery, std::iter::once(job.key));
                }
                return Poll::Ready(next);
            }
            Poll::Pending
        });
        next.map(|job| match job {
            Some(job) => Some(Ok(job)),
            None => {
                self.is_finished = true;
                Some(Err(match thread_local::with(|requests| requests.is_draining()) {
                    true => error::shutting_down(),
                    false => ApiError::new(
                        crate::ErrorCode::Unavailable,
                        "The topic of the job stream was deleted",
                    ),
                }))
            }
        })
    }
}

impl Drop for JobStream {
    fn drop(&mut self) {
        self.ids.iter().for_each(|id| self.open.closed(*id));
        thread_local::try_with(|requests| {
            // The streams end first, so that none of their jobs is pushed to them again.
            self.ids.iter().for_each(|id| requests.close_stream(*id));
            self.delivery.into_iter().for_each(|delivery| requests.deliveries.close(delivery));
        });
    }
}
