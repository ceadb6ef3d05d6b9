//! Tracks activated jobs until they are written to the client's socket. A job that was not written completely is yielded to
//! its partition immediately.
//!
//! ```text
//!   pending requests ─ jobs ─▶ response chunk ─▶ connection buffers ─▶ socket
//!                                   └── dropped before it was written: its jobs are yielded
//! ```
//!
//! A call has one chunk in flight at a time, so a client that does not read holds at most one chunk of jobs.

use std::task::{Context, Poll, Waker};

use super::PendingRequests;
use super::open_requests::remember;
use super::slab::Slab;

/// Limit for tracked calls; higher than a gateway thread's limit for open calls.
const DELIVERY_COUNT_MAX: usize = 1 << 16;

/// The calls that deliver jobs.
#[derive(Debug)]
pub struct Deliveries {
    slab: Slab<Delivery>,
    /// Jobs that a call has returned and that are not in a chunk yet.
    staged: Option<ChunkJobs>,
}

#[derive(Debug, Default)]
struct Delivery {
    /// Chunks that are neither written nor dropped.
    chunk_count: u32,
    waker: Option<Waker>,
}

/// The jobs of one chunk.
#[derive(Debug)]
pub struct ChunkJobs {
    delivery: i64,
    job_keys: Vec<i64>,
}

impl Deliveries {
    pub(crate) fn new(thread: usize) -> Self {
        Self { slab: Slab::new(thread, DELIVERY_COUNT_MAX), staged: None }
    }

    /// Starts tracking a call; `None` if there are too many.
    pub(crate) fn open(&mut self) -> Option<i64> {
        self.slab.insert(Delivery::default()).ok()
    }

    /// Ready when the call has no chunk in flight.
    pub(crate) fn poll_written(&mut self, id: i64, context: &Context<'_>) -> Poll<()> {
        let delivery = self.slab.get_mut(id).expect("a delivery is open until its call ends");
        if delivery.chunk_count == 0 {
            return Poll::Ready(());
        }
        remember(&mut delivery.waker, context);
        Poll::Pending
    }

    /// Marks the call as finished. Its last chunks may still be in flight.
    pub(crate) fn close(&mut self, id: i64) {
        self.slab.remove(id);
    }

    /// Stages jobs for the call's next chunk.
    pub(crate) fn stage(&mut self, id: i64, job_keys: impl Iterator<Item = i64>) {
        // A chunk is built before another call is polled, so another call's staged jobs are in no chunk.
        let staged = self.staged.take().filter(|staged| staged.delivery == id);
        let mut staged = staged.unwrap_or_else(|| ChunkJobs { delivery: id, job_keys: Vec::new() });
        staged.job_keys.extend(job_keys);
        self.staged = Some(staged);
    }

    /// Discards the staged jobs of a call whose chunks are not tracked.
    pub fn forget_staged(&mut self) {
        self.staged = None;
    }

    /// Takes the jobs of the chunk just built. Must be called right after the call was polled.
    pub fn take_staged(&mut self) -> Option<ChunkJobs> {
        let staged = self.staged.take()?;
        if let Some(delivery) = self.slab.get_mut(staged.delivery) {
            delivery.chunk_count += 1;
        }
        Some(staged)
    }
}

impl PendingRequests {
    /// Records that a chunk was written or dropped.
    pub fn chunk_ended(&mut self, jobs: &ChunkJobs, is_written: bool) {
        if let Some(delivery) = self.deliveries.slab.get_mut(jobs.delivery) {
            delivery.chunk_count -= 1;
            if let Some(waker) = delivery.waker.take() {
                waker.wake();
            }
        }
        if !is_written {
            self.yield_jobs(&jobs.job_keys);
        }
    }
}
