//! Makes the files agree with each other when a store is opened.
//!
//! A corrupt database is quarantined, and the history starts again from the beginning of the log. A segment that is missing,
//! short or corrupt counts as a gap, so that searches report it until the log or another replica has restored it.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use rusqlite::Result;
use tidemill_pages::Snapshot;

use super::marks::{UNKNOWN, VERSION};
use super::migration::SEGMENTS_VERSION;
use super::saved::{self, Saved};
use super::{SECOND_NS, Store, erasure};
use crate::archive::{Erasure, Format, Group, Segment, Summary, manifest};
use crate::counts::Counts;
use crate::database::{self, corruption, io_error, is_corruption, is_intact, page_error, unless_corrupt};
use crate::files::Files;
use crate::gate::Gate;
use crate::list_items;
use crate::tables::create_tables;

/// Checks the databases. If one is corrupt or `is_certain`, the running instances are given up.
pub(super) fn quarantine(files: &Files, gate: &Gate, is_certain: bool) -> Result<()> {
    let mut corrupt = Vec::new();
    for path in [files.definitions(), files.running()] {
        let verify = || Snapshot::open(&path)?.verify().map(|()| true).map_err(page_error);
        if path.exists() && !(unless_corrupt(verify())? && is_intact(&path)?) {
            corrupt.push(path);
        }
    }
    if corrupt.is_empty() && !is_certain {
        return Ok(());
    }
    tracing::error!(files = ?corrupt, "history files are corrupt; rebuilding the history from the log");
    gate.write().databases = None;
    corrupt
        .iter()
        .try_for_each(|path| database::quarantine(path))
        .and_then(|()| database::remove(&files.running()))
        .map_err(io_error)
}

impl Store {
    pub(super) fn recover(&mut self) -> Result<()> {
        saved::create(&self.running)?;
        list_items::create(&self.running)?;
        Counts::create(&self.running)?;
        erasure::create(&self.running)?;
        let (version, suspects) = (self.marks.version, self.files.suspects(|_| false));
        // While the log is about to replace the archive, the files may be ahead of the manifest.
        let has_manifest = version == VERSION && self.marks.archive_from != UNKNOWN;
        self.marks.version = VERSION;
        if !has_manifest {
            manifest::reset(&self.running)?;
        }
        self.open_segments(has_manifest, &suspects)?;
        if version < SEGMENTS_VERSION {
            self.marks.archive_from = self.archive.last_position().map_or(0, |position| position + 1);
            self.migrate_archive()?;
        } else if !has_manifest {
            self.truncate_archive(self.durable.next_position.max(self.marks.archive_from))?;
        }
        self.open_groups(&suspects)?;
        let last = self.archive.last_position();
        for (position, document) in
            saved::read_finished(&self.running)?.into_iter().filter(|(position, _)| Some(*position) > last)
        {
            self.archive_instance(position, document)?;
        }
        if (1..SEGMENTS_VERSION).contains(&version) {
            self.migrate_running()
        } else {
            create_tables(&self.running)
        }?;
        self.projector.key_max = self.marks.key_max;
        if let Some(left) = self.marks.budget_left {
            self.projector.budget.restore(left, self.marks.budget_pace, self.marks.budget_as_of);
        }
        let (saved, recent) = Saved::read(&self.running, self.now_ns())?;
        let mut catalog = self.gate.write();
        (self.saved, catalog.databases) = (saved, None);
        *self.gate.recent_mut(&mut catalog) = recent;
        drop(catalog);
        self.gate.connections.close();
        self.expect_copy();
        if self.marks.gap_end == 0 {
            self.files.remove_incoming().map_err(io_error)?;
        }
        // Searches work from here on, even if the disk is full.
        self.write_with(erasure::read(&self.running)?)?;
        self.persist()?;
        // After a failure, only the next checkpoint shows that the sink works again.
        self.checkpoints.due_ns = self.now_ns() + SECOND_NS;
        Ok(())
    }

    /// Checks a segment, and removes what was appended after the checkpoint. Without an entry of the manifest, it takes the
    /// file as it is.
    fn open_segment(&self, number: i64, listed: Option<&Summary>, is_suspect: bool) -> Result<Summary> {
        let found =
            listed.map_or_else(|| Summary::read(&self.files, number), |listed| listed.checked(&self.files));
        let verified = found.and_then(|summary| {
            if is_suspect || listed.is_none() && summary.format == Format::Growing {
                Segment::verify(&self.files, &summary)?;
            }
            if let Some(layout) = &summary.layout {
                layout.file.set_len(layout.end).map_err(io_error)?;
            }
            Ok(summary)
        });
        match (verified, listed) {
            (Err(error), Some(listed)) if is_corruption(&error) => {
                let summary = self.writer()?.salvage(listed)?;
                tracing::warn!(
                    partition = self.partition.get(),
                    number,
                    "rebuilt the index of a segment of the history: {error}"
                );
                Ok(summary)
            }
            (result, _) => result,
        }
    }

    fn open_segments(&mut self, has_manifest: bool, suspects: &BTreeSet<PathBuf>) -> Result<()> {
        let mut unused = self.files.segments().map_err(io_error)?;
        let expected: Vec<_> = if has_manifest {
            manifest::read(&self.running)?.into_iter().map(|it| (it.number, Some(it))).collect()
        } else {
            unused.range(self.marks.first_segment..).map(|number| (*number, None)).collect()
        };
        let (last, mut lost_until_ms, mut has_unknown_loss) =
            (expected.last().map(|(number, _)| *number), None, false);
        let (mut holes, end_position) = (Vec::new(), (self.marks.place().next_position - 1).max(1));
        self.archive.next_number = self.marks.first_segment;
        for (number, mut listed) in expected {
            let (path, follows_hole) = (self.files.segment(number), number > self.archive.next_number);
            unused.remove(&number);
            let is_whole = |summary: &Summary| summary.format != Format::Growing || Some(number) == last;
            let opened = self
                .migrate_segment(number, &mut listed)
                .and_then(|()| self.open_segment(number, listed.as_ref(), suspects.contains(&path)));
            match opened
                .and_then(|it| Some(it).filter(is_whole).ok_or_else(|| corruption("it has no footer")))
            {
                Ok(summary) => {
                    let first_ms = summary.times().map_or(self.marks.last_ms, |(first_ms, _)| first_ms);
                    let is_unreported = follows_hole
                        && !has_manifest
                        && self.marks.archive_from != UNKNOWN
                        && self.marks.sampled_until <= first_ms;
                    if std::mem::take(&mut has_unknown_loss)
                        || is_unreported
                            && (self.marks.place().index > 0 || !self.archive.segments.is_empty())
                    {
                        lost_until_ms = lost_until_ms.max(Some(first_ms));
                        holes.push((
                            self.unarchived_from(),
                            summary.first_position().map_or(end_position, |it| it - 1),
                        ));
                    } else if is_unreported {
                        // Retention may have removed them before `open.db` was lost.
                        self.marks.sampled_until = first_ms + 1;
                    }
                    let is_unchanged = listed.is_some_and(|listed| listed.bytes == summary.bytes);
                    self.archive.put(summary);
                    self.archive.changed.retain(|changed| !is_unchanged || *changed != number);
                }
                Err(error) if is_corruption(&error) => {
                    let partition = self.partition.get();
                    tracing::error!(partition, file = %path.display(), "a segment of the history is lost: {error}");
                    has_unknown_loss = listed.is_none();
                    holes.extend(listed.as_ref().and_then(|it| it.first_position().zip(it.last_position())));
                    lost_until_ms =
                        lost_until_ms.max(listed.and_then(|it| it.times()).map(|(_, last_ms)| last_ms));
                    database::quarantine(&path).map_err(io_error)?;
                    self.archive.changed.insert(number);
                }
                Err(error) => return Err(error),
            }
        }
        holes.extend(has_unknown_loss.then(|| (self.unarchived_from(), end_position)));
        let (now_ms, marks) = (self.history.clock.wall().ms(), &mut self.marks);
        if let Some(until_ms) = lost_until_ms.max(has_unknown_loss.then_some(if marks.last_ms > 0 {
            marks.last_ms
        } else {
            now_ms
        })) {
            marks.lost_at = Some(now_ms);
            marks.sampled_before_loss.get_or_insert(marks.sampled_until);
            marks.sampled_until = marks.sampled_until.max(until_ms + 1);
            for (first, last) in holes {
                marks.add_hole(first, last.max(first));
                marks.gap_end = marks.gap_end.max(end_position).max(last);
            }
        }
        self.may_rebuild = marks.sampled_before_loss.is_some();
        unused
            .into_iter()
            .flat_map(|number| self.files.segment_paths(number))
            .try_for_each(|path| database::remove(&path))
            .map_err(io_error)
    }

    /// The position after the segments that have been opened.
    pub(super) fn unarchived_from(&self) -> i64 {
        self.archive.last_position().map_or(1, |last| last + 1)
    }

    fn open_groups(&mut self, suspects: &BTreeSet<PathBuf>) -> Result<()> {
        let (mut unused, size) =
            (self.files.groups().map_err(io_error)?, self.history.settings.sizes().group_size);
        let segments = Arc::clone(&self.archive.segments);
        for members in [size, size * size].into_iter().flat_map(|size| Group::candidates(&segments, size)) {
            let group = Group::of(&self.files, members);
            if !suspects.contains(&group.path) && unused.remove(&group.path) {
                self.archive
                    .add_group(Group { bytes: group.path.metadata().map_err(io_error)?.len(), ..group });
            }
        }
        unused.iter().try_for_each(std::fs::remove_file).map_err(io_error)
    }

    /// Removes the rows that were archived at this position in the log or later. The tail must be empty.
    pub(super) fn truncate_archive(&mut self, position: i64) -> Result<()> {
        self.finish_job()?;
        (self.grouping, self.known_values) = Default::default();
        // A segment without rows was being created, or all of it was erased.
        while self
            .archive
            .segments
            .last()
            .is_some_and(|last| last.first_position().is_none_or(|first| first >= position))
        {
            let last = self.archive.remove(self.archive.segments.len() - 1);
            self.gate.write().segments = Arc::clone(&self.archive.segments);
            database::remove(&last.path(&self.files)).map_err(io_error)?;
        }
        self.archive.next_number =
            self.archive.segments.last().map_or(self.marks.first_segment, |last| last.number + 1);
        let erasure = Arc::new(Erasure::from_position(position));
        for summary in
            Arc::clone(&self.archive.segments).iter().filter(|summary| erasure.overlaps(&summary.bounds))
        {
            self.archive
                .put(self.files.watch(&summary.path(&self.files), self.writer()?.erase(summary, &erasure))?);
        }
        Ok(())
    }

    /// Whether a file that is still in use is suspected. A reader also fails if its file has just been removed.
    pub(super) fn has_suspects(&self) -> bool {
        let (segments, groups) = (&self.archive.segments, &self.archive.groups);
        self.files.suspects(|path| {
            segments.iter().any(|it| it.path(&self.files) == path) || groups.iter().any(|it| it.path == path)
        });
        self.gate.is_suspect() || self.files.has_suspects()
    }
}
