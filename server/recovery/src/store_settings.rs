//! The settings of a backup store.

use std::path::PathBuf;
use std::sync::Arc;

use tidemill_backup::{BackupError, Key, Location, Store};

/// The location and encryption key of a backup store.
#[derive(Clone, Debug)]
pub struct StoreSettings {
    /// The directory or bucket.
    pub location: Location,
    /// The file with its key; `None` when it is not encrypted.
    pub key_file: Option<PathBuf>,
}

impl StoreSettings {
    /// Opens the store.
    ///
    /// # Errors
    /// The store is unreachable, or the key is unreadable or wrong.
    pub fn open(&self) -> Result<Arc<Store>, BackupError> {
        let key = self.key_file.as_deref().map(Key::read).transpose()?;
        Store::open(&self.location, key.as_ref()).map(|store| Arc::new(store.with_cache()))
    }

    /// Probes a bucket in the background. The first backup reports a store that cannot be opened.
    pub fn start_probe(&self) {
        if matches!(self.location, Location::Bucket { .. }) {
            let settings = self.clone();
            drop(tidemill_core::background::spawn("backup-probe", move || {
                drop(settings.open().map(|store| store.probe()))
            }));
        }
    }
}
