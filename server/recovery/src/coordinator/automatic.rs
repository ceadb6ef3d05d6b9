//! Starts backups without an operator, and deletes those that have expired.
//!
//! Besides the schedule, a backup is needed whenever the archived log has none to continue: after a gap, and after a
//! restore or forced recovery. The backups of the original cluster do not qualify then, because the recovered cluster
//! has other chain values. Without a backup of its own it would archive nothing, and the next restore would silently
//! return to the state before the first one.

use std::sync::Arc;
use std::time::Duration;

use tidemill_backup::{ArchiveGaps, BackupId, LogStream, StoreContents};
use tidemill_cluster::{ClusterView, OnlineSetting};
use tidemill_core::background::Backoff;
use tidemill_core::ids::PartitionId;
use tidemill_core::task::{Next, Task};
use tidemill_shard::reconciler::is_recovered;

use super::{Coordinator, Refused};

/// Time between two checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two attempts. It starts at twice [`POLL_INTERVAL`] and doubles.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(300);
/// The longest time between two searches for expired backups.
const EXPIRY_INTERVAL_MS: i64 = 3_600_000;

/// The archiver needs this long to notice that a new backup has closed its gap.
const GAP_SETTLE_MS: i64 = 3 * tidemill_backup::ARCHIVE_INTERVAL.as_millis() as i64;

/// The backups that are still to be made.
struct Schedule {
    view: Arc<ClusterView>,
    backoff: Backoff,
    gaps: ArchiveGaps,
    /// Whether the archived log may still need a first backup.
    may_lack_base: bool,
    /// When the newest known backup was taken, epoch ms.
    newest_ms: i64,
    /// The retention and the newest backup of the last search for expired ones, and its time.
    expired: Option<((u32, i64), i64)>,
}

impl Schedule {
    /// Whether the archiver has seen a gap since the newest backup. A paused one no longer checks.
    fn has_gap(&self) -> bool {
        self.gaps.last_seen_ms().is_some_and(|ms| ms - self.newest_ms >= GAP_SETTLE_MS)
    }

    /// Why a backup is needed now, if one is.
    fn purpose(&self, now_ms: i64) -> Option<&'static str> {
        let interval = self.view.settings().seconds(OnlineSetting::BackupIntervalSeconds);
        if self.has_gap() {
            Some("a backup, because the archived log has a gap")
        } else if self.may_lack_base && self.view.settings().archives_log() {
            Some("the first backup after a restore, so that the log can be archived")
        } else {
            let is_due = interval.is_some_and(|seconds| now_ms - self.newest_ms >= i64::from(seconds) * 1000);
            is_due.then_some("a scheduled backup")
        }
    }
}

impl Coordinator {
    /// Starts the task for automatic backups.
    ///
    /// # Errors
    /// Its thread cannot be started.
    pub fn start_automatic(self: &Arc<Self>, gaps: ArchiveGaps) -> std::io::Result<()> {
        let (view, backoff) = (Arc::clone(&self.view), Backoff::new(2 * POLL_INTERVAL, RETRY_PAUSE_MAX));
        let mut schedule = Schedule { view, backoff, gaps, may_lack_base: true, newest_ms: 0, expired: None };
        Task::start_for("backup-auto", self, move |coordinator| {
            Next::After(coordinator.run_due_work(&mut schedule))
        })
    }

    /// Does the work that is due, and returns the pause before the next check.
    fn run_due_work(self: &Arc<Self>, schedule: &mut Schedule) -> Duration {
        if let Err(error) = self.delete_expired(schedule) {
            tracing::warn!("cannot delete expired backups: {error}");
        }
        let newest_ms = schedule.newest_ms;
        let started = self.start_needed(schedule);
        if schedule.newest_ms > newest_ms {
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
    fn may_coordinate(&self) -> bool {
        let leaders = self.view.live_leaders();
        self.view.is_ready()
            && self.view.catalog().is_confirmed()
            && !self.is_busy()
            && self.view.map().partitions().all(|id| leaders.contains_key(&id))
    }

    /// Starts a backup if one is needed, and returns whether it did. A later check shows whether it has succeeded.
    fn start_needed(self: &Arc<Self>, schedule: &mut Schedule) -> Result<bool, Refused> {
        let now_ms = self.local.clock.wall().ms();
        schedule.may_lack_base &= is_recovered(&self.view) != Some(false);
        // The last backup may have been deleted.
        if self.monitor.newest_ms().is_none() {
            schedule.newest_ms = 0;
        }
        let leads = self.view.own_term(PartitionId::CATALOG).is_some();
        let is_responsible = leads || schedule.has_gap();
        if schedule.purpose(now_ms).is_none() || !is_responsible || !self.may_coordinate() {
            return Ok(false);
        }
        let stored = StoreContents::read(&*self.local.open_store()?, self.view.cluster_id())?;
        if let Some(journal) = (self.local.journals)(PartitionId::CATALOG).filter(|_| leads) {
            schedule.may_lack_base &=
                LogStream::resume(&journal, PartitionId::CATALOG, &stored, false).is_none();
        }
        schedule.newest_ms = schedule.newest_ms.max(stored.newest_ms.unwrap_or(0));
        let Some(purpose) = schedule.purpose(now_ms).filter(|_| !stored.is_creating) else {
            return Ok(false);
        };
        // The previous second, because `tidemill backup create` may choose the current one.
        let id = BackupId::of_time(self.local.clock.wall().ms() - 1000);
        let id =
            id.ok_or_else(|| Refused::Failed("the system clock is set to an invalid time".to_owned()))?;
        tracing::info!(backup = id.get(), "creating {purpose}");
        self.try_start(id).map(|()| true)
    }

    fn delete_expired(self: &Arc<Self>, schedule: &mut Schedule) -> Result<(), Refused> {
        let Some(seconds) = self.view.settings().seconds(OnlineSetting::BackupRetentionSeconds) else {
            return Ok(());
        };
        let now_ms = self.local.clock.wall().ms();
        let inputs = (seconds, self.monitor.newest_ms().unwrap_or(0));
        let interval_ms = EXPIRY_INTERVAL_MS.min(i64::from(seconds) * 1000);
        let is_current = schedule.expired.is_some_and(|(it, ms)| it == inputs && now_ms - ms < interval_ms);
        if is_current || self.view.own_term(PartitionId::CATALOG).is_none() || !self.may_coordinate() {
            return Ok(());
        }
        if !self.view.is_agreed(OnlineSetting::BackupRetentionSeconds) {
            return Ok(());
        }
        schedule.expired = Some((inputs, now_ms));
        let since_ms = now_ms - i64::from(seconds) * 1000;
        let store = self.local.open_store()?;
        self.check_owner(&store)?;
        let expired = tidemill_backup::expired(&store, self.view.cluster_id(), since_ms)?;
        // One at a time, so that a due backup or a corrected setting does not have to wait.
        if let Some(&id) = expired.first() {
            self.delete(id)?;
            schedule.expired = None;
            tracing::info!(backup = id.get(), "deleted an expired backup");
        }
        Ok(())
    }
}
