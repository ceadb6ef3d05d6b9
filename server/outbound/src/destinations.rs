//! The destinations that the operator allows connectors to call. This module does no I/O.
//!
//! A connection needs a rule that covers both the host in the URL and the IP address that it resolves to. A rule for a
//! name does not cover loopback, link-local and reserved addresses, because whoever controls the name can point it there.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, LazyLock};

use crate::ip_range::IpRange;
use tidemill_core::InvalidValue;
use url::Host;

/// The part of the address space that an address belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Class {
    Public,
    Private,
    Loopback,
    /// Link-local, multicast and reserved addresses, and the metadata services of cloud providers.
    Special,
}

/// The first range that contains an address determines its class.
const CLASSES: [(Class, &str); 6] = [
    (Class::Loopback, "127.0.0.0/8 ::1"),
    // Metadata services outside the link-local range.
    (Class::Special, "100.100.100.200 168.63.129.16 fd00:ec2::/32 fd20:ce::254"),
    (Class::Private, "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 100.64.0.0/10 fc00::/7"),
    (
        Class::Special,
        "0.0.0.0/8 169.254.0.0/16 192.0.0.0/24 192.0.2.0/24 192.88.99.0/24 198.18.0.0/15 198.51.100.0/24 203.0.113.0/24",
    ),
    (Class::Special, "224.0.0.0/3 2001::/23 2001:db8::/32 2002::/16 3fff::/20"),
    (Class::Public, "0.0.0.0/0 2000::/3"),
];

/// The IPv4 address that an IPv4-mapped or NAT64 address stands for. Other addresses are returned unchanged.
fn canonical(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(v6) if v6.segments()[..6] == [0x64, 0xff9b, 0, 0, 0, 0] => {
            Ipv4Addr::from_bits(v6.to_bits() as u32).into()
        }
        _ => address.to_canonical(),
    }
}

fn class_of(address: IpAddr) -> Class {
    static RANGES: LazyLock<Vec<(Class, IpRange)>> = LazyLock::new(|| {
        let texts = CLASSES.iter().flat_map(|(class, ranges)| ranges.split(' ').map(|range| (*class, range)));
        texts.map(|(class, range)| (class, IpRange::parse(range).expect("the table is valid"))).collect()
    });
    RANGES.iter().find(|(_, range)| range.contains(address)).map_or(Class::Special, |(class, _)| *class)
}

/// The server in a URL.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Destination {
    /// Whether the scheme is `https`.
    pub is_tls: bool,
    /// A name in lower case, or an IP address.
    pub host: Host,
    /// The explicit or default port.
    pub port: u16,
}

impl Destination {
    /// The destination of an `http` or `https` URL.
    pub fn of(url: &url::Url) -> Option<Self> {
        let is_tls = match url.scheme() {
            "http" => false,
            "https" => true,
            _ => return None,
        };
        Some(Self { is_tls, host: url.host()?.to_owned(), port: url.port_or_known_default()? })
    }
}

impl std::fmt::Display for Destination {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "{}:{}", self.host, self.port)
    }
}

#[derive(Clone, Debug)]
enum Pattern {
    Class(Class),
    Range(IpRange),
    Name(String),
    /// The end of a name, with its leading dot.
    Suffix(String),
}

#[derive(Clone, Debug)]
struct Rule {
    pattern: Pattern,
    is_tls: Option<bool>,
    port: Option<u16>,
}

impl Rule {
    fn parse(text: &str) -> Option<Self> {
        let text = text.to_lowercase();
        let (is_tls, rest) = match text.split_once("://") {
            None => (None, text.as_str()),
            Some(("http", rest)) => (Some(false), rest),
            Some(("https", rest)) => (Some(true), rest),
            Some(_) => return None,
        };
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        let (host, port) = match rest.rsplit_once(':') {
            Some((host, port)) if IpRange::parse(rest).is_none() => (host, Some(port.parse().ok()?)),
            _ => (rest, is_tls.map(|is_tls| if is_tls { 443 } else { 80 })),
        };
        let name = |text: &str| match Host::parse(text.trim_end_matches('.')) {
            Ok(Host::Domain(name)) if !name.contains('*') && !name.starts_with('.') => Some(name),
            _ => None,
        };
        let pattern = match (host, IpRange::parse(host), host.strip_prefix("*.")) {
            ("public", ..) => Pattern::Class(Class::Public),
            ("private", ..) => Pattern::Class(Class::Private),
            ("loopback", ..) => Pattern::Class(Class::Loopback),
            (_, Some(range), _) => Pattern::Range(range),
            (_, _, Some(domain)) => Pattern::Suffix(format!(".{}", name(domain)?)),
            _ => Pattern::Name(name(host)?),
        };
        Some(Self { pattern, is_tls, port })
    }

    /// Whether the rule is for a name, and that of the destination matches.
    fn matches_name(&self, destination: &Destination) -> bool {
        let Host::Domain(name) = &destination.host else { return false };
        let name = name.strip_suffix('.').unwrap_or(name);
        match &self.pattern {
            Pattern::Name(allowed) => name == allowed,
            Pattern::Suffix(suffix) => name.ends_with(suffix),
            Pattern::Class(_) | Pattern::Range(_) => false,
        }
    }

    fn allows(&self, destination: &Destination, address: IpAddr) -> bool {
        match &self.pattern {
            Pattern::Class(class) => class_of(address) == *class,
            Pattern::Range(range) => range.contains(address),
            Pattern::Name(name) | Pattern::Suffix(name) => {
                self.matches_name(destination)
                    && match class_of(address) {
                        Class::Public | Class::Private => true,
                        Class::Loopback => name == "localhost" || name.ends_with(".localhost"),
                        Class::Special => false,
                    }
            }
        }
    }
}

/// The value of `--connector-allow`.
#[derive(Clone, Debug, Default)]
pub struct Destinations(Arc<[Rule]>);

impl Destinations {
    /// Parses a list of rules. Blank entries are skipped.
    ///
    /// # Errors
    /// A message that quotes the invalid entry.
    pub fn parse(entries: &[impl AsRef<str>]) -> Result<Self, InvalidValue> {
        let entries = entries.iter().map(|entry| entry.as_ref().trim()).filter(|entry| !entry.is_empty());
        let rules = entries.map(|entry| {
            Rule::parse(entry).ok_or_else(|| {
                InvalidValue(format!(
                    "'{entry}' is not a destination; expected a host name, *.DOMAIN, an IP address, a CIDR range, public, \
                     private or loopback, with an optional scheme and port but without a path"
                ))
            })
        });
        rules.collect::<Result<_, _>>().map(Self)
    }

    /// Whether nothing is allowed.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn rules_for(&self, destination: &Destination) -> impl Iterator<Item = &Rule> {
        let (is_tls, port) = (destination.is_tls, destination.port);
        self.0.iter().filter(move |rule| {
            rule.is_tls.is_none_or(|it| it == is_tls) && rule.port.is_none_or(|it| it == port)
        })
    }

    /// Whether a connection to `address` may be opened for the destination.
    pub fn allows(&self, destination: &Destination, address: IpAddr) -> bool {
        self.rules_for(destination).any(|rule| rule.allows(destination, canonical(address)))
    }

    /// Whether some address could be allowed. If not, the name need not be resolved.
    pub fn may_allow(&self, destination: &Destination) -> bool {
        self.rules_for(destination).any(|rule| {
            matches!(rule.pattern, Pattern::Class(_) | Pattern::Range(_)) || rule.matches_name(destination)
        })
    }

    /// Whether a rule names the host. That is required for a name that only a proxy can resolve.
    pub fn lists_name(&self, destination: &Destination) -> bool {
        self.rules_for(destination).any(|rule| rule.matches_name(destination))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn destination(url: &str) -> Destination {
        Destination::of(&url.parse().unwrap()).unwrap()
    }

    fn allows(rules: &str, url: &str, address: &str) -> bool {
        let rules = Destinations::parse(&rules.split(',').collect::<Vec<_>>()).unwrap();
        rules.allows(&destination(url), address.parse().unwrap())
    }

    #[test]
    fn rules_cover_names_ports_and_addresses() {
        for (rules, url, address, expected) in [
            ("", "https://a.example", "93.184.216.34", false),
            ("a.example", "https://A.example.:8443", "93.184.216.34", true),
            ("a.example", "https://b.a.example", "93.184.216.34", false),
            ("a.example", "https://a.example@b.example", "93.184.216.34", false),
            ("a.example", "http://a.example", "10.1.2.3", true),
            ("a.example", "http://a.example", "127.0.0.1", false),
            ("a.example", "http://a.example", "169.254.0.7", false),
            ("a.example", "http://93.184.216.34", "93.184.216.34", false),
            ("*.a.example", "http://x.y.a.example", "93.184.216.34", true),
            ("*.a.example", "http://a.example", "93.184.216.34", false),
            ("*.a.example", "http://xa.example", "93.184.216.34", false),
            ("a.example:81", "http://a.example", "93.184.216.34", false),
            ("https://a.example/", "https://a.example", "93.184.216.34", true),
            ("https://a.example", "http://a.example:443", "93.184.216.34", false),
            ("https://a.example", "https://a.example:8443", "93.184.216.34", false),
            ("bücher.example", "http://BÜCHER.example", "93.184.216.34", true),
            ("localhost:81", "http://localhost:81", "::1", true),
            ("127.0.0.1:81", "http://0x7f.1:81", "127.0.0.1", true),
            ("127.0.0.1:81", "http://127.0.0.1:82", "127.0.0.1", false),
            ("[::1]:81", "http://[::1]:81", "::1", true),
            ("10.0.0.0/8:81", "http://a.example:81", "::ffff:10.0.0.1", true),
            ("fd00::/8", "http://a.example", "fd00::1", true),
            ("https://public", "https://a.example", "2606:4700::1", true),
        ] {
            assert_eq!(allows(rules, url, address), expected, "{url} at {address} with {rules}");
        }
    }

    #[test]
    fn each_address_has_one_class() {
        for (class, addresses) in [
            (
                "public",
                "93.184.216.34 172.32.0.1 100.128.0.1 2606:4700::1 ::ffff:93.184.216.34 64:ff9b::5db8:d822",
            ),
            (
                "private",
                "10.0.0.1 172.31.255.255 192.168.0.1 100.64.0.1 fd12::1 ::ffff:10.0.0.1 64:ff9b::a00:1",
            ),
            ("loopback", "127.0.0.1 127.9.9.9 ::1 ::ffff:127.0.0.1"),
            (
                "",
                "0.0.0.0 :: 169.254.0.7 ::ffff:169.254.0.7 64:ff9b::a9fe:7 fe80::1 fd00:ec2::7 224.0.0.1 ff02::1",
            ),
            ("", "255.255.255.255 192.0.2.1 2002:7f00:1:: ::7f00:1 2001::1 64:ff9b:1::1"),
        ] {
            for address in addresses.split(' ') {
                for rule in ["public", "private", "loopback"] {
                    assert_eq!(
                        allows(rule, "http://a.example", address),
                        rule == class,
                        "{address} with {rule}"
                    );
                }
            }
        }
    }

    #[test]
    fn unlisted_names_are_not_resolved() {
        let rules = Destinations::parse(&["a.example", "10.0.0.0/8:81"]).unwrap();
        assert!(
            rules.may_allow(&destination("http://a.example"))
                && !rules.may_allow(&destination("http://b.example"))
        );
        assert!(
            rules.may_allow(&destination("http://b.example:81"))
                && !rules.lists_name(&destination("http://b.example:81"))
        );
    }

    #[test]
    fn invalid_rules_are_refused() {
        for rule in [
            "*",
            "a.*",
            ".a.example",
            "a.example/path",
            "ftp://a.example",
            "a.example:x",
            "10.0.0.0/33",
            "a b",
            "10.1",
        ] {
            assert!(Destinations::parse(&[rule]).unwrap_err().0.contains(rule), "{rule}");
        }
    }
}
