//! Rewrites all spill files after a deletion of history, because their obsolete rows may have the deleted values.

use std::path::PathBuf;

use tidemill_core::io::{Io, IoError, OpenOptions};
use tidemill_engine::Spilling;

use super::SpillFiles;
use super::files::erasure_marker;
use crate::snapshot::{Helper, Task};

/// The pause after a pass is this many times its duration, so that frequent deletions share their rewrites.
const PAUSE_FACTOR: u64 = 100;
const PAUSE_NS_MIN: u64 = 10_000_000_000;

/// The schedule of the passes.
#[derive(Default)]
pub(super) struct Erasure {
    /// The last file of the current pass, and the time of its start.
    pass: Option<(u32, u64)>,
    not_before_ns: u64,
    /// Creates the markers of files.
    marking: Option<Task<()>>,
}

impl Erasure {
    /// Marks all files after a deletion. The same thread of the helper verifies any later checkpoint afterwards, and
    /// without such a checkpoint, a restart replays the deletion.
    pub(super) fn mark_files(
        &mut self,
        io: &dyn Io,
        helper: &Helper,
        files: &mut SpillFiles,
        spilling: &mut Spilling<'_>,
    ) {
        if self.is_marking() || !spilling.take_erasure() {
            return;
        }
        let unmarked = files.by_number.values_mut().filter(|file| !file.needs_erasure);
        let markers: Vec<PathBuf> = unmarked
            .map(|file| {
                file.needs_erasure = true;
                erasure_marker(file.copies[0].path())
            })
            .collect();
        let Some(directory) = markers.first().and_then(|it| it.parent()).map(PathBuf::from) else { return };
        let disk = io.files();
        let create = move || -> Result<(), IoError> {
            let options = OpenOptions { write: true, create: true, ..OpenOptions::default() };
            markers.iter().try_for_each(|path| disk.open(path, options).map(drop))?;
            disk.sync_directory(&directory)
        };
        self.marking = Some(helper.run_lengthy(io.waker(), move || {
            if let Err(error) = create() {
                tracing::warn!(
                    "cannot mark the spill files, so a restart would interrupt their erasure: {error}"
                );
            }
        }));
    }

    pub(super) fn is_marking(&self) -> bool {
        self.marking.as_ref().is_some_and(Task::is_busy)
    }

    /// The next file to compact. No write may be in progress.
    pub(super) fn next_file(
        &mut self,
        files: &mut SpillFiles,
        spilling: &Spilling<'_>,
        now_ns: u64,
    ) -> Option<u32> {
        let is_pending =
            |number: &u32| spilling.used_files().contains_key(number) || files.tail == Some(*number);
        let mut pending =
            files.by_number.iter().filter(|(number, file)| file.needs_erasure && is_pending(number));
        if self.pass.is_none() && now_ns >= self.not_before_ns {
            self.pass = pending.next_back().map(|(number, _)| (*number, now_ns));
            files.tail.take_if(|tail| files.by_number[tail].needs_erasure);
        }
        let (last, began_ns) = self.pass?;
        let mut used = spilling.used_files().range(..=last).map(|(number, _)| *number);
        let next = used.find(|number| files.by_number.get(number).is_some_and(|file| file.needs_erasure));
        if next.is_none() {
            let pause_ns = (now_ns - began_ns).saturating_mul(PAUSE_FACTOR).max(PAUSE_NS_MIN);
            (self.pass, self.not_before_ns) = (None, now_ns.saturating_add(pause_ns));
        }
        next
    }
}
