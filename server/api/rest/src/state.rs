//! The configuration of the HTTP API, and the state that its handlers share.

use std::sync::Arc;

use bytes::Bytes;
use tidemill_cluster::topology::TopologySource;
use tidemill_cluster::{ClusterSettings, HistoryChoice, TopicDirectory};
use tidemill_core::time::Clock;
use tidemill_dispatch::auth::Operation;
use tidemill_dispatch::auth::TrustedProxies;
use tidemill_dispatch::{ApiError, ErrorCode, OpenStreams};
use tidemill_documents::{DocumentError, Documents};
use tidemill_identity::Identity;
use tidemill_identity::limits::PROVIDER_CALL_COUNT_MAX;
use tidemill_record::masks::Masks;
use tidemill_search::Searcher;

use crate::RecordSource;
use crate::blocking::{Helpers, thread_counts};
use crate::known_people::RecentChecks;
use crate::v2::documents::DownloadBudget;

/// The blocking threads that the runtime must allow. One is for changes of users and roles.
pub fn helper_thread_count(search_threads: usize) -> usize {
    thread_counts(search_threads).iter().sum::<usize>() + PROVIDER_CALL_COUNT_MAX + 1
}

/// Appends text to a buffer.
pub type TextSource<T> = Arc<dyn Fn(&mut String) -> T + Send + Sync>;

/// See [`Backends::check_exported`].
pub type ExportCheck = Arc<dyn Fn(&tidemill_cluster::Topic, bool) -> Result<bool, String> + Send + Sync>;

/// The broker's health, for probes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HealthStatus {
    /// False if a restart may help.
    pub is_live: bool,
    /// Whether it can serve clients.
    pub is_ready: bool,
}

/// The parts of the broker that routes read from.
pub struct Backends {
    /// Appends Prometheus text.
    pub metrics: TextSource<()>,
    /// Appends a JSON object.
    pub health: TextSource<HealthStatus>,
    /// Reads committed records.
    pub records: Arc<dyn RecordSource>,
    /// `None` if the history is off.
    pub history: Option<Arc<dyn Searcher>>,
    /// `None` if authentication is disabled.
    pub audit: Option<Arc<dyn Searcher>>,
    /// The document store, or the reason why there is none.
    pub documents: Result<Arc<Documents>, DocumentError>,
    /// Describes the records that sinks would lose with a topic. It blocks. The flag accepts the loss where a sink may skip.
    pub check_exported: ExportCheck,
}

/// The configuration of the HTTP API.
pub struct RestConfig {
    /// The cluster's brokers and partitions.
    pub topology: Arc<dyn TopologySource>,
    /// The job streams of all gateway threads.
    pub open_streams: Arc<OpenStreams>,
    /// `None` if authentication is disabled.
    pub identity: Option<Arc<Identity>>,
    /// Whether the broker itself terminates TLS.
    pub has_tls: bool,
    /// Host names of the console in addition to the machine's; `*` for all.
    pub console_hosts: Vec<String>,
    /// Reverse proxies whose `X-Forwarded-*` headers are trusted.
    pub trusted_proxies: TrustedProxies,
    /// Whether clients may change the engine's clock.
    pub is_clock_controlled: bool,
    /// Whether clients may delete all process data.
    pub allows_purge: bool,
    /// Whether the MCP server is enabled.
    pub has_mcp: bool,
    /// The source of the cluster's settings.
    pub topics: Arc<TopicDirectory>,
    /// The secret store.
    pub secrets: tidemill_secrets::Secrets,
    /// The broker's clock.
    pub clock: Clock,
    /// The broker's memory budget.
    pub memory_bytes: u64,
    /// The number of searches that the host can run at once.
    pub search_threads: usize,
    /// The gRPC operations, for the permission table.
    pub rpcs: Vec<Operation>,
}

pub(crate) struct RestState {
    pub(crate) config: RestConfig,
    pub(crate) backends: Backends,
    pub(crate) helpers: Helpers,
    pub(crate) downloads: DownloadBudget,
    pub(crate) people_checks: RecentChecks,
    /// The OpenAPI document.
    pub(crate) openapi: Bytes,
    /// The permission table, as JSON.
    pub(crate) operations: Bytes,
}

impl RestState {
    /// The variables that routes for people hide. A broker that has just started may have to wait for them.
    pub(crate) async fn masks(&self) -> Result<Masks, ApiError> {
        self.history_settings().await.map(|it| it.masks.clone())
    }

    /// Like [`Self::masks`], for routes that read the log and therefore also need the removed masks.
    pub(crate) async fn history_settings(&self) -> Result<Arc<ClusterSettings>, ApiError> {
        for _ in 0..ClusterSettings::POLL_COUNT_MAX {
            let settings = self.config.topics.settings().current();
            if !settings.is_pending {
                return Ok(settings);
            }
            tokio::time::sleep(ClusterSettings::POLL_INTERVAL).await;
        }
        Err(ApiError::new(ErrorCode::Unavailable, ClusterSettings::PENDING))
    }

    /// The history, unless it is off.
    pub(crate) fn history(&self) -> Option<Arc<dyn Searcher>> {
        self.backends
            .history
            .clone()
            .filter(|_| self.config.topics.settings().current().history != HistoryChoice::Off)
    }
}

pub(crate) type AppState = axum::extract::State<Arc<RestState>>;
