//! Jobs whose activation may not have reached a worker, because the leader failed or the process stopped before
//! releasing it. The next leader yields those that are still activated, so that they need not wait for their timeout.
//!
//! An entry is *settled* once its effects are released. A leader releases effects before it sends its commit index, so
//! a follower can settle the commit index that it had one tick before the leader's last message. At startup, entries
//! are settled up to the log's last watermark or the hint in the hard state file.
//!
//! A job that did reach its worker may be yielded too. Another worker then repeats it, and it is completed only once. A
//! job under a concurrency limit therefore waits for its timeout instead, unless its delivery is known to have failed.

use std::collections::VecDeque;

use tidemill_record::value::{JobBatchValue, Value};
use tidemill_record::{JobBatchIntent, RecordType, ValueType, records};

/// The maximum number of tracked jobs. Any others wait for their timeout.
const JOB_COUNT_MAX: usize = 65_536;

/// What is known about the delivery of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delivery {
    /// It did not reach its client.
    Failed,
    /// Its client may have it.
    Unknown,
}

/// Possibly undelivered jobs, in log order.
#[derive(Debug, Default)]
pub struct UndeliveredJobs {
    jobs: VecDeque<(u64, i64, Delivery)>,
    settled: u64,
    /// The commit index at the last tick. The next tick that follows a message from the leader settles it.
    at_last_tick: u64,
    has_leader_contact: bool,
}

impl UndeliveredJobs {
    /// Starts with the entries up to `settled` already settled.
    pub fn new(settled: u64) -> Self {
        Self { settled, at_last_tick: settled, ..Self::default() }
    }

    /// Tracks the jobs that an applied entry has activated.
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

    /// Notes that a message with the leader's commit index has arrived.
    pub fn note_leader_contact(&mut self) {
        self.has_leader_contact = true;
    }

    /// Advances the settled index. Called once per tick on a follower.
    pub fn tick(&mut self, committed: u64) {
        if std::mem::take(&mut self.has_leader_contact) {
            self.settle(self.at_last_tick);
            self.at_last_tick = committed;
        }
    }

    /// Marks the entries up to `index` as settled, and drops their jobs.
    pub fn settle(&mut self, index: u64) {
        self.settled = self.settled.max(index);
        self.at_last_tick = self.at_last_tick.max(index);
        while self.jobs.pop_front_if(|(at, ..)| *at <= index).is_some() {}
    }

    /// The index up to which all effects were released.
    pub fn settled(&self) -> u64 {
        self.settled
    }

    /// Removes the next job.
    pub fn take(&mut self) -> Option<(i64, Delivery)> {
        self.jobs.pop_front().map(|(_, key, delivery)| (key, delivery))
    }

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
    fn only_jobs_of_unsettled_entries_are_tracked() {
        let mut unsettled = UndeliveredJobs::new(5);
        unsettled.note(5, &activated(&[1]));
        assert!(unsettled.is_empty(), "settled before startup");
        unsettled.note(6, &activated(&[2, 3]));
        unsettled.note_leader_contact();
        unsettled.tick(6);
        unsettled.tick(6);
        unsettled.tick(6);
        assert_eq!(unsettled.settled(), 5, "no message from the leader since");
        unsettled.note(7, &activated(&[4]));
        unsettled.note_leader_contact();
        unsettled.tick(7);
        assert_eq!(unsettled.settled(), 6);
        assert_eq!((unsettled.take(), unsettled.take()), (Some((4, Delivery::Unknown)), None));
    }
}
