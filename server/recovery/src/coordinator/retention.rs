//! Deletes the backups that `--backup-retention-seconds` no longer needs.

use std::sync::Arc;

use tidemill_backup::{BackupId, RetentionPreview, StoreLock};
use tidemill_core::ids::PartitionId;
use tidemill_core::time::SteadyClock;

use super::{Coordinator, Refused};

/// The longest time between two searches for expired backups.
const SEARCH_INTERVAL_MS: i64 = 3_600_000;
/// The most backups that are deleted at once, so that a due backup or a corrected setting does not have to wait.
const BATCH_COUNT_MAX: usize = 100;

/// The state of the periodic deletion.
#[derive(Default)]
pub(super) struct Retention {
    clock: SteadyClock,
    /// The retention period and the newest backup of the last search for expired ones, and its time.
    searched: Option<((u32, Option<BackupId>), i64)>,
}

impl Coordinator {
    /// Computes what a retention period of `seconds` would delete now. It changes nothing, and 0 keeps all backups.
    ///
    /// # Errors
    /// [`Refused::NoStore`] if the broker has no backup store, or the store cannot be read.
    pub fn preview_retention(&self, seconds: u32) -> Result<RetentionPreview, Refused> {
        let (store, now_ms) = (self.local.open_store()?, self.local.clock.wall().ms());
        Ok(tidemill_backup::preview_retention(&store, self.view.cluster_id(), seconds, now_ms)?)
    }

    pub(super) fn delete_expired(self: &Arc<Self>, retention: &mut Retention) -> Result<(), Refused> {
        let seconds = Some(self.view.settings().current().backup_retention_seconds).filter(|it| *it > 0);
        let (now, period_ms) = (self.local.clock.now(), i64::from(seconds.unwrap_or(0)) * 1000);
        let now_ms = retention.clock.read(now, if period_ms > 0 { period_ms } else { i64::MAX });
        let Some((seconds, now_ms)) = seconds.zip(now_ms) else { return Ok(()) };
        let inputs = (seconds, self.monitor.newest());
        let is_recent = |ms: i64| (0..SEARCH_INTERVAL_MS.min(period_ms)).contains(&(now_ms - ms));
        let is_current = retention.searched.is_some_and(|(it, ms)| it == inputs && is_recent(ms));
        if is_current || self.view.own_term(PartitionId::CATALOG).is_none() || !self.may_coordinate() {
            return Ok(());
        }
        if !self.view.settings().is_retention_agreed() {
            return Ok(());
        }
        retention.searched = Some((inputs, now_ms));
        let store = self.local.open_store()?;
        self.check_owner(&store)?;
        let expired =
            tidemill_backup::preview_retention(&store, self.view.cluster_id(), seconds, now_ms)?.expired;
        if expired.is_empty() {
            return Ok(());
        }
        let _guard = self.set_busy("deleting expired backups".to_owned())?;
        let lock = StoreLock::take(&store, &self.lock_owner(), "removal of expired backups")?;
        for id in tidemill_backup::delete_all(&lock, &expired[..expired.len().min(BATCH_COUNT_MAX)])? {
            tracing::info!(backup = id.get(), "deleted an expired backup");
        }
        retention.searched.take_if(|_| expired.len() > BATCH_COUNT_MAX);
        self.monitor.request_refresh();
        Ok(())
    }
}
