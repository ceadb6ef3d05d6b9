//! The host names by which browsers may reach the broker.

use std::net::IpAddr;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub(crate) struct OwnNames {
    /// Names that are accepted in `Host`; `None`: all.
    accepted: Option<Arc<[String]>>,
    /// The entries of `--console-host`, each with or without a port.
    configured: Arc<[String]>,
}

impl OwnNames {
    /// Accepts every name in `Host`.
    pub(crate) fn any(configured: &[String]) -> Self {
        let configured = configured.iter().filter(|name| *name != "*").map(|name| plain(name)).collect();
        Self { accepted: None, configured }
    }

    /// Accepts the machine's names and `more`; `*` means all.
    pub(crate) fn of_machine(more: &[String]) -> Self {
        if more.iter().any(|name| name == "*") {
            return Self::any(more);
        }
        let resolver = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
        let mut names = names_of(&tidemill_core::platform::host_name(), &resolver);
        names.extend(more.iter().map(|name| plain(without_port(name))));
        Self { accepted: Some(names.into()), ..Self::any(more) }
    }

    /// Whether the operator has named this host, with or without its port, as the address of the console.
    pub(crate) fn is_configured(&self, host: &str) -> bool {
        self.configured.contains(&plain(host)) || self.configured.contains(&plain(without_port(host)))
    }

    /// Whether a `Host` header names this broker. IP addresses and `localhost` cannot be rebound.
    pub(crate) fn has(&self, host: &str) -> bool {
        let Some(names) = &self.accepted else { return true };
        let name = plain(without_port(host));
        name.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
            || name == "localhost"
            || name.ends_with(".localhost")
            || names.contains(&name)
    }
}

fn plain(name: &str) -> String {
    name.trim().trim_end_matches('.').to_ascii_lowercase()
}

/// The name in a `Host` header.
pub(crate) fn without_port(host: &str) -> &str {
    match host.rsplit_once(':') {
        Some((name, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => name,
        _ => host,
    }
}

/// The machine's name, bare and with each search domain.
fn names_of(hostname: &str, resolver: &str) -> Vec<String> {
    let name = plain(hostname);
    if name.is_empty() {
        return Vec::new();
    }
    let lines = resolver.lines().filter_map(|line| line.trim().split_once(char::is_whitespace));
    let domains = lines
        .filter(|(key, _)| ["search", "domain"].contains(key))
        .flat_map(|(_, all)| all.split_whitespace());
    let whole = domains.map(|domain| format!("{name}.{}", plain(domain)));
    whole.chain([format!("{name}.local"), name.clone()]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn foreign_host_names_are_refused() {
        let names = names_of("Srv1\n", "nameserver 10.0.0.1\nsearch corp.example lan.\n");
        let names = OwnNames { accepted: Some(names.into()), ..OwnNames::any(&[]) };
        for host in ["127.0.0.1:9600", "[::1]:9600", "[::1]", "localhost:9600", "a.localhost", "10.1.2.3"] {
            assert!(names.has(host), "{host}");
        }
        for host in ["srv1", "SRV1.corp.example:9600", "srv1.lan.", "srv1.local"] {
            assert!(names.has(host), "{host}");
        }
        for host in
            ["evil.example:9600", "srv1.evil.example", "127.0.0.1.evil.example", "localhost.evil.example", ""]
        {
            assert!(!names.has(host), "{host:?}");
        }
        assert!(OwnNames::of_machine(&["*".to_owned()]).has("anything"));
        assert!(OwnNames::of_machine(&["Flows.example.".to_owned()]).has("flows.example:443"));
    }
}
