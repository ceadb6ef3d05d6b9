//! A broker's durable copy of the directory, with which it authenticates clients while partition 1 is unavailable.

use std::io::{self, ErrorKind};
use std::path::Path;

use serde::{Deserialize, Serialize};
use tidemill_core::io::{RealFiles, replace_private_file};

use super::rows::{Entries, Snapshot};

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Contents<S, B> {
    format: u32,
    directory: S,
    /// The version of the users file that was merged last.
    base: Option<B>,
}

/// Returns the directory and the base of the users file. Both are empty if there is no copy.
pub(super) fn read(path: &Path) -> io::Result<(Snapshot, Option<Entries>)> {
    let bytes = match std::fs::read(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Default::default()),
        bytes => bytes?,
    };
    match serde_json::from_slice::<Contents<Snapshot, Entries>>(&bytes) {
        Ok(Contents { format: FORMAT, directory, base }) if directory.is_intact() => Ok((directory, base)),
        _ => Err(io::Error::new(ErrorKind::InvalidData, "the file is corrupt")),
    }
}

/// Replaces the copy atomically.
pub(super) fn write(path: &Path, directory: &Snapshot, base: Option<&Entries>) -> io::Result<()> {
    let bytes = serde_json::to_vec(&Contents { format: FORMAT, directory, base })?;
    Ok(replace_private_file(&RealFiles, path, &bytes)?)
}
