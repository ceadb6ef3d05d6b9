//! The parts of `tidemill bench` that need no broker: the [`journal`] benchmark, the [`floor`] of durable writes, and the
//! [`report`] format.
//!
//! This library is linked into the `tidemill` binary, so it has few dependencies. Comparisons with other libraries are
//! in `bench/peers`, which is a separate workspace.

pub mod floor;
pub mod journal;
pub mod report;
