//! Job streams: queues pushed jobs until the client reads them.
//!
//! Flow control is credit-based, per shard and stream. A job uses one credit, which returns when the client takes the job. A
//! slow client thus causes backpressure, and the queue is bounded.
//!
//! ```text
//!   open ── the client takes no job for 100 ms ──▶ blocked: credit is revoked, queued jobs are yielded
//!    ▲                                                │
//!    └── the client reads again: half the credit ─────┘
//! ```

use std::collections::VecDeque;
use std::task::{Context, Poll, Waker};

use tidemill_core::limits::{JOB_STREAM_COUNT_MAX, JOB_STREAM_CREDIT_COUNT_MAX};

use super::open_requests::remember;
use tidemill_record::value::JobValue;

use super::slab::Slab;

/// How long a job waits for its client before it is yielded. Exceeds a task's scheduling delay.
pub(crate) const BLOCKED_MS: u64 = 100;
/// Credit grows after the client has taken this multiple of it without blocking.
const STEADY_TAKES: u32 = 4;

/// Appends a job, given with its key, in the transport's format. Encoding it straight from the ring saves a copy.
pub type JobEncoder = fn(i64, &JobValue<'_>, &mut Vec<u8>);

/// A job that is queued for a stream's client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PushedJob {
    /// The job's key.
    pub key: i64,
    /// The output of the stream's [`JobEncoder`].
    pub message: Vec<u8>,
}

#[derive(Debug)]
pub(crate) struct Streams {
    pub(crate) slab: Slab<JobStream>,
    /// Limit for pushed but undelivered jobs, per stream and shard.
    pub(crate) credit_max: u32,
}

#[derive(Debug)]
pub(crate) struct JobStream {
    pub(crate) encoder: JobEncoder,
    /// Jobs and the shards that they came from.
    queue: VecDeque<(usize, PushedJob)>,
    /// The frame that opened the stream, retained for reopening it.
    pub(crate) opening: Vec<u8>,
    /// The index of its topic in the list of known topics.
    pub(crate) topic: usize,
    /// The credit of each shard.
    credit: u32,
    /// The most partitions among which a shard divides the credit.
    partition_count: u32,
    /// Credit to return to each shard.
    owed: Vec<u32>,
    /// Jobs that the client has taken since the credit changed.
    taken_count: u32,
    /// When the client last took a job, or the queue became non-empty.
    moved_at_ms: u64,
    is_blocked: bool,
    waker: Option<Waker>,
}

impl Streams {
    pub(crate) fn new(thread: usize, shard_count: usize) -> Self {
        let credit_max = (JOB_STREAM_CREDIT_COUNT_MAX / shard_count.max(1)).max(1) as u32;
        Self { slab: Slab::new(thread, JOB_STREAM_COUNT_MAX), credit_max }
    }

    /// A new stream; `None` when there are too many.
    pub(crate) fn open(
        &mut self,
        shard_count: usize,
        partition_count: u32,
        encoder: JobEncoder,
    ) -> Option<i64> {
        let stream = JobStream {
            encoder,
            queue: VecDeque::new(),
            opening: Vec::new(),
            topic: 0,
            credit: self.credit_max,
            partition_count: partition_count.max(1),
            owed: vec![0; shard_count],
            taken_count: 0,
            moved_at_ms: 0,
            is_blocked: false,
            waker: None,
        };
        self.slab.insert(stream).ok()
    }
}

impl JobStream {
    /// Queues a pushed job. Returns `false` if the client is blocked or the shard had no credit.
    pub(crate) fn push(&mut self, shard: usize, job: PushedJob, credit_max: u32, now_ms: u64) -> bool {
        if self.is_blocked || self.queue.len() >= credit_max as usize * self.owed.len() {
            return false;
        }
        if self.queue.is_empty() {
            self.moved_at_ms = now_ms;
        }
        self.queue.push_back((shard, job));
        self.wake();
        true
    }

    /// Polls for the next job.
    pub(crate) fn take(&mut self, context: &Context<'_>, now_ms: u64) -> Poll<PushedJob> {
        let Some((shard, job)) = self.queue.pop_front() else {
            remember(&mut self.waker, context);
            return Poll::Pending;
        };
        self.moved_at_ms = now_ms;
        self.owed[shard] += 1;
        self.taken_count = self.taken_count.saturating_add(1);
        Poll::Ready(job)
    }

    /// Accounts for a pushed job that is not queued.
    pub(crate) fn skip(&mut self, shard: usize) {
        // A blocked stream gets new credit when it is reopened.
        self.owed[shard] += u32::from(!self.is_blocked);
    }

    /// Credit to return to a shard now, in batches of at least half a partition's share. All jobs may come from one
    /// partition, which pushes no more than its share.
    pub(crate) fn credit_due(&mut self, shard: usize) -> Option<u32> {
        let owed = &mut self.owed[shard];
        (*owed > 0 && *owed * 2 * self.partition_count >= self.credit).then(|| std::mem::take(owed))
    }

    /// When the client counts as blocked.
    pub(crate) fn blocks_at_ms(&self) -> Option<u64> {
        (!self.queue.is_empty()).then(|| self.moved_at_ms + BLOCKED_MS)
    }

    /// Revokes the credit of a stalled stream. It resumes with less.
    pub(crate) fn block(&mut self, keys: &mut Vec<i64>) {
        self.is_blocked = true;
        self.drain(keys);
    }

    /// The new credit with which to reopen the stream on each shard, if it changes. It is halved after a block, and doubled
    /// while the client keeps up.
    pub(crate) fn changed_credit(&mut self, credit_max: u32) -> Option<u32> {
        let keeps_up = self.queue.is_empty() && self.taken_count >= STEADY_TAKES * self.credit;
        if std::mem::take(&mut self.is_blocked) {
            self.credit = (self.credit / 2).max(1);
        } else if keeps_up && self.credit < credit_max {
            self.credit = (self.credit * 2).min(credit_max);
        } else {
            return None;
        }
        self.taken_count = 0;
        self.owed.fill(0);
        Some(self.credit)
    }

    /// Sets the number of partitions. Returns the credit if the stream has to be reopened, so that shards divide it again.
    pub(crate) fn set_partition_count(&mut self, count: u32) -> Option<u32> {
        (std::mem::replace(&mut self.partition_count, count) != count && !self.is_blocked).then(|| {
            self.owed.fill(0);
            self.credit
        })
    }

    /// Removes all undelivered jobs.
    pub(crate) fn drain(&mut self, keys: &mut Vec<i64>) {
        keys.extend(self.queue.drain(..).map(|(_, job)| job.key));
    }

    /// Wakes the client's task.
    pub(crate) fn wake(&mut self) {
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(key: i64) -> PushedJob {
        PushedJob { key, message: Vec::new() }
    }

    fn take(stream: &mut JobStream) -> Option<i64> {
        match stream.take(&Context::from_waker(Waker::noop()), 5) {
            Poll::Ready(job) => Some(job.key),
            Poll::Pending => None,
        }
    }

    #[test]
    fn credit_comes_back_when_the_client_takes_jobs() {
        let mut streams = Streams::new(0, 2);
        let credit_max = streams.credit_max;
        assert_eq!(credit_max, JOB_STREAM_CREDIT_COUNT_MAX as u32 / 2);
        let id = streams.open(2, 1, |_, _, _| {}).unwrap();
        let stream = streams.slab.get_mut(id).unwrap();
        for key in 0..i64::from(credit_max) * 2 {
            assert!(stream.push(1, job(key), credit_max, 0));
        }
        assert!(!stream.push(1, job(-1), credit_max, 0));
        assert_eq!((take(stream), stream.credit_due(0), stream.credit_due(1)), (Some(0), None, None));
        assert_eq!(stream.blocks_at_ms(), Some(5 + BLOCKED_MS));
        for _ in 1..credit_max / 2 {
            assert_eq!(stream.credit_due(1), None);
            take(stream);
        }
        assert_eq!(stream.credit_due(1), Some(credit_max / 2));
    }

    #[test]
    fn a_blocked_client_gets_no_jobs_and_less_credit_until_it_is_steady() {
        let mut streams = Streams::new(0, 1);
        let id = streams.open(1, 1, |_, _, _| {}).unwrap();
        let stream = streams.slab.get_mut(id).unwrap();
        assert!(stream.push(0, job(1), 8, 0) && stream.changed_credit(8).is_none());
        stream.credit = 8;
        let mut keys = Vec::new();
        stream.block(&mut keys);
        assert_eq!((&keys[..], stream.blocks_at_ms()), (&[1][..], None));
        assert!(!stream.push(0, job(2), 8, 0), "the shard pushed it before it lost the credit");
        assert_eq!(stream.changed_credit(8), Some(4));
        let mut changed = Vec::new();
        for key in 0..40 {
            assert!(stream.push(0, job(key), 8, 0));
            assert_eq!(take(stream), Some(key));
            changed.extend(stream.changed_credit(8));
        }
        assert_eq!((stream.credit, changed), (8, vec![8]));
    }

    /// A partition that has used up its share gets it back, though no other partition has jobs.
    #[test]
    fn credit_comes_back_when_all_jobs_are_on_one_partition() {
        for partition_count in [1, 2, 3, 7, 100, 1000] {
            let mut streams = Streams::new(0, 1);
            let id = streams.open(1, partition_count, |_, _, _| {}).unwrap();
            let stream = streams.slab.get_mut(id).unwrap();
            let mut share = (streams.credit_max / partition_count).max(1);
            for key in 0..1000 {
                assert!(share > 0, "no credit is left after {key} jobs with {partition_count} partitions");
                assert!(stream.push(0, job(key), streams.credit_max, 0));
                take(stream);
                share = share - 1 + stream.credit_due(0).unwrap_or(0);
            }
        }
    }
}
