//! The work of a standby broker: it updates its mirror, validates promotions, and carries out the accepted one.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_backup::standby::{Layout, Mirror, Promotion, RecoveryPoint, Status, Updater};
use tidemill_backup::{BackupError, Location, Progress, RestorePoint, Store, StoreContents, time_text};
use tidemill_core::background::Backoff;
use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_shard::disk_space::free_bytes;

use crate::{Restore, StoreSettings, require_empty};

/// The pause between two updates of a mirror that is up to date.
const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
/// The longest pause after a failure.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(8);
/// How often the broker checks that it could be promoted, so that wrong settings are noticed before a disaster.
const CHECK_INTERVAL_NS: u64 = 30_000_000_000;

/// The store that a standby follows, and the settings that its broker will have after the promotion.
#[derive(Clone, Debug)]
#[allow(missing_docs, reason = "the other fields are the flags with these names")]
pub struct StandbySettings {
    /// The primary's backup store.
    pub source: StoreSettings,
    /// The backup store that the broker uses after the promotion.
    pub own_store: Option<StoreSettings>,
    /// Why the broker cannot be one of several.
    pub cluster_refusal: Option<String>,
    pub data_dir: PathBuf,
    pub node_id: BrokerId,
    pub cluster_size: Option<u32>,
    pub partitions: Option<u32>,
    pub replication_factor: Option<u32>,
    pub cluster_name: Option<String>,
    pub document_store: Option<Location>,
}

/// A broker that waits for its promotion.
pub struct Standby {
    settings: StandbySettings,
    mirror: Arc<Mirror>,
    clock: Clock,
    progress: Progress,
    /// Why the last check or restore failed.
    failure: Mutex<Option<String>>,
    /// The brokers of the last successful periodic check.
    required_brokers: Mutex<Vec<BrokerId>>,
    /// The latest time, in epoch ms, to which its own store can restore an earlier promotion from the same source.
    promoted_ms: Mutex<Option<i64>>,
}

impl Standby {
    /// A standby that has no tasks yet.
    pub fn new(settings: StandbySettings, mirror: Arc<Mirror>, clock: Clock) -> Self {
        Self {
            settings,
            mirror,
            clock,
            progress: Progress::default(),
            failure: Mutex::default(),
            required_brokers: Mutex::default(),
            promoted_ms: Mutex::default(),
        }
    }

    /// The broker's node ID.
    pub fn node_id(&self) -> BrokerId {
        self.settings.node_id
    }

    /// Its recovery points and problems.
    pub fn status(&self) -> Status {
        let mut status = self.mirror.status(self.node_id(), self.clock.wall().ms());
        status.restored_bytes = self.progress.read_bytes.load(Ordering::Relaxed);
        status.problems.extend(locked(&self.failure).clone());
        status.required_brokers = locked(&self.required_brokers).clone();
        let promoted_ms = *locked(&self.promoted_ms);
        // After a drill, the running primary soon overtakes the promoted copy.
        if let Some(time_ms) =
            promoted_ms.filter(|ms| status.latest().is_none_or(|point| point.time_ms < *ms))
        {
            status.problems.push(format!(
                "this standby was already promoted, and its --backup-store has the newer state of {}; unless other \
                 brokers of that cluster are intact, run `tidemill backup restore` instead of another promotion",
                time_text(time_ms)
            ));
        }
        status
    }

    /// Starts the task that searches the broker's own backup store for an earlier promotion, whose disks were lost.
    ///
    /// # Errors
    /// Its thread cannot be started.
    pub fn watch_own_store(self: &Arc<Self>) -> io::Result<()> {
        let Some(settings) = self.settings.own_store.clone() else { return Ok(()) };
        let source = Some(self.settings.source.location.to_string());
        let read = move || -> Result<Option<i64>, BackupError> {
            let store = settings.open()?;
            let promoted =
                tidemill_backup::clusters(&store)?.into_iter().filter(|(it, _)| it.standby_of == source);
            let times = promoted
                .map(|(it, _)| StoreContents::read(&store, it.log_id).map(|stored| stored.restorable_ms()));
            Ok(times.collect::<Result<Vec<_>, _>>()?.into_iter().flatten().max())
        };
        Task::start_for("standby-store", self, move |standby| {
            if let Ok(time_ms) = read() {
                *locked(&standby.promoted_ms) = time_ms;
            }
            Next::After(Duration::from_nanos(CHECK_INTERVAL_NS))
        })
    }

    fn set_failure(&self, failure: Option<String>) {
        *locked(&self.failure) = failure;
    }

    /// Starts the task that updates the mirror until a promotion is accepted.
    ///
    /// # Errors
    /// Its thread cannot be started.
    pub fn start_following(self: Arc<Self>) -> io::Result<Task> {
        let mut updater = Updater::new(Arc::clone(&self.mirror));
        let (mut source, mut check_ns, mut logged) = (None, 0, Vec::new());
        let mut backoff = Backoff::new(UPDATE_INTERVAL, RETRY_PAUSE_MAX);
        Task::start("standby-follow", move || {
            if self.mirror.promotion().is_some() {
                return Next::Done;
            }
            let opened = source.take().map_or_else(|| self.settings.source.open(), Ok);
            let updated = opened.inspect_err(|error| updater.report_failure(error)).and_then(|store| {
                updater.update(
                    source.insert(store),
                    self.clock.wall().ms(),
                    free_bytes(&self.settings.data_dir),
                )
            });
            if updated.is_ok() {
                backoff.reset();
            }
            let pause = match updated {
                Ok(true) => Duration::ZERO,
                Ok(false) => UPDATE_INTERVAL,
                Err(BackupError::Cancelled) => return Next::Done,
                Err(_) => backoff.next_delay(),
            };
            let status = self.status();
            let is_due = self.clock.monotonic_ns() >= check_ns || !status.problems.is_empty();
            if let Some(point) = status.latest().filter(|_| is_due) {
                check_ns = self.clock.monotonic_ns() + CHECK_INTERVAL_NS;
                let keep = |layout: Layout| {
                    *locked(&self.required_brokers) = layout.brokers;
                };
                let failure = self.check(point).map(keep).err();
                if self.mirror.promotion().is_none() {
                    self.set_failure(failure.map(|reason| format!("a promotion would fail: {reason}")));
                }
            }
            for problem in status.problems.iter().filter(|problem| !logged.contains(*problem)) {
                tracing::warn!("standby: {problem}");
            }
            if status.problems.is_empty() && !logged.is_empty() {
                tracing::info!("the standby has no more problems");
            }
            logged = status.problems;
            Next::After(pause)
        })
    }

    fn restore_of(&self, point: RecoveryPoint, copy: Option<u32>) -> Restore {
        let cluster = &self.settings;
        Restore {
            once: None,
            is_isolated: false,
            replaces_original: true,
            store: self.settings.source.clone(),
            wanted: point.wanted(),
            copy,
            data_dir: self.settings.data_dir.clone(),
            node_id: self.node_id(),
            cluster_size: cluster.cluster_size,
            replication_factor: cluster.replication_factor,
            cluster_name: cluster.cluster_name.clone(),
            document_store: self.settings.document_store.clone(),
        }
    }

    /// Finds a point in the source store. A broker needs this if its mirror is corrupt, or was created after other
    /// brokers had accepted the promotion.
    fn find_in_source(&self, point: RecoveryPoint) -> Result<(Arc<Store>, RestorePoint), BackupError> {
        let store = self.settings.source.open()?;
        let restore_point = RestorePoint::find(&store, point.wanted())?;
        if restore_point.metadata.began_ms != point.backup_ms {
            let message =
                format!("backup {} in {store} is a different backup with the same ID", point.backup);
            return Err(BackupError::Unusable(message));
        }
        Ok((store, restore_point))
    }

    /// Checks the settings against a state, and adds the catalog's changes to it.
    fn prepare(
        &self,
        restore: &Restore,
        store: &Store,
        restore_point: &mut RestorePoint,
    ) -> Result<Layout, BackupError> {
        let layout = restore.prepare(store, restore_point, &Progress::default())?;
        let stored = restore_point.metadata.partition_count;
        if let Some(given) = self.settings.partitions.filter(|given| *given != stored) {
            let message = format!("--partitions is {given}, but the primary was created with {stored}");
            return Err(BackupError::Setting(message));
        }
        if !layout.brokers.contains(&restore.node_id) {
            return Err(BackupError::Setting(format!(
                "--node-id is {}, but the cluster has the brokers {:?}",
                restore.node_id, layout.brokers
            )));
        }
        let refusal = self.settings.cluster_refusal.clone().filter(|_| layout.brokers.len() > 1);
        refusal.map(BackupError::Setting).map_or(Ok(layout), Err)
    }

    /// The cluster that a promotion to this point would create.
    pub fn check(&self, point: RecoveryPoint) -> Result<Layout, BackupError> {
        if self.mirror.promotion().is_none() {
            require_empty(&self.settings.data_dir)?;
        }
        let restore = self.restore_of(point, None);
        match self.mirror.restore_point(point) {
            Ok(mut restore_point) => self.prepare(&restore, self.mirror.store(), &mut restore_point),
            Err(error) => {
                let (store, mut restore_point) = self
                    .find_in_source(point)
                    .map_err(|reason| BackupError::Unusable(format!("{error}; {reason}")))?;
                self.prepare(&restore, &store, &mut restore_point)
            }
        }
    }

    /// Accepts a promotion if this broker can carry it out.
    pub fn accept(&self, promotion: &Promotion) -> Result<(), BackupError> {
        if let Some(accepted) = self.mirror.promotion() {
            return accepted.require_same(promotion);
        }
        require_layout(promotion, &self.check(promotion.point)?)?;
        self.set_failure(None);
        self.mirror.accept(promotion)
    }

    /// Starts the task that writes the data directory for the accepted promotion. Other brokers may depend on it, so it
    /// never gives up.
    ///
    /// # Errors
    /// Its thread cannot be started.
    pub fn start_restore(self: Arc<Self>) -> io::Result<Task> {
        let promotion = self.mirror.promotion().expect("a promotion was accepted");
        let point = promotion.point;
        tracing::info!(
            backup = point.backup.get(),
            "promoting the standby to the state of {}",
            time_text(point.time_ms)
        );
        Task::start("standby-restore", move || {
            let Err(reason) = self.restore(&promotion) else { return Next::Done };
            tracing::error!("the promotion failed: {reason}; retrying");
            self.set_failure(Some(format!("the promotion failed and is being retried: {reason}")));
            Next::After(RETRY_PAUSE_MAX)
        })
    }

    fn restore(&self, promotion: &Promotion) -> Result<(), String> {
        let (point, source) = (promotion.point, &self.settings.source.location);
        let restore = self.restore_of(point, Some(promotion.copy));
        let run = |store: &Store, mut restore_point: RestorePoint| {
            require_layout(promotion, &self.prepare(&restore, store, &mut restore_point)?)?;
            self.progress.read_bytes.store(0, Ordering::Relaxed);
            restore.write_directory(store, restore_point, Some(source.to_string()), &self.progress).map(drop)
        };
        let restore_point = self.mirror.restore_point(point);
        let Err(reason) = restore_point.and_then(|restore_point| run(self.mirror.store(), restore_point))
        else {
            return Ok(());
        };
        tracing::warn!("cannot restore from the mirror: {reason}; trying {source}");
        let result = self.find_in_source(point).and_then(|(store, restore_point)| run(&store, restore_point));
        let reason = reason.to_string();
        result.map_err(|error| error.to_string()).map_err(|second| {
            if second == reason { reason } else { format!("{reason}; from the store: {second}") }
        })
    }
}

fn require_layout(promotion: &Promotion, own: &Layout) -> Result<(), BackupError> {
    if *own == promotion.layout {
        return Ok(());
    }
    let message =
        format!("this broker's settings ({own}) differ from those of the promotion ({})", promotion.layout);
    Err(BackupError::Setting(message))
}
