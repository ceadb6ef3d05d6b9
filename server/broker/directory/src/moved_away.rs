//! What partitions leave behind that have moved to other brokers.

use std::{fs, io};

use super::DataDirectory;

impl DataDirectory {
    /// Removes what partitions left behind that have moved away: the others have it, and said so before they let go.
    pub(super) fn remove_moved(&self) {
        for partition in tidemill_shard::reconciler::obsolete_partitions(&self.map()) {
            let folder = self.partition_path(partition);
            match fs::remove_dir_all(&folder) {
                Ok(()) => tracing::info!(
                    partition,
                    "removed the replica of a partition that has moved to another broker"
                ),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => tracing::warn!(partition, "cannot remove {}: {error}", folder.display()),
            }
        }
    }
}
