//! Sets corrupt files aside, so that their content is read from the log again or copied from another replica.

use rusqlite::Connection;
use tidemill_sinks::Failure;

use super::Store;
use super::marks::{Marks, UNKNOWN, VERSION};
use crate::archive::Segment;
use crate::database::{self, io_error, is_corruption, is_intact};
use crate::files::Files;
use crate::gate::Gate;

/// Checks all files, and starts the history from the beginning of the log if one is corrupt or `is_certain`.
pub(super) fn quarantine(files: &Files, gate: &Gate, is_certain: bool) -> rusqlite::Result<()> {
    let is_readable = |connection: Connection| Segment(&connection).verify();
    let mut corrupt: Vec<_> =
        files.segments().map_err(io_error)?.into_iter().map(|number| files.segment(number)).collect();
    corrupt.retain(|path| !is_intact(path) || database::open_existing(path).and_then(is_readable).is_err());
    let has_lost_segments = !corrupt.is_empty();
    corrupt.extend([files.definitions(), files.running()].into_iter().filter(|path| !is_intact(path)));
    if corrupt.is_empty() && !is_certain {
        return Ok(());
    }
    tracing::error!(files = ?corrupt, "the history is rebuilt from the log because files are corrupt");
    let before = database::open_existing(&files.running())
        .and_then(|running| Marks::read(&running))
        .unwrap_or_default();
    let mut catalog = gate.write();
    gate.connections.close();
    catalog.is_open = false;
    if corrupt.contains(&files.running()) {
        database::quarantine(&files.running())
    } else {
        database::remove(&files.running())
    }
    .map_err(io_error)?;
    if has_lost_segments {
        // Without this, the archive would count as complete up to its last position.
        let mut marks = Marks::default();
        (marks.version, marks.archive_from, marks.first_segment) = (VERSION, UNKNOWN, before.first_segment);
        (marks.sampled_until, marks.expired_until) = (before.sampled_until, before.expired_until);
        let mut running = database::open(&files.running())?;
        let transaction = running.transaction()?;
        Marks::create(&transaction)?;
        marks.write(&transaction)?;
        transaction.commit()?;
    }
    for path in corrupt.iter().filter(|path| **path != files.running()) {
        database::quarantine(path).map_err(io_error)?;
    }
    Ok(())
}

impl Store {
    /// Converts an error. After corruption, the store checks its files when it is opened again.
    pub(super) fn failed(&self, error: &rusqlite::Error) -> Failure {
        if is_corruption(error) {
            self.gate.suspect();
        }
        Failure(format!("the history cannot be written: {error}"))
    }
}
