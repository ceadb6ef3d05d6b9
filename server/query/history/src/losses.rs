//! The evidence that a history has lost instances, as opposed to having been turned off.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;

use tidemill_core::ids::PartitionId;

use crate::History;
use crate::files::create_private;

/// While this file is in the history's directory, a gap in the log is no loss.
const OFF_FILE: &str = "off";

/// The losses in the history of one partition. Times are epoch milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Losses {
    /// When it found a gap or a corrupt file that it has not repaired.
    pub gap_ms: Option<i64>,
    /// The last time that it did not match its log.
    pub divergence: Option<Divergence>,
}

/// A history was ahead of its log, and has started again. That is harmless if the log gets the same entries back.
#[derive(Clone, Copy, Debug)]
pub struct Divergence {
    /// When that was found.
    pub found_ms: i64,
    /// The last position that the history had read.
    pub last_position: i64,
    /// The time of its last record.
    pub last_ms: i64,
    /// Whether the log has other records at those positions now.
    pub is_rewritten: bool,
}

/// Records in the history's directory that it has not been following the logs. Without that record, the resulting gaps are
/// reported as losses.
pub fn note_off(folder: &Path) {
    let create = || -> io::Result<()> {
        create_private(folder)?;
        File::create(folder.join(OFF_FILE))?;
        File::open(folder)?.sync_all()
    };
    if let Err(error) = create() {
        tracing::debug!("cannot record that the history was off: {error}");
    }
}

impl History {
    pub(crate) fn was_off(&self) -> bool {
        self.settings.folder.join(OFF_FILE).exists()
    }

    /// Keeps the record of [`note_off`] from the time at which the history is turned off until it follows all logs again.
    /// `first_indexes` has the start of each local log, or `None` for one that is not open yet.
    pub fn track_mode(&self, mut first_indexes: impl Iterator<Item = (PartitionId, Option<u64>)>) {
        let folder = &self.settings.folder;
        let follows = |(partition, first_index): (PartitionId, Option<u64>)| {
            let gate = self.only(&[partition]).gates().pop();
            gate.zip(first_index)
                .is_some_and(|((_, gate), first)| gate.read().marks.place().index + 1 >= first)
        };
        match (self.policy().mode.is_some(), self.was_off()) {
            (false, false) if folder.exists() => note_off(folder),
            // After an error, the next call tries again.
            (true, true) if first_indexes.all(follows) => drop(fs::remove_file(folder.join(OFF_FILE))),
            _ => {}
        }
    }

    /// The losses of each partition whose history is open, and is neither being rebuilt nor copied.
    pub fn losses(&self) -> Vec<(PartitionId, Losses)> {
        let settled = self.gates().into_iter().filter_map(|(partition, gate)| {
            let catalog = gate.read();
            if catalog.databases.is_none() || catalog.is_rebuilding || gate.is_copying.load(Ordering::Acquire)
            {
                return None;
            }
            let marks = &catalog.marks;
            let divergence = marks.diverged_at.map(|found_ms| Divergence {
                found_ms,
                last_position: marks.diverged_position.unwrap_or(0) - 1,
                last_ms: marks.diverged_last_ms.unwrap_or(0),
                is_rewritten: marks.rewritten_position.is_some(),
            });
            Some((partition, Losses { gap_ms: marks.lost_at, divergence }))
        });
        settled.collect()
    }
}
