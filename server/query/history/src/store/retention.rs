//! Removes the oldest segments when the history is too old or too large.

use std::collections::BTreeMap;

use tidemill_core::ids::PartitionId;
use tidemill_pages::Database;
use tidemill_sinks::Failure;

use super::Store;
use super::marks::Marks;
use crate::History;
use crate::archive::DAY_MS;
use crate::counts::Counts;
use crate::database::{self, io_error};
use crate::gate::Catalog;
use crate::row::Row;
use crate::tables::{DecisionInstance, Instance, table_number};

/// The segments and the large instances that one step removes.
const REMOVED_MAX: (usize, usize) = (64, 1);
/// The hourly counters outlive the instances that the size limit removes, up to this age.
const COUNTED_DAYS_MIN: i64 = 30;

impl History {
    /// The time from which ages are measured. Neither a test that moves the controlled clock ahead nor a wrong system clock
    /// alone removes anything.
    fn retention_time_ms(&self, marks: &Marks) -> i64 {
        (marks.last_ms + marks.idle_ms).min(self.clock.wall().ms())
    }

    /// For each open partition, the number of instances and decision evaluations that a retention of `days` would remove now.
    /// Without `days`, it is a lower bound for the number of all of them.
    ///
    /// # Errors
    /// The history cannot be read.
    pub fn preview_retention(&self, days: Option<u32>) -> Result<BTreeMap<PartitionId, u64>, Failure> {
        let mut counts = BTreeMap::new();
        for (partition, gate) in self.gates() {
            let catalog: Catalog = gate.read().clone();
            let Some(databases) = catalog.databases.clone() else { continue };
            let oldest_ms = days
                .map_or(i64::MAX, |days| self.retention_time_ms(&catalog.marks) - i64::from(days) * DAY_MS);
            let old = catalog
                .segments
                .iter()
                .take_while(|it| it.times().is_none_or(|(_, last_ms)| last_ms < oldest_ms));
            let tables =
                [Instance::TABLE, DecisionInstance::TABLE].map(|name| table_number(name).expect("it exists"));
            let archived: u64 =
                old.flat_map(|it| tables.map(|table| it.bounds[table].row_count as u64)).sum();
            let in_tail = catalog.finished().filter(|(_, document)| document.ended_ms() < oldest_ms).count();
            let sql = "SELECT count(*) FROM main.instance WHERE ended > 0 AND ended < ?";
            let large: i64 = Database::fork(databases.running, self.settings.sizes().page_bytes)
                .and_then(|running| running.query_row(sql, [oldest_ms], |row| row.get(0)))
                .map_err(Failure::of)?;
            let running = u64::from(
                days.is_none() && (catalog.has_running || gate.recent().documents().next().is_some()),
            );
            counts.insert(partition, archived + in_tail as u64 + large as u64 + running);
        }
        Ok(counts)
    }
}

impl Store {
    /// Applies the limits. No job may be running.
    pub(super) fn expire(&mut self) -> rusqlite::Result<()> {
        let (settings, policy) = (&self.history.settings, self.history.policy());
        if policy.is_pending {
            return Ok(());
        }
        let now_ms = self.history.retention_time_ms(&self.marks).min(self.history.clock.steady_wall().ms());
        let oldest_ms = now_ms - i64::from(policy.days) * DAY_MS;
        // Running instances cannot be removed, so they must not displace everything else.
        let share = settings.share();
        let open_bytes = database::used_bytes(&self.running)?;
        let bytes_max = share - open_bytes.min(share / 2);
        let segments = &self.archive.segments;
        let mut bytes: u64 = self.archive.bytes();
        let mut count = 0;
        let exported =
            self.history.external().and_then(|external| external.exported_position(self.partition));
        let wall_ms = self.history.clock.wall().ms();
        let controlled_until =
            if self.marks.is_clock_controlled() { Some(i64::MAX) } else { self.marks.controlled_until };
        for (at, segment) in segments.iter().enumerate().take(REMOVED_MAX.0) {
            // A segment from a clock that was ahead is at least as old as the next one with the right time.
            let later = segments[at + 1..].iter().filter(|it| it.first_position() > controlled_until);
            let last_ms = segment.times().map(|(_, own_ms)| {
                let ends = later.filter_map(|it| Some(it.times()?.1));
                std::iter::once(own_ms).chain(ends).find(|ms| *ms <= wall_ms).unwrap_or(own_ms)
            });
            let is_last = count + 1 == segments.len();
            let next_position = segment.last_position().map_or(0, |last| last + 1);
            // Only the size limit removes instances that wait to be exported.
            let is_exported = exported.is_none_or(|exported| exported >= next_position);
            let is_old = last_ms.map_or(!is_last, |it| it < oldest_ms) && is_exported;
            if !is_old && (is_last || bytes <= bytes_max) {
                break;
            }
            bytes = bytes.saturating_sub(segment.bytes);
            self.marks.expire(segment, last_ms);
            count += 1;
        }
        // Large instances have no position. While the export lags, they expire only together with the segments.
        let is_export_behind = exported.is_some_and(|exported| exported < self.visible.next_position);
        let large = self.large_instances(
            self.marks.expired_until.max(if is_export_behind { i64::MIN } else { oldest_ms }),
            if open_bytes > share / 2 { share / 2 } else { u64::MAX },
        )?;
        if count > 0 || !large.is_empty() {
            for (key, ended_ms) in large.into_iter().rev().take(REMOVED_MAX.1) {
                self.delete_instance(key)?;
                self.marks.expired_until = self.marks.expired_until.max(ended_ms + 1);
                // Large instances count as position 0.
                self.marks.expired_position = self.marks.expired_position.max(1);
            }
            (0..count).for_each(|_| self.discard_segment(0));
            self.files.remove_damaged().map_err(io_error)?;
            self.checkpoints.is_wanted = true;
            self.write()?;
        }
        if self.folded_day.replace(now_ms / DAY_MS) != Some(now_ms / DAY_MS) {
            let expired_ms = self.marks.expired_until.min(now_ms - COUNTED_DAYS_MIN * DAY_MS);
            Counts::fold(&self.running, oldest_ms.max(expired_ms))?;
            self.remove_day_files().map_err(io_error)?;
        }
        Ok(())
    }

    /// The key and the end of the instances that were too large for the archive and have expired: they ended before a time, or
    /// exceed a size together with the newer ones.
    fn large_instances(&self, before_ms: i64, bytes_max: u64) -> rusqlite::Result<Vec<(i64, i64)>> {
        let sql = "SELECT key, ended FROM (
                     SELECT key, ended, sum(bytes) OVER (ORDER BY ended DESC) AS total FROM main.instance WHERE ended > 0
                   ) WHERE ended < ? OR total > ? ORDER BY ended DESC";
        let (mut statement, bytes_max) =
            (self.running.prepare_cached(sql)?, i64::try_from(bytes_max).unwrap_or(i64::MAX));
        statement.query_map([before_ms, bytes_max], |row| Ok((row.get(0)?, row.get(1)?)))?.collect()
    }

    /// Removes a segment. Its file stays until a checkpoint has removed it from the manifest.
    pub(super) fn discard_segment(&mut self, at: usize) {
        let path = self.archive.remove(at).path(&self.files);
        self.archive.obsolete.push(path);
    }
}
