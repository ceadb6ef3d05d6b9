//! Terms: hashes of the values in a block. A segment's index leads from a term to the blocks that may contain the value.

use rusqlite::types::ValueRef;
use twox_hash::XxHash3_64;

use super::chunk::Chunk;
use crate::tables::TABLES;

/// Neighbouring keys share a term. Instances that end together have neighbouring keys, so a block needs few such terms.
const KEY_SHIFT: u32 = 10;

/// How the values of a column are indexed. Files depend on this, so a change needs a new version of the format.
#[derive(Clone, Copy)]
pub enum Indexing {
    /// By the range that the key is in.
    Key,
    /// By value. The seed keeps the columns apart.
    Value(u64),
}

impl Indexing {
    /// Returns `None` for a column that is not indexed.
    pub fn of(table: usize, column: usize) -> Option<Self> {
        let (name, kind) = TABLES[table].columns[column.checked_sub(1)?];
        match name {
            "key" | "instance" | "element" | "scope" | "job" | "incident" | "subscription" | "parent"
            | "parent_element" | "root" | "evaluation" | "batch" => Some(Self::Key),
            "message" if kind == "INTEGER" => Some(Self::Key),
            "definition" | "element_id" | "job_type" | "worker" | "name" | "hash" | "assignee"
            | "business_id" | "message_name" | "correlation_key" | "decision" | "decision_id"
            | "error_code" => Some(Self::Value(XxHash3_64::oneshot(name.as_bytes()))),
            _ => None,
        }
    }

    /// Reduces a key to its range.
    fn reduce(self, value: ValueRef<'_>) -> ValueRef<'_> {
        match (self, value) {
            (Self::Key, ValueRef::Integer(key)) => ValueRef::Integer(key >> KEY_SHIFT),
            _ => value,
        }
    }

    /// The term of a value.
    pub fn term(self, value: ValueRef<'_>) -> u32 {
        let seed = if let Self::Value(seed) = self { seed } else { 0 };
        let hash = match self.reduce(value) {
            ValueRef::Integer(number) => XxHash3_64::oneshot_with_seed(seed, &number.to_le_bytes()),
            text => {
                XxHash3_64::oneshot_with_seed(seed, text.as_bytes().expect("columns have integers or texts"))
            }
        };
        hash as u32
    }
}

/// The terms of a block, sorted and distinct.
pub fn of_block(chunks: &[Chunk]) -> Vec<u32> {
    let mut terms = Vec::new();
    for chunk in chunks {
        for (number, column) in chunk.columns.iter().enumerate() {
            let Some(indexing) = Indexing::of(chunk.table, number) else { continue };
            let mut previous = ValueRef::Null;
            for value in (0..chunk.row_count()).map(|row| column.get(row)) {
                if std::mem::replace(&mut previous, indexing.reduce(value)) != indexing.reduce(value) {
                    terms.push(indexing.term(value));
                }
            }
        }
    }
    terms.sort_unstable();
    terms.dedup();
    terms
}
