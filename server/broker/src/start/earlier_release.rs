//! Keeps a broker away from a cluster that runs below [`Level::OLDEST`], and raises a data directory from such a level.

use std::collections::BTreeSet;
use std::net::ToSocketAddrs;

use tidemill_cluster::members_file;
use tidemill_core::background;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::level::Level;
use tidemill_directory::DataDirectory;
use tidemill_net::inquiry::accepts_level;

use crate::config::{Config, PeerTlsFiles};

/// The remembered brokers and contact points that run this cluster with at most this level.
fn peers_up_to(
    config: &Config,
    directory: &DataDirectory,
    cluster_id: u64,
    level: Level,
) -> Result<Vec<String>, Fatal> {
    let (node, tls) = (
        directory.identity().node_id.node(),
        config.cluster.peer_tls.as_ref().map(PeerTlsFiles::read).transpose()?,
    );
    let remembered = members_file::load(directory.path())
        .into_iter()
        .filter(|it| it.node != node)
        .map(|it| it.peer_address);
    let peers = BTreeSet::from_iter(remembered.chain(config.cluster.other_contact_points().cloned()));
    let probe = |peer: String| {
        let tls = tls.clone();
        background::spawn("probe", move || {
            let mut addresses = peer.to_socket_addrs().into_iter().flatten();
            addresses.any(|it| accepts_level(it, tls.as_ref(), node, cluster_id, level)).then_some(peer)
        })
    };
    // They run at once, because each host that is down takes the whole timeout.
    let probes = peers.into_iter().map(probe).collect::<Result<Vec<_>, _>>();
    let probes = probes.map_err(|error| Fatal::new(ExitCode::Machine, error))?;
    Ok(probes.into_iter().filter_map(|it| it.join().expect("a panic ends the process")).collect())
}

/// Fails if a peer runs this cluster below the lowest level.
pub(super) fn check_peers(config: &Config, directory: &DataDirectory, cluster_id: u64) -> Result<(), Fatal> {
    let earlier = peers_up_to(config, directory, cluster_id, Level::RETIRED)?;
    if earlier.is_empty() {
        return Ok(());
    }
    let (peers, oldest) = (earlier.join(", "), Level::OLDEST);
    let reason = format!(
        "these brokers still use the formats of a release before {oldest}: {peers}; stop all brokers before you start this \
         release, or first upgrade the cluster to {oldest} and run `tidemill cluster upgrade --finish`"
    );
    Err(Fatal::new(ExitCode::DataDirectory, reason))
}

/// Call this before anything is written in the current formats. After a refusal, the earlier release can still open the
/// directory.
pub(super) fn leave_behind(config: &Config, directory: &mut DataDirectory) -> Result<(), Fatal> {
    let identity = directory.identity().clone();
    if identity.level >= Level::OLDEST {
        return Ok(());
    }
    let cluster_id = identity.cluster_id;
    let level = if identity.is_candidate() {
        Level::OLDEST
    } else if directory.has_peers() && !peers_up_to(config, directory, cluster_id, Level::OLDEST)?.is_empty()
    {
        check_peers(config, directory, cluster_id)?;
        // The cluster has moved on without this directory.
        Level::OLDEST
    } else {
        // The handshake then refuses an earlier release that was unreachable.
        Level::LATEST
    };
    directory.raise_level(level).map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
    tracing::info!(
        "upgraded the data of release {}; releases before {level} can no longer open it",
        identity.level
    );
    Ok(())
}
