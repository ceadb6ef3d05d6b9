//! A stream to which partitions push jobs.

use std::sync::Arc;
use std::task::{Context, Poll, ready};

use crate::commands::{ActivateJobs, Command};
use crate::requests::{JobEncoder, PushedJob, thread_local};
use crate::{ApiError, OpenStreams, RequestContext, error};

/// The jobs of one stream. Dropping it closes the stream.
#[derive(Debug)]
pub struct JobStream {
    id: i64,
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
        request: &ActivateJobs,
        context: &RequestContext,
        encoder: JobEncoder,
        open: Arc<OpenStreams>,
    ) -> Result<Self, ApiError> {
        let (id, delivery, tenant) = thread_local::with(|requests| {
            let topic = requests.choose_own(context, request.tenants(), 0)?;
            let tenant = requests.topic(topic).topic.tenant.clone();
            let id = requests.open_stream(request, context, encoder)?;
            Ok::<_, ApiError>((id, requests.deliveries.open(), tenant))
        })?;
        open.opened(id, request, tenant);
        Ok(Self { id, delivery, is_finished: false, open })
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
            let next = ready!(requests.poll_stream(self.id, context, now_ms));
            if let (Some(delivery), Some(job)) = (self.delivery, &next) {
                requests.deliveries.stage(delivery, std::iter::once(job.key));
            }
            Poll::Ready(next)
        });
        next.map(|job| match job {
            Some(job) => Some(Ok(job)),
            None => {
                self.is_finished = true;
                Some(Err(error::shutting_down()))
            }
        })
    }
}

impl Drop for JobStream {
    fn drop(&mut self) {
        self.open.closed(self.id);
        thread_local::try_with(|requests| {
            // The stream ends first, so that none of its jobs is pushed to it again.
            requests.close_stream(self.id);
            self.delivery.into_iter().for_each(|delivery| requests.deliveries.close(delivery));
        });
    }
}
