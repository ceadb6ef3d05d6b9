//! The threads that run connectors, and the context that connectors share.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidemill_core::ContextError;
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_feel::{Environment, Zone};
use tidemill_secrets::Secrets;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::limits::{
    CONNECTOR_BLOCKING_THREAD_COUNT_MAX, CONNECTOR_THREAD_COUNT_MAX, IDLE_CONNECTION_COUNT_MAX,
};
use crate::{Broker, Config, ConnectorError, Kind};
use tidemill_outbound::{ClientTls, HttpClient, Routing};

/// The services that the surrounding process provides.
pub struct Host {
    /// The broker.
    pub broker: Broker,
    /// The secret store.
    pub secrets: Secrets,
    /// The registry for metrics.
    pub registry: Registry,
    /// The clock.
    pub clock: Clock,
    /// The time zone of expressions.
    pub zone: Arc<dyn Fn() -> Zone + Send + Sync>,
}

/// The state that all connectors of a process share.
pub struct Context {
    /// The settings.
    pub config: Config,
    /// The broker.
    pub broker: Broker,
    /// The client for all other requests. It connects only to allowed destinations.
    pub http: HttpClient,
    /// The secret store.
    pub secrets: Secrets,
    /// The registry for metrics.
    pub registry: Registry,
    /// The clock.
    pub clock: Clock,
    zone: Arc<dyn Fn() -> Zone + Send + Sync>,
    stop: watch::Receiver<bool>,
}

impl Context {
    /// The environment for an expression that is evaluated now.
    pub fn environment(&self) -> Environment {
        let now_ms = self.clock.wall().ms();
        Environment {
            now_ms,
            zone: (self.zone)(),
            seed: (now_ms as u64).rotate_left(32) ^ self.clock.monotonic_ns(),
        }
    }

    /// Whether a shutdown has started.
    pub fn is_stopping(&self) -> bool {
        *self.stop.borrow()
    }

    /// Returns when a shutdown has started. A connector then takes no new work, and its task ends when it is idle.
    pub async fn stopped(&self) {
        // An error means that the handle was dropped, which also stops the connectors.
        let _ = self.stop.clone().wait_for(|is_stopped| *is_stopped).await;
    }
}

/// The running connectors.
pub struct Connectors {
    runtime: Runtime,
    context: Arc<Context>,
    tasks: JoinSet<()>,
    webhook_url: Option<String>,
    stop: watch::Sender<bool>,
}

impl Connectors {
    /// Starts the enabled connectors. The broker does not have to be reachable yet.
    ///
    /// # Errors
    /// A thread cannot be started, or an address cannot be bound.
    pub fn start(config: Config, host: Host) -> Result<Self, ConnectorError> {
        let Host { broker, secrets, registry, clock, zone } = host;
        let cores = std::thread::available_parallelism().map_or(1, |count| count.get());
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads((cores / 2).clamp(1, CONNECTOR_THREAD_COUNT_MAX))
            .max_blocking_threads(CONNECTOR_BLOCKING_THREAD_COUNT_MAX)
            .thread_name("connectors")
            .enable_all()
            .build()
            .map_err(ConnectorError::Thread)?;
        let (stop, receiver) = watch::channel(false);
        let routing = Routing::Restricted(config.destinations.clone());
        let http =
            HttpClient::new(routing, ClientTls::default(), config.concurrency.min(IDLE_CONNECTION_COUNT_MAX));
        let context =
            Arc::new(Context { config, broker, http, secrets, registry, clock, zone, stop: receiver });
        let (mut tasks, mut webhook_url) = (JoinSet::new(), None);
        {
            let _entered = runtime.enter();
            if context.config.has(Kind::Webhook) {
                let server = crate::webhook::Server::bind(context.clone())?;
                let url = webhook_url.insert(format!("{}/inbound/", server.url()));
                tracing::info!("receiving webhooks at {url}");
                tasks.spawn(server.run());
            }
            if context.config.has(Kind::Rest) {
                tasks.spawn(crate::rest::run(context.clone()));
            }
        }
        Ok(Self { runtime, context, tasks, webhook_url, stop })
    }

    /// The start of the addresses of webhooks, if that connector is enabled.
    pub fn webhook_url(&self) -> Option<&str> {
        self.webhook_url.as_deref()
    }

    /// Serves `/metrics`, `/health` and `/health/ready`.
    ///
    /// # Errors
    /// The address cannot be bound.
    pub fn serve_metrics(&self, address: SocketAddr) -> Result<(), ConnectorError> {
        let listener = self.runtime.block_on(tokio::net::TcpListener::bind(address)).map_err(|error| {
            let advice = "free the port or choose another address with --metrics-addr";
            ConnectorError::Listen(ContextError::worded(error, |it| {
                format!("cannot listen on {address}: {it}; {advice}")
            }))
        })?;
        self.runtime.spawn(crate::monitoring::serve(listener, self.context.clone()));
        Ok(())
    }

    /// Stops taking work, and waits for the work in progress. The broker must still be running.
    pub fn stop(self) {
        let Self { runtime, context, mut tasks, stop, .. } = self;
        stop.send_replace(true);
        runtime.block_on(async {
            let drained = async { while tasks.join_next().await.is_some() {} };
            if tokio::time::timeout(context.config.stop_time, drained).await.is_err() {
                tracing::warn!("connectors were stopped during their work; interrupted jobs are repeated after they time out");
            }
        });
        // A blocked name resolution must not delay the shutdown.
        runtime.shutdown_timeout(Duration::from_millis(200));
    }
}
