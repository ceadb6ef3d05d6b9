//! Opens a broker's gRPC and HTTP endpoints, which run on the gateway threads.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use tidemill_admin::health::{self, BrokerFacts};
use tidemill_admin::{
    BrokerHistory, Certificates, DeletionPreview, HistoryLosses, SettingsService, backups, sinks, stages,
    standby,
};
use tidemill_cluster::{ClusterView, ViewTopology};
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::time::Clock;
use tidemill_directory::{DataDirectory, STANDBY};
use tidemill_gateway::{
    Gateway, GatewayConfig, GatewayHandle, GatewayThread, HttpParts, RestAddress, ShardLink,
};
use tidemill_history::audit::AuditSearch;
use tidemill_recovery::coordinator::Coordinator;
use tidemill_rest::{Backends, Routes};
use tidemill_search::scatter::HistorySearch;
use tidemill_shard::wiring::GatewaySide;

use super::errors::{no_thread, unusable};
use super::loggers;
use super::machine::Machine;
use super::running::Wiring;
use super::sinks::LogConsumers;
use crate::config::{Config, ConnectorKind};

/// Binds the gRPC and the HTTP address if their port is 0, so that the broker reports and advertises the actual ports.
///
/// # Errors
/// The address cannot be bound.
pub fn choose_free_ports(config: &mut Config) -> Result<(), Fatal> {
    let is_advertised = config.cluster.advertised_grpc_addr == config.grpc_addr.to_string();
    for address in [&mut config.grpc_addr, &mut config.http_addr].into_iter().filter(|it| it.port() == 0) {
        let bound = config.handed_sockets.bind(*address);
        *address = bound
            .map_err(|error| Fatal::new(ExitCode::Port, format!("cannot listen on {address}: {error}")))?;
    }
    if is_advertised {
        config.cluster.advertised_grpc_addr = config.grpc_addr.to_string();
    }
    Ok(())
}

/// Checks that no other process is listening on the addresses, before the log is replayed.
///
/// # Errors
/// An address is unavailable. The message names the flag to change.
pub fn check_addresses(config: &Config) -> Result<(), Fatal> {
    let required = required_addresses(config);
    let handed = &config.handed_sockets;
    if let Some(address) = handed.unwanted(&served_addresses(config)) {
        let reason = format!(
            "the service manager passed a socket for {address}, but no endpoint uses that address; set --grpc-addr, \
             --http-addr, --rest-addr or --metrics-addr to it"
        );
        return Err(Fatal::new(ExitCode::Port, reason));
    }
    for (index, (flag, address)) in required.iter().enumerate() {
        let is_same = |(_, other): &&(&str, SocketAddr)| other == address && address.port() != 0;
        if let Some((other, _)) = required[..index].iter().find(is_same) {
            let reason = format!("{other} and {flag} are both set to {address}; use different addresses");
            return Err(Fatal::new(ExitCode::Port, reason));
        }
    }
    for (flag, address) in required.into_iter().filter(|(_, address)| !handed.has(*address)) {
        TcpListener::bind(address).map_err(|error| {
            let reason = format!(
                "cannot listen on {address}: {error}; free the port or choose another address with {flag}"
            );
            Fatal::new(ExitCode::Port, reason)
        })?;
    }
    Ok(())
}

/// The addresses on which the gateway serves clients.
fn served_addresses(config: &Config) -> Vec<SocketAddr> {
    let rest = match config.rest_addr {
        RestAddress::Chosen(address) | RestAddress::IfFree(address) => Some(address),
        RestAddress::Nowhere => None,
    };
    let all = [Some(config.grpc_addr), Some(config.http_addr), rest, config.metrics_addr];
    all.into_iter().flatten().collect()
}

/// The addresses without which the broker does not start, each with its flag.
fn required_addresses(config: &Config) -> Vec<(&'static str, SocketAddr)> {
    let mut required = vec![("--grpc-addr", config.grpc_addr), ("--http-addr", config.http_addr)];
    if let RestAddress::Chosen(address) = config.rest_addr {
        required.push(("--rest-addr", address));
    }
    required.extend(config.metrics_addr.map(|address| ("--metrics-addr", address)));
    if config.connectors.has(ConnectorKind::Webhook) {
        required.push(("--webhook-addr", config.connectors.webhook.address));
    }
    if config.cluster.has_peers() {
        required.push(("--peer-addr", config.cluster.peer_addr));
    }
    required
}

/// The settings that the endpoints of a broker and of a standby have in common.
pub(super) fn gateway_config(config: &Config, partition_count: u32, clock: &Clock) -> GatewayConfig {
    GatewayConfig {
        http_address: Some(config.http_addr),
        rest_address: config.rest_addr,
        metrics_address: config.metrics_addr,
        handed_sockets: config.handed_sockets.clone(),
        memory_bytes: config.memory_bytes,
        search_threads: config.host.helper_threads(),
        trusted_proxies: config.security.trusted_proxies.clone(),
        console_hosts: config.settings.console_host.clone().unwrap_or_default(),
        ..GatewayConfig::new(config.grpc_addr, partition_count, clock.clone())
    }
}

/// Opens the endpoints.
///
/// # Errors
/// An address is no longer free, or a thread cannot be started.
pub(super) fn open(
    config: &Config,
    (machine, directory): (&Machine, &DataDirectory),
    view: &Arc<ClusterView>,
    wiring: Wiring,
) -> Result<GatewayHandle, Fatal> {
    let Wiring { gateways, records, consumers, rpc, loading, backup, .. } = wiring;
    let (clock, registry) = (&wiring.clock, &wiring.registry);
    let map = view.map();
    let partition_count = map.distribution().partition_count();
    let mut setup = gateway_config(config, partition_count, clock);
    setup.topics = view.topic_directory().clone();
    setup.placement = config.placement.clone();
    setup.has_both_loopbacks = config.settings.development.is_some();
    setup.security = config.security.open_replicated(&config.data_dir, &setup.topics, clock)?;
    if let (Some(identity), Some(audit)) = (&setup.security.identity, &consumers.audit) {
        identity.set_audit_writer(audit.local.clone());
    }
    setup.is_clock_controlled = config.settings.controlled_clock();
    setup.allows_purge = config.settings.allow_purge();
    setup.has_mcp = config.settings.mcp();
    setup.secrets = config.secrets.clone();
    let files = config.host.files;
    setup.client_count_max = config.host.clients(map.held_count());
    let per_thread = files / 2 / gateways.len();
    setup.connection_count_max = setup.connection_count_max.min(per_thread).max(1);
    setup.http_connection_count_max = setup.http_connection_count_max.min(files / 4 * 3).max(1);
    setup.advertised_address = config.cluster.advertised_grpc_addr.clone();
    let of_default = |shard| {
        let all = map.served_by_shard(shard).into_iter();
        all.filter(|partition| partition.get() <= partition_count).collect()
    };
    let partitions: Vec<Vec<PartitionId>> = (0..map.shard_count()).map(of_default).collect();
    let threads = gateways.into_iter().map(|side| thread(side, &partitions)).collect();
    let topology = ViewTopology(view.clone());
    if let Some(rpc) = &rpc {
        backup.serve_peers(rpc).map_err(|error| no_thread("rpc-backup", &error))?;
    }
    let coordinator =
        Coordinator::new(backup, view.clone(), rpc.clone(), consumers.metadata.clone(), registry);
    let (history, sinks) = (consumers.history.clone(), consumers.sinks.clone());
    let settings = SettingsService::start(
        (crate::config::given(&config.settings), directory.identity().is_candidate()),
        (view.clone(), rpc.clone()),
        consumers.metadata.clone(),
        DeletionPreview { history, sinks, backups: coordinator.clone() },
    )
    .map_err(|error| no_thread("settings", &error))?;
    let client_certificate = setup.security.tls.as_ref().map(|tls| tls.watch().clone());
    let certificates = [("client", client_certificate), ("peer", wiring.peer_certificate)];
    let certificates = certificates.into_iter().filter_map(|(name, watch)| Some((name, watch?))).collect();
    let certificates = Certificates::start(certificates, view.clone(), (clock, registry))
        .map_err(|error| no_thread("expiry", &error))?;
    if config.backup.is_some() {
        coordinator
            .start_automatic(consumers.archive_gaps.clone())
            .and_then(|()| coordinator.start_monitor(registry))
            .map_err(|error| no_thread("backup", &error))?;
    }
    let mut routes = Routes::default();
    wiring.routes.declare(&mut routes, &consumers.exporters);
    backups::declare(&mut routes, &coordinator);
    standby::declare_if_promoted(&mut routes, config.data_dir.join(STANDBY), view, clock)
        .map_err(unusable)?;
    loggers::declare(&mut routes);
    tidemill_admin::config::declare(&mut routes, &settings);
    let history_losses = HistoryLosses::start(
        (view.clone(), consumers.metadata.clone()),
        (consumers.history.clone(), consumers.sinks.clone()),
        clock.clone(),
    )
    .map_err(|error| no_thread("history-losses", &error))?;
    let others = (history_losses, coordinator.clone());
    tidemill_admin::losses::declare(&mut routes, view.clone(), consumers.metadata.clone(), others);
    tidemill_admin::succession::declare(&mut routes, view.clone(), consumers.metadata.clone());
    sinks::declare(&mut routes, &consumers.exporters, &consumers.history);
    stages::declare(&mut routes, view.clone(), registry.clone());

    let LogConsumers { sinks, history, audit, search_client, exporters, .. } = consumers;
    let copying = history.clone();
    let history = history.map(|history| BrokerHistory {
        sinks,
        history,
        records: records.clone(),
        clock: clock.clone(),
    });
    let history = history
        .map(|local| HistorySearch::start(local, search_client, config.host.helper_threads()))
        .transpose();
    let backends = Backends {
        metrics: health::metrics(view.clone(), registry.clone()),
        health: health::health(
            facts(config, machine, directory),
            topology,
            registry.clone(),
            move || loading.percents(),
            (copying, coordinator, certificates),
        ),
        records: Arc::new(records),
        documents: wiring.documents,
        check_exported: Arc::new(move |topic, is_forced| {
            exporters.check_exported(topic, is_forced).map_err(|it| it.to_string())
        }),
        history: history.map_err(|error| no_thread("rpc-history", &error))?.map(|search| search as _),
        audit: audit.map(|it| Arc::new(AuditSearch(it)) as _),
    };
    let parts = HttpParts { backends, routes };
    let opened = Gateway::start(setup, threads, wiring.topology, Some(parts), registry);
    opened.map_err(|error| Fatal::new(ExitCode::Port, format!("cannot open the client endpoints: {error}")))
}

fn facts(config: &Config, machine: &Machine, directory: &DataDirectory) -> BrokerFacts {
    let open =
        Vec::from_iter(config.exposed_endpoints(directory.has_peers()).iter().map(ToString::to_string));
    let fields = tidemill_api::health::Health {
        io: machine.backend_name().to_owned(),
        io_diagnosis: machine.io.probe.diagnosis.clone(),
        durable_step: format!("{:?}", machine.method()),
        flush_may_lose_ms: config.may_lose.time_ms,
        flush_may_lose_kib: config.may_lose.kib,
        auth: config.security.method().name().to_owned(),
        tls: config.security.tls.is_some(),
        open_to_network: open,
        ..Default::default()
    };
    let has_default_replication = config.settings.replication_factor.is_none();
    BrokerFacts { fields, needs_catalog: directory.identity().is_candidate(), has_default_replication }
}

fn thread(side: GatewaySide, partitions: &[Vec<PartitionId>]) -> GatewayThread {
    let ends = side.producers.into_iter().zip(side.consumers).zip(partitions);
    let links = ends.map(|((producer, consumer), partitions)| ShardLink {
        producer,
        consumer,
        partitions: partitions.clone(),
    });
    GatewayThread { sleeper: side.sleeper, links: links.collect() }
}
