//! Notices a copy of this cluster's disks that writes to the same store. It has the same cluster ID, but another log.

use std::collections::BTreeSet;

use tidemill_core::ids::PartitionId;
use tidemill_journal::{Identity, JournalHandle};

use super::StoreContents;
use super::ship::{Point, in_journal};

/// The most entries that one comparison reads from the journal.
const POINT_COUNT_MAX: usize = 8;

/// Compares the backups and pieces that appear in the store with the log of partition 1.
#[derive(Debug, Default)]
pub struct DivergenceCheck {
    /// The cuts and the ends of pieces at the last read. Those of the first read may precede a forced recovery.
    known: Option<BTreeSet<Point>>,
}

impl DivergenceCheck {
    /// Whether something that is new in the store belongs to another log. `has_all_entries` means that no other broker
    /// can be ahead of this journal.
    pub fn has_foreign_write(
        &mut self,
        stored: &StoreContents,
        journal: Option<&JournalHandle>,
        has_all_entries: bool,
    ) -> bool {
        let partition = PartitionId::CATALOG;
        let cuts = stored.bases.first().and_then(|(_, backup)| backup.cut(partition)).into_iter();
        let cuts = cuts.map(|cut| Point { index: cut.index, chain: cut.chain });
        let ends =
            stored.archive.pieces(partition).iter().map(|it| Point { index: it.last, chain: it.after });
        let points: BTreeSet<Point> = cuts.chain(ends).collect();
        // An older backup becomes the newest one again if its successors are deleted.
        let older = stored.bases.iter().filter_map(|(_, backup)| backup.cut(partition));
        let all = older.map(|cut| Point { index: cut.index, chain: cut.chain }).chain(points.iter().copied());
        let (Some(known), Some(journal)) = (self.known.replace(all.collect()), journal) else { return false };
        let identity = Identity { cluster: stored.cluster_id, partition: partition.get() };
        points.difference(&known).take(POINT_COUNT_MAX).any(|point| {
            (has_all_entries && point.index > journal.readable_index())
                || matches!(in_journal(journal, identity, *point), Ok(Some(false)))
        })
    }
}
