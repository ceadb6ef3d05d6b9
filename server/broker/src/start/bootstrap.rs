//! The checks of a broker before it bootstraps a cluster or a partition.

use std::hash::{BuildHasher, RandomState};
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use tidemill_cluster::bootstrap::CANDIDATE_LISTEN_NS;
use tidemill_cluster::{ClusterView, cluster_id_of};
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::time::Clock;
use tidemill_core::{background, signal};
use tidemill_directory::{DataDirectory, has_identity};
use tidemill_shard::reconciler::{Bootstrap, conflict_message};

use crate::config::Config;

/// A backup store that does not respond within this time does not keep a new cluster from starting.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A random number. The standard library takes the keys of each hasher from the operating system.
pub(super) fn random() -> u64 {
    RandomState::new().hash_one(std::process::id())
}

/// Why no cluster may be bootstrapped: the backup store shows that one existed, whose disks may have been lost.
fn refusal(config: &Config) -> Option<String> {
    let settings = config.backup.clone()?;
    let (location, (sender, receiver)) = (settings.location.clone(), sync_channel(1));
    let read =
        move || sender.send(settings.open().and_then(|store| tidemill_backup::clusters(&store))).is_ok();
    background::spawn("backup-owner", read).ok()?;
    let clusters = receiver.recv_timeout(STORE_TIMEOUT).ok()?.ok()?;
    let (cluster_id, backup) =
        clusters.into_iter().map(|(it, backup)| (it.id, backup)).max_by_key(|it| it.1)?;
    Some(format!(
        "the backup store {location} belongs to cluster {cluster_id:016x} (backup {backup}), so no new cluster is bootstrapped; \
         bring back that cluster's data directory, run `tidemill backup restore`, or choose another --backup-store"
    ))
}

/// Keeps a standalone broker that has lost its disk from starting empty. Call it before the directory is created.
pub(super) fn check_new_standalone(config: &Config) -> Result<(), Fatal> {
    let is_new = !config.cluster.has_peers() && !has_identity(&config.data_dir);
    match is_new.then(|| refusal(config)).flatten() {
        Some(reason) => {
            Err(Fatal::new(ExitCode::DataDirectory, format!("the data directory is empty, but {reason}")))
        }
        None => Ok(()),
    }
}

/// Refuses more `--partitions` than the broker can hold, before a new data directory records them.
pub(super) fn check_capacity(config: &Config) -> Result<(), Fatal> {
    let requested = &config.cluster.requested;
    let Some(partitions) = requested.partitions.filter(|_| !has_identity(&config.data_dir)) else {
        return Ok(());
    };
    let brokers = requested.cluster_size.unwrap_or(1).max(1);
    let factor = requested.replication_factor.unwrap_or(1);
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
        refusal: (identity.is_candidate() && !identity.joined).then(|| refusal(config)).flatten(),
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
