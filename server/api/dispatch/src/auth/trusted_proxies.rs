//! Reverse proxies whose headers about the original request are believed.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use http::HeaderMap;
use http::header::FORWARDED;

use tidemill_outbound::{IpRange, parse_address};

const FORWARDED_FOR: &str = "x-forwarded-for";
const FORWARDED_HOST: &str = "x-forwarded-host";

/// The addresses of reverse proxies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrustedProxies(Arc<[IpRange]>);

/// An entry that is neither an IP address nor a range.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is not an IP address or a range")]
pub struct InvalidProxy(pub String);

impl TrustedProxies {
    /// Parses addresses and CIDR ranges.
    ///
    /// # Errors
    /// The first entry that is neither.
    pub fn parse(entries: &[String]) -> Result<Self, InvalidProxy> {
        let ranges = entries
            .iter()
            .map(|entry| IpRange::parse(entry.trim()).ok_or_else(|| InvalidProxy(entry.clone())));
        ranges.collect::<Result<_, _>>().map(Self)
    }

    /// Whether no proxy is trusted.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn contains(&self, address: IpAddr) -> bool {
        self.0.iter().any(|range| range.contains(address))
    }

    /// The address of the client whose request arrived from `peer`.
    ///
    /// Each proxy appends the address that it received the request from. The list is read from its end up to the first
    /// address that is not trusted, because the client can have invented everything before that.
    pub fn client_address(&self, peer: IpAddr, headers: &HeaderMap) -> IpAddr {
        if !self.contains(peer) {
            return peer;
        }
        // A proxy that sets only `X-Forwarded-For` passes on a client's `Forwarded` unchanged.
        let has_plain_list = headers.contains_key(FORWARDED_FOR);
        let mut client = peer;
        for hop in hops(headers, if has_plain_list { FORWARDED_FOR } else { FORWARDED.as_str() }) {
            let node = if has_plain_list { hop } else { hop.and_then(|hop| parameter(hop, "for")) };
            let Some(address) = node.and_then(parse_node) else { break };
            client = address;
            if !self.contains(client) {
                break;
            }
        }
        client
    }

    /// The `Host` header that the client has sent, if `peer` is a trusted proxy that reports it.
    pub fn original_host<'a>(&self, peer: IpAddr, headers: &'a HeaderMap) -> Option<&'a str> {
        if !self.contains(peer) {
            return None;
        }
        let plain = hops(headers, FORWARDED_HOST).last().flatten();
        plain.or_else(|| parameter(hops(headers, FORWARDED.as_str()).last()??, "host"))
    }
}

/// The items of a list header, from the nearest proxy to the farthest; `None` for an item that is not text.
fn hops<'a>(headers: &'a HeaderMap, name: &str) -> impl Iterator<Item = Option<&'a str>> + use<'a> {
    let items =
        headers.get_all(name).iter().rev().flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','));
    items.map(|item| std::str::from_utf8(item).ok().map(str::trim))
}

/// A parameter of an item of `Forwarded` (RFC 7239).
fn parameter<'a>(hop: &'a str, expected: &str) -> Option<&'a str> {
    let mut pairs = hop.split(';').filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(name, _)| name.eq_ignore_ascii_case(expected)).map(|(_, value)| value.trim_matches('"'))
}

/// Some proxies append the client's port to its address.
fn parse_node(node: &str) -> Option<IpAddr> {
    parse_address(node).or_else(|| node.parse::<SocketAddr>().ok().map(|address| address.ip()))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    const PROXY: &str = "192.0.2.1";

    fn proxies() -> TrustedProxies {
        TrustedProxies::parse(&["192.0.2.0/24".to_owned()]).unwrap()
    }

    fn headers(lines: &[(&'static str, &str)]) -> HeaderMap {
        let parse = |value: &str| HeaderValue::from_bytes(value.as_bytes()).unwrap();
        lines.iter().map(|(name, value)| (name.parse().unwrap(), parse(value))).collect()
    }

    #[test]
    fn the_client_is_the_last_address_that_is_not_trusted() {
        let check = |peer: &str, lines: &[(&'static str, &str)], expected: &str| {
            let client = proxies().client_address(peer.parse().unwrap(), &headers(lines));
            assert_eq!(client.to_string(), expected, "{lines:?}");
        };
        check(PROXY, &[], PROXY);
        check("203.0.113.9", &[(FORWARDED_FOR, "198.51.100.7")], "203.0.113.9");
        check(PROXY, &[(FORWARDED_FOR, "203.0.113.9, 198.51.100.7, 192.0.2.2")], "198.51.100.7");
        check(PROXY, &[(FORWARDED_FOR, "203.0.113.9"), (FORWARDED_FOR, "198.51.100.7:4711")], "198.51.100.7");
        check(PROXY, &[(FORWARDED_FOR, "ä, 198.51.100.7")], "198.51.100.7");
        check(PROXY, &[(FORWARDED_FOR, "203.0.113.9, unknown")], PROXY);
        check(PROXY, &[("forwarded", "for=203.0.113.9"), (FORWARDED_FOR, "198.51.100.7")], "198.51.100.7");
        check(PROXY, &[("forwarded", "for=203.0.113.9, proto=http;For=\"[2001:db8::1]:80\"")], "2001:db8::1");
    }

    #[test]
    fn only_trusted_proxies_report_the_host() {
        for line in
            [(FORWARDED_HOST, "flows.example, inner"), ("forwarded", "host=\"flows.example\";proto=http")]
        {
            let headers = headers(&[line]);
            assert_eq!(proxies().original_host(PROXY.parse().unwrap(), &headers), Some("flows.example"));
            assert_eq!(proxies().original_host("203.0.113.9".parse().unwrap(), &headers), None);
        }
    }
}
