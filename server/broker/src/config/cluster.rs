//! The settings of a broker's membership in a cluster.

use std::net::SocketAddr;

use tidemill_core::address::Address;
use tidemill_core::ids::BrokerId;
use tidemill_directory::DirectorySettings;
use tidemill_net::gossip::{CONTACT_COUNT_MAX, TEXT_BYTES_MAX};
use tidemill_record::limits::ZONE_NAME_BYTES_MAX;
use tidemill_record::value::is_zone_name;

use super::peer_tls::PeerTlsFiles;
use super::{Config, ConfigError, Settings, listen_address, out_of_range};

/// With a shorter election timeout, a pause of the machine looks like a failure.
const ELECTION_TIMEOUT_MS_MIN: u64 = 50;
const ELECTION_TIMEOUT_MS_MAX: u64 = 60_000;

/// A broker's membership in a cluster. Values that are fixed at the first start are `None` if they were not given, and are
/// then read from the data directory.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// This broker's ID, starting at 0.
    pub node_id: Option<BrokerId>,
    /// The number of initial members.
    pub cluster_size: Option<u32>,
    /// The number of replicas of each partition.
    pub replication_factor: Option<u32>,
    /// The cluster's name.
    pub cluster_name: Option<String>,
    /// Whether the broker joins an existing cluster.
    pub joins: bool,
    /// Whether a single broker opens its peer port.
    pub accepts_peers: bool,
    /// This broker's zone.
    pub zone: Option<String>,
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

impl Config {
    /// The settings that the data directory must have.
    pub(crate) fn directory_settings(&self) -> DirectorySettings {
        let cluster = &self.cluster;
        DirectorySettings {
            partitions: self.settings.partitions,
            node_id: cluster.node_id,
            cluster_size: cluster.cluster_size,
            replication_factor: cluster.replication_factor,
            cluster_name: cluster.cluster_name.clone(),
            joins: cluster.joins,
            accepts_peers: cluster.accepts_peers,
            promoted: false,
        }
    }
}

impl ClusterConfig {
    /// Whether the settings ask for a peer port. The data directory can also require one.
    pub fn has_peers(&self) -> bool {
        self.joins || self.accepts_peers || self.cluster_size.is_some_and(|count| count > 1)
    }

    /// The contact points, except for this broker's own addresses.
    pub(crate) fn other_contact_points(&self) -> impl Iterator<Item = &String> {
        self.contact_points
            .iter()
            .filter(|it| **it != self.advertised_peer_addr && **it != self.peer_addr.to_string())
    }

    pub(super) fn resolve(settings: &Settings, grpc_addr: SocketAddr) -> Result<Self, ConfigError> {
        let peer_addr = listen_address("peer-addr", &settings.peer_addr())?;
        let advertised_peer = settings.advertised_peer_addr.clone();
        let advertised_grpc = settings.advertised_grpc_addr.clone();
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
        let zone = settings.zone.clone();
        if let Some(zone) = zone.as_ref().filter(|zone| !is_zone_name(zone)) {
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
        Ok(Self {
            node_id: settings.node_id.map(BrokerId),
            cluster_size: settings.cluster_size,
            replication_factor: settings.replication_factor,
            cluster_name: name,
            joins: settings.join(),
            accepts_peers: settings.accept_peers(),
            zone,
            peer_addr,
            advertised_peer_addr: match advertised_peer {
                Some(text) => address("advertised-peer-addr", &text)?,
                None => peer_addr.to_string(),
            },
            advertised_grpc_addr: match advertised_grpc {
                Some(text) => address("advertised-grpc-addr", &text)?,
                None => grpc_addr.to_string(),
            },
            contact_points: contacts?,
            peer_tls: PeerTlsFiles::resolve(settings)?,
            election_timeout_ms,
            heartbeat_ms,
        })
    }
}
