//! Deletes the backups that `--backup-retention-seconds` no longer needs.

use std::sync::Arc;

use tidemill_backup::limits::CLOCK_ERROR_MS_MIN;
use tidemill_backup::{BackupId, RetentionPreview, StoreLock};
use tidemill_cluster::OnlineSetting;
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Now;

use super::{Coordinator, Refused};

/// The longest time between two searches for expired backups.
const SEARCH_INTERVAL_MS: i64 = 3_600_000;
/// A clock that has not jumped for this long is trusted with any retention period.
const STEADY_MS_MAX: i64 = 900_000;
/// The most backups that are deleted at once, so that a due backup or a corrected setting does not have to wait.
const BATCH_COUNT_MAX: usize = 100;

/// Measures how long the wall clock has kept pace with the monotonic clock.
#[derive(Default)]
struct SteadyClock {
    /// The difference between the two clocks at the last reading, and the monotonic time of the last jump.
    last: Option<(i64, i64)>,
}

impl SteadyClock {
    /// Whether the clock may decide what is older than `period_ms`. A clock that has just jumped ahead, or was already
    /// wrong at the start, would make all backups appear expired.
    fn is_trusted(&mut self, now: Now, period_ms: i64) -> bool {
        let monotonic_ms = (now.monotonic_ns / 1_000_000) as i64;
        let offset_ms = now.wall.ms() - monotonic_ms;
        let steady = self.last.filter(|(before_ms, _)| (offset_ms - before_ms).abs() <= CLOCK_ERROR_MS_MIN);
        let since_ms = steady.map_or(monotonic_ms, |(_, since_ms)| since_ms);
        self.last = Some((offset_ms, since_ms));
        monotonic_ms - since_ms >= period_ms.min(STEADY_MS_MAX)
    }
}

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
        let seconds = self.view.settings().seconds(OnlineSetting::BackupRetentionSeconds);
        let (now, period_ms) = (self.local.clock.now(), i64::from(seconds.unwrap_or(0)) * 1000);
        let is_trusted = retention.clock.is_trusted(now, period_ms);
        let Some(seconds) = seconds.filter(|_| is_trusted) else { return Ok(()) };
        let (inputs, now_ms) = ((seconds, self.monitor.newest()), now.wall.ms());
        let is_recent = |ms: i64| (0..SEARCH_INTERVAL_MS.min(period_ms)).contains(&(now_ms - ms));
        let is_current = retention.searched.is_some_and(|(it, ms)| it == inputs && is_recent(ms));
        if is_current || self.view.own_term(PartitionId::CATALOG).is_none() || !self.may_coordinate() {
            return Ok(());
        }
        if !self.view.is_agreed(OnlineSetting::BackupRetentionSeconds) {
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

#[cfg(test)]
mod tests {
    use tidemill_core::time::{Clock, Timestamp};

    use super::*;

    #[test]
    fn the_clock_is_not_trusted_soon_after_a_start_or_a_jump() {
        let ((clock, time), mut steady) = (Clock::simulated(Timestamp(1_000_000)), SteadyClock::default());
        let mut after = |seconds: u64, jump_ms, period_ms| {
            time.advance_ns(seconds * 1_000_000_000);
            time.jump_wall_ms(jump_ms);
            steady.is_trusted(clock.now(), period_ms)
        };
        assert_eq!([after(0, 0, 60_000), after(59, 0, 60_000), after(1, 900, 60_000)], [false, false, true]);
        assert_eq!([after(1, 7_200_000, 60_000), after(10, 0, 60_000)], [false, false]);
        assert_eq!([after(1, -7_200_000, 60_000), after(60, 0, 60_000)], [false, true]);
        assert_eq!([after(0, 0, 86_400_000), after(840, 0, 86_400_000)], [false, true]);
    }
}
