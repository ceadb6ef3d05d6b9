//! Starts a replica from its disk, which may have lost data, and recovers a group that has lost its majority.
//!
//! If a majority is permanently lost, an operator can force one replica to continue alone. [`survey`] reads the
//! replicas of stopped brokers, [`judge`] chooses the most up-to-date one, and [`StoppedReplica::order_force`] records
//! the order in its hard state file:
//!
//! ```text
//! survivor    forced ─ treats its log as committed, is the only voter ─▶ commits the new configuration ─▶ member
//! any other   sees a later generation ─▶ superseded, silent ─ no I/O in flight ─▶ quarantine ─▶ amnesiac
//! ```
//!
//! The survivor serves no requests until its configuration and key counter entries are durable. After an earlier crash,
//! it repeats the recovery. Superseded replicas rejoin as if they had lost their disks, and the leader promotes them
//! again. So does a replica whose log a majority has replaced after a restore (`raft/src/divergence.rs`).
//!
//! If half of the voters are intact and running, [`failover`] starts the next generation with all of them instead.

mod covered_log;
mod error;
mod failover;
mod judge_survivors;
pub(crate) mod losses;
mod open;
mod quarantine;
mod replay;
mod survey;
mod voting;

pub use error::ReplicaError;
pub use failover::{FailoverOrder, FailoverVerdict, ReplicaReport, judge_failover};
pub use judge_survivors::{BrokerSurvey, Verdict, judge};
pub use survey::{ReplicaSurvey, StoppedReplica};

/// The remedies for the only replica of a partition whose log has lost entries.
pub(crate) const RESTORE: &str = "bring back the deleted files, or restore a backup";
pub(crate) const FORCE: &str = ", or give up the lost commands with `tidemill cluster force --data-dir DIR`";
