//! Chooses the proxy of an outbound request from `http_proxy`, `https_proxy`, `all_proxy` and `no_proxy`.
//! The rules are those of curl.

use crate::ip_range::{IpRange, parse_address};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::HeaderValue;
use url::Url;

use crate::Destination;

/// A proxy.
pub(crate) struct ProxyServer {
    pub(crate) server: Destination,
    /// The value of `Proxy-Authorization`.
    pub(crate) authorization: Option<HeaderValue>,
}

/// The user name and the password in a URL, as the value of a header.
pub(crate) fn basic_credentials(url: &Url) -> Option<HeaderValue> {
    (!url.username().is_empty()).then(|| {
        let pair = format!("{}:{}", url.username(), url.password().unwrap_or_default());
        let decoded: Vec<u8> = percent_encoding::percent_decode_str(&pair).collect();
        HeaderValue::try_from(format!("Basic {}", STANDARD.encode(decoded)))
            .expect("Base64 is valid in a header")
    })
}

impl ProxyServer {
    fn parse(text: &str) -> Option<Self> {
        let url = Url::parse(&if text.contains("://") { text.to_owned() } else { format!("http://{text}") })
            .ok()?;
        Some(Self { server: Destination::of(&url)?, authorization: basic_credentials(&url) })
    }
}

/// The values of the proxy variables.
#[derive(Default)]
pub(crate) struct ProxyRules {
    http: Option<ProxyServer>,
    https: Option<ProxyServer>,
    /// The entries of `no_proxy`, in lower case.
    exceptions: Vec<String>,
}

impl ProxyRules {
    /// Reads the variables of this process.
    pub(crate) fn from_environment() -> Self {
        Self::read(|name| std::env::var(name).ok())
    }

    fn read(variable: impl Fn(&str) -> Option<String>) -> Self {
        // The lower-case name has precedence, and an empty value counts as unset.
        let value = |name: &str| {
            let names = [name.to_owned(), name.to_ascii_uppercase()];
            names.iter().find_map(|name| variable(name).filter(|value| !value.trim().is_empty()))
        };
        let proxy = |name: &str| {
            let (name, url) = [name, "all_proxy"].into_iter().find_map(|name| Some((name, value(name)?)))?;
            let proxy = ProxyServer::parse(url.trim());
            if proxy.is_none() {
                // The value is not logged, because it can contain a password.
                tracing::warn!("{name} is ignored: it is not the URL of an http:// or https:// proxy");
            }
            proxy
        };
        let exceptions = value("no_proxy").unwrap_or_default().to_ascii_lowercase();
        let exceptions = exceptions.split([',', ' ', '\t']).filter(|entry| !entry.is_empty());
        Self {
            http: proxy("http_proxy"),
            https: proxy("https_proxy"),
            exceptions: exceptions.map(str::to_owned).collect(),
        }
    }

    /// The proxy for a server, or `None` for a direct connection.
    pub(crate) fn server_for(&self, destination: &Destination) -> Option<&ProxyServer> {
        let proxy = if destination.is_tls { &self.https } else { &self.http }.as_ref()?;
        let host = destination.host.to_string();
        let is_exempt = |entry: &String| matches(entry, host.trim_end_matches('.'), destination.port);
        (!self.exceptions.iter().any(is_exempt)).then_some(proxy)
    }
}

/// Whether an entry of `no_proxy` covers a host. Ports and wildcards go beyond curl: Go accepts the former, and earlier
/// releases accepted the latter.
fn matches(entry: &str, host: &str, port: u16) -> bool {
    let entry = match entry.rsplit_once(':') {
        Some((name, of_entry)) if IpRange::parse(entry).is_none() => {
            if of_entry.parse() != Ok(port) {
                return false;
            }
            name
        }
        _ => entry,
    };
    let address = parse_address(host);
    if let Some(range) = IpRange::parse(entry) {
        return address.is_some_and(|address| range.contains(address));
    }
    if let Some(suffix) = entry.strip_prefix('*') {
        return host.ends_with(suffix);
    }
    if let Some(prefix) = entry.strip_suffix('*') {
        return host.starts_with(prefix);
    }
    if address.is_some() {
        return entry.ends_with('.') && host.starts_with(entry);
    }
    host.strip_suffix(entry.trim_matches('.')).is_some_and(|rest| rest.is_empty() || rest.ends_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The host of the proxy for a URL.
    fn proxy(variables: &[(&str, &str)], url: &str) -> Option<String> {
        let variable = |name: &str| variables.iter().find(|it| it.0 == name).map(|it| it.1.to_owned());
        let destination = Destination::of(&url.parse().unwrap()).unwrap();
        ProxyRules::read(variable).server_for(&destination).map(|proxy| proxy.server.host.to_string())
    }

    #[test]
    fn each_scheme_has_its_variable() {
        let check = |variables: &[(&str, &str)], expected: [Option<&str>; 2]| {
            let found = ["http://id.example", "https://id.example"].map(|url| proxy(variables, url));
            assert_eq!(found.each_ref().map(Option::as_deref), expected, "{variables:?}");
        };
        check(&[], [None, None]);
        check(&[("HTTPS_PROXY", "http://a:1")], [None, Some("a")]);
        check(&[("http_proxy", "a:1"), ("HTTP_PROXY", "b:1")], [Some("a"), None]);
        check(&[("ALL_PROXY", "a:1"), ("https_proxy", "b:1"), ("http_proxy", "")], [Some("a"), Some("b")]);
        check(&[("all_proxy", "socks5://a:1")], [None, None]);
    }

    #[test]
    fn no_proxy_covers_domains_ranges_and_ports() {
        for (no_proxy, host, is_direct) in [
            ("*", "id.example", true),
            ("localhost, ID.example ", "id.example", true),
            ("a b\tid.example", "id.example.", true),
            ("corp.example", "id.corp.example", true),
            (".corp.example", "corp.example", true),
            ("*.corp.example", "id.corp.example", true),
            ("corp.example", "othercorp.example", false),
            ("corp.example", "corp.example.org", false),
            ("192.0.2.0/24", "192.0.2.7:9000", true),
            ("192.0.2.0/24", "192.0.3.7", false),
            ("192.0.*", "192.0.3.7", true),
            ("2.7", "192.0.2.7", false),
            ("::1", "[::1]:9000", true),
            ("2001:db8::/32", "[2001:db8::1]", true),
            ("[::1]:9000", "[::1]:9000", true),
            ("id.example:443", "id.example", true),
            ("id.example:8443", "id.example", false),
            (",, .", "id.example", false),
        ] {
            let found = proxy(&[("https_proxy", "a:1"), ("NO_PROXY", no_proxy)], &format!("https://{host}/"));
            assert_eq!(found.is_none(), is_direct, "{host} with {no_proxy:?}");
        }
    }
}
