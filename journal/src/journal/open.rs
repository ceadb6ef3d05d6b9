//! Opening a journal: recovery, then preparation of a segment for new entries.

use std::collections::VecDeque;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidemill_core::io::{DurableMethod, Files, Io, IoError, OpenOptions};

use super::buffers::Buffers;
use super::prepare::Preparer;
use super::{Journal, JournalStatus};
use crate::error::OpenError;
use crate::options::Options;
use crate::recovery::{
    LogPosition, Recovered, RecoveredSegment, RecoveryReport, clean_up, recover, segment_name,
};
use crate::shared::{SegmentView, Shared};

impl Journal {
    /// Recovers the log in `directory`, which is created when absent, and prepares a segment for new entries. This call
    /// blocks. To keep the shard's thread free, run [`Journal::recover`] on a helper thread and then
    /// [`Journal::start`].
    ///
    /// # Errors
    /// See [`OpenError`]. After [`OpenError::Damaged`] the disk is unchanged.
    pub fn open(
        io: &mut dyn Io,
        directory: &Path,
        options: Options,
    ) -> Result<(Self, RecoveryReport), OpenError> {
        let files = io.files();
        let recovered = Self::recover(&*files, directory, &options)?;
        Self::start(files, directory, options, recovered)
    }

    /// The first half of [`Journal::open`]. Changes nothing on disk.
    pub fn recover(files: &dyn Files, directory: &Path, options: &Options) -> Result<Recovered, OpenError> {
        options.assert_sound();
        recover(files, directory, options, None)
    }

    /// As [`Journal::recover`], for a log with a verified snapshot up to entry `covered`. Of segments without later
    /// entries only the headers are checked. Their content is checked when it is read.
    ///
    /// # Errors
    /// See [`OpenError`].
    pub fn recover_after_snapshot(
        files: &dyn Files,
        directory: &Path,
        options: &Options,
        covered: LogPosition,
    ) -> Result<Recovered, OpenError> {
        options.assert_sound();
        recover(files, directory, options, Some(covered))
    }

    /// The second half of [`Journal::open`].
    pub fn start(
        files: Arc<dyn Files>,
        directory: &Path,
        options: Options,
        recovered: Recovered,
    ) -> Result<(Self, RecoveryReport), OpenError> {
        clean_up(&*files, directory, &recovered)?;
        let mut open_options = OpenOptions {
            write: true,
            direct: options.direct,
            dsync: options.method == DurableMethod::OpenDsync,
            private: false,
            ..OpenOptions::default()
        };
        let mut report = recovered.report;
        let mut preparer = preparer_of(directory, open_options, recovered.next_generation, &options);
        match add_spares(&mut preparer, &*files, directory, open_options, &recovered.spares) {
            Err(error) if options.direct && error.is_invalid_argument() => {
                open_options.direct = false;
                report.buffered = true;
                let next_generation = recovered.next_generation + 1;
                preparer = preparer_of(directory, open_options, next_generation, &options);
                add_spares(&mut preparer, &*files, directory, open_options, &recovered.spares)?;
            }
            result => result?,
        }
        let last = recovered.last;
        let ranges = report.damaged.iter().map(|range| (range.first_index, range.last_index));
        let repairs = super::repair::Repairs::new(ranges.collect());
        let segments =
            recovered.segments.into_iter().map(|segment| segment_view(directory, segment)).collect();
        let shared = Shared::new(options.identity, last, segments, options.buffer_count);
        let lacks_space = preparer.is_stalled();
        let status = JournalStatus {
            buffered: !open_options.direct,
            lacks_space,
            space_refusal_count: u64::from(lacks_space),
            ..JournalStatus::default()
        };
        let journal = Self {
            buffers: Buffers::new(options.buffer_count, options.batch_bytes),
            directory: directory.to_owned(),
            files,
            shared: Arc::new(shared),
            open_batch: None,
            closed_batches: VecDeque::new(),
            in_flight: VecDeque::new(),
            write_sequence: 0,
            last,
            before_last: last,
            last_start: 0,
            durable_index: last.index,
            synced_index: last.index,
            durable_segment: report.newest,
            current: None,
            preparer,
            recyclable: Vec::new(),
            removals: super::compact::Removals::default(),
            truncated_segments: Vec::new(),
            is_resetting: false,
            delayed: super::complete::DelayedFlush::default(),
            repairs,
            status,
            options,
        };
        Ok((journal, report))
    }
}

fn preparer_of(directory: &Path, open: OpenOptions, next_generation: u64, options: &Options) -> Preparer {
    let (bytes_min, bytes_max) = (options.segment_bytes_min, options.segment_bytes_max);
    Preparer::new(directory, open, next_generation, bytes_min, bytes_max)
}

/// Uses segments that were prepared before the last stop, or prepares one now.
fn add_spares(
    preparer: &mut Preparer,
    files: &dyn Files,
    directory: &Path,
    open_options: OpenOptions,
    spares: &[crate::recovery::Spare],
) -> Result<(), IoError> {
    for spare in spares {
        let file = files.open(&directory.join(segment_name(spare.generation)), open_options)?;
        preparer.add_ready(spare.generation, spare.bytes, file, false);
    }
    if spares.is_empty() { preparer.prepare_blocking(files) } else { Ok(()) }
}

pub(super) fn segment_view(directory: &Path, segment: RecoveredSegment) -> Arc<SegmentView> {
    let path = directory.join(segment_name(segment.generation));
    let view =
        SegmentView::new(segment.generation, path, segment.bytes, segment.base_index, segment.base_position);
    view.durable_end.store(segment.end_offset, Ordering::Release);
    view.last_index.store(segment.last_index, Ordering::Release);
    view.sealed.store(true, Ordering::Release);
    *view.sparse.lock().expect("fresh") = segment.sparse;
    Arc::new(view)
}
