//! The snapshot files of one partition: which there are, what they are called, which of them stay.
//!
//! ```text
//! snapshots/   0000000000000457.snapshot    taken here, of the state after entry 0x457
//!              0000000000000a01.installed   received from a leader, of the state after entry 0xa01
//!              *.tmp                        being written or received; removed at start
//! ```
//!
//! Beside them is a checkpoint with its file of rows (`checkpoint.rs`).
//!
//! At most two stay: the newest, and the one before it. A file gets its final name when all of it is durable, and
//! another one with each layer that is appended to it (`layers/`).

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
pub(super) fn name(index: u64, origin: Origin) -> String {
    format!("{index:016x}.{}", origin.suffix())
}

/// Its name while it is written. No two attempts of a process share one: a file is never written twice.
pub(super) fn temporary_name(index: u64, origin: Origin, attempt: u64) -> String {
    format!("{index:016x}.{}.{attempt}.tmp", origin.suffix())
}

/// The number with which names of files here begin.
pub(crate) fn hexadecimal(digits: &str) -> Option<u64> {
    let is_canonical = digits.len() == 16 && !digits.bytes().any(|byte| byte.is_ascii_uppercase());
    is_canonical.then(|| u64::from_str_radix(digits, 16).ok()).flatten()
}

fn parse(name: &str) -> Option<(u64, Origin)> {
    let (digits, suffix) = name.split_once('.')?;
    let origin = [Origin::Taken, Origin::Installed].into_iter().find(|origin| origin.suffix() == suffix)?;
    Some((hexadecimal(digits)?, origin))
}

/// A file that has its final name.
#[derive(Clone, Debug)]
pub(super) struct Found {
    pub(super) index: u64,
    pub(super) origin: Origin,
    pub(super) path: PathBuf,
}

/// Those in a directory, newest first.
pub(super) fn list(files: &dyn Files, directory: &Path) -> Result<Vec<Found>, IoError> {
    let parsed = |name: &str| parse(name).map(|(index, origin)| (index, origin, directory.join(name)));
    let entries = files.list(directory)?;
    let found = entries.iter().filter_map(|entry| parsed(&entry.name));
    let mut found: Vec<Found> = found.map(|(index, origin, path)| Found { index, origin, path }).collect();
    found.sort_by_key(|found| std::cmp::Reverse(found.index));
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
        self.older().map(|older| &older.meta)
    }

    /// The older of two.
    pub(super) fn older(&self) -> Option<&Kept> {
        match self.kept.as_slice() {
            [older, _] => Some(older),
            _ => None,
        }
    }

    /// What the rows of the newest one take; 0 without one.
    pub(super) fn state_bytes(&self) -> u64 {
        self.newest().map_or(0, |meta| meta.state_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_tell_index_and_origin() {
        for (index, origin) in [(1, Origin::Taken), (0xA01, Origin::Installed), (u64::MAX, Origin::Taken)] {
            assert_eq!(parse(&name(index, origin)), Some((index, origin)));
            assert_eq!(parse(&temporary_name(index, origin, 1)), None);
        }
        for other in ["", "notes", "1.snapshot", "00000000000000zz.snapshot", "0000000000000A01.snapshot"] {
            assert_eq!(parse(other), None, "{other}");
        }
    }
}
