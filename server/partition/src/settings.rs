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
    Founds,
    /// It waits until a leader adds it as a learner.
    Joins,
    /// It asks the other founders (`membership/bootstrap.rs`), as the brokers of releases up to 0.3 expect.
    Asks,
}

/// A replica's place in its group, and the group's clock.
#[derive(Clone, Debug)]
pub struct ConsensusSettings {
    /// This broker.
    pub node: NodeId,
    /// The founders of the group: its configuration before the first entry of the log.
    pub founders: Configuration,
    /// The voters that the catalog wants.
    pub target: MemberSet,
    /// Whether the group has been moved, or may have been. Then its founders no longer matter, and a replica with an
    /// empty disk joins as a learner.
    pub has_moved: bool,
    /// What the replica does without files, if it is a founder and the group has not moved.
    pub if_empty: EmptyReplica,
    /// The zone of each broker, as a number. Empty if the cluster has no zones.
    pub zones: Vec<(NodeId, u32)>,
    /// 0 for the replica that should lead, 1 for the next one, and so on.
    pub rank: u32,
    /// Length of a tick, nanoseconds.
    pub tick_ns: u64,
    /// Ticks without a leader after which an election starts (up to twice as many, by chance).
    pub election_ticks: u32,
    /// Ticks between two heartbeats of a leader.
    pub heartbeat_ticks: u32,
    /// The random seed of election timeouts and disk numbers; another one at each start.
    pub seed: u64,
    /// Snapshots go to others in pieces of so many bytes.
    pub snapshot_piece_bytes: u64,
    /// The replicas compare their tables after so many entries.
    pub compare_every: u64,
}

/// Length of a tick, nanoseconds.
pub const TICK_NS_DEFAULT: u64 = 25_000_000;
/// The digests of all tables are some hundred bytes, and take some microseconds.
pub const COMPARE_EVERY_DEFAULT: u64 = 1024;
/// With the tick above: 250 to 500 ms without a leader.
pub const ELECTION_TICKS_DEFAULT: u32 = 10;

impl ConsensusSettings {
    /// One of several founders, which are in the order of their ranks. Or another replica, which joins as a learner.
    ///
    /// # Panics
    /// When `founders` are too many, or one is named twice.
    pub fn new(node: NodeId, founders: &[NodeId], seed: u64) -> Self {
        let rank = founders.iter().position(|founder| *founder == node).unwrap_or(founders.len());
        let mut members = MemberSet::default();
        for founder in founders {
            assert!(members.insert(*founder), "too many founders, or one twice");
        }
        Self {
            node,
            founders: Configuration::of_voters(members),
            target: members,
            has_moved: false,
            if_empty: EmptyReplica::Asks,
            zones: Vec::new(),
            rank: rank as u32,
            tick_ns: TICK_NS_DEFAULT,
            election_ticks: ELECTION_TICKS_DEFAULT,
            heartbeat_ticks: 2,
            seed,
            compare_every: COMPARE_EVERY_DEFAULT,
            snapshot_piece_bytes: limits::SNAPSHOT_SLICE_BYTES as u64,
        }
    }

    /// The same for a group that has moved, and should have these members now, in the order of their ranks.
    ///
    /// # Panics
    /// When `members` are too many, or one is named twice.
    #[must_use]
    pub fn moved_to(mut self, members: &[NodeId]) -> Self {
        self.target = MemberSet::default();
        for member in members {
            assert!(self.target.insert(*member), "too many members, or one twice");
        }
        let rank = members.iter().position(|member| *member == self.node).unwrap_or(members.len());
        (self.rank, self.has_moved) = (rank as u32, true);
        self
    }

    /// Whether this replica founded a group of one, which has stayed one: it needs no other vote.
    pub fn is_alone(&self) -> bool {
        !self.has_moved && self.founders.voters.as_slice() == [self.node]
    }

    /// A cluster of one.
    pub fn alone() -> Self {
        let node = NodeId::new(1);
        Self::new(node, &[node], 1)
    }
}

/// The settings of one partition.
#[derive(Clone)]
pub struct PartitionSettings {
    /// Which one, of how many.
    pub engine: EngineConfig,
    /// Where its files lie.
    pub directory: PathBuf,
    /// How its journal writes. Of the tokens that share its tenant's byte, the journal has those below
    /// 2^16, the vote file has 2^16, the snapshots have those from 2 * 2^16 on, and the rows that are not in memory those
    /// from 3 * 2^16 on.
    pub journal: Options,
    /// Its group.
    pub consensus: ConsensusSettings,
    /// Where its commands' times are counted.
    pub stages: StageHistograms,
    /// Where comparisons with other replicas are counted.
    pub comparisons: ComparisonMetrics,
    /// Where what it writes as a leader is counted; `None`: nowhere.
    pub records: Option<RecordMetrics>,
    /// Where failed queries are counted.
    pub queries: QueryMetrics,
    /// Where a leader shows how many entries the other replicas lack.
    pub lag: LagMetrics,
    /// Memory that its state may take, bytes.
    pub state_bytes_max: usize,
    /// How it takes snapshots.
    pub snapshots: SnapshotSettings,
    /// Where blocking work goes.
    pub helper: Helper,
}
