//! A standby: a local mirror of a backup store, and the protocol that promotes several standby brokers at the same cut.
//!
//! ```text
//! primary ─▶ backup store ─ Updater ─▶ Mirror (on each standby broker) ─ promotion: a restore ─▶ data directory
//! ```
//!
//! A [`Mirror`] is itself a backup store, so a promotion is an ordinary restore that reads from the local disk.
//!
//! Invariants
//! 1. The source store is only read.
//! 2. A recovery point is reported only after all objects that it needs are verified and durable in the mirror.
//! 3. The latest recovery point of a mirror never decreases.
//! 4. A broker accepts at most one promotion, and its mirror does not change afterwards.
//!
//! `docs/internals/standby.md` explains the design.

mod base;
mod download;
mod log;
mod mirror;
mod promotion;
mod status;
mod updater;

pub use mirror::Mirror;
pub use promotion::{Layout, Member, Plan, Promotion, Risk};
pub use status::{PRIMARY_SILENCE_MS, Phase, RecoveryPoint, Status, common_point};
pub use updater::Updater;
