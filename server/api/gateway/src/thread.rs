//! One gateway thread and its runtime.

use std::net::TcpListener;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use tidemill_cluster::topology::TopologySource;
use tidemill_core::time::Clock;
use tidemill_dispatch::auth::Guard;
use tidemill_dispatch::{GatewayMetrics, OpenStreams, PendingRequests, RequestsConfig, thread_local};
use tidemill_grpc::Services;
use tidemill_identity::{EndpointTls, Identity};
use tidemill_rest::HELPER_THREAD_COUNT;
use tokio::task::{JoinSet, LocalSet};

use crate::GatewayThread;
use crate::connection::{ConnectionLimit, Shutdown, accept, handshake, shutdown_requested};
use crate::http_connection::{HttpService, serve_http};
use crate::local::LocalService;

/// How often a shutdown checks for open requests.
const DRAIN_STEP: Duration = Duration::from_millis(20);
/// The time for clients to learn of a shutdown, and again to receive the last responses.
const GRACE: Duration = Duration::from_millis(200);

/// An HTTP socket and its service.
pub(crate) type HttpListener = (TcpListener, HttpService);

/// The arguments of a thread.
pub(crate) struct ThreadPlan {
    pub(crate) config: RequestsConfig,
    /// For gRPC connections.
    pub(crate) limit: ConnectionLimit,
    /// How long open requests may take after a shutdown has started.
    pub(crate) drain: Duration,
    /// For gRPC.
    pub(crate) listeners: Vec<TcpListener>,
    pub(crate) http: Vec<HttpListener>,
    pub(crate) local: Option<LocalService>,
    pub(crate) thread: GatewayThread,
    pub(crate) topology: Arc<dyn TopologySource>,
    pub(crate) open_streams: Arc<OpenStreams>,
    pub(crate) metrics: GatewayMetrics,
    pub(crate) guard: Option<Guard>,
    /// Set for the thread that replicates users and roles.
    pub(crate) identity: Option<Arc<Identity>>,
    pub(crate) tls: Option<Arc<EndpointTls>>,
    pub(crate) clock: Clock,
    pub(crate) shutdown: Shutdown,
    /// Receives a message when the thread accepts clients. It is dropped without one if the thread fails to start.
    pub(crate) started: mpsc::Sender<()>,
}

/// Runs a gateway thread until it has shut down.
///
/// # Errors
/// A system call failed at the start.
pub(crate) fn run(plan: ThreadPlan) -> std::io::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .max_blocking_threads(HELPER_THREAD_COUNT)
        .build()?;
    let served = LocalSet::new().block_on(&runtime, serve_all(plan));
    // A blocked helper thread must not delay the shutdown.
    runtime.shutdown_timeout(Duration::from_millis(200));
    served
}

async fn serve_all(plan: ThreadPlan) -> std::io::Result<()> {
    // A standby has no shards. It closes the gRPC port, so that clients and load balancers try another address.
    let grpc = Some(plan.listeners).filter(|_| !plan.thread.links.is_empty()).unwrap_or_default();
    let pump = tidemill_dispatch::start(
        plan.config,
        plan.thread.links,
        plan.thread.sleeper,
        plan.metrics,
        plan.clock,
    );
    let services = Services::new(plan.topology, plan.open_streams, plan.guard);
    let grpc = grpc.into_iter().map(tokio::net::TcpListener::from_std).collect::<Result<Vec<_>, _>>()?;
    let mut http = Vec::new();
    for (listener, served) in plan.http {
        http.push((tokio::net::TcpListener::from_std(listener)?, served));
    }
    // If another thread has failed to start, the receiver is gone and a shutdown follows.
    let _ = plan.started.send(());
    let mut pump = tokio::task::spawn_local(pump);

    let mut listeners = JoinSet::new();
    for (listener, served) in http {
        listeners.spawn_local(serve_http(listener, served, plan.shutdown.clone()));
    }
    if let Some(identity) = plan.identity {
        let shutdown = shutdown_requested(plan.shutdown.clone());
        listeners.spawn_local(async move { identity.replicate(shutdown).await });
    }
    if let Some(local) = plan.local {
        listeners.spawn_local(local.serve(plan.shutdown.clone()));
    }
    for listener in grpc {
        let (limit, tls) = (plan.limit.clone(), plan.tls.clone());
        listeners.spawn_local(serve_grpc(listener, limit, services.clone(), tls, plan.shutdown.clone()));
    }
    let end = async {
        shutdown_requested(plan.shutdown).await;
        thread_local::with(|requests| requests.drain());
        drained(plan.drain).await
    };
    tokio::select! {
        _ = listeners.join_all() => Ok(()),
        open_count = end => {
            if open_count > 0 {
                tracing::warn!(open_count, "some requests were still in progress when the gateway shut down");
            }
            Ok(())
        }
        broken = &mut pump => broken.map_err(std::io::Error::other)?,
    }
}

/// Waits for open requests, but not for idle connections. Returns the number that are still open after `time_max`.
async fn drained(time_max: Duration) -> usize {
    tokio::time::sleep(GRACE).await;
    let until = tokio::time::Instant::now() + time_max;
    loop {
        let open_count = thread_local::with(|requests| requests.open_count());
        if open_count == 0 || tokio::time::Instant::now() >= until {
            thread_local::with(PendingRequests::give_up);
            tokio::time::sleep(GRACE).await;
            return open_count;
        }
        tokio::time::sleep(DRAIN_STEP).await;
    }
}

async fn serve_grpc(
    listener: tokio::net::TcpListener,
    limit: ConnectionLimit,
    services: Services,
    tls: Option<Arc<EndpointTls>>,
    shutdown: Shutdown,
) {
    accept(listener, limit, shutdown.clone(), |stream, mut client| {
        let (services, acceptor) = (services.clone(), tls.as_ref().map(|tls| tls.grpc()));
        let shutdown = shutdown_requested(shutdown.clone());
        async move {
            let Some(acceptor) = acceptor else {
                return tidemill_grpc::serve(stream, services, client, shutdown).await;
            };
            if let Some(stream) = handshake(acceptor, stream, &mut client).await {
                tidemill_grpc::serve(stream, services, client, shutdown).await;
            }
        }
    })
    .await;
}
