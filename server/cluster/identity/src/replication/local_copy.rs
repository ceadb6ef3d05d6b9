//! A broker's durable copy of the directory, with which it authenticates clients while partition 1 is unavailable.

use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidemill_core::io::{Files, OpenOptions, RealFiles, replace_private_file};

use super::rows::{Entries, Snapshot};

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Contents<S, B> {
    format: u32,
    directory: S,
    /// The version of the users file that was merged last.
    base: Option<B>,
}

/// The location of the copy.
pub(crate) struct LocalCopy {
    pub(super) files: Arc<dyn Files>,
    pub(super) path: PathBuf,
}

impl LocalCopy {
    pub(crate) fn on_disk(path: PathBuf) -> Self {
        Self { files: Arc::new(RealFiles), path }
    }

    /// Returns the directory and the base of the users file. Both are empty if there is no copy.
    pub(super) fn read(&self) -> io::Result<(Snapshot, Option<Entries>)> {
        let file = match self.files.open(&self.path, OpenOptions::default()) {
            Err(error) if error.is_not_found() => return Ok(Default::default()),
            file => file?,
        };
        let mut bytes = vec![0; self.files.length(&file)? as usize];
        self.files.read_at(&file, 0, &mut bytes)?;
        match serde_json::from_slice::<Contents<Snapshot, Entries>>(&bytes) {
            Ok(Contents { format: FORMAT, directory, base }) if directory.is_intact() => {
                Ok((directory, base))
            }
            _ => Err(io::Error::new(ErrorKind::InvalidData, "the file is corrupt")),
        }
    }

    /// Replaces the copy atomically.
    pub(super) fn write(&self, directory: &Snapshot, base: Option<&Entries>) -> io::Result<()> {
        let bytes = serde_json::to_vec(&Contents { format: FORMAT, directory, base })?;
        Ok(replace_private_file(&*self.files, &self.path, &bytes)?)
    }
}
