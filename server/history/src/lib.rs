//! Keeps what ran and what runs in SQLite, projected from the committed log, and evaluates search queries.
//!
//! ```text
//! log ─▶ sinks ─▶ Projector: rows that wait ─▶ Store: open.db, a file for each day ─▶ SQL ◀─ Query
//! ```
//!
//! Invariants
//! 1. The rows and the place in the log up to which they speak become durable together: a crash neither loses nor
//!    doubles anything, and the same log gives the same rows.
//! 2. How much is kept of an instance is decided when it ends. Counts of elements are kept of all.
//! 3. The files stay within their share of the disk; they are removed whole, the oldest day first.
//! 4. Who changed what is no part of the log: it has a file of its own ([`audit`]), which is never built anew.
//! 5. What a client asks for reaches SQL as a bound parameter, never as text.
//!
//! This crate knows nothing of HTTP and of the engine's tables.

pub mod audit;
mod budget;
mod connections;
mod contents;
mod counts;
mod draft;
mod files;
mod history;
pub mod limits;
mod lookup;
mod masks;
mod projector;
mod render;
mod row;
mod search;
mod settings;
mod sql;
mod statistics;
mod store;
mod tables;
mod usage;
mod visibility;

pub use contents::{ContentRow, Contents};
pub use history::{History, Span};
pub use masks::{MASKED_VALUE, Masks, Shown};
pub use settings::Settings;
pub use store::{Gate, Store};
pub use usage::Usage;
