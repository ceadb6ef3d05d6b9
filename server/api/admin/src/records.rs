//! Committed records for external readers: exporter JSON from the journal, read on helper threads.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::{Counter, Registry};
use tidemill_journal::{DamagedRange, JournalHandle, ReadError};
use tidemill_record::print::print_record_keys;
use tidemill_record::{KeyForm, RecordView, compact};
use tidemill_rest::RecordError::{NoReplica, Unreadable};
use tidemill_rest::{RecordError, RecordRequest, RecordSource, TailRequest};

use super::tail::Tail;
use tidemill_cluster::{ClusterView, Peer};

/// A batch of lines ends above this size.
const BATCH_BYTES: usize = 1 << 20;

/// Limit for reported corrupt ranges, so that a failing disk cannot flood the log.
const CORRUPT_RANGES_MAX: usize = 256;

/// Readers of all partitions' journals.
#[derive(Clone)]
pub struct Records {
    view: Arc<ClusterView>,
    journals: Arc<RwLock<Vec<(PartitionId, JournalHandle)>>>,
    corruption: Arc<CorruptionLog>,
}

/// Corruption found by readers since startup, by file and offset.
struct CorruptionLog {
    ranges: Mutex<Vec<(PathBuf, u64)>>,
    count: Counter,
}

impl CorruptionLog {
    /// Logs each range only once, because readers retry.
    fn note(&self, partition: PartitionId, range: &DamagedRange) {
        let mut ranges = locked(&self.ranges);
        let is_known = ranges.iter().any(|(path, offset)| *path == range.segment && *offset == range.offset);
        if is_known || ranges.len() == CORRUPT_RANGES_MAX {
            return;
        }
        ranges.push((range.segment.clone(), range.offset));
        drop(ranges);
        self.count.add(1);
        tracing::error!(
            partition = partition.get(),
            "found corruption in the journal while reading records: {range}"
        );
    }
}

impl Records {
    /// `view` locates the partitions without a local journal. Corruption is counted in `registry`.
    pub fn new(
        journals: Vec<(PartitionId, JournalHandle)>,
        view: Arc<ClusterView>,
        registry: &Registry,
    ) -> Self {
        let count = registry.counter(
            "tidemill_journal_damage_met_total",
            "Corrupt journal ranges found while reading records since the broker started. Each range is counted once.",
            &[],
        );
        let corruption = Arc::new(CorruptionLog { ranges: Mutex::default(), count });
        Self { view, journals: Arc::new(RwLock::new(journals)), corruption }
    }

    /// Explains why there is no local journal and where to find one: on the leader, else on any reachable replica.
    pub(super) fn elsewhere(&self, partition: PartitionId) -> String {
        let (map, peers) = (self.view.map(), self.view.peers());
        if !map.contains(partition) {
            return format!("partition {partition} does not exist");
        }
        let leader = self.view.live_leaders().get(&partition).map(|(broker, _)| *broker);
        let holders = map.members(partition);
        let mut holders = leader.iter().chain(&holders);
        let there = holders.find_map(|broker| {
            let is_it = |peer: &&Peer| peer.broker == *broker && peer.member.state.is_reachable();
            peers.iter().find(is_it)
        });
        let whom = match there {
            Some(Peer { broker, member, .. }) => {
                let address = &member.gateway_address;
                format!(
                    "send the request to the HTTP address of broker {broker} (its gRPC address is {address})"
                )
            }
            None => "none of its replicas is reachable".to_owned(),
        };
        format!("this broker has no replica of partition {partition}; {whom}")
    }

    /// The log of a local replica.
    pub fn journal(&self, partition: PartitionId) -> Option<JournalHandle> {
        let journals = self.journals.read().unwrap_or_else(PoisonError::into_inner);
        journals.iter().find(|(id, _)| *id == partition).map(|(_, journal)| journal.clone())
    }

    /// Passes the records of each entry from the position `from` on to `take`, as long as it returns true.
    fn read_entries(
        &self,
        partition_id: PartitionId,
        from: i64,
        mut take: impl FnMut(&[u8]) -> Result<bool, RecordError>,
    ) -> Result<(), RecordError> {
        let journal = self.journal(partition_id).ok_or_else(|| NoReplica(self.elsewhere(partition_id)))?;
        let describe = |error: ReadError| {
            if let ReadError::Damaged(range) = &error {
                self.corruption.note(partition_id, range);
            }
            Unreadable(format!("partition {partition_id}: {error}"))
        };
        let mut reader = journal.reader();
        // Without a position, start at the first retained one. Compaction removes what snapshots cover.
        let start = if from > 0 { from } else { journal.first_position() };
        reader.seek_position(start).map_err(describe)?;
        while let Some(entry) = reader.next().map_err(describe)?
            && take(&compact::expand(entry.records()))?
        {}
        Ok(())
    }

    /// Adds partitions.
    pub fn add(&self, journals: Vec<(PartitionId, JournalHandle)>) {
        self.journals.write().unwrap_or_else(PoisonError::into_inner).extend(journals);
    }

    /// Removes a partition that has moved away.
    pub fn remove(&self, partition: PartitionId) {
        let mut journals = self.journals.write().unwrap_or_else(PoisonError::into_inner);
        journals.retain(|(id, _)| *id != partition);
    }
}

impl RecordSource for Records {
    fn read(&self, request: &RecordRequest, lines: &mut String) -> Result<(), RecordError> {
        let (RecordRequest { from, keys, .. }, partition_id) = (*request, request.partition_id);
        self.read_entries(partition_id, from, |records| {
            print_entry(partition_id, records, (from, keys), lines)?;
            Ok(lines.len() < BATCH_BYTES)
        })
    }

    fn scan(
        &self,
        partition_id: PartitionId,
        from: i64,
        take: &mut dyn FnMut(&RecordView<'_>) -> ControlFlow<()>,
    ) -> Result<(), RecordError> {
        self.read_entries(partition_id, from, |records| {
            for record in tidemill_record::records(records) {
                let record =
                    record.map_err(|error| Unreadable(format!("partition {partition_id}: {error}")))?;
                if take(&record).is_break() {
                    return Ok(false);
                }
            }
            Ok(true)
        })
    }

    fn tail(&self, request: &TailRequest) -> Result<String, RecordError> {
        let mut tail = Tail::new(request);
        for partition in &request.partitions {
            let Some(journal) = self.journal(*partition) else { continue };
            tail.read(*partition, &journal)
                .map_err(|error| Unreadable(format!("partition {partition}: {error}")))?;
        }
        Ok(tail.json())
    }

    fn mark(&self, partition_id: PartitionId) -> u64 {
        self.journal(partition_id).map_or(0, |journal| journal.readable_index())
    }
}

fn print_entry(
    partition_id: PartitionId,
    records: &[u8],
    (from, keys): (i64, KeyForm),
    lines: &mut String,
) -> Result<(), RecordError> {
    for record in tidemill_record::records(records) {
        let record = record.map_err(|error| Unreadable(format!("partition {partition_id}: {error}")))?;
        if record.header.position >= from {
            print_record_keys(partition_id, &record, keys, lines)
                .map_err(|error| Unreadable(error.to_string()))?;
            lines.push('\n');
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tidemill_core::ids::BrokerId;
    use tidemill_core::io::sim::SimDisk;
    use tidemill_net::gossip::{Member, MemberState};

    use super::*;
    use crate::tests::{LOG_PATH, write_journal};
    use tidemill_cluster::{Distribution, PartitionMap};

    /// The view of the first of three brokers, with three partitions of two replicas each.
    fn view() -> Arc<ClusterView> {
        let map = PartitionMap::new(Distribution::new(3, 3, 2).unwrap(), BrokerId(0), 1);
        Arc::new(ClusterView::new("h0:26500".into(), map))
    }

    fn peer(broker: BrokerId, state: MemberState) -> Peer {
        let member = Member {
            node: broker.node(),
            incarnation: 1,
            state,
            peer_address: String::new(),
            gateway_address: format!("h{broker}:26500"),
            shard_count: 1,
            version: String::new(),
        };
        Peer { broker, member, status: None, addresses: Vec::new() }
    }

    /// A journal whose first entry was corrupted after it was written.
    fn corrupt_journal() -> JournalHandle {
        let disk = SimDisk::new(1);
        let handle = write_journal(&disk, 2, |_, _| (vec![7; 100], 1));
        disk.corrupt(&Path::new(LOG_PATH).join("0000000000000001.segment"), 4096 + 150, 1);
        handle
    }

    #[test]
    fn corruption_is_counted_once_per_range() {
        let registry = Registry::new();
        let records = Records::new(vec![(PartitionId::FIRST, corrupt_journal())], view(), &registry);
        let request =
            RecordRequest { partition_id: PartitionId::new(1).unwrap(), from: 1, keys: KeyForm::Numbers };
        for _ in 0..3 {
            let error = records.read(&request, &mut String::new()).expect_err("it is damaged").to_string();
            assert!(error.contains("entries 1..=1"), "{error}");
        }
        let mut text = String::new();
        registry.render(&mut text);
        assert!(text.contains("tidemill_journal_damage_met_total 1\n"), "{text}");
    }

    /// A partition on other brokers must not be reported as nonexistent.
    #[test]
    fn a_remote_partition_names_its_broker() {
        let records = Records::new(Vec::new(), view(), &Registry::new());
        let told = |partition_id| {
            let request = RecordRequest {
                partition_id: PartitionId::new(partition_id).unwrap(),
                from: 0,
                keys: KeyForm::Numbers,
            };
            records.read(&request, &mut String::new()).unwrap_err().to_string()
        };
        let none = "this broker has no replica of partition 2; ";
        assert_eq!(told(2), format!("{none}none of its replicas is reachable"));
        let states = [(1, MemberState::Dead), (2, MemberState::Alive)];
        let peers = states.map(|(broker, state)| peer(BrokerId(broker), state));
        records.view.set_peers(peers.to_vec());
        let whom = "send the request to the HTTP address of broker 2 (its gRPC address is h2:26500)";
        assert_eq!(told(2), format!("{none}{whom}"));
        assert_eq!(told(9), "partition 9 does not exist");
    }
}
