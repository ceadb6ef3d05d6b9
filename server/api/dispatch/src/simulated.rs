//! A gateway thread without a runtime, driven by the simulator. [`SimulatedGateway::turn`] replaces sockets and tasks, so
//! the simulator runs the real request logic: routing, retries, long polls, job streams, timeouts and yields.
//!
//! Nothing here blocks or reads a clock. The order of calls and the supplied times determine the behavior.

mod identity;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use tidemill_cluster::TopicDirectory;
use tidemill_core::ids::PartitionId;
use tidemill_core::ring::Consumer;
use tidemill_record::value::{JobValue, Value};
use tokio::sync::Notify;

use crate::commands::{ActivateJobs, Command};
pub use crate::requests::Reply;
use crate::requests::{Attempt, Failure, LongPoll, PendingRequests, Progress, RequestsConfig};
use crate::{ApiError, GatewayMetrics, PlacementSettings, RequestContext, ShardLink};

const NS_PER_MS: u64 = 1_000_000;

/// Configuration of a [`SimulatedGateway`].
#[derive(Debug, Clone)]
pub struct SimulatedConfig {
    /// The index of the gateway thread.
    pub thread: usize,
    /// The broker's topics.
    pub topics: Arc<TopicDirectory>,
    /// The timeout of requests, ms.
    pub request_timeout_ms: u64,
    /// The timeout of polls that have none, ms.
    pub long_poll_ms: u64,
    /// The start time, on a clock that continues across restarts.
    pub started_ms: u64,
}

/// Identifies a simulated call.
pub type CallId = u64;

/// A client's request.
#[derive(Debug)]
pub enum ClientCall {
    /// A command with one response.
    Command(Box<dyn Command>),
    /// A command with the value of its header `Idempotency-Key`.
    WithIdempotencyKey(Box<dyn Command>, String),
    /// A long poll.
    Activate(ActivateJobs),
    /// A job stream.
    Stream(ActivateJobs),
    /// An encoded query and a partition.
    Query(Vec<u8>, PartitionId),
}

impl<C: Command> From<C> for ClientCall {
    fn from(command: C) -> Self {
        Self::Command(Box::new(command))
    }
}

/// A job that a client received.
#[derive(Debug)]
#[allow(missing_docs, reason = "the names are those of the record")]
pub struct ReceivedJob {
    pub key: i64,
    pub job_type: String,
    pub retries: i32,
}

fn received((key, job): (i64, JobValue<'_>)) -> ReceivedJob {
    ReceivedJob { key, job_type: job.job_type.to_owned(), retries: job.retries }
}

/// A response, a batch of jobs, or the end of a call.
#[derive(Debug)]
pub enum CallResult {
    /// The response, which ends the call.
    Reply(Reply),
    /// Jobs of a poll or a stream; the call continues.
    Jobs(Vec<ReceivedJob>),
    /// The end of a poll.
    End,
    /// The error that ends the call.
    Failed(ApiError),
}

enum Call {
    Command { request: ClientCall, context: RequestContext, attempt: Attempt, id: i64 },
    Poll(LongPoll),
    Stream(i64),
}

/// The gateway thread.
pub struct SimulatedGateway {
    requests: PendingRequests,
    rings: Vec<Consumer>,
    gone: Vec<bool>,
    calls: BTreeMap<CallId, Call>,
    next_call: CallId,
    identity: identity::IdentityCalls,
    /// Something changed since the calls were last advanced.
    is_dirty: bool,
}

impl SimulatedGateway {
    /// A gateway thread with these rings.
    pub fn new(config: &SimulatedConfig, links: Vec<ShardLink>) -> Self {
        let requests_config = RequestsConfig {
            thread: config.thread,
            topics: config.topics.clone(),
            placement: PlacementSettings::default(),
            open_request_count_max: tidemill_core::limits::OPEN_REQUEST_COUNT_MAX,
            request_timeout_ms: config.request_timeout_ms,
            long_poll_ms: config.long_poll_ms,
            // Periodic probes would hide lost notifications.
            probe_ms: u64::MAX,
            availability: Arc::default(),
            address: "simulated:26500".to_owned(),
            secrets: Default::default(),
        };
        let mut rings = Vec::new();
        let mut producers = Vec::new();
        for link in links {
            rings.push(link.consumer);
            producers.push((link.producer, link.partitions));
        }
        let gone = vec![false; rings.len()];
        let mut requests = PendingRequests::new(
            requests_config,
            producers,
            Arc::new(Notify::new()),
            GatewayMetrics::default(),
        );
        requests.set_start_time(config.started_ms);
        let identity = identity::IdentityCalls::new(config.topics.clone());
        Self { requests, rings, gone, calls: BTreeMap::new(), next_call: 0, identity, is_dirty: false }
    }

    /// Starts a call. Later turns return its results.
    ///
    /// # Errors
    /// The request was refused before it was sent.
    pub fn start_call(&mut self, request: ClientCall, now_ns: u64) -> Result<CallId, ApiError> {
        self.start_call_in(None, request, now_ns)
    }

    /// Starts a call that names its topic, as the header `tidemill-topic` does.
    ///
    /// # Errors
    /// The request was refused before it was sent.
    pub fn start_call_in(
        &mut self,
        topic: Option<String>,
        request: ClientCall,
        now_ns: u64,
    ) -> Result<CallId, ApiError> {
        let mut context = RequestContext::unrestricted();
        context.options.topic = topic;
        self.requests.set_now(now_ns);
        let now_ms = now_ns / NS_PER_MS;
        let call = match request {
            ClientCall::Activate(request) => {
                let topic = self.requests.choose_own(&context, request.tenants(), 0)?;
                Call::Poll(LongPoll::new(request, None, topic, &mut self.requests, now_ms)?)
            }
            ClientCall::Stream(request) => {
                Call::Stream(self.requests.open_stream(&request, &context, |_, job, out| job.put(out))?)
            }
            request => {
                if let ClientCall::WithIdempotencyKey(_, key) = &request {
                    context.options.idempotency_key =
                        http::HeaderValue::from_str(key).expect("a valid header").into();
                }
                let mut attempt = Attempt::default();
                let id = send(&mut self.requests, &request, &context, &mut attempt, now_ms)?;
                Call::Command { request, context, attempt, id }
            }
        };
        self.next_call += 1;
        self.calls.insert(self.next_call, call);
        self.is_dirty = true;
        Ok(self.next_call)
    }

    /// Simulates a disconnect: ends the call and yields its undelivered jobs.
    pub fn forget(&mut self, call: CallId) {
        let Some(call) = self.calls.remove(&call) else { return };
        match call {
            Call::Command { id, .. } => self.requests.abandon(id),
            Call::Poll(mut poll) => poll.close(&mut self.requests),
            Call::Stream(id) => self.requests.close_stream(id),
        }
        self.is_dirty = true;
    }

    /// The number of open calls.
    pub fn call_count(&self) -> usize {
        self.calls.len()
    }

    /// Whether [`Self::turn`] has work now.
    pub fn has_work(&mut self) -> bool {
        self.is_dirty || self.identity.has_requests() || self.rings.iter_mut().any(|ring| !ring.is_empty())
    }

    /// The next deadline, in nanoseconds of the clock passed to [`Self::turn`].
    pub fn next_deadline_ns(&self) -> Option<u64> {
        let earliest_ms = self.requests.earliest_ms();
        (earliest_ms != u64::MAX).then(|| earliest_ms.saturating_mul(NS_PER_MS))
    }

    /// Reads the rings, expires requests and advances every call.
    pub fn turn(&mut self, now_ns: u64, results: &mut Vec<(CallId, CallResult)>) {
        self.start_identity_calls(now_ns);
        self.requests.set_now(now_ns);
        let now_ms = now_ns / NS_PER_MS;
        for shard in 0..self.rings.len() {
            let closed = !self.gone[shard] && self.rings[shard].is_closed();
            while let Some(frame) = self.rings[shard].read() {
                self.requests.receive(shard, frame.kind(), &frame, now_ms);
            }
            if closed {
                self.gone[shard] = true;
                self.requests.shard_gone(shard);
            }
        }
        self.requests.expire(now_ms);
        self.is_dirty = false;
        let mut over = Vec::new();
        for (id, call) in &mut self.calls {
            if advance(&mut self.requests, *id, call, now_ms, results) {
                over.push(*id);
            }
        }
        for id in over {
            self.calls.remove(&id);
        }
        self.is_dirty = self.calls.values().any(|call| matches!(call, Call::Poll(poll) if poll.is_woken()));
        self.identity.take_results(results);
        self.requests.flush();
    }
}

/// Advances a call. Returns true if it has ended.
fn advance(
    requests: &mut PendingRequests,
    call_id: CallId,
    call: &mut Call,
    now_ms: u64,
    results: &mut Vec<(CallId, CallResult)>,
) -> bool {
    let mut context = Context::from_waker(Waker::noop());
    match call {
        Call::Command { request, context: options, attempt, id } => loop {
            let Poll::Ready(outcome) = requests.poll_outcome(*id, &mut context) else { return false };
            let failed = match outcome {
                Ok(reply) => {
                    results.push((call_id, CallResult::Reply(reply)));
                    return true;
                }
                Err(Failure::Failed(error)) => Err(error),
                Err(Failure::Refused(refusal)) => attempt.refused(refusal),
            };
            match failed.and_then(|()| send(requests, request, options, attempt, now_ms)) {
                Ok(next) => *id = next,
                Err(error) => {
                    results.push((call_id, CallResult::Failed(error)));
                    return true;
                }
            }
        },
        Call::Poll(poll) => loop {
            match poll.poll(requests, &mut context, now_ms) {
                Poll::Pending | Poll::Ready(Progress::Waiting) => return false,
                Poll::Ready(Progress::Jobs(batch)) => {
                    results.push((call_id, CallResult::Jobs(batch.jobs().map(received).collect())))
                }
                Poll::Ready(Progress::Finished(error)) => {
                    poll.close(requests);
                    results.push((call_id, error.map_or(CallResult::End, CallResult::Failed)));
                    return true;
                }
            }
        },
        Call::Stream(id) => loop {
            match requests.poll_stream(*id, &context, now_ms) {
                Poll::Pending => return false,
                Poll::Ready(Some(job)) => {
                    let value = JobValue::take(&job.message).expect("the stream encoded it");
                    results.push((call_id, CallResult::Jobs(vec![received((job.key, value))])));
                }
                Poll::Ready(None) => {
                    requests.close_stream(*id);
                    results.push((call_id, CallResult::Failed(crate::error::shutting_down())));
                    return true;
                }
            }
        },
    }
}

fn send(
    requests: &mut PendingRequests,
    request: &ClientCall,
    context: &RequestContext,
    attempt: &mut Attempt,
    now_ms: u64,
) -> Result<i64, ApiError> {
    match request {
        ClientCall::Command(command) | ClientCall::WithIdempotencyKey(command, _) => {
            requests.send(&**command, context, attempt, now_ms)
        }
        ClientCall::Query(frame, partition) => requests.query(&context.principal, *partition, frame, now_ms),
        ClientCall::Activate(_) | ClientCall::Stream(_) => {
            unreachable!("polls and streams are not sent as commands")
        }
    }
}
