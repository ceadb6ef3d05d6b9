//! Evaluates queries.
//!
//! ```text
//! Query ─▶ SQL ───────▶ open.db
//!       │           └─▶ an in-memory database with selected rows of a block, of a page of instances in memory,
//!       │               or of an external store
//!       └▶ Selection ─▶ which segments, blocks and instances are read
//! ```
//!
//! Both run the same SQL, and their results are merged. A selection only saves work: it may select too much, but never
//! too little.

mod analytics;
mod archived;
mod backlog;
mod connections;
mod elements;
mod exact;
mod expired;
mod find;
mod functions;
mod lookup;
mod order;
mod overdue;
mod parts;
mod pruning;
mod reader;
mod render;
mod sources;
mod sql;
mod statistics;
mod tasks;
mod ties;
mod visibility;

pub use connections::Connections;
pub use elements::{ElementIncident, ElementSummary};
pub use find::find_in_file;
pub use lookup::Span;
pub use reader::{Limits, Reader};
pub use sources::{Sources, View};
