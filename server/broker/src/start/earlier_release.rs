//! Keeps a broker away from a cluster that runs below [`Level::OLDEST`], and closes its data directory to earlier releases.

use std::collections::BTreeSet;
use std::net::ToSocketAddrs;

use tidemill_cluster::members_file;
use tidemill_core::background;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::level::Level;
use tidemill_directory::DataDirectory;
use tidemill_net::inquiry::accepts_earlier_release;

use crate::config::{Config, PeerTlsFiles};

/// Fails if a remembered broker or a contact point runs this cluster below the lowest level.
pub(super) fn check_peers(config: &Config, directory: &DataDirectory, cluster_id: u64) -> Result<(), Fatal> {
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
            addresses.any(|it| accepts_earlier_release(it, tls.as_ref(), node, cluster_id)).then_some(peer)
        })
    };
    // They run at once, because each host that is down takes the whole timeout.
    let probes = peers.into_iter().map(probe).collect::<Result<Vec<_>, _>>();
    let probes = probes.map_err(|error| Fatal::new(ExitCode::Machine, error))?;
    let earlier =
        Vec::from_iter(probes.into_iter().filter_map(|it| it.join().expect("a panic ends the process")));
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
    let is_member = directory.has_peers() && !identity.is_candidate();
    if is_member {
        check_peers(config, directory, identity.cluster_id)?;
    }
    // Gossip would spread a higher level to peers that did not respond, so a member keeps its level until it has seen them all.
    let level = if is_member { identity.level } else { Level::OLDEST };
    directory.raise_level(level).map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
    tracing::info!("upgrading the data of release {}, which can no longer open it", identity.level);
    Ok(())
}
