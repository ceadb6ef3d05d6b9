//! Messages between replicas. They are `Copy` and only refer to entries and snapshots; the driver adds the payload.

pub mod batch;
pub mod codec;

use tidemill_core::ids::{Index, Term};

use crate::entry::EntryId;
use crate::ids::{Chain, NodeId, RequestId};

/// A message without its payload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Message {
    /// The sender.
    pub from: NodeId,
    /// The recipient.
    pub to: NodeId,
    /// The sender's term. A pre-vote carries the term that it would start, and messages without a term carry 0.
    pub term: Term,
    /// The type of the message and its fields.
    pub body: Body,
}

/// Raft's AppendEntries request. The driver attaches the `count` entries after `previous_index` from its journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Append {
    /// The index of the entry just before the new ones.
    pub previous_index: Index,
    /// The term at `previous_index`.
    pub previous_term: Term,
    /// The chain value at `previous_index`, if the leader has it cached.
    pub previous_chain: Option<Chain>,
    /// The number of entries.
    pub count: u64,
    /// The chain value of the last entry, if the leader has it cached.
    pub last_chain: Option<Chain>,
    /// The leader's commit index.
    pub commit: Index,
}

impl Append {
    /// The index of the last entry, or `previous_index` if the append is empty.
    pub fn last_index(&self) -> Index {
        Index::new(self.previous_index.get().saturating_add(self.count))
    }
}

/// The response to an [`Append`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendReply {
    /// The index up to which the log matches and is durable. In a rejection, the `previous_index` that did not match.
    pub index: Index,
    /// Whether the append did not match the log.
    pub rejected: bool,
    /// In a rejection, the highest index at which the logs may match.
    pub hint_index: Index,
    /// The term at `hint_index`, or 0 if it is unknown.
    pub hint_term: Term,
    /// The sender's data loss, if any.
    pub losses: Losses,
}

/// A replica's data loss, reported in every append and heartbeat response until it has recovered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Losses {
    /// Acknowledged entries after `last` may be lost, or the next entry is corrupt and no peer can repair it.
    pub tail: bool,
    /// The replica has lost its disk, so its acknowledgments do not count.
    pub amnesia: bool,
    /// Identifies the replica's current disk. See [`crate::Boot::incarnation`].
    pub incarnation: u64,
    /// The last entry that the replica still has.
    pub last: Index,
}

/// A chunk of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// The last entry that the snapshot covers.
    pub last_included: EntryId,
    /// The byte offset of the chunk.
    pub offset: u64,
    /// The size of the chunk, in bytes.
    pub length: u64,
    /// The size of the snapshot, in bytes.
    pub total: u64,
    /// The sender is not the leader. The message has no term unless it is `delegated`.
    pub sender_is_not_leader: bool,
    /// The leader of the message's term asked the sender to send the snapshot.
    pub delegated: bool,
}

/// The content of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Body {
    /// Entries from the leader. An empty append probes the log or announces the commit index.
    Append(Append),
    /// The response to an append.
    AppendReply(AppendReply),
    /// The leader's heartbeat. A driver may coalesce the heartbeats of many partitions ([`batch`]).
    Heartbeat {
        /// The commit index, capped at the receiver's match index.
        commit: Index,
        /// The read round that the response will confirm, or 0 for none.
        read_round: u64,
        /// A receiver with amnesia rejoins once it has applied this index. 0 means that it cannot rejoin yet.
        rejoin: Index,
        /// The incarnation to which `rejoin` applies.
        rejoin_of: u64,
    },
    /// The response to a heartbeat.
    HeartbeatReply {
        /// The heartbeat's `read_round`.
        read_round: u64,
        /// The sender's data loss, if any.
        losses: Losses,
    },
    /// A candidate asks for a vote.
    Vote {
        /// Whether this is a pre-vote.
        pre: bool,
        /// The leader requested this election, so its lease does not apply.
        transfer: bool,
        /// The index of the candidate's last entry.
        last_index: Index,
        /// The term of the candidate's last entry.
        last_term: Term,
        /// The candidate's last committed entry. The receiver may not know which configuration changes are committed,
        /// and so whether it is a voter.
        commit: EntryId,
    },
    /// The response to a vote request.
    VoteReply {
        /// Whether the request was a pre-vote.
        pre: bool,
        /// Whether the vote was denied.
        rejected: bool,
    },
    /// A chunk of a snapshot.
    Snapshot(SnapshotChunk),
    /// Acknowledges the chunks before `offset`. The sender resumes from there.
    SnapshotReply {
        /// The last index that the snapshot covers.
        index: Index,
        /// The offset of the next expected byte.
        offset: u64,
        /// The receiver cannot use the snapshot.
        rejected: bool,
        /// The snapshot's sender is not the leader.
        sender_is_not_leader: bool,
    },
    /// The leader asks a follower to send its snapshot to another one.
    DelegateSnapshot {
        /// The follower that needs it.
        to: NodeId,
        /// The snapshot must end at this entry or a later one.
        first: Index,
        /// The snapshot must not end after this entry. 0 cancels the request.
        last: Index,
    },
    /// The progress of that transfer.
    DelegateReply {
        /// The follower that needs the snapshot.
        to: NodeId,
        /// The number of bytes that the follower has received.
        received: u64,
        /// There is no suitable snapshot, or the transfer has failed.
        failed: bool,
    },
    /// The leader asks the receiver to campaign at once.
    TimeoutNow,
    /// Asks the leader to transfer leadership to the sender.
    TransferLeader,
    /// Asks the leader for a read index.
    Read {
        /// The sender's ID for the read.
        request: RequestId,
    },
    /// The response to `Read`.
    ReadReply {
        /// The ID from the request.
        request: RequestId,
        /// The read is linearizable once this index is applied.
        index: Index,
    },
    /// Asks how far the receiver's log extends. Sent by a replica that has a suspect tail or cannot use an append.
    SuspectTailQuery {
        /// The sender's applied index, up to which it knows the configuration changes.
        applied: Index,
        /// The sender's last committed entry. The receiver may have it without knowing that it is committed.
        commit: EntryId,
    },
    /// The response to `SuspectTailQuery`. Unless `may_have_lost` is set, the sender has never acknowledged an entry
    /// after `last` that could still count toward a commit.
    SuspectTailReply {
        /// The index of the sender's last entry.
        last: Index,
        /// The term of the sender's last entry.
        last_term: Term,
        /// The sender's last committed entry. The receiver may not know which configuration changes are committed.
        commit: EntryId,
        /// The sender has a suspect tail or amnesia, so its log may have been longer.
        may_have_lost: bool,
        /// The first entry after the receiver's applied index that may be a configuration change. From there on, a
        /// majority may consist of replicas that the receiver does not know.
        unapplied_change: Option<Index>,
    },
    /// Requests a copy of an entry that is corrupt on the sender.
    RepairRequest {
        /// The entry's index.
        index: Index,
        /// The entry's chain value, which identifies it regardless of which replica sends it.
        chain: Chain,
        /// No peer had the entry and there is no leader, so a snapshot that covers the entry is acceptable too.
        wants_snapshot: bool,
    },
    /// The response to `RepairRequest`, with the entry as its payload.
    RepairReply {
        /// The entry's index.
        index: Index,
        /// The entry's chain value.
        chain: Chain,
    },
}

impl Body {
    /// Whether the message carries a term and is subject to term checks.
    pub(crate) fn has_term(&self) -> bool {
        match self {
            Self::Read { .. } | Self::RepairRequest { .. } | Self::RepairReply { .. } => false,
            Self::Snapshot(chunk) => !chunk.sender_is_not_leader || chunk.delegated,
            Self::SnapshotReply { sender_is_not_leader, .. } => !sender_is_not_leader,
            _ => true,
        }
    }

    /// Whether only the leader of the message's term sends it.
    pub(crate) fn is_from_leader(&self) -> bool {
        match self {
            Self::Append(_) | Self::Heartbeat { .. } | Self::DelegateSnapshot { .. } => true,
            Self::Snapshot(chunk) => !chunk.sender_is_not_leader,
            _ => false,
        }
    }
}
