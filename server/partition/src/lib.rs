//! One replica of a partition.
//!
//! A [`Partition`] connects the engine, the journal and Raft. As the leader, it turns commands into log entries,
//! replicates them, and releases their effects once they are committed. As a follower, it stores and applies the
//! leader's entries. The shards of `tidemill-broker` own the partitions and connect them to other replicas through
//! [`Peers`]. A standalone broker runs the same code.
//!
//! ```text
//! process ─▶ journal ─▶ durable here ─┐
//!    └─────▶ peers ─▶ durable there ──┴▶ consensus: commit ─▶ release ─▶ effects leave
//! entries of the leader ─▶ journal ─▶ acknowledged ...  commit ─▶ apply
//! ```
//!
//! # Components
//!
//! Each component of a [`Partition`] owns its state, and a method receives only the other components that it needs.
//!
//! | Component | State |
//! |---|---|
//! | `log` | The journal, a cache of recent entries, and the commit index |
//! | `consensus` | The Raft state machine, its clock and messages, and the list of lagging replicas |
//! | `hard_state` | The file that stores the term, the vote and this replica's membership status |
//! | `membership` | The progress of joining the group, and the current and desired members |
//! | `state` | The engine with its waiting commands, the applied index, and the effects that are waiting for a commit |
//! | `snapshots` | The snapshots that are stored, being taken, being sent or being received |
//! | `spill` | The rows that are not in memory, and the work that is waiting for them |
//! | `fairness` | The pause after expensive entries |
//! | `pacing` | The limit on new instances under overload |
//! | `consistency` | The table checksums that replicas compare |
//!
//! The components interact in `partition.rs`, `pump.rs`, `leader.rs` and `blocked_work.rs`. This code runs on the shard's
//! thread and performs I/O only by submitting operations to the shard's `Io`.
//!
//! # Invariants
//!
//! - The effects of an entry are released only when its index is at or below the commit index. An assertion enforces
//!   this.
//! - Processing can run ahead of the commit index only by a bounded window. Beyond it, the partition first refuses new
//!   work and then stops accepting frames.
//! - A leader processes no commands until it has applied its entire log and the first entry of its own term is
//!   committed.
//! - A replica that loses leadership rolls its tables back to the commit index and responds to uncommitted commands
//!   with `ABORTED`.
//! - The response to a query is sent only after all of the state that it reflects is committed.
//!
//! [`Partition::validate`] checks the invariants that relate the components' states.

mod blocked_work;
mod compiler;
mod consensus;
mod consistency_check;
mod fairness;
mod leader;
mod log;
mod membership;
mod pacing;
mod partition;
mod pump;
mod record_metrics;
mod recovery;
#[cfg(feature = "sabotage")]
pub mod sabotage;
mod settings;
pub mod snapshot;
mod spill;
mod state_machine;
mod stop;
mod validate;

pub use consensus::{LagMetrics, LaggingReplica, NoPeers, Peers, ReplicaFrame};
pub use consistency_check::ComparisonMetrics;
pub use fairness::Pause;
pub use membership::ReplicaState;
pub use partition::{Partition, PartitionMemory, RESOURCE_EXHAUSTED, Unavailable, UnavailableCause};
pub use record_metrics::RecordMetrics;
pub use recovery::losses::{Loss, LossKind, RollbackNotice};
pub use recovery::{
    BrokerSurvey, FailoverOrder, FailoverVerdict, ReplicaError, ReplicaReport, ReplicaSurvey, StoppedReplica,
    Verdict, judge, judge_failover,
};
pub use settings::{ConsensusSettings, EmptyReplica, PartitionSettings};
pub use spill::{SpillFiles, SpillSettings};
pub use state_machine::{EffectKind, MemoryHeadroom, Pressure, QueryMetrics, Refusal, aborted};

/// Whether the simulator has removed the guard with this name, to check that it notices. It never has in a release build.
pub fn is_removed(_guard: &str) -> bool {
    #[cfg(feature = "sabotage")]
    return sabotage::ALL.iter().any(|(name, fault)| *name == _guard && sabotage::is_injected(*fault));
    #[cfg(not(feature = "sabotage"))]
    false
}
