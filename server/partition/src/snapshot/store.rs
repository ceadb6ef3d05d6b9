//! The names, listing and retention of a partition's snapshot files.
//!
//! ```text
//! snapshots/   0000000000000457.snapshot     taken locally, of the state after entry 0x457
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

/// Where a snapshot came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// Written by this broker, so the local log contains its entry.
    Taken,
    /// Received from another replica. The local log may end before it or conflict with it.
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

/// The name of a snapshot while it is being written. It is unique per attempt, so a file is never written twice.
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

/// Lists the snapshots in a directory, newest first.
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

/// Reads the metadata of the newest snapshot in a directory that has an intact header. Modifies nothing.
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

/// The lowest snapshot index in a directory that is at least `index`. Only the file names are examined.
pub fn next_on_disk(files: &dyn Files, directory: &Path, index: u64) -> Option<u64> {
    let found = list(files, directory).ok()?;
    found.iter().map(|found| found.index).filter(|found| *found >= index).min()
}

/// A valid snapshot that is retained on disk.
#[derive(Clone, Debug)]
pub struct RetainedSnapshot {
    /// The snapshot's metadata.
    pub meta: SnapshotMeta,
    /// Whether it was taken locally or received.
    pub origin: Origin,
    /// Orders the snapshots of the same entry.
    pub(super) revision: u32,
    pub(super) path: PathBuf,
}

/// The snapshots of one partition.
pub struct SnapshotStore {
    /// Oldest first.
    pub(super) retained: Vec<RetainedSnapshot>,
}

impl SnapshotStore {
    /// Creates the directory if necessary and deletes temporary files. Returns an empty store and the snapshots that
    /// were found, newest first, which have not been verified. Blocking.
    pub(super) fn open(files: &dyn Files, directory: &Path) -> Result<(Self, Vec<Found>), IoError> {
        files.create_directories(directory)?;
        for entry in files.list(directory)?.iter().filter(|entry| entry.name.ends_with(".tmp")) {
            files.unlink(&directory.join(&entry.name))?;
        }
        let found = list(files, directory)?;
        if !found.is_empty() {
            // A killed process may have renamed the newest file without flushing the directory. Recovery relies on that
            // file, so its name must be durable.
            files.sync_directory(directory)?;
        }
        Ok((Self { retained: Vec::new() }, found))
    }

    /// The metadata of the newest retained snapshot.
    pub fn newest(&self) -> Option<&SnapshotMeta> {
        self.retained.last().map(|it| &it.meta)
    }

    /// The older of two retained snapshots, up to which the log can be compacted. Returns `None` if there is only one,
    /// because the whole log is then the fallback.
    pub fn covered(&self) -> Option<&SnapshotMeta> {
        match self.retained.as_slice() {
            [older, _] => Some(&older.meta),
            _ => None,
        }
    }

    /// Whether a snapshot is newer than all retained ones.
    pub(super) fn is_newer(&self, new: &RetainedSnapshot) -> bool {
        self.retained.iter().all(|it| (it.meta.index, it.revision) < (new.meta.index, new.revision))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_encode_index_and_origin() {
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
