//! Searches for a name with the domains and name servers of `resolv.conf`.
//!
//! The order is that of glibc, but a silent server does not use up the caller's timeout: after a short delay, the
//! next one is asked as well. Nothing is remembered between lookups.

use std::ffi::CString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use hickory_proto::op::Query;
use hickory_proto::rr::{Name, RecordType};
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::exchange::{Answer, Failure, Transport};
use crate::exports::numeric;
use crate::lookup::{LookupError, has_route};

#[cfg(test)]
mod tests;

/// The limits of glibc.
const SERVER_COUNT_MAX: usize = 3;
const ATTEMPT_COUNT_MAX: u32 = 5;
const TIMEOUT_SECONDS_MAX: u32 = 30;
const DOT_COUNT_MAX: u32 = 15;

const PORT: u16 = 53;
/// How long a server is the only one that is asked. Servers may know different names, so a healthy one must not lose
/// a race.
const NEXT_SERVER_DELAY: Duration = Duration::from_secs(1);
/// The wait for IPv6 addresses when the answer for IPv4 is sufficient. Some firewalls drop the queries for them.
const IPV6_DELAY: Duration = Duration::from_millis(250);

/// The settings of `resolv.conf`.
pub struct Dns {
    servers: Vec<SocketAddr>,
    domains: Vec<Name>,
    /// A name with this many dots is first tried without a domain.
    dot_count: u32,
    attempt_count: u32,
    wants_ipv6: bool,
    transport: Transport,
}

/// The state of one pass through the candidates for a name.
#[derive(Clone)]
struct Servers {
    /// In the order in which they are asked.
    addresses: Vec<SocketAddr>,
    /// How long each is the only one that is asked.
    delay: Duration,
    attempt_count: u32,
    transport: Transport,
    /// Whether one has answered while an earlier one could still respond.
    has_overtaken: bool,
}

impl Dns {
    /// Ignores what is invalid. Without a name server, it uses the local one.
    pub fn parse(text: &str) -> Self {
        // The parser would let a `search` without domains replace an earlier one.
        let has_value = |line: &&str| {
            line.split(['#', ';']).next().unwrap_or_default().split_whitespace().nth(1).is_some()
        };
        let text = Vec::from_iter(text.lines().filter(has_value)).join("\n");
        let (config, _) = resolv_conf::Config::parse_with_errors(text.as_bytes());
        let servers = config.nameservers.iter().filter_map(|it| numeric(&CString::new(it.to_string()).ok()?));
        let mut servers = Vec::from_iter(servers.take(SERVER_COUNT_MAX));
        if servers.is_empty() {
            servers.push((Ipv4Addr::LOCALHOST, PORT).into());
        }
        servers.iter_mut().for_each(|it| it.set_port(PORT));
        let mut domains = Vec::from_iter(config.get_last_search_or_domain().cloned());
        if domains.is_empty() {
            domains.extend(config.get_system_domain());
        }
        let domains = domains.iter().filter_map(|it| Name::from_str_relaxed(it).ok());
        Self {
            servers,
            domains: domains.filter(|it| !it.is_root()).collect(),
            dot_count: config.ndots.min(DOT_COUNT_MAX),
            attempt_count: config.attempts.clamp(1, ATTEMPT_COUNT_MAX),
            wants_ipv6: !config.no_aaaa,
            transport: Transport {
                timeout: Duration::from_secs(config.timeout.clamp(1, TIMEOUT_SECONDS_MAX).into()),
                uses_tcp: config.use_vc,
                uses_edns: config.edns0,
            },
        }
    }

    /// Runs the lookup on a separate thread and waits, because the caller may be inside a Tokio runtime.
    pub fn look_up(&self, name: &Name) -> Result<Vec<IpAddr>, LookupError> {
        let run = || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build();
            let (runtime, mut servers) =
                (runtime.map_err(LookupError::failed)?, self.pass(NEXT_SERVER_DELAY));
            let found = runtime.block_on(self.search(name, &mut servers));
            if found.is_err() && servers.has_overtaken && self.transport.timeout > NEXT_SERVER_DELAY {
                // A slow server may be the only one that knows the name.
                return runtime.block_on(self.search(name, &mut self.pass(self.transport.timeout)));
            }
            found
        };
        std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("resolver".to_owned()).spawn_scoped(scope, run);
            thread
                .map_err(LookupError::failed)?
                .join()
                .map_err(|_| LookupError::failed("the resolver has panicked"))?
        })
    }

    fn pass(&self, delay: Duration) -> Servers {
        let Self { attempt_count, transport, .. } = *self;
        Servers { addresses: self.servers.clone(), delay, attempt_count, transport, has_overtaken: false }
    }

    /// The full names to try, in order.
    fn candidates(&self, name: &Name) -> Vec<Name> {
        let domains = self.domains.iter().filter(|_| !name.is_fqdn());
        let mut names = Vec::from_iter(domains.filter_map(|it| name.clone().append_domain(it).ok()));
        let (mut absolute, has_dots) = (name.clone(), u32::from(name.num_labels()) > self.dot_count);
        absolute.set_fqdn(true);
        names.insert(if has_dots { 0 } else { names.len() }, absolute);
        names
    }

    /// As in glibc, a domain without any response excludes the later ones, which may have another host with the name.
    /// The name itself is always tried.
    async fn search(&self, name: &Name, servers: &mut Servers) -> Result<Vec<IpAddr>, LookupError> {
        let (mut outcome, mut skips_domains) = (LookupError::NotFound, false);
        for candidate in self.candidates(name) {
            let has_domain = candidate.num_labels() > name.num_labels();
            if has_domain && skips_domains {
                continue;
            }
            match self.addresses(candidate, servers).await {
                Ok(found) if found.is_empty() => {}
                Ok(found) => return Ok(found),
                Err(Failure { reason, has_response }) => {
                    skips_domains |= has_domain && !has_response;
                    outcome = LookupError::Failed(reason);
                }
            }
        }
        Err(outcome)
    }

    /// Asks for both families at once. The addresses of one are a result, even if the other fails.
    async fn addresses(&self, name: Name, servers: &mut Servers) -> Result<Vec<IpAddr>, Failure> {
        let mut ipv6 = JoinSet::new();
        if self.wants_ipv6 {
            let (mut servers, query) = (servers.clone(), Query::query(name.clone(), RecordType::AAAA));
            ipv6.spawn(async move { (servers.ask(query).await, servers.has_overtaken) });
        }
        let ipv4 = servers.ask(Query::query(name, RecordType::A)).await;
        let is_sufficient = match &ipv4 {
            Ok(Answer::NoName) => true,
            Ok(Answer::Addresses(found)) => found.iter().copied().any(has_route),
            Err(_) => false,
        };
        let (mut answers, wait) = (vec![ipv4], if is_sufficient { IPV6_DELAY } else { Duration::MAX });
        if let Ok(Some(joined)) = timeout(wait, ipv6.join_next()).await {
            let (answer, has_overtaken) = joined.expect("a query does not panic");
            servers.has_overtaken |= has_overtaken;
            answers.push(answer);
        }
        let has_response = answers.iter().any(|it| !matches!(it, Err(Failure { has_response: false, .. })));
        let (mut found, mut reason) = (Vec::new(), None);
        for answer in answers {
            match answer {
                Ok(Answer::NoName) => {}
                Ok(Answer::Addresses(addresses)) => found.extend(addresses),
                Err(failure) => reason = reason.or(Some(failure.reason)),
            }
        }
        match reason {
            Some(reason) if found.is_empty() && !is_sufficient => Err(Failure { reason, has_response }),
            _ => Ok(found),
        }
    }
}

impl Servers {
    /// Returns the first answer. The next server is asked as soon as one fails, or after the delay. Those that are
    /// overtaken come last from then on, so that they delay only one candidate.
    async fn ask(&mut self, query: Query) -> Result<Answer, Failure> {
        let mut failure = Failure::default();
        for _ in 0..self.attempt_count {
            let (mut waiting, mut running) = (self.addresses.clone().into_iter(), JoinSet::new());
            let mut silent = Vec::new();
            loop {
                if let Some(server) = waiting.next() {
                    let exchange = self.transport.exchange(server, query.clone());
                    running.spawn(async move { (server, exchange.await) });
                    silent.push(server);
                }
                let Ok(next) = timeout(self.delay, running.join_next()).await else { continue };
                let Some(joined) = next else { break };
                match joined.expect("an exchange does not panic") {
                    (server, Ok(answer)) => {
                        silent.truncate(silent.iter().position(|it| *it == server).unwrap_or_default());
                        self.addresses.sort_by_key(|it| silent.contains(it));
                        self.has_overtaken |= !silent.is_empty() && !running.is_empty();
                        return Ok(answer);
                    }
                    (server, Err(Failure { reason, has_response })) => {
                        silent.retain(|it| *it != server || !has_response);
                        failure = Failure { reason, has_response: failure.has_response || has_response };
                    }
                }
            }
        }
        Err(failure)
    }
}
