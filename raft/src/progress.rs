//! The leader's replication state for each member.
//!
//! ```text
//!            acknowledged                    log compacted beyond it
//!   probe ───────────────▶ replicate    probe ──────────────▶ snapshot ── acknowledged ──▶ replicate
//!     ▲                        │                                  │
//!     └── rejected, unreachable┘◀──────────── failed ─────────────┘
//! ```

use std::fmt;

use tidemill_core::ids::Index;

use crate::delegation::{Assignment, Delegation};
use crate::ids::NodeId;
use crate::inflights::Inflights;
use crate::member_set::MemberSet;
use crate::snapshot::Stream;

/// How the leader replicates to a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgressState {
    /// The last matching entry is unknown, so one append is sent per round trip.
    Probe,
    /// Appends are pipelined, up to the size of the window.
    Replicate,
    /// The follower needs entries that the leader has compacted, and is being sent a snapshot.
    Snapshot,
}

/// A member's replication progress, as seen by the leader.
#[derive(Debug, Clone)]
pub struct Progress {
    /// The member's ID.
    pub id: NodeId,
    /// The highest index up to which the member's log is durable and matches the leader's.
    pub matched: Index,
    /// The next entry to send. Above `matched`, except possibly during a snapshot transfer.
    pub next: Index,
    /// How the log is replicated to the member.
    pub state: ProgressState,
    /// The commit index that was last sent to the member.
    pub sent_commit: Index,
    /// The last index of the snapshot that is being sent, or 0.
    pub pending_snapshot: Index,
    /// Whether the member has responded since the last check-quorum.
    pub recently_active: bool,
    /// Whether appends are paused until the member responds.
    pub paused: bool,
    /// Whether new entries are sent immediately rather than deferred (thrifty replication).
    pub is_eager: bool,
    /// Whether the member is a learner.
    pub learner: bool,
    /// Whether the member has lost its disk. Its acknowledgments do not count until it has rejoined.
    pub amnesiac: bool,
    /// The incarnation of the member's disk, or 0 if it is unknown.
    pub incarnation: u64,
    /// The member's amnesia ends when it has applied this entry, which was proposed after the loss became known.
    pub rejoin_from: Index,
    /// Whether the member has committed an entry that is not in the leader's log.
    pub(crate) has_conflicting_commit: bool,
    /// The last read round that the member confirmed.
    pub read_round: u64,
    /// Whether a snapshot for the member has been requested from the driver.
    pub snapshot_requested: bool,
    /// The snapshot transfer in progress.
    pub(crate) stream: Option<Stream>,
    /// On the leader: the transfer that was delegated to another follower.
    pub(crate) delegation: Option<Delegation>,
    /// On the leader: the followers that failed to send the member a delegated snapshot.
    pub(crate) failed_sources: MemberSet,
    /// On a follower: the leader's request to send the member a snapshot.
    pub(crate) assignment: Option<Assignment>,
    /// The member's vote in the current election.
    pub(crate) vote: Option<bool>,
    /// The in-flight appends.
    pub inflights: Inflights,
}

impl Progress {
    /// Creates the progress of a member whose log is unknown.
    pub fn new(id: NodeId, next: Index, learner: bool, inflights: Inflights) -> Self {
        Self {
            id,
            matched: Index::ZERO,
            next: next.max(Index::FIRST),
            state: ProgressState::Probe,
            sent_commit: Index::ZERO,
            pending_snapshot: Index::ZERO,
            recently_active: false,
            paused: false,
            is_eager: true,
            learner,
            amnesiac: false,
            incarnation: 0,
            rejoin_from: Index::ZERO,
            has_conflicting_commit: false,
            read_round: 0,
            snapshot_requested: false,
            stream: None,
            delegation: None,
            failed_sources: MemberSet::EMPTY,
            assignment: None,
            vote: None,
            inflights,
        }
    }

    /// Resets the replication state when the term or role changes.
    pub(crate) fn reset(&mut self, matched: Index, next: Index) {
        self.matched = matched;
        self.next = next;
        self.enter(ProgressState::Probe);
        self.sent_commit = Index::ZERO;
        self.recently_active = false;
        self.amnesiac = false;
        self.incarnation = 0;
        self.rejoin_from = Index::ZERO;
        self.has_conflicting_commit = false;
        self.read_round = 0;
        self.is_eager = true;
        self.vote = None;
        (self.failed_sources, self.assignment) = (MemberSet::EMPTY, None);
        assert!(self.matched < self.next, "matched must be below next");
    }

    fn enter(&mut self, state: ProgressState) {
        self.paused = false;
        self.pending_snapshot = Index::ZERO;
        self.snapshot_requested = false;
        self.stream = None;
        self.delegation = None;
        self.state = state;
        self.inflights.clear();
    }

    /// Starts probing for the last entry at which the logs match.
    pub fn become_probe(&mut self) {
        let after_snapshot = match self.state {
            ProgressState::Snapshot => self.pending_snapshot.next(),
            _ => Index::ZERO,
        };
        self.enter(ProgressState::Probe);
        self.next = self.matched.next().max(after_snapshot);
        self.clamp_sent_commit();
    }

    /// Starts probing at `next`, because the follower has committed the entry before it.
    pub(crate) fn probe_from(&mut self, next: Index) {
        assert!(next > self.matched, "matched must be below next");
        self.enter(ProgressState::Probe);
        self.next = next;
        self.clamp_sent_commit();
    }

    /// Starts pipelining appends.
    pub fn become_replicate(&mut self) {
        self.enter(ProgressState::Replicate);
        self.failed_sources = MemberSet::EMPTY;
        self.next = self.matched.next();
    }

    /// Pauses appends while the snapshot that ends at `index` is sent.
    pub fn become_snapshot(&mut self, index: Index) {
        self.enter(ProgressState::Snapshot);
        self.pending_snapshot = index;
        self.next = index.next();
        self.sent_commit = index;
    }

    /// Records that an append with `count` entries and `bytes` bytes was sent.
    pub fn sent_entries(&mut self, count: u64, bytes: u64) {
        match self.state {
            ProgressState::Replicate => {
                if count > 0 {
                    self.next = Index::new(self.next.get() + count);
                    self.inflights.add(Index::new(self.next.get() - 1), bytes);
                }
                self.paused = self.inflights.is_full();
            }
            ProgressState::Probe => self.paused |= count > 0,
            ProgressState::Snapshot => panic!("cannot send an append during a snapshot transfer"),
        }
    }

    /// Whether sending `commit` could advance the member's commit index.
    pub fn can_bump_commit(&self, commit: Index) -> bool {
        commit > self.sent_commit && self.sent_commit.next() < self.next
    }

    /// Records an acknowledgment of all entries up to `index`. Returns `false` if it is stale.
    pub fn update(&mut self, index: Index) -> bool {
        if index <= self.matched {
            return false;
        }
        self.matched = index;
        self.next = self.next.max(index.next());
        (self.paused, self.has_conflicting_commit) = (false, false);
        true
    }

    /// Handles the rejection of the append after `rejected`; the logs may match at `hint`. Returns `false` if stale.
    pub fn reject(&mut self, rejected: Index, hint: Index) -> bool {
        if self.state == ProgressState::Replicate {
            if rejected <= self.matched {
                return false;
            }
            self.next = self.matched.next();
            self.clamp_sent_commit();
            return true;
        }
        if self.next != rejected.next() {
            return false;
        }
        self.next = rejected.min(hint.next()).max(self.matched.next());
        self.clamp_sent_commit();
        self.paused = false;
        true
    }

    /// Handles the loss of the member's entries after `last`, including acknowledged ones.
    pub fn regress(&mut self, last: Index) {
        if last >= self.matched {
            if self.state == ProgressState::Probe && self.next > last.next() {
                (self.next, self.paused) = (last.next(), false);
                self.clamp_sent_commit();
            }
            return;
        }
        self.matched = last;
        self.enter(ProgressState::Probe);
        self.next = last.next();
        self.sent_commit = self.sent_commit.min(last);
    }

    /// Handles the loss of the member's disk. Its log now ends at `last`, and need not match the leader's.
    pub(crate) fn forget(&mut self, last: Index) {
        self.matched = Index::ZERO;
        self.enter(ProgressState::Probe);
        self.next = last.next();
        self.sent_commit = Index::ZERO;
        self.has_conflicting_commit = false;
        self.read_round = 0;
    }

    fn clamp_sent_commit(&mut self) {
        self.sent_commit = self.sent_commit.min(Index::new(self.next.get() - 1));
    }

    /// Whether sending appends is currently blocked.
    pub fn is_paused(&self) -> bool {
        self.paused || self.state == ProgressState::Snapshot
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "State{:?} match={} next={}", self.state, self.matched, self.next)?;
        if self.learner {
            formatter.write_str(" learner")?;
        }
        if self.is_paused() {
            formatter.write_str(" paused")?;
        }
        if self.pending_snapshot > Index::ZERO {
            write!(formatter, " pendingSnap={}", self.pending_snapshot)?;
        }
        if !self.recently_active {
            formatter.write_str(" inactive")?;
        }
        if !self.inflights.is_empty() {
            write!(formatter, " inflight={}", self.inflights.len())?;
        }
        formatter.write_str(if self.inflights.is_full() { "[full]" } else { "" })
    }
}
