//! The state that brokers share about exporters: definitions, operators' commands and checkpoints.
//!
//! Each item has a version, and the higher version wins, so the order in which brokers exchange items does not matter.
//! Once the metadata store has the definitions and commands, this state only holds a copy of them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidemill_cluster::ClusterView;
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::io::{Files, IoError, OpenOptions, replace_file};
use tidemill_core::{Cause, ContextError, ErrorContext};
use tidemill_sinks::SinkPosition;

use crate::ExporterError;
use crate::limits::TOMBSTONE_COUNT_MAX;

/// The version of the file's format.
const FORMAT: u32 = 1;

pub use tidemill_cluster::SINKS_ENTRY;

/// The entries of all sinks, by name.
pub type Entries = BTreeMap<String, Entry>;

pub(crate) fn encode(entries: &Entries) -> String {
    serde_json::to_string(entries).expect("entries are plain data")
}

pub(crate) fn decode(text: &str) -> Result<Entries, String> {
    serde_json::from_str(text).map_err(|error| format!("the stored sink definitions are malformed: {error}"))
}

/// A sink's definition and overrides, as set through the API.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Entry {
    /// The time of the last change, in epoch milliseconds, and the broker that made it.
    pub version: (i64, u32),
    /// The time at which the sink was added or removed. Checkpoints of another generation are obsolete.
    pub generation: i64,
    /// `None` for a sink that was removed, or that the configuration file defines.
    pub definition: Option<Value>,
    /// The end of its pause, in epoch milliseconds.
    pub paused_until_ms: i64,
    /// Whether it skips records although its policy is backpressure.
    pub skips: bool,
    /// The cluster that has added or resumed it; 0 if that is unknown.
    #[serde(default)]
    pub cluster_id: u64,
    /// Set if a configuration file defines the sink, or has defined it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub configured: Option<Configured>,
}

/// The replicated state of a configured sink. It survives the removal of its section, and the loss of a disk.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Configured {
    /// When a broker first started with it, epoch ms.
    pub since_ms: i64,
    /// For a sink with backpressure, the settings that determine which log is retained for it.
    pub retention: Option<Value>,
}

impl Entry {
    /// The settings of the sink that stands in for this one while its section is missing.
    pub fn stand_in(&self) -> Option<&Value> {
        self.configured.as_ref()?.retention.as_ref()
    }

    /// Whether the definition comes from a backup of another cluster. This cluster may be a test copy, so the sink must not
    /// export until an operator has decided where to.
    pub fn is_inherited_by(&self, cluster_id: u64) -> bool {
        self.definition.is_some() && self.cluster_id != 0 && self.cluster_id != cluster_id
    }
}

/// The acknowledged position of a sink on one partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Checkpoint {
    pub generation: i64,
    /// The time at which the export of this log started.
    pub stream_id: i64,
    pub place: SinkPosition,
    /// The term of the leader that stored it.
    pub term: u64,
    /// Records before this time are not exported. It is cleared when the first later one arrives.
    pub since_ms: Option<i64>,
    /// The exporter's own state.
    pub state: Value,
}

impl Checkpoint {
    fn version(&self) -> (i64, i64, u64) {
        (self.generation, self.stream_id, self.place.index)
    }
}

/// The unit of replication and storage.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Item {
    Sink(String, Entry),
    Checkpoint(String, u32, Checkpoint),
}

#[derive(Serialize, Deserialize)]
struct Stored {
    format: u32,
    items: Vec<Item>,
}

/// An item with the number of the local change that peers must be sent; 0 if its author sends it to them.
type Numbered<T> = (T, u64);

#[derive(Default)]
struct Items {
    sinks: BTreeMap<String, Numbered<Entry>>,
    checkpoints: BTreeMap<(String, PartitionId), Numbered<Checkpoint>>,
    /// The positions in the file.
    persisted: BTreeMap<(String, PartitionId), Checkpoint>,
    change_count: u64,
    /// The revision of the metadata entry that `sinks` is a copy of; 0 while peers may still change them.
    revision: u64,
    /// Whether `sinks` was compared with a confirmed catalog since the start.
    is_confirmed: bool,
}

/// This broker's copy of the state.
pub struct SharedState {
    files: Arc<dyn Files>,
    path: PathBuf,
    items: Mutex<Items>,
    /// The change count that the file has. It is locked while the file is written.
    saved: Mutex<u64>,
}

impl SharedState {
    /// Reads the file, if it exists.
    ///
    /// # Errors
    /// It is unreadable, or from a later release.
    pub fn open(files: Arc<dyn Files>, path: PathBuf) -> Result<Self, ExporterError> {
        let state = Self { files, path, items: Mutex::default(), saved: Mutex::default() };
        let bytes = match read(&*state.files, &state.path) {
            Err(error) if error.is_not_found() => return Ok(state),
            bytes => bytes.context(format_args!("cannot read {}", state.path.display()))?,
        };
        let stored = serde_json::from_slice::<Stored>(&bytes).map_err(Cause::from);
        let stored = stored.and_then(|stored| match stored.format {
            FORMAT => Ok(stored),
            format => Err(format!("its format {format} is from a later release").into()),
        });
        let stored = stored.map_err(|error| {
            let path = state.path.display();
            let advice = "If you remove the file, the broker gets the sinks' definitions and positions from its peers; a \
                          single broker loses them";
            ContextError::worded(error, |error| format!("cannot read {path}: {error}. {advice}"))
        })?;
        state.merge(stored.items, false);
        let mut items = state.lock();
        items.persisted = items
            .checkpoints
            .iter()
            .map(|(key, (checkpoint, _))| (key.clone(), checkpoint.clone()))
            .collect();
        drop(items);
        Ok(state)
    }

    fn lock(&self) -> MutexGuard<'_, Items> {
        locked(&self.items)
    }

    /// Keeps those of the items that are newer. `is_own` is true if this broker is their author.
    pub(crate) fn merge(&self, new: impl IntoIterator<Item = Item>, is_own: bool) {
        let items = &mut *self.lock();
        for item in new {
            let number = items.change_count + 1;
            match item {
                Item::Sink(name, entry)
                    if items.revision == 0
                        && items.sinks.get(&name).is_none_or(|(old, _)| old.version < entry.version) =>
                {
                    items
                        .checkpoints
                        .retain(|(of, _), (it, _)| *of != name || it.generation >= entry.generation);
                    items.sinks.insert(name, (entry, number));
                    prune_tombstones(&mut items.sinks, |(entry, _)| entry);
                }
                Item::Checkpoint(name, partition, checkpoint)
                    if checkpoint.generation >= items.generation(&name) =>
                {
                    let Some(partition) = PartitionId::new(partition) else { continue };
                    let key = (name, partition);
                    if items
                        .checkpoints
                        .get(&key)
                        .is_some_and(|(old, _)| old.version() >= checkpoint.version())
                    {
                        continue;
                    }
                    items.checkpoints.insert(key, (checkpoint, if is_own { number } else { 0 }));
                }
                _ => continue,
            }
            items.change_count = number;
        }
    }

    /// Copies the committed entries. An unconfirmed catalog is ignored, because it may be older than this copy.
    pub fn follow(&self, view: &ClusterView) {
        if !view.catalog().is_confirmed() {
            return;
        }
        let metadata = view.catalog().metadata();
        let (revision, known) = (metadata.revision_of(SINKS_ENTRY), self.lock().revision);
        if let Some(text) = metadata.get(SINKS_ENTRY).filter(|_| revision != known) {
            let entries = decode(text).unwrap_or_else(|error| {
                tracing::error!("{error}; keeping the previous ones");
                self.entries()
            });
            self.install(revision, entries);
        }
        self.lock().is_confirmed = true;
    }

    /// Whether the entries can be trusted. Those in the file may include sinks that were removed while the broker was down.
    pub fn is_current(&self) -> bool {
        self.lock().is_confirmed
    }

    /// Whether this generation of a sink is known to be the current one.
    pub(crate) fn may_export(&self, name: &str, generation: i64) -> bool {
        self.is_current() && self.lock().generation(name) == generation
    }

    /// Replaces all entries with the committed ones, and drops the checkpoints of other generations.
    fn install(&self, revision: u64, entries: Entries) {
        let items = &mut *self.lock();
        let generation = |name: &String| entries.get(name).map_or(0, |entry| entry.generation);
        items.checkpoints.retain(|(name, _), (checkpoint, _)| checkpoint.generation == generation(name));
        items.sinks = entries.into_iter().map(|(name, entry)| (name, (entry, 0))).collect();
        (items.revision, items.change_count) = (revision, items.change_count + 1);
    }

    /// The items that changed after change number `after`, or all items, and the current change number.
    pub(crate) fn changes(&self, after: Option<u64>) -> (Vec<Item>, u64) {
        let items = self.lock();
        let is_new = |number: &u64| after.is_none_or(|after| *number > after);
        let sinks = items.sinks.iter().filter(|(_, (_, number))| is_new(number));
        let sinks = sinks.map(|(name, (entry, _))| Item::Sink(name.clone(), entry.clone()));
        let checkpoints = items.checkpoints.iter().filter(|(_, (_, number))| is_new(number));
        let checkpoints = checkpoints
            .map(|((name, partition), (it, _))| Item::Checkpoint(name.clone(), partition.get(), it.clone()));
        (sinks.chain(checkpoints).collect(), items.change_count)
    }

    /// All entries, by name.
    pub fn entries(&self) -> Entries {
        self.lock().sinks.iter().map(|(name, (entry, _))| (name.clone(), entry.clone())).collect()
    }

    /// The entry of a sink.
    pub fn entry(&self, name: &str) -> Option<Entry> {
        self.lock().sinks.get(name).map(|(entry, _)| entry.clone())
    }

    /// The newest known checkpoint.
    pub(crate) fn checkpoint(&self, name: &str, partition: PartitionId) -> Option<Checkpoint> {
        self.lock().checkpoints.get(&(name.to_owned(), partition)).map(|(checkpoint, _)| checkpoint.clone())
    }

    /// The position at which this broker would continue after a crash.
    pub fn persisted(&self, name: &str, partition: PartitionId) -> Option<SinkPosition> {
        let items = self.lock();
        let checkpoint = items.persisted.get(&(name.to_owned(), partition));
        checkpoint
            .filter(|checkpoint| checkpoint.generation >= items.generation(name))
            .map(|checkpoint| checkpoint.place)
    }

    /// Replaces the file, if anything has changed.
    ///
    /// # Errors
    /// The disk fails.
    pub fn save(&self) -> Result<(), ExporterError> {
        let mut saved = locked(&self.saved);
        if self.lock().change_count == *saved {
            return Ok(());
        }
        let (items, change_count) = self.changes(None);
        let stored = Stored { format: FORMAT, items };
        let bytes = serde_json::to_vec(&stored).expect("items are plain data");
        write(&*self.files, &self.path, &bytes)
            .context(format_args!("cannot write {}", self.path.display()))?;
        *saved = change_count;
        let checkpoints = stored.items.into_iter().filter_map(|item| match item {
            Item::Checkpoint(name, partition, checkpoint) => {
                Some(((name, PartitionId::new(partition)?), checkpoint))
            }
            Item::Sink(..) => None,
        });
        self.lock().persisted = checkpoints.collect();
        Ok(())
    }
}

impl Items {
    fn generation(&self, name: &str) -> i64 {
        self.sinks.get(name).map_or(0, |(entry, _)| entry.generation)
    }
}

/// Removes the oldest entry without a definition if there are too many.
pub fn prune_tombstones<T>(sinks: &mut BTreeMap<String, T>, entry: fn(&T) -> &Entry) {
    let tombstones =
        sinks.iter().filter(|(_, it)| entry(it).definition.is_none() && entry(it).stand_in().is_none());
    let oldest = tombstones.clone().min_by_key(|(_, it)| entry(it).version).map(|(name, _)| name.clone());
    if let Some(name) = oldest.filter(|_| tombstones.count() > TOMBSTONE_COUNT_MAX) {
        sinks.remove(&name);
    }
}

fn read(files: &dyn Files, path: &Path) -> Result<Vec<u8>, IoError> {
    let file = files.open(path, OpenOptions::default())?;
    let mut bytes = vec![0; files.length(&file)? as usize];
    files.read_at(&file, 0, &mut bytes)?;
    Ok(bytes)
}

fn write(files: &dyn Files, path: &Path, bytes: &[u8]) -> Result<(), IoError> {
    files.create_directories(path.parent().expect("the file is in a directory"))?;
    replace_file(files, path, bytes)
}

#[cfg(test)]
mod tests {

    use tidemill_cluster::{CatalogContents, Distribution, Metadata, PartitionMap};
    use tidemill_core::ids::BrokerId;
    use tidemill_core::io::RealFiles;
    use tidemill_record::value::MetadataValue;

    use super::*;

    fn empty() -> SharedState {
        SharedState::open(Arc::new(RealFiles), "/nonexistent/state.json".into()).unwrap()
    }

    fn checkpoint(generation: i64, stream_id: i64, index: u64) -> Item {
        let place = SinkPosition { index, ..SinkPosition::START };
        Item::Checkpoint(
            "a".into(),
            1,
            Checkpoint { generation, stream_id, place, term: 1, since_ms: None, state: Value::Null },
        )
    }

    fn entry(generation: i64) -> Item {
        Item::Sink("a".into(), Entry { version: (generation, 1), generation, ..Entry::default() })
    }

    #[test]
    fn every_order_of_merging_gives_the_same_state() {
        let items = [
            entry(1),
            checkpoint(1, 9, 90),
            entry(2),
            checkpoint(2, 3, 50),
            checkpoint(2, 4, 7),
            checkpoint(2, 4, 8),
        ];
        for mut order in 0..720 {
            let (state, mut left) = (empty(), items.to_vec());
            while !left.is_empty() {
                let count = left.len();
                state.merge([left.remove(order % count)], false);
                order /= count;
            }
            assert_eq!(state.checkpoint("a", PartitionId::FIRST).unwrap().version(), (2, 4, 8));
            assert_eq!(state.entry("a").unwrap().generation, 2);
        }
    }

    #[test]
    fn a_sink_that_was_removed_while_the_broker_was_down_does_not_export() {
        let map = PartitionMap::new(Distribution::new(3, 1, 3).unwrap(), BrokerId(0), 1);
        let (state, view) = (empty(), ClusterView::new(String::new(), map));
        state.merge([entry(1)], false);
        state.follow(&view);
        assert!(!state.may_export("a", 1));
        let content =
            &encode(&Entries::from([("a".to_owned(), Entry { generation: 2, ..Entry::default() })]));
        let metadata = Metadata::new(1, [MetadataValue { name: SINKS_ENTRY, revision: 1, content }]);
        view.catalog().learn_contents(CatalogContents { metadata, ..CatalogContents::default() }, false);
        view.catalog().confirm();
        state.follow(&view);
        assert_eq!([1, 2].map(|generation| state.may_export("a", generation)), [false, true]);
    }

    #[test]
    fn a_position_counts_as_persisted_only_after_it_is_saved() {
        let directory = tempfile::tempdir().unwrap();
        let open = || SharedState::open(Arc::new(RealFiles), directory.path().join("sinks/state.json"));
        let (state, index) = (open().unwrap(), |state: &SharedState| {
            state.persisted("a", PartitionId::FIRST).map(|place| place.index)
        });
        state.merge([checkpoint(0, 1, 5)], true);
        assert_eq!(index(&state), None);
        state.save().unwrap();
        state.merge([checkpoint(0, 1, 6)], true);
        assert_eq!((index(&state), index(&open().unwrap())), (Some(5), Some(5)));
        state.merge([entry(1)], false);
        assert_eq!(index(&state), None, "the sink was removed");
        std::fs::write(&state.path, "{").unwrap();
        assert!(open().is_err_and(|error| error.to_string().contains("state.json")));
    }
}
