//! Removes the oldest segments when the history is too old or too large.

use super::Store;
use super::marks::UNKNOWN;
use crate::archive::DAY_MS;
use crate::counts::Counts;
use crate::database::{self, io_error};

/// Free pages of the file of running instances that are kept for the next ones.
const FREE_BYTES_KEPT: i64 = 4 << 20;

impl Store {
    /// Applies the limits. Nothing may wait to be written.
    pub(super) fn expire(&mut self) -> rusqlite::Result<()> {
        let settings = &self.history.settings;
        // Neither a test that moves the controlled clock ahead nor a wrong system clock alone removes anything.
        let now_ms = self.marks.last_ms.min(self.history.clock.wall().ms());
        let oldest_ms = now_ms - i64::from(settings.days) * DAY_MS;
        database::shrink(&self.running, FREE_BYTES_KEPT)?;
        // Running instances cannot be removed, so they must not displace everything else.
        let share = settings.share();
        let open_bytes = database::used_bytes(&self.running)?;
        let bytes_max = share - open_bytes.min(share / 2);
        let segments = self.archive.segments();
        let mut bytes: u64 = self.archive.bytes();
        let mut count = 0;
        let exported =
            self.history.external().and_then(|external| external.exported_position(self.partition));
        for segment in segments {
            let last_ms = segment.times().map(|(_, last_ms)| last_ms);
            let is_last = count + 1 == segments.len();
            let next_position = segment.last_position().map_or(0, |last| last + 1);
            // Only the size limit removes instances that wait to be exported.
            let is_exported = exported.is_none_or(|exported| exported >= next_position);
            let is_old = last_ms.map_or(!is_last, |it| it < oldest_ms) && is_exported;
            if !is_old && (is_last || bytes <= bytes_max) {
                break;
            }
            bytes = bytes.saturating_sub(database::file_bytes(&self.files.segment(segment.number)));
            self.marks.expired_until = self.marks.expired_until.max(last_ms.map_or(0, |it| it + 1));
            self.marks.expired_position = self.marks.expired_position.max(next_position);
            (self.marks.first_segment, count) = (segment.number + 1, count + 1);
        }
        // Large instances have no position. While the export lags, they expire only together with the segments.
        let is_export_behind = exported.is_some_and(|exported| exported < self.durable.next_position);
        let large = self.large_instances(
            self.marks.expired_until.max(if is_export_behind { i64::MIN } else { oldest_ms }),
            if open_bytes > share / 2 { share / 2 } else { u64::MAX },
        )?;
        if count > 0 || !large.is_empty() {
            self.running.execute_batch("BEGIN")?;
            for (key, ended_ms) in large {
                self.delete_instance(key)?;
                self.marks.expired_until = self.marks.expired_until.max(ended_ms + 1);
                // Large instances count as position 0.
                self.marks.expired_position = self.marks.expired_position.max(1);
            }
            // Searches report the new limit before anything is missing.
            self.commit()?;
            (0..count).try_for_each(|_| self.archive.remove_oldest())?;
            self.gate.write().segments = self.archive.segments().to_vec();
            self.gate.connections.close();
        }
        if self.folded_day.replace(now_ms / DAY_MS) != Some(now_ms / DAY_MS) {
            Counts::fold(&self.running, oldest_ms)?;
            self.remove_day_files(oldest_ms).map_err(io_error)?;
        }
        Ok(())
    }

    /// The key and the end of the instances that were too large for the archive and have expired: they ended before a time, or
    /// exceed a size together with the newer ones.
    fn large_instances(&self, before_ms: i64, bytes_max: u64) -> rusqlite::Result<Vec<(i64, i64)>> {
        let sql = "SELECT key, ended FROM (
                     SELECT key, ended, sum(bytes) OVER (ORDER BY ended DESC) AS total FROM main.instance WHERE ended > 0
                   ) WHERE ended < ? OR total > ?";
        let (mut statement, bytes_max) =
            (self.running.prepare_cached(sql)?, i64::try_from(bytes_max).unwrap_or(i64::MAX));
        statement.query_map([before_ms, bytes_max], |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
    }

    /// Makes searches report segments that are gone although retention has not removed them. A log that is read again
    /// restores them, or has a gap that is reported instead.
    pub(super) fn note_missing_segments(&mut self) {
        if self.marks.archive_from == UNKNOWN {
            return;
        }
        let segments = self.archive.segments();
        let mut expected = self.marks.first_segment;
        for segment in segments {
            if segment.number > expected {
                let first_ms = segment.times().map_or(self.marks.last_ms, |(first_ms, _)| first_ms);
                self.marks.sampled_until = self.marks.sampled_until.max(first_ms + 1);
            }
            expected = expected.max(segment.number + 1);
        }
    }
}
