//! Jobs that were activated in entries whose effects may never have left, because the leader is gone or the process has
//! stopped. The next leader yields those that are still activated, so that they need not wait for their timeout.
//!
//! A leader releases the effects of committed entries before it tells others its commit index. So a follower knows that
//! effects have left up to the commit index of a tick before its leader's last message. A start knows it up to the last
//! watermark of the log, or up to the hint in the hard state file.
//!
//! A job that did reach its client may be yielded as well. Another worker then does it again, and it is completed once. A job
//! under a concurrency limit therefore waits for its timeout instead, unless it is known not to have left.

use std::collections::VecDeque;

use tidemill_record::value::{JobBatchValue, Value};
use tidemill_record::{JobBatchIntent, RecordType, ValueType, records};

/// Jobs that are remembered. Beyond that the oldest ones wait for their timeout.
const JOB_COUNT_MAX: usize = 65_536;

/// What is known about the delivery of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It did not reach its client.
    Failed,
    /// Its client may have it.
    Unknown,
}

/// Jobs in the order of their entries.
#[derive(Debug, Default)]
pub struct UndeliveredJobs {
    jobs: VecDeque<(u64, i64, Delivery)>,
    settled: u64,
    /// The commit index at the last tick. It is settled at the next tick with a message of the leader before it.
    at_last_tick: u64,
    heard: bool,
}

impl UndeliveredJobs {
    /// Effects of entries up to `settled` have left.
    pub fn new(settled: u64) -> Self {
        Self { settled, at_last_tick: settled, ..Self::default() }
    }

    /// An entry of another leader, or from before the start, was applied.
    pub fn note(&mut self, index: u64, entry_records: &[u8]) {
        if index <= self.settled {
            return;
        }
        for record in records(entry_records).flatten() {
            let header = &record.header;
            let activates = header.value_type == ValueType::JobBatch
                && header.record_type == RecordType::Event
                && header.intent == JobBatchIntent::Activated.into();
            let Some(batch) = activates.then(|| JobBatchValue::take(record.body).ok()).flatten() else {
                continue;
            };
            for key in batch.job_keys.iter() {
                if self.jobs.len() == JOB_COUNT_MAX {
                    self.jobs.pop_front();
                }
                self.jobs.push_back((index, key, Delivery::Unknown));
            }
        }
    }

    /// Adds a job whose activation did not reach its client.
    pub fn add(&mut self, key: i64) {
        if self.jobs.len() < JOB_COUNT_MAX {
            let last = self.jobs.back().map_or(0, |(index, ..)| *index);
            self.jobs.push_back((last.max(self.settled + 1), key, Delivery::Failed));
        }
    }

    /// A message with the leader's commit index came.
    pub fn hear(&mut self) {
        self.heard = true;
    }

    /// A follower's tick.
    pub fn tick(&mut self, committed: u64) {
        if std::mem::take(&mut self.heard) {
            self.settle(self.at_last_tick);
            self.at_last_tick = committed;
        }
    }

    /// Effects of entries up to `index` have left.
    pub fn settle(&mut self, index: u64) {
        self.settled = self.settled.max(index);
        self.at_last_tick = self.at_last_tick.max(index);
        while self.jobs.pop_front_if(|(at, ..)| *at <= index).is_some() {}
    }

    /// Effects of entries up to here have left.
    pub fn settled(&self) -> u64 {
        self.settled
    }

    /// Removes the next job.
    pub fn take(&mut self) -> Option<(i64, Delivery)> {
        self.jobs.pop_front().map(|(_, key, delivery)| (key, delivery))
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.jobs.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_record::{ListBuffer, RecordHeader, RejectionType, put_record};

    fn activated(keys: &[i64]) -> Vec<u8> {
        let mut list = ListBuffer::default();
        keys.iter().for_each(|key| list.push(key));
        let value = JobBatchValue { job_keys: list.as_list(), ..JobBatchValue::default() };
        let mut bytes = Vec::new();
        let header = RecordHeader {
            position: 1,
            key: 1,
            source_position: -1,
            timestamp: 0,
            operation_reference: -1,
            value_type: ValueType::JobBatch,
            intent: JobBatchIntent::Activated.into(),
            record_type: RecordType::Event,
            rejection_type: RejectionType::NullVal,
            record_version: 1,
            flags: 0,
        };
        put_record(&mut bytes, &header, "", |out| value.put(out));
        bytes
    }

    #[test]
    fn only_what_a_leader_may_not_have_sent_is_left() {
        let mut unsettled = UndeliveredJobs::new(5);
        unsettled.note(5, &activated(&[1]));
        assert!(unsettled.is_empty(), "settled before the start");
        unsettled.note(6, &activated(&[2, 3]));
        unsettled.hear();
        unsettled.tick(6);
        unsettled.tick(6);
        unsettled.tick(6);
        assert_eq!(unsettled.settled(), 5, "nobody was heard of since");
        unsettled.note(7, &activated(&[4]));
        unsettled.hear();
        unsettled.tick(7);
        assert_eq!(unsettled.settled(), 6);
        assert_eq!((unsettled.take(), unsettled.take()), (Some((4, Delivery::Unknown)), None));
    }
}
