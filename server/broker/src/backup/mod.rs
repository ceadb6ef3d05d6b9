//! Backups while the broker runs.
//!
//! ```text
//! coordinator ── Hold, Mark, Release ──▶ all brokers: make one consistent cut (tidemill_backup::cut)
//!             ── Take ────────────────▶ partition leaders: upload the files that the store is missing (part.rs)
//!             ── Look ────────────────▶ partition leaders: poll until the backup is complete (maker.rs)
//! ```
//!
//! With `--backup-log` each leader also archives the log since the last backup. A cluster starts backups
//! by itself after a restore or a gap, and with `--backup-interval-seconds` (automatic.rs). Each broker reports what
//! the store can restore (monitor.rs).
//!
//! `docs/internals/backup.md` says why the cut is consistent.

mod automatic;
mod history;
mod maker;
mod messages;
mod monitor;
mod part;

use std::path::PathBuf;
use std::sync::Arc;

use tidemill_backup::{BackupError, Key, Location, Store};

pub(crate) use history::{HistoryBackup, restore_history};
pub(crate) use maker::{Maker, Refused};
pub(crate) use part::BrokerPart;

/// Where backups go.
#[derive(Clone, Debug)]
pub struct StoreSettings {
    /// The place.
    pub location: Location,
    /// The file with its key; `None` when it is not encrypted.
    pub key_file: Option<PathBuf>,
}

impl StoreSettings {
    /// Opens the store.
    ///
    /// # Errors
    /// It cannot be reached, or the key is not its own.
    pub fn open(&self) -> Result<Arc<Store>, BackupError> {
        let key = self.key_file.as_deref().map(Key::read).transpose()?;
        Store::open(&self.location, key.as_ref()).map(Arc::new)
    }
}
