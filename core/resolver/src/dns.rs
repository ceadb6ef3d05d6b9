//! Queries the name servers of `resolv.conf` in their order, as glibc does.

use std::net::IpAddr;
use std::time::Duration;

use hickory_resolver::Resolver;
use hickory_resolver::config::{
    LookupIpStrategy, NameServerConfig, ResolveHosts, ResolverConfig, ResolverOpts,
};
use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::proto::rr::Name;
use hickory_resolver::system_conf::parse_resolv_conf;

use crate::lookup::LookupError;

/// The limits of glibc.
const SERVER_COUNT_MAX: usize = 3;
const ATTEMPT_COUNT_MAX: usize = 5;

/// Why no server has given a result.
#[derive(Default)]
struct Failure {
    reason: String,
    /// Whether any has responded with an error.
    has_response: bool,
}

/// The settings of `resolv.conf`.
pub struct Dns {
    config: ResolverConfig,
    options: ResolverOpts,
}

impl Dns {
    /// Ignores invalid search domains. Without a name server, it uses the local one.
    pub fn parse(text: &str) -> Result<Self, LookupError> {
        let without_invalid = |line: &str| {
            let has_domains = matches!(line.split_whitespace().next(), Some("search" | "domain"));
            let words = line.split(['#', ';']).next().unwrap_or_default().split_whitespace();
            let words = Vec::from_iter(words.filter(|it| !has_domains || Name::from_str_relaxed(it).is_ok()));
            if words.len() > 1 { words.join(" ") + "\n" } else { String::new() }
        };
        let text: String = text.lines().map(without_invalid).collect();
        let parsed = parse_resolv_conf(&text).or_else(|_| parse_resolv_conf(text + "nameserver 127.0.0.1"));
        let (config, options) = parsed.map_err(LookupError::failed)?;
        Ok(Self { config, options })
    }

    /// Runs the lookup on a separate thread and waits, because the caller may be inside a Tokio runtime.
    pub fn look_up(&self, name: &Name) -> Result<Vec<IpAddr>, LookupError> {
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build();
            runtime.map_err(LookupError::failed)?.block_on(self.search(name))
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("resolver".to_owned()).spawn_scoped(scope, run);
            thread
                .map_err(LookupError::failed)?
                .join()
                .map_err(|_| LookupError::failed("the resolver has panicked"))?
        })
    }

    /// The full names to try, in order.
    fn candidates(&self, name: &Name) -> Vec<Name> {
        let search = self.config.search();
        let domains = search.iter().chain(self.config.domain().filter(|_| search.is_empty()));
        let domains = domains.filter(|it| !name.is_fqdn() && !it.is_root());
        let mut names = Vec::from_iter(domains.filter_map(|it| name.clone().append_domain(it).ok()));
        let (mut absolute, has_dots) = (name.clone(), usize::from(name.num_labels()) > self.options.ndots);
        absolute.set_fqdn(true);
        names.insert(if has_dots || name.is_localhost() { 0 } else { names.len() }, absolute);
        names
    }

    /// A lost response ends the search, because a later domain may have another host with the name.
    async fn search(&self, name: &Name) -> Result<Vec<IpAddr>, LookupError> {
        let (mut servers, mut outcome) = (self.config.name_servers().to_vec(), LookupError::NotFound);
        servers.truncate(SERVER_COUNT_MAX);
        for candidate in self.candidates(name) {
            match self.query(&candidate, &mut servers).await {
                Ok(found) if found.is_empty() => {}
                Ok(found) => return Ok(found),
                Err(Failure { reason, has_response: true }) => outcome = LookupError::Failed(reason),
                Err(Failure { reason, .. }) => return Err(LookupError::Failed(reason)),
            }
        }
        Err(outcome)
    }

    /// Tries one server after the other, and moves unresponsive ones back. The library would query several at once
    /// and take the first response, although they may know different names.
    async fn query(&self, name: &Name, servers: &mut [NameServerConfig]) -> Result<Vec<IpAddr>, Failure> {
        let (mut options, mut failure) = (self.options.clone(), Failure::default());
        let timeout = options.timeout.max(Duration::from_secs(1));
        (options.attempts, options.timeout, options.use_hosts_file) = (0, 2 * timeout, ResolveHosts::Never);
        options.ip_strategy = LookupIpStrategy::Ipv4AndIpv6;
        for _ in 0..self.options.attempts.clamp(2, ATTEMPT_COUNT_MAX) {
            for at in 0..servers.len() {
                let (server, config) =
                    (servers[at].ip, ResolverConfig::from_parts(None, Vec::new(), vec![servers[at].clone()]));
                let builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default())
                    .with_options(options.clone());
                let found = match tokio::time::timeout(timeout, async {
                    builder.build()?.lookup_ip(name.clone()).await
                })
                .await
                {
                    Ok(Ok(found)) => found.iter().collect(),
                    Ok(Err(error)) if error.is_no_records_found() => Vec::new(),
                    Ok(Err(error)) => {
                        failure.has_response |= matches!(error, NetError::Dns(_));
                        failure.reason = format!("name server {server}: {error}");
                        continue;
                    }
                    Err(_) => {
                        failure.reason = format!("name server {server} does not respond");
                        continue;
                    }
                };
                if !failure.has_response {
                    servers.swap(0, at);
                }
                return Ok(found);
            }
            // Some firewalls drop queries for IPv6 addresses.
            options.ip_strategy = LookupIpStrategy::Ipv4thenIpv6;
        }
        Err(failure)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_dots_decides_where_the_search_starts() {
        let dns = Dns::parse("search one.test a..b my_net # three\nsearch\noptions ndots:2").unwrap();
        let candidates = |name| {
            Vec::from_iter(dns.candidates(&Name::from_str_relaxed(name).unwrap()).iter().map(Name::to_ascii))
                .join(" ")
        };
        assert_eq!(candidates("my_app.x"), "my_app.x.one.test. my_app.x.my_net. my_app.x.");
        assert_eq!(candidates("a.b.c"), "a.b.c. a.b.c.one.test. a.b.c.my_net.");
        assert_eq!(candidates("a."), "a.");
    }
}
