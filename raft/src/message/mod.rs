//! Messages between replicas. They are `Copy`: they name entries and snapshots, and the driver adds the bytes.

pub mod batch;
pub mod codec;

use tidemill_core::ids::{Index, Term};

use crate::entry::EntryId;
use crate::ids::{Chain, NodeId, RequestId};

/// A message, without the bytes that travel with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Message {
    /// Who sent it.
    pub from: NodeId,
    /// Who gets it.
    pub to: NodeId,
    /// The sender's term; for a pre-vote the term that would be started; 0 where terms do not matter.
    pub term: Term,
    /// Its content.
    pub body: Body,
}

/// Entries that go on from `previous`: the driver sends those of `first..first + count` from its journal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Append {
    /// The entry before the first one.
    pub previous_index: Index,
    /// Its term.
    pub previous_term: Term,
    /// Its chain value, where the leader remembers it.
    pub previous_chain: Option<Chain>,
    /// How many entries follow it.
    pub count: u64,
    /// Chain value of the last of them, where the leader remembers it.
    pub last_chain: Option<Chain>,
    /// The leader's commit index.
    pub commit: Index,
}

impl Append {
    /// The last entry, or the one before when there are none.
    pub fn last_index(&self) -> Index {
        Index::new(self.previous_index.get().saturating_add(self.count))
    }
}

/// The answer to an append.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendReply {
    /// Durable up to here; or, when rejected, the `previous_index` that did not fit.
    pub index: Index,
    /// It did not fit.
    pub rejected: bool,
    /// Where the logs may agree.
    pub hint_index: Index,
    /// The term there, 0 when not known.
    pub hint_term: Term,
    /// What the sender lost.
    pub losses: Losses,
}

/// What a replica lost, told with every answer until it is repaired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Losses {
    /// Acknowledged entries behind `last` may be gone, or the next one is damaged and nobody gives it back.
    pub tail: bool,
    /// The disk: acknowledgements do not count.
    pub amnesia: bool,
    /// Which of the disks that this replica has had so far.
    pub incarnation: u64,
    /// The last entry that is there.
    pub last: Index,
}

/// A piece of a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SnapshotChunk {
    /// What the snapshot stands for.
    pub last_included: EntryId,
    /// Where the piece begins.
    pub offset: u64,
    /// Its length.
    pub length: u64,
    /// The length of the whole.
    pub total: u64,
    /// From a replica that does not lead. Terms do not matter, unless it is `delegated`.
    pub leaderless: bool,
    /// The leader of the message's term has asked that replica to send it.
    pub delegated: bool,
}

/// The content of a message.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Body {
    /// Entries from the leader, or none, to probe or to tell the commit index.
    Append(Append),
    /// Its answer.
    AppendReply(AppendReply),
    /// A sign of life of the leader. A driver may merge those of many partitions ([`batch`]).
    Heartbeat {
        /// Committed, as far as the receiver is known to have it.
        commit: Index,
        /// The round of reads that the answer confirms; 0 for none.
        read_round: u64,
        /// A receiver that lost its disk may count again once it has applied this; 0 for not yet.
        rejoin: Index,
        /// Only the receiver with this disk.
        rejoin_of: u64,
    },
    /// Its answer.
    HeartbeatReply {
        /// The round of reads.
        read_round: u64,
        /// What the sender lost.
        losses: Losses,
    },
    /// A candidate asks for a vote.
    Vote {
        /// Only whether it would get it.
        pre: bool,
        /// The leader asked for this election: a lease does not count.
        transfer: bool,
        /// The candidate's last entry.
        last_index: Index,
        /// Its term.
        last_term: Term,
        /// The candidate's last committed entry. The receiver may not know which changes of the group are committed,
        /// and whether it is a voter itself.
        commit: EntryId,
    },
    /// Its answer.
    VoteReply {
        /// To a pre-vote.
        pre: bool,
        /// No.
        rejected: bool,
    },
    /// A piece of a snapshot.
    Snapshot(SnapshotChunk),
    /// Pieces up to `offset` arrived: go on from there.
    SnapshotReply {
        /// Which snapshot.
        index: Index,
        /// The next byte wanted.
        offset: u64,
        /// It cannot be used.
        rejected: bool,
        /// To a replica that does not lead.
        leaderless: bool,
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
        /// Bytes that it has received.
        received: u64,
        /// There is no suitable snapshot, or the transfer has failed.
        failed: bool,
    },
    /// The leader asks the receiver to campaign at once.
    TimeoutNow,
    /// To the leader: hand over to the sender.
    TransferLeader,
    /// To the leader: up to where must be applied for this read?
    Read {
        /// The sender's name for it.
        request: RequestId,
    },
    /// The answer.
    ReadReply {
        /// The sender's name for it.
        request: RequestId,
        /// Applied up to here, the read sees all that was answered before it.
        index: Index,
    },
    /// From a replica that lost the end of its log, or cannot use an append: up to where does the receiver have
    /// entries?
    SuspectTailQuery {
        /// Changes of the group are known up to here.
        applied: Index,
        /// The sender's last committed entry. The receiver may have it without knowing that it is committed.
        commit: EntryId,
    },
    /// The answer: unless `may_have_lost`, the sender has never acknowledged an entry behind `last` that can still
    /// count.
    SuspectTailReply {
        /// The sender's last entry.
        last: Index,
        /// Its term.
        last_term: Term,
        /// The sender's last committed entry. The receiver may not know which changes of the group are committed.
        commit: EntryId,
        /// The sender lost the end of its log as well, or all of it: it may have had more.
        may_have_lost: bool,
        /// The first entry that the receiver has not applied and that may change the group, if there is one. From there
        /// on a majority may consist of replicas that the receiver does not know.
        unapplied_change: Option<Index>,
    },
    /// Send this entry, whose bytes are damaged here.
    RepairRequest {
        /// Which one.
        index: Index,
        /// Its chain value, which identifies it whichever replica sends it.
        chain: Chain,
        /// No replica had the entry, and none leads: a snapshot that stands for it helps as well.
        wants_snapshot: bool,
    },
    /// The entry travels with this.
    RepairReply {
        /// Which one.
        index: Index,
        /// Its chain value.
        chain: Chain,
    },
}

impl Body {
    /// Whether terms matter for it.
    pub(crate) fn has_term(&self) -> bool {
        match self {
            Self::Read { .. } | Self::RepairRequest { .. } | Self::RepairReply { .. } => false,
            Self::Snapshot(chunk) => !chunk.leaderless || chunk.delegated,
            Self::SnapshotReply { leaderless, .. } => !leaderless,
            _ => true,
        }
    }

    /// Whether only the leader of the message's term sends it.
    pub(crate) fn is_from_leader(&self) -> bool {
        match self {
            Self::Append(_) | Self::Heartbeat { .. } | Self::DelegateSnapshot { .. } => true,
            Self::Snapshot(chunk) => !chunk.leaderless,
            _ => false,
        }
    }
}
