//! Compaction: whole segments are removed once a snapshot covers them.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidemill_core::ids::Index;
use tidemill_core::io::{Io, Operation};

use super::{Journal, tokens};
use crate::recovery::recycled_name;
use crate::shared::SegmentView;

impl Journal {
    /// Removes segments whose entries are all at or before `index`, even if a hold protects them. They
    /// are recycled or deleted in the background. Segments that a reader uses stay until the next call. Returns the
    /// number of removed segments.
    pub fn compact(&mut self, index: Index) -> usize {
        self.remove_segments(index, None, 0)
    }

    /// Like [`Journal::compact`], but keeps segments that a hold protects, and the newest segments with at least
    /// `keep_bytes` in total for readers of old records.
    pub fn compact_keeping(&mut self, index: Index, keep_bytes: u64) -> usize {
        self.remove_segments(index, Some(keep_bytes), 0)
    }

    /// Like [`Journal::compact_keeping`], but up to `spare_bytes` of the other segments stay until they can be recycled. Call
    /// it again for each segment that is taken into use.
    ///
    /// A new segment is filled with zeros before its entries are written. So without spare ones, a log that is cut seldom and
    /// far is written twice.
    pub fn compact_gradually(&mut self, index: Index, keep_bytes: u64, spare_bytes: u64) -> usize {
        self.remove_segments(index, Some(keep_bytes), spare_bytes)
    }

    /// Deletes the removed segments that are waiting to be recycled.
    pub fn delete_recyclable(&mut self) {
        let started_count = usize::from(self.removals.is_in_progress);
        self.removals.queue.iter_mut().skip(started_count).for_each(|removal| removal.recycle = None);
        self.recyclable.drain(..).for_each(|(path, _)| self.removals.add(path, None));
    }

    /// Without `keep_bytes`, holds do not count either.
    fn remove_segments(&mut self, index: Index, keep_bytes: Option<u64>, spare_bytes: u64) -> usize {
        let mut segments = self.shared.lock_segments();
        let removable = &segments[..self.removable_count(&segments, index, keep_bytes)];
        let mut left_bytes: u64 = removable.iter().map(|segment| segment.bytes).sum();
        let mut count = 0;
        for segment in removable {
            let is_full_size = segment.bytes >= self.options.segment_bytes_max;
            let is_wanted = is_full_size
                && self.recyclable.len() + self.removals.recycling_count() < self.options.recycle_count_max;
            let is_spare = is_full_size && !is_wanted && left_bytes <= spare_bytes;
            if is_spare || !segment.retire() {
                break;
            }
            assert!(segment.base_index <= self.durable_index, "compaction of what is not durable");
            self.removals.add(segment.path.clone(), is_wanted.then_some((segment.generation, segment.bytes)));
            (left_bytes, count) = (left_bytes - segment.bytes, count + 1);
        }
        segments.drain(..count);
        count
    }

    /// How many of the oldest segments nobody needs.
    fn removable_count(&self, segments: &[Arc<SegmentView>], index: Index, keep_bytes: Option<u64>) -> usize {
        let mut bytes: u64 = segments.iter().map(|segment| segment.bytes).sum();
        // The last segment stays, because its header contains the position before the log. That header must be
        // durable: with several writes in flight, the previous segment can be complete before the first block of
        // this one.
        let is_removable = |(segment, next): &(&Arc<SegmentView>, &Arc<SegmentView>)| {
            let last_index = segment.last_index.load(Ordering::Acquire);
            let is_kept = keep_bytes.is_some_and(|keep_bytes| {
                bytes - segment.bytes < keep_bytes || self.shared.holds.protects(last_index, bytes)
            });
            bytes -= segment.bytes;
            !is_kept
                && last_index <= index.get()
                && next.base_index <= index.get()
                && next.base_index < self.synced_index
                && segment.sealed.load(Ordering::Acquire)
        };
        segments.iter().zip(segments.iter().skip(1)).take_while(is_removable).count()
    }

    /// Whether a strict hold exceeds its limit, so that the partition must refuse new work.
    pub fn is_hold_exceeded(&self) -> bool {
        self.shared.holds.is_any_exceeded(self.shared.written_position.load(Ordering::Relaxed))
    }

    /// The lag of the slowest strict consumer, as a fraction of the lag at which the partition refuses new work.
    pub fn consumer_lag(&self) -> f64 {
        self.shared.holds.lag(self.shared.written_position.load(Ordering::Relaxed))
    }

    /// Whether a consumer is restoring entries that it has missed.
    pub fn has_recovering_consumer(&self) -> bool {
        self.shared.holds.is_any_recovering.load(Ordering::Relaxed)
    }

    pub(super) fn drive_removals(&mut self, io: &mut dyn Io) {
        if self.removals.is_in_progress || io.in_flight() + 2 >= io.depth_max() {
            return;
        }
        let Some(removal) = self.removals.queue.front() else { return self.drive_reset(io) };
        let operation = match removal.recycle {
            Some((generation, _)) => Operation::Rename {
                from: removal.path.clone(),
                to: self.directory.join(recycled_name(generation)),
            },
            None => Operation::Unlink { path: removal.path.clone() },
        };
        let token = self.token(tokens::REMOVE);
        assert!(io.submit(token, operation).is_ok(), "room was checked above");
        self.removals.is_in_progress = true;
    }

    pub(super) fn on_removed(&mut self) {
        assert!(self.removals.is_in_progress, "completion of a removal that was not begun");
        self.removals.is_in_progress = false;
        let removal = self.removals.queue.pop_front().expect("it was under way");
        if let Some((generation, bytes)) = removal.recycle {
            self.recyclable.push((self.directory.join(recycled_name(generation)), bytes));
        }
    }
}

struct Removal {
    path: PathBuf,
    /// Generation and length when the file is kept for recycling, else `None`.
    recycle: Option<(u64, u64)>,
}

/// Files to delete or rename, one after the other and the oldest first, so that a crash never leaves a gap in the log.
#[derive(Default)]
pub(super) struct Removals {
    queue: VecDeque<Removal>,
    pub(super) is_in_progress: bool,
}

impl Removals {
    pub(super) fn add(&mut self, path: PathBuf, recycle: Option<(u64, u64)>) {
        self.queue.push_back(Removal { path, recycle });
    }

    fn recycling_count(&self) -> usize {
        self.queue.iter().filter(|removal| removal.recycle.is_some()).count()
    }
}
