//! Questions as clients of Camunda ask them: filter, sort and page, over the fields of an entity.
//!
//! ```text
//! JSON ─ parse ─▶ Question ─ compile ─▶ SQL with bound parameters, the same for every file
//! ```
//!
//! What can be asked of an entity is a table of fields ([`crate::entity`]); nothing else knows their names.

mod compile;
mod cursor;
mod dates;
mod field;
mod parse;

pub use compile::{MANY, Sql, Way, condition, items, matching, probes};
pub use cursor::encode as encode_cursor;
pub use dates::{parse as parse_date, rfc3339};
pub use field::{
    Entity, Field, Kind, choice, constant, date, flag, has_zero, integer, json, key, text, variables,
};
pub use parse::{parse, parse_filter, parse_page};

use rusqlite::types::Value;
use thiserror::Error;

/// A request that cannot be answered, with what the client has to know.
#[derive(Clone, Debug, Error, PartialEq, Eq)]
pub enum QuestionError {
    /// It cannot be read: no JSON, an unknown field, a value of another type.
    #[error("{0}")]
    Unreadable(String),
    /// It can be read and asks for what cannot be.
    #[error("{0}")]
    Invalid(String),
}

/// What is asked.
#[derive(Debug)]
pub struct Question {
    /// Of what.
    pub entity: &'static Entity,
    /// Which.
    pub filter: Condition,
    /// In which order; the key comes last and breaks ties.
    pub sort: Vec<(&'static Field, Order)>,
    /// Which part of them.
    pub page: Page,
}

/// What has to hold.
#[derive(Debug, Clone)]
pub enum Condition {
    /// Each of them.
    All(Vec<Condition>),
    /// One of them at least.
    Any(Vec<Condition>),
    /// A field passes a test.
    Is(&'static Field, Test),
    /// There is a variable of this name whose value passes a test. The text says where it is looked for.
    Variable(&'static str, String, Vec<Test>),
}

/// A test of one value.
#[derive(Debug, Clone, PartialEq)]
pub enum Test {
    /// By an operator of SQL: `=`, `<>`, `<`, `<=`, `>` or `>=`.
    Compare(&'static str, Value),
    /// One of these, or none of them.
    In(bool, Vec<Value>),
    /// Matches a pattern.
    Like(String),
    /// Is there, or is not.
    Exists(bool),
}

/// A direction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// The lowest first.
    Ascending,
    /// The highest first.
    Descending,
}

/// Where a page begins.
#[derive(Debug, Clone, PartialEq)]
pub enum Start {
    /// Behind so many.
    Offset(usize),
    /// Behind the item with these values.
    After(Vec<Value>),
    /// In front of it.
    Before(Vec<Value>),
}

/// A part of all that match.
#[derive(Debug, Clone, PartialEq)]
pub struct Page {
    /// Where it begins.
    pub start: Start,
    /// How many items it has at most.
    pub limit: usize,
}
