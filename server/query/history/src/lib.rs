//! The searchable history of running and finished instances, which is projected from the committed log.
//!
//! The broker uses [`History`] through two interfaces. It writes through [`tidemill_sinks::OpenSink`], and it reads
//! with the typed queries of `tidemill-search` ([`History::part`] and [`History::lookup`]). [`Export`] and [`Import`]
//! copy a history to another replica or a backup. This crate does not depend on HTTP or on the engine's tables.
//! `docs/internals/history.md` explains the design.
//!
//! ```text
//!                                              ┌▶ Recent: new instances, in memory         ─┐
//! log ─▶ sinks ─▶ Projector ─▶ Draft ─▶ Store ─┼▶ open.db: older instances, as rows        ─┼▶ SQL ◀─ Query
//!                                              └▶ archive: ended ones, in compressed blocks ─┘
//! ```
//!
//! # Invariants
//!
//! 1. Rows become durable together with their log position, so a crash neither loses nor duplicates data. The same log
//!    always produces the same rows.
//! 2. Whenever data is skipped or removed, the time from which searches report the history as complete moves forward.
//! 3. Retention removes entire segments, oldest first. Any other missing segment is corruption.
//! 4. The [`audit`] log cannot be derived from the partition logs, so it has its own file and is never rebuilt.
//! 5. Values from clients are passed to SQL only as bound parameters.

mod age_slots;
mod analytics;
mod archive;
pub mod audit;
mod contents;
mod counts;
mod database;
mod document;
mod draft;
pub mod external;
mod files;
mod gate;
mod history;
mod holes;
pub mod limits;
mod list_items;
mod losses;
mod policy;
mod process_metrics;
mod projector;
mod query;
mod recent;
mod replication;
mod row;
mod running_indexes;
mod sampling;
mod settings;
mod status;
mod store;
mod tables;
mod task_index;
mod usage;
mod values;

pub use contents::{ContentRow, Contents};
pub use history::{Cluster, History};
pub use losses::{Divergence, Losses, note_off};
pub use policy::{Policy, PolicySource};
pub use process_metrics::ProcessMetrics;
pub use query::{ElementIncident, ElementSummary, Span};
pub use replication::{Export, HistoryFile, Import, Replica};
pub use settings::{Mode, Settings};
pub use status::Status;
pub use tidemill_record::masks::{MASKED_VALUE, Masks, RemovedMasks, Shown};
pub use usage::Usage;
