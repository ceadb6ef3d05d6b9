//! Limits the cardinality of a label whose values users choose, such as job types and process IDs.

use std::collections::HashSet;
use std::sync::{Arc, Mutex, OnceLock};

use crate::background::locked;
use crate::ids::PartitionId;

/// Pairs of a partition and a value.
type Pairs = HashSet<(PartitionId, Box<str>)>;

/// The values that have their own series, over all partitions of a broker. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct SeriesLimit {
    known: Arc<Mutex<Pairs>>,
    /// A copy of `known` once it is full. Shards look up every further value, which must not take a shared lock.
    full: Arc<OnceLock<Pairs>>,
}

impl SeriesLimit {
    /// The number of values with their own series. A value counts once for each partition.
    pub const COUNT_MAX: usize = 1_000;
    /// The maximum length of such a value.
    pub const BYTES_MAX: usize = 200;
    /// The label of all other values.
    pub const OTHER: &str = "other";

    /// The label for a value on a partition.
    pub fn label<'a>(&self, partition: PartitionId, value: &'a str) -> &'a str {
        if value.len() > Self::BYTES_MAX {
            return Self::OTHER;
        }
        let pair = (partition, Box::from(value));
        if let Some(full) = self.full.get() {
            return if full.contains(&pair) { value } else { Self::OTHER };
        }
        let mut known = locked(&self.known);
        let has_series = known.contains(&pair) || known.len() < Self::COUNT_MAX && known.insert(pair);
        if known.len() == Self::COUNT_MAX {
            self.full.get_or_init(|| known.clone());
        }
        if has_series { value } else { Self::OTHER }
    }
}
