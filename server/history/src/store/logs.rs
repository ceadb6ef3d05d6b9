//! The write-ahead logs of databases that are written.
//!
//! SQLite copies a long one into its database within a commit, while searches wait: here that happens behind it. And what
//! has left `open.db` has to reach the disk elsewhere first. A power loss would take back the last writes of one file and
//! not those of the other, and an instance that ended would be in neither.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::fs::File;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use rusqlite::Connection;
use rusqlite::hooks::Wal;
use rusqlite::wal::CheckpointMode;

use crate::files::Files;

/// A log of so many pages is copied into its database.
const LOG_PAGES_MAX: c_int = 1_000;

/// Lengths of the logs of a connection, pages, by the names of their databases.
#[derive(Clone, Default)]
pub(super) struct Logs(Arc<Mutex<BTreeMap<String, c_int>>>);

impl Logs {
    /// Watches them instead of SQLite.
    pub(super) fn watch(connection: &mut Connection) -> rusqlite::Result<Self> {
        let logs = Self::default();
        let lengths = logs.clone();
        connection.wal_hook(Some(move |wal: &mut Wal, page_count: c_int| {
            let name = wal.name().to_string_lossy().into_owned();
            lengths.0.lock().unwrap_or_else(PoisonError::into_inner).insert(name, page_count);
            Ok(())
        }))?;
        Ok(logs)
    }

    /// Leaves nothing in the log of a database that is written no more: searches may keep the file open for long.
    pub(super) fn empty(connection: &Connection, name: &str) {
        if let Err(error) = connection.wal_checkpoint_v2(Some(name), CheckpointMode::TRUNCATE) {
            tracing::debug!(name, "the log of a database keeps its length: {error}");
        }
    }

    /// Copies long ones into their databases, as far as no search reads them.
    pub(super) fn shorten(&self, connection: &Connection) -> rusqlite::Result<()> {
        let mut lengths = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let long = lengths.extract_if(.., |_, page_count| *page_count >= LOG_PAGES_MAX);
        let long: Vec<String> = long.map(|(name, _)| name).collect();
        drop(lengths);
        for name in long {
            connection.wal_checkpoint_v2(Some(&*name), CheckpointMode::PASSIVE)?;
        }
        Ok(())
    }
}

/// Has the disk take what was committed to a database.
pub(super) fn sync(path: &Path) -> rusqlite::Result<()> {
    let synced = match File::open(Files::log_of(path)) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(()),
        log => log.and_then(|log| log.sync_data()),
    };
    synced.map_err(|error| {
        let failure = rusqlite::ffi::Error::new(rusqlite::ffi::SQLITE_IOERR_FSYNC);
        rusqlite::Error::SqliteFailure(failure, Some(format!("{}: {error}", path.display())))
    })
}
