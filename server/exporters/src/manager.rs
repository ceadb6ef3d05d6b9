//! Starts, stops and controls the exporters of a broker.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Serialize;
use serde_json::Value;
use tidemill_cluster::peer_rpc::PeerRpc;
use tidemill_cluster::{ClusterView, Metadata, MetadataError, MetadataWriter};
use tidemill_core::background;
use tidemill_core::level::Level;
use tidemill_core::time::Clock;
use tidemill_history::{History, Masks};
use tidemill_sinks::limits::SINK_PAUSE_MAX;
use tidemill_sinks::{OnLag, Setup, SinkState, SinkStatus, Sinks, UnknownSink};

use crate::access::Access;
use crate::definition::Definition;
use crate::exporter::check_history;
use crate::history_sinks::HistorySinks;
use crate::leader::{Broker, LeaderOnly};
use crate::limits::{EXPORTER_COUNT_MAX, LOG_BYTES_MIN};
use crate::peers::Peers;
use crate::state::{Entry, Item, SharedState, prune_tombstones};
use crate::targets::Environment;

/// How often the state is saved and sent to the peers. This much may be exported again after a crash.
const SYNC_INTERVAL: Duration = Duration::from_millis(500);
/// The longest time that a record waits for its batch to fill.
const FLUSH_AFTER: Duration = Duration::from_millis(200);

/// The metadata entry with the entries of all sinks. A single one makes the import from earlier releases atomic.
const SINKS_ENTRY: &str = "sinks";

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

fn encode(entries: BTreeMap<String, Entry>) -> String {
    serde_json::to_string(&entries).expect("entries are plain data")
}

fn check_count(count: usize) -> Result<(), String> {
    if count > EXPORTER_COUNT_MAX {
        Err(format!("at most {EXPORTER_COUNT_MAX} sinks can be defined"))
    } else {
        Ok(())
    }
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
    stop: SyncSender<()>,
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
        let (state, started_ms) =
            (Arc::new(SharedState::open(settings.directory.join("state.json"))?), clock.wall().ms());
        let peers =
            Peers::start(view.clone(), rpc, (state.clone(), sinks.clone()), started_ms).map_err(no_thread)?;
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
        let (stop, stopped) = sync_channel(1);
        let exporters = Arc::new(Self {
            settings,
            broker,
            history_sinks,
            started_ms,
            running: Mutex::new(Some(BTreeMap::new())),
            stop,
        });
        exporters.reconcile(&mut exporters.lock());
        let shared = Arc::clone(&exporters);
        let synchronize = move || {
            let mut last_error = None;
            while stopped.recv_timeout(SYNC_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let error = shared.broker.state.save().err();
                if let Some(error) = error.as_ref().filter(|_| error != last_error) {
                    tracing::error!(
                        "{error}; the log is retained until the positions of the sinks can be saved"
                    );
                }
                last_error = error;
                shared.reconcile(&mut shared.lock());
                shared.broker.peers.push();
                shared.import();
            }
        };
        background::spawn("exporters", synchronize).map_err(no_thread)?;
        Ok(exporters)
    }

    /// Stops all sinks, and saves their last positions.
    pub fn stop(&self) {
        let _ = self.stop.try_send(());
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
        self.install_committed();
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

    /// The committed entries, or else those that brokers of release 0.3 have exchanged.
    fn entries_in(&self, metadata: &Metadata) -> Result<BTreeMap<String, Entry>, String> {
        let Some(text) = metadata.get(SINKS_ENTRY) else {
            let mut entries = self.broker.state.entries();
            entries.values_mut().for_each(|entry| entry.cluster_id = self.broker.view.cluster_id());
            return Ok(entries);
        };
        serde_json::from_str(text)
            .map_err(|error| format!("the stored sink definitions are malformed: {error}"))
    }

    /// An unconfirmed catalog may be older than this broker's copy.
    fn install_committed(&self) {
        let (catalog, state) = (self.broker.view.catalog(), &self.broker.state);
        let (is_confirmed, metadata) = (catalog.is_confirmed(), catalog.metadata());
        let revision = metadata.revision_of(SINKS_ENTRY);
        if is_confirmed && revision > 0 && !state.has_revision(revision) {
            let entries = self.entries_in(&metadata).unwrap_or_else(|error| {
                tracing::error!("{error}; keeping the previous ones");
                state.entries()
            });
            state.install(revision, entries);
        }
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
                let mut entries = self.entries_in(metadata)?;
                entries
                    .values_mut()
                    .filter(|it| is_inherited(it))
                    .for_each(|it| it.cluster_id = view.cluster_id());
                Ok(encode(entries))
            });
        }
    }

    /// Changes the entry of an exporter on all brokers. `change` also gets the time and the names of all exporters.
    fn change(
        &self,
        name: &str,
        change: impl Fn(&mut Entry, i64, Vec<&str>) -> Result<(), String>,
    ) -> Result<(), MetadataError> {
        let (view, state) = (&self.broker.view, &self.broker.state);
        let changed = |entries: &BTreeMap<String, Entry>| {
            let defined =
                entries.iter().filter(|(_, entry)| entry.definition.is_some()).map(|(name, _)| name);
            let names =
                BTreeSet::from_iter(defined.chain(self.settings.configured.keys()).map(String::as_str));
            let mut entry = entries.get(name).cloned().unwrap_or_default();
            // The version must increase even if another broker's clock is ahead.
            let now_ms = self.broker.clock.wall().ms().max(entry.version.0 + 1);
            change(&mut entry, now_ms, Vec::from_iter(names))?;
            Ok::<_, String>(Entry { version: (now_ms, view.node()), ..entry })
        };
        if view.level().get() >= Level::RELEASE_0_4 {
            self.settings.metadata.update(SINKS_ENTRY, |metadata| {
                let mut entries = self.entries_in(metadata)?;
                entries.insert(name.to_owned(), changed(&entries)?);
                prune_tombstones(&mut entries, |entry| entry);
                Ok(encode(entries))
            })?;
            self.reconcile(&mut self.lock());
            return Ok(());
        }
        // Until the upgrade is finished, the entry is sent to the brokers that are reachable, as release 0.3 does.
        if !view.live_leaders().contains_key(&1) || !view.topic_directory().is_complete() {
            return Err(MetadataError::Unavailable);
        }
        let mut running = self.lock();
        state.merge([Item::Sink(name.to_owned(), changed(&state.entries())?)], true);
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
        let cluster_id = self.broker.view.cluster_id();
        self.change(name, |entry, now_ms, mut names| {
            if entry.is_inherited_by(cluster_id) && !self.settings.configured.contains_key(name) {
                names.retain(|other| *other != name);
            }
            if names.contains(&name) {
                return Err(format!("sink '{name}' already exists"));
            }
            if self.broker.view.level().get() < Level::RELEASE_0_3 {
                return Err(
                    "older releases do not export; run `tidemill cluster upgrade --finish` first".to_owned()
                );
            }
            check_count(names.len() + 1)?;
            self.parse(name, &settings)?;
            *entry = Entry {
                generation: now_ms,
                definition: Some(settings.clone()),
                cluster_id,
                ..Entry::default()
            };
            Ok(())
        })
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
        self.change(name, |entry, now_ms, _| {
            *entry = Entry { generation: now_ms, ..Entry::default() };
            Ok(())
        })
    }

    /// Applies a command to an exporter's entry, or else to a built-in sink.
    fn control(
        &self,
        name: &str,
        change: impl Fn(&mut Entry, i64),
        built_in: impl FnOnce(&Sinks) -> Result<(), UnknownSink>,
    ) -> Result<(), MetadataError> {
        if !self.is_exporter(name) {
            return built_in(&self.broker.sinks).map_err(|error| error.to_string().into());
        }
        self.change(name, |entry, now_ms, _| {
            change(entry, now_ms);
            Ok(())
        })
    }

    /// Pauses a sink for a limited time.
    ///
    /// # Errors
    /// It does not exist.
    pub fn pause(&self, name: &str, time: Duration) -> Result<(), MetadataError> {
        let time_ms = time.min(SINK_PAUSE_MAX).as_millis() as i64;
        self.control(
            name,
            |entry, now_ms| entry.paused_until_ms = now_ms + time_ms,
            |sinks| sinks.pause(name, time),
        )
    }

    /// Lets a sink skip records instead of applying backpressure.
    ///
    /// # Errors
    /// It does not exist.
    pub fn skip(&self, name: &str) -> Result<(), MetadataError> {
        self.control(name, |entry, _| entry.skips = true, |sinks| sinks.skip(name))
    }

    /// Undoes [`Self::pause`] and [`Self::skip`].
    ///
    /// # Errors
    /// It does not exist.
    pub fn resume(&self, name: &str) -> Result<(), MetadataError> {
        self.control(
            name,
            |entry, _| {
                (entry.paused_until_ms, entry.skips, entry.cluster_id) =
                    (0, false, self.broker.view.cluster_id())
            },
            |sinks| sinks.resume(name),
        )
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

    /// The status of this broker's built-in sinks, and of each exporter as the partition's leader reports it.
    pub fn list(&self) -> Vec<SinkReport> {
        let definitions: BTreeMap<_, _> = self
            .lock()
            .iter()
            .flatten()
            .map(|(name, sink)| (name.clone(), sink.definition.clone()))
            .collect();
        let own_id = self.broker.view.node() - 1;
        let mut statuses = vec![(own_id, self.broker.sinks.list())];
        if !definitions.is_empty() {
            statuses.extend(self.broker.peers.statuses());
        }
        let mut reports = BTreeMap::<(bool, String, u32), SinkReport>::new();
        for (broker, status) in
            statuses.into_iter().flat_map(|(broker, list)| list.into_iter().map(move |it| (broker, it)))
        {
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
        reports.into_values().collect()
    }
}
