//! Quarantines corrupt files, so that their content is read from the log again or copied from another replica.

use std::path::Path;
use std::sync::atomic::Ordering;

use tidemill_sinks::Failure;

use super::Store;
use super::marks::{Marks, UNKNOWN, VERSION};
use crate::archive::{Segment, Summary};
use crate::database::{self, io_error, is_corruption, is_intact, unless_corrupt};
use crate::files::Files;
use crate::gate::Gate;

/// Checks all files. If one is corrupt or `is_certain`, the history starts again from the beginning of the log, except that
/// intact running instances are never given up for segments that the log cannot restore.
pub(super) fn quarantine(files: &Files, gate: &Gate, is_certain: bool) -> rusqlite::Result<()> {
    let is_readable =
        |path: &Path| unless_corrupt(Segment(&database::open_existing(path)?).verify().map(|()| true));
    let (mut corrupt, mut numbers) = (Vec::new(), Vec::new());
    for number in files.segments().map_err(io_error)? {
        let path = files.segment(number);
        if !is_intact(&path)? || !is_readable(&path)? {
            corrupt.push(path);
            numbers.push(number);
        }
    }
    let has_lost_segments = !corrupt.is_empty();
    for path in [files.definitions(), files.running()] {
        if !is_intact(&path)? {
            corrupt.push(path);
        }
    }
    if corrupt.is_empty() && !is_certain {
        return Ok(());
    }
    if has_lost_segments && corrupt.len() == numbers.len() && !gate.has_complete_log.load(Ordering::Acquire) {
        return drop_segments(files, gate, &numbers);
    }
    tracing::error!(files = ?corrupt, "history files are corrupt; rebuilding the history from the log");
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
        marks.expired_position = before.expired_position;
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

/// Quarantines segments. The loss counts as a gap, so that searches report it and another replica can repair it.
fn drop_segments(files: &Files, gate: &Gate, numbers: &[i64]) -> rusqlite::Result<()> {
    tracing::error!(directory = %files.ended().display(), ?numbers, "quarantining corrupt segments of the history");
    let next = files.segments().map_err(io_error)?.into_iter().find(|number| Some(number) > numbers.last());
    let next = next.map(|number| Summary::read(number, &files.segment(number))).transpose()?;
    let mut running = database::open(&files.running())?;
    let transaction = running.transaction()?;
    let mut marks = Marks::read(&transaction)?;
    let lost_until_ms = next.and_then(|next| next.times()).map_or(marks.last_ms, |(first_ms, _)| first_ms);
    (marks.sampled_until, marks.gap_end) =
        (marks.sampled_until.max(lost_until_ms + 1), marks.place().next_position - 1);
    marks.write(&transaction)?;
    transaction.commit()?;
    let mut catalog = gate.write();
    gate.connections.close();
    catalog.is_open = false;
    numbers.iter().try_for_each(|number| database::quarantine(&files.segment(*number))).map_err(io_error)
}

impl Store {
    /// Converts an error. After corruption, the store checks its files when it is opened again.
    pub(super) fn failed(&self, error: &rusqlite::Error) -> Failure {
        if is_corruption(error) {
            self.gate.suspect();
        }
        Failure(format!("cannot write the history: {error}"))
    }
}
