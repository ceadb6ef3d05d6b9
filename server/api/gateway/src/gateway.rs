//! Gateway startup and shutdown.

use std::io;
use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::Duration;

use axum::Router;
use tidemill_cluster::topology::TopologySource;
use tidemill_cluster::{Topic, TopicDirectory};
use tidemill_core::background;
use tidemill_core::limits::{
    CLIENT_CONNECTION_COUNT_MAX, GATEWAY_COUNT_MAX, HTTP_CONNECTION_COUNT_MAX, OPEN_REQUEST_COUNT_MAX,
    PARKED_POLL_MS_DEFAULT,
};
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_core::wake::Sleeper;
use tidemill_dispatch::auth::Guard;
use tidemill_dispatch::auth::TrustedProxies;
use tidemill_dispatch::{
    GatewayMetrics, JobAvailability, OpenStreams, PROBE_MS_DEFAULT, PlacementSettings, RequestsConfig,
    ShardLink,
};
use tidemill_identity::{EndpointTls, Identity};
use tidemill_rest::{Backends, RestConfig, Routers, Routes, helper_thread_count, routers};
use tokio::sync::watch;

use crate::endpoint::{ConnectionLimit, Endpoint, ThreadConnections};
use crate::listen::{HandedSockets, ipv6_loopback, listener};
use crate::local::{LocalClient, LocalService};
use crate::thread::{Listener, ThreadPlan, run};

/// The default request timeout, which matches Zeebe's.
const REQUEST_TIMEOUT_MS_DEFAULT: u64 = 15_000;

/// Connections to the address for scrapers and probes.
const SCRAPER_COUNT_MAX: usize = 256;

/// How long a shutdown waits for open requests, ms.
const DRAIN_MS_DEFAULT: u64 = 3000;

/// A second HTTP address, at which Camunda's clients expect the API.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestAddress {
    /// Disabled.
    #[default]
    Nowhere,
    /// Startup fails if this address is in use.
    Chosen(SocketAddr),
    /// If this address is in use, the gateway logs that and starts without it.
    IfFree(SocketAddr),
}

/// Gateway configuration.
#[derive(Debug, Clone)]
pub struct GatewayConfig {
    /// The gRPC address; port 0 picks a free port.
    pub address: SocketAddr,
    /// The HTTP address; `None` disables it.
    pub http_address: Option<SocketAddr>,
    /// The second HTTP address.
    pub rest_address: RestAddress,
    /// An address for metrics and health only; `None` disables it.
    pub metrics_address: Option<SocketAddr>,
    /// Inherited sockets, used instead of binding their addresses.
    pub handed_sockets: HandedSockets,
    /// Whether each address on `127.0.0.1` is also served on `[::1]`.
    pub has_both_loopbacks: bool,
    /// This broker's `host:port`, for timeout messages.
    pub advertised_address: String,
    /// The cluster's topics, including remote partitions, because messages are hashed over all partitions of a topic.
    pub topics: Arc<TopicDirectory>,
    /// Placement for topics without their own policy.
    pub placement: PlacementSettings,
    /// Limit for gRPC connections per thread; more are closed at once.
    pub connection_count_max: usize,
    /// Limit for HTTP connections per address.
    pub http_connection_count_max: usize,
    /// Limit for all client connections. A seventh is reserved for gRPC.
    pub client_count_max: usize,
    /// Limit for open requests per thread; more are refused.
    pub open_request_count_max: usize,
    /// The timeout of requests that have none, ms.
    pub request_timeout_ms: u64,
    /// The timeout of polls that have none, ms.
    pub long_poll_ms: u64,
    /// A waiting poll retries after this time even without a notification, ms.
    pub probe_ms: u64,
    /// How long a shutdown waits for open requests, ms.
    pub drain_ms: u64,
    /// Clients may stop the engine's clock.
    pub is_clock_controlled: bool,
    /// Whether clients may delete all process data.
    pub allows_purge: bool,
    /// Whether the MCP server is enabled.
    pub has_mcp: bool,
    /// The secrets that are put into activated jobs.
    pub secrets: tidemill_secrets::Secrets,
    /// The broker's memory budget.
    pub memory_bytes: u64,
    /// The number of searches that the host can run at once.
    pub search_threads: usize,
    /// Authentication and TLS.
    pub security: Security,
    /// Host names of the console in addition to the machine's; `*` for all.
    pub console_hosts: Vec<String>,
    /// Reverse proxies whose `X-Forwarded-*` headers are trusted.
    pub trusted_proxies: TrustedProxies,
    /// The broker's clock. Commands are timestamped to measure their latency to the shard.
    pub clock: Clock,
}

impl GatewayConfig {
    /// The defaults, for an address and a number of partitions, all of the default topic.
    pub fn new(address: SocketAddr, partition_count: u32, clock: Clock) -> Self {
        Self {
            address,
            http_address: None,
            rest_address: RestAddress::Nowhere,
            metrics_address: None,
            handed_sockets: HandedSockets::default(),
            has_both_loopbacks: false,
            advertised_address: address.to_string(),
            topics: Arc::new(TopicDirectory::new(Topic::default_one(partition_count, 1))),
            placement: PlacementSettings::default(),
            connection_count_max: CLIENT_CONNECTION_COUNT_MAX,
            http_connection_count_max: HTTP_CONNECTION_COUNT_MAX,
            client_count_max: usize::MAX,
            open_request_count_max: OPEN_REQUEST_COUNT_MAX,
            request_timeout_ms: REQUEST_TIMEOUT_MS_DEFAULT,
            long_poll_ms: PARKED_POLL_MS_DEFAULT,
            probe_ms: PROBE_MS_DEFAULT,
            drain_ms: DRAIN_MS_DEFAULT,
            is_clock_controlled: false,
            allows_purge: false,
            has_mcp: false,
            secrets: Default::default(),
            memory_bytes: u64::MAX,
            search_threads: 1,
            security: Security::default(),
            console_hosts: Vec::new(),
            trusted_proxies: TrustedProxies::default(),
            clock,
        }
    }
}

/// Authentication and TLS.
#[derive(Clone, Debug, Default)]
pub struct Security {
    /// `None` disables authentication.
    pub identity: Option<Arc<Identity>>,
    /// `None` disables TLS.
    pub tls: Option<Arc<EndpointTls>>,
}

/// The broker's part of the HTTP API.
pub struct HttpParts {
    /// The backends of the standard routes.
    pub backends: Backends,
    /// Its own routes.
    pub routes: Routes,
}

/// The inputs of one gateway thread.
pub struct GatewayThread {
    /// Shards wake the thread through this; the rings in `links` hold its waker. See `core::wake::waker`.
    pub sleeper: Sleeper,
    /// One per shard, in the same order on every thread.
    pub links: Vec<ShardLink>,
}

/// Starts gateways.
#[derive(Debug)]
pub struct Gateway;

/// A running gateway; dropping it starts a shutdown without waiting for the threads.
#[derive(Debug)]
pub struct GatewayHandle {
    address: SocketAddr,
    http: HttpAddresses,
    local: Option<LocalClient>,
    shutdown: watch::Sender<bool>,
    threads: Vec<JoinHandle<io::Result<()>>>,
}

impl Gateway {
    /// Binds the addresses and starts one thread for each of `threads`.
    ///
    /// # Errors
    /// An address cannot be bound, or a thread cannot be started.
    pub fn start(
        config: GatewayConfig,
        threads: Vec<GatewayThread>,
        topology: Arc<dyn TopologySource>,
        http: Option<HttpParts>,
        registry: &Registry,
    ) -> io::Result<GatewayHandle> {
        assert!((1..=GATEWAY_COUNT_MAX).contains(&threads.len()), "{} gateway threads", threads.len());
        let (count, open_streams, availability) =
            (threads.len(), Arc::new(OpenStreams::default()), Arc::default());
        let metrics = Vec::from_iter((0..count).map(|index| GatewayMetrics::register(registry, index)));
        let mut listeners = Listeners {
            config: &config,
            thread_count: count,
            all_clients: Arc::default(),
            opened: Vec::new(),
        };
        let address = listeners.open_grpc(&metrics)?;
        if threads[0].links.is_empty() {
            // A standby has no shards. It closes the gRPC port, so that clients and load balancers try another address.
            listeners.opened.clear();
        }
        let routers = http.map(|parts| {
            routers(rest_config(&config, &topology, &open_streams), parts.backends, parts.routes, registry)
        });
        // Building the OpenAPI document needs more memory than an idle broker uses.
        tidemill_core::platform::release_free_memory();
        let http =
            routers.as_ref().map(|routers| listeners.open_http(routers)).transpose()?.unwrap_or_default();
        let resource_history = routers.as_ref().map(|routers| routers.resource_history.clone());
        let (mut local_services, local) =
            routers.map(|routers| LocalService::for_threads(&routers.all, count)).unzip();
        let (inboxes, receivers): (Vec<_>, Vec<_>) =
            (0..count).map(|_| tokio::sync::mpsc::unbounded_channel()).unzip();
        let (shutdown, receiver) = watch::channel(false);
        let (started, starts) = mpsc::channel();
        let mut handle = GatewayHandle { address, http, local, shutdown, threads: Vec::new() };
        for (index, ((thread, metrics), inbox)) in threads.into_iter().zip(metrics).zip(receivers).enumerate()
        {
            let plan = ThreadPlan {
                config: requests_config(&config, index, &availability),
                helper_count: helper_thread_count(config.search_threads),
                memory_bytes: config.memory_bytes / count as u64,
                drain: Duration::from_millis(config.drain_ms),
                listeners: std::mem::take(&mut listeners.opened),
                inboxes: inboxes.clone(),
                inbox,
                local: local_services.as_mut().and_then(Vec::pop),
                thread,
                topology: topology.clone(),
                open_streams: open_streams.clone(),
                resource_history: resource_history.clone(),
                metrics,
                guard: config
                    .security
                    .identity
                    .clone()
                    .map(|identity| Guard::new(identity, config.trusted_proxies.clone())),
                identity: config.security.identity.clone().filter(|_| index == 0),
                clock: config.clock.clone(),
                shutdown: receiver.clone(),
                started: started.clone(),
            };
            handle.threads.push(background::spawn(&format!("gateway-{index}"), move || run(plan))?);
        }
        drop((started, inboxes));
        if starts.iter().take(handle.threads.len()).count() < handle.threads.len() {
            // The thread that failed returns the error.
            handle.shutdown()?;
            return Err(io::Error::other("a gateway thread failed to start"));
        }
        Ok(handle)
    }
}

/// The bound HTTP addresses.
#[derive(Clone, Copy, Debug, Default)]
struct HttpAddresses {
    http: Option<SocketAddr>,
    rest: Option<SocketAddr>,
    metrics: Option<SocketAddr>,
}

fn rest_config(
    config: &GatewayConfig,
    topology: &Arc<dyn TopologySource>,
    open_streams: &Arc<OpenStreams>,
) -> RestConfig {
    RestConfig {
        topology: topology.clone(),
        open_streams: open_streams.clone(),
        identity: config.security.identity.clone(),
        has_tls: config.security.tls.is_some(),
        console_hosts: config.console_hosts.clone(),
        trusted_proxies: config.trusted_proxies.clone(),
        is_clock_controlled: config.is_clock_controlled,
        allows_purge: config.allows_purge,
        has_mcp: config.has_mcp,
        topics: config.topics.clone(),
        secrets: config.secrets.clone(),
        clock: config.clock.clone(),
        memory_bytes: config.memory_bytes,
        search_threads: config.search_threads,
        rpcs: tidemill_grpc::operations(),
    }
}

/// Opens the sockets of a gateway.
struct Listeners<'a> {
    config: &'a GatewayConfig,
    thread_count: usize,
    all_clients: Arc<AtomicUsize>,
    opened: Vec<Listener>,
}

impl Listeners<'_> {
    fn add(&mut self, socket: TcpListener, endpoint: Endpoint) -> io::Result<SocketAddr> {
        let (address, endpoint) = (socket.local_addr()?, Arc::new(endpoint));
        let second_loopback = self.config.has_both_loopbacks.then(|| ipv6_loopback(address)).flatten();
        self.opened
            .extend(std::iter::once(socket).chain(second_loopback).map(|socket| (socket, endpoint.clone())));
        Ok(address)
    }

    fn open_grpc(&mut self, metrics: &[GatewayMetrics]) -> io::Result<SocketAddr> {
        let (config, all) = (self.config, self.all_clients.clone());
        let limit = ConnectionLimit {
            own_max: config.connection_count_max * self.thread_count,
            all,
            all_max: config.client_count_max,
        };
        let threads = metrics
            .iter()
            .map(|it| ThreadConnections { count: it.connections.clone(), idle: Arc::default() })
            .collect();
        self.add(
            listener(config.address, &config.handed_sockets)?,
            Endpoint { router: None, tls: config.security.tls.clone(), limit, threads },
        )
    }

    fn open_http(&mut self, routers: &Routers) -> io::Result<HttpAddresses> {
        let (config, own_max) = (self.config, self.config.http_connection_count_max);
        let of_clients = ConnectionLimit {
            own_max,
            all: self.all_clients.clone(),
            all_max: config.client_count_max / 7 * 6,
        };
        // A separate limit, so that probes work while clients use all of theirs.
        let of_scrapers = ConnectionLimit {
            own_max: own_max.min(SCRAPER_COUNT_MAX),
            all: Arc::default(),
            all_max: usize::MAX,
        };
        let mut open = |socket: Option<TcpListener>, router: &Router, tls, limit| {
            let threads = (0..self.thread_count).map(|_| ThreadConnections::default()).collect();
            socket
                .map(|socket| {
                    self.add(socket, Endpoint { router: Some(router.clone()), tls, limit, threads })
                })
                .transpose()
        };
        let (tls, handed) = (&config.security.tls, &config.handed_sockets);
        let bind = |address: Option<SocketAddr>| address.map(|address| listener(address, handed)).transpose();
        Ok(HttpAddresses {
            http: open(bind(config.http_address)?, &routers.all, tls.clone(), of_clients.clone())?,
            metrics: open(bind(config.metrics_address)?, &routers.scrapers, None, of_scrapers)?,
            rest: open(rest_listener(config.rest_address, handed)?, &routers.all, tls.clone(), of_clients)?,
        })
    }
}

fn rest_listener(address: RestAddress, handed: &HandedSockets) -> io::Result<Option<TcpListener>> {
    match address {
        RestAddress::Nowhere => Ok(None),
        RestAddress::Chosen(address) => listener(address, handed).map(Some),
        RestAddress::IfFree(address) => match listener(address, handed) {
            Ok(socket) => Ok(Some(socket)),
            Err(error) => {
                tracing::info!(%address, "cannot listen on the default REST address: {error}; the REST API is still \
                    served on --http-addr, or set --rest-addr");
                Ok(None)
            }
        },
    }
}

fn requests_config(
    config: &GatewayConfig,
    thread: usize,
    availability: &Arc<JobAvailability>,
) -> RequestsConfig {
    RequestsConfig {
        availability: availability.clone(),
        thread,
        topics: config.topics.clone(),
        placement: config.placement.clone(),
        open_request_count_max: config.open_request_count_max.min(OPEN_REQUEST_COUNT_MAX),
        request_timeout_ms: config.request_timeout_ms,
        long_poll_ms: config.long_poll_ms,
        probe_ms: config.probe_ms,
        address: config.advertised_address.clone(),
        secrets: config.secrets.clone(),
    }
}

impl GatewayHandle {
    /// The bound gRPC address.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// A client of the HTTP API for the broker itself; `None` if there is no HTTP API.
    pub fn local_client(&self) -> Option<LocalClient> {
        self.local.clone()
    }

    /// The bound HTTP address.
    pub fn http_address(&self) -> Option<SocketAddr> {
        self.http.http
    }

    /// The bound second HTTP address, for Camunda's REST clients.
    pub fn rest_address(&self) -> Option<SocketAddr> {
        self.http.rest
    }

    /// The bound address for metrics and health only.
    pub fn metrics_address(&self) -> Option<SocketAddr> {
        self.http.metrics
    }

    /// Starts a shutdown without waiting for it: new requests are refused and open ones are completed.
    pub fn begin_shutdown(&self) {
        self.shutdown.send_replace(true);
    }

    /// Shuts down and waits for the threads, for little more than `drain_ms`. The shards must still be running.
    ///
    /// # Errors
    /// A thread had failed.
    pub fn shutdown(self) -> io::Result<()> {
        self.begin_shutdown();
        let mut all = Ok(());
        for thread in self.threads {
            // Join all threads, even after an error.
            all = all.and(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)));
        }
        all
    }
}
