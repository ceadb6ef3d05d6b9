//! A shard: one loop on one core, which owns an `Io`, inbound rings, timers and the application.
//!
//! ```text
//!   one turn
//!   rings ─▶ on_frame ...      bounded; all rings in rotation
//!   timers ─▶ on_timer ...
//!            on_turn           process, append, answer; returns what is next
//!   Io: submit, and reap or sleep, in one system call
//!   completions ─▶ on_completion ... ─▶ after_completions
//! ```
//!
//! Invariants:
//! - All callbacks of a shard run on its thread, one at a time. Nothing blocks except the sleep.
//! - A turn is bounded (see [`TurnBudget`]). The next turn does the rest, and a shard with work left never sleeps.
//! - Before a sleep the shard announces it and checks every ring once more. Producers make a system call only after the
//!   announcement.
//! - The loop does not know partitions, records or clients. The [`ShardApp`] does.
//!
//! [`Shard::run`] is the loop of a thread. The simulator calls [`Shard::turn`] instead, which never sleeps.

mod app;
mod config;
mod inbound;
mod metrics;
mod pin;
mod run;
mod thread;

pub use app::{Context, Next, ShardApp, TimerToken};
pub use config::{ShardConfig, StopHandle, TurnBudget};
pub use inbound::RingIndex;
pub use metrics::ShardMetrics;
pub use pin::{PinError, pin_current_thread};
pub use run::Shard;
pub use thread::{Pinned, spawn_pinned};

#[cfg(test)]
mod tests;
