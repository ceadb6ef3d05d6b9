//! The settings of a partition.

use std::path::PathBuf;

use tidemill_core::limits;
use tidemill_core::stages::StageHistograms;
use tidemill_engine::EngineConfig;
use tidemill_journal::Options;
use tidemill_raft::{Configuration, MemberSet, NodeId};

use crate::snapshot::{Helper, SnapshotSettings};
use crate::{ComparisonMetrics, LagMetrics, QueryMetrics, RecordMetrics};

/// What a replica does if it has no files yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmptyReplica {
    /// It starts as a voter. The caller guarantees that its broker has never had a replica of the partition.
    Bootstraps,
    /// It waits until a leader adds it as a learner.
    Joins,
}

/// A replica's identity, its group's members and the Raft timing.
#[derive(Clone, Debug)]
pub struct ConsensusSettings {
    /// This broker.
    pub node: NodeId,
    /// The initial members: the configuration before the first log entry.
    pub initial_members: Configuration,
    /// The desired voters, according to the catalog.
    pub target: MemberSet,
    /// Whether the group has been moved, or may have been. The initial members then no longer matter, and a replica
    /// with an empty disk joins as a learner.
    pub has_moved: bool,
    /// What the replica does without files, if it is an initial member and the group has not moved.
    pub if_empty: EmptyReplica,
    /// A term in which the group has committed an entry, as the broker's other files show; 0 for none.
    pub committed_term: u64,
    /// The zone of each broker, as a number. Empty if the cluster has no zones.
    pub zones: Vec<(NodeId, u32)>,
    /// 0 for the preferred leader, 1 for the next choice, and so on.
    pub rank: u32,
    /// Length of a tick, nanoseconds.
    pub tick_ns: u64,
    /// The election timeout in ticks. It is randomized up to twice this value.
    pub election_ticks: u32,
    /// The heartbeat interval in ticks.
    pub heartbeat_ticks: u32,
    /// The random seed for election timeouts and disk incarnations. It must differ at each startup.
    pub seed: u64,
    /// The chunk size of snapshot transfers, in bytes.
    pub snapshot_chunk_bytes: u64,
    /// The number of entries between two state consistency checks.
    pub compare_every: u64,
}

/// Length of a tick, nanoseconds.
pub const TICK_NS_DEFAULT: u64 = 25_000_000;
/// A check is cheap: the table checksums are a few hundred bytes and take microseconds to compute.
pub const COMPARE_EVERY_DEFAULT: u64 = 1024;
/// With the default tick, the election timeout is 250 to 500 ms, plus a delay for the rank.
pub const ELECTION_TICKS_DEFAULT: u32 = 10;

impl ConsensusSettings {
    /// Default settings. `initial_members` is ordered by rank. A node that is not among them joins as a learner.
    ///
    /// # Panics
    /// If there are too many `initial_members`, or duplicates.
    pub fn new(node: NodeId, initial_members: &[NodeId], seed: u64) -> Self {
        let rank = initial_members
            .iter()
            .position(|initial_member| *initial_member == node)
            .unwrap_or(initial_members.len());
        let mut members = MemberSet::default();
        for initial_member in initial_members {
            assert!(members.insert(*initial_member), "too many or duplicate initial members");
        }
        Self {
            node,
            initial_members: Configuration::of_voters(members),
            target: members,
            has_moved: false,
            if_empty: EmptyReplica::Joins,
            committed_term: 0,
            zones: Vec::new(),
            rank: rank as u32,
            tick_ns: TICK_NS_DEFAULT,
            election_ticks: ELECTION_TICKS_DEFAULT,
            heartbeat_ticks: 2,
            seed,
            compare_every: COMPARE_EVERY_DEFAULT,
            snapshot_chunk_bytes: limits::SNAPSHOT_SLICE_BYTES as u64,
        }
    }

    /// Marks the group as moved to `members`, which is ordered by rank.
    ///
    /// # Panics
    /// If there are too many `members`, or duplicates.
    #[must_use]
    pub fn moved_to(mut self, members: &[NodeId]) -> Self {
        self.target = MemberSet::default();
        for member in members {
            assert!(self.target.insert(*member), "too many or duplicate members");
        }
        let rank = members.iter().position(|member| *member == self.node).unwrap_or(members.len());
        (self.rank, self.has_moved) = (rank as u32, true);
        self
    }

    /// Whether this replica is the only initial member and the group has not moved, so it needs no other vote.
    pub fn is_alone(&self) -> bool {
        !self.has_moved && self.initial_members.voters.as_slice() == [self.node]
    }

    /// The settings of a standalone broker.
    pub fn alone() -> Self {
        let node = NodeId::new(1);
        Self::new(node, &[node], 1)
    }
}

/// The settings of one partition.
#[derive(Clone)]
pub struct PartitionSettings {
    /// The engine's configuration, including the partition's ID.
    pub engine: EngineConfig,
    /// The partition's directory.
    pub directory: PathBuf,
    /// The journal's options. Relative to its token base, the I/O tokens below 2^16 belong to the journal, 2^16 to the
    /// hard state file, those from 2 * 2^16 to the snapshots, and those from 3 * 2^16 to the spill files.
    pub journal: Options,
    /// The Raft group.
    pub consensus: ConsensusSettings,
    /// The latency histograms of commands.
    pub stages: StageHistograms,
    /// The counters of state consistency checks.
    pub comparisons: ComparisonMetrics,
    /// The counters of the records that it writes as the leader, if enabled.
    pub records: Option<RecordMetrics>,
    /// The counter of failed queries.
    pub queries: QueryMetrics,
    /// The gauges of the followers' replication lag.
    pub lag: LagMetrics,
    /// The memory budget of the state, in bytes.
    pub state_bytes_max: usize,
    /// The snapshot settings.
    pub snapshots: SnapshotSettings,
    /// The helper threads for blocking work.
    pub helper: Helper,
}
