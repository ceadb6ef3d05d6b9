//! One replica of one partition: commands in, entries to the journal and to the other replicas, effects out when the
//! entry is committed. A cluster of one broker goes the same way.
//!
//! ```text
//! process ─▶ journal ─▶ durable here ─┐
//!    └─────▶ peers ─▶ durable there ──┴▶ consensus: commit ─▶ release ─▶ effects leave
//! entries of the leader ─▶ journal ─▶ acknowledged ...  commit ─▶ apply
//! ```
//!
//! [`Partition`] is made of parts. Each owns its state, and a method gets only those other parts that it needs:
//!
//! | part | owns |
//! |---|---|
//! | `log` | the journal, recent entries in memory, the commit index |
//! | `consensus` | the Raft state machine, its clock and its messages, and which replicas lag |
//! | `hard_state` | the file beside the journal: term, vote, what this replica is to its group |
//! | `membership` | how this replica joins its group, who belongs to the group, who should |
//! | `state` | the engine, what is applied, and the effects that wait for their commit |
//! | `snapshots` | snapshots taken, sent and received |
//! | `spill` | rows that are not in memory, and the work that waits for some of them |
//! | `fairness` | the pause after expensive entries, and the commands that wait for its end |
//! | `consistency` | digests of the tables, compared between replicas |
//!
//! What one part causes in another is done in `partition.rs`, `pump.rs`, `leader.rs` and `cold_work.rs`. Everything
//! happens on the thread of the partition's shard. The only input and output is what is submitted to the shard's `Io`.
//!
//! Invariants
//! - Effects of an entry leave only when its index is at or below the commit index (asserted).
//! - Processing runs ahead of the commit index by a bounded window. Past it new work is refused, then frames wait.
//! - A leader processes nothing before its tables hold every entry of its log and its first own entry is committed.
//! - A replica that loses leadership takes its tables back to the commit index. Commands that are not committed then
//!   are answered ABORTED.
//! - The answer to a query leaves when everything that it shows is committed.

mod cold_work;
mod consensus;
mod consistency_check;
mod fairness;
mod leader;
mod log;
mod membership;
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

pub use consensus::{LagMetrics, LaggingReplica, NoPeers, Peers, ReplicaFrame};
pub use consistency_check::ComparisonMetrics;
pub use fairness::Pause;
pub use membership::{BOOTSTRAP_GRACE_NS, ReplicaState};
pub use partition::{Partition, PartitionMemory, RESOURCE_EXHAUSTED, Unavailable, UnavailableCause};
pub use record_metrics::{JOB_TYPE_SERIES_MAX, JobTypes, OTHER, RecordMetrics};
pub use recovery::{BrokerSurvey, ReplicaSurvey, StoppedReplica, Verdict, judge};
pub use settings::{ConsensusSettings, PartitionSettings};
pub use spill::ColdFileSettings;
pub use state_machine::{EffectKind, MemoryRoom, Pressure, QueryMetrics, Refusal, aborted};
