//! The pending requests of a gateway thread: a state machine for all requests, parked polls and job streams. The caller
//! supplies the time in milliseconds of the thread's clock. Frames are exchanged through the rings, and tasks are woken
//! through their wakers. Nothing here blocks, except for reading the file of a secret that a job needs.
//!
//! Invariants:
//! - A request stays in the table from when its frame is sent until its task takes the outcome or is dropped.
//! - Jobs activated for a disconnected client are yielded, never lost.
//! - Once a frame has been sent, the client never gets UNAVAILABLE.

mod availability;
mod claims;
mod commands;
mod deliveries;
mod frames;
mod job_secrets;
mod job_streams;
mod large_requests;
mod long_poll;
mod open_requests;
mod polls;
mod shard_link;
mod slab;
mod streams;
pub mod thread_local;
mod topics;

pub use availability::JobAvailability;
pub use deliveries::ChunkJobs;
pub(crate) use long_poll::{LongPoll, Progress};
pub use open_requests::Reply;
pub(crate) use open_requests::{Failure, Outcome, Refusal};
pub use streams::{JobEncoder, PushedJob};
pub use topics::PlacementSettings;

use std::sync::Arc;
use std::task::{Context, Poll};

use crate::ApiError;
use tidemill_core::ids::PartitionId;
use tidemill_core::ring::Producer;
use tokio::sync::Notify;

use crate::commands::{ActivateJobs, Scratch};
use crate::error;
use crate::metrics::GatewayMetrics;
use availability::JobFilter;
use deliveries::Deliveries;
use large_requests::LargeRequests;
use open_requests::{OpenRequest, OpenRequests};
use polls::PollTimer;
use shard_link::Link;
use slab::Slab;
use streams::Streams;
use tidemill_cluster::TopicDirectory;
use topics::KnownTopics;

/// Interval at which a waiting poll retries in case a notification was lost, in ms.
pub const PROBE_MS_DEFAULT: u64 = 10_000;

/// How long a command is retried during overload or a leader change before the client gets the refusal. Polls retry for at
/// least as long.
pub(crate) const REFUSED_WAIT_MS_MAX: u64 = 5_000;

/// A creation visits at most one partition for each growth of its topic, and then that of its business id.
const REDIRECT_COUNT_MAX: u32 = 260;

/// Configuration of [`PendingRequests`].
#[derive(Debug, Clone)]
pub struct RequestsConfig {
    /// The index of the gateway thread.
    pub thread: usize,
    /// The cluster's topics. The links define the default topic's partitions.
    pub topics: Arc<TopicDirectory>,
    /// The availability of jobs, which all threads of the broker share.
    pub availability: Arc<JobAvailability>,
    /// Placement for topics without their own policy.
    pub placement: PlacementSettings,
    /// Limit for open requests.
    pub open_request_count_max: usize,
    /// Default request timeout, in milliseconds.
    pub request_timeout_ms: u64,
    /// Default long-poll timeout, in milliseconds.
    pub long_poll_ms: u64,
    /// A waiting poll retries after this time even without a notification, in ms.
    pub probe_ms: u64,
    /// The broker's address in timeout errors.
    pub address: String,
    /// The secrets that are put into activated jobs.
    pub secrets: tidemill_secrets::Secrets,
}

/// The state of one gateway thread.
pub struct PendingRequests {
    config: RequestsConfig,
    links: Vec<Link>,
    /// The link of each partition, by partition id. Index 0 is unused.
    link_of: Vec<Option<usize>>,
    open: OpenRequests,
    poll_timers: Slab<PollTimer>,
    wakeup_check_ms: u64,
    streams: Streams,
    /// Tracks activated jobs until they reach the client's socket.
    pub deliveries: Deliveries,
    /// Limits the memory of large requests.
    pub large_requests: LargeRequests,
    topics: KnownTopics,
    scratch: Scratch,
    keys: Vec<i64>,
    draining: bool,
    /// Used to measure the latency to the shard. Deadlines use the time passed to each call.
    now_ns: u64,
    /// A lower bound for all deadlines.
    earliest_ms: u64,
    /// Notified when `earliest_ms` decreases.
    rearm: Arc<Notify>,
    /// The thread's metrics.
    pub metrics: GatewayMetrics,
}

/// The retry state of a command.
#[derive(Debug, Default)]
pub(crate) struct Attempt {
    /// The index of its topic in the list of known topics, once it is chosen.
    topic: Option<usize>,
    start: Option<usize>,
    /// Only one partition may process the command.
    is_pinned: bool,
    candidate_count: usize,
    refusals: Vec<ApiError>,
    /// The partition and request id of the last send.
    pub(crate) last_sent: Option<(PartitionId, i64)>,
    /// At least one refusal was transient.
    transient: bool,
    /// The partition to which the command was last redirected.
    moved_to: Option<PartitionId>,
    /// Message slots only move to higher ids, but a creation can also be redirected to a lower one.
    is_creation: bool,
    redirect_count: u32,
}

impl Attempt {
    /// Records a refusal.
    ///
    /// # Errors
    /// No partition is left to try.
    pub(crate) fn refused(&mut self, refusal: Refusal) -> Result<(), ApiError> {
        let may_descend =
            self.is_creation && refusal.moved_to.is_some() && self.redirect_count < REDIRECT_COUNT_MAX;
        if refusal.moved_to > self.moved_to || may_descend {
            (self.moved_to, self.redirect_count) = (refusal.moved_to, self.redirect_count + 1);
            return Ok(());
        }
        self.transient |= refusal.transient;
        self.refusals.push(refusal.error);
        if !self.is_pinned && self.refusals.len() < self.candidate_count {
            return Ok(());
        }
        if self.refusals.len() == 1 {
            return Err(self.refusals.remove(0));
        }
        Err(error::all_refused(&self.refusals))
    }

    /// Restarts at the first partition after all have refused. Returns `false` if a retry cannot help.
    pub(crate) fn restart(&mut self) -> bool {
        self.refusals.clear();
        std::mem::take(&mut self.transient)
    }
}

impl PendingRequests {
    /// Creates an empty table. Each link comes with its shard's partitions.
    pub(crate) fn new(
        config: RequestsConfig,
        links: Vec<(Producer, Vec<PartitionId>)>,
        rearm: Arc<Notify>,
        metrics: GatewayMetrics,
    ) -> Self {
        let mut partitions: Vec<PartitionId> =
            links.iter().flat_map(|(_, partitions)| partitions.clone()).collect();
        partitions.sort_unstable();
        assert!(partitions.windows(2).all(|pair| pair[0] < pair[1]), "a partition lives on one shard");
        let mut link_of = vec![None; partitions.last().map_or(1, |last| last.get() as usize + 1)];
        for (index, (_, on_shard)) in links.iter().enumerate() {
            on_shard.iter().for_each(|partition| link_of[partition.get() as usize] = Some(index));
        }
        Self {
            open: OpenRequests::new(config.thread, config.open_request_count_max),
            poll_timers: Slab::new(config.thread, tidemill_core::limits::PARKED_POLL_COUNT_MAX),
            streams: Streams::new(config.thread, links.len()),
            deliveries: Deliveries::new(config.thread),
            large_requests: LargeRequests::new(config.thread),
            topics: KnownTopics::new(config.topics.clone(), partitions.clone(), config.thread),
            links: links
                .into_iter()
                .map(|(producer, partitions)| Link::new(producer, !partitions.is_empty()))
                .collect(),
            link_of,
            scratch: Scratch::default(),
            keys: Vec::new(),
            draining: false,
            now_ns: 0,
            earliest_ms: u64::MAX,
            wakeup_check_ms: u64::MAX,
            rearm,
            metrics,
            config,
        }
    }

    /// Keeps request ids unique across restarts, so that a peer's late response cannot match a new request. A collision
    /// would need a slot to be reused 4096 times per millisecond.
    pub(crate) fn set_start_time(&mut self, started_ms: u64) {
        let generation = (started_ms as u32).wrapping_shl(12);
        self.open.slab.start_generations_at(generation);
        self.streams.slab.start_generations_at(generation);
    }

    pub(super) fn note_deadline(&mut self, deadline_ms: u64) {
        if deadline_ms < self.earliest_ms {
            self.earliest_ms = deadline_ms;
            self.rearm.notify_one();
        }
    }

    /// When `expire` has to be called, at the latest.
    pub(crate) fn earliest_ms(&self) -> u64 {
        self.earliest_ms
    }

    /// Expires request timeouts, parked polls, and streams whose client does not read.
    pub(crate) fn expire(&mut self, now_ms: u64) {
        if now_ms < self.earliest_ms {
            return;
        }
        let mut earliest_ms = self.check_wakeups(now_ms);
        for open in self.open.slab.iter_mut().filter(|open| open.outcome.is_none()) {
            if open.deadline_ms <= now_ms {
                self.metrics.timeouts.increment();
                let text = error::timed_out(open.partition_id, &self.config.address, open.timeout_ms);
                open.finish(Err(Failure::Failed(text)), now_ms);
            } else {
                earliest_ms = earliest_ms.min(open.deadline_ms);
            }
        }
        for timer in self.poll_timers.iter_mut().filter(|timer| !timer.has_fired) {
            if timer.deadline_ms <= now_ms {
                timer.fire();
            } else {
                earliest_ms = earliest_ms.min(timer.deadline_ms);
            }
        }
        for id in self.streams.slab.ids(|stream| stream.blocks_at_ms().is_some_and(|at_ms| at_ms <= now_ms)) {
            self.block_stream(id);
        }
        let blocks_at_ms = self.streams.slab.iter_mut().filter_map(|stream| stream.blocks_at_ms());
        self.earliest_ms = blocks_at_ms.fold(earliest_ms, u64::min);
    }

    pub(crate) fn set_now(&mut self, now_ns: u64) {
        self.now_ns = now_ns;
    }

    /// Sends queued frames to the rings.
    pub(crate) fn flush(&mut self) {
        for link in self.links.iter_mut().filter(|link| link.has_waiting()) {
            link.flush(|request_id| self.open.is_awaited(request_id));
        }
    }

    /// Refuses new requests, and ends polls and streams.
    pub fn drain(&mut self) {
        self.draining = true;
        self.poll_timers.iter_mut().for_each(PollTimer::fire);
        self.large_requests.wake_all();
        self.streams.slab.iter_mut().for_each(streams::JobStream::wake);
    }

    /// Ready when a large request may be read.
    pub fn poll_large_request(&mut self, id: i64, context: &Context<'_>) -> Poll<Result<(), ApiError>> {
        if self.draining {
            return Poll::Ready(Err(error::shutting_down()));
        }
        self.large_requests.poll(id, context).map(Ok)
    }

    /// Whether a request's command has reached the ring: no command is queued for it any more.
    pub(crate) fn has_left(&self, id: i64) -> bool {
        self.open.slab.get(id).is_none_or(|open| !self.links[open.link].has_waiting())
    }

    /// Fails the remaining requests explicitly. Clients would take a closed connection to mean that nothing happened.
    pub fn give_up(&mut self) {
        for open in self.open.slab.iter_mut().filter(|open| open.outcome.is_none()) {
            open.finish(Err(Failure::Failed(error::ended(open.partition_id))), self.now_ns / 1_000_000);
        }
    }

    /// Requests whose outcome is pending or has not been taken.
    pub fn open_count(&self) -> usize {
        self.open.slab.len()
    }

    /// Whether new requests are refused.
    pub fn is_draining(&self) -> bool {
        self.draining
    }

    /// The request's long-poll timeout; `None` if it does not wait.
    pub(crate) fn long_poll_ms(&self, request: &ActivateJobs) -> Option<u64> {
        match request.request_timeout {
            0 => Some(self.config.long_poll_ms),
            timeout_ms => u64::try_from(timeout_ms).ok(),
        }
    }
}

#[cfg(test)]
mod poll_tests;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod topic_tests;
