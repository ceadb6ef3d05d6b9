//! The Raft driver. [`Consensus`] owns the state machine of `tidemill_raft`, its clock and its messages, and monitors
//! the local disk and the other replicas. `pump.rs` handles the output that concerns other components.

mod alarms;
mod disk_stall;
pub(crate) mod hard_state_file;
mod messages;
mod replica_lag;
mod transport;

pub(crate) use alarms::{alarm_text, broker, steps_text};
pub(crate) use messages::ReceivedEntries;
pub use replica_lag::{LagMetrics, LaggingReplica};
pub use transport::{NoPeers, Peers, ReplicaFrame};

use tidemill_core::exit::Fatal;
use tidemill_core::ids::{Index, PartitionId, Term};
use tidemill_raft::{Leadership, Raft, Role};

use disk_stall::DiskStall;
use hard_state_file::HardStateFile;
use messages::Outgoing;
use replica_lag::ReplicaLag;

/// The longest time for which a leader defers messages that are not urgent: commit index updates, and entries for
/// followers that the quorum does not need. Batching them into one message and one write saves CPU time and disk I/O.
const DEFER_NS_MAX: u64 = 10_000_000;
/// The limit while an entry has been uncommitted for this long, because the followers in the quorum are slow.
const DEFER_NS_MAX_WHEN_SLOW: u64 = 1_000_000;

/// Drives consensus for one replica.
pub(crate) struct Consensus {
    partition: PartitionId,
    pub(crate) raft: Raft,
    /// Whether this replica is the leader, as of the last output of Raft that was handled.
    is_leader: bool,
    /// The index of the first entry of this leader's term; 0 until it is appended, and on a follower.
    pub(crate) term_start: u64,
    tick_ns: u64,
    next_tick_ns: u64,
    /// Since when messages to followers are deferred, monotonic ns.
    deferred_since_ns: Option<u64>,
    disk_stall: DiskStall,
    lag: ReplicaLag,
    pub(crate) received: ReceivedEntries,
    outgoing: Outgoing,
    /// The error with which the process exits once the last messages are sent.
    failed: Option<Fatal>,
    /// Whether that error has been returned to the shard.
    is_failure_taken: bool,
}

impl Consensus {
    pub(crate) fn new(partition: PartitionId, raft: Raft, tick_ns: u64, lag: LagMetrics) -> Self {
        Self {
            partition,
            raft,
            is_leader: false,
            term_start: 0,
            tick_ns,
            next_tick_ns: 0,
            deferred_since_ns: None,
            disk_stall: DiskStall::default(),
            lag: ReplicaLag::new(lag),
            received: ReceivedEntries::default(),
            outgoing: Outgoing::default(),
            failed: None,
            is_failure_taken: false,
        }
    }

    pub(crate) fn is_leader(&self) -> bool {
        self.is_leader
    }

    /// Whether this replica is the leader, has applied its entire log, and has committed the first entry of its term.
    pub(crate) fn is_serving(&self, committed: u64, applied: u64) -> bool {
        let start = self.term_start;
        self.is_leader && start != 0 && committed >= start && applied >= start
    }

    /// Whether this replica is the only member of its group.
    pub(crate) fn is_alone(&self) -> bool {
        let configuration = self.raft.configuration();
        let others = configuration.learners.len() + configuration.outgoing.len();
        configuration.voters.as_slice() == [self.raft.id()] && others == 0
    }

    pub(crate) fn term(&self) -> Term {
        self.raft.hard_state().term
    }

    /// Whether the entry is corrupt and has not been repaired yet.
    pub(crate) fn is_damaged_at(&self, index: u64) -> bool {
        let index = Index::new(index);
        self.raft.corrupt_ranges().iter().any(|damage| damage.first <= index && index <= damage.last)
    }

    /// Records a leadership change. Returns `true` if this replica has just lost leadership.
    pub(crate) fn note_leadership(&mut self, leadership: Leadership) -> bool {
        let leads = leadership.role == Role::Leader;
        let has_lost = self.is_leader && !leads;
        if leads != self.is_leader {
            let term = leadership.term;
            tracing::info!(partition = self.partition.get(), %term, leads, "leadership changed");
        }
        self.is_leader = leads;
        if !leads {
            self.term_start = 0;
        }
        has_lost
    }

    /// Handles a local disk failure: Raft asks another replica to take over and stops, and then the process exits.
    pub(crate) fn fail(&mut self, fatal: Fatal) {
        self.raft.disk_failed();
        self.failed.get_or_insert(fatal);
    }

    /// Makes the process exit after the next messages are sent.
    pub(crate) fn schedule_exit(&mut self, fatal: Fatal) {
        self.failed = Some(fatal);
    }

    pub(crate) fn has_failed(&self) -> bool {
        self.failed.is_some()
    }

    /// Unlike [`Self::has_failed`], this remains `true` after [`Self::take_failure`].
    pub(crate) fn has_ever_failed(&self) -> bool {
        self.has_failed() || self.is_failure_taken
    }

    pub(crate) fn take_failure(&mut self) -> Option<Fatal> {
        self.is_failure_taken |= self.has_failed();
        self.failed.take()
    }

    /// Persists the suspect tail for the next startup. It includes corrupt entries that no other replica can repair,
    /// which are discarded once the file records them.
    pub(crate) fn note_suspect_tail(&mut self, hard_state: &mut HardStateFile) {
        let irreparable = self.raft.irreparable_tail();
        match irreparable.or(self.raft.suspect_tail()) {
            Some(suspect_tail) => hard_state.note_suspect_tail(suspect_tail),
            None if hard_state.latest().suspect_tail.is_some() => hard_state.clear_suspect_tail(),
            None => {}
        }
        if irreparable.is_some_and(|tail| hard_state.has_stored_suspect_tail(tail)) {
            let (partition, entries) = (self.partition, self.raft.corrupt_ranges());
            tracing::warn!(
                partition = partition.get(),
                "no replica has an intact copy of these corrupt, uncommitted entries: {entries:?}"
            );
            self.raft.discard_corrupt_tail();
        }
    }

    pub(crate) fn next_tick_ns(&self) -> u64 {
        self.next_tick_ns
    }

    /// Schedules the next tick. All partitions of a shard tick together, so that their heartbeats leave in one frame.
    /// Missed ticks are skipped.
    pub(crate) fn schedule_tick(&mut self, now_ns: u64) {
        self.next_tick_ns = (now_ns / self.tick_ns + 1) * self.tick_ns;
    }

    /// Sends deferred messages that are due. `oldest_entry_ns` is when the oldest uncommitted entry was appended.
    pub(crate) fn send_deferred(&mut self, oldest_entry_ns: Option<u64>, now_ns: u64) {
        if !self.raft.has_deferred_messages() {
            self.deferred_since_ns = None;
            return;
        }
        self.deferred_since_ns.get_or_insert(now_ns);
        if self.next_deferred_ns(oldest_entry_ns).is_some_and(|due| due <= now_ns) {
            self.deferred_since_ns = None;
            self.raft.send_deferred();
        }
    }

    /// When [`Self::send_deferred`] has something to send, monotonic ns.
    pub(crate) fn next_deferred_ns(&self, oldest_entry_ns: Option<u64>) -> Option<u64> {
        let since = self.deferred_since_ns?;
        let when_slow = oldest_entry_ns.map(|appended| appended.max(since) + DEFER_NS_MAX_WHEN_SLOW);
        Some(when_slow.unwrap_or(u64::MAX).min(since + DEFER_NS_MAX))
    }
}
