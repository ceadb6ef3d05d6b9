//! Finds endpoints that other hosts can reach without TLS or authentication. A broker opens them only if its settings say so,
//! and then reports them at startup, in `/health`, and in `tidemill status`.

use std::net::SocketAddr;

use tidemill_gateway::RestAddress;

use super::{Config, ConfigError};

const CHOOSE_AUTH: &str =
    "set `--auth basic` or `--auth oidc`, or give everyone full access with `--auth none`";
const CHOOSE_TLS: &str = "set --tls-cert and --tls-key, or allow that with `--tls false`";
const CHOOSE_PEER_TLS: &str = "set --peer-tls-cert, --peer-tls-key and --peer-tls-ca, or let anyone who reaches the port \
                               read and change all data with `--peer-tls false`";

/// An endpoint that other hosts can reach, and the protection that it is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ExposedEndpoint {
    pub(crate) endpoint: &'static str,
    pub(crate) address: SocketAddr,
    pub(crate) missing: &'static str,
    /// What the operator has to decide, unless the settings allow it.
    remedy: Option<&'static str>,
}

impl std::fmt::Display for ExposedEndpoint {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { endpoint, address, missing, .. } = self;
        write!(out, "{endpoint} at {address} is open to the network without {missing}")
    }
}

impl Config {
    /// Whether clients have full access, although nobody has asked for that.
    fn is_open_by_default(&self) -> bool {
        self.security.is_open() && self.settings.shared.auth.is_none()
    }

    /// All exposed addresses, including the peer port if the broker has one. Only TLS authenticates peers.
    pub(crate) fn exposed_endpoints(&self, has_peers: bool) -> Vec<ExposedEndpoint> {
        let (security, settings) = (&self.security, &self.settings);
        let auth = self.is_open_by_default().then_some(CHOOSE_AUTH);
        let of_clients = match (security.is_open(), security.tls.is_some()) {
            (true, false) => Some(("TLS or authentication", auth)),
            (true, true) => Some(("authentication", auth)),
            (false, false) => Some((
                "TLS, so passwords and tokens are sent in clear text",
                settings.tls.is_none().then_some(CHOOSE_TLS),
            )),
            (false, true) => None,
        };
        let of_peers = ("TLS or authentication", settings.peer_tls.is_none().then_some(CHOOSE_PEER_TLS));
        let rest = match self.rest_addr {
            RestAddress::Chosen(address) => Some(address),
            RestAddress::IfFree(_) | RestAddress::Nowhere => None,
        };
        let all = [
            ("gRPC", Some(self.grpc_addr), of_clients),
            ("HTTP", Some(self.http_addr), of_clients),
            ("REST", rest, of_clients),
            // It exists to be read without credentials.
            ("the metrics endpoint", self.metrics_addr, Some(("authentication", None))),
            (
                "the peer port",
                has_peers.then_some(self.cluster.peer_addr),
                self.cluster.peer_tls.is_none().then_some(of_peers),
            ),
        ];
        let exposed = all.into_iter().filter_map(|(endpoint, address, lack)| {
            let (address, (missing, remedy)) =
                address.filter(|it| !it.ip().to_canonical().is_loopback()).zip(lack)?;
            Some(ExposedEndpoint { endpoint, address, missing, remedy })
        });
        exposed.collect()
    }

    /// Refuses to expose an endpoint, unless the settings allow it.
    ///
    /// # Errors
    /// The message names the settings to add.
    pub(crate) fn check_exposure(&self, has_peers: bool) -> Result<(), ConfigError> {
        if self.settings.development.is_some() {
            return Ok(());
        }
        let mut exposed = self.exposed_endpoints(has_peers);
        exposed.dedup_by_key(|it| it.remedy);
        let mut reasons =
            Vec::from_iter(exposed.iter().filter_map(|it| Some(format!("{it}; {}", it.remedy?))));
        let proxies = [
            ("--trusted-proxies", &self.settings.trusted_proxies),
            ("--console-host", &self.settings.console_host),
        ];
        let proxy = proxies.iter().find(|(_, names)| names.as_ref().is_some_and(|it| !it.is_empty()));
        if let Some((flag, _)) = proxy.filter(|_| reasons.is_empty() && self.is_open_by_default()) {
            reasons.push(format!(
                "{flag} lets other hosts use this broker without authentication; {CHOOSE_AUTH}"
            ));
        }
        if reasons.is_empty() { Ok(()) } else { Err(ConfigError::Invalid(reasons.join("; and "))) }
    }

    /// Logs a warning for each exposed address.
    pub(crate) fn warn_of_exposure(&self, has_peers: bool) {
        for ExposedEndpoint { endpoint, address, missing, .. } in self.exposed_endpoints(has_peers) {
            tracing::warn!(addr = %address, "{endpoint} is open to the network without {missing}");
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Settings;

    const TLS: &str = "tls-cert = 'f'; tls-key = 'f'";
    const BASIC: &str = "auth = 'basic'; users-file = 'f'";

    /// The number of exposed endpoints, or the refusal.
    fn exposed(parts: &[&str]) -> Result<usize, String> {
        let settings: Settings = toml::from_str(&parts.join("\n").replace("; ", "\n")).unwrap();
        let config = settings.resolve().map_err(|error| error.to_string())?;
        Ok(config.exposed_endpoints(config.cluster.has_peers()).len())
    }

    #[test]
    fn each_client_address_needs_protection_or_an_explicit_choice() {
        for key in ["grpc-addr", "http-addr", "rest-addr"] {
            for host in ["0.0.0.0", "[::]", "192.0.2.1"] {
                let open = &format!("{key} = '{host}:1'");
                assert!(exposed(&[open]).unwrap_err().contains("--auth none"));
                assert!(exposed(&[open, TLS]).unwrap_err().contains("--auth none"));
                assert!(exposed(&[open, "tls = false"]).unwrap_err().contains("--auth none"));
                assert!(exposed(&[open, BASIC]).unwrap_err().contains("--tls false"));
                assert_eq!(exposed(&[open, "auth = 'none'"]), Ok(1));
                assert_eq!(exposed(&[open, BASIC, "tls = false"]), Ok(1));
                assert_eq!(exposed(&[open, BASIC, TLS]), Ok(0));
                assert_eq!(exposed(&[open, TLS, "tls-client-ca = 'f'"]), Ok(0));
                assert!(exposed(&[open, TLS, "tls-client-ca = 'f'; tls-client-auth = 'optional'"]).is_err());
            }
            assert_eq!(exposed(&[&format!("{key} = '[::1]:1'")]), Ok(0));
        }
    }

    #[test]
    fn so_do_the_peer_port_and_proxies() {
        let peers = "peer-addr = '192.0.2.1:1'; accept-peers = true";
        assert!(exposed(&[peers, "auth = 'none'"]).unwrap_err().contains("--peer-tls false"));
        assert_eq!(exposed(&[peers, "peer-tls = false"]), Ok(1));
        assert_eq!(exposed(&["peer-addr = '192.0.2.1:1'"]), Ok(0));
        for proxy in ["trusted-proxies = ['10.0.0.1']", "console-host = ['tidemill.example']"] {
            assert!(exposed(&[proxy]).unwrap_err().contains("--auth none"));
            assert_eq!([exposed(&[proxy, BASIC]), exposed(&[proxy, "auth = 'none'"])], [Ok(0), Ok(0)]);
        }
    }
}
