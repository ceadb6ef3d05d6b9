//! Terms: hashes of the values in a block. A segment's index leads from a term to its *targets*: the instances with a variable's
//! name and value or with a business ID, and the blocks with any other value.

use roaring::RoaringBitmap;
use rusqlite::types::ValueRef;
use twox_hash::XxHash3_64;

use super::chunk::{Chunk, Columns, column_number};
use super::index::posting;
use crate::draft::KeyMap;
use crate::tables::{INSTANCE_TABLE, TABLES, VARIABLE_TABLE};

/// A target has the block in its high half, and in its low half the row of an instance or this number.
const WHOLE_BLOCK: u32 = 0xffff;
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
        let (name, kind) = *TABLES[table].columns.get(column.checked_sub(1)?)?;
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

/// The terms of some columns, sorted and distinct.
fn of_columns(chunks: &[Chunk], is_included: impl Fn((usize, usize)) -> bool) -> Vec<u32> {
    // Most terms repeat, so a small cache saves most of the sorting.
    let (mut terms, mut seen) = (Vec::new(), [None; 512]);
    for chunk in chunks {
        for (number, column) in chunk.columns.iter().enumerate() {
            let Some(indexing) =
                Indexing::of(chunk.table, number).filter(|_| is_included((chunk.table, number)))
            else {
                continue;
            };
            let mut previous = ValueRef::Null;
            for value in (0..chunk.row_count()).map(|row| column.get(row)) {
                if std::mem::replace(&mut previous, indexing.reduce(value)) != indexing.reduce(value) {
                    let term = indexing.term(value);
                    terms.extend((seen[term as usize % 512].replace(term) != Some(term)).then_some(term));
                }
            }
        }
    }
    terms.sort_unstable();
    terms.dedup();
    terms
}

/// The columns that [`postings`] reads.
pub fn indexed_columns(table: usize) -> Columns {
    (1..=TABLES[table].columns.len()).filter(|column| Indexing::of(table, *column).is_some()).collect()
}

/// The columns of variables that form a [`pair`].
pub fn pair_columns() -> [usize; 2] {
    ["name", "hash"].map(|name| column_number(VARIABLE_TABLE, name).expect("a column of variables"))
}

/// The term of a variable's name together with the hash of its value.
pub fn pair(name: &[u8], hash: i64) -> u32 {
    XxHash3_64::oneshot_with_seed(hash as u64, name) as u32
}

pub fn target(block: u32, instance: Option<u16>) -> u32 {
    block << 16 | instance.map_or(WHOLE_BLOCK, u32::from)
}

/// Adds the instances of a target to a set.
pub fn insert_target(target: u32, instances: &mut RoaringBitmap) {
    if target & WHOLE_BLOCK == WHOLE_BLOCK {
        instances.insert_range(target - WHOLE_BLOCK..=target);
    } else {
        instances.insert(target);
    }
}

pub fn has_block(instances: &RoaringBitmap, block: u32) -> bool {
    instances.range_cardinality(target(block, Some(0))..=target(block, None)) > 0
}

/// The sorted postings of a block.
pub fn postings(block: u32, chunks: &[Chunk]) -> Vec<u64> {
    let (instances, variables) = (&chunks[INSTANCE_TABLE], &chunks[VARIABLE_TABLE]);
    let business_id = column_number(INSTANCE_TABLE, "business_id").expect("a column of instances");
    let terms = of_columns(chunks, |column| column != (INSTANCE_TABLE, business_id));
    let mut postings = Vec::from_iter(terms.into_iter().map(|term| posting(term, target(block, None))));
    let rows: KeyMap<u16> = instances.owners().iter().copied().zip(0..u16::MAX).collect();
    // Most instances have no business ID, and all lists and objects have the hash 0, so these lead only to the block.
    let mut add = |term, owner, is_exact: bool| {
        postings.push(posting(term, target(block, rows.get(owner).copied().filter(|_| is_exact))))
    };
    let (indexing, [name, hash]) =
        (Indexing::of(INSTANCE_TABLE, business_id).expect("it is indexed"), pair_columns());
    for (id, owner) in instances.columns[business_id].iter().zip(instances.owners()) {
        add(indexing.term(id), owner, id != ValueRef::Text(b""));
    }
    for ((name, hash), owner) in
        variables.columns[name].iter().zip(variables.integers(hash)).zip(variables.owners())
    {
        add(pair(name.as_bytes().expect("names are texts"), *hash), owner, *hash != 0);
    }
    postings.sort_unstable();
    postings.dedup();
    postings.shrink_to_fit();
    postings
}
