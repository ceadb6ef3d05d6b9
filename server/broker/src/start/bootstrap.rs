//! The checks of a broker before it bootstraps a cluster or a partition.

use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_backup::Location;
use tidemill_cluster::bootstrap::CANDIDATE_LISTEN_NS;
use tidemill_cluster::{ClusterView, cluster_id_of};
use tidemill_core::background::locked;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::signal::{self, StopSignals};
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_directory::{DataDirectory, has_identity};
use tidemill_recovery::StoreSettings;
use tidemill_shard::reconciler::{Bootstrap, conflict_message};

use super::errors::{interrupted, no_thread};
use super::supervisor::Supervisor;
use crate::config::Config;

/// The time between two attempts to read the backup store.
const STORE_PAUSE: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A random number. The standard library takes the keys of each hasher from the operating system.
pub(super) fn random() -> u64 {
    RandomState::new().hash_one(std::process::id())
}

/// Why the backup store does not permit a new cluster.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct StoreRefusal {
    pub(super) reason: String,
    /// Whether the store shows that a cluster has existed, whose disks may have been lost.
    has_backups: bool,
}

fn read_store(settings: &StoreSettings) -> Option<StoreRefusal> {
    let location = &settings.location;
    let clusters = match location {
        // A store counts a missing directory as empty, but its volume may not be mounted.
        Location::Folder(path) if !path.is_dir() => {
            Err("the directory does not exist; mount or create it".to_owned())
        }
        _ => settings.open().and_then(|store| tidemill_backup::clusters(&store)).map_err(|it| it.to_string()),
    };
    let (reason, has_backups) = match clusters {
        Err(error) => {
            (format!("a new cluster needs a readable backup store, and {location} is not: {error}"), false)
        }
        Ok(clusters) => {
            let (lineage, backup) = clusters.into_iter().max_by_key(|it| it.1)?;
            let reason = format!(
                "the backup store {location} belongs to cluster {:016x} (backup {backup}), so no new cluster is bootstrapped; \
                 bring back that cluster's data directory, run `tidemill backup restore`, or choose another --backup-store",
                lineage.id
            );
            (reason, true)
        }
    };
    Some(StoreRefusal { reason, has_backups })
}

/// Reads the backup store in the background, until it permits a new cluster or this is dropped.
pub(super) struct StoreCheck(Arc<Mutex<Option<StoreRefusal>>>);

impl StoreCheck {
    pub(super) fn start(config: &Config) -> Result<Self, Fatal> {
        let Some(settings) = config.backup.clone() else { return Ok(Self(Arc::default())) };
        let reason = format!("the backup store {} has not responded yet", settings.location);
        let latest = Arc::new(Mutex::new(Some(StoreRefusal { reason, has_backups: false })));
        let started = Task::start_for("backup-owner", &latest, move |latest| {
            let refusal = read_store(&settings);
            let next = if refusal.is_some() { Next::After(STORE_PAUSE) } else { Next::Done };
            *locked(latest) = refusal;
            next
        });
        started.map(|()| Self(latest)).map_err(|error| no_thread("backup-owner", &error))
    }

    pub(super) fn refusal(&self) -> Option<StoreRefusal> {
        locked(&self.0).clone()
    }
}

/// Keeps a standalone broker that has lost its disk from starting empty. Call it before the directory is created.
pub(super) fn check_new_standalone(
    config: &Config,
    signals: &StopSignals,
    supervisor: &Supervisor,
) -> Result<(), Fatal> {
    if config.cluster.has_peers() || has_identity(&config.data_dir) {
        return Ok(());
    }
    if let (Some(_), Some(Location::Folder(path))) =
        (config.settings.development, &config.settings.backup_store)
    {
        // A failure shows when the store is read.
        let _ = std::fs::create_dir_all(path);
    }
    let (check, clock, mut logged) = (StoreCheck::start(config)?, Clock::system(), None);
    // The data directory may be mounted meanwhile.
    while let Some(refusal) = check.refusal().filter(|_| !has_identity(&config.data_dir)) {
        let message = format!("the data directory is empty, but {}", refusal.reason);
        if refusal.has_backups {
            return Err(Fatal::new(ExitCode::DataDirectory, message));
        }
        if logged.as_ref() != Some(&refusal) && clock.monotonic_ns() >= STORE_PAUSE.as_nanos() as u64 {
            tracing::warn!("waiting, because {message}");
            supervisor.status("waiting for the backup store");
            logged = Some(refusal);
        }
        if signals.wait_for(POLL_INTERVAL).is_some() {
            return Err(interrupted());
        }
    }
    Ok(())
}

/// Refuses more `--partitions` than the broker can hold, before a new data directory records them.
pub(super) fn check_capacity(config: &Config) -> Result<(), Fatal> {
    let requested = &config.cluster.requested;
    let Some(partitions) = requested.partitions.filter(|_| !has_identity(&config.data_dir)) else {
        return Ok(());
    };
    let brokers = requested.cluster_size.unwrap_or(1).max(1);
    let factor = requested.factor();
    let replica_count = (u64::from(partitions) * u64::from(factor.min(brokers))).div_ceil(brokers.into());
    let checked = config.host.resources().check(requested.node_id.unwrap_or(BrokerId(0)), replica_count);
    checked.map_err(|reason| {
        Fatal::new(ExitCode::Machine, format!("cannot use --partitions {partitions}: {reason}"))
    })
}

/// Examines a data directory before any replica is opened.
pub(super) fn examine(config: &Config, directory: &DataDirectory) -> Result<Bootstrap, Fatal> {
    let (identity, has_peers) = (directory.identity(), directory.has_peers());
    let record = identity.bootstrap.clone().unwrap_or_default();
    if let Some(cluster_id) = record.conflict {
        return Err(Fatal::new(ExitCode::DataDirectory, conflict_message(cluster_id)));
    }
    let has_files = |partition: &PartitionId| {
        let path = directory.partition_path(*partition);
        let is_filled =
            |name| std::fs::read_dir(path.join(name)).is_ok_and(|mut files| files.next().is_some());
        path.join("vote").exists() || is_filled("journal") || is_filled("snapshots")
    };
    let entries = std::fs::read_dir(directory.path().join("partitions")).into_iter().flatten().flatten();
    let partitions = entries.filter_map(|entry| PartitionId::new(entry.file_name().to_str()?.parse().ok()?));
    Ok(Bootstrap {
        awaits_order: config.settings.await_bootstrap(),
        record,
        is_unregistered: identity.bootstrap.is_none(),
        joined: identity.joined,
        restored: identity.restored,
        // This includes partitions that are missing from the stored topics.
        existing: partitions.filter(has_files).collect(),
        has_peers,
        default_id: cluster_id_of(&identity.cluster_name),
    })
}

/// A new single broker listens for an existing cluster first. Wait for that, so that open ports mean it can serve.
pub(super) fn wait_for_sole_member(directory: &DataDirectory, view: &ClusterView, clock: &Clock) {
    let identity = directory.identity();
    if !identity.is_candidate() || identity.cluster_size > 1 || identity.joined {
        return;
    }
    let deadline_ns = clock.monotonic_ns() + 2 * CANDIDATE_LISTEN_NS;
    let is_serving = || view.live_leaders().len() == view.map().partitions().count();
    while !is_serving() && clock.monotonic_ns() < deadline_ns && signal::received().is_none() {
        std::thread::sleep(POLL_INTERVAL);
    }
}
