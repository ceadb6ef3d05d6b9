//! The default numbers of partitions and threads for a host. See `docs/benchmarks/scaling.md` for the measurements.

use tidemill_cluster::Resources;
use tidemill_core::descriptors;
use tidemill_core::limits::{GATEWAY_COUNT_MAX, SHARD_COUNT_MAX};

/// The shards, the gateway and the history each need about a third of the CPU time.
const CORES_PER_PARTITION: usize = 3;
/// Beyond this many partitions, there is one per four cores, because each of them flushes its own log.
const PARTITIONS_OF_LARGE_HOST: usize = 8;
/// The memory budget that each default partition needs.
const PARTITION_BYTES: u64 = 64 << 20;
/// The memory budget that each concurrent search, snapshot verification or compilation needs.
const HELPER_BYTES: u64 = 512 << 20;
/// Each helper thread allows several searches, and each of those opens files in every partition.
const HELPER_FILES: usize = 2048;
/// The open files that the default threads and partitions need for each core.
const CORE_FILES: usize = 24;
/// The open files of a replica: its log, its history, and the searches of a single helper thread.
const PARTITION_FILES: usize = 36;

/// The resources of a broker.
#[derive(Clone, Copy, Debug)]
pub struct Host {
    /// The number of cores that it may use.
    pub cores: usize,
    /// Its memory budget.
    pub memory_bytes: u64,
    /// Its limit for open files.
    pub files: usize,
}

impl Host {
    /// Counts only as many cores as the limit for open files supports.
    pub fn new(cores: usize, memory_bytes: u64) -> Self {
        let files = usize::try_from(descriptors::raise_limit()).unwrap_or(usize::MAX);
        Self { cores: cores.min(files.div_ceil(CORE_FILES)), memory_bytes, files }
    }

    /// The limits that determine how many replicas the broker can hold.
    pub fn resources(self) -> Resources {
        Resources { files: self.files as u64, memory_mib: self.memory_bytes >> 20 }
    }

    fn within_memory(self, count: usize, bytes_each: u64) -> usize {
        count.min(usize::try_from(self.memory_bytes / bytes_each).unwrap_or(usize::MAX)).max(1)
    }

    /// The partitions of a new data directory.
    pub fn partitions(self) -> usize {
        let count = self
            .cores
            .div_ceil(CORES_PER_PARTITION)
            .min(PARTITIONS_OF_LARGE_HOST)
            .max(self.cores.div_ceil(4));
        self.within_memory(count, PARTITION_BYTES).clamp(self.cores.min(2), SHARD_COUNT_MAX)
    }

    /// The limit for shards. Each one starts with its first partition.
    pub fn shards(self) -> usize {
        self.cores.min(SHARD_COUNT_MAX)
    }

    /// The threads for client connections.
    pub fn gateway_threads(self) -> usize {
        self.cores.div_ceil(CORES_PER_PARTITION).min(GATEWAY_COUNT_MAX)
    }

    /// The threads for each kind of blocking work that needs a core, such as searches and snapshots.
    pub fn helper_threads(self) -> usize {
        self.within_memory((self.cores / 2).min(self.files / HELPER_FILES), HELPER_BYTES)
    }

    /// The limit for client connections. An eighth of the files remains for snapshots, searches and peer connections.
    pub fn clients(self, partition_count: usize) -> usize {
        let left = (self.files - self.files / 8).saturating_sub(partition_count * PARTITION_FILES);
        if left < self.files / 4 {
            tracing::warn!(
                limit = self.files,
                partition_count,
                "the open file limit is too low for the partitions; raise `ulimit -n`"
            );
        }
        left.max(self.files / 4)
    }
}
