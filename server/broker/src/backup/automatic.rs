//! Starts backups at a fixed interval, and the first backup of a restored or forced cluster that runs with `--backup-log`.
//!
//! Archived log is only useful after a backup that it continues. The backups of the original cluster do not qualify,
//! because a restored cluster has another id and other chain values. Without a backup of its own it would archive
//! nothing, and the next restore would silently return to the state before the first one.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tidemill_backup::{BackupId, LogStream, Stored};
use tidemill_core::ids::Term;
use tidemill_raft::generation_of;

use super::{Maker, Refused};
use crate::config::Config;

/// The leader of this partition makes the backup.
const CATALOG_PARTITION: u32 = 1;
/// Time between two checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two attempts. It starts at [`POLL_INTERVAL`] and doubles.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(300);

/// The backups that are still to be made.
struct Schedule {
    /// Whether the archived log may still need a first backup.
    may_lack_base: bool,
    interval_ms: Option<i64>,
    /// When the newest known backup was taken, epoch ms.
    newest_ms: i64,
}

impl Schedule {
    fn is_due(&self, now_ms: i64) -> bool {
        self.interval_ms.is_some_and(|interval_ms| now_ms - self.newest_ms >= interval_ms)
    }
}

/// The result of a check.
enum Check {
    /// No backup is needed now.
    Idle,
    /// It is not this broker's turn, or a backup is in progress.
    Wait,
    /// A backup was started. The next check shows whether it has succeeded.
    Started,
}

impl Maker {
    /// Starts the thread for automatic backups. It ends when no more are to come.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(crate) fn start_automatic(self: &Arc<Self>, config: &Config) -> std::io::Result<()> {
        let interval_ms = config.backup_interval_seconds.map(|seconds| i64::from(seconds.get()) * 1000);
        let schedule = Schedule { may_lack_base: config.sends_log, interval_ms, newest_ms: 0 };
        let maker = Arc::downgrade(self);
        std::thread::Builder::new()
            .name("backup-auto".to_owned())
            .spawn(move || run(&maker, schedule))
            .map(drop)
    }

    /// Whether the cluster was restored or forced; `None` while the catalog has no known leader.
    pub(super) fn is_recovered(&self) -> Option<bool> {
        self.view.leaders().leader(CATALOG_PARTITION).map(|(_, term)| generation_of(Term::new(term)) > 0)
    }

    fn check(self: &Arc<Self>, schedule: &mut Schedule) -> Result<Check, Refused> {
        let now_ms = self.part.clock.wall().ms();
        schedule.may_lack_base &= self.is_recovered() != Some(false);
        if !schedule.may_lack_base && !schedule.is_due(now_ms) {
            return Ok(Check::Idle);
        }
        if self.is_busy() {
            return Ok(Check::Wait);
        }
        let leaders = self.view.live_leaders();
        let leads = leaders.get(&CATALOG_PARTITION).is_some_and(|(node, _)| *node == self.view.node());
        let is_ready =
            leads && self.view.is_ready() && self.view.map().partitions().all(|id| leaders.contains_key(&id));
        let Some(journal) = self.part.records.journal(CATALOG_PARTITION).filter(|_| is_ready) else {
            return Ok(Check::Wait);
        };
        let stored = Stored::read(&*self.part.open_store()?, self.part.directory.identity().cluster_id)?;
        schedule.may_lack_base &= LogStream::resume(&journal, CATALOG_PARTITION, &stored, false).is_none();
        schedule.newest_ms = schedule.newest_ms.max(stored.newest_ms.unwrap_or(0));
        if !schedule.may_lack_base && !schedule.is_due(now_ms) {
            return Ok(Check::Idle);
        }
        if stored.is_making {
            return Ok(Check::Wait);
        }
        // The previous second, because `tidemill backup create` may choose the current one.
        let id = BackupId::of_time(self.part.clock.wall().ms() - 1000);
        let id =
            id.ok_or_else(|| Refused::Failed("the system clock is set to an invalid time".to_owned()))?;
        let purpose = match schedule.may_lack_base {
            true => "the first backup after a restore, so that the log can be archived",
            false => "a scheduled backup",
        };
        tracing::info!(backup = id.get(), "creating {purpose}");
        self.try_start(id).map(|()| Check::Started)
    }
}

fn run(maker: &Weak<Maker>, mut schedule: Schedule) {
    let (mut pause, mut retry_pause) = (POLL_INTERVAL, POLL_INTERVAL);
    while schedule.may_lack_base || schedule.interval_ms.is_some() {
        std::thread::sleep(std::mem::replace(&mut pause, POLL_INTERVAL));
        // The broker has stopped.
        let Some(maker) = maker.upgrade() else { return };
        let newest_ms = schedule.newest_ms;
        let checked = maker.check(&mut schedule);
        if schedule.newest_ms > newest_ms {
            retry_pause = POLL_INTERVAL;
        }
        match checked {
            Ok(Check::Idle | Check::Wait) => continue,
            Ok(Check::Started) => {}
            Err(error) => tracing::warn!("an automatic backup failed: {error}; retrying"),
        }
        retry_pause = (retry_pause * 2).min(RETRY_PAUSE_MAX);
        pause = retry_pause;
    }
}
