//! Checks that an entry is committed only when a majority of its group's voters has stored it, or half of them during a
//! failover.

use std::collections::BTreeMap;

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_journal::EntryHeader;
use tidemill_raft::{Configuration, NodeId};

use tidemill_partition::Partition;

/// A machine, and the chain value of the entry there; `None` when only the journal still has the entry.
type Holder = (usize, Option<u64>);

/// Where the entries are stored that are not yet known to be committed.
#[derive(Default)]
pub struct Copies {
    /// By partition and index. A machine counts even if it has lost its disk since, because its acknowledgement may be
    /// in transit.
    had: BTreeMap<(PartitionId, u64), Vec<Holder>>,
    /// Last recorded entry, by machine and partition.
    noted: BTreeMap<(usize, PartitionId), u64>,
    /// The group's configuration as each replica knows it, now and before its latest turn, in which it may have
    /// changed. The flag is set while the replica is recovering and accepts no commands.
    groups: BTreeMap<(usize, PartitionId), [(Configuration, bool); 2]>,
    /// A machine whose replicas were not recorded, so that it may have any entry.
    pub unobserved: Option<usize>,
}

impl Copies {
    /// Records the durable entries of a machine after the first `known` ones, which are committed.
    pub fn note(&mut self, host: usize, partition: &Partition, known: u64) {
        let now = (*partition.configuration(), partition.is_recovering());
        let group = self.groups.entry((host, partition.id())).or_insert_with(|| [now; 2]);
        group[0] = std::mem::replace(&mut group[1], now);
        let durable = partition.journal().durable_index().get();
        let noted = self.noted.insert((host, partition.id()), durable).unwrap_or(0);
        for index in noted.max(known) + 1..=durable {
            let chain = partition.recent_entry(index).map(|bytes| EntryHeader::read(bytes).checksum);
            self.had.entry((partition.id(), index)).or_default().push((host, chain));
        }
    }

    /// Checks the first machine that considers an entry with this chain value committed.
    ///
    /// # Errors
    /// Too few voters have stored it.
    pub fn check(
        &mut self,
        host: usize,
        partition: &Partition,
        index: u64,
        chain: u64,
    ) -> Result<(), String> {
        let mut copies = self.had.remove(&(partition.id(), index)).unwrap_or_default();
        copies.extend(self.unobserved.map(|host| (host, None)));
        let has = |node: NodeId| {
            let is_same = |one: &Holder| {
                node.broker() == Some(BrokerId(one.0 as u32)) && one.1.is_none_or(|it| it == chain)
            };
            copies.iter().any(is_same)
        };
        let groups = &self.groups[&(host, partition.id())];
        if groups.iter().any(|group| is_quorum(group, has)) {
            return Ok(());
        }
        Err(format!(
            "partition {}: entry {index} is committed, and of {:?} only these machines have had it: {copies:?}",
            partition.id(),
            groups[1].0
        ))
    }
}

/// Whether a majority has it, in each half of a joint configuration.
fn is_quorum((group, is_recovering): &(Configuration, bool), has: impl Fn(NodeId) -> bool) -> bool {
    [&group.voters, &group.outgoing].into_iter().all(|half| {
        let count = half.iter().filter(|node| has(*node)).count();
        half.is_empty() || 2 * count + usize::from(*is_recovering) > half.len()
    })
}
