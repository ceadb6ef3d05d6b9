//! Queries the name servers of `resolv.conf` in their order, as glibc does.

use std::net::IpAddr;

use hickory_resolver::Resolver;
use hickory_resolver::config::{LookupIpStrategy, ResolveHosts, ResolverConfig, ResolverOpts};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::system_conf::parse_resolv_conf;

use crate::lookup::LookupError;

/// The limits of glibc.
const SERVER_COUNT_MAX: usize = 3;
const ATTEMPT_COUNT_MAX: usize = 5;

/// The settings of `resolv.conf`.
pub struct Dns {
    config: ResolverConfig,
    options: ResolverOpts,
}

impl Dns {
    /// Without a name server, it uses the local one.
    pub fn parse(text: &str) -> Result<Self, LookupError> {
        let parsed =
            parse_resolv_conf(text).or_else(|_| parse_resolv_conf(format!("{text}\nnameserver 127.0.0.1")));
        let (config, options) = parsed.map_err(LookupError::failed)?;
        Ok(Self { config, options })
    }

    /// Blocks on a thread of its own, because the caller's may belong to another runtime.
    pub fn look_up(&self, name: &str) -> Result<Vec<IpAddr>, LookupError> {
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build();
            runtime.map_err(LookupError::failed)?.block_on(self.query_servers(name))
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("resolver".to_owned()).spawn_scoped(scope, run);
            thread
                .map_err(LookupError::failed)?
                .join()
                .map_err(|_| LookupError::failed("the resolver has panicked"))?
        })
    }

    /// The library would query several servers at once and take the first response, although they may know different names.
    async fn query_servers(&self, name: &str) -> Result<Vec<IpAddr>, LookupError> {
        let (search, mut reason) = (self.config.search(), String::new());
        let (domain, timeout) = (self.config.domain().filter(|_| search.is_empty()), self.options.timeout);
        let timeout = timeout.max(std::time::Duration::from_secs(1));
        for attempt in 1..=self.options.attempts.clamp(2, ATTEMPT_COUNT_MAX) as u32 {
            for server in self.config.name_servers().iter().take(SERVER_COUNT_MAX) {
                let mut options = self.options.clone();
                // The outer timeout comes first, so that a lost response does not lead to the next search domain.
                (options.attempts, options.timeout, options.use_hosts_file) =
                    (0, timeout * 2 * attempt, ResolveHosts::Never);
                // Some firewalls drop queries for IPv6 addresses.
                options.ip_strategy =
                    if attempt == 1 { LookupIpStrategy::Ipv4AndIpv6 } else { LookupIpStrategy::Ipv4thenIpv6 };
                let config =
                    ResolverConfig::from_parts(domain.cloned(), search.to_vec(), vec![server.clone()]);
                let builder = Resolver::builder_with_config(config, TokioRuntimeProvider::default());
                let resolver = builder.with_options(options).build().map_err(LookupError::failed)?;
                reason = match tokio::time::timeout(timeout * attempt, resolver.lookup_ip(name)).await {
                    Ok(Ok(found)) => return Ok(found.iter().collect()),
                    Ok(Err(error)) if error.is_no_records_found() => return Err(LookupError::NotFound),
                    Ok(Err(error)) => format!("name server {}: {error}", server.ip),
                    Err(_) => format!("name server {} does not respond", server.ip),
                };
            }
        }
        Err(LookupError::Failed(reason))
    }
}
