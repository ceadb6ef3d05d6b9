//! Starts, stops and controls the exporters of a broker.

mod topic_deletion;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, TryLockError};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidemill_cluster::peer_rpc::PeerRpc;
use tidemill_cluster::{ClusterView, Metadata, MetadataError, MetadataWriter};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::io::RealFiles;
use tidemill_core::metrics::Registry;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_history::History;
use tidemill_sinks::limits::SINK_PAUSE_MAX;
use tidemill_sinks::{Failure, OnLag, Setup, SinkState, SinkStatus, Sinks, UnknownSink};

use crate::ExporterError::{self, NotFound, Refused, Thread, Unavailable};
use crate::access::Access;
use crate::changes::{Author, SinkChange, SinkCommand, check_count, entries_in};
use crate::dead_letters::counts::{Gauges, LetterCount};
use crate::dead_letters::handover::{self, Backlog};
use crate::dead_letters::{DeadLetterStore, lines_of};
use crate::definition::{BUILT_IN_NAMES, Definition, MISSING, Unusable, check_name, merge};
use crate::exporter::check_history;
use crate::history_sinks::HistorySinks;
use crate::leader::{Broker, LeaderOnly};
use crate::limits::LOG_BYTES_MIN;
use crate::peers::Peers;
use crate::replay::{self, LetterListing, ReplayStep};
use crate::state::{Configured, Entries, Entry, SINKS_ENTRY, SharedState, encode};
use crate::targets::Environment;

/// How often the state is saved and sent to the peers. This much may be exported again after a crash.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);
/// The longest time that a record waits for its batch to fill.
const FLUSH_AFTER: Duration = Duration::from_millis(200);
/// The task that cleans the dead letters pauses this many times as long as it has worked.
const CLEANING_PAUSE_FACTOR: u32 = 4;
/// The limit of that pause.
const CLEANING_PAUSE_MAX: Duration = Duration::from_secs(10);

/// The broker's settings for exporters.
pub struct Settings {
    /// The directory for their state, dead letters and relative paths.
    pub directory: PathBuf,
    /// The `[sinks.NAME]` tables of the configuration file.
    pub configured: BTreeMap<String, Value>,
    /// The directories that sinks from the API may also use.
    pub allowed_directories: Vec<PathBuf>,
    /// The history, unless it is off.
    pub history: Option<History>,
    /// Stores the definitions.
    pub metadata: MetadataWriter,
    /// The default for the log that is retained per partition, in bytes.
    pub log_bytes: u64,
    /// The broker's metrics.
    pub metrics: Registry,
}

/// Validates the `[sinks.NAME]` tables of a configuration file.
///
/// # Errors
/// The reason, with the names of the sink and the setting.
pub fn validate(configured: &BTreeMap<String, Value>) -> Result<(), ExporterError> {
    check_count(configured.len()).map_err(ExporterError::Invalid)?;
    let environment =
        Environment { access: Access { base: PathBuf::new(), allowed: None }, clock: Clock::system() };
    configured
        .iter()
        .try_for_each(|(name, settings)| Definition::parse(name, settings, &environment).map(drop))
        .map_err(ExporterError::Invalid)
}

/// The status of a sink on one partition.
#[derive(Clone, Debug, Deserialize, Serialize, utoipa::ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct SinkReport {
    /// The sink's progress.
    #[serde(flatten)]
    pub status: SinkStatus,
    /// The broker that reported it.
    #[serde(default)]
    #[schema(required)]
    pub broker: BrokerId,
    /// The exporter's type; null for a built-in sink.
    #[serde(rename = "type")]
    pub kind: Option<String>,
    /// The exporter's policy; null for a built-in sink.
    pub on_lag: Option<String>,
}

/// The status of the sinks of a cluster.
pub struct SinkListing {
    /// This broker's built-in sinks, and each exporter as the partition's leader reports it.
    pub sinks: Vec<SinkReport>,
    /// The built-in sinks of the other brokers that respond, except where they are on standby.
    pub peer_sinks: Vec<SinkReport>,
    /// The dead letters on the brokers that respond, including those of removed sinks.
    pub dead_letters: Vec<LetterCount>,
}

fn unknown(name: &str) -> ExporterError {
    NotFound(format!("sink '{name}' does not exist, or is built in"))
}

/// A started exporter.
struct Running {
    generation: i64,
    settings: Option<Value>,
    /// An error if another broker accepted a definition that this one does not.
    sink: Result<LeaderOnly, String>,
}

/// The exporters of a broker. It also forwards commands for the built-in sinks, which apply only to this broker.
pub struct Exporters {
    settings: Settings,
    broker: Arc<Broker>,
    history_sinks: Arc<HistorySinks>,
    started_ms: i64,
    /// It is locked while sinks are changed. `None` after the broker has stopped.
    running: Mutex<Option<BTreeMap<String, Running>>>,
    /// It is locked during a step of a replay.
    replaying: Mutex<()>,
    gauges: Mutex<Gauges>,
}

impl Exporters {
    /// Starts the exporters of the configuration file, and those that were added before.
    ///
    /// # Errors
    /// The stored state cannot be read, or a thread cannot be started.
    pub fn start(
        settings: Settings,
        sinks: Sinks,
        (view, rpc): (Arc<ClusterView>, Option<Arc<PeerRpc>>),
        clock: Clock,
    ) -> Result<Arc<Self>, ExporterError> {
        let (state, started_ms) = (
            Arc::new(SharedState::open(Arc::new(RealFiles), settings.directory.join("state.json"))?),
            clock.wall().ms(),
        );
        let peers =
            Peers::start(view.clone(), rpc, (state.clone(), sinks.clone()), clock.clone()).map_err(Thread)?;
        let dead_letters =
            DeadLetterStore::new(settings.directory.join("dead-letters"), view.clone(), sinks.clone());
        let broker = Arc::new(Broker {
            view,
            sinks,
            state,
            peers,
            clock,
            history: settings.history.clone(),
            dead_letters,
        });
        let history_sinks = HistorySinks::attach(Arc::clone(&broker));
        let exporters = Arc::new(Self {
            gauges: Mutex::new(Gauges::new(settings.metrics.clone())),
            settings,
            broker,
            history_sinks,
            started_ms,
            running: Mutex::new(Some(BTreeMap::new())),
            replaying: Mutex::default(),
        });
        exporters.broker.peers.exporters.get_or_init(|| Arc::downgrade(&exporters));
        exporters.reconcile(&mut exporters.lock());
        let (mut last_error, mut is_due, mut is_registered) = (None, false, false);
        let task = Task::start_for("exporters", &exporters, move |exporters| {
            if exporters.lock().is_none() {
                return Next::Done;
            }
            if std::mem::replace(&mut is_due, true) {
                let error = exporters.broker.state.save().err().map(|error| error.to_string());
                if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                    tracing::error!(
                        "{error}; the log is retained until the positions of the sinks can be saved"
                    );
                }
                last_error = error;
                exporters.reconcile(&mut exporters.lock());
                exporters.broker.peers.push();
                exporters.import();
            }
            is_registered = is_registered || exporters.register_configured();
            Next::After(SYNC_INTERVAL)
        });
        task.map_err(Thread)?;
        exporters.start_cleaning().map_err(Thread)?;
        Ok(exporters)
    }

    /// Starts the task that applies erasures and masks to the dead letters, copies them, and updates their metric.
    fn start_cleaning(self: &Arc<Self>) -> std::io::Result<()> {
        let mut last_error = None;
        Task::start_for("dead-letters", self, move |exporters| {
            if exporters.lock().is_none() {
                return Next::Done;
            }
            let broker = &*exporters.broker;
            exporters.update_gauges();
            let start_ns = broker.clock.monotonic_ns();
            let cleaned = broker.dead_letters.cleaner.step(broker);
            let error = match cleaned {
                Err(error) => Some(format!("cannot apply deletions and masks to the dead letters: {error}")),
                Ok(()) => handover::step(broker)
                    .and_then(|()| broker.dead_letters.copies.step(broker))
                    .err()
                    .map(|it| format!("cannot send the dead letters to other brokers: {it}")),
            };
            if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                tracing::error!("{error}; retrying");
            }
            last_error = error;
            let work = Duration::from_nanos(broker.clock.monotonic_ns() - start_ns);
            Next::After((work * CLEANING_PAUSE_FACTOR).clamp(SYNC_INTERVAL, CLEANING_PAUSE_MAX))
        })
    }

    fn update_gauges(&self) {
        locked(&self.gauges).update(&self.broker.sinks.list(), &self.own_letter_counts());
    }

    /// Stops all sinks, and saves their last positions.
    pub fn stop(&self) {
        self.lock().take();
        self.broker.sinks.stop();
        if let Err(error) = self.broker.state.save() {
            tracing::warn!("{error}; some records will be exported again");
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<BTreeMap<String, Running>>> {
        locked(&self.running)
    }

    fn check_not_isolated(&self) -> Result<(), String> {
        match self.broker.view.map().is_isolated() {
            true => Err("this broker is an isolated copy, which runs no sinks".to_owned()),
            false => Ok(()),
        }
    }

    fn parse(&self, name: &str, settings: &Value) -> Result<Definition, String> {
        self.check_not_isolated()?;
        let access = match self.settings.configured.contains_key(name) {
            true => Access { base: PathBuf::new(), allowed: None },
            false => Access {
                base: self.settings.directory.join("files"),
                allowed: Some(self.settings.allowed_directories.clone()),
            },
        };
        let definition =
            Definition::parse(name, settings, &Environment { access, clock: self.broker.clock.clone() })?;
        if definition.target.reads_history() {
            check_history(self.broker.history.as_ref()).map_err(|error| format!("sink '{name}': {error}"))?;
        }
        Ok(definition)
    }

    /// Whether a sink belongs to the cluster that this one was restored from, and so must not export.
    fn is_inherited(&self, name: &str, entry: &Entry) -> bool {
        let view = &self.broker.view;
        match view.is_copy() {
            true => entry.cluster_id != view.cluster_id(),
            false => {
                !self.settings.configured.contains_key(name)
                    && entry.stand_in().is_none()
                    && entry.is_inherited_by(view.cluster_id())
            }
        }
    }

    /// Makes the running sinks match the configuration file and the shared state. The file wins if both have a name.
    fn reconcile(&self, running: &mut Option<BTreeMap<String, Running>>) {
        let Some(running) = running.as_mut().filter(|_| !self.broker.view.map().is_isolated()) else {
            return;
        };
        let catalog = self.broker.view.catalog();
        let revision = if catalog.is_confirmed() { catalog.metadata().revision_of(SINKS_ENTRY) } else { 0 };
        self.broker.state.follow(&self.broker.view);
        let (sinks, mut entries) = (&self.broker.sinks, self.broker.state.entries());
        for (name, settings) in &self.settings.configured {
            entries.entry(name.clone()).or_default().definition = Some(settings.clone());
        }
        for entry in entries.values_mut().filter(|entry| entry.definition.is_none()) {
            entry.definition = entry.stand_in().cloned();
        }
        entries.retain(|_, entry| entry.definition.is_some());
        running.retain(|name, sink| {
            let is_current = entries.get(name).is_some_and(|entry| entry.generation == sink.generation);
            if !is_current && sinks.remove(name).is_ok() {
                tracing::info!(sink = name, "removed a sink");
                self.update_gauges();
            }
            is_current
        });
        let now_ms = self.broker.clock.wall().ms();
        for (name, entry) in entries {
            let pause = u64::try_from(entry.paused_until_ms - now_ms).ok().map(Duration::from_millis);
            let is_inherited = self.is_inherited(&name, &entry);
            sinks.control(&name, if is_inherited { Some(SINK_PAUSE_MAX) } else { pause }, entry.skips);
            if running.get(&name).is_some_and(|sink| sink.settings == entry.definition) {
                continue;
            }
            if is_inherited && !self.broker.lineage().is_successor() {
                tracing::warn!(sink = name, "a restored sink is paused");
            }
            let previous = running.get(&name).and_then(|it| Some(&*it.sink.as_ref().ok()?.definition));
            let sink = self.start_sink(&name, &entry, previous);
            if let Err(error) = &sink {
                tracing::error!("cannot start {error}");
            }
            running.insert(name, Running { generation: entry.generation, settings: entry.definition, sink });
        }
        let exports = |it: &Running| {
            it.sink
                .as_ref()
                .map_or(true, |sink| sink.definition.target.exports_activations(&sink.definition.filter))
        };
        self.broker.view.settings().set_exports_activations(revision, running.values().any(exports));
        self.history_sinks
            .update(running.iter().filter_map(|(name, it)| Some((name, &it.sink.as_ref().ok()?.definition))));
    }

    /// Starts a sink, or restarts it with a changed definition.
    fn start_sink(
        &self,
        name: &str,
        entry: &Entry,
        previous: Option<&Definition>,
    ) -> Result<LeaderOnly, String> {
        let parsed = match entry.definition.as_ref().expect("the sink is defined") {
            settings if settings["type"] == MISSING => Definition::missing(name, settings),
            settings => self.parse(name, settings),
        };
        let definition = match (parsed, previous) {
            (Err(reason), Some(previous)) => {
                let target = Arc::new(Unusable { reason, reads_history: previous.target.reads_history() });
                Arc::new(Definition { target, ..previous.clone() })
            }
            (parsed, _) => Arc::new(parsed?),
        };
        let sink = LeaderOnly {
            name: name.to_owned(),
            definition: Arc::clone(&definition),
            generation: entry.generation,
            added_ms: if self.settings.configured.contains_key(name) {
                self.started_ms
            } else {
                entry.generation
            },
            broker: Arc::clone(&self.broker),
            streaks: Arc::default(),
        };
        let setup = Setup {
            name: name.into(),
            sink: Arc::new(sink.clone()),
            log_bytes: definition.log_bytes.unwrap_or(self.settings.log_bytes.max(LOG_BYTES_MIN)),
            on_lag: definition.on_lag,
            flush_after: FLUSH_AFTER,
        };
        self.broker.sinks.replace(setup).map_err(|error| format!("sink '{name}': {error}"))?;
        Ok(sink)
    }

    /// The entries that brokers of release 0.3 have exchanged. This broker's copy alone may be outdated, or on a new disk.
    fn unimported_entries(&self) -> Result<Entries, MetadataError> {
        let is_complete = self.broker.peers.pull_entries();
        is_complete.then(|| self.broker.state.entries()).ok_or(MetadataError::Unavailable)
    }

    /// Stores the entries of release 0.3, and those of a cluster that this one has replaced.
    fn import(&self) {
        let (view, entries) = (&self.broker.view, self.broker.state.entries());
        let is_missing = view.catalog().metadata().get(SINKS_ENTRY).is_none();
        let is_successor = self.broker.lineage().is_successor();
        let is_inherited = |entry: &Entry| is_successor && entry.is_inherited_by(view.cluster_id());
        let is_needed = entries.values().any(|entry| is_missing || is_inherited(entry));
        if is_needed && view.catalog().is_confirmed() && view.own_term(PartitionId::CATALOG).is_some() {
            // The next call repeats it.
            let _ = self.settings.metadata.update(SINKS_ENTRY, |metadata| {
                let mut entries = entries_in(metadata, view.cluster_id(), || self.unimported_entries())?;
                entries
                    .values_mut()
                    .filter(|it| is_inherited(it))
                    .for_each(|it| it.cluster_id = view.cluster_id());
                Ok(encode(&entries))
            });
        }
    }

    /// Records the sinks of the configuration file in the metadata, and thus in backups. Returns whether that is done.
    fn register_configured(&self) -> bool {
        let view = &self.broker.view;
        let register = |mut entries: Entries| {
            for (name, settings) in &self.settings.configured {
                let configured = &mut entries.entry(name.clone()).or_default().configured;
                let since_ms = configured.as_ref().map_or(self.started_ms, |it| it.since_ms);
                *configured = Some(Configured { since_ms, retention: Definition::stand_in(settings) });
            }
            entries
        };
        if self.settings.configured.is_empty() || view.map().is_isolated() {
            return true;
        }
        let known = self.broker.state.entries();
        let change = |metadata: &Metadata| {
            Ok(encode(&register(entries_in(metadata, view.cluster_id(), || self.unimported_entries())?)))
        };
        self.broker.state.is_current()
            && (register(known.clone()) == known
                || self.settings.metadata.update(SINKS_ENTRY, change).is_ok())
    }

    /// Changes the entry of an exporter on all brokers.
    fn execute(&self, name: &str, command: SinkCommand) -> Result<(), MetadataError> {
        let view = &self.broker.view;
        let mut change = SinkChange::new(name, command);
        let author = || Author {
            broker: view.broker_id(),
            cluster_id: view.cluster_id(),
            now_ms: self.broker.clock.wall().ms(),
            configured: &self.settings.configured,
        };
        self.settings.metadata.update(SINKS_ENTRY, |metadata| {
            change.content(metadata, author(), || self.unimported_entries())
        })?;
        self.reconcile(&mut self.lock());
        Ok(())
    }

    fn is_exporter(&self, name: &str) -> bool {
        self.reconcile(&mut self.lock());
        self.settings.configured.contains_key(name)
            || self
                .broker
                .state
                .entry(name)
                .is_some_and(|it| it.definition.is_some() || it.stand_in().is_some())
    }

    /// Adds an exporter.
    ///
    /// # Errors
    /// The definition is invalid, or the name is in use.
    pub fn add(&self, name: &str, settings: Value) -> Result<(), MetadataError> {
        self.parse(name, &settings)?;
        self.execute(name, SinkCommand::Add(settings))
    }

    /// The settings of an exporter that was added through the API. They only refer to secrets.
    ///
    /// # Errors
    /// It does not exist, or the configuration file defines it.
    pub fn definition(&self, name: &str) -> Result<Value, ExporterError> {
        if self.settings.configured.contains_key(name) {
            return Err(Refused(format!(
                "sink '{name}' is defined in the configuration file; change it there and restart the brokers"
            )));
        }
        self.reconcile(&mut self.lock());
        self.broker.state.entry(name).and_then(|entry| entry.definition).ok_or_else(|| unknown(name))
    }

    /// Changes some settings of an exporter, which keeps its positions. Null removes a setting.
    ///
    /// # Errors
    /// It does not exist, the configuration file defines it, or the result is invalid or has another type.
    pub fn change(&self, name: &str, patch: &Value) -> Result<(), MetadataError> {
        let from = self.definition(name)?;
        let mut to = from.clone();
        merge(&mut to, patch);
        if to["type"] != from["type"] {
            return Err(format!("the type of sink '{name}' cannot be changed; add another sink").into());
        }
        // Searches would take the instances that were exported with the old filter for all of them.
        if self.parse(name, &to)?.target.reads_history() && to["processes"] != from["processes"] {
            return Err(format!(
                "the processes of sink '{name}' cannot be changed; add a sink with another schema"
            )
            .into());
        }
        self.execute(name, SinkCommand::Change { from, to })
    }

    /// Removes a sink, and forgets its positions.
    ///
    /// # Errors
    /// It does not exist, or the configuration file defines it.
    pub fn remove(&self, name: &str) -> Result<(), MetadataError> {
        if self.settings.configured.contains_key(name) {
            return Err(MetadataError::Invalid(format!(
                "sink '{name}' is defined in the configuration file; remove it there and restart the brokers"
            )));
        }
        if !self.is_exporter(name) {
            let removed = self.broker.sinks.remove(name);
            self.update_gauges();
            return removed.map_err(|error| MetadataError::NotFound(error.to_string()));
        }
        self.execute(name, SinkCommand::Remove)
    }

    /// Applies a command to an exporter's entry, or else to a built-in sink.
    fn control(
        &self,
        name: &str,
        command: SinkCommand,
        built_in: impl FnOnce(&Sinks) -> Result<(), UnknownSink>,
    ) -> Result<(), MetadataError> {
        if !self.is_exporter(name) {
            return built_in(&self.broker.sinks).map_err(|error| MetadataError::NotFound(error.to_string()));
        }
        self.execute(name, command)
    }

    /// Pauses a sink for a limited time.
    ///
    /// # Errors
    /// It does not exist.
    pub fn pause(&self, name: &str, time: Duration) -> Result<(), MetadataError> {
        self.control(name, SinkCommand::Pause(time), |sinks| sinks.pause(name, time))
    }

    /// Lets a sink skip records instead of applying backpressure.
    ///
    /// # Errors
    /// It does not exist.
    pub fn skip(&self, name: &str) -> Result<(), MetadataError> {
        self.control(name, SinkCommand::Skip, |sinks| sinks.skip(name))
    }

    /// Undoes [`Self::pause`] and [`Self::skip`].
    ///
    /// # Errors
    /// It does not exist.
    pub fn resume(&self, name: &str) -> Result<(), MetadataError> {
        if name != crate::exporter::HISTORY {
            self.check_not_isolated()?;
        }
        self.control(name, SinkCommand::Resume, |sinks| sinks.resume(name))
    }

    /// Checks from this broker that an exporter's target is usable.
    ///
    /// # Errors
    /// It is not, or there is no such exporter.
    pub fn test(&self, name: &str) -> Result<String, ExporterError> {
        let definition = self.running_sink(name)?.definition;
        let tested = definition.target.test(&definition.filter);
        tested.map_err(|failure| Unavailable(format!("sink '{name}': {failure}")))
    }

    fn running_sink(&self, name: &str) -> Result<LeaderOnly, ExporterError> {
        self.check_not_isolated().map_err(Refused)?;
        let mut running = self.lock();
        self.reconcile(&mut running);
        running
            .as_ref()
            .and_then(|running| Some(running.get(name)?.sink.clone()))
            .ok_or_else(|| unknown(name))?
            .map_err(ExporterError::Invalid)
    }

    pub(crate) fn own_letter_counts(&self) -> Vec<LetterCount> {
        self.broker.dead_letters.counts(self.broker.view.broker_id())
    }

    pub(crate) fn own_backlog(&self) -> Backlog {
        Some(handover::files(&self.broker).ok()?.iter().map(|(_, file)| file.partition).collect())
    }

    /// The dead-letter backlog of each reachable broker that was removed, including this one.
    pub fn backlogs(&self, members: &[BrokerId]) -> BTreeMap<BrokerId, Backlog> {
        let (own, mut backlogs) = (self.broker.view.broker_id(), self.broker.peers.backlogs(members));
        backlogs.extend((!members.contains(&own)).then(|| (own, self.own_backlog())));
        backlogs
    }

    /// Stores the dead letters that a removed broker hands over.
    pub(crate) fn store_letters(
        &self,
        name: &str,
        partition: PartitionId,
        lines: &[u8],
    ) -> Result<(), String> {
        check_name(name)?;
        let writer = self.broker.dead_letters.writer(name, partition, None);
        writer.add_lines(&Vec::from_iter(lines_of(lines))).map_err(|failure| failure.to_string())
    }

    pub(crate) fn broker(&self) -> &Broker {
        &self.broker
    }

    pub(crate) fn own_dead_letters(&self, name: &str) -> Result<LetterListing, String> {
        check_name(name)?;
        replay::list(&self.broker.dead_letters, name).map_err(|failure| failure.to_string())
    }

    /// The dead letters of a sink on each broker, by broker id. They outlast the sink.
    ///
    /// # Errors
    /// There is no such exporter, and no broker has dead letters of that name.
    pub fn dead_letters(
        &self,
        name: &str,
    ) -> Result<BTreeMap<BrokerId, Result<LetterListing, Failure>>, ExporterError> {
        check_name(name).map_err(ExporterError::Invalid)?;
        let mut listings = BTreeMap::from_iter(self.broker.peers.dead_letters(name));
        listings.insert(self.broker.view.broker_id(), self.own_dead_letters(name));
        let is_known = self.is_exporter(name) || listings.values().flatten().any(|listing| listing.total > 0);
        let listings = listings.into_iter().map(|(broker, listing)| (broker, listing.map_err(Failure::from)));
        is_known.then(|| listings.collect()).ok_or_else(|| unknown(name))
    }

    pub(crate) fn replay_own(&self, name: &str, is_first: bool) -> ReplayStep {
        let _exclusive = match self.replaying.try_lock() {
            Err(TryLockError::WouldBlock) => {
                return ReplayStep::failed("another replay is running".to_owned());
            }
            guard => guard,
        };
        self.running_sink(name)
            .map_or_else(|error| ReplayStep::failed(error.to_string()), |sink| replay::step(&sink, is_first))
    }

    /// Sends the dead letters of a sink to its target again, for a few seconds on each broker.
    ///
    /// # Errors
    /// There is no such exporter, or it may not export.
    pub fn replay(
        &self,
        name: &str,
        is_first: bool,
    ) -> Result<BTreeMap<BrokerId, ReplayStep>, ExporterError> {
        self.running_sink(name)?;
        if self.is_inherited(name, &self.broker.state.entry(name).unwrap_or_default()) {
            return Err(Refused(format!("sink '{name}' was restored from another cluster; resume it first")));
        }
        let mut steps = BTreeMap::from_iter(self.broker.peers.replay(name, is_first));
        steps.insert(self.broker.view.broker_id(), self.replay_own(name, is_first));
        Ok(steps)
    }

    /// Collects the status of all sinks from all brokers.
    pub fn list(&self) -> SinkListing {
        let definitions: BTreeMap<_, _> = self
            .lock()
            .iter()
            .flatten()
            .map(|(name, sink)| {
                (name.clone(), sink.sink.as_ref().ok().map(|sink| Arc::clone(&sink.definition)))
            })
            .collect();
        let own_id = self.broker.view.broker_id();
        let (mut statuses, mut dead_letters) = self.broker.peers.statuses();
        statuses.insert(0, (own_id, self.broker.sinks.list()));
        dead_letters.extend(self.own_letter_counts());
        dead_letters.sort();
        let mut peer_sinks = Vec::new();
        let mut reports = BTreeMap::<(bool, String, PartitionId), SinkReport>::new();
        for (broker, status) in
            statuses.into_iter().flat_map(|(broker, list)| list.into_iter().map(move |it| (broker, it)))
        {
            if broker != own_id && BUILT_IN_NAMES.contains(&status.sink.as_str()) {
                if status.state != SinkState::Standby {
                    peer_sinks.push(SinkReport { status, broker, kind: None, on_lag: None });
                }
                continue;
            }
            let definition = definitions.get(&status.sink);
            let key = (definition.is_some(), status.sink.clone(), status.partition);
            let is_better = reports.get(&key).is_none_or(|known| {
                known.status.state == SinkState::Standby && status.state != SinkState::Standby
            });
            if is_better && (broker == own_id || definition.is_some()) {
                let definition = definition.and_then(Option::as_ref);
                let on_lag = definition
                    .map(|it| if it.on_lag == OnLag::Skip { "skip" } else { "backpressure" }.to_owned());
                reports.insert(
                    key,
                    SinkReport { status, broker, kind: definition.map(|it| it.kind.clone()), on_lag },
                );
            }
        }
        peer_sinks.sort_by_key(|it| (it.status.sink.clone(), it.status.partition, it.broker));
        // A runner knows only what it has rejected itself since the start, and not what has been replayed.
        for SinkReport { status, .. } in reports.values_mut() {
            let own =
                dead_letters.iter().filter(|it| it.sink == status.sink && it.partition == status.partition);
            status.dead_letters = own.map(|it| it.count).sum();
        }
        SinkListing { sinks: reports.into_values().collect(), peer_sinks, dead_letters }
    }
}

#[cfg(test)]
mod tests;
