//! The catalog as this broker knows it: topics besides the default one, changes of the cluster, and metadata entries. The
//! log of partition 1 decides about them. Brokers with a replica of it read committed rows from its tables, and its leader
//! sends them to the others. A separate thread brings up new partitions, in order.
//!
//! Invariant: only committed rows are added. The list therefore only grows, and the lists of all brokers share a
//! prefix. Only the stage of a row changes, and it never decreases.
//!
//! A forced recovery or a rollback of disks can discard committed rows. A broker therefore compares its knowledge from earlier
//! terms with the catalog of each new leader. If rows are missing there, it takes that catalog as a *replacement*, and restarts.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Condvar, Mutex, PoisonError};
use std::time::Duration;

use crate::Topic;
use tidemill_core::background::locked;
use tidemill_core::invariant::{Violation, ensure};
use tidemill_core::level::Level;
use tidemill_record::value::{ClusterValue, MetadataValue, TopicValue, Value};

use super::{ClusterRow, Metadata, ReplicaPlacement, SharedSettings};

/// Flag in the length of an encoded row: the row is a change of the cluster, not a topic.
const CLUSTER_CHANGE_FLAG: u32 = 1 << 31;
/// Flag in the length of an encoded row: the row is a metadata entry. One without a name has the store's revision.
const METADATA_FLAG: u32 = 1 << 30;

/// Flags in the length of an encoded row: the row is the term of the sender.
const TERM_FLAGS: u32 = CLUSTER_CHANGE_FLAG | METADATA_FLAG;

/// The committed rows of the catalog at one time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CatalogContents {
    /// The changes of the cluster.
    pub changes: Vec<ClusterRow>,
    /// All partition ranges except the initial one of the default topic.
    pub topics: Vec<Topic>,
    /// The metadata store.
    pub metadata: Metadata,
    /// A term of partition 1 in which all rows were committed already; 0 if it is unknown.
    pub term: u64,
}

impl CatalogContents {
    /// The number of leading topics that were created in both.
    pub fn common_topic_count(&self, topics: &[Topic]) -> usize {
        let is_same =
            |(own, other): &(&Topic, &Topic)| **own == Topic { stage: own.stage, ..(*other).clone() };
        self.topics.iter().zip(topics).take_while(is_same).count()
    }

    /// Whether these contents have all rows of `earlier`, or rows that have replaced them.
    fn continues(&self, earlier: &Self) -> bool {
        let last_change = self.changes.iter().map(|row| row.change).max().unwrap_or(0);
        let has_change = |row: &ClusterRow| {
            let is_replaced = |it: &ClusterRow| {
                row.partition != 0 && it.partition == row.partition && it.change > row.change
            };
            row.change <= last_change && self.changes.iter().any(|it| it == row || is_replaced(it))
        };

        earlier.changes.iter().all(has_change)
            && self.common_topic_count(&earlier.topics) == earlier.topics.len()
            && self.topics.iter().zip(&earlier.topics).all(|(own, other)| own.stage >= other.stage)
            && self.metadata.revision() >= earlier.metadata.revision()
    }
}

/// The catalog. Threads of a broker share it.
#[derive(Debug)]
pub struct Catalog {
    known: Mutex<Known>,
    grown: Condvar,
    count: AtomicUsize,
    topic_revision: AtomicU64,
    change: AtomicU64,
    metadata_revision: AtomicU64,
    is_confirmed: AtomicBool,
    settings: Arc<SharedSettings>,
}

#[derive(Debug)]
struct Known {
    topics: Vec<Topic>,
    placement: ReplicaPlacement,
    metadata: Arc<Metadata>,
    /// Number after the last partition.
    end: u32,
    is_closed: bool,
    /// The latest term of any source.
    term: u64,
    /// The knowledge from an earlier term, until a later log is known to have it.
    unverified: Option<CatalogContents>,
    replacement: Option<CatalogContents>,
}

impl Catalog {
    /// A catalog with only the default topic, and with the placement from the data directory.
    pub fn new(default_partition_count: u32, placement: ReplicaPlacement) -> Self {
        let change = AtomicU64::new(placement.change());
        let (metadata, end) = (Arc::default(), default_partition_count + 1);
        let known = Known {
            topics: Vec::new(),
            placement,
            metadata,
            end,
            is_closed: false,
            term: 0,
            unverified: None,
            replacement: None,
        };
        Self {
            known: Mutex::new(known),
            grown: Condvar::new(),
            count: AtomicUsize::new(0),
            topic_revision: AtomicU64::new(0),
            change,
            metadata_revision: AtomicU64::new(0),
            is_confirmed: AtomicBool::new(false),
            settings: Arc::default(),
        }
    }

    /// Notes that the catalog has caught up with the leader of partition 1.
    pub fn confirm(&self) {
        if !self.is_confirmed() {
            let known = locked(&self.known);
            self.settings.learn(&known.metadata);
            self.is_confirmed.store(true, Ordering::Release);
            self.grown.notify_all();
        }
    }

    /// The metadata entries. They are empty or outdated until the catalog is confirmed.
    pub fn metadata(&self) -> Arc<Metadata> {
        Arc::clone(&locked(&self.known).metadata)
    }

    /// The settings, whose overrides follow the metadata once it is confirmed.
    pub fn settings(&self) -> &Arc<SharedSettings> {
        &self.settings
    }

    /// The revision of [`Catalog::metadata`].
    pub fn metadata_revision(&self) -> u64 {
        self.metadata_revision.load(Ordering::Acquire)
    }

    /// Waits until the metadata is newer than `revision`, for at most `time`. Returns `false` if the broker stops.
    pub fn watch_metadata(&self, revision: u64, time: Duration) -> bool {
        let is_idle = |known: &mut Known| !known.is_closed && known.metadata.revision() <= revision;
        let waited = self.grown.wait_timeout_while(locked(&self.known), time, is_idle);
        !waited.unwrap_or_else(PoisonError::into_inner).0.is_closed
    }

    /// Adds committed rows. A reader that gets the topics, the metadata and the placement in this order therefore finds
    /// each of them at least as recent as the previous one.
    ///
    /// `is_complete` means that they come from a leader that serves. Returns `false` if the broker needs a replacement.
    pub fn learn_contents(&self, contents: CatalogContents, is_complete: bool) -> bool {
        if !self.verify(&contents, is_complete) {
            self.grown.notify_all();
            return false;
        }
        self.learn_changes(contents.changes);
        {
            let (mut known, metadata) = (locked(&self.known), contents.metadata);
            if metadata.revision() > known.metadata.revision() {
                self.metadata_revision.store(metadata.revision(), Ordering::Release);
                if self.is_confirmed() {
                    self.settings.learn(&metadata);
                }
                known.metadata = Arc::new(metadata);
            }
        }
        self.learn(contents.topics.into_iter());
        self.grown.notify_all();
        true
    }

    fn verify(&self, contents: &CatalogContents, is_complete: bool) -> bool {
        let known = &mut *locked(&self.known);
        if contents.term > known.term {
            known.unverified.get_or_insert_with(|| CatalogContents {
                changes: known.placement.rows().cloned().collect(),
                topics: known.topics.clone(),
                metadata: Metadata::clone(&known.metadata),
                term: known.term,
            });
            known.term = contents.term;
        }
        known.unverified.take_if(|earlier| contents.term > earlier.term && contents.continues(earlier));
        if is_complete && known.unverified.as_ref().is_some_and(|earlier| contents.term > earlier.term) {
            known.replacement.get_or_insert_with(|| contents.clone());
        }
        known.replacement.is_none()
    }

    /// The latest term from which rows are known.
    pub fn term(&self) -> u64 {
        locked(&self.known).term
    }

    /// Whether the cluster may have discarded a log that ends in this term. Its rows would pass for those of the later
    /// term that is already known, so they must wait until the log has an entry of that one.
    pub fn may_have_discarded(&self, last_term: u64) -> bool {
        let term = self.term();
        last_term < term && term != crate::bootstrap::BootstrapRecord::ISOLATED_TERM
    }

    /// Sets the term of the rows from the data directory.
    pub fn set_stored_term(&self, term: u64) {
        locked(&self.known).term = term;
    }

    /// The term of knowledge that no later log is known to have.
    pub fn unverified_term(&self) -> Option<u64> {
        locked(&self.known).unverified.as_ref().map(|it| it.term)
    }

    /// The catalog of the current leader, if this one has rows of a discarded log. It learns nothing more then.
    pub fn replacement(&self) -> Option<CatalogContents> {
        locked(&self.known).replacement.clone()
    }

    /// Whether [`Catalog::confirm`] was called. Until then, the catalog may have a topic but lack its later moves.
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Ordering::Acquire)
    }

    /// Number of the last known change of the cluster.
    pub fn change(&self) -> u64 {
        self.change.load(Ordering::Acquire)
    }

    /// The known brokers and placement of partitions.
    pub fn placement(&self) -> ReplicaPlacement {
        locked(&self.known).placement.clone()
    }

    /// Adds committed changes of the cluster. Call this before adding topics that were created later.
    pub fn learn_changes(&self, rows: impl IntoIterator<Item = ClusterRow>) {
        let mut known = locked(&self.known);
        if known.placement.learn(rows) {
            self.change.store(known.placement.change(), Ordering::Release);
            drop(known);
            self.grown.notify_all();
        }
    }

    /// Agrees on formats. They are used when the data directory knows of them.
    pub fn raise_level(&self, level: Level) {
        if locked(&self.known).placement.raise_level(level) {
            self.grown.notify_all();
        }
    }

    /// Checks the metadata store and the topics, and that the values that shards read without the lock agree with them.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn validate(&self) -> Result<(), Violation> {
        let known = locked(&self.known);
        ensure!(
            self.metadata_revision() == known.metadata.revision()
                && self.change() == known.placement.change()
        );
        ensure!(self.len() == known.topics.len());
        ensure!(known.topics.is_sorted_by(|first, second| first.end() <= second.first_partition));
        ensure!(known.topics.last().is_none_or(|last| last.end() == known.end), known.end);
        known.metadata.validate()
    }

    /// A number that grows with each new range and each change of a stage. Equal catalogs have equal revisions.
    pub fn topic_revision(&self) -> u64 {
        self.topic_revision.load(Ordering::Acquire)
    }

    /// The number of [`Catalog::topics`].
    pub fn len(&self) -> usize {
        self.count.load(Ordering::Acquire)
    }

    /// Whether there is only the default topic.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Adds committed topics. `topics` contains all of them from the first one on, or fewer than are known.
    pub fn learn(&self, topics: impl Iterator<Item = Topic>) {
        let mut guard = locked(&self.known);
        let known = &mut *guard;
        for (place, topic) in topics.enumerate() {
            match known.topics.get_mut(place) {
                Some(other) if *other == Topic { stage: other.stage, ..topic.clone() } => {
                    other.stage = other.stage.max(topic.stage);
                }
                Some(other) => {
                    let (other, topic) = (&other.name, &topic.name);
                    tracing::error!(%other, %topic, "two topic catalogs conflict; keeping the one that was received first");
                    return;
                }
                None if topic.first_partition < known.end => {
                    tracing::error!(topic = %topic.name, "ignoring a topic whose partitions belong to another topic");
                    return;
                }
                None => {
                    known.end = topic.end();
                    known.topics.push(topic);
                }
            }
        }
        self.count.store(known.topics.len(), Ordering::Release);
        self.topic_revision.store(known.topics.iter().map(|it| 1 + it.stage as u64).sum(), Ordering::Release);
        drop(guard);
        self.grown.notify_all();
    }

    /// The id that the next partition will get.
    pub fn next_partition(&self) -> u32 {
        locked(&self.known).end
    }

    /// All partition ranges except the initial one of the default topic, including added and deleted ones.
    pub fn topics(&self) -> Vec<Topic> {
        locked(&self.known).topics.clone()
    }

    /// Waits until the catalog differs from these topics, this placement, or this state of confirmation and metadata
    /// revision, for at most `time`. Returns `false` if the broker stops instead.
    pub fn wait_for_change(
        &self,
        (topics, placement, state): (&[Topic], &ReplicaPlacement, (bool, u64)),
        time: Duration,
    ) -> bool {
        let is_idle = |known: &mut Known| {
            !known.is_closed
                && known.replacement.is_none()
                && known.topics == topics
                && known.placement == *placement
                && (self.is_confirmed(), known.metadata.revision()) == state
        };
        let waited = self.grown.wait_timeout_while(locked(&self.known), time, is_idle);
        !waited.unwrap_or_else(PoisonError::into_inner).0.is_closed
    }

    /// Whether the broker stops.
    pub fn is_closed(&self) -> bool {
        locked(&self.known).is_closed
    }

    /// Ends all waits, because the broker stops.
    pub fn close(&self) {
        locked(&self.known).is_closed = true;
        self.grown.notify_all();
    }

    /// Encodes the catalog for another broker: changes of the cluster, topics and metadata, each row after its length.
    pub fn encode(&self, term: u64) -> Vec<u8> {
        let mut bytes = Vec::new();
        let known = locked(&self.known);
        for row in known.placement.rows() {
            put_behind_length(&mut bytes, CLUSTER_CHANGE_FLAG, |bytes| row.put(bytes));
        }
        for topic in &known.topics {
            put_behind_length(&mut bytes, 0, |bytes| topic.to_record().put(bytes));
        }
        let store = MetadataValue { revision: known.metadata.revision() as i64, ..MetadataValue::default() };
        for value in std::iter::once(store).chain(known.metadata.values()) {
            put_behind_length(&mut bytes, METADATA_FLAG, |bytes| value.put(bytes));
        }
        put_behind_length(&mut bytes, TERM_FLAGS, |bytes| bytes.extend_from_slice(&term.to_le_bytes()));
        bytes
    }

    /// Decodes the catalog of another broker; `None` for invalid bytes.
    pub fn decode(mut bytes: &[u8]) -> Option<CatalogContents> {
        let (mut changes, mut topics, mut values, mut term) = (Vec::new(), Vec::new(), Vec::new(), 0);
        while !bytes.is_empty() {
            let (length, rest) = bytes.split_first_chunk::<4>()?;
            let length = u32::from_le_bytes(*length);
            let flags = length & (CLUSTER_CHANGE_FLAG | METADATA_FLAG);
            let (record, rest) = rest.split_at_checked((length - flags) as usize)?;
            match flags {
                0 => topics.push(Topic::of_record(&TopicValue::take(record).ok()?)?),
                CLUSTER_CHANGE_FLAG => {
                    changes.push(ClusterRow::of_record(&ClusterValue::take(record).ok()?)?)
                }
                METADATA_FLAG => values.push(MetadataValue::take(record).ok().filter(|it| it.revision >= 0)?),
                _ => term = u64::from_le_bytes(record.try_into().ok()?),
            }
            bytes = rest;
        }
        let mut values = values.into_iter();
        let metadata = Metadata::new(values.next()?.revision, values);
        Some(CatalogContents { changes, topics, metadata, term })
    }
}

fn put_behind_length(bytes: &mut Vec<u8>, flag: u32, put: impl FnOnce(&mut Vec<u8>)) {
    let start = bytes.len();
    bytes.extend_from_slice(&[0; 4]);
    put(bytes);
    let length = (bytes.len() - start - 4) as u32 | flag;
    bytes[start..start + 4].copy_from_slice(&length.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use tidemill_core::ids::BrokerId;

    use super::*;
    use crate::Policy;

    fn topic(name: &str, first_partition: u32, partition_count: u32) -> Topic {
        let name = name.to_owned();
        Topic { name, first_partition, partition_count, replication_factor: 1, ..Topic::default() }
    }

    #[test]
    fn the_catalog_only_grows_at_its_end() {
        let founded = ReplicaPlacement::with_initial_brokers(3);
        let catalog = Catalog::new(2, founded.clone());
        catalog.learn([topic("inside", 2, 1)].into_iter());
        assert!(catalog.is_empty());
        let (a, b) = (topic("a", 3, 2), topic("b", 5, 1));
        catalog.learn([a.clone(), b.clone()].into_iter());
        catalog.learn([a.clone()].into_iter());
        assert_eq!(catalog.topics(), [a.clone(), b.clone()], "less news is no news");
        catalog.learn([topic("c", 3, 2), b.clone(), topic("d", 6, 1)].into_iter());
        catalog.learn([a.clone(), b.clone(), topic("e", 5, 1)].into_iter());
        assert_eq!(catalog.len(), 2, "another history changes nothing");
        let deleted = Topic { stage: tidemill_record::TopicStage::Deleted, ..a.clone() };
        catalog.learn([deleted.clone()].into_iter());
        catalog.learn([a.clone()].into_iter());
        assert_eq!(catalog.topics(), [deleted, b.clone()], "a stage never decreases");
        assert!(catalog.wait_for_change((&[a, b], &founded, (false, 0)), Duration::MAX));
        assert!(!catalog.is_closed());
        catalog.close();
        assert!(!catalog.wait_for_change((&[], &founded, (false, 0)), Duration::MAX) && catalog.is_closed());
    }

    #[test]
    fn the_catalog_can_be_encoded_and_decoded() {
        let catalog = Catalog::new(1, ReplicaPlacement::with_initial_brokers(2));
        let bound = Topic { tenant: "acme".into(), placement: Some(Policy::ByKey), ..topic("a", 2, 3) };
        catalog.learn([bound, topic("b", 5, 1)].into_iter());
        let (zones, preferred_zones) = (["a", "b", "b"].map(String::from).into(), vec!["b".into()]);
        let layout = crate::Layout { zones, preferred_zones, factors: vec![(1, 1, 3), (2, 4, 2)] };
        let roster = ClusterRow {
            change: 1,
            brokers: BrokerId::list(&[0, 1, 2]),
            first_partition: 2,
            layout,
            ..ClusterRow::default()
        };
        let moved = ClusterRow {
            change: 2,
            partition: 1,
            brokers: BrokerId::list(&[2]),
            former: BrokerId::list(&[0, 1]),
            ..ClusterRow::default()
        };
        let rows = vec![roster, moved];
        catalog.learn_changes(rows.clone());
        assert_eq!(catalog.change(), 2);
        let bytes = catalog.encode(0);
        let mut contents = CatalogContents {
            changes: rows,
            topics: catalog.topics(),
            metadata: Metadata::default(),
            term: 0,
        };
        assert_eq!(Catalog::decode(&bytes).as_ref(), Some(&contents));
        assert_eq!(Catalog::decode(&[]), None);
        for length in 1..bytes.len() {
            let cut = Catalog::decode(&bytes[..length]);
            assert!(cut.is_none_or(|it| it == contents), "cut at {length}");
        }
        contents.metadata = Metadata::new(9, [MetadataValue { name: "a", revision: 4, content: "b" }]);
        catalog.learn_contents(contents.clone(), false);
        catalog.learn_contents(CatalogContents { metadata: Metadata::new(8, []), ..contents.clone() }, false);
        assert_eq!(Catalog::decode(&catalog.encode(0)), Some(contents), "the newer one stays");
    }
}
