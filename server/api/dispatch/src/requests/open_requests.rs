//! The table of requests that were sent to a partition and await a response.

use std::task::{Context, Poll, Waker};

use crate::ApiError;
use tidemill_core::ids::PartitionId;
use tidemill_core::limits::OPEN_REQUEST_COUNT_MAX;

use super::claims::OpenClaim;
use super::slab::Slab;
use crate::commands::Lane;
use crate::{Event, QueryResponse};

/// A successful response of a partition.
#[derive(Debug)]
pub enum Reply {
    /// The response to a command.
    Event(Event),
    /// The response to a query.
    Query(QueryResponse),
}

pub(crate) type Outcome = Result<Reply, Failure>;

/// Why there is no response.
#[derive(Debug)]
pub(crate) enum Failure {
    /// Nothing was appended, so the command can be retried elsewhere.
    Refused(Refusal),
    /// Rejected, or the outcome is unknown.
    Failed(ApiError),
}

/// A partition did not accept the command.
#[derive(Clone, Debug)]
pub(crate) struct Refusal {
    pub(crate) error: ApiError,
    /// Whether a retry may succeed soon.
    pub(crate) transient: bool,
    /// The partition to which the slot of a message has moved.
    pub(crate) moved_to: Option<PartitionId>,
}

/// Capacity for [`Lane::Reserved`] when the table is otherwise full.
const RESERVED_COUNT: usize = OPEN_REQUEST_COUNT_MAX / 8;

#[derive(Debug)]
pub(crate) struct OpenRequest {
    pub(crate) deadline_ms: u64,
    pub(crate) timeout_ms: u64,
    pub(crate) partition_id: PartitionId,
    pub(crate) link: usize,
    pub(crate) outcome: Option<Outcome>,
    pub(crate) waker: Option<Waker>,
    pub(crate) claim: Option<Box<OpenClaim>>,
}

impl OpenRequest {
    /// Sets the outcome, once.
    pub(crate) fn finish(&mut self, outcome: Outcome, now_ms: u64) {
        assert!(self.outcome.is_none(), "a request has one outcome");
        if let Some(claim) = self.claim.take() {
            claim.settle(&outcome, now_ms);
        }
        self.outcome = Some(outcome);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

#[derive(Debug)]
pub(crate) struct OpenRequests {
    /// Use only [`Self::insert`] and [`Self::remove`] to add and remove entries.
    pub(crate) slab: Slab<OpenRequest>,
    /// Open requests per partition.
    counts: Vec<u32>,
}

impl OpenRequests {
    pub(crate) fn new(thread: usize, count_max: usize) -> Self {
        Self { slab: Slab::new(thread, count_max.min(OPEN_REQUEST_COUNT_MAX)), counts: Vec::new() }
    }

    pub(crate) fn has_capacity(&self, lane: Lane, count_max: usize) -> bool {
        let reserved = if lane == Lane::Normal { RESERVED_COUNT.min(count_max / 8) } else { 0 };
        self.slab.len() + reserved < count_max
    }

    /// The caller must have checked the capacity.
    pub(crate) fn insert(&mut self, open: OpenRequest) -> i64 {
        let partition = open.partition_id.get() as usize;
        self.counts.resize(self.counts.len().max(partition + 1), 0);
        self.counts[partition] += 1;
        self.slab.insert(open).expect("there is room")
    }

    pub(crate) fn remove(&mut self, id: i64) -> Option<OpenRequest> {
        let open = self.slab.remove(id)?;
        self.counts[open.partition_id.get() as usize] -= 1;
        Some(open)
    }

    /// Whether a client is still waiting for the outcome.
    pub(crate) fn is_awaited(&self, id: i64) -> bool {
        self.slab.get(id).is_some_and(|open| open.outcome.is_none())
    }

    pub(crate) fn count_at(&self, partition: PartitionId) -> u32 {
        self.counts.get(partition.get() as usize).copied().unwrap_or(0)
    }

    /// Polls for the outcome.
    pub(crate) fn poll(&mut self, id: i64, context: &mut Context<'_>) -> Poll<Outcome> {
        let open = self.slab.get_mut(id).expect("a request is polled until its outcome is taken");
        if open.outcome.is_some() {
            let open = self.remove(id).expect("it was there just now");
            return Poll::Ready(open.outcome.expect("it was there just now"));
        }
        remember(&mut open.waker, context);
        Poll::Pending
    }
}

/// Stores the task's waker, cloning it only if it changed.
pub(crate) fn remember(place: &mut Option<Waker>, context: &Context<'_>) {
    match place {
        Some(waker) if waker.will_wake(context.waker()) => {}
        _ => *place = Some(context.waker().clone()),
    }
}
