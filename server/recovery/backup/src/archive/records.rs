//! Reads the records of the archived log without restoring it.

use tidemill_core::ids::PartitionId;
use tidemill_journal::LogPosition;
use tidemill_record::RecordView;

use super::{Archive, Until, follow};
use crate::{BackupError, Progress, Store, clusters};

/// Passes all records in the archive of the cluster with the latest backup to `take`, one partition after the other.
/// Returns a description of each gap.
///
/// # Errors
/// The store cannot be read, or a piece is corrupt.
pub fn read_archived_records(
    store: &Store,
    take: &mut dyn FnMut(PartitionId, &RecordView<'_>),
) -> Result<Vec<String>, BackupError> {
    let Some((lineage, _)) = clusters(store)?.into_iter().max_by_key(|(_, backup)| *backup) else {
        return Ok(Vec::new());
    };
    let (archive, mut gaps) = (Archive::read(store, lineage.log_id)?, Vec::new());
    for partition in archive.partitions() {
        let (pieces, mut end) = (archive.pieces(partition), None);
        while let Some(piece) = pieces.iter().find(|piece| Some(piece.first) > end) {
            gaps.extend(
                end.map(|index| {
                    format!("the archive of partition {partition} has a gap after entry {index}")
                }),
            );
            let mut at =
                LogPosition { index: piece.first - 1, chain: Some(piece.before), term: 0, next_position: 0 };
            let mut visit = |_: &_, entry: crate::content::StoredEntry<'_>| {
                entry.for_each_record(|record| take(partition, record));
                Ok(())
            };
            follow(store, pieces, &mut at, Until::End, &mut visit, &Progress::default())?;
            end = Some(at.index.max(piece.first));
        }
    }
    Ok(gaps)
}
