//! The snapshot files of one partition: which there are, what they are called, which of them stay.
//!
//! ```text
//! snapshots/   0000000000000457.snapshot     taken here, of the state after entry 0x457
//!              0000000000000457-1.snapshot   a later revision of the same state, taken to release disk space
//!              0000000000000a01.installed    received from a leader, of the state after entry 0xa01
//!              *.rows                        spill files (`spill/files.rs`)
//!              *.tmp                         being written or received; removed at start
//! ```
//!
//! The two newest snapshots are retained. A file gets its final name when it is durable and verified.

use std::path::{Path, PathBuf};

use tidemill_core::io::{Files, IoError};
use tidemill_journal::Identity;

use super::meta::SnapshotMeta;
use super::read::read_meta;

/// How a snapshot came here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Written by this broker: its log holds the entry.
    Taken,
    /// Received from a leader: the log may end before it, or not belong to it.
    Installed,
}

impl Origin {
    fn suffix(self) -> &'static str {
        match self {
            Self::Taken => "snapshot",
            Self::Installed => "installed",
        }
    }
}

/// The final name of a snapshot.
pub(super) fn name(index: u64, revision: u32, origin: Origin) -> String {
    match revision {
        0 => format!("{index:016x}.{}", origin.suffix()),
        _ => format!("{index:016x}-{revision}.{}", origin.suffix()),
    }
}

/// Its name while it is written. No two attempts of a process share one: a file is never written twice.
pub(super) fn temporary_name(index: u64, origin: Origin, attempt: u64) -> String {
    format!("{index:016x}.{}.{attempt}.tmp", origin.suffix())
}

fn parse(file_name: &str) -> Option<(u64, u32, Origin)> {
    let (stem, suffix) = file_name.split_once('.')?;
    let origin = [Origin::Taken, Origin::Installed].into_iter().find(|origin| origin.suffix() == suffix)?;
    let (index, revision) = stem.split_once('-').unwrap_or((stem, "0"));
    let (index, revision) = (u64::from_str_radix(index, 16).ok()?, revision.parse().ok()?);
    (name(index, revision, origin) == file_name).then_some((index, revision, origin))
}

/// A file that has its final name.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) index: u64,
    pub(super) revision: u32,
    pub(super) origin: Origin,
    pub(super) path: PathBuf,
}

/// Those in a directory, newest first.
pub(super) fn list(files: &dyn Files, directory: &Path) -> Result<Vec<Found>, IoError> {
    let parsed = |name: &str| {
        parse(name).map(|(index, revision, origin)| Found {
            index,
            revision,
            origin,
            path: directory.join(name),
        })
    };
    let mut found: Vec<Found> =
        files.list(directory)?.iter().filter_map(|entry| parsed(&entry.name)).collect();
    found.sort_by_key(|found| std::cmp::Reverse((found.index, found.revision)));
    Ok(found)
}

/// What the newest snapshot in a directory is of, as far as its head tells; nothing is changed.
///
/// # Errors
/// The directory cannot be read.
pub fn newest_on_disk(
    files: &dyn Files,
    directory: &Path,
    identity: Identity,
) -> Result<Option<SnapshotMeta>, IoError> {
    let found = match list(files, directory) {
        Err(error) if error.is_not_found() => return Ok(None),
        found => found?,
    };
    Ok(found.iter().find_map(|found| read_meta(files, &found.path, identity, found.index).ok()))
}

/// The first entry from `index` on whose state a snapshot in a directory holds, as far as its name tells.
pub fn next_on_disk(files: &dyn Files, directory: &Path, index: u64) -> Option<u64> {
    let found = list(files, directory).ok()?;
    found.iter().map(|found| found.index).filter(|found| *found >= index).min()
}

/// A snapshot that was read and holds what it should.
#[derive(Clone, Debug)]
pub struct Kept {
    /// What it is of.
    pub meta: SnapshotMeta,
    /// How it came here.
    pub origin: Origin,
    /// Orders the snapshots of the same entry.
    pub(super) revision: u32,
    pub(super) path: PathBuf,
}

/// The snapshots of one partition.
pub struct SnapshotStore {
    /// Proven ones, oldest first.
    pub(super) kept: Vec<Kept>,
}

impl SnapshotStore {
    /// Reads the directory (created when absent), removes what was left half-written. Blocking: for the start.
    /// Gives the files found, newest first; none of them is proven.
    pub(super) fn open(files: &dyn Files, directory: &Path) -> Result<(Self, Vec<Found>), IoError> {
        files.create_directories(directory)?;
        for entry in files.list(directory)?.iter().filter(|entry| entry.name.ends_with(".tmp")) {
            files.unlink(&directory.join(&entry.name))?;
        }
        let found = list(files, directory)?;
        if !found.is_empty() {
            // A killed process may have renamed the newest without flushing its name. What the start does next rests on
            // it.
            files.sync_directory(directory)?;
        }
        Ok((Self { kept: Vec::new() }, found))
    }

    /// What the newest proven snapshot is of.
    pub fn newest(&self) -> Option<&SnapshotMeta> {
        self.kept.last().map(|kept| &kept.meta)
    }

    /// What the log is not needed for any more: the older of two proven snapshots. With one alone the whole log
    /// stays, so that a start can do without it.
    pub fn covered(&self) -> Option<&SnapshotMeta> {
        match self.kept.as_slice() {
            [older, _] => Some(&older.meta),
            _ => None,
        }
    }

    /// Whether a snapshot is newer than all retained ones.
    pub(super) fn is_newer(&self, new: &Kept) -> bool {
        self.kept.iter().all(|kept| (kept.meta.index, kept.revision) < (new.meta.index, new.revision))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_tell_index_and_origin() {
        for (index, origin) in [(1, Origin::Taken), (0xA01, Origin::Installed), (u64::MAX, Origin::Taken)] {
            for revision in [0, 12] {
                assert_eq!(parse(&name(index, revision, origin)), Some((index, revision, origin)));
            }
            assert_eq!(parse(&temporary_name(index, origin, 1)), None);
        }
        for other in ["", "notes", "1.snapshot", "00000000000000zz.snapshot", "0000000000000A01.snapshot"] {
            assert_eq!(parse(other), None, "{other}");
        }
    }
}
