//! The settings of a broker's membership in a cluster.

use std::net::SocketAddr;

use tidemill_core::address::Address;
use tidemill_core::ids::BrokerId;
use tidemill_directory::DirectorySettings;
use tidemill_net::gossip::{CONTACT_COUNT_MAX, TEXT_BYTES_MAX};
use tidemill_record::limits::ZONE_NAME_BYTES_MAX;
use tidemill_record::value::is_zone_name;

use super::peer_tls::PeerTlsFiles;
use super::{ConfigError, Settings, listen_address, out_of_range};

/// With a shorter election timeout, a pause of the machine looks like a failure.
const ELECTION_TIMEOUT_MS_MIN: u64 = 50;
const ELECTION_TIMEOUT_MS_MAX: u64 = 60_000;

/// A broker's membership in a cluster.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// The settings that the data directory must have. Those that were not given are read from it.
    pub requested: DirectorySettings,
    /// Where other brokers connect.
    pub peer_addr: SocketAddr,
    /// How other brokers reach it, `host:port`.
    pub advertised_peer_addr: String,
    /// How clients reach this broker, `host:port`.
    pub advertised_grpc_addr: String,
    /// The peer addresses through which it discovers the cluster.
    pub contact_points: Vec<String>,
    /// TLS between brokers.
    pub peer_tls: Option<PeerTlsFiles>,
    /// The election timeout, which is randomized between half of this value and all of it.
    pub election_timeout_ms: u64,
    /// The heartbeat interval.
    pub heartbeat_ms: u64,
}

/// Validates an address to which other machines connect.
fn address(setting: &'static str, text: &str) -> Result<String, ConfigError> {
    let address = text.parse().and_then(Address::reachable).map(|address| address.to_string());
    address
        .ok()
        .filter(|address| address.len() <= TEXT_BYTES_MAX)
        .ok_or_else(|| out_of_range(setting, text, "an address that others can connect to, like host:26502"))
}

impl ClusterConfig {
    /// Whether the settings ask for a peer port. The data directory can also require one.
    pub fn has_peers(&self) -> bool {
        let requested = &self.requested;
        requested.joins || requested.accepts_peers || requested.cluster_size.is_some_and(|count| count > 1)
    }

    /// The contact points, except for this broker's own addresses.
    pub(crate) fn other_contact_points(&self) -> impl Iterator<Item = &String> {
        self.contact_points
            .iter()
            .filter(|it| **it != self.advertised_peer_addr && **it != self.peer_addr.to_string())
    }

    pub(super) fn resolve(settings: &Settings, grpc_addr: SocketAddr) -> Result<Self, ConfigError> {
        let peer_addr = listen_address("peer-addr", &settings.peer_addr())?;
        let contacts = settings.contact_points.clone().unwrap_or_default();
        if contacts.len() > CONTACT_COUNT_MAX {
            let range = format!("at most {CONTACT_COUNT_MAX} addresses");
            return Err(out_of_range("contact-points", contacts.len(), range));
        }
        let contacts: Result<Vec<String>, ConfigError> =
            contacts.iter().map(|contact| address("contact-points", contact.trim())).collect();
        let name = settings.cluster_name.clone();
        if name.as_ref().is_some_and(|name| name.is_empty() || name.len() > TEXT_BYTES_MAX) {
            return Err(out_of_range("cluster-name", name.unwrap_or_default(), "1 to 255 bytes"));
        }
        if let Some(zone) = settings.zone.as_ref().filter(|zone| !is_zone_name(zone)) {
            return Err(out_of_range(
                "zone",
                zone,
                format!("1 to {ZONE_NAME_BYTES_MAX} letters, digits, '.', '_' and '-'"),
            ));
        }
        let election_timeout_ms = settings.election_timeout_ms();
        if !(ELECTION_TIMEOUT_MS_MIN..=ELECTION_TIMEOUT_MS_MAX).contains(&election_timeout_ms) {
            let range = format!("between {ELECTION_TIMEOUT_MS_MIN} and {ELECTION_TIMEOUT_MS_MAX}");
            return Err(out_of_range("election-timeout-ms", election_timeout_ms, range));
        }
        let heartbeat_ms =
            settings.heartbeat_ms.unwrap_or(settings.heartbeat_ms().min(election_timeout_ms / 4));
        if !(1..=election_timeout_ms / 4).contains(&heartbeat_ms) {
            let range =
                format!("between 1 and {}: a quarter of the election timeout", election_timeout_ms / 4);
            return Err(out_of_range("heartbeat-ms", heartbeat_ms, range));
        }
        let has_peer_port =
            settings.join() || settings.accept_peers() || settings.cluster_size.is_some_and(|it| it > 1);
        if settings.await_bootstrap() && !has_peer_port {
            return Err(out_of_range(
                "await-bootstrap",
                true,
                "combined with --cluster-size, --join or --accept-peers",
            ));
        }
        Ok(Self {
            requested: DirectorySettings {
                partitions: settings.partitions,
                node_id: settings.node_id.map(BrokerId),
                cluster_size: settings.cluster_size,
                replication_factor: settings.replication_factor,
                cluster_name: name,
                joins: settings.join(),
                accepts_peers: settings.accept_peers(),
                promoted: false,
            },
            peer_addr,
            advertised_peer_addr: match &settings.advertised_peer_addr {
                Some(text) => address("advertised-peer-addr", text)?,
                None => peer_addr.to_string(),
            },
            advertised_grpc_addr: match &settings.advertised_grpc_addr {
                Some(text) => address("advertised-grpc-addr", text)?,
                None => grpc_addr.to_string(),
            },
            contact_points: contacts?,
            peer_tls: PeerTlsFiles::resolve(settings)?,
            election_timeout_ms,
            heartbeat_ms,
        })
    }
}
