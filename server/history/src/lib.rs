//! Stores running and ended instances, projected from the committed log, and evaluates search queries.
//!
//! ```text
//! log ─▶ sinks ─▶ Projector ─▶ Draft ─▶ Store ─┬▶ open.db: running instances, as rows     ─┬▶ SQL ◀─ Query
//!                                              └▶ archive: ended ones, in compressed blocks ─┘
//! ```
//!
//! Invariants
//! 1. The rows and their position in the log become durable together. A crash neither loses nor duplicates anything, and
//!    the same log gives the same rows.
//! 2. Whatever is left out or removed moves the time from which searches report the history as complete.
//! 3. Retention removes whole segments, the oldest first.
//! 4. The [`audit`] log is not derived from the log, so it has a separate file and is never rebuilt.
//! 5. A client's values reach SQL as bound parameters, never as text.
//!
//! A broker uses the history through two interfaces: [`tidemill_sinks::OpenSink`] to write, and typed queries to read
//! ([`History::part`], [`History::lookup`]). This crate knows nothing about HTTP or the engine's tables.

mod archive;
pub mod audit;
mod contents;
mod counts;
mod database;
mod draft;
mod files;
mod gate;
mod history;
pub mod limits;
mod masks;
mod projector;
mod query;
mod replication;
mod row;
mod sampling;
mod settings;
mod store;
mod tables;
mod usage;
mod values;

pub use contents::{ContentRow, Contents};
pub use history::{Cluster, History};
pub use masks::{MASKED_VALUE, Masks, Shown};
pub use query::Span;
pub use replication::{Export, HistoryFile, Import, Replica, Status};
pub use settings::{Mode, Settings};
pub use usage::Usage;
