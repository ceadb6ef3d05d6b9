//! What the history keeps and what it may take.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tidemill_core::ids::PartitionId;

use crate::Masks;
use crate::files::Files;
use crate::limits::{
    HISTORY_BYTES_PENDING_MAX, HISTORY_BYTES_PENDING_MIN, HISTORY_MEMORY_DIVISOR, RECENT_BYTES_MAX,
    RECENT_DISK_DIVISOR, RECENT_MEMORY_DIVISOR,
};

/// The level of detail for ended instances.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Only counters.
    Counts,
    /// Unusual instances, and as many of the others as a budget allows.
    Sampled,
    /// Everything.
    Full,
}

/// Settings, shared by all partitions of a broker.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Where all of it lies.
    pub folder: PathBuf,
    /// The level of detail for ended instances.
    pub mode: Mode,
    /// Days that it reaches back.
    pub days: u32,
    /// Variables that it must not show.
    pub masks: Masks,
    /// The broker's memory budget, bytes. A small one reduces the write buffers and page caches.
    pub memory_bytes: u64,
    bytes: u64,
    /// Partitions that share it.
    partition_count: Arc<AtomicU64>,
}

impl Settings {
    /// For a history that takes at most `bytes` over all partitions.
    pub fn new(folder: &Path, mode: Mode, bytes: u64, days: u32, masks: Masks) -> Self {
        let partition_count = Arc::new(AtomicU64::new(1));
        Self { folder: folder.to_owned(), mode, days, masks, memory_bytes: u64::MAX, bytes, partition_count }
    }

    /// So many partitions share the space now.
    pub fn set_partition_count(&self, count: u64) {
        self.partition_count.store(count.max(1), Ordering::Relaxed);
    }

    /// At least this many partitions share the space. The others may not be open yet.
    pub(crate) fn note_partition_count(&self, count: u64) {
        self.partition_count.fetch_max(count, Ordering::Relaxed);
    }

    /// What one partition may take, bytes.
    pub fn share(&self) -> u64 {
        self.bytes / self.partition_count.load(Ordering::Relaxed)
    }

    /// The size of the records that one partition may buffer, bytes.
    pub(crate) fn buffer_bytes(&self) -> usize {
        let share = self.memory_bytes / HISTORY_MEMORY_DIVISOR / self.partition_count.load(Ordering::Relaxed);
        usize::try_from(share)
            .unwrap_or(usize::MAX)
            .clamp(HISTORY_BYTES_PENDING_MIN, HISTORY_BYTES_PENDING_MAX)
    }

    /// The maximum size of a partition's recent instances in memory, and of their redo log.
    pub(crate) fn recent_bytes(&self) -> usize {
        let share = self.memory_bytes / RECENT_MEMORY_DIVISOR / self.partition_count.load(Ordering::Relaxed);
        share.min(self.share() / RECENT_DISK_DIVISOR).min(RECENT_BYTES_MAX) as usize
    }

    /// The files of a partition.
    pub(crate) fn files(&self, partition: PartitionId) -> Files {
        Files::new(self.folder.join(partition.to_string()))
    }
}
