//! Settings of a broker's part in a cluster.

use std::net::SocketAddr;

use tidemill_core::address::{Address, PEER_PORT};
use tidemill_directory::Wanted;
use tidemill_net::gossip::{CONTACT_COUNT_MAX, TEXT_BYTES_MAX};
use tidemill_record::limits::ZONE_NAME_BYTES_MAX;
use tidemill_record::value::is_zone_name;

use super::peer_tls::PeerTlsFiles;
use super::{Config, ConfigError, Settings, listening};

/// Half of this must exceed the time of the most expensive command, about 250 ms, during which no heartbeat is sent.
const ELECTION_TIMEOUT_MS: u64 = 1_000;
const HEARTBEAT_MS: u64 = 50;
/// The shortest election timeout: below it a pause of the machine looks like a death.
const ELECTION_TIMEOUT_MS_MIN: u64 = 50;
const ELECTION_TIMEOUT_MS_MAX: u64 = 60_000;

/// A broker's part in a cluster. What is fixed at the first start is `None` where nothing was said: then the data
/// directory knows it.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    /// This broker's number, from 0.
    pub node_id: Option<u32>,
    /// How many brokers there are.
    pub cluster_size: Option<u32>,
    /// How many copies of each partition there are.
    pub replication_factor: Option<u32>,
    /// The cluster's name.
    pub cluster_name: Option<String>,
    /// It is to be added to a cluster that runs.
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
    /// Peer addresses to find the others by.
    pub contact_points: Vec<String>,
    /// TLS between brokers.
    pub peer_tls: Option<PeerTlsFiles>,
    /// Without a leader for half of it to all of it, by chance, a partition elects one.
    pub election_timeout_ms: u64,
    /// A leader shows itself so often.
    pub heartbeat_ms: u64,
}

fn out_of_range(setting: &'static str, value: impl ToString, range: impl ToString) -> ConfigError {
    ConfigError::OutOfRange { setting, value: value.to_string(), range: range.to_string() }
}

/// Whether a text is `host:port` with a host and a port that others can connect to.
fn address(setting: &'static str, text: &str) -> Result<String, ConfigError> {
    let address = text.parse().and_then(Address::reachable).map(|address| address.to_string());
    address
        .ok()
        .filter(|address| address.len() <= TEXT_BYTES_MAX)
        .ok_or_else(|| out_of_range(setting, text, "an address that others can connect to, like host:26502"))
}

impl Config {
    /// The settings that the data directory must have.
    pub(crate) fn directory_settings(&self) -> Wanted {
        let cluster = &self.cluster;
        Wanted {
            partitions: self.partitions,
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

    pub(super) fn resolve(
        flags: &Settings,
        file: &Settings,
        grpc_addr: SocketAddr,
    ) -> Result<Self, ConfigError> {
        let peer_addr = listening("peer-addr", [&flags.peer_addr, &file.peer_addr], PEER_PORT)?;
        let advertised_peer = flags.advertised_peer_addr.clone().or(file.advertised_peer_addr.clone());
        let advertised_grpc = flags.advertised_grpc_addr.clone().or(file.advertised_grpc_addr.clone());
        let contacts = flags.contact_points.clone().or(file.contact_points.clone()).unwrap_or_default();
        if contacts.len() > CONTACT_COUNT_MAX {
            let range = format!("at most {CONTACT_COUNT_MAX} addresses");
            return Err(out_of_range("contact-points", contacts.len(), range));
        }
        let contacts: Result<Vec<String>, ConfigError> =
            contacts.iter().map(|contact| address("contact-points", contact.trim())).collect();
        let name = flags.cluster_name.clone().or(file.cluster_name.clone());
        if name.as_ref().is_some_and(|name| name.is_empty() || name.len() > TEXT_BYTES_MAX) {
            return Err(out_of_range("cluster-name", name.unwrap_or_default(), "1 to 255 bytes"));
        }
        let zone = flags.zone.clone().or(file.zone.clone());
        if let Some(zone) = zone.as_ref().filter(|zone| !is_zone_name(zone)) {
            return Err(out_of_range(
                "zone",
                zone,
                format!("1 to {ZONE_NAME_BYTES_MAX} letters, digits, '.', '_' and '-'"),
            ));
        }
        let election_timeout_ms = flags.election_timeout_ms.or(file.election_timeout_ms);
        let election_timeout_ms = election_timeout_ms.unwrap_or(ELECTION_TIMEOUT_MS);
        if !(ELECTION_TIMEOUT_MS_MIN..=ELECTION_TIMEOUT_MS_MAX).contains(&election_timeout_ms) {
            let range = format!("between {ELECTION_TIMEOUT_MS_MIN} and {ELECTION_TIMEOUT_MS_MAX}");
            return Err(out_of_range("election-timeout-ms", election_timeout_ms, range));
        }
        let heartbeat_ms = flags.heartbeat_ms.or(file.heartbeat_ms);
        let heartbeat_ms = heartbeat_ms.unwrap_or(HEARTBEAT_MS.min(election_timeout_ms / 4));
        if !(1..=election_timeout_ms / 4).contains(&heartbeat_ms) {
            let range =
                format!("between 1 and {}: a quarter of the election timeout", election_timeout_ms / 4);
            return Err(out_of_range("heartbeat-ms", heartbeat_ms, range));
        }
        Ok(Self {
            node_id: flags.node_id.or(file.node_id),
            cluster_size: flags.cluster_size.or(file.cluster_size),
            replication_factor: flags.replication_factor.or(file.replication_factor),
            cluster_name: name,
            joins: flags.join.or(file.join).unwrap_or(false),
            accepts_peers: flags.accept_peers.or(file.accept_peers).unwrap_or(false),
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
            peer_tls: PeerTlsFiles::resolve(flags, file)?,
            election_timeout_ms,
            heartbeat_ms,
        })
    }
}
