//! Typed search queries, the filter parser, pagination and scatter-gather across brokers.
//!
//! A JSON search request is parsed into a [`Query`]. The [`scatter`] module sends it to the brokers that have the data
//! and merges the [`Part`]s that they return. The [`memory`] module evaluates queries against lists that are not in the
//! history.
//!
//! ```text
//! JSON ─ Endpoint::request ─▶ Request ─▶ scatter ─▶ each broker's store ─▶ Part ─▶ merge ─▶ Response
//!      └ Query::parse ─▶ Query ─▶ memory: lists that are not in a store ─▶ Page
//! ```
//!
//! An [`Entity`] declares the fields that clients can filter and sort by. The parser relies only on these declarations,
//! so a filter has the same meaning on every route. This crate has no storage of its own; `tidemill-history` evaluates
//! the queries in SQL.

pub mod analytics;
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
pub mod responses;
pub mod scatter;
pub mod schema;
mod statistics;
mod usage;
mod value;

pub use endpoint::{ENDPOINTS, Endpoint, Store};
pub use error::SearchError;
pub use page::{Completeness, Coverage, Page, PageInfo};
pub use parse::{Clause, parse_key};
pub use part::{Aggregates, Found, Item, Part, add_to, rows_of};
pub use query::{Condition, Operator, Order, PageRequest, Query, Start, Test};
pub use request::{Lookup, RecordsQuery, Request, Response, Scope, Search, Searcher, TaskViewer, Visibility};
pub use schema::{Entity, Field, Kind};
pub use statistics::{HOUR_MS, JobStatistic, Statistic, TimeSpan};
pub use usage::Usage;
pub use value::{Value, parse_date, rfc3339};
