//! A deterministic, single-threaded simulation of one Raft group. Each seed chooses its own fault rates.
#![allow(clippy::print_stderr, reason = "TRACE=1 prints a trace")]

pub mod checks;
pub mod disk;
pub mod faults;
pub mod node;
pub mod rng;
pub mod world;

pub use world::World;
