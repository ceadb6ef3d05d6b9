//! Polls that wait for jobs.

use std::collections::VecDeque;
use std::task::{Context, Poll};

use tidemill_core::ids::PartitionId;

use super::job_waiters::Round;
use super::{Parking, PendingRequests};

impl PendingRequests {
    /// Whether partitions may have jobs of a type, as far as this thread knows.
    pub(crate) fn may_have_jobs(&mut self, topic: usize, job_type: &str, now_ms: u64) -> bool {
        self.job_waiters.may_have_jobs(topic, job_type, now_ms)
    }

    /// Starts a round and returns its partitions in order. `None` if polls wait for too many job types.
    pub(crate) fn start_round(
        &mut self,
        topic: usize,
        job_type: &str,
        now_ms: u64,
    ) -> Option<VecDeque<PartitionId>> {
        self.job_waiters.start_round(topic, job_type, now_ms).then(|| self.poll_order(topic))
    }

    /// Ends a round. Returns true if jobs may have arrived meanwhile.
    pub(crate) fn end_round(&mut self, topic: usize, job_type: &str, round: Round) -> bool {
        self.job_waiters.end_round(topic, job_type, round)
    }

    /// Parks a poll until a notification, its deadline or the next probe.
    pub(crate) fn park(&mut self, topic: usize, job_type: &str, ends_at_ms: u64, now_ms: u64) -> Parking {
        let probe_at_ms = self.job_waiters.probe_at_ms(topic, job_type, now_ms);
        // If the probe time has passed, another poll is probing now.
        let wake_at_ms = if probe_at_ms <= now_ms { now_ms + self.config.probe_ms } else { probe_at_ms };
        self.park_until(topic, Some(job_type), ends_at_ms.min(wake_at_ms))
    }

    /// Parks a poll. Without a job type, notifications do not wake it.
    pub(crate) fn park_until(&mut self, topic: usize, job_type: Option<&str>, wake_at_ms: u64) -> Parking {
        let Some(id) = self.job_waiters.park(topic, job_type, wake_at_ms) else { return Parking::Full };
        self.note_deadline(wake_at_ms);
        self.metrics.parked_polls.add(1);
        Parking::At(id)
    }

    /// Ready when a parked poll was woken.
    pub(crate) fn poll_parked(&mut self, id: i64, context: &Context<'_>) -> Poll<()> {
        self.job_waiters.poll(id, context)
    }

    /// Removes a parked poll. Returns true if it was notified.
    pub(crate) fn unpark(&mut self, id: i64, topic: usize, job_type: &str) -> bool {
        self.metrics.parked_polls.add(-1);
        self.job_waiters.unpark(id, topic, job_type)
    }

    /// Wakes the next poll, because jobs may be left over.
    pub(crate) fn wake_next_poll(&mut self, topic: usize, job_type: &str) {
        self.job_waiters.pass_on(topic, job_type);
    }

    /// The topic's partitions in polling order.
    fn poll_order(&mut self, topic: usize) -> VecDeque<PartitionId> {
        let known = &mut self.topics.list[topic];
        let count = known.partitions.len();
        let start = if count == 0 { 0 } else { known.placement.next(count) };
        let (head, tail) = known.partitions.split_at(start);
        tail.iter().chain(head).copied().collect()
    }
}
