//! The HTTP routes, health and metrics of a standby broker.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_api::health::StandbyHealth;
use tidemill_backup::BackupError;
use tidemill_backup::standby::{Mirror, Phase, Promotion, RecoveryPoint, Status};
use tidemill_cluster::ClusterView;
use tidemill_cluster::topology::{Topology, TopologySource};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::metrics::Registry;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_dispatch::auth::declare::*;
use tidemill_documents::DocumentError;
use tidemill_recovery::Standby;
use tidemill_rest::{
    AdminRequest, Backends, HealthStatus, HttpResponse, HttpResult, NoContent, RecordError, RecordRequest,
    RecordSource, Routes, TailRequest, TextSource,
};

use crate::routes::{add_change, bind};

const UNAVAILABLE: &str =
    "This broker is a standby and serves no clients until it is promoted; see `tidemill standby status`";
/// How often a promoted broker checks whether all partitions have started.
const START_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A standby has no partitions.
struct NoPartitions {
    node_id: BrokerId,
}

impl TopologySource for NoPartitions {
    fn topology(&self) -> Topology {
        Topology::default()
    }

    fn broker_id(&self) -> BrokerId {
        self.node_id
    }
}

impl RecordSource for NoPartitions {
    fn read(&self, _: &RecordRequest, _: &mut String) -> Result<(), RecordError> {
        Err(RecordError::NoReplica(UNAVAILABLE.to_owned()))
    }

    fn tail(&self, _: &TailRequest) -> Result<String, RecordError> {
        Err(RecordError::NoReplica(UNAVAILABLE.to_owned()))
    }

    fn mark(&self, _: PartitionId) -> u64 {
        0
    }
}

/// The topology, the backends and the routes of a standby.
pub fn endpoints(
    standby: &Arc<Standby>,
    registry: &Registry,
) -> (Arc<impl TopologySource + use<>>, Backends, Routes) {
    let source = Arc::new(NoPartitions { node_id: standby.node_id() });
    let backends = Backends {
        metrics: metrics(Arc::clone(standby), registry.clone()),
        health: health(Arc::clone(standby)),
        records: source.clone(),
        history: None,
        audit: None,
        documents: Err(DocumentError::NoStore(UNAVAILABLE.to_owned())),
        check_exported: Arc::new(|_, _| Err(UNAVAILABLE.to_owned())),
    };
    (source, backends, routes(standby))
}

fn conflict(reason: impl std::fmt::Display) -> HttpResponse {
    HttpResponse::message(409, reason)
}

fn declare_status(
    routes: &mut Routes,
    get: impl Fn(&AdminRequest) -> HttpResult<Status> + Send + Sync + 'static,
) {
    routes.tag = "Standby";
    routes.add_blocking("GET /standby", Full(SystemRead), get, "Get the state of this standby broker");
}

fn routes(standby: &Arc<Standby>) -> Routes {
    let mut routes = Routes::without_clients(UNAVAILABLE);
    let own = Arc::clone(standby);
    declare_status(&mut routes, move |_| Ok(own.status()));
    let check = bind(standby, |own, request| own.check(request.json()?).map_err(conflict));
    routes
        .add_blocking(
            "POST /standby/check",
            Full(SystemRead),
            check,
            "Check a recovery point for a promotion",
        )
        .accepts::<RecoveryPoint>();
    let accept =
        bind(standby, |own, request| own.accept(&request.json()?).map_err(conflict).map(|()| NoContent));
    add_change(&mut routes, "PUT /standby/promotion", Update, accept, "Promote this standby broker")
        .accepts::<Promotion>();
    routes
}

/// A restart solves none of a standby's problems, so it is always live. It is never ready for clients.
fn health(standby: Arc<Standby>) -> TextSource<HealthStatus> {
    Arc::new(move |out| {
        let status = standby.status();
        let word = if status.problems.is_empty() { "STANDBY" } else { "DEGRADED" };
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let health = StandbyHealth { status: word.to_owned(), ready: false, version, standby: status };
        out.push_str(&serde_json::json!(health).to_string());
        HealthStatus { is_live: true, is_ready: false }
    })
}

/// The values are computed for each scrape, so the lag grows even while a request to the store hangs.
fn metrics(standby: Arc<Standby>, registry: Registry) -> TextSource<()> {
    let (started_ms, registry) = (standby.status().now_ms, Mutex::new(registry));
    Arc::new(move |out| {
        let registry = locked(&registry);
        let status = standby.status();
        let set = |name: &str, value: i64, help: &str| registry.gauge(name, help, &[]).set(value);
        set(
            "tidemill_standby_lag_seconds",
            (status.lag_ms.unwrap_or(status.now_ms - started_ms) + 999) / 1000,
            "Age of the latest state that this broker can be promoted to. Without one, the time since its start.",
        );
        set(
            "tidemill_standby_initialized",
            status.lag_ms.is_some().into(),
            "1 once the mirror has a complete backup.",
        );
        set(
            "tidemill_standby_problems",
            status.problems.len() as i64,
            "Problems that `tidemill standby status` lists.",
        );
        set(
            "tidemill_standby_required_brokers",
            status.required_brokers.len() as i64,
            "Brokers that a promotion needs; 0 until that is known.",
        );
        set(
            "tidemill_standby_restore_bytes",
            status.restore_bytes as i64,
            "Uncompressed size of the backup and log that a promotion restores.",
        );
        set(
            "tidemill_standby_log_bytes",
            status.log_bytes as i64,
            "Uncompressed size of the log since that backup.",
        );
        let help = "Bytes of chunks and log downloaded from the backup store.";
        let downloaded = registry.counter("tidemill_standby_downloaded_bytes_total", help, &[]);
        downloaded.add(status.downloaded_bytes - downloaded.get());
        registry.render(out);
    })
}

/// Keeps `GET /standby` available on a promoted broker, so that an interrupted promotion can be completed on the others.
/// The mirror is removed once all partitions accept commands, which means that their data is replicated.
///
/// # Errors
/// The promotion is unreadable, or a thread cannot be started.
pub fn declare_if_promoted(
    routes: &mut Routes,
    directory: PathBuf,
    view: &Arc<ClusterView>,
    clock: &Clock,
) -> Result<(), BackupError> {
    let Some(promotion) = Mirror::promotion_in(&directory)? else {
        let refuse = |_: &AdminRequest| Err(HttpResponse::error(404, "this broker is not a standby"));
        declare_status(routes, refuse);
        return Ok(());
    };
    let has_started = Arc::new(AtomicBool::new(false));
    let (node_id, clock, flag) = (view.broker_id(), clock.clone(), Arc::clone(&has_started));
    declare_status(routes, move |_| {
        Ok(Status {
            node_id,
            phase: if flag.load(Ordering::Relaxed) { Phase::Promoted } else { Phase::Starting },
            now_ms: clock.wall().ms(),
            promotion: Some(promotion.clone()),
            ..Status::default()
        })
    });
    let task = Task::start_for("standby-start", view, move |view| {
        let leaders = view.live_leaders();
        if !view.is_ready() || !view.map().partitions().all(|partition| leaders.contains_key(&partition)) {
            return Next::After(START_POLL_INTERVAL);
        }
        has_started.store(true, Ordering::Relaxed);
        if let Err(error) = Mirror::discard(&directory) {
            tracing::warn!("cannot remove the mirror in {}: {error}", directory.display());
        }
        Next::Done
    });
    task.map_err(|error| BackupError::local(format!("cannot start a thread: {error}")))
}
