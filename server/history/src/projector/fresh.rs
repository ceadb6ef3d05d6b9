//! Instances that began since the last write, as the records that speak of them.
//!
//! Most instances end before anybody asks for them, and little is kept of most of those. So their records are only
//! copied here. They become rows when an instance ends that is kept whole, and when one is still there at a write.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use tidemill_record::{Malformed, Out, RecordView, ValueType, put_record};

use crate::draft::KeyHasher;
use crate::row::Text;
use crate::tables::Instance;

/// A fresh instance whose records take more becomes rows at once.
const RECORD_BYTES_MAX: usize = 64 << 10;
/// The same for one with more elements at a time, which are gone through one by one.
const RUNNING_MAX: usize = 64;
/// Ended ones whose memory is kept for the next ones.
const POOL_MAX: usize = 256;

/// A job that a worker got and has not answered yet.
#[derive(Debug)]
pub struct Given {
    pub job: i64,
    pub worker: Text,
    pub deadline: i64,
    pub time: i64,
}

/// A fresh instance.
#[derive(Debug, Default)]
pub struct Fresh {
    /// What is known of it.
    pub instance: Instance,
    /// Keys of elements that run, and when they began.
    running: Vec<(i64, i64)>,
    /// What later events of the same jobs would make good is only kept until they come.
    given: Vec<Given>,
    records: Vec<u8>,
}

impl Fresh {
    fn is_large(&self) -> bool {
        self.records.len() > RECORD_BYTES_MAX || self.running.len() > RUNNING_MAX
    }

    /// An element begins.
    pub fn begin(&mut self, element: i64, time: i64) {
        self.running.push((element, time));
    }

    /// An element ends; gives the time when it began.
    pub fn end(&mut self, element: i64) -> Option<i64> {
        let at = self.running.iter().rposition(|(key, _)| *key == element)?;
        Some(self.running.swap_remove(at).1)
    }

    /// A worker has got a job.
    pub fn give(&mut self, given: Given) {
        self.given.push(given);
    }

    /// Jobs that workers have now.
    pub fn given(&self) -> &[Given] {
        &self.given
    }

    /// Its records, in their order.
    pub fn records(&self) -> impl Iterator<Item = Result<RecordView<'_>, Malformed>> {
        tidemill_record::records(&self.records)
    }
}

/// All of them.
#[derive(Debug, Default)]
pub struct FreshInstances {
    all: HashMap<i64, Box<Fresh>, BuildHasherDefault<KeyHasher>>,
    #[allow(clippy::vec_box, reason = "they go back into the table as they are")]
    pool: Vec<Box<Fresh>>,
    /// Bytes of all records.
    bytes: usize,
    /// One that has grown too large.
    large: Option<i64>,
}

impl FreshInstances {
    /// Bytes of all records that wait.
    pub fn byte_count(&self) -> usize {
        self.bytes
    }

    /// Begins one.
    pub fn begin(&mut self, instance: Instance) {
        let mut fresh = self.pool.pop().unwrap_or_default();
        assert!(fresh.records.is_empty(), "what comes from the pool is empty");
        let key = instance.key;
        fresh.instance = instance;
        let before = self.all.insert(key, fresh);
        assert!(before.is_none(), "an instance begins once");
    }

    /// The instance of this key, if it is fresh.
    pub fn get(&mut self, key: i64) -> Option<&mut Fresh> {
        self.all.get_mut(&key).map(|fresh| &mut **fresh)
    }

    /// Keeps a record with its instance; `false` when that one is not fresh.
    pub fn keep(&mut self, key: i64, record: &RecordView<'_>) -> bool {
        let Some(fresh) = self.all.get_mut(&key) else { return false };
        let before = fresh.records.len();
        put_record(&mut fresh.records, &record.header, "", |out| out.put(record.body));
        self.bytes += fresh.records.len() - before;
        if record.header.value_type == ValueType::Job {
            // The event says all that was said when the job was given.
            fresh.given.retain(|given| given.job != record.header.key);
        }
        if fresh.is_large() {
            self.large = Some(key);
        }
        true
    }

    /// The instance in which an element runs.
    pub fn owner(&self, element: i64) -> Option<i64> {
        let runs = |fresh: &Fresh| fresh.running.iter().any(|(key, _)| *key == element);
        self.all.iter().find(|(key, fresh)| **key == element || runs(fresh)).map(|(key, _)| *key)
    }

    /// Takes one out.
    pub fn remove(&mut self, key: i64) -> Option<Box<Fresh>> {
        let fresh = self.all.remove(&key)?;
        self.bytes -= fresh.records.len();
        Some(fresh)
    }

    /// Takes out one that has grown too large.
    pub fn remove_large(&mut self) -> Option<Box<Fresh>> {
        self.large.take().and_then(|key| self.remove(key))
    }

    /// Takes out all.
    pub fn remove_all(&mut self) -> impl Iterator<Item = Box<Fresh>> + use<> {
        (self.bytes, self.large) = (0, None);
        std::mem::take(&mut self.all).into_values()
    }

    /// Keeps the memory of one that is done with.
    pub fn reuse(&mut self, mut fresh: Box<Fresh>) {
        if self.pool.len() < POOL_MAX && !fresh.is_large() {
            fresh.running.clear();
            fresh.given.clear();
            fresh.records.clear();
            self.pool.push(fresh);
        }
    }
}
