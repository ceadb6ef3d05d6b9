//! Reports whether the cluster is recoverable. Every broker reads that from the backup store itself, so the result is
//! the state that a restore would find, regardless of which broker wrote it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::Serialize;
use tidemill_backup::{BackupError, BackupId, DivergenceCheck, Findings, Scrubber, StoreContents, time_text};
use tidemill_cluster::Problem;
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::{Counter, Registry};
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Now;

use super::Coordinator;
use super::other_writers::OtherWriters;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time between two reads of the store.
const REFRESH_NS: u64 = 15_000_000_000;
/// The time until the read that confirms a suspected gap.
const CONFIRMATION_NS: u64 = 1_000_000_000;
/// A backup or the archived log may be this late before it is a problem.
const LATE_MS: i64 = 60_000;
const REPAIR_ADVICE: &str =
    "a new backup starts automatically; check that no lifecycle rule or other program changes the store";

/// The contents of the store at the last successful read. Times are epoch milliseconds.
#[derive(Clone, Copy, Debug, Default, Serialize, serde::Deserialize, utoipa::ToSchema)]
pub struct Recoverability {
    /// The newest complete backup of this cluster; `None` if it has lost an object.
    pub last_backup: Option<BackupId>,
    /// When it was taken.
    pub last_backup_ms: Option<i64>,
    /// The time of the newest state that can be restored.
    pub restorable_ms: Option<i64>,
    /// The broker has just started, and has not compared the store with the cluster yet.
    #[serde(default)]
    pub is_unchecked: bool,
    /// The store has lost the backups of this cluster.
    #[serde(default)]
    pub is_lost: bool,
}

/// The state of the backups as this broker knows it.
pub(super) struct Monitor {
    recoverability: Mutex<Recoverability>,
    /// When and why the last backup of this broker failed.
    failure: Mutex<Option<(i64, String)>>,
    /// The newest readable backup, if the store needs a repair.
    corrupt_backup: Mutex<Option<Option<BackupId>>>,
    /// Describes the store if it has lost the cluster's backups.
    pub(super) loss: Mutex<Option<String>>,
    failure_count: Option<Counter>,
    is_outdated: AtomicBool,
    is_unchecked: AtomicBool,
}

impl Monitor {
    /// Only a broker with a backup store passes a registry.
    pub(super) fn new(registry: Option<&Registry>) -> Self {
        let help = "Backups that this broker has coordinated and that have failed.";
        Self {
            recoverability: Mutex::default(),
            failure: Mutex::default(),
            corrupt_backup: Mutex::default(),
            loss: Mutex::default(),
            failure_count: registry.map(|it| it.counter("tidemill_backup_failures_total", help, &[])),
            is_outdated: AtomicBool::new(true),
            is_unchecked: AtomicBool::new(true),
        }
    }

    pub fn recoverability(&self) -> Recoverability {
        let is_unchecked = self.is_unchecked.load(Ordering::Acquire);
        let found = *locked(&self.recoverability);
        Recoverability { is_unchecked, is_lost: self.is_store_lost(), ..found }
    }

    pub(super) fn newest_ms(&self) -> Option<i64> {
        self.recoverability().last_backup_ms
    }

    pub(super) fn newest(&self) -> Option<BackupId> {
        self.recoverability().last_backup
    }

    /// If objects are missing or corrupt: the newest readable backup at the time of that finding.
    pub(super) fn corrupt_backup(&self) -> Option<Option<BackupId>> {
        *locked(&self.corrupt_backup)
    }

    pub(super) fn is_store_lost(&self) -> bool {
        locked(&self.loss).is_some()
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

/// The state of the task that reads the store.
#[derive(Default)]
struct Watch {
    /// Since when the log has been archived, as far as this broker has seen, epoch ms.
    archiving_ms: i64,
    /// When this broker first read the store, epoch ms. Nothing can be late before that.
    since_ms: i64,
    /// When it last read the store successfully, monotonic ns.
    read_ns: Option<u64>,
    /// When the next read is due, monotonic ns.
    refresh_ns: u64,
    /// The earliest time at which the content of objects is verified again, monotonic ns.
    scrub_ns: u64,
    /// The newest backup at the last read.
    newest: Option<BackupId>,
    /// Whether the catalog was confirmed at the last read, and whether it said that the cluster has used the store.
    catalog: (bool, bool),
    scrubber: Scrubber,
    other_writers: OtherWriters,
    divergence: DivergenceCheck,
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
        let mut watch = Watch { archiving_ms: i64::MAX, since_ms: i64::MAX, ..Watch::default() };
        Task::start_for("backup-monitor", self, move |coordinator| {
            let now = coordinator.local.clock.now();
            let catalog = (coordinator.view.catalog().is_confirmed(), coordinator.has_used_store());
            let is_due = || {
                coordinator.monitor.is_outdated.swap(false, Ordering::Relaxed)
                    || now.monotonic_ns >= watch.refresh_ns
                    || catalog != watch.catalog
            };
            if coordinator.view.candidate().is_none() && is_due() {
                (watch.refresh_ns, watch.since_ms) =
                    (now.monotonic_ns + REFRESH_NS, watch.since_ms.min(now.wall.ms()));
                watch.catalog = catalog;
                coordinator.refresh(&mut watch, now);
                // Without the catalog, a lost store looks like a new one.
                coordinator.monitor.is_unchecked.fetch_and(!catalog.0, Ordering::Release);
                let found = coordinator.monitor.recoverability();
                for (gauge, ms) in gauges.iter().zip([found.last_backup_ms, found.restorable_ms]) {
                    gauge.set(ms.unwrap_or(0) / 1000);
                }
            }
            Next::After(POLL_INTERVAL)
        })
    }

    /// Reads the store, and runs a round of the scrubber. Also returns the problem with another cluster, if there is one.
    fn read_store(
        &self,
        watch: &mut Watch,
        now_ns: u64,
    ) -> Result<(StoreContents, Findings, Option<String>), BackupError> {
        let store = self.local.open_store()?;
        let stored = StoreContents::read(&store, self.view.cluster_id())?;
        // Another upgraded cluster may have backups with the same log ID.
        if !stored.has_base() || self.lineage().id != self.view.cluster_id() {
            self.check_owner(&store)?;
        }
        if stored.has_base() {
            *locked(&self.monitor.loss) = None;
            if watch.catalog.0 {
                self.note_store_used();
            }
        } else {
            self.check_not_lost(&store)?;
        }
        let leads = self.view.own_term(PartitionId::CATALOG).is_some();
        let is_alone = leads && self.view.map().members(PartitionId::CATALOG).len() == 1;
        let journal = (self.local.journals)(PartitionId::CATALOG);
        if watch.divergence.has_foreign_write(&stored, journal.as_ref(), is_alone) {
            watch.other_writers.note_copy(now_ns);
        }
        let advice = "restore them with `tidemill backup restore --to TIME`, or give them up with `tidemill backup create`";
        let other_writer = match watch.other_writers.observe(stored.other_writers(&store)?, now_ns) {
            None => stored.fork(&store)?.map(|fork| format!("{fork}; {advice}")),
            writer => writer,
        };
        if self.activity_of_original(&store, &stored)?.is_some_and(|(has_continued, _)| has_continued) {
            return Err(BackupError::Unusable(format!(
                "this restored cluster makes no backups, because its original has written to {store} since the restore; give it \
                 another --backup-store, or stop the original and run `tidemill cluster replace-original`"
            )));
        }
        let is_new = std::mem::replace(&mut watch.newest, stored.newest()) != stored.newest();
        let reads_content = leads && stored.has_base() && (is_new || now_ns >= watch.scrub_ns);
        if reads_content || !stored.has_base() {
            watch.scrub_ns = now_ns + REFRESH_NS;
        }
        let findings = watch.scrubber.run_round(&store, &stored, reads_content)?;
        if findings.needs_confirmation {
            watch.refresh_ns = watch.refresh_ns.min(now_ns + CONFIRMATION_NS);
        }
        Ok((stored, findings, other_writer))
    }

    fn refresh(&self, watch: &mut Watch, now: Now) {
        let (archives_log, now_ms) = (self.view.settings().current().backup_log, now.wall.ms());
        watch.archiving_ms = if archives_log { watch.archiving_ms.min(now_ms) } else { i64::MAX };
        let (problem, gap) = match self.read_store(watch, now.monotonic_ns) {
            Ok((stored, Findings { backup: fault, log: gap, .. }, other_writer)) => {
                watch.read_ns = Some(now.monotonic_ns);
                let gap = gap.filter(|_| archives_log);
                *locked(&self.monitor.corrupt_backup) =
                    (fault.is_some() || gap.is_some()).then(|| stored.newest());
                // No state can be complete up to a time that has not come yet.
                let restorable_ms =
                    stored.restorable_ms().filter(|ms| *ms <= self.local.clock.wall().ms() + LATE_MS);
                let found = Recoverability {
                    last_backup: stored.newest(),
                    last_backup_ms: stored.newest_ms,
                    restorable_ms,
                    ..Recoverability::default()
                };
                *locked(&self.monitor.recoverability) =
                    if fault.is_none() { found } else { Recoverability::default() };
                let fault = fault.map(|fault| format!("{fault}; {REPAIR_ADVICE}"));
                let problems = [fault, other_writer, self.backup_problem(&stored, watch, now_ms)];
                let problems: Vec<String> = problems.into_iter().flatten().collect();
                ((!problems.is_empty()).then(|| problems.join("; ")), gap)
            }
            Err(error) => {
                let is_unusable = matches!(error, BackupError::Unusable(_));
                let is_recent = |ns: u64| now.monotonic_ns - ns < LATE_MS as u64 * 1_000_000;
                if !is_unusable && watch.read_ns.is_some_and(is_recent) {
                    return;
                }
                let is_lost = self.monitor.is_store_lost();
                let known = if is_lost { Recoverability::default() } else { self.monitor.recoverability() };
                *locked(&self.monitor.recoverability) = Recoverability { restorable_ms: None, ..known };
                let text =
                    if is_unusable { error.to_string() } else { format!("cannot read the backups: {error}") };
                (Some(text), None)
            }
        };
        self.view.problems().set(Problem::Backups, problem);
        let found = self.monitor.recoverability();
        let is_late = now_ms - found.restorable_ms.unwrap_or(0).max(watch.archiving_ms) > LATE_MS;
        let late = (archives_log && is_late).then(|| match (found.restorable_ms, found.last_backup) {
            (Some(ms), _) => format!(
                "the log archive has stalled, so nothing after {} can be restored; see `tidemill sinks` on each broker",
                time_text(ms)
            ),
            (None, Some(_)) => "the latest restorable time is unknown; check the backup store and the clocks".to_owned(),
            (None, None) => {
                "nothing can be restored, because there is no usable backup; run `tidemill backup create`".to_owned()
            }
        });
        self.view
            .problems()
            .set(Problem::LogArchive, gap.map(|gap| format!("{gap}; {REPAIR_ADVICE}")).or(late));
    }

    fn backup_problem(&self, stored: &StoreContents, watch: &Watch, now_ms: i64) -> Option<String> {
        let interval_ms =
            i64::from(Some(self.view.settings().current().backup_interval_seconds).filter(|it| *it > 0)?)
                * 1000;
        // A time in the future comes from a clock error, and must not hide a problem.
        let is_past = |ms: &i64| *ms <= now_ms + LATE_MS;
        let newest_ms = stored.newest_ms.filter(is_past);
        let failure =
            locked(&self.monitor.failure).clone().filter(|(ms, _)| is_past(ms) && Some(*ms) > newest_ms);
        let due_ms = newest_ms.map_or(0, |ms| ms + interval_ms).max(watch.since_ms);
        // A backup may take longer than the interval.
        let is_late = now_ms - due_ms.max(stored.newest_ended_ms().filter(is_past).unwrap_or(0)) > LATE_MS;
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
