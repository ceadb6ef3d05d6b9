//! A file system that discards unflushed data on request, to simulate a power failure.
//!
//! Killing a process with `kill -9` cannot show whether it flushes correctly, because the page cache survives. The
//! crash tests therefore run real brokers on this file system.
//!
//! All data is kept in memory. The [`model`] tracks the last flushed contents of each file and the last flushed entries
//! of each directory, and [`mount`] exposes the model through FUSE.

pub mod model;
#[cfg(feature = "mount")]
pub mod mount;
