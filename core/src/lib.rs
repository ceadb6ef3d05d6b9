//! The thread-per-core runtime on which the broker is built.
//!
//! A [`shard::Shard`] is an event loop that is pinned to one core. It calls a [`shard::ShardApp`] for incoming frames,
//! timers and I/O completions. The other main modules are:
//!
//! - [`io`]: completion-based disk and network I/O, with `io_uring`, portable and simulated backends.
//! - [`ring`]: bounded single-producer, single-consumer queues between threads.
//! - [`time`]: the clocks, which the simulator can replace.
//! - [`platform`]: everything that is specific to Linux, and its replacement on other systems.
//! - [`metrics`] and [`exit`]: the metrics registry and the exit codes of the process.
//!
//! It re-exports the modules of `tidemill-base`, such as [`limits`] and [`level`].

pub mod address;
pub mod background;
pub mod descriptors;
pub mod exit;
pub mod fatal_steps;
pub mod histogram;
pub mod io;
pub mod metrics;
pub mod platform;
pub mod ring;
pub mod settings;
#[cfg(not(loom))]
pub mod shard;
pub mod signal;
pub mod size;
pub mod stages;
mod sync;
#[cfg(not(loom))]
pub mod task;
pub mod time;
pub mod wake;

pub use tidemill_base::{
    Cause, ContextError, ErrorContext, InvalidValue, Omissible, alloc_counter, huge_pages, ids, invariant,
    level, limits, random, responses, text,
};
