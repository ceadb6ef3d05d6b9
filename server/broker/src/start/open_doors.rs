//! Addresses past this machine where the broker lets in more than it should. Told at the start, in `/health`, and by
//! `tidemill status`.

use std::net::SocketAddr;

use tidemill_gateway::RestAddress;

use crate::config::Config;

/// An address that others can reach, and what it lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OpenDoor {
    pub(crate) endpoint: &'static str,
    pub(crate) address: SocketAddr,
    pub(crate) lacks: &'static str,
}

impl std::fmt::Display for OpenDoor {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { endpoint, address, lacks } = self;
        write!(out, "{endpoint} at {address} is open to the network without {lacks}")
    }
}

/// What is open at the addresses for clients.
fn for_clients(config: &Config) -> Vec<OpenDoor> {
    let security = &config.security;
    let lacks = match (security.is_open(), security.tls.is_some()) {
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
    let clients = clients.filter_map(|(endpoint, address)| Some((endpoint, address, lacks?)));
    // What is served there is open to everybody who reaches it, with any other settings.
    let metrics = config.metrics_addr.map(|address| ("the metrics endpoint", address, "authentication"));
    let all = clients.chain(metrics).filter(|(_, address, _)| !address.ip().is_loopback());
    all.map(|(endpoint, address, lacks)| OpenDoor { endpoint, address, lacks }).collect()
}

/// All exposed addresses, including the peer port. Only TLS authenticates peers, and a standalone broker has no such port.
pub(crate) fn all(config: &Config, is_one_of_several: bool) -> Vec<OpenDoor> {
    let address = config.cluster.peer_addr;
    let is_exposed = is_one_of_several && config.cluster.peer_tls.is_none() && !address.ip().is_loopback();
    let peers = OpenDoor { endpoint: "the peer port", address, lacks: "TLS or authentication" };
    for_clients(config).into_iter().chain(is_exposed.then_some(peers)).collect()
}

/// Logs a warning for each exposed address.
pub(super) fn warn(config: &Config, is_one_of_several: bool) {
    for OpenDoor { endpoint, address, lacks } in all(config, is_one_of_several) {
        tracing::warn!(addr = %address, "{endpoint} is open to the network without {lacks}");
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;
    use crate::config::{AuthChoice, Settings};

    #[test]
    fn a_peer_port_without_tls_is_reported() {
        let exposed = |address: &str, is_one_of_several| -> Vec<String> {
            let settings = Settings { peer_addr: address.parse().ok(), ..Settings::default() };
            all(&settings.resolve().unwrap(), is_one_of_several).iter().map(ToString::to_string).collect()
        };
        let expected = "the peer port at 192.0.2.1:1 is open to the network without TLS or authentication";
        assert_eq!(exposed("192.0.2.1:1", true), [expected]);
        assert!(exposed("192.0.2.1:1", false).is_empty() && exposed("127.0.0.1:1", true).is_empty());
    }

    #[test]
    fn only_addresses_past_this_machine_are_told() {
        let file = || Some(PathBuf::from("file"));
        let lacking = |settings: Settings| -> Vec<&str> {
            for_clients(&settings.resolve().unwrap()).iter().map(|door| door.lacks).collect()
        };
        let past = || Settings { grpc_addr: "0.0.0.0:1".parse().ok(), ..Settings::default() };
        let basic = || Settings { auth: Some(AuthChoice::Basic), users_file: file(), ..past() };
        assert_eq!(lacking(Settings::default()), Vec::<&str>::new());
        assert_eq!(lacking(past()), ["TLS or authentication"]);
        assert_eq!(lacking(Settings { tls_cert: file(), tls_key: file(), ..past() }), ["authentication"]);
        assert!(lacking(basic())[0].starts_with("TLS, so passwords"));
        assert_eq!(lacking(Settings { tls_cert: file(), tls_key: file(), ..basic() }), Vec::<&str>::new());
    }
}
