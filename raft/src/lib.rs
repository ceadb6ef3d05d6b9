//! A sans-I/O implementation of Raft, modeled on etcd's Raft library and extended to recover from disk faults.
//!
//! [`Raft`] is the state machine of one replica. The caller, or *driver*, passes input to its methods and performs the
//! actions that appear in its [`Output`]. `tidemill-partition` drives one instance per replica.
//!
//! This crate does not use disks, sockets, threads or clocks, and its randomness comes from a seed that the caller
//! provides. It never sees the contents of an entry, only its index, term, chain value and length ([`EntryMeta`]).
//! `docs/internals/consensus.md` explains the design.
//!
//! # Driving the state machine
//!
//! ```text
//! step(message, entries)  tick()  propose(entry)  log_durable(index, epoch)  hard_state_durable(version)
//! applied(index)
//!    └──────────────────────────────────────┬────────────────────────────────────────────────┘
//!                                           ▼
//! output(): log operations ─▶ journal   hard state ─▶ vote file   messages ─▶ peers   commit ─▶ state machine
//! pending_entry(): an entry that the leader has to append for Raft itself
//! ```
//!
//! After each input, the caller must:
//!
//! 1. Perform the log operations in order, using the entry data of the message that it passed to `step`.
//! 2. Fill the outgoing messages with entries from the journal and send them.
//! 3. Start writing the hard state.
//! 4. Append the entry that [`Raft::pending_entry`] returns, if there is one.
//!
//! Messages can be sent immediately, because Raft holds back votes and acknowledgments until their state is durable.
//! Vote requests and appends precede the sender's own write, and it counts itself only when the caller reports that.
//!
//! # Fault model
//!
//! Messages can be lost, duplicated, reordered and delayed. A corrupt message is detected by its checksum
//! ([`message::codec`]). Replicas can crash and restart with their durable state. A disk can lose acknowledged entries
//! at the end of the log ([`SuspectTail`]) or in the middle ([`CorruptRange`]), or it can lose everything, which is called
//! *amnesia* (see [`Boot`]). Byzantine faults are not tolerated.
//!
//! # Invariants
//!
//! 1. Each term has at most one leader. A vote is sent only after it is durable, no replica votes twice in a term, and
//!    a replica with amnesia does not vote.
//! 2. An entry that a replica acknowledges is durable on that replica and identical to the leader's entry.
//! 3. Committed entries never change. An assertion prevents truncation below the commit index.
//! 4. A leader directly commits only entries of its own term. Earlier entries are committed along with them.
//! 5. Entries with the same index and term have the same chain value, and so do all entries before them. A violation is
//!    reported, and committed entries are discarded only if a majority has committed different ones.
//! 6. A replica enters a later generation ([`generation_of`]) only with an empty log and amnesia, or with a failover
//!    entry in its log that names it.
//! 7. Windows, queues and the output reuse their buffers, so the steady state does not allocate memory. Configuration
//!    changes do allocate.
//!
//! [`Raft::validate`] checks the invariants of a single replica's state.

mod confchange;
mod configuration;
mod delegation;
mod divergence;
mod election;
mod entry;
mod failover;
mod follower;
mod generation;
mod heartbeat;
mod ids;
mod inflights;
pub mod limits;
mod log;
mod member_set;
mod membership;
pub mod message;
mod nonvoter_leader;
mod options;
mod output;
mod progress;
pub mod quorum;
mod raft;
mod read_index;
mod recovery;
mod recovery_quorum;
mod repair;
mod replication;
mod replies;
mod snapshot;
mod thrifty;
mod transfer;
mod validate;

pub use confchange::{ChangeError, Changer, fresh_progress};
pub use configuration::{Change, Configuration, ConfigurationChange, Transition};
pub use entry::{EntryId, EntryKind, EntryMeta, HardState};
pub use generation::{generation_of, next_generation, terms_in_generation};
pub use ids::{Chain, NodeId, RequestId};
pub use inflights::Inflights;
pub use log::Log;
pub use member_set::{MEMBER_COUNT_MAX, MemberSet};
#[cfg(feature = "sabotage")]
pub use options::Sabotage;
pub use options::{Boot, CorruptRange, Options, ReadMode, SuspectTail};
pub use output::{
    Alarm, HardStateWrite, Leadership, LogOperation, Output, PendingEntry, ReadResult, Role, SnapshotEvent,
};
pub use progress::{Progress, ProgressState};
pub use raft::Raft;
pub use replication::ProposeError;
