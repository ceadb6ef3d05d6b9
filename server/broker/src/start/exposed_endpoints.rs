//! Finds endpoints that are exposed to the network without TLS or authentication. They are reported at startup, in
//! `/health`, and by `tidemill status`.

use std::net::SocketAddr;

use tidemill_gateway::RestAddress;

use crate::config::Config;

/// An endpoint that other hosts can reach, and the protection that it is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExposedEndpoint {
    pub(crate) endpoint: &'static str,
    pub(crate) address: SocketAddr,
    pub(crate) missing: &'static str,
}

impl std::fmt::Display for ExposedEndpoint {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { endpoint, address, missing } = self;
        write!(out, "{endpoint} at {address} is open to the network without {missing}")
    }
}

/// The exposed client endpoints.
fn for_clients(config: &Config) -> Vec<ExposedEndpoint> {
    let security = &config.security;
    let missing = match (security.is_open(), security.tls.is_some()) {
        (true, false) => Some("TLS or authentication"),
        (true, true) => Some("authentication"),
        (false, false) => Some("TLS, so passwords and tokens are sent in clear text"),
        (false, true) => None,
    };
    let rest = match config.rest_addr {
        RestAddress::Chosen(address) => Some(("REST", address)),
        RestAddress::IfFree(_) | RestAddress::Nowhere => None,
    };
    let clients = [("gRPC", config.grpc_addr), ("HTTP", config.http_addr)].into_iter().chain(rest);
    let clients = clients.filter_map(|(endpoint, address)| Some((endpoint, address, missing?)));
    // The metrics endpoint never requires authentication, regardless of the other settings.
    let metrics = config.metrics_addr.map(|address| ("the metrics endpoint", address, "authentication"));
    let all = clients.chain(metrics).filter(|(_, address, _)| !address.ip().is_loopback());
    all.map(|(endpoint, address, missing)| ExposedEndpoint { endpoint, address, missing }).collect()
}

/// All exposed addresses, including the peer port if the broker has one. Only TLS authenticates peers.
pub(crate) fn all(config: &Config, is_clustered: bool) -> Vec<ExposedEndpoint> {
    let address = config.cluster.peer_addr;
    let is_exposed = is_clustered && config.cluster.peer_tls.is_none() && !address.ip().is_loopback();
    let peers = ExposedEndpoint { endpoint: "the peer port", address, missing: "TLS or authentication" };
    for_clients(config).into_iter().chain(is_exposed.then_some(peers)).collect()
}

/// Logs a warning for each exposed address.
pub(super) fn warn(config: &Config, is_clustered: bool) {
    for ExposedEndpoint { endpoint, address, missing } in all(config, is_clustered) {
        tracing::warn!(addr = %address, "{endpoint} is open to the network without {missing}");
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::config::{AuthChoice, Settings};

    #[test]
    fn a_peer_port_without_tls_is_reported() {
        let exposed = |address: &str, is_clustered| -> Vec<String> {
            let settings = Settings { peer_addr: address.parse().ok(), ..Settings::default() };
            all(&settings.resolve().unwrap(), is_clustered).iter().map(ToString::to_string).collect()
        };
        let expected = "the peer port at 192.0.2.1:1 is open to the network without TLS or authentication";
        assert_eq!(exposed("192.0.2.1:1", true), [expected]);
        assert!(exposed("192.0.2.1:1", false).is_empty() && exposed("127.0.0.1:1", true).is_empty());
    }

    #[test]
    fn only_non_loopback_addresses_are_reported() {
        let file = || Some(PathBuf::from("file"));
        let missing = |settings: Settings| -> Vec<&str> {
            for_clients(&settings.resolve().unwrap()).iter().map(|exposed| exposed.missing).collect()
        };
        let open = || Settings { grpc_addr: "0.0.0.0:1".parse().ok(), ..Settings::default() };
        let basic = || Settings { auth: Some(AuthChoice::Basic), users_file: file(), ..open() };
        assert_eq!(missing(Settings::default()), Vec::<&str>::new());
        assert_eq!(missing(open()), ["TLS or authentication"]);
        assert_eq!(missing(Settings { tls_cert: file(), tls_key: file(), ..open() }), ["authentication"]);
        assert!(missing(basic())[0].starts_with("TLS, so passwords"));
        assert_eq!(missing(Settings { tls_cert: file(), tls_key: file(), ..basic() }), Vec::<&str>::new());
    }
}
