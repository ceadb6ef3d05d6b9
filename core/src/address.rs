//! Network addresses in flags, variables and files. All of them are parsed here.
//!
//! ```text
//!   127.0.0.1:26500   localhost:26500   [::1]:26500   broker-0.tidemill:26502   http://localhost:9600/
//! ```

use std::fmt;
use std::net::{Ipv6Addr, SocketAddr, ToSocketAddrs};
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use thiserror::Error;

/// Default port of the gRPC endpoint.
pub const GRPC_PORT: u16 = 26_500;
/// Default port of the HTTP endpoint.
pub const HTTP_PORT: u16 = 9_600;

/// A host name or IP address, and a port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// An IPv6 address has no brackets.
    pub host: String,
    /// 0 makes a listener choose a free port.
    pub port: u16,
}

/// Why a text is not an address.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum AddressError {
    /// The text is empty, for example because an environment variable is set to nothing.
    #[error("the address is empty; expected host:port")]
    Empty,
    /// The text begins with `https://`, which only client options accept.
    #[error("expected host:port; https:// is only valid in client addresses")]
    Tls,
    /// The text has another scheme, a path or a user name.
    #[error("expected host:port, optionally prefixed with http://")]
    MoreThanAddress,
    /// The host is missing.
    #[error(
        "the host is missing; use 127.0.0.1:{0} for local connections only, or 0.0.0.0:{0} for all interfaces"
    )]
    NoHost(u16),
    /// The port is missing, and this kind of address has no default.
    #[error("the port is missing; use {0}:PORT")]
    NoPort(String),
    /// The port is not a number from 1 to 65535.
    #[error("'{0}' is not a valid port; expected a number from 1 to 65535")]
    BadPort(String),
    /// The host name cannot be resolved.
    #[error("cannot resolve the host '{host}': {reason}")]
    Unresolved {
        /// The host name.
        host: String,
        /// The resolver's error.
        reason: String,
    },
}

impl Address {
    /// Parses an address. `port` is the default for a text without one.
    ///
    /// # Errors
    /// [`AddressError`] names the part that is missing or not allowed.
    pub fn parse(text: &str, port: Option<u16>) -> Result<Self, AddressError> {
        let text = text.trim();
        let rest = match text.split_once("://") {
            None => text,
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => {
                rest.strip_suffix('/').unwrap_or(rest)
            }
            Some((scheme, _)) if scheme.eq_ignore_ascii_case("https") => return Err(AddressError::Tls),
            Some(_) => return Err(AddressError::MoreThanAddress),
        };
        if rest.is_empty() {
            return Err(AddressError::Empty);
        }
        let (host, said) = split(rest);
        let said = said.map(|said| said.parse::<u16>().map_err(|_| AddressError::BadPort(said.to_owned())));
        let said = said.transpose()?;
        if host.is_empty() {
            return Err(AddressError::NoHost(said.unwrap_or(GRPC_PORT)));
        }
        let is_plain = |character: char| character.is_alphanumeric() || "-_.:%".contains(character);
        if !host.chars().all(is_plain) {
            return Err(AddressError::MoreThanAddress);
        }
        let port = said.or(port).ok_or_else(|| AddressError::NoPort(host.to_owned()))?;
        Ok(Self { host: host.to_owned(), port })
    }

    /// Checks that clients can connect to the address: port 0 is only for listeners.
    ///
    /// # Errors
    /// [`AddressError::BadPort`].
    pub fn reachable(self) -> Result<Self, AddressError> {
        if self.port == 0 { Err(AddressError::BadPort("0".to_owned())) } else { Ok(self) }
    }

    /// Resolves the address for a listener. IPv4 is preferred, because all clients support it. `[::]` accepts both
    /// versions, and becomes `0.0.0.0` if the kernel lacks IPv6.
    ///
    /// # Errors
    /// [`AddressError::Unresolved`].
    pub fn resolve(&self) -> Result<SocketAddr, AddressError> {
        let unresolved = |reason: String| AddressError::Unresolved { host: self.host.clone(), reason };
        let found = (self.host.as_str(), self.port).to_socket_addrs();
        let mut all: Vec<SocketAddr> = found.map_err(|error| unresolved(error.to_string()))?.collect();
        all.sort_by_key(SocketAddr::is_ipv6);
        let address =
            *all.first().ok_or_else(|| unresolved("the resolver returned no addresses".to_owned()))?;
        let lacks_ipv6 = || {
            std::net::TcpListener::bind((address.ip(), 0))
                .is_err_and(|it| it.raw_os_error() == Some(libc::EAFNOSUPPORT))
        };
        let is_replaced = address.is_ipv6() && address.ip().is_unspecified() && lacks_ipv6();
        Ok(if is_replaced { ([0; 4], self.port).into() } else { address })
    }
}

/// The address of a broker for clients. With the prefix `https://` connections use TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BrokerAddress {
    address: Address,
    is_tls: bool,
    has_scheme: bool,
}

impl BrokerAddress {
    fn parse(text: &str, port: u16) -> Result<Self, AddressError> {
        let text = text.trim();
        let secure = text.split_once("://").filter(|(scheme, _)| scheme.eq_ignore_ascii_case("https"));
        let address = match secure {
            Some((_, rest)) => Address::parse(rest.strip_suffix('/').unwrap_or(rest), Some(port)),
            None => Address::parse(text, Some(port)),
        };
        Ok(Self {
            address: address?.reachable()?,
            is_tls: secure.is_some(),
            has_scheme: text.contains("://"),
        })
    }

    /// Parses the address of a broker's gRPC endpoint.
    ///
    /// # Errors
    /// As [`Address::parse`].
    pub fn parse_grpc(text: &str) -> Result<Self, AddressError> {
        Self::parse(text, GRPC_PORT)
    }

    /// Parses the address of a broker's HTTP endpoint.
    ///
    /// # Errors
    /// As [`Address::parse`].
    pub fn parse_http(text: &str) -> Result<Self, AddressError> {
        Self::parse(text, HTTP_PORT)
    }

    /// Whether connections use TLS.
    pub fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// Whether data would leave this machine unencrypted, although the address does not ask for that with `http://`.
    pub fn is_clear_text_by_default(&self) -> bool {
        let resolved =
            || (self.address.host.as_str(), self.address.port).to_socket_addrs().into_iter().flatten();
        !self.has_scheme && resolved().any(|it| !it.ip().is_loopback() && !it.ip().is_unspecified())
    }

    /// The same host with another port.
    #[must_use]
    pub fn with_port(&self, port: u16) -> Self {
        Self { address: Address { port, ..self.address.clone() }, ..self.clone() }
    }

    /// The address with its scheme.
    pub fn url(&self) -> String {
        format!("{}://{}", if self.is_tls { "https" } else { "http" }, self.address)
    }
}

impl fmt::Display for BrokerAddress {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_tls { out.write_str(&self.url()) } else { self.address.fmt(out) }
    }
}

/// Splits a text into host and port. An IPv6 address contains colons of its own.
fn split(text: &str) -> (&str, Option<&str>) {
    if let Some((host, rest)) = text.strip_prefix('[').and_then(|text| text.split_once(']')) {
        return (host, rest.strip_prefix(':'));
    }
    if text.parse::<Ipv6Addr>().is_ok() {
        return (text, None);
    }
    text.rsplit_once(':').map_or((text, None), |(host, port)| (host, Some(port)))
}

/// Requires a port.
impl Serialize for Address {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Address {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        crate::settings::from_text(deserializer)
    }
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        Self::parse(text, None)
    }
}

impl From<SocketAddr> for Address {
    fn from(address: SocketAddr) -> Self {
        Self { host: address.ip().to_string(), port: address.port() }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(out, "[{host}]:{port}") } else { write!(out, "{host}:{port}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_read_as_people_write_them() {
        for (text, expected) in [
            ("127.0.0.1:26500", "127.0.0.1:26500"),
            ("localhost", "localhost:26500"),
            ("http://localhost:1", "localhost:1"),
            ("HTTP://broker-0.tidemill:1/", "broker-0.tidemill:1"),
            (" 10.0.0.1:7\n", "10.0.0.1:7"),
            ("[::1]:7", "[::1]:7"),
            ("::1", "[::1]:26500"),
            ("[fe80::1%eth0]", "[fe80::1%eth0]:26500"),
            ("https://broker.example", "https://broker.example:26500"),
            ("HTTPS://[::1]:7/", "https://[::1]:7"),
        ] {
            let address = BrokerAddress::parse_grpc(text).unwrap_or_else(|error| panic!("{text}: {error}"));
            assert_eq!(address.to_string(), expected, "{text}");
        }
    }

    #[test]
    fn what_is_no_address_is_explained() {
        for (text, expected) in [
            ("", "is empty"),
            ("http://", "is empty"),
            ("https://", "is empty"),
            ("https://a:1/v2", "is not a valid port"),
            ("grpc://a:1", "expected host:port, optionally"),
            ("http://a:1/v2", "is not a valid port"),
            ("a/b", "expected host:port, optionally"),
            ("me@a:1", "expected host:port, optionally"),
            (":7", "0.0.0.0:7 for all interfaces"),
            ("a:", "'' is not a valid port"),
            ("a:66000", "'66000' is not a valid port"),
            ("a:0", "'0' is not a valid port"),
            ("a b:1", "expected host:port, optionally"),
        ] {
            let error = BrokerAddress::parse_http(text).expect_err(text).to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
        assert_eq!(
            "https://a:1".parse::<Address>(),
            Err(AddressError::Tls),
            "a listening address has no scheme"
        );
        assert_eq!("nowhere".parse::<Address>(), Err(AddressError::NoPort("nowhere".to_owned())));
    }

    #[test]
    fn names_can_be_listened_at() {
        let listen = |text: &str| text.parse::<Address>().unwrap().resolve();
        assert_eq!(listen("localhost:0").unwrap(), SocketAddr::from(([127, 0, 0, 1], 0)));
        assert_eq!(listen("[::1]:7").unwrap().to_string(), "[::1]:7");
    }
}
