//! Starts, stops and controls the exporters of a broker.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use tidemill_cluster::peer_rpc::PeerRpc;
use tidemill_cluster::{ClusterView, MetadataError, MetadataWriter};
use tidemill_core::io::RealFiles;
use tidemill_core::level::Level;
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_history::{History, Masks};
use tidemill_sinks::limits::SINK_PAUSE_MAX;
use tidemill_sinks::{OnLag, Setup, SinkState, SinkStatus, Sinks, UnknownSink};

use crate::access::Access;
use crate::changes::{Author, SinkChange, SinkCommand, check_count, entries_in};
use crate::definition::{BUILT_IN_NAMES, Definition};
use crate::exporter::check_history;
use crate::history_sinks::HistorySinks;
use crate::leader::{Broker, LeaderOnly};
use crate::limits::LOG_BYTES_MIN;
use crate::peers::Peers;
use crate::state::{Entries, Entry, Item, SINKS_ENTRY, SharedState, encode};
use crate::targets::Environment;

/// How often the state is saved and sent to the peers. This much may be exported again after a crash.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);
/// The longest time that a record waits for its batch to fill.
const FLUSH_AFTER: Duration = Duration::from_millis(200);

/// The broker's settings for exporters.
pub struct Settings {
    /// The directory for their state, dead letters and relative paths.
    pub directory: PathBuf,
    /// The `[sinks.NAME]` tables of the configuration file.
    pub configured: BTreeMap<String, Value>,
    /// The directories that sinks from the API may also use.
    pub allowed_directories: Vec<PathBuf>,
    /// The variables to hide.
    pub masks: Masks,
    /// The history, unless it is off.
    pub history: Option<History>,
    /// Whether this broker was a standby. Its cluster has replaced the primary, and therefore takes over its sinks.
    pub is_promoted: bool,
    /// Stores the definitions.
    pub metadata: MetadataWriter,
    /// The default for the log that is retained per partition, in bytes.
    pub log_bytes: u64,
}

/// Validates the `[sinks.NAME]` tables of a configuration file.
///
/// # Errors
/// The reason, with the names of the sink and the setting.
pub fn validate(configured: &BTreeMap<String, Value>) -> Result<(), String> {
    check_count(configured.len())?;
    let environment =
        Environment { access: Access { base: PathBuf::new(), allowed: None }, clock: Clock::system() };
    configured
        .iter()
        .try_for_each(|(name, settings)| Definition::parse(name, settings, &environment).map(drop))
}

/// The status of a sink on one partition.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub struct SinkReport {
    #[serde(flatten)]
    status: SinkStatus,
    /// The broker that reported it.
    broker: u32,
    /// The exporter's type; null for a built-in sink.
    #[serde(rename = "type")]
    kind: Option<String>,
    /// The exporter's policy; null for a built-in sink.
    on_lag: Option<&'static str>,
}

/// The status of the sinks of a cluster.
pub struct SinkListing {
    /// This broker's built-in sinks, and each exporter as the partition's leader reports it.
    pub sinks: Vec<SinkReport>,
    /// The built-in sinks of the other brokers that respond, except where they are on standby.
    pub peer_sinks: Vec<SinkReport>,
}

/// A started exporter.
struct Running {
    generation: i64,
    /// An error if another broker accepted a definition that this one does not.
    definition: Result<Arc<Definition>, String>,
}

/// The exporters of a broker. It also forwards commands for the built-in sinks, which apply only to this broker.
pub struct Exporters {
    settings: Settings,
    broker: Arc<Broker>,
    history_sinks: Arc<HistorySinks>,
    started_ms: i64,
    /// It is locked while sinks are changed. `None` after the broker has stopped.
    running: Mutex<Option<BTreeMap<String, Running>>>,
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
    ) -> Result<Arc<Self>, String> {
        let no_thread = |error| format!("cannot start a thread for the exporters: {error}");
        let (state, started_ms) = (
            Arc::new(SharedState::open(Arc::new(RealFiles), settings.directory.join("state.json"))?),
            clock.wall().ms(),
        );
        let peers = Peers::start(view.clone(), rpc, (state.clone(), sinks.clone()), clock.clone())
            .map_err(no_thread)?;
        let (masks, dead_letters) = (settings.masks.clone(), settings.directory.join("dead-letters"));
        let broker = Arc::new(Broker {
            view,
            sinks,
            state,
            peers,
            clock,
            masks,
            history: settings.history.clone(),
            dead_letters,
        });
        let history_sinks = HistorySinks::attach(Arc::clone(&broker));
        let exporters = Arc::new(Self {
            settings,
            broker,
            history_sinks,
            started_ms,
            running: Mutex::new(Some(BTreeMap::new())),
        });
        exporters.reconcile(&mut exporters.lock());
        let (mut last_error, mut is_due) = (None, false);
        let task = Task::start_for("exporters", &exporters, move |exporters| {
            if exporters.lock().is_none() {
                return Next::Done;
            }
            if std::mem::replace(&mut is_due, true) {
                let error = exporters.broker.state.save().err();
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
            Next::After(SYNC_INTERVAL)
        });
        task.map_err(no_thread)?;
        Ok(exporters)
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
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn parse(&self, name: &str, settings: &Value) -> Result<Definition, String> {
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

    /// Makes the running sinks match the configuration file and the shared state. The file wins if both have a name.
    fn reconcile(&self, running: &mut Option<BTreeMap<String, Running>>) {
        let Some(running) = running else { return };
        self.broker.state.follow(&self.broker.view);
        let (sinks, mut entries) = (&self.broker.sinks, self.broker.state.entries());
        for (name, settings) in &self.settings.configured {
            let entry = entries.entry(name.clone()).or_default();
            (entry.definition, entry.cluster_id) = (Some(settings.clone()), 0);
        }
        entries.retain(|_, entry| entry.definition.is_some());
        running.retain(|name, sink| {
            let is_current = entries.get(name).is_some_and(|entry| entry.generation == sink.generation);
            if !is_current && sinks.remove(name).is_ok() {
                tracing::info!(sink = name, "removed a sink");
            }
            is_current
        });
        let now_ms = self.broker.clock.wall().ms();
        for (name, entry) in entries {
            let pause = u64::try_from(entry.paused_until_ms - now_ms).ok().map(Duration::from_millis);
            let is_inherited = entry.is_inherited_by(self.broker.view.cluster_id());
            sinks.control(&name, if is_inherited { Some(SINK_PAUSE_MAX) } else { pause }, entry.skips);
            running.entry(name.clone()).or_insert_with(|| {
                if is_inherited && !self.settings.is_promoted {
                    tracing::warn!(
                        sink = name,
                        "a restored sink is paused; resume it, add it again or remove it"
                    );
                }
                let definition = self.start_sink(&name, &entry);
                if let Err(error) = &definition {
                    tracing::error!("cannot start {error}");
                }
                Running { generation: entry.generation, definition }
            });
        }
        self.history_sinks
            .update(running.iter().filter_map(|(name, sink)| Some((name, sink.definition.as_ref().ok()?))));
    }

    fn start_sink(&self, name: &str, entry: &Entry) -> Result<Arc<Definition>, String> {
        let definition = Arc::new(self.parse(name, entry.definition.as_ref().expect("the sink is defined"))?);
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
        };
        let setup = Setup {
            name: name.into(),
            sink: Arc::new(sink),
            log_bytes: definition.log_bytes.unwrap_or(self.settings.log_bytes.max(LOG_BYTES_MIN)),
            on_lag: definition.on_lag,
            flush_after: FLUSH_AFTER,
        };
        self.broker.sinks.add(setup).map_err(|error| format!("sink '{name}': {error}"))?;
        Ok(definition)
    }

    /// The entries that brokers of release 0.3 have exchanged. This broker's copy alone may be outdated, or on a new disk.
    fn unimported_entries(&self) -> Result<Entries, MetadataError> {
        let is_complete = self.broker.peers.pull_entries();
        is_complete.then(|| self.broker.state.entries()).ok_or(MetadataError::Unavailable)
    }

    /// Stores the entries of release 0.3 once the upgrade is finished, and those of the primary after a promotion.
    fn import(&self) {
        let (view, entries) = (&self.broker.view, self.broker.state.entries());
        let is_missing = view.catalog().metadata().get(SINKS_ENTRY).is_none();
        let is_inherited =
            |entry: &Entry| self.settings.is_promoted && entry.is_inherited_by(view.cluster_id());
        let is_needed = entries.values().any(|entry| is_missing || is_inherited(entry));
        if is_needed && view.catalog().has_metadata() && view.own_term(1).is_some() {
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

    /// Changes the entry of an exporter on all brokers.
    fn change(&self, name: &str, command: SinkCommand) -> Result<(), MetadataError> {
        let (view, state) = (&self.broker.view, &self.broker.state);
        let mut change = SinkChange::new(name, command);
        let author = || Author {
            node: view.node(),
            cluster_id: view.cluster_id(),
            now_ms: self.broker.clock.wall().ms(),
            configured: &self.settings.configured,
        };
        if view.level().get() >= Level::RELEASE_0_4 {
            self.settings.metadata.update(SINKS_ENTRY, |metadata| {
                change.content(metadata, author(), || self.unimported_entries())
            })?;
            self.reconcile(&mut self.lock());
            return Ok(());
        }
        // Until the upgrade is finished, the entry is sent to the brokers that are reachable, as release 0.3 does.
        if !view.live_leaders().contains_key(&1) || !view.topic_directory().is_complete() {
            return Err(MetadataError::Unavailable);
        }
        let mut running = self.lock();
        state.merge([Item::Sink(name.to_owned(), change.changed_entry(&state.entries(), author())?)], true);
        let saved = state.save();
        self.reconcile(&mut running);
        drop(running);
        self.broker.peers.push();
        Ok(saved?)
    }

    fn is_exporter(&self, name: &str) -> bool {
        self.reconcile(&mut self.lock());
        self.settings.configured.contains_key(name)
            || self.broker.state.entry(name).is_some_and(|it| it.definition.is_some())
    }

    /// Adds an exporter.
    ///
    /// # Errors
    /// The definition is invalid, or the name is in use.
    pub fn add(&self, name: &str, settings: Value) -> Result<(), MetadataError> {
        if self.broker.view.level().get() < Level::RELEASE_0_3 {
            let reason = "older releases do not export; run `tidemill cluster upgrade --finish` first";
            return Err(reason.to_owned().into());
        }
        self.parse(name, &settings)?;
        self.change(name, SinkCommand::Add(settings))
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
            return Ok(self.broker.sinks.remove(name)?);
        }
        self.change(name, SinkCommand::Remove)
    }

    /// Applies a command to an exporter's entry, or else to a built-in sink.
    fn control(
        &self,
        name: &str,
        command: SinkCommand,
        built_in: impl FnOnce(&Sinks) -> Result<(), UnknownSink>,
    ) -> Result<(), MetadataError> {
        if !self.is_exporter(name) {
            return built_in(&self.broker.sinks).map_err(|error| error.to_string().into());
        }
        self.change(name, command)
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
        self.control(name, SinkCommand::Resume, |sinks| sinks.resume(name))
    }

    /// Checks from this broker that an exporter's target is usable.
    ///
    /// # Errors
    /// It is not, or there is no such exporter.
    pub fn test(&self, name: &str) -> Result<String, String> {
        self.reconcile(&mut self.lock());
        let definition = self.lock().as_ref().and_then(|running| Some(running.get(name)?.definition.clone()));
        let definition =
            definition.ok_or_else(|| format!("sink '{name}' does not exist, or is built in"))??;
        definition.target.test().map_err(|failure| format!("sink '{name}': {failure}"))
    }

    /// Collects the status of all sinks from all brokers.
    pub fn list(&self) -> SinkListing {
        let definitions: BTreeMap<_, _> = self
            .lock()
            .iter()
            .flatten()
            .map(|(name, sink)| (name.clone(), sink.definition.clone()))
            .collect();
        let own_id = self.broker.view.node() - 1;
        let mut statuses = vec![(own_id, self.broker.sinks.list())];
        statuses.extend(self.broker.peers.statuses());
        let mut peer_sinks = Vec::new();
        let mut reports = BTreeMap::<(bool, String, u32), SinkReport>::new();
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
                let definition = definition.and_then(|definition| definition.as_ref().ok());
                let on_lag =
                    definition.map(|it| if it.on_lag == OnLag::Skip { "skip" } else { "backpressure" });
                reports.insert(
                    key,
                    SinkReport { status, broker, kind: definition.map(|it| it.kind.clone()), on_lag },
                );
            }
        }
        peer_sinks.sort_by_key(|it| (it.status.sink.clone(), it.status.partition, it.broker));
        SinkListing { sinks: reports.into_values().collect(), peer_sinks }
    }
}

#[cfg(test)]
mod tests;
