//! Checkpoints (snapshot format 3): snapshots that refer to rows in spill files instead of containing them.
//!
//! ```text
//! files | head | sums | rows that are in no spill file ... | parts: the locations of the other rows ... | trailer
//! ```
//!
//! Loading a checkpoint does not read the spill files, unless the previous process has failed to read rows.

use std::path::Path;

use tidemill_core::io::{Files, IoError, OpenOptions};
use tidemill_engine::StateCheckpointLoader;
use tidemill_engine::table::LoadError;

use super::LoadAhead;
use super::block::Kind;
use super::read::{Reader, Sink, SnapshotError};
use crate::spill::{ROWS_SUFFIX, SpillFiles, file_number};

/// While a file with this name exists, checkpoints are verified in full before they are loaded.
const VERIFY_MARKER: &str = "verify-at-start";
/// The suffix of a startup cache that release 0.2 kept in addition to its snapshots.
const OBSOLETE_SUFFIX: &str = ".checkpoint";

/// Settings for partitions with many waiting instances.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointSettings {
    /// The log between two checkpoints, as a multiple of their size.
    pub log_factor: u64,
    /// When the rows in memory exceed this size, those of waiting instances are copied to spill files.
    pub copied_above: usize,
    /// The smallest size at which a new spill file is started.
    pub file_bytes: u64,
}

impl CheckpointSettings {
    /// The defaults of a broker.
    pub const DEFAULT: Self = Self { log_factor: 20, copied_above: 64 << 20, file_bytes: 32 << 20 };
    /// Rows are written to spill files only when they are evicted.
    pub const NONE: Self = Self { copied_above: usize::MAX, ..Self::DEFAULT };
}

/// Makes the next start verify all rows of a checkpoint before it uses the checkpoint.
pub(super) fn request_verification(files: &dyn Files, directory: &Path) -> Result<(), IoError> {
    files.open(
        &directory.join(VERIFY_MARKER),
        OpenOptions { write: true, create: true, ..OpenOptions::default() },
    )?;
    files.sync_directory(directory)
}

pub(super) fn is_verification_requested(files: &dyn Files, directory: &Path) -> Result<bool, IoError> {
    Ok(files.list(directory)?.iter().any(|entry| entry.name == VERIFY_MARKER))
}

/// Deletes all spill files except for `used`, and other files that are obsolete after a successful start.
pub(super) fn remove_unused(files: &dyn Files, directory: &Path, used: &SpillFiles) -> Result<(), IoError> {
    for name in files.list(directory)?.into_iter().map(|entry| entry.name) {
        let is_used = file_number(&name).is_some_and(|number| used.by_number.contains_key(&number));
        if !is_used
            && (name.ends_with(ROWS_SUFFIX) || name.ends_with(OBSOLETE_SUFFIX) || name == VERIFY_MARKER)
        {
            files.unlink(&directory.join(name))?;
        }
    }
    Ok(())
}

struct Loading<'a> {
    loader: StateCheckpointLoader,
    ahead: &'a LoadAhead,
}

impl Sink for Loading<'_> {
    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        self.ahead.add(slice.len() as u64);
        self.loader.take_rows(slice)
    }

    fn parts(&mut self, body: &[u8]) -> Result<(), LoadError> {
        self.ahead.add(body.len() as u64);
        self.loader.take_parts(body).ok_or(LoadError::Malformed { offset: 0 })
    }
}

/// Reads a checkpoint, but not its spill files. Returns `None` if it was written by a release with different tables.
/// In that case, `reading` can continue row by row.
pub(super) fn load(
    files: &dyn Files,
    reading: &mut Reader,
    ahead: &LoadAhead,
) -> Result<Option<StateCheckpointLoader>, SnapshotError> {
    let Some((Kind::Sums, sums)) = reading.blocks.next(files)? else {
        return Err(reading.blocks.corrupt("the checksums of the tables are missing"));
    };
    let Some(loader) = StateCheckpointLoader::new(sums) else { return Ok(None) };
    ahead.begin(reading.meta.bytes);
    let mut loading = Loading { loader, ahead };
    while reading.step(files, &mut loading)? {}
    Ok(Some(loading.loader))
}
