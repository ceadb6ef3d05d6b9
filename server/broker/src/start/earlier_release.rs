//! Keeps a broker away from a cluster that runs below [`Level::OLDEST`], and raises a data directory to that level.

use std::collections::BTreeSet;
use std::net::ToSocketAddrs;

use tidemill_cluster::members_file;
use tidemill_core::background;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::level::Level;
use tidemill_directory::DataDirectory;
use tidemill_net::inquiry::accepts_earlier_release;

use super::clustering::name_id;
use crate::config::{Config, PeerTlsFiles};

/// The remembered brokers and contact points that run below the lowest level.
fn running_peers(config: &Config, directory: &DataDirectory) -> Result<Vec<String>, Fatal> {
    let (identity, tls) =
        (directory.identity(), config.cluster.peer_tls.as_ref().map(PeerTlsFiles::read).transpose()?);
    let (node, name_id) =
        (identity.node_id.node(), if identity.is_candidate() { name_id(identity) } else { 0 });
    let remembered = members_file::load(directory.path())
        .into_iter()
        .filter(|it| it.node != node)
        .map(|it| it.peer_address);
    let peers = BTreeSet::from_iter(remembered.chain(config.cluster.other_contact_points().cloned()));
    let probe = |peer: String| {
        let (tls, cluster_id) = (tls.clone(), identity.cluster_id);
        background::spawn("probe", move || {
            let mut addresses = peer.to_socket_addrs().into_iter().flatten();
            addresses
                .any(|it| accepts_earlier_release(it, tls.as_ref(), node, cluster_id, name_id))
                .then_some(peer)
        })
    };
    // They run at once, because each host that is down takes the whole timeout.
    let probes = peers.into_iter().map(probe).collect::<Result<Vec<_>, _>>();
    let probes = probes.map_err(|error| Fatal::new(ExitCode::Machine, error))?;
    Ok(probes.into_iter().filter_map(|it| it.join().expect("a panic ends the process")).collect())
}

/// Call this before anything is written in the current formats. After a refusal, the earlier release can still open the
/// directory.
pub(super) fn leave_behind(config: &Config, directory: &DataDirectory) -> Result<(), Fatal> {
    let (identity, oldest) = (directory.identity(), Level::OLDEST);
    if directory.has_peers() && (identity.level < oldest || identity.is_candidate()) {
        let peers = running_peers(config, directory)?.join(", ");
        if !peers.is_empty() {
            let reason = format!(
                "these brokers still use the formats of a release before {oldest}: {peers}; stop all brokers before you start \
                 this release, or first upgrade the cluster to {oldest} and run `tidemill cluster upgrade --finish`"
            );
            return Err(Fatal::new(ExitCode::DataDirectory, reason));
        }
    }
    if identity.level < oldest {
        directory
            .update(|it| it.level = oldest)
            .map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
        tracing::info!(
            "upgraded the data of release {}; releases before {oldest} can no longer open it",
            identity.level
        );
    }
    Ok(())
}
