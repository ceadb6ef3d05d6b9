//! Searches: typed queries and pages, the one filter parser, and scatter-gather across brokers.
//!
//! ```text
//! JSON ─ Endpoint::request ─▶ Request ─▶ scatter ─▶ each broker's store ─▶ Part ─▶ merge ─▶ Response
//!      └ Query::parse ─▶ Query ─▶ memory: lists that are not in a store ─▶ Page
//! ```
//!
//! An [`Entity`] lists the fields that clients can filter and sort by. The parser knows nothing else about them, so the
//! same filter means the same on every route. This crate has no storage; `tidemill-history` evaluates queries in SQL.

mod endpoint;
pub mod entity;
mod error;
pub mod limits;
pub mod memory;
mod page;
mod parse;
mod part;
mod query;
mod request;
pub mod scatter;
pub mod schema;
mod statistics;
mod value;

pub use endpoint::{ENDPOINTS, Endpoint, Store};
pub use error::SearchError;
pub use page::{Completeness, Coverage, Page, PageInfo};
pub use parse::parse_key;
pub use part::{Aggregates, Found, Item, Part, add_to, rows_of};
pub use query::{Condition, Operator, Order, PageRequest, Query, Start, Test};
pub use request::{Lookup, RecordsQuery, Request, Response, Scope, Search, Searcher, Visibility};
pub use schema::{Entity, Field, Kind};
pub use statistics::{HOUR_MS, JobStatistic, Statistic, TimeSpan};
pub use value::{Value, parse_date, rfc3339};
