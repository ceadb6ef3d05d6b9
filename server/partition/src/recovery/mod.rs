//! Starting a replica from its disk, also from one that lost something, and going on without a majority.
//!
//! A group that lost a majority for good goes on with one replica, by an operator's order. [`survey`] reads what the
//! replicas of stopped brokers have, [`judge`] says which one has the most, and [`StoppedReplica::order_force`]
//! writes the order into its hard state file:
//!
//! ```text
//! survivor    forced ─ all of its log is committed, it votes alone ─▶ writes that it is the group ─▶ member
//! any other   hears of a later generation ─▶ superseded, silent ─ nothing under way ─▶ quarantine ─▶ amnesiac
//! ```
//!
//! The survivor serves nothing before both entries are durable. After a crash before that it finds the order again. The
//! superseded replicas come back like those that lost their disk, and the leader makes voters of them again. A replica
//! whose log a majority has replaced after a restore comes back in the same way (`raft/src/divergence.rs`).
//!
//! If half of the voters are intact and running, [`failover`] starts the next generation with all of them instead.

mod covered_log;
mod failover;
mod judge_survivors;
mod open;
mod quarantine;
mod replay;
mod survey;

pub use failover::{FailoverOrder, FailoverVerdict, ReplicaReport, judge_failover};
pub use judge_survivors::{BrokerSurvey, Verdict, judge};
pub use survey::{ReplicaSurvey, StoppedReplica};
