//! Sends a command and waits for its outcome.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use crate::auth::Principal;
use tidemill_record::query::GetLocation;
use tokio::time::{sleep, timeout};

use crate::commands::{Command, Subject};
use crate::error::unreadable;
use crate::requests::{Attempt, Failure, Outcome, REFUSED_WAIT_MS_MAX, Reply, thread_local};
use crate::{ApiError, Event, RequestContext, authorization, query_key};

/// The pending outcome of a sent request. Dropping it early means that the client disconnected.
#[derive(Debug)]
pub(crate) struct PendingReply {
    id: Option<i64>,
}

impl PendingReply {
    pub(crate) fn new(id: i64) -> Self {
        Self { id: Some(id) }
    }
}

impl Future for PendingReply {
    type Output = Outcome;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Outcome> {
        let id = self.id.expect("an outcome is taken once");
        let outcome = thread_local::with(|requests| requests.poll_outcome(id, context));
        if outcome.is_ready() {
            self.id = None;
        }
        outcome
    }
}

impl Drop for PendingReply {
    fn drop(&mut self) {
        if let Some(id) = self.id.take() {
            thread_local::try_with(|requests| requests.abandon(id));
        }
    }
}

/// How long a large request that awaits a process result is retained after it is sent, in case the partition refuses it.
/// Its response may take hours. Other large requests are retained until their response, which is their backpressure.
const LARGE_REQUEST_RETENTION: Duration = Duration::from_secs(1);
/// Delay before retrying a command that all partitions refused with a transient error.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// Retry delay for large commands, which are slow to encode.
const RETRY_PAUSE_LARGE: Duration = Duration::from_millis(100);

/// How long a change waits to learn its location for the audit log.
const LOCATION_TIMEOUT: Duration = Duration::from_millis(500);

/// A request that may have to be sent again.
struct RetainedRequest<T> {
    request: Option<T>,
    /// Its entry among the large requests, if it is one.
    large: Option<i64>,
    awaits_result: bool,
}

impl<T> RetainedRequest<T> {
    /// Retains the request that was just read.
    fn new(awaits_result: bool, request: T) -> Self {
        let large = thread_local::with(|requests| requests.large_requests.take_over());
        Self { request: Some(request), large, awaits_result }
    }

    fn release(&mut self) {
        self.request = None;
        if let Some(large) = self.large.take() {
            thread_local::try_with(|requests| requests.large_requests.leave(large));
        }
    }

    /// Waits for the outcome.
    async fn outcome(&mut self, id: i64) -> Outcome {
        let mut pending = PendingReply::new(id);
        while self.awaits_result && self.large.is_some() {
            tokio::select! {
                biased;
                outcome = &mut pending => return outcome,
                () = Box::pin(sleep(LARGE_REQUEST_RETENTION)) => {}
            }
            if thread_local::with(|requests| requests.has_left(id)) {
                self.release();
            }
        }
        pending.await
    }
}

impl<T> Drop for RetainedRequest<T> {
    fn drop(&mut self) {
        self.release();
    }
}

/// Authorizes a command, sends it to its partition and returns the resulting event. A refused command is retried, on the
/// next partition if any of them can process it.
///
/// # Errors
/// The command is invalid, not allowed, refused or rejected, or its outcome is unknown.
pub async fn call(command: impl Command, context: &RequestContext) -> Result<Event, ApiError> {
    call_attempt(command, context, &mut Attempt::default()).await
}

/// Like [`call`], for a blocking task of a gateway thread whose caller is already authorized.
///
/// # Errors
/// As for [`call`].
pub fn call_blocking(command: impl Command + 'static) -> Result<Event, ApiError> {
    let runtime = tokio::runtime::Handle::current();
    let task = runtime.spawn(async move { call(command, &RequestContext::unrestricted()).await });
    runtime.block_on(task).unwrap_or_else(|_| Err(crate::error::shutting_down()))
}

/// Like [`call`]; `attempt` records where the command was sent.
pub(crate) async fn call_attempt(
    command: impl Command,
    context: &RequestContext,
    attempt: &mut Attempt,
) -> Result<Event, ApiError> {
    let principal = &context.principal;
    principal.audit(|target| command.describe(target));
    // The rare steps are boxed to keep this future small.
    if let Some(ids) = principal.allowed_ids() {
        Box::pin(authorization::check(&command, context, ids)).await?;
    }
    if principal.is_audit_stored()
        && let Some(Subject::Entities { keys: [key, _], .. }) = command.subject()
    {
        Box::pin(audit_location(principal, key)).await;
    }
    let mut retained = RetainedRequest::new(command.awaits_result(), command);
    let (mut last_refusal, mut retries_end_at_ms) = (None, None);
    loop {
        let Some(command) = &retained.request else {
            return Err(last_refusal.expect("a request is retained until it was sent"));
        };
        let id =
            thread_local::with_time(|requests, now_ms| requests.send(command, context, attempt, now_ms))?;
        match retained.outcome(id).await {
            Ok(Reply::Event(event)) => {
                principal.audit(|target| target.key = event.created_key().unwrap_or(target.key));
                return Ok(event);
            }
            Ok(Reply::Query(_)) => return Err(unreadable("it belongs to a different request")),
            Err(Failure::Failed(error)) => return Err(error),
            Err(Failure::Refused(refusal)) => {
                last_refusal = Some(refusal.error.clone());
                let Err(error) = attempt.refused(refusal) else { continue };
                let now_ms = thread_local::now_ms();
                let ends_at_ms = *retries_end_at_ms.get_or_insert(now_ms + REFUSED_WAIT_MS_MAX);
                if !attempt.restart() || now_ms >= ends_at_ms {
                    return Err(error);
                }
                let pause = if retained.large.is_none() { RETRY_PAUSE } else { RETRY_PAUSE_LARGE };
                Box::pin(sleep(pause)).await;
            }
        }
    }
}

/// Records the process and instance of a key for the audit log, before a command changes or removes it. If the partition
/// does not respond, the entry has only the key.
async fn audit_location(principal: &Principal, key: i64) {
    if let Ok(Ok(response)) = timeout(LOCATION_TIMEOUT, query_key(principal, &GetLocation { key })).await
        && let Ok(Some(location)) = response.parse()
    {
        principal.audit(|target| target.location = location);
    }
}
