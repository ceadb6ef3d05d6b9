//! Exporters are sinks that send committed records to other systems. Only the leader of a partition runs them.
//!
//! ```text
//! journal ─▶ SinkRunner ─▶ LeaderSink ─▶ Exporter ─▶ target
//!                              │ checkpoint: position and exporter state
//!                              ▼
//!                         SharedState ─▶ sinks/state.json, and every other broker
//! ```
//!
//! [`Exporters`] starts and stops the sinks that the configuration file and the metadata store define. Each type of sink
//! is a module of `targets`. Most of them write one JSON document per record, and share the filtering, masking, batching
//! and dead-letter handling in `documents` and `rejections`.
//!
//! Invariants
//! 1. A checkpoint is stored only after the target has acknowledged all records up to its position. Every checkpoint is
//!    therefore a safe place to continue, and brokers need no consensus about them: they keep the newest that they know.
//! 2. Each replica retains the log after the checkpoint on its own disk. A new leader that lacks part of that log reads it
//!    from another replica.
//! 3. Secrets are never stored, replicated or logged. A definition only names the file or variable that holds one.
//! 4. Erasures and masks apply to the dead letters on every broker, and before any of them is replayed.
//! 5. A majority of a partition's replicas has a dead letter before a checkpoint passes its record.

mod access;
mod changes;
mod dead_letters;
mod definition;
mod documents;
mod error;
mod exporter;
mod filter;
mod history_sinks;
mod http;
mod leader;
mod limits;
mod manager;
mod peers;
mod pipeline;
mod rejections;
mod replay;
mod state;
mod targets;

pub use changes::{Author, SinkChange, SinkCommand};
pub use dead_letters::counts::LetterCount;
pub use error::ExporterError;
pub use manager::{Exporters, Settings, SinkListing, SinkReport, validate};
pub use replay::{LetterListing, ListedLetter, ReplayStep};
pub use state::{Entries, Entry, SINKS_ENTRY, SharedState};
