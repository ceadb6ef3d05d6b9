//! Chooses the addresses to advertise if the broker listens on a wildcard address (`0.0.0.0` or `[::]`). It uses the
//! source address of the route to other hosts.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};

use tidemill_cluster::members_file;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_directory::DataDirectory;

use crate::config::{ClusterConfig, Config};

/// Addresses that are reserved for documentation. No host has them, so they select the default route.
const ROUTE_PROBES: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// Returns the configuration with advertised addresses that other hosts can use.
///
/// # Errors
/// The address at which other brokers can reach this one cannot be determined.
pub(super) fn resolve(config: &Config, directory: &DataDirectory) -> Result<Config, Fatal> {
    let mut config = config.clone();
    if directory.has_peers() {
        let known = members_file::load(directory.path()).into_iter().map(|member| member.peer_address);
        resolve_peer(&mut config.cluster, known)?;
    }
    resolve_grpc(&mut config.cluster);
    Ok(config)
}

/// Chooses the peer address from the route to the contact points, or to the brokers that are `known` from earlier runs.
pub(super) fn resolve_peer(
    cluster: &mut ClusterConfig,
    known: impl Iterator<Item = String>,
) -> Result<(), Fatal> {
    let Some(all) = unspecified(&cluster.advertised_peer_addr) else { return Ok(()) };
    let ip = own_ip(all.ip(), cluster.contact_points.iter().cloned().chain(known)).ok_or_else(|| {
        let reason = format!(
            "other brokers cannot connect to {all}, and this machine's address cannot be derived from --contact-points; \
             set --advertised-peer-addr"
        );
        Fatal::new(ExitCode::Configuration, reason)
    })?;
    cluster.advertised_peer_addr = SocketAddr::new(ip, all.port()).to_string();
    tracing::info!(address = %cluster.advertised_peer_addr, "advertising this peer address to the other brokers");
    Ok(())
}

/// Chooses the address for clients from the default route, or else uses the IP of the peer address. Without either, the
/// wildcard remains, which is harmless because clients have already found the broker.
fn resolve_grpc(cluster: &mut ClusterConfig) {
    let Some(all) = unspecified(&cluster.advertised_grpc_addr) else { return };
    let sources = ROUTE_PROBES.into_iter().filter_map(|ip| source_of(SocketAddr::new(ip, all.port())));
    let peer = cluster.advertised_peer_addr.parse::<SocketAddr>().ok().map(|address| address.ip());
    if let Some(ip) = sources.chain(peer).find(|ip| is_covered_by(all.ip(), *ip) && !ip.is_loopback()) {
        cluster.advertised_grpc_addr = SocketAddr::new(ip, all.port()).to_string();
    }
}

/// Parses a wildcard address; `None` for anything else.
fn unspecified(text: &str) -> Option<SocketAddr> {
    text.parse().ok().filter(|address: &SocketAddr| address.ip().is_unspecified())
}

/// Whether a socket that is bound to the wildcard `all` accepts connections to `ip`. `[::]` accepts IPv4 as well.
fn is_covered_by(all: IpAddr, ip: IpAddr) -> bool {
    !ip.is_unspecified() && (all.is_ipv6() || ip.is_ipv4())
}

/// The source address of the route to the first of `others` that has one. A machine's own name often resolves to
/// loopback, so a loopback address is used only if all of `others` are local.
fn own_ip(all: IpAddr, others: impl Iterator<Item = String>) -> Option<IpAddr> {
    let (mut loopback, mut are_all_local) = (None, true);
    for other in others {
        let addresses = other.to_socket_addrs().into_iter().flatten();
        let sources = addresses.filter(|address| !address.ip().is_unspecified()).filter_map(source_of);
        let sources: Vec<IpAddr> = sources.filter(|ip| is_covered_by(all, *ip)).collect();
        if let Some(ip) = sources.iter().find(|ip| !ip.is_loopback()) {
            return Some(*ip);
        }
        are_all_local &= !sources.is_empty();
        loopback = loopback.or(sources.first().copied());
    }
    loopback.filter(|_| are_all_local)
}

/// The source address of the route to `to`. Connecting a UDP socket sends no packets.
fn source_of(to: SocketAddr) -> Option<IpAddr> {
    let any = if to.is_ipv4() { IpAddr::V4(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(to).ok()?;
    socket.local_addr().ok().map(|address| address.ip()).filter(|ip| !ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings;

    fn cluster(peer: &str, contacts: &[&str]) -> ClusterConfig {
        let contact_points = Some(contacts.iter().map(|contact| (*contact).to_owned()).collect());
        let peer_addr = Some(peer.parse().unwrap());
        Settings { peer_addr, contact_points, ..Settings::default() }.resolve().unwrap().cluster
    }

    #[test]
    fn a_wildcard_peer_address_is_replaced_with_the_source_address_of_the_route() {
        let advertised = |peer, contacts: &[&str], known: &[&str]| {
            let mut cluster = cluster(peer, contacts);
            let known = known.iter().map(|text| (*text).to_owned());
            resolve_peer(&mut cluster, known).map(|()| cluster.advertised_peer_addr)
        };
        assert_eq!(advertised("0.0.0.0:7", &["127.0.0.1:8"], &[]).unwrap(), "127.0.0.1:7");
        assert_eq!(advertised("0.0.0.0:7", &[], &["127.0.0.1:8"]).unwrap(), "127.0.0.1:7", "after a restart");
        assert_eq!(advertised("10.0.0.1:7", &[], &[]).unwrap(), "10.0.0.1:7", "a specific address is kept");
        // There is no contact point, or one of them has an address that yields no route.
        for contacts in [&[][..], &["0.0.0.0:8"], &["127.0.0.1:8", "0.0.0.0:8"]] {
            let error = advertised("0.0.0.0:7", contacts, &[]).unwrap_err();
            assert!(error.reason.contains("--advertised-peer-addr"), "{}", error.reason);
        }
    }

    #[test]
    fn clients_never_get_a_wildcard_or_loopback_address() {
        let mut cluster = cluster("10.0.0.1:7", &[]);
        cluster.advertised_grpc_addr = "0.0.0.0:26500".into();
        resolve_grpc(&mut cluster);
        let addr: SocketAddr = cluster.advertised_grpc_addr.parse().unwrap();
        assert!(!addr.ip().is_unspecified() && !addr.ip().is_loopback() && addr.port() == 26_500, "{addr}");
    }
}
