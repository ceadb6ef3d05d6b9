//! A simulated disk and network: in memory, with injected faults, deterministic by seed.
//!
//! # Fault model
//!
//! Every executed operation has an *index*, counted from 0 over blocking and completion-based operations. A crash at an
//! index ([`SimDisk::crash_at`]) fails that operation and all later ones. Submitted operations are then *in flight*.
//! [`SimDisk::restart`] decides by seed what survives:
//! - of writes in flight and of unflushed writes, any subset of 512-byte sectors, applied in any order;
//! - of renames, creations and removals since the last sync of the directory any prefix;
//! - everything that was flushed.
//!
//! Faults without a crash, at chosen indices or at random: errors (`EIO`, `ENOSPC`), short writes, lost writes
//! (acknowledged, not stored), misdirected writes, bit rot. The order of completions also follows from the seed.
//!
//! All disks and the network ([`SimNetwork`], with its own fault model) of a simulation share one clock ([`SimTime`]),
//! which advances by the simulated latencies. Each node has one `Io` on both ([`SimDisk::io_on`]). To drive several
//! nodes, poll them in turn. When none has work left, advance the clock to the earliest [`DueTime`].
//!
//! A process that ends while its machine runs on keeps its page cache ([`SimDisk::process_ended`]).

mod crash;
mod disk;
mod fault;
mod files;
mod network;
mod sim_io;
mod time;

pub use disk::SimDisk;
pub use fault::{Fault, FaultRates};
pub(crate) use network::SimSocket;
pub use network::{BACKLOG_COUNT_MAX, NetworkCounts, NetworkRates, Relay, SimNetwork, WINDOW_BYTES};
pub use sim_io::{DueTime, SimIo};
pub use time::SimTime;

/// Unit in which a crash tears writes.
pub const SECTOR_BYTES: usize = 512;

/// The error number of every operation at and after a crash.
pub const CRASHED_ERRNO: i32 = libc::ESHUTDOWN;
