//! A gateway with fake shards: threads at the other end of the rings, with job lists and scripted responses. Tests inspect
//! and control them.

mod shard;

pub use shard::FakeShard;

use std::sync::Arc;

use serde_json::json;
use tidemill_cluster::Topic;
use tidemill_cluster::topology::TopologySource;
use tidemill_cluster::topology::{Broker, Health, Replica, Role, Topology};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::limits::FRAME_BYTES_MAX;
use tidemill_core::metrics::Registry;
use tidemill_core::ring::ring;
use tidemill_core::time::Clock;
use tidemill_core::wake::waker;
use tidemill_dispatch::auth::declare::*;
use tidemill_documents::DocumentError;
use tidemill_gateway::{
    Gateway, GatewayConfig, GatewayHandle, GatewayThread, HttpParts, RestAddress, Security, ShardLink,
};
use tidemill_grpc::proto::GatewayClient;
use tidemill_rest::{
    AdminRequest, Backends, HealthStatus, HttpResult, RecordError, RecordRequest, RecordSource, Routes,
    TailRequest,
};
use tidemill_search::{Lookup, Request, Response, Scope, Search, SearchError, Searcher};
use tonic::transport::Channel;

/// Configuration of a [`World`].
pub struct Setup {
    pub threads: usize,
    /// The partitions of each shard.
    pub shards: Vec<Vec<u32>>,
    pub ring_bytes: usize,
    pub request_timeout_ms: u64,
    pub open_request_count_max: usize,
    pub http_connection_count_max: usize,
    pub client_count_max: usize,
    pub security: Security,
    /// In addition to the default topic.
    pub topics: Vec<Topic>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            threads: 1,
            shards: vec![vec![1]],
            ring_bytes: 64 * 1024,
            request_timeout_ms: 15_000,
            open_request_count_max: 65_536,
            http_connection_count_max: 1024,
            client_count_max: usize::MAX,
            security: Security::default(),
            topics: Vec::new(),
        }
    }
}

/// A gateway and its shards.
pub struct World {
    pub gateway: GatewayHandle,
    pub shards: Vec<FakeShard>,
    pub registry: Registry,
}

impl World {
    pub fn start(setup: Setup) -> Self {
        let mut shards: Vec<FakeShard> = setup.shards.iter().map(|_| FakeShard::default()).collect();
        let mut threads = Vec::new();
        for _ in 0..setup.threads {
            let (sleeper, gateway_waker) = waker().unwrap();
            let mut links = Vec::new();
            for (shard, partitions) in shards.iter_mut().zip(&setup.shards) {
                let shard_waker = shard.waker();
                let (producer, shard_end) =
                    ring(setup.ring_bytes, FRAME_BYTES_MAX, shard_waker.clone(), Some(gateway_waker.clone()));
                let (shard_start, consumer) =
                    ring(256 * 1024, FRAME_BYTES_MAX, gateway_waker.clone(), Some(shard_waker));
                shard.add_rings(shard_end, shard_start);
                let ids = partitions.iter().copied().map(PartitionId::of).collect();
                links.push(ShardLink { producer, consumer, partitions: ids });
            }
            threads.push(GatewayThread { sleeper, links });
        }
        shards.iter_mut().for_each(FakeShard::start);
        let partition_count = setup.shards.iter().map(Vec::len).sum::<usize>() as u32;
        let mut config =
            GatewayConfig::new("127.0.0.1:0".parse().unwrap(), partition_count.max(1), Clock::system());
        let any_port = "127.0.0.1:0".parse().unwrap();
        config.http_address = Some(any_port);
        config.rest_address = RestAddress::Chosen(any_port);
        config.metrics_address = Some(any_port);
        config.advertised_address = "127.0.0.1:26501".to_owned();
        config.request_timeout_ms = setup.request_timeout_ms;
        config.open_request_count_max = setup.open_request_count_max;
        config.http_connection_count_max = setup.http_connection_count_max;
        config.client_count_max = setup.client_count_max;
        config.security = setup.security;
        // The `Host` header that tests send.
        config.console_hosts = vec!["x".to_owned()];
        setup.topics.into_iter().for_each(|topic| assert!(config.topics.put(topic)));
        // Disable probes, so that tests rely on notifications even if the machine stalls.
        config.probe_ms = 600_000;
        config.drain_ms = 60_000;
        let registry = Registry::new();
        let http = http_parts(registry.clone());
        let topology = Arc::new(OneBroker { partition_count });
        let gateway = Gateway::start(config, threads, topology, Some(http), &registry).unwrap();
        Self { gateway, shards, registry }
    }

    pub async fn client(&self) -> GatewayClient<Channel> {
        GatewayClient::connect(format!("http://{}", self.gateway.address())).await.unwrap()
    }

    /// The value of a metric of the first thread.
    pub fn metric(&self, name: &str) -> i64 {
        let mut text = String::new();
        self.registry.render(&mut text);
        let line = text.lines().find(|line| line.starts_with(&format!("{name}{{")));
        let line = line.unwrap_or_else(|| panic!("no metric {name} in\n{text}"));
        line.rsplit(' ').next().unwrap().parse().unwrap()
    }
}

/// Waits for a condition. The one-minute timeout allows for busy machines.
pub async fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    for _ in 0..12_000 {
        if holds() {
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    }
    panic!("never: {what}");
}

struct OneBroker {
    partition_count: u32,
}

impl TopologySource for OneBroker {
    fn topology(&self) -> Topology {
        let replica = |partition_id| Replica { partition_id, role: Role::Leader, health: Health::Healthy };
        let partitions = (1..=self.partition_count).map(replica).collect();
        let broker =
            Broker { node_id: BrokerId::FIRST, host: "127.0.0.1".to_owned(), port: 26501, partitions };
        Topology {
            brokers: vec![broker],
            cluster_size: 1,
            partition_count: self.partition_count,
            replication_factor: 1,
            cluster_id: String::new(),
        }
    }

    fn broker_id(&self) -> BrokerId {
        BrokerId::FIRST
    }
}

fn http_parts(registry: Registry) -> HttpParts {
    let mut routes = Routes::default();
    let echo = |request: &AdminRequest| Ok(format!("POST {}", str::from_utf8(&request.body).unwrap()));
    routes
        .add_blocking("POST /test/echo", Full(SystemChange), echo, "Returns the body")
        .audit(AuditKind::admin(Update));
    routes.add_blocking(
        "GET /test/broken",
        Full(SystemRead),
        |_| -> HttpResult<bool> { panic!("told to fail") },
        "Panics",
    );
    let backends = Backends {
        metrics: Arc::new(move |text: &mut String| registry.render(text)),
        health: Arc::new(|json: &mut String| {
            json.push_str("{\"status\":\"DEGRADED\"}");
            HealthStatus { is_live: true, is_ready: false }
        }),
        records: Arc::new(Lines),
        history: Some(Arc::new(EchoSearch)),
        audit: Some(Arc::new(EchoSearch)),
        documents: Err(DocumentError::NoStore("There is no document store".to_owned())),
        check_exported: Arc::new(|_, _| Ok(false)),
    };
    HttpParts { backends, routes }
}

/// Responds with the request's key and scope.
struct EchoSearch;

impl Searcher for EchoSearch {
    fn search(&self, request: &Request, scope: &Scope) -> Result<Response, SearchError> {
        match &request.search {
            Search::One(_) if request.key == Some(5) => Err(SearchError::NotFound("no incident".into())),
            Search::One(Lookup::Resource(..)) => Ok(Response::Xml("<a/>".into())),
            Search::One(Lookup::TaskForm(_)) => Ok(Response::Empty),
            _ => Ok(Response::json(&json!({
                "key": request.key, "tenants": scope.tenants,
                "partitions": scope.partitions,
                "patterns": scope.visibility.as_ref().map(|visibility| visibility.patterns()),
            }))),
        }
    }
}

struct Lines;

impl RecordSource for Lines {
    fn read(&self, request: &RecordRequest, lines: &mut String) -> Result<(), RecordError> {
        if request.partition_id.get() != 1 {
            return Err(RecordError::Unreadable(format!("there is no partition {}", request.partition_id)));
        }
        for position in request.from..request.from + 2 {
            lines.push_str(&format!("{{\"position\":{position}}}\n"));
        }
        Ok(())
    }

    fn tail(&self, request: &TailRequest) -> Result<String, RecordError> {
        Ok(format!("{:?}", request.partitions))
    }

    fn mark(&self, partition_id: tidemill_core::ids::PartitionId) -> u64 {
        assert_ne!(partition_id.get(), 2, "told to fail");
        0
    }
}
