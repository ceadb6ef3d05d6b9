//! Starts backups without an operator.
//!
//! Besides the schedule, a backup is needed whenever the archived log has none to continue: at first, after a gap, and after a
//! restore or forced recovery. The backups of the original cluster do not qualify then, because the recovered cluster
//! has other chain values. Without a backup of its own it would archive nothing, and the next restore would silently
//! return to the state before the first one.
//!
//! A backup also repairs the store when the newest one, or the archived log after it, has lost an object.

use std::sync::Arc;
use std::time::Duration;

use tidemill_backup::limits::CLOCK_ERROR_MS_MIN;
use tidemill_backup::{ArchiveGaps, BackupError, BackupId, LogStream, Store, StoreContents};
use tidemill_cluster::ClusterView;
use tidemill_core::background::Backoff;
use tidemill_core::ids::PartitionId;
use tidemill_core::task::{Next, Task};
use tidemill_shard::reconciler::is_recovered;

use super::retention::Retention;
use super::{Coordinator, Refused};

/// Time between two checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two attempts. It starts at twice [`POLL_INTERVAL`] and doubles.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(300);
/// The longest pause between two repairs.
const REPAIR_PAUSE_MAX: Duration = Duration::from_secs(900);

/// The archiver needs this long to notice that a new backup has closed its gap.
const GAP_SETTLE_MS: i64 = 3 * tidemill_backup::ARCHIVE_INTERVAL.as_millis() as i64;

/// A running cluster writes to its store at least this often.
const ORIGINAL_SILENCE_MS: i64 = 2 * tidemill_backup::ARCHIVE_INTERVAL.as_millis() as i64;

/// The backups that are still to be made.
struct Schedule {
    view: Arc<ClusterView>,
    backoff: Backoff,
    gaps: ArchiveGaps,
    /// Whether the archived log may still need a first backup.
    may_lack_base: bool,
    /// When the newest known backup was taken, epoch ms.
    newest_ms: i64,
    retention: Retention,
    /// The pauses between two repairs, and the earliest time of the next one, monotonic ns.
    repairs: (Backoff, u64),
}

/// Whether a time comes from a clock that was ahead.
fn is_future(ms: i64, now_ms: i64) -> bool {
    ms > now_ms + CLOCK_ERROR_MS_MIN
}

/// Whether the schedule needs a backup. The age of one that is dated in the future is unknown.
fn is_due(newest_ms: i64, interval_seconds: u32, now_ms: i64) -> bool {
    now_ms - newest_ms >= i64::from(interval_seconds) * 1000 || is_future(newest_ms, now_ms)
}

impl Schedule {
    /// Whether the archiver has seen a gap since the newest backup. A paused one no longer checks.
    fn has_gap(&self, now_ms: i64) -> bool {
        let seen_ms = self.gaps.last_seen_ms().filter(|ms| !is_future(*ms, now_ms));
        seen_ms.is_some_and(|ms| ms - self.newest_ms >= GAP_SETTLE_MS || is_future(self.newest_ms, now_ms))
    }

    /// Why a backup is needed now, if one is.
    fn purpose(&self, now_ms: i64) -> Option<&'static str> {
        let settings = self.view.settings();
        if self.has_gap(now_ms) {
            Some("a backup, because the archived log has a gap")
        } else if (self.may_lack_base || self.newest_ms == 0) && settings.current().backup_log {
            Some("the first backup, so that the log can be archived")
        } else if is_future(self.newest_ms, now_ms) && settings.current().backup_log {
            Some("a backup, because the newest one is dated in the future")
        } else {
            let interval = Some(settings.current().backup_interval_seconds).filter(|it| *it > 0);
            interval
                .is_some_and(|seconds| is_due(self.newest_ms, seconds, now_ms))
                .then_some("a scheduled backup")
        }
    }

    /// Counts a repair. A store that keeps losing objects gets fewer and fewer of them.
    fn note_repair(&mut self, now_ns: u64) {
        let (pauses, next_ns) = &mut self.repairs;
        if now_ns - *next_ns > REPAIR_PAUSE_MAX.as_nanos() as u64 {
            pauses.reset();
        }
        *next_ns = now_ns + pauses.next_delay().as_nanos() as u64;
    }
}

impl Coordinator {
    /// Starts the task for automatic backups.
    ///
    /// # Errors
    /// Its thread cannot be started.
    pub fn start_automatic(self: &Arc<Self>, gaps: ArchiveGaps) -> std::io::Result<()> {
        let (view, backoff) = (Arc::clone(&self.view), Backoff::new(2 * POLL_INTERVAL, RETRY_PAUSE_MAX));
        let (retention, repairs) =
            (Retention::default(), (Backoff::new(2 * POLL_INTERVAL, REPAIR_PAUSE_MAX), 0));
        let mut schedule =
            Schedule { view, backoff, gaps, may_lack_base: true, newest_ms: 0, retention, repairs };
        Task::start_for("backup-auto", self, move |coordinator| {
            Next::After(coordinator.run_due_work(&mut schedule))
        })
    }

    /// Does the work that is due, and returns the pause before the next check.
    fn run_due_work(self: &Arc<Self>, schedule: &mut Schedule) -> Duration {
        if let Err(error) = self.delete_expired(&mut schedule.retention) {
            tracing::warn!("cannot delete expired backups: {error}");
        }
        let newest_ms = schedule.newest_ms;
        let started = self.start_needed(schedule);
        if schedule.newest_ms != newest_ms {
            schedule.backoff.reset();
        }
        match started {
            Ok(false) => return POLL_INTERVAL,
            Ok(true) | Err(Refused::Busy(_)) => {}
            Err(error) => {
                tracing::warn!("an automatic backup failed: {error}; retrying");
                self.monitor.request_refresh();
            }
        }
        schedule.backoff.next_delay()
    }

    /// Whether this broker may use the store for the cluster now. An unconfirmed catalog may have stale settings.
    pub(super) fn may_coordinate(&self) -> bool {
        let leaders = self.view.live_leaders();
        self.view.is_ready()
            && self.view.catalog().is_confirmed()
            && !self.is_busy()
            && self.view.map().partitions().all(|id| leaders.contains_key(&id))
    }

    /// For a copy without backups in the store of its original: see [`StoreContents::parent_activity`].
    pub(super) fn activity_of_original(
        &self,
        store: &Store,
        stored: &StoreContents,
    ) -> Result<Option<(bool, i64)>, BackupError> {
        if self.view.is_copy() && !stored.has_base() {
            stored.parent_activity(store, &self.lineage())
        } else {
            Ok(None)
        }
    }

    /// Starts a backup if one is needed, and returns whether it did. A later check shows whether it has succeeded.
    fn start_needed(self: &Arc<Self>, schedule: &mut Schedule) -> Result<bool, Refused> {
        let now_ms = self.local.clock.wall().ms();
        schedule.may_lack_base &= is_recovered(&self.view) != Some(false);
        // The last backup may have been deleted.
        let (corrupt, now_ns) = (self.monitor.corrupt_backup(), self.local.clock.monotonic_ns());
        if self.monitor.newest().is_none() && corrupt.is_none() {
            schedule.newest_ms = 0;
        }
        if let Some(ms) = self.monitor.newest_ms().filter(|ms| is_future(*ms, now_ms)) {
            schedule.newest_ms = ms;
        }
        let corrupt = corrupt.filter(|_| now_ns >= schedule.repairs.1);
        let leads = self.view.own_term(PartitionId::CATALOG).is_some();
        let is_responsible = leads || schedule.has_gap(now_ms);
        let is_needed = corrupt.is_some() || schedule.purpose(now_ms).is_some();
        if !is_needed || !is_responsible || !self.may_coordinate() || self.monitor.is_store_lost() {
            return Ok(false);
        }
        let store = self.local.open_store()?;
        let stored = StoreContents::read(&store, self.view.cluster_id())?;
        // A backup of a copy would fork the history of an original that is still running.
        if let Some((has_continued, active_ms)) = self.activity_of_original(&store, &stored)?
            && (has_continued || (0..ORIGINAL_SILENCE_MS).contains(&(now_ms - active_ms)))
        {
            return Ok(false);
        }
        if let Some(journal) = (self.local.journals)(PartitionId::CATALOG).filter(|_| leads) {
            schedule.may_lack_base &=
                LogStream::resume(&journal, PartitionId::CATALOG, &stored, false).is_none();
        }
        schedule.newest_ms = stored.newest_ms.unwrap_or(0);
        // Reading the store takes time, and another broker may have made a backup meanwhile.
        let now_ms = self.local.clock.wall().ms();
        let repairs = corrupt == Some(stored.newest());
        let repair = repairs.then_some("a backup, because objects in the store are missing or corrupt");
        let Some(purpose) = repair.or(schedule.purpose(now_ms)).filter(|_| !stored.is_creating) else {
            return Ok(false);
        };
        if repairs {
            schedule.note_repair(now_ns);
        }
        // The previous second, because `tidemill backup create` may choose the current one.
        let id = BackupId::of_time(self.local.clock.wall().ms() - 1000);
        let id = id.ok_or_else(|| Refused::Failed("the system clock is set to an invalid time".into()))?;
        tracing::info!(backup = id.get(), "creating {purpose}");
        self.try_start(id).map(|()| true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_that_is_dated_in_the_future_does_not_stop_the_schedule() {
        let is_due = |newest_ms| is_due(newest_ms, 60, 1_000_000);
        assert_eq!([940_000, 940_001, 1_001_000, 8_200_000].map(is_due), [true, false, false, true]);
    }
}
