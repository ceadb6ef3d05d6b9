//! Makes the first backup of a restored or forced cluster that runs with `--backup-log`.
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

/// The leader of this partition makes the backup.
const CATALOG_PARTITION: u32 = 1;
/// Time between two checks.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause between two attempts. It starts at [`POLL_INTERVAL`] and doubles.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(300);

/// The result of a check.
enum Check {
    /// No backup is needed.
    Done,
    /// It is not this broker's turn, or a backup is in progress.
    Wait,
    /// A backup was started. The next check shows whether it has succeeded.
    Started,
}

impl Maker {
    /// Starts a thread that makes the first backup if one is needed, and then ends.
    ///
    /// # Errors
    /// The system gives no thread.
    pub(crate) fn ensure_base_backup(self: &Arc<Self>) -> std::io::Result<()> {
        let maker = Arc::downgrade(self);
        std::thread::Builder::new().name("backup-base".to_owned()).spawn(move || run(&maker)).map(drop)
    }

    /// Whether the cluster was restored or forced; `None` while the catalog has no known leader.
    pub(super) fn is_recovered(&self) -> Option<bool> {
        self.view.leaders().leader(CATALOG_PARTITION).map(|(_, term)| generation_of(Term::new(term)) > 0)
    }

    fn check_base(self: &Arc<Self>) -> Result<Check, Refused> {
        if self.is_recovered() == Some(false) {
            return Ok(Check::Done);
        }
        let leaders = self.view.live_leaders();
        let leads = leaders.get(&CATALOG_PARTITION).is_some_and(|(node, _)| *node == self.view.node());
        let is_ready =
            leads && self.view.is_ready() && self.view.map().partitions().all(|id| leaders.contains_key(&id));
        let Some(journal) = self.part.records.journal(CATALOG_PARTITION).filter(|_| is_ready) else {
            return Ok(Check::Wait);
        };
        let stored = Stored::read(&*self.part.open_store()?, self.part.directory.identity().cluster_id)?;
        if LogStream::resume(&journal, CATALOG_PARTITION, &stored, false).is_some() {
            return Ok(Check::Done);
        }
        if stored.is_making {
            return Ok(Check::Wait);
        }
        // The previous second, because `tidemill backup create` may choose the current one.
        let id = BackupId::of_time(self.part.clock.wall().ms() - 1000);
        let id =
            id.ok_or_else(|| Refused::Failed("the system clock is set to an invalid time".to_owned()))?;
        tracing::info!(
            backup = id.get(),
            "creating the first backup after a restore, so that the log can be archived"
        );
        self.try_start(id).map(|()| Check::Started)
    }
}

fn run(maker: &Weak<Maker>) {
    let (mut pause, mut retry_pause) = (POLL_INTERVAL, POLL_INTERVAL);
    loop {
        std::thread::sleep(std::mem::replace(&mut pause, POLL_INTERVAL));
        // The broker has stopped.
        let Some(maker) = maker.upgrade() else { return };
        match maker.check_base() {
            Ok(Check::Done) => return,
            Ok(Check::Wait) => continue,
            Ok(Check::Started) => {}
            Err(error) => tracing::warn!("the first backup after a restore failed: {error}; retrying"),
        }
        retry_pause = (retry_pause * 2).min(RETRY_PAUSE_MAX);
        pause = retry_pause;
    }
}
