//! What the history keeps and what it may take.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tidemill_core::ids::PartitionId;

use crate::Masks;
use crate::files::{Files, Suspects};
use crate::limits::*;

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
    /// For tests: makes all blocks, segments and buffers tiny.
    pub is_tiny: bool,
    /// For the simulator: runs the background work on the calling thread.
    pub is_inline: bool,
    suspects: Suspects,
    bytes: u64,
    /// Partitions that share it.
    partition_count: Arc<AtomicU64>,
}

impl Settings {
    /// For a history that takes at most `bytes` over all partitions.
    pub fn new(folder: &Path, mode: Mode, bytes: u64, days: u32, masks: Masks) -> Self {
        let partition_count = Arc::new(AtomicU64::new(1));
        Self {
            folder: folder.to_owned(),
            mode,
            days,
            masks,
            memory_bytes: u64::MAX,
            is_tiny: false,
            is_inline: false,
            suspects: Suspects::default(),
            bytes,
            partition_count,
        }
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

    pub(crate) fn sizes(&self) -> Sizes {
        if self.is_tiny {
            return Sizes::TINY;
        }
        let (memory, buffer) =
            (self.memory_bytes / self.partition_count.load(Ordering::Relaxed), self.buffer_bytes());
        let (segment_bytes, (segment_min, segment_max)) =
            (self.share() / SEGMENTS_PER_SHARE, ARCHIVE_SEGMENT_BYTES);
        Sizes {
            block_rows: 8192,
            block_bytes: (buffer / 4).min(2 << 20),
            value_page_bytes: 96 << 10,
            run_blocks: 16,
            // Rows usually shrink to less than a quarter. The index of the growing segment is in memory.
            segment_weight: (4 * segment_bytes).min(16 * buffer as u64).clamp(segment_min, segment_max),
            group_size: 16,
            tail_bytes: (memory / HISTORY_MEMORY_DIVISOR).clamp(1 << 20, 64 << 20) as usize,
            page_bytes: (memory / HISTORY_MEMORY_DIVISOR).clamp(2 << 20, 64 << 20) as usize,
            recent_bytes: (memory / RECENT_MEMORY_DIVISOR)
                .min(self.share() / RECENT_DISK_DIVISOR)
                .min(RECENT_BYTES_MAX) as usize,
            recent_time: RECENT_TIME_MAX,
            slot_rows: 64,
            slice: (256, 1 << 20),
            checkpoint_after: (
                Duration::from_secs(30),
                (self.share() / 8).clamp(1 << 20, 256 << 20) as usize,
            ),
        }
    }

    /// The files of a partition.
    pub(crate) fn files(&self, partition: PartitionId) -> Files {
        Files::new(self.folder.join(partition.to_string()), self.suspects.clone())
    }
}
