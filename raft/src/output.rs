//! The actions that the driver must perform, in a reusable buffer. They are independent of each other, except that log
//! operations must be performed in order, and before entries are read for the messages of a later input.

use tidemill_core::ids::{Index, Term};

use crate::entry::{EntryId, HardState};
use crate::ids::{Chain, NodeId, RequestId};
use crate::message::Message;

/// The Raft role of a replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Follows a leader, or waits for one.
    Follower,
    /// Requests pre-votes to check whether it could win an election.
    PreCandidate,
    /// Requests votes.
    Candidate,
    /// Accepts proposals and replicates the log.
    Leader,
}

/// A replica's view of the current term and leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Leadership {
    /// The current term.
    pub term: Term,
    /// The leader, or [`NodeId::NONE`] when none is known.
    pub leader: NodeId,
    /// This replica's role.
    pub role: Role,
}

/// A hard state to persist. Call [`crate::Raft::hard_state_durable`] once it is durable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HardStateWrite {
    /// Increases with each change. A write supersedes all earlier versions.
    pub version: u64,
    /// The term and vote to write.
    pub state: HardState,
}

/// An operation on the journal. Operations must be performed in order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogOperation {
    /// Remove all entries after `last`.
    Truncate {
        /// The last entry to keep.
        last: Index,
    },
    /// Append entries `first..=last` from the message that was passed to `step`. Call [`crate::Raft::log_durable`] once
    /// they are durable.
    Store {
        /// The first entry to append.
        first: Index,
        /// The last entry to append.
        last: Index,
    },
    /// Replace a corrupt entry with the copy in the message that was passed to `step`.
    Repair {
        /// The entry's index.
        index: Index,
        /// The entry's chain value.
        chain: Chain,
    },
}

/// An entry that Raft itself needs the leader to append. See [`crate::Raft::pending_entry`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PendingEntry {
    /// The empty entry that starts a term. Nothing else can be proposed before it.
    TermStart,
    /// The configuration change [`crate::ConfigurationChange::LEAVE`].
    LeaveJoint,
}

/// A step of a snapshot transfer that the driver must handle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SnapshotEvent {
    /// `to` needs a snapshot. Call [`crate::Raft::send_snapshot`] once one is available.
    Requested {
        /// The receiver.
        to: NodeId,
    },
    /// Write the chunk in the message's payload. A chunk at offset 0 starts a new snapshot.
    Write {
        /// The last index that the snapshot covers.
        index: Index,
        /// The byte offset of the chunk.
        offset: u64,
        /// The size of the chunk, in bytes.
        length: u64,
    },
    /// All chunks have arrived. Verify the snapshot, make it durable, and restart the journal after it. The restart
    /// may finish later, provided that startup can repeat it.
    /// Then call [`crate::Raft::snapshot_installed`], or [`crate::Raft::snapshot_refused`] on failure.
    Install {
        /// The last entry that the snapshot covers.
        last_included: EntryId,
    },
    /// The transfer to `to` has completed or was aborted.
    Finished {
        /// The receiver.
        to: NodeId,
    },
}

/// The result of [`crate::Raft::read`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReadResult {
    /// The ID that the driver passed.
    pub request: RequestId,
    /// The read may be served once this index is applied. `None` if the read could not be confirmed.
    pub index: Option<Index>,
}

/// An event that should be reported to the operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Alarm {
    /// An inconsistent append was dropped.
    BrokenAppend {
        /// The sender.
        from: NodeId,
    },
    /// A committed entry differs between this replica and `from`.
    Diverged {
        /// The leader with the conflicting entry.
        from: NodeId,
        /// The index of the conflict.
        index: Index,
    },
    /// The leader's heartbeat shows that acknowledged entries are missing from the end of the log.
    TailLost {
        /// The last entry known to have been acknowledged.
        last: Index,
    },
    /// A voter has lost its disk. Demote it to a learner, and promote it again once it has caught up.
    PeerLostDisk {
        /// The voter.
        peer: NodeId,
    },
    /// A forced recovery or failover has excluded this replica. It stops sending messages, and must rejoin with an
    /// empty log as if it had lost its disk.
    Superseded {
        /// A term of the later generation.
        term: Term,
    },
    /// A majority has committed a different entry than this replica, because disks were restored from copies taken at
    /// different times. The replica must rejoin as after [`Alarm::Superseded`].
    Outvoted {
        /// The index of the conflict.
        index: Index,
    },
    /// This disk is an old copy: the leader knows of a later incarnation. The replica has amnesia until it rejoins.
    DiskOutdated,
    /// This disk was rolled back, and so many others have lost data that committed entries may be missing from all of them. The
    /// group continues with the most recent log.
    RollbackAccepted,
    /// The end of the log may have lost entries, and no other replica can have them. The log is used as it is.
    SuspectTailDismissed {
        /// Entries up to this index may have been acknowledged, and are lost.
        last: Index,
    },
}

/// The actions that result from inputs. The driver clears it after performing them.
#[derive(Debug, Default)]
pub struct Output {
    /// Messages to send. The driver attaches the entries of appends from its journal.
    pub messages: Vec<Message>,
    /// The hard state to persist.
    pub hard_state: Option<HardStateWrite>,
    /// Operations to perform on the journal.
    pub log: Vec<LogOperation>,
    /// The new commit index, if it has advanced.
    pub commit: Option<Index>,
    /// The new leader, term and role, if any of them has changed.
    pub leadership: Option<Leadership>,
    /// Snapshots to send, write or install.
    pub snapshots: Vec<SnapshotEvent>,
    /// Results of reads.
    pub reads: Vec<ReadResult>,
    /// Events to report to the operator.
    pub alarms: Vec<Alarm>,
}

impl Output {
    /// Removes everything and keeps the allocated memory.
    pub fn clear(&mut self) {
        self.messages.clear();
        self.hard_state = None;
        self.log.clear();
        self.commit = None;
        self.leadership = None;
        self.snapshots.clear();
        self.reads.clear();
        self.alarms.clear();
    }

    /// Whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        self.needs_no_action() && self.messages.is_empty() && self.alarms.is_empty()
    }

    /// Whether the next input can be processed right away. Messages and alarms can be handled later.
    pub fn needs_no_action(&self) -> bool {
        self.hard_state.is_none()
            && self.log.is_empty()
            && self.commit.is_none()
            && self.leadership.is_none()
            && self.snapshots.is_empty()
            && self.reads.is_empty()
    }
}
