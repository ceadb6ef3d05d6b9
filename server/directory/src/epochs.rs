//! Moves the epochs of release 0.5 from `epochs.json` into the [`Identity`](crate::Identity).
//!
//! The file remains with blank epochs and the current addresses. Otherwise, release 0.5 would take its disk for a copy after a
//! downgrade.

use std::io;

use tidemill_cluster::reports::epochs::EpochRecord;
use tidemill_core::io::{RealFiles, replace_file};

use crate::{DataDirectory, DataDirectoryError, unusable};

const FILE: &str = "epochs.json";

impl DataDirectory {
    /// The epochs at the start; `None` if no release with epochs has used the directory in a cluster. `blank` has the
    /// addresses of this start.
    ///
    /// # Errors
    /// `epochs.json` cannot be replaced. A full disk is not an error.
    pub fn epochs(&self, blank: &EpochRecord) -> Result<Option<EpochRecord>, DataDirectoryError> {
        let (path, own) = (self.path.join(FILE), self.identity.epochs.clone());
        let bytes = std::fs::read(&path).unwrap_or_default();
        let blank = serde_json::to_vec(blank).expect("a record is plain data");
        if bytes == blank && own.is_some() {
            return Ok(own);
        }
        // Release 0.5 may have run since the last move.
        let earlier: Option<EpochRecord> = serde_json::from_slice(&bytes).ok();
        let epochs = [earlier, own].into_iter().flatten().max_by_key(|it| it.own.age());
        let stored = self.update(|identity| identity.epochs.clone_from(&epochs));
        // Blank epochs are safe only beside the real ones, or if no replica has voted.
        if stored.is_ok() && (epochs.is_some() || self.is_new) {
            match replace_file(&RealFiles, &path, &blank) {
                Err(error) if !error.is_disk_full() => {
                    return Err(unusable("write", &path)(io::Error::from(error)));
                }
                _ => {}
            }
        }
        Ok(epochs)
    }
}
