//! The addresses that a started broker reports.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use tidemill_gateway::RestAddress;

use crate::config::Config;

/// The addresses of a broker that has started, as a client on the same machine reaches them.
#[derive(Clone, Debug)]
pub struct Endpoints {
    /// The gRPC API.
    pub grpc: SocketAddr,
    /// The console, the admin routes and the REST API.
    pub http: SocketAddr,
    /// The REST API's own address, if it has one.
    pub rest: Option<SocketAddr>,
    /// The default address of the REST API, if another program is using it.
    pub unavailable_rest: Option<SocketAddr>,
    /// Whether they use TLS.
    pub has_tls: bool,
    /// The start of the addresses of webhooks, if the broker receives them.
    pub webhook_url: Option<String>,
}

impl Endpoints {
    pub(super) fn new(config: &Config, rest: Option<SocketAddr>, webhook_url: Option<String>) -> Self {
        let local = |address: SocketAddr| match address.ip() {
            IpAddr::V4(ip) if ip.is_unspecified() => SocketAddr::from((Ipv4Addr::LOCALHOST, address.port())),
            IpAddr::V6(ip) if ip.is_unspecified() => SocketAddr::from((Ipv6Addr::LOCALHOST, address.port())),
            _ => address,
        };
        let has_tls = config.security.tls.is_some();
        Self {
            grpc: local(config.grpc_addr),
            http: local(config.http_addr),
            rest: rest.map(local),
            unavailable_rest: match config.rest_addr {
                RestAddress::IfFree(address) if rest.is_none() => Some(address),
                _ => None,
            },
            has_tls,
            webhook_url,
        }
    }

    /// The URL of one of these addresses.
    pub fn url(&self, address: SocketAddr) -> String {
        format!("{}://{address}", if self.has_tls { "https" } else { "http" })
    }
}
