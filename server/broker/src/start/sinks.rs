//! Starts the audit log and the sinks of each partition's log: the history, the log archiver and the exporters.

use std::sync::Arc;
use std::time::Duration;

use tidemill_backup::{ARCHIVE_INTERVAL, ArchiveGaps, DocumentSource, log_archiver};
use tidemill_cluster::MetadataWriter;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::RealFiles;
use tidemill_core::metrics::Registry;
use tidemill_core::task::Task;
use tidemill_core::time::Clock;
use tidemill_directory::{AUDIT, DataDirectory, HISTORY, choose_mode};
use tidemill_exporters::Exporters;
use tidemill_history::audit::{AuditLog, AuditReplication};
use tidemill_history::limits::HISTORY_DISK_DIVISOR;
use tidemill_history::{History, Mode, PolicySource, ProcessMetrics, Settings};
use tidemill_journal::JournalHandle;
use tidemill_recovery::coordinator::Archiving;
use tidemill_recovery::documents::{ArchivedDocuments, MaybeDocuments};
use tidemill_recovery::{HistoryPeers, serve_copies};
use tidemill_search::scatter::PeerClient;
use tidemill_shard::BackfillingSink;
use tidemill_shard::disk_space::disk_bytes;
use tidemill_sinks::limits::SINK_LOG_BYTES_MAX;
use tidemill_sinks::{OnLag, Setup, Sinks};

use super::errors::no_thread;
use super::history_policy::ClusterPolicy;
use crate::config::{Config, HISTORY_BYTES_MIN, HistoryChoice};

/// How often the history publishes its changes while there are no searches.
const HISTORY_FLUSH_AFTER: Duration = Duration::from_secs(1);
/// The log that is retained for a lagging sink may use the disk's size divided by this.
const LOG_DISK_DIVISOR: u64 = 10;

/// The sinks of a broker, the history among them, and the audit log.
#[derive(Clone)]
pub(crate) struct LogConsumers {
    pub(crate) sinks: Sinks,
    pub(crate) history: Option<History>,
    pub(crate) exporters: Arc<Exporters>,
    /// Present only if clients must log in.
    pub(crate) audit: Option<Arc<AuditReplication>>,
    pub(crate) search_client: Arc<PeerClient>,
    pub(crate) metadata: MetadataWriter,
    pub(crate) archive_gaps: ArchiveGaps,
}

/// The size of the log that a partition may retain for a lagging sink, in bytes.
fn log_share(config: &Config, held_count: usize) -> u64 {
    disk_bytes(&config.data_dir) / LOG_DISK_DIVISOR / held_count.max(1) as u64
}

/// Determines and stores the mode of the history for which this broker votes.
pub(super) fn history_mode(config: &Config, directory: &DataDirectory) -> Result<HistoryChoice, Fatal> {
    choose_mode(&config.data_dir, directory.is_new(), config.settings.shared.history).map_err(|error| {
        Fatal::new(ExitCode::DataDirectory, format!("cannot determine the history mode: {error}"))
    })
}

impl LogConsumers {
    /// Starts the sinks, to which partitions are added later. The returned tasks turn the log archiver on and off, and
    /// update the metrics of processes.
    ///
    /// # Errors
    /// A thread cannot be started, or the stored settings cannot be read.
    pub(super) fn start(
        config: &Config,
        (directory, documents): (&DataDirectory, &MaybeDocuments),
        (peers, metadata): (HistoryPeers, MetadataWriter),
        (clock, registry): (&Clock, &Registry),
    ) -> Result<(Self, Vec<Task>), Fatal> {
        let (options, held_count) = (&config.settings, peers.view.map().held_count());
        let source = Arc::new(ClusterPolicy(peers.view.clone()));
        let policy = source.current();
        if policy.mode.is_none() {
            peers.view.settings().set_lacks_history();
        }
        // The files fall behind while the history is off, and a new history starts with what the logs still have.
        let folder = config.data_dir.join(HISTORY);
        if policy.mode.is_some() != folder.exists() {
            tidemill_history::note_off(&folder);
        }
        let is_doubtful = |mask: &&String| mask.contains(['.', '?', '[', '^', '$', '|', ';', ' ', '"', '\'']);
        for mask in policy.masks.masked.iter().chain(&policy.masks.left_out).filter(is_doubtful) {
            tracing::warn!(
                "the mask '{mask}' may hide nothing: it must match the whole name of a variable, and only * is a wildcard"
            );
        }
        let history = policy.mode.map(|mode| {
            let default_bytes = (disk_bytes(&config.data_dir) / HISTORY_DISK_DIVISOR).max(HISTORY_BYTES_MIN);
            let (path, bytes) =
                (config.data_dir.join(HISTORY), options.history_bytes.map_or(default_bytes, |size| size.0));
            let mut settings = Settings::new(&path, mode, bytes, policy.days, policy.masks.clone());
            settings.memory_bytes = config.memory_bytes;
            settings.is_tiny = std::env::var_os("TEST_TINY_HISTORY").is_some();
            if settings.is_tiny {
                tracing::warn!("TEST_TINY_HISTORY is set, so the history is very slow");
            }
            settings.set_partition_count(held_count as u64);
            History::new(settings, clock.clone()).with_cluster(Arc::new(peers.clone())).with_policy(source)
        });
        let share = log_share(config, held_count);
        let with_states = |history: &History| {
            let sink = Arc::new(history.clone());
            BackfillingSink::new(sink, Arc::new(RealFiles), &config.data_dir, peers.view.clone())
        };
        let setup = |history: &History| Setup {
            name: HISTORY.into(),
            sink: Arc::new(with_states(history)),
            log_bytes: share.min(SINK_LOG_BYTES_MAX),
            on_lag: if policy.mode == Some(Mode::Full) { OnLag::Refuse } else { OnLag::Skip },
            flush_after: HISTORY_FLUSH_AFTER,
        };
        let sinks = Sinks::start(history.iter().map(setup).collect(), clock.clone(), registry.clone());
        let sinks = sinks.map_err(|error| no_thread("sinks", &error))?;
        let archive_gaps = ArchiveGaps::default();
        let archiving = config.backup.clone().map(|store| {
            let (view, gaps, clock, registry) =
                (peers.view.clone(), archive_gaps.clone(), clock.clone(), registry.clone());
            let documents =
                documents.clone().ok().map(|it| Arc::new(ArchivedDocuments(it)) as Arc<dyn DocumentSource>);
            Archiving::start(view.clone(), sinks.clone(), move || {
                let (store, cluster) = (store.clone(), (view.clone(), gaps.clone()));
                log_archiver(
                    cluster,
                    (Box::new(move || store.open()), documents.clone()),
                    (ARCHIVE_INTERVAL, share),
                    (clock.clone(), &registry),
                )
            })
        });
        let mut tasks =
            Vec::from_iter(archiving.transpose().map_err(|error| no_thread("backup-log", &error))?);
        if let Some(history) = &history {
            let (mut metrics, view) =
                (ProcessMetrics::new(history.clone(), registry.clone()), peers.view.clone());
            let task = Task::start("process-metrics", move || {
                let leaders = view.live_leaders();
                metrics.update(|partition| {
                    leaders.get(&partition).is_some_and(|(leader, _)| *leader == view.broker_id())
                })
            });
            tasks.push(task.map_err(|error| no_thread("process-metrics", &error))?);
            serve_copies(history.clone(), sinks.clone(), peers.clone(), clock.clone())
                .map_err(|error| no_thread("rpc-history", &error))?;
        }
        let settings = tidemill_exporters::Settings {
            directory: config.data_dir.join("sinks"),
            configured: config.settings.sinks.clone().unwrap_or_default(),
            allowed_directories: config.sink_directories.clone(),
            history: history.clone(),
            metadata: metadata.clone(),
            metrics: registry.clone(),
            log_bytes: share.min(SINK_LOG_BYTES_MAX),
        };
        let exporters =
            Exporters::start(settings, sinks.clone(), (peers.view.clone(), peers.rpc.clone()), clock.clone())
                .map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
        let search_client = Arc::new(PeerClient::new(peers.view, clock.clone(), peers.rpc));
        let audit = config.security.logins.as_ref().map(|_| {
            let log =
                AuditLog::start(&config.data_dir.join(AUDIT), directory.identity().node_id, clock.clone())?;
            AuditReplication::start(Arc::new(log), Arc::clone(&search_client))
        });
        let audit = audit.transpose().map_err(|error| no_thread("audit", &error))?;
        Ok((Self { sinks, history, exporters, audit, search_client, metadata, archive_gaps }, tasks))
    }

    /// Connects the sinks to the logs of partitions. A failure is logged, and the partition continues without the sink.
    pub(super) fn add(&self, journals: &[(PartitionId, JournalHandle)]) {
        for (partition, journal) in journals {
            if let Err(error) = self.sinks.add_partition(*partition, journal.clone()) {
                tracing::error!(
                    partition = partition.get(),
                    "cannot start the sinks of the partition: {error}"
                );
            }
        }
    }
}
