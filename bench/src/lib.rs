//! Latency and throughput benchmarks for the layers of the broker.
//!
//! The modules [`journal`], [`ring`], [`engine`], [`feel`] and [`state`] each implement a subject of `tidemill bench`.
//! The [`instructions`] module counts the instructions on hot paths, and [`report`] formats the results.
//!
//! This library is linked into the `tidemill` binary, so it has few dependencies. Comparisons with other libraries are
//! in `bench/peers`, which is a separate workspace.

pub mod cold_file;
pub mod engine;
pub mod feel;
pub mod floor;
pub mod instructions;
pub mod journal;
pub mod lone_engine;
pub mod report;
pub mod ring;
pub mod state;
