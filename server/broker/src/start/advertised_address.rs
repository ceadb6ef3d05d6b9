//! What others are told to connect to, where this broker listens at all addresses (0.0.0.0 or [::]): one of them, found
//! by the way that leads from this machine to others.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};

use tidemill_cluster::members_file;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_directory::DataDirectory;

use crate::config::{ClusterConfig, Config};

/// Addresses of documentation, which no machine has: the way there is the one to the world.
const WORLD: [IpAddr; 2] =
    [IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1))];

/// The configuration with addresses that others can use.
///
/// # Errors
/// Nothing shows at which address other brokers reach this one.
pub(super) fn settle(config: &Config, directory: &DataDirectory) -> Result<Config, Fatal> {
    let mut config = config.clone();
    if directory.has_peers() {
        let known = members_file::load(directory.path()).into_iter().map(|member| member.peer_address);
        settle_peer(&mut config.cluster, known)?;
    }
    settle_grpc(&mut config.cluster);
    Ok(config)
}

/// For other brokers: as this machine reaches the contact points, or the brokers that it `known` in an earlier life.
pub(super) fn settle_peer(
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

/// For clients, who may be anywhere: as this machine reaches the world, else as other brokers do. Without either the
/// address stays: clients have found the broker without it.
fn settle_grpc(cluster: &mut ClusterConfig) {
    let Some(all) = unspecified(&cluster.advertised_grpc_addr) else { return };
    let to_world = WORLD.into_iter().filter_map(|ip| source_of(SocketAddr::new(ip, all.port())));
    let peer = cluster.advertised_peer_addr.parse::<SocketAddr>().ok().map(|address| address.ip());
    if let Some(ip) = to_world.chain(peer).find(|ip| is_heard(all.ip(), *ip) && !ip.is_loopback()) {
        cluster.advertised_grpc_addr = SocketAddr::new(ip, all.port()).to_string();
    }
}

/// The address that stands for all.
fn unspecified(text: &str) -> Option<SocketAddr> {
    text.parse().ok().filter(|address: &SocketAddr| address.ip().is_unspecified())
}

/// Whether a socket that is bound to `all` addresses takes connections to this one: [::] takes those to 0.0.0.0 too.
fn is_heard(all: IpAddr, ip: IpAddr) -> bool {
    !ip.is_unspecified() && (all.is_ipv6() || ip.is_ipv4())
}

/// This machine's address on the way to the first of these that shows one. Its own name often stands for loopback, so
/// that counts only where all of them are on this machine.
fn own_ip(all: IpAddr, others: impl Iterator<Item = String>) -> Option<IpAddr> {
    let (mut loopback, mut are_all_here) = (None, true);
    for other in others {
        let addresses = other.to_socket_addrs().into_iter().flatten();
        let sources = addresses.filter(|address| !address.ip().is_unspecified()).filter_map(source_of);
        let sources: Vec<IpAddr> = sources.filter(|ip| is_heard(all, *ip)).collect();
        if let Some(ip) = sources.iter().find(|ip| !ip.is_loopback()) {
            return Some(*ip);
        }
        are_all_here &= !sources.is_empty();
        loopback = loopback.or(sources.first().copied());
    }
    loopback.filter(|_| are_all_here)
}

/// The address from which this machine would send there. Connecting a UDP socket sends nothing.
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
    fn brokers_that_listen_everywhere_tell_the_address_on_the_way_to_others() {
        let told = |peer, contacts: &[&str], known: &[&str]| {
            let mut cluster = cluster(peer, contacts);
            let known = known.iter().map(|text| (*text).to_owned());
            settle_peer(&mut cluster, known).map(|()| cluster.advertised_peer_addr)
        };
        assert_eq!(told("0.0.0.0:7", &["127.0.0.1:8"], &[]).unwrap(), "127.0.0.1:7");
        assert_eq!(told("0.0.0.0:7", &[], &["127.0.0.1:8"]).unwrap(), "127.0.0.1:7", "after a restart");
        assert_eq!(told("10.0.0.1:7", &[], &[]).unwrap(), "10.0.0.1:7", "as it is bound");
        // One contact point is unknown, another one is known, by an address that shows nothing.
        for contacts in [&[][..], &["0.0.0.0:8"], &["127.0.0.1:8", "0.0.0.0:8"]] {
            let error = told("0.0.0.0:7", contacts, &[]).unwrap_err();
            assert!(error.reason.contains("--advertised-peer-addr"), "{}", error.reason);
        }
    }

    #[test]
    fn clients_are_told_no_address_of_this_machine_alone() {
        let mut cluster = cluster("10.0.0.1:7", &[]);
        cluster.advertised_grpc_addr = "0.0.0.0:26500".into();
        settle_grpc(&mut cluster);
        let told: SocketAddr = cluster.advertised_grpc_addr.parse().unwrap();
        assert!(!told.ip().is_unspecified() && !told.ip().is_loopback() && told.port() == 26_500, "{told}");
    }
}
