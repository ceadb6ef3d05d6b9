//! Reports whether the cluster is recoverable. Every broker reads that from the backup store itself, so the result is
//! the state that a restore would find, regardless of which broker wrote it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Serialize;
use tidemill_backup::{BackupError, BackupId, StoreContents, time_text};
use tidemill_cluster::{OnlineSetting, Problem};
use tidemill_core::background::locked;
use tidemill_core::metrics::{Counter, Registry};
use tidemill_core::task::{Next, Task};

use super::Coordinator;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time between two reads of the store.
const REFRESH_MS: i64 = 15_000;
/// A backup or the archived log may be this late before it is a problem.
const LATE_MS: i64 = 60_000;

/// The contents of the store at the last successful read. Times are epoch milliseconds.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Recoverability {
    /// The newest complete backup of this cluster.
    last_backup: Option<BackupId>,
    last_backup_ms: Option<i64>,
    /// The time of the newest state that can be restored.
    restorable_ms: Option<i64>,
}

/// The state of the backups as this broker knows it.
pub(super) struct Monitor {
    recoverability: Mutex<Recoverability>,
    /// When and why the last backup of this broker failed.
    failure: Mutex<Option<(i64, String)>>,
    failure_count: Option<Counter>,
    is_outdated: AtomicBool,
}

impl Monitor {
    /// Only a broker with a backup store passes a registry.
    pub(super) fn new(registry: Option<&Registry>) -> Self {
        let help = "Backups that this broker has coordinated and that have failed.";
        Self {
            recoverability: Mutex::default(),
            failure: Mutex::default(),
            failure_count: registry.map(|it| it.counter("tidemill_backup_failures_total", help, &[])),
            is_outdated: AtomicBool::new(true),
        }
    }

    pub fn recoverability(&self) -> Recoverability {
        *locked(&self.recoverability)
    }

    pub(super) fn newest_ms(&self) -> Option<i64> {
        self.recoverability().last_backup_ms
    }

    /// Makes the monitor read the store again at its next poll.
    pub(super) fn request_refresh(&self) {
        self.is_outdated.store(true, Ordering::Relaxed);
    }

    pub(super) fn note_failure(&self, now_ms: i64, reason: String) {
        self.failure_count.iter().for_each(|count| count.add(1));
        *locked(&self.failure) = Some((now_ms, reason));
    }
}

/// The times from which lateness is measured.
struct Expectation {
    /// Since when the log has been archived, as far as this broker has seen, epoch ms.
    archiving_ms: i64,
    /// When this broker first read the store, epoch ms. Nothing can be late before that.
    since_ms: i64,
    /// When it last read the store successfully, epoch ms.
    read_ms: i64,
}

impl Coordinator {
    /// The backups that this broker last found in the store; `None` if it has no store.
    pub fn recoverability(&self) -> Option<Recoverability> {
        self.local.settings.as_ref().map(|_| self.monitor.recoverability())
    }

    /// Starts the task that reads the store.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub fn start_monitor(self: &Arc<Self>, registry: &Registry) -> std::io::Result<()> {
        let gauges = [
            registry.gauge(
                "tidemill_backup_last_success_timestamp_seconds",
                "Unix time of the newest complete backup of this cluster in the store; 0 if there is none.",
                &[],
            ),
            registry.gauge(
                "tidemill_backup_restorable_timestamp_seconds",
                "Unix time of the newest state that can be restored from the store; 0 if there is none.",
                &[],
            ),
        ];
        let (mut expectation, mut read_ms) =
            (Expectation { archiving_ms: i64::MAX, since_ms: i64::MAX, read_ms: 0 }, 0);
        Task::start_for("backup-monitor", self, move |coordinator| {
            let now_ms = coordinator.local.clock.wall().ms();
            let is_due = || {
                coordinator.monitor.is_outdated.swap(false, Ordering::Relaxed)
                    || now_ms.abs_diff(read_ms) >= REFRESH_MS as u64
            };
            if coordinator.view.candidate().is_none() && is_due() {
                (read_ms, expectation.since_ms) = (now_ms, expectation.since_ms.min(now_ms));
                coordinator.refresh(&mut expectation, now_ms);
                let found = coordinator.monitor.recoverability();
                for (gauge, ms) in gauges.iter().zip([found.last_backup_ms, found.restorable_ms]) {
                    gauge.set(ms.unwrap_or(0) / 1000);
                }
            }
            Next::After(POLL_INTERVAL)
        })
    }

    fn refresh(&self, expectation: &mut Expectation, now_ms: i64) {
        let archives_log = self.view.settings().archives_log();
        expectation.archiving_ms = if archives_log { expectation.archiving_ms.min(now_ms) } else { i64::MAX };
        let read = self.local.open_store().and_then(|store| {
            let stored = StoreContents::read(&store, self.view.cluster_id())?;
            // Another upgraded cluster may have backups with the same log ID.
            let is_own = stored.has_base() && self.lineage().id == self.view.cluster_id();
            if is_own { Ok(stored) } else { self.check_owner(&store).map(|()| stored) }
        });
        let problem = match &read {
            Ok(stored) => {
                expectation.read_ms = now_ms;
                let (last_backup, restorable_ms) = (stored.newest(), stored.restorable_ms());
                *locked(&self.monitor.recoverability) =
                    Recoverability { last_backup, last_backup_ms: stored.newest_ms, restorable_ms };
                self.backup_problem(stored, expectation, now_ms)
            }
            Err(error @ BackupError::Unusable(_)) => Some(error.to_string()),
            Err(_) if now_ms - expectation.read_ms < LATE_MS => return,
            Err(error) => Some(format!("cannot read the backups: {error}")),
        };
        // Otherwise only commands use the store, and they report its errors themselves.
        let is_automatic =
            archives_log || self.view.settings().seconds(OnlineSetting::BackupIntervalSeconds).is_some();
        self.view.problems().set(Problem::Backups, problem.filter(|_| is_automatic));
        let restorable_ms = self.monitor.recoverability().restorable_ms;
        let is_late = now_ms - restorable_ms.unwrap_or(0).max(expectation.archiving_ms) > LATE_MS;
        let problem = (archives_log && is_late).then(|| match restorable_ms {
            Some(ms) => format!(
                "the log archive has stalled, so nothing after {} can be restored; see `tidemill sinks` on each broker",
                time_text(ms)
            ),
            None => "nothing can be restored, because there is no backup; run `tidemill backup create`".to_owned(),
        });
        self.view.problems().set(Problem::LogArchive, problem);
    }

    fn backup_problem(
        &self,
        stored: &StoreContents,
        expectation: &Expectation,
        now_ms: i64,
    ) -> Option<String> {
        let interval_ms =
            i64::from(self.view.settings().seconds(OnlineSetting::BackupIntervalSeconds)?) * 1000;
        let failure = locked(&self.monitor.failure).clone().filter(|(ms, _)| Some(*ms) > stored.newest_ms);
        let due_ms = stored.newest_ms.map_or(0, |ms| ms + interval_ms).max(expectation.since_ms);
        // A backup may take longer than the interval.
        let is_late = now_ms - due_ms.max(stored.newest_ended_ms().unwrap_or(0)) > LATE_MS;
        match failure {
            Some((_, reason)) if now_ms >= due_ms => Some(format!("a scheduled backup has failed: {reason}")),
            _ if is_late && !stored.is_creating => Some(format!(
                "the backup that was due at {} is missing; see the log of the leader of partition 1",
                time_text(due_ms)
            )),
            _ => None,
        }
    }
}
