//! What a leader knows about one replica, and how it sends the log to it: by probes, by a stream, or by a snapshot.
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

/// How a replica gets the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProgressState {
    /// It is not known up to where its log agrees: one append per round trip.
    Probe,
    /// Appends are sent without waiting for acknowledgements, up to the size of the window.
    Replicate,
    /// It needs entries that the leader's log no longer has.
    Snapshot,
}

/// One replica, as its leader sees it.
#[derive(Debug, Clone)]
pub struct Progress {
    /// Which one.
    pub id: NodeId,
    /// Up to here its log is durable and agrees with the leader's.
    pub matched: Index,
    /// The next entry to send. Always above `matched`.
    pub next: Index,
    /// How it gets the log.
    pub state: ProgressState,
    /// The highest commit index that is on its way to it.
    pub sent_commit: Index,
    /// The snapshot that it is being sent.
    pub pending_snapshot: Index,
    /// It has answered since the last check of the quorum.
    pub recently_active: bool,
    /// No append is sent before it answers.
    pub paused: bool,
    /// New entries are sent to it at once.
    pub is_eager: bool,
    /// It does not vote.
    pub learner: bool,
    /// It lost its disk: its acknowledgements do not count before it has rejoined.
    pub amnesiac: bool,
    /// The disk with which it answers.
    pub incarnation: u64,
    /// Its amnesia ends when it has applied this entry, which was proposed after the loss was known.
    pub rejoin_from: Index,
    /// It has committed an entry that the leader's log lacks.
    pub(crate) has_other_commit: bool,
    /// The last round of reads that it confirmed.
    pub read_round: u64,
    /// The driver was asked for a snapshot.
    pub snapshot_wanted: bool,
    /// The snapshot under way.
    pub(crate) stream: Option<Stream>,
    /// At a leader: the snapshot that another follower sends to it.
    pub(crate) delegation: Option<Delegation>,
    /// At a leader: the followers that could not send it the snapshot that it needs.
    pub(crate) failed_sources: MemberSet,
    /// At a follower: the snapshot that the leader wants sent to it.
    pub(crate) assignment: Option<Assignment>,
    /// Its vote in the election under way.
    pub(crate) vote: Option<bool>,
    /// Appends under way.
    pub inflights: Inflights,
}

impl Progress {
    /// A replica about which nothing is known.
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
            has_other_commit: false,
            read_round: 0,
            snapshot_wanted: false,
            stream: None,
            delegation: None,
            failed_sources: MemberSet::EMPTY,
            assignment: None,
            vote: None,
            inflights,
        }
    }

    /// Forgets everything but its id, for a new term.
    pub(crate) fn reset(&mut self, matched: Index, next: Index) {
        self.matched = matched;
        self.next = next;
        self.enter(ProgressState::Probe);
        self.sent_commit = Index::ZERO;
        self.recently_active = false;
        self.amnesiac = false;
        self.incarnation = 0;
        self.rejoin_from = Index::ZERO;
        self.has_other_commit = false;
        self.read_round = 0;
        self.is_eager = true;
        self.vote = None;
        (self.failed_sources, self.assignment) = (MemberSet::EMPTY, None);
        assert!(self.matched < self.next, "what agrees was sent");
    }

    fn enter(&mut self, state: ProgressState) {
        self.paused = false;
        self.pending_snapshot = Index::ZERO;
        self.snapshot_wanted = false;
        self.stream = None;
        self.delegation = None;
        self.state = state;
        self.inflights.clear();
    }

    /// Looks for the last entry up to which the logs agree.
    pub fn become_probe(&mut self) {
        let behind_snapshot = match self.state {
            ProgressState::Snapshot => self.pending_snapshot.next(),
            _ => Index::ZERO,
        };
        self.enter(ProgressState::Probe);
        self.next = self.matched.next().max(behind_snapshot);
        self.clamp_sent_commit();
    }

    /// The same, from `next` on: the follower has committed the entry before it.
    pub(crate) fn probe_from(&mut self, next: Index) {
        assert!(next > self.matched, "what agrees was sent");
        self.enter(ProgressState::Probe);
        self.next = next;
        self.clamp_sent_commit();
    }

    /// Streams appends.
    pub fn become_replicate(&mut self) {
        self.enter(ProgressState::Replicate);
        self.failed_sources = MemberSet::EMPTY;
        self.next = self.matched.next();
    }

    /// Waits for a snapshot to arrive.
    pub fn become_snapshot(&mut self, index: Index) {
        self.enter(ProgressState::Snapshot);
        self.pending_snapshot = index;
        self.next = index.next();
        self.sent_commit = index;
    }

    /// Notes that an append with `count` entries of `bytes` is sent.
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
            ProgressState::Snapshot => panic!("no append goes to a replica that waits for a snapshot"),
        }
    }

    /// Whether there is a commit index to tell that it does not know, for entries that it has.
    pub fn can_bump_commit(&self, commit: Index) -> bool {
        commit > self.sent_commit && self.sent_commit.next() < self.next
    }

    /// It acknowledged all entries up to `index`; `false` when that was known.
    pub fn update(&mut self, index: Index) -> bool {
        if index <= self.matched {
            return false;
        }
        self.matched = index;
        self.next = self.next.max(index.next());
        (self.paused, self.has_other_commit) = (false, false);
        true
    }

    /// It refused an append behind `rejected`, and its log may agree at `hint`; `false` when the refusal is outdated.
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

    /// It lost all entries behind `last`, even acknowledged ones.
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

    /// It lost its disk. It has a log up to `last`, which need not agree with the leader's.
    pub(crate) fn forget(&mut self, last: Index) {
        self.matched = Index::ZERO;
        self.enter(ProgressState::Probe);
        self.next = last.next();
        self.sent_commit = Index::ZERO;
        self.has_other_commit = false;
        self.read_round = 0;
    }

    fn clamp_sent_commit(&mut self) {
        self.sent_commit = self.sent_commit.min(Index::new(self.next.get() - 1));
    }

    /// Whether no append may be sent.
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
