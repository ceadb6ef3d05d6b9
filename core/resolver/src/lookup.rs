//! Looks a name up in `/etc/hosts` and then in the DNS. The files are read each time, and nothing is cached.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::sync::{LazyLock, Mutex};

use hickory_proto::rr::Name;
use tidemill_core::background::locked;
use tidemill_core::time::Clock;

use crate::dns::Dns;

/// The failures of a name are logged once in this time, and those of this many names.
const WARNING_INTERVAL_NS: u64 = 60_000_000_000;
const WARNED_COUNT_MAX: usize = 100;

/// Why a name has no address.
#[derive(Debug, PartialEq, Eq)]
pub enum LookupError {
    NotFound,
    /// A later attempt may succeed.
    Failed(String),
}

impl LookupError {
    pub fn failed(reason: impl std::fmt::Display) -> Self {
        Self::Failed(reason.to_string())
    }
}

/// Returns at least one address. Those with a route come first, and IPv4 before IPv6.
pub fn look_up(name: &str) -> Result<Vec<IpAddr>, LookupError> {
    let mut addresses = find(name, &read("/etc/hosts"), system_dns).inspect_err(|error| warn(name, error))?;
    if addresses.len() > 1 {
        addresses.sort_by_cached_key(|address| (!has_route(*address), address.is_ipv6()));
    }
    Ok(addresses)
}

/// A file that cannot be read counts as empty.
fn read(path: &str) -> String {
    String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default())
        .trim_start_matches('\u{feff}')
        .to_owned()
}

fn system_dns() -> Dns {
    let mut text = read("/etc/resolv.conf");
    for (keyword, variable) in [("search", "LOCALDOMAIN"), ("options", "RES_OPTIONS")] {
        text.extend(std::env::var(variable).map(|value| format!("\n{keyword} {value}")));
    }
    Dns::parse(&text)
}

fn find(name: &str, hosts: &str, dns: impl FnOnce() -> Dns) -> Result<Vec<IpAddr>, LookupError> {
    let listed = in_hosts(name, hosts);
    if !listed.is_empty() {
        return Ok(listed);
    }
    let parsed =
        Name::from_str_relaxed(name).ok().filter(|it| it.num_labels() > 0).ok_or(LookupError::NotFound)?;
    // RFC 6761 and RFC 7686 keep these domains from name servers.
    match parsed.to_lowercase().iter().next_back() {
        Some(b"localhost") => Ok(vec![Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()]),
        Some(b"invalid" | b"onion") if parsed.num_labels() > 1 => Err(LookupError::NotFound),
        _ => dns().look_up(&parsed),
    }
}

fn in_hosts(name: &str, hosts: &str) -> Vec<IpAddr> {
    let (name, mut found) = (name.trim_end_matches('.'), Vec::new());
    for mut words in hosts.lines().map(|line| line.split('#').next().unwrap_or_default().split_whitespace()) {
        let address = words.next().and_then(|word| word.parse().ok()).filter(|it| !found.contains(it));
        found.extend(
            address.filter(|_| words.any(|word| word.trim_end_matches('.').eq_ignore_ascii_case(name))),
        );
    }
    found
}

/// The wildcard address in the family of `remote`.
pub fn any_local(remote: IpAddr) -> SocketAddr {
    if remote.is_ipv4() { (Ipv4Addr::UNSPECIFIED, 0).into() } else { (Ipv6Addr::UNSPECIFIED, 0).into() }
}

/// Connecting a UDP socket sends nothing.
pub fn has_route(address: IpAddr) -> bool {
    UdpSocket::bind(any_local(address)).and_then(|socket| socket.connect((address, 9))).is_ok()
}

fn warn(name: &str, error: &LookupError) {
    static WARNED: LazyLock<(Clock, Mutex<BTreeMap<String, u64>>)> =
        LazyLock::new(|| (Clock::system(), Mutex::default()));
    let (name, now_ns, mut warned) = (format!("{name:.255}"), WARNED.0.monotonic_ns(), locked(&WARNED.1));
    warned.retain(|_, time_ns| now_ns < *time_ns + WARNING_INTERVAL_NS);
    if warned.len() < WARNED_COUNT_MAX && !warned.contains_key(&name) {
        let reason = if let LookupError::Failed(reason) = error { reason } else { "it does not exist" };
        tracing::warn!(name, "cannot resolve a host name: {reason}");
        warned.insert(name, now_ns);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_hosts_file_has_priority_and_ignores_case_and_comments() {
        let hosts = "10.0.0.1 one Two.example # three\r\nbroken one\n::1\tone\n10.0.0.1 one\n";
        let find = |name| find(name, hosts, || unreachable!());
        assert_eq!(find("one").unwrap(), ["10.0.0.1", "::1"].map(|it| it.parse::<IpAddr>().unwrap()));
        assert_eq!(find("two.EXAMPLE.").unwrap().len(), 1);
        assert!(in_hosts("three", hosts).is_empty());
    }

    #[test]
    fn invalid_and_reserved_names_need_no_name_server() {
        let find = |name: &str| find(name, "", || unreachable!());
        for name in ["", "a..b", &"x".repeat(64), "a.invalid", "a.onion."] {
            assert_eq!(find(name), Err(LookupError::NotFound), "{name}");
        }
        for name in ["localhost", "app.LocalHost."] {
            assert!(find(name).unwrap().iter().all(IpAddr::is_loopback), "{name}");
        }
    }
}
