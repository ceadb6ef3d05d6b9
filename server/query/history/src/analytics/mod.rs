//! The parts of process analytics that the writer and the searches share. The query is in `query/analytics.rs`.

mod collector;
pub mod digest;
mod members;
mod models;
pub mod rollup;

pub use collector::{Collected, Collector, Grouping, elapsed_ms, group_name};
pub use models::Models;
