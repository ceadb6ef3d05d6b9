//! Lets a broker with an empty data directory join a cluster that was restored, or that grew from a single broker.
//!
//! An empty directory gets the cluster id that follows from the cluster's name, but such a cluster has an id of its
//! own. The broker learns it from the first contact with that cluster (`net/src/discovery.rs`), which may come at any
//! time after the start. It then stops, adopts the id, and starts again in the same process.
//!
//! Invariant: a directory that holds a record never changes its cluster. So a broker of the original cluster stays out
//! of the restored one.

use std::sync::Arc;
use std::time::Duration;

use tidemill_cluster::cluster_id_of;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::signal::StopSignals;

use super::Survivor;
use super::data_directory::DataDirectory;
use super::machine::Machine;
use super::running::Running;
use super::supervisor::Supervisor;
use crate::config::Config;

/// Time between two checks. A cluster with the broker's own id gets at least this long to respond.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// A new single broker waits two seconds for a response from its contact points.
const PROBE_INTERVAL: Duration = Duration::from_millis(10);
const PROBE_COUNT: u32 = 200;

fn unusable(reason: String) -> Fatal {
    Fatal::new(ExitCode::DataDirectory, reason)
}

/// A single broker with a new directory may be the founder of a cluster that has grown, and have lost its disk. Before it
/// serves clients, it therefore connects to its contact points, and joins their cluster if they have one. Returns the
/// directory to start with.
///
/// # Errors
/// The broker cannot start.
pub(super) fn rejoin_grown_cluster(
    config: &Config,
    directory: Arc<DataDirectory>,
    machine: &Arc<Machine>,
) -> Result<Arc<DataDirectory>, Fatal> {
    let (identity, cluster) = (directory.identity(), &config.cluster);
    let is_new_founder = directory.is_new() && identity.cluster_size == 1 && !identity.joined;
    let has_contacts = cluster.contact_points.iter().any(|contact| *contact != cluster.advertised_peer_addr);
    if !(is_new_founder && has_contacts && directory.has_peers()) {
        return Ok(directory);
    }
    let (running, _inside) = Running::start_inside(config, &directory, machine)?;
    // Brokers that wait to join have the id that follows from the name.
    let found = (0..PROBE_COUNT).find_map(|_| {
        std::thread::sleep(PROBE_INTERVAL);
        running.other_cluster_id().filter(|id| *id != cluster_id_of(&identity.cluster_name))
    });
    running.stop()?;
    match found {
        Some(cluster_id) => adopt(&directory, cluster_id),
        None => Ok(directory),
    }
}

/// Whether the directory has never taken part in a cluster. Call it before the broker starts.
pub(super) fn is_undecided(directory: &Arc<DataDirectory>) -> bool {
    let identity = directory.identity();
    let knows_catalog = directory.placement().change() > 0 || !directory.topics().is_empty();
    if (identity.cluster_size == 1 && !identity.joined) || identity.is_restored() || knows_catalog {
        return false;
    }
    // The start reports a disk that cannot be read.
    Survivor::of(Arc::clone(directory)).and_then(|stopped| stopped.has_term()) == Ok(false)
}

/// Waits until the broker has found its cluster. Returns the id of a restored one, and `None` when the broker has the
/// right id or is asked to stop.
pub(super) fn wait_for_cluster(
    running: &Running,
    signals: &StopSignals,
    supervisor: &Supervisor,
) -> Option<u64> {
    let view = running.view();
    loop {
        let other_cluster_id = running.other_cluster_id();
        if signals.wait_for(POLL_INTERVAL).is_some() {
            return None;
        }
        let has_peer = view.peers().iter().any(|peer| peer.member.state.is_reachable());
        if has_peer && !view.live_leaders().is_empty() {
            return None;
        }
        if other_cluster_id.is_some() {
            return other_cluster_id;
        }
        supervisor.keep_alive();
    }
}

/// Moves the directory of a stopped broker to the restored cluster `cluster_id`, unless it holds records. Returns the
/// directory to start with.
///
/// # Errors
/// The disk fails.
pub(super) fn adopt(directory: &Arc<DataDirectory>, cluster_id: u64) -> Result<Arc<DataDirectory>, Fatal> {
    let survey =
        Survivor::of(Arc::clone(directory)).and_then(|stopped| stopped.survey()).map_err(unusable)?;
    // A partition with a single replica accepts commands without any other broker.
    let used =
        survey.replicas.iter().find(|replica| replica.written_ms.is_some() || !replica.damage.is_empty());
    if let Some(replica) = used {
        tracing::error!(
            partition = replica.partition,
            "the other brokers belong to a restored cluster, but this partition already has records of its own; to join \
             them, restart this broker with an empty data directory and do not send it requests until it has joined"
        );
        return Ok(Arc::clone(directory));
    }
    let directory = Arc::new(directory.reset_for(cluster_id).map_err(|error| unusable(error.to_string()))?);
    let stopped = Survivor::of(Arc::clone(&directory)).map_err(unusable)?;
    // The partitions exist already, so these replicas must never bootstrap them.
    directory
        .hosted()
        .into_iter()
        .try_for_each(|partition| stopped.order_rejoin(partition))
        .map_err(unusable)?;
    tracing::info!(
        cluster_id = format_args!("{cluster_id:#x}"),
        "joining a cluster that was restored from a backup or grew from a single broker"
    );
    Ok(directory)
}
