//! Finds entries in the archive that the cluster has lost, because a broker was started on an older copy of its disk.

use std::collections::HashSet;

use tidemill_core::ids::Term;
use tidemill_journal::EntryHeader;
use tidemill_raft::generation_of;

use super::{Archive, Piece, decode};
use crate::manifest::Complete;
use crate::{BackupError, Store, time_text};

/// The most pairs of pieces that are read. An archive with one log has almost none that overlap.
const PAIR_COUNT_MAX: usize = 8;

/// The headers of a piece; `None` if it is corrupt, or was merged into another one meanwhile.
fn headers(store: &Store, piece: &Piece) -> Result<Option<Vec<EntryHeader>>, BackupError> {
    let Ok(Some(bytes)) = BackupError::of_object(store.get(&piece.object()))? else { return Ok(None) };
    Ok(decode(piece, &bytes).ok().map(|entries| entries.into_iter().map(|(header, _)| header).collect()))
}

impl Archive {
    /// Describes a partition for which two different logs were archived since a backup, other than by a forced recovery.
    pub(crate) fn fork_since(&self, store: &Store, backup: &Complete) -> Result<Option<String>, BackupError> {
        let pairs = self.partitions().into_iter().flat_map(|partition| {
            let recent = move || self.pieces(partition).iter().filter(|piece| piece.to_ms >= backup.began_ms);
            let continued = HashSet::<u64>::from_iter(recent().map(|piece| piece.before));
            recent().filter(move |end| !continued.contains(&end.after)).flat_map(move |end| {
                let others = recent()
                    .filter(move |it| (it.first..=it.last).contains(&end.last) && it.after != end.after);
                others.map(move |other| (end, other))
            })
        });
        for (end, other) in pairs.take(PAIR_COUNT_MAX) {
            let Some(entries) = headers(store, other)? else { continue };
            if entries[(end.last - other.first) as usize].checksum == end.after {
                continue;
            }
            let generation =
                |entries: &[EntryHeader]| entries.last().map(|it| generation_of(Term::new(it.term)));
            if headers(store, end)?.is_some_and(|own| generation(&own) == generation(&entries)) {
                return Ok(Some(format!(
                    "the archived log of partition {} has forked, as after the start of an older copy of a disk: the later \
                     branch lacks commands that were acknowledged by {}",
                    end.partition(),
                    time_text(end.to_ms.min(other.to_ms))
                )));
            }
        }
        Ok(None)
    }
}
