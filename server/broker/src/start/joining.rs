//! Requests the cluster's settings and a node ID from the contact points, before a new data directory is created.

use std::io::ErrorKind;
use std::net::{TcpListener, ToSocketAddrs};
use std::sync::Arc;
use std::time::Duration;

use tidemill_cluster::ClusterView;
use tidemill_cluster::admission::{Admission, AdmissionResponse, NodeIdRequest, inquiry};
use tidemill_cluster::bootstrap::CANDIDATE_GRACE_NS;
use tidemill_core::background::Backoff;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::BrokerId;
use tidemill_core::signal::StopSignals;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_directory::{DataDirectory, DirectorySettings, has_identity};
use tidemill_net::PeerTls;
use tidemill_net::inquiry::inquire;

use super::advertised_address::resolve_peer;
use super::errors::{interrupted, no_peer_port, no_thread};
use super::supervisor::{Supervisor, restart};
use crate::config::{ClusterConfig, Config, PeerTlsFiles};

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(50);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(1);

/// Why no contact point has admitted this broker.
pub(super) struct NotAdmitted {
    reason: String,
    /// Whether a broker has responded.
    has_cluster: bool,
}

/// Sends one inquiry to each contact point, until one admits this broker.
pub(super) fn request_admission(
    cluster: &ClusterConfig,
    tls: Option<&PeerTls>,
    needs_node_id: bool,
) -> Result<Admission, NotAdmitted> {
    let (mut cluster, mut has_cluster) = (cluster.clone(), false);
    if needs_node_id {
        resolve_peer(&mut cluster, std::iter::empty())
            .map_err(|it| NotAdmitted { reason: it.reason, has_cluster })?;
    }
    let (peer_address, defaults_to_first) =
        (&cluster.advertised_peer_addr, cluster.requested.cluster_size.is_some());
    let inquiry = inquiry(needs_node_id.then_some(NodeIdRequest { peer_address, defaults_to_first }));
    let mut reasons = Vec::new();
    for contact in cluster.other_contact_points() {
        let mut reason = "the name cannot be resolved".to_owned();
        for address in contact.to_socket_addrs().into_iter().flatten() {
            let response = inquire(address, tls, &inquiry);
            match response.and_then(|body| Ok(serde_json::from_slice::<AdmissionResponse>(&body)?)) {
                Ok(Ok(admission)) => return Ok(admission),
                Ok(Err(later)) => (reason, has_cluster) = (later, true),
                Err(error)
                    if error.kind() == ErrorKind::UnexpectedEof
                        || error.kind() == ErrorKind::InvalidData && tls.is_none() =>
                {
                    reason = "it has closed the connection; check that both use TLS or neither does, and that it runs \
                              release 0.5 or later".to_owned();
                }
                Err(error) => reason = error.to_string(),
            }
        }
        reasons.push(format!("{contact}: {reason}"));
    }
    Err(NotAdmitted { reason: reasons.join("; "), has_cluster })
}

/// Checks the given settings against those of the cluster.
pub(super) fn accept(config: &Config, admission: Admission) -> Result<DirectorySettings, Fatal> {
    let given = config.cluster.requested.clone();
    let differs = |flag: &str, given: Option<String>, actual: String| match given.filter(|it| *it != actual) {
        Some(given) => Err(Fatal::new(
            ExitCode::Configuration,
            format!("--{flag} is '{given}', but the cluster at --contact-points was created with '{actual}'"),
        )),
        None => Ok(()),
    };
    let Admission { node_id, cluster_name, cluster_size, partitions, replication_factor, lineage, .. } =
        admission;
    differs("cluster-name", given.cluster_name.clone(), cluster_name.clone())?;
    for (flag, given, actual) in [
        ("cluster-size", given.cluster_size, cluster_size),
        ("partitions", given.partitions, partitions),
        ("replication-factor", given.replication_factor, replication_factor),
    ] {
        differs(flag, given.map(|it| it.to_string()), actual.to_string())?;
    }
    let node_id = given
        .node_id
        .or(node_id)
        .ok_or_else(|| Fatal::new(ExitCode::Configuration, "no node ID was assigned; set --node-id"))?;
    // The node ID belongs to the address, so the directory must not be created with a wrong one.
    let address = config.cluster.peer_addr;
    TcpListener::bind(address).map_err(|error| no_peer_port(address, error))?;
    config.cluster.peer_tls.iter().try_for_each(|files| files.check(node_id))?;
    tracing::info!(
        broker = node_id.get(),
        cluster_id = format_args!("{:016x}", lineage.id),
        "joining a running cluster"
    );
    Ok(DirectorySettings {
        partitions: Some(partitions),
        node_id: Some(node_id),
        cluster_size: Some(cluster_size),
        replication_factor: Some(replication_factor),
        cluster_name: Some(cluster_name),
        joins: true,
        ..given
    })
}

/// Waits for admission if the data directory is new and the flags do not describe the cluster. Returns `None` if the
/// flags apply as they are.
pub(super) fn join_if_new(
    config: &Config,
    signals: &StopSignals,
    supervisor: &Supervisor,
) -> Result<Option<DirectorySettings>, Fatal> {
    let (cluster, requested) = (&config.cluster, &config.cluster.requested);
    let has_settings = requested.cluster_size.and(requested.partitions).is_some();
    let is_described = match requested.joins {
        true => has_settings && requested.node_id.is_some(),
        false => requested.cluster_size.is_some() || requested.accepts_peers,
    };
    if is_described || cluster.other_contact_points().next().is_none() || has_identity(&config.data_dir) {
        return Ok(None);
    }
    let (tls, clock) = (cluster.peer_tls.as_ref().map(PeerTlsFiles::read).transpose()?, Clock::system());
    let (start_ns, mut backoff) = (clock.monotonic_ns(), Backoff::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX));
    // Releases up to 0.3 accepted the other command lines, and started broker 0 with them.
    let (mut must_join, mut logged) =
        (requested.joins && !has_settings || requested.node_id > Some(BrokerId::FIRST), String::new());
    supervisor.status("waiting for a broker at --contact-points");
    loop {
        let NotAdmitted { reason, has_cluster } =
            match request_admission(cluster, tls.as_ref(), requested.node_id.is_none()) {
                Ok(admission) => return accept(config, admission).map(Some),
                Err(refusal) => refusal,
            };
        must_join |= has_cluster;
        let elapsed_ns = clock.monotonic_ns() - start_ns;
        if !must_join && elapsed_ns >= CANDIDATE_GRACE_NS {
            let outcome =
                if requested.joins { "uses the node ID 0" } else { "starts alone; --join makes it wait" };
            tracing::warn!("no contact point has responded, so this broker {outcome} ({reason})");
            return Ok(None);
        }
        if reason != logged && elapsed_ns >= RETRY_PAUSE_MAX.as_nanos() as u64 {
            tracing::warn!("waiting to join a cluster: {reason}");
            logged = reason;
        }
        if signals.wait_for(backoff.next_delay()).is_some() {
            return Err(interrupted());
        }
    }
}

/// Gives a candidate without `--replication-factor` the factor of the cluster at its contact points. With the default, it
/// would not recognize a cluster that has another one.
pub(super) fn adopt_factor(
    config: &Config,
    directory: &Arc<DataDirectory>,
    view: &Arc<ClusterView>,
) -> Result<Option<Task>, Fatal> {
    if !directory.identity().is_candidate() || config.cluster.requested.replication_factor.is_some() {
        return Ok(None);
    }
    let (cluster, directory, view) = (config.cluster.clone(), Arc::clone(directory), Arc::clone(view));
    let tls = cluster.peer_tls.as_ref().map(PeerTlsFiles::read).transpose()?;
    let task = Task::start("adopt-factor", move || {
        if view.candidate().is_none() {
            return Next::Done;
        }
        let own = directory.identity();
        let differs = |it: &Admission| {
            (&it.cluster_name, it.cluster_size, it.partitions)
                == (&own.cluster_name, own.cluster_size, own.partitions)
                && it.replication_factor != own.replication_factor
        };
        if let Some(Admission { replication_factor, .. }) =
            request_admission(&cluster, tls.as_ref(), false).ok().filter(differs)
            && view.candidate().is_some()
            && directory.update(|it| it.replication_factor = replication_factor).is_ok()
        {
            restart(&format!("the cluster has the replication factor {replication_factor}"));
        }
        Next::After(RETRY_PAUSE_MAX)
    });
    task.map(Some).map_err(|error| no_thread("adopt-factor", &error))
}
