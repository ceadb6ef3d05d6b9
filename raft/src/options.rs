//! The options and the durable state with which a replica starts.

use tidemill_core::ids::{Index, Term};
use tidemill_core::limits::{
    BATCH_BYTES_SOFT_MAX, SNAPSHOT_SLICE_BYTES, UNCOMMITTED_BYTES_MAX, UNCOMMITTED_ENTRY_COUNT_MAX,
};

use crate::configuration::Configuration;
use crate::entry::HardState;
use crate::ids::{Chain, NodeId};
use crate::limits::{APPEND_ENTRY_COUNT_MAX, INFLIGHT_COUNT_MAX};
use crate::log::Log;

/// How reads are confirmed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ReadMode {
    /// A round of heartbeats confirms that the leader has not been deposed (ReadIndex).
    #[default]
    Quorum,
    /// The leader relies on its check-quorum lease. Reads may be stale after the process has been paused.
    Lease,
}

/// A deliberately injected bug that the simulator must detect.
#[cfg(feature = "sabotage")]
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Sabotage {
    /// No bug.
    #[default]
    None,
    /// Votes are sent before they are durable.
    SkipDurableVote,
    /// The leader commits entries that only it has stored.
    AcknowledgeBeforeQuorum,
    /// Chain values of appended entries are not checked.
    DropChainCheck,
}

/// The settings of a replica. Durations are in ticks.
#[derive(Debug, Clone)]
pub struct Options {
    /// This replica's ID.
    pub id: NodeId,
    /// The minimum election timeout. The actual timeout is randomized, up to twice this value.
    pub election_ticks: u32,
    /// The interval between heartbeats.
    pub heartbeat_ticks: u32,
    /// Enables pre-vote: a replica checks that it could win an election before it increments its term.
    pub pre_vote: bool,
    /// Enables check-quorum: a leader steps down if no quorum responds, and a replica that has recently heard from its
    /// leader ignores vote requests.
    pub check_quorum: bool,
    /// How reads are confirmed.
    pub read_mode: ReadMode,
    /// Whether a leader or a candidate steps down as soon as it is no longer a voter.
    pub step_down_on_removal: bool,
    /// The election priority: 0 for the preferred leader, 1 for the next choice, and so on.
    pub rank: u32,
    /// The ticks that each rank adds to the election timeout.
    pub rank_ticks: u32,
    /// For this many ticks after startup, a replica without a leader sends pre-vote requests only to find out whether
    /// the group has entered a later generation.
    pub generation_probe_ticks: u32,
    /// Batches proposals: they are not sent until the driver calls [`crate::Raft::replicate`].
    pub batch_proposals: bool,
    /// Piggybacks the commit index on the next append or heartbeat instead of sending it immediately, and defers
    /// entries for followers that the quorum does not need (thrifty replication). The driver flushes both with
    /// [`crate::Raft::send_deferred`].
    pub defer_commits: bool,
    /// A leader commits its whole log before it transfers leadership, so that it can respond to all proposals. It waits
    /// for at most `election_ticks`.
    pub commit_before_transfer: bool,
    /// The maximum number of entries per append.
    pub append_entry_count_max: u64,
    /// The maximum bytes per append. A single entry may exceed it.
    pub append_bytes_max: u64,
    /// The maximum number of in-flight appends per follower.
    pub inflight_count_max: usize,
    /// The maximum in-flight bytes per follower.
    pub inflight_bytes_max: u64,
    /// The maximum number of uncommitted entries in the leader's log.
    pub uncommitted_entry_count_max: u64,
    /// The maximum size of the uncommitted entries. A single entry may exceed it.
    pub uncommitted_bytes_max: u64,
    /// The size of a snapshot chunk.
    pub snapshot_chunk_bytes: u64,
    /// The maximum number of in-flight chunks per snapshot transfer.
    pub snapshot_chunk_count_max: u64,
    /// The seed for randomizing election timeouts.
    pub seed: u64,
    /// The bug to inject.
    #[cfg(feature = "sabotage")]
    pub sabotage: Sabotage,
}

impl Options {
    /// Returns the default options for replica `id`.
    pub fn new(id: NodeId) -> Self {
        Self {
            id,
            election_ticks: 10,
            heartbeat_ticks: 1,
            pre_vote: true,
            check_quorum: true,
            read_mode: ReadMode::Quorum,
            step_down_on_removal: true,
            rank: 0,
            rank_ticks: 3,
            generation_probe_ticks: 0,
            batch_proposals: false,
            defer_commits: false,
            commit_before_transfer: false,
            append_entry_count_max: 256,
            append_bytes_max: BATCH_BYTES_SOFT_MAX as u64,
            inflight_count_max: 64,
            inflight_bytes_max: 8 * BATCH_BYTES_SOFT_MAX as u64,
            uncommitted_entry_count_max: UNCOMMITTED_ENTRY_COUNT_MAX as u64,
            uncommitted_bytes_max: UNCOMMITTED_BYTES_MAX as u64,
            snapshot_chunk_bytes: SNAPSHOT_SLICE_BYTES as u64,
            snapshot_chunk_count_max: 4,
            seed: id.get(),
            #[cfg(feature = "sabotage")]
            sabotage: Sabotage::None,
        }
    }

    pub(crate) fn assert_valid(&self) {
        assert!(self.id.is_some(), "the replica ID must not be 0");
        assert!(self.heartbeat_ticks >= 1 && self.election_ticks > self.heartbeat_ticks, "invalid timeouts");
        assert!((1..=INFLIGHT_COUNT_MAX).contains(&self.inflight_count_max), "invalid window size");
        assert!((1..=APPEND_ENTRY_COUNT_MAX).contains(&self.append_entry_count_max), "invalid append size");
        assert!(self.append_bytes_max >= 1, "append_bytes_max must be positive");
        assert!(
            self.snapshot_chunk_bytes >= 1 && self.snapshot_chunk_count_max >= 1,
            "the snapshot chunk limits must be positive"
        );
        assert!(self.read_mode == ReadMode::Quorum || self.check_quorum, "lease reads require check-quorum");
    }
}

/// Entries that were lost from the end of this replica's log and may have been acknowledged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SuspectTail {
    /// The term of the last lost entry if its header survived, otherwise the term of the hard state.
    pub last_term: Term,
    /// The index of the last lost entry.
    pub last_index: Index,
}

impl SuspectTail {
    /// Any number of entries up to this term may be lost.
    pub fn endless(last_term: Term) -> Self {
        Self { last_term, last_index: crate::recovery::UNKNOWN_END }
    }

    /// The suspect tail that covers both. A term may be an estimate that is too high and is corrected later, which must
    /// not discard the entries of the other tail.
    pub fn and(self, other: Self) -> Self {
        Self {
            last_term: self.last_term.max(other.last_term),
            last_index: self.last_index.max(other.last_index),
        }
    }
}

/// A range of corrupt entries in the middle of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CorruptRange {
    /// The first corrupt entry.
    pub first: Index,
    /// The last corrupt entry.
    pub last: Index,
    /// The chain value of `last`, taken from the entry that follows it.
    pub chain_of_last: Chain,
}

/// The durable state with which a replica starts.
#[derive(Debug)]
pub struct Boot<'a> {
    /// The last durable term and vote.
    pub hard_state: HardState,
    /// All entries in the journal. They must be durable.
    pub log: Log,
    /// The last index applied to the restored state. At least the base of the log.
    pub applied: Index,
    /// The last stored commit index. It is only a hint, and is raised to `applied`. It lets the replica apply committed
    /// configuration changes before an election.
    pub commit: Index,
    /// The configuration as of `applied`.
    pub configuration: Configuration,
    /// Entries lost from the end of the journal.
    pub suspect_tail: Option<SuspectTail>,
    /// Corrupt ranges in the middle of the journal.
    pub corrupt_ranges: &'a [CorruptRange],
    /// The disk was lost, so this replica's votes and acknowledgments do not count until it has rejoined.
    pub amnesia: bool,
    /// Identifies the disk. It changes after each disk loss and at each start with amnesia. Responses carry it, so that
    /// the leader can recognize stale ones from an earlier disk or from before the replica rejoined.
    pub incarnation: u64,
}

impl<'a> Boot<'a> {
    /// Returns the state of a replica without data loss that has applied `log` up to its base.
    pub fn new(hard_state: HardState, log: Log, configuration: Configuration) -> Self {
        let applied = log.base().index;
        Self {
            hard_state,
            log,
            applied,
            commit: applied,
            configuration,
            suspect_tail: None,
            corrupt_ranges: &[],
            amnesia: false,
            incarnation: 0,
        }
    }
}
