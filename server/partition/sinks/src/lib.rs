//! Delivers the committed log of each partition to sinks, such as the history.
//!
//! A consumer implements [`Sink`] and is registered with [`Sinks`]. Each sink runs on a helper thread and has its own
//! reader and log position. This crate does not depend on what a sink does with the records. A [`JournalSink`], such as
//! the archiver of the backup log, reads whole entries itself.
//!
//! ```text
//! journal ─▶ Feed: batches of records ─▶ Sink::deliver ─▶ Sink::flush: position and data are durable together
//!    ▲                                                        │
//!    └────── LogHold: the log from here on is kept ◀──────────┘
//! ```
//!
//! # Invariants
//!
//! 1. A sink receives records in log order and is notified of any gap. Records that it has acknowledged are never
//!    delivered again. Later records may be redelivered after a crash.
//! 2. Records are copied before they are delivered, so a blocked sink does not hold any of the journal's files or
//!    buffers.
//! 3. At most `log_bytes` of log are retained for a lagging sink. Beyond that limit, either the log is compacted and
//!    the sink misses records ([`OnLag::Skip`]), or the partition refuses new instances ([`OnLag::Refuse`]).
//! 4. A sink that fails, panics or hangs does not affect other sinks.

mod backfill;
mod control;
mod error;
mod feed;
pub mod limits;
mod position;
mod registry;
mod runner;
mod sink;
mod status;

pub use backfill::{BackfillSource, TakeRecord};
pub use error::RemoveError;
pub use feed::{Batch, oldest_position, position_after, read_batch, timestamp_at};
pub use position::{Gap, SinkPosition};
pub use registry::{Sinks, UnknownSink};
pub use runner::{Delay, SinkRunner};
pub use sink::{Duty, Failure, JournalSink, OnLag, OpenSink, Setup, Sink};
pub use status::{SinkState, SinkStatus};
