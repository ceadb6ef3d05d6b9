//! What the history keeps and what it may take.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::masks::Masks;

/// Settings, shared by all partitions of a broker.
#[derive(Clone, Debug)]
pub struct Settings {
    /// Where all of it lies.
    pub folder: PathBuf,
    /// Whether instances that have ended are kept; else only what runs, and counts.
    pub keeps_ended: bool,
    /// Days that it reaches back.
    pub days: u32,
    /// Variables that it must not show.
    pub masks: Masks,
    bytes: u64,
    /// Partitions that share it.
    partition_count: Arc<AtomicU64>,
}

impl Settings {
    /// For a history that takes at most `bytes` over all partitions.
    pub fn new(folder: &Path, keeps_ended: bool, bytes: u64, days: u32, masks: Masks) -> Self {
        let partition_count = Arc::new(AtomicU64::new(1));
        Self { folder: folder.to_owned(), keeps_ended, days, masks, bytes, partition_count }
    }

    /// So many partitions share the space now.
    pub fn set_partition_count(&self, count: u64) {
        self.partition_count.store(count.max(1), Ordering::Relaxed);
    }

    /// What one partition may take, bytes.
    pub fn share(&self) -> u64 {
        self.bytes / self.partition_count.load(Ordering::Relaxed)
    }

    /// Where the files of a partition lie.
    pub fn partition_folder(&self, partition: u32) -> PathBuf {
        self.folder.join(partition.to_string())
    }
}
