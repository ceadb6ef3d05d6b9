//! The thread-per-core runtime on which the broker is built.
//!
//! A [`shard::Shard`] is an event loop that is pinned to one core. It calls a [`shard::ShardApp`] for incoming frames,
//! timers and I/O completions. The other main modules are:
//!
//! - [`io`]: completion-based disk and network I/O, with `io_uring`, portable and simulated backends.
//! - [`ring`]: bounded single-producer, single-consumer queues between threads.
//! - [`time`]: the clocks, which the simulator can replace.
//! - [`limits`]: the limits that several crates share.
//! - [`level`]: the feature levels that control which formats a cluster writes during an upgrade.
//! - [`metrics`] and [`exit`]: the metrics registry and the exit codes of the process.
//!
//! This crate is the lowest layer of the workspace. It does not depend on the log, the engine or the APIs.

pub mod address;
pub mod alloc_counter;
pub mod background;
pub mod descriptors;
pub mod exit;
pub mod histogram;
pub mod ids;
pub mod io;
pub mod level;
pub mod limits;
pub mod memory;
pub mod metrics;
pub mod ring;
#[cfg(not(loom))]
pub mod shard;
pub mod signal;
pub mod stages;
mod sync;
#[cfg(not(loom))]
pub mod task;
pub mod text;
pub mod time;
pub mod wake;
