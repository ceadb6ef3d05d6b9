//! Digests: the distinct combinations of some columns of a table, with their counts.
//!
//! A statistic that depends only on these columns runs its own SQL on one row for each combination. Its time span must include
//! all times of the digest, so it only matters whether each time is set.

use std::collections::BTreeMap;

use rusqlite::Result;
use rusqlite::types::ValueRef;
use serde::{Deserialize, Serialize};
use tidemill_search::Value;

use crate::archive::{Block, Chunk, Columns, column_number};
use crate::database::corruption;
use crate::tables::{TABLES, table_number};

/// A digest that needs more memory is not kept.
const BYTES_MAX: usize = 1 << 20;

/// The columns of a digest. Files depend on them.
pub struct Shape {
    pub table: &'static str,
    exact: &'static [&'static str],
    /// The digest has 1 for each of these that is not 0.
    flags: &'static [&'static str],
    /// Like `flags`, and the digest also has their range.
    times: &'static [&'static str],
    /// The column that has the count in [`Self::rows`].
    pub count: &'static str,
}

pub const VARIABLES: Shape =
    Shape { table: "variable", exact: &["definition", "name"], flags: &[], times: &[], count: "instance" };
pub const JOBS: Shape = Shape {
    table: "job",
    exact: &["definition", "state", "job_type", "worker", "error_code", "error_message"],
    times: &["created", "updated", "ended"],
    ..VARIABLES
};
pub const INSTANCES: Shape = Shape {
    table: "instance",
    exact: &["definition"],
    flags: &["parent"],
    times: &["started"],
    count: "bytes",
};
pub const DECISIONS: Shape = Shape {
    table: "decision_instance",
    exact: &["definition", "decision_id"],
    times: &["evaluated"],
    ..VARIABLES
};
pub const TASKS: Shape = Shape {
    table: "user_task",
    exact: &["definition", "assignee"],
    times: &["created", "ended"],
    ..VARIABLES
};
pub const SHAPES: [&Shape; 5] = [&VARIABLES, &JOBS, &INSTANCES, &DECISIONS, &TASKS];

#[derive(Default, Serialize, Deserialize)]
pub struct Digest {
    /// The earliest and the latest time.
    pub times: Option<(i64, i64)>,
    counts: Vec<(Vec<Value>, i64)>,
}

fn widest(ranges: impl Iterator<Item = (i64, i64)>) -> Option<(i64, i64)> {
    ranges.reduce(|one, other| (one.0.min(other.0), one.1.max(other.1)))
}

impl Digest {
    /// Returns `None` if one is missing, or the sum is too large.
    pub fn sum(one: Option<Self>, other: Option<Self>) -> Option<Self> {
        let (one, other) = one.zip(other)?;
        let mut counts = BTreeMap::from_iter(one.counts);
        other.counts.into_iter().for_each(|(values, count)| *counts.entry(values).or_default() += count);
        let bytes: usize = counts
            .keys()
            .flatten()
            .map(|value| size_of::<Value>() + value.as_text().map_or(0, str::len))
            .sum();
        (bytes <= BYTES_MAX).then(|| Self {
            times: widest(one.times.into_iter().chain(other.times)),
            counts: counts.into_iter().collect(),
        })
    }
}

impl Shape {
    fn numbers(&self) -> (usize, Vec<usize>) {
        let table = table_number(self.table).expect("a table of instances");
        let names = [self.exact, self.flags, self.times].concat();
        (
            table,
            names
                .into_iter()
                .map(|name| column_number(table, name).expect("a column of the table"))
                .collect(),
        )
    }

    pub fn digest(&self, block: &mut Block<'_>) -> Result<Digest> {
        let (table, columns) = self.numbers();
        let chunk = block.chunk(table, Columns::from_iter(columns.iter().copied()))?;
        let (mut counts, mut key) = (hashbrown::HashMap::<Vec<_>, i64>::new(), Vec::new());
        for row in 0..chunk.row_count() {
            key.clear();
            key.extend(columns.iter().enumerate().map(
                |(at, column)| match chunk.columns[*column].get(row) {
                    ValueRef::Integer(number) => {
                        Ok(if at < self.exact.len() { number } else { i64::from(number != 0) })
                    }
                    text => Err(text.as_bytes().unwrap_or_default()),
                },
            ));
            match counts.get_mut(&key) {
                Some(count) => *count += 1,
                None => drop(counts.insert(key.clone(), 1)),
            }
        }
        let value = |cell: Result<i64, &[u8]>| {
            cell.map(Value::Integer)
                .or_else(|text| str::from_utf8(text).map(|it| Value::Text(it.into())).map_err(corruption))
        };
        let counts = counts
            .into_iter()
            .map(|(key, count)| Ok((key.into_iter().map(value).collect::<Result<_>>()?, count)));
        let times =
            columns[columns.len() - self.times.len()..].iter().flat_map(|column| chunk.integers(*column));
        Ok(Digest {
            times: widest(times.filter(|it| **it != 0).map(|it| (*it, *it))),
            counts: counts.collect::<Result<_>>()?,
        })
    }

    /// One row for each combination. All times that are set are the earliest one.
    pub fn rows(&self, digest: &Digest) -> Chunk {
        let ((table, columns), time_ms) = (self.numbers(), digest.times.map_or(1, |(first_ms, _)| first_ms));
        let mut chunk = Chunk::new(table);
        for (key, (values, count)) in (1..).zip(&digest.counts) {
            let cell = |(column, &(name, kind))| match columns
                .iter()
                .position(|it| *it == column)
                .and_then(|at| values.get(at))
            {
                Some(Value::Text(text)) => ValueRef::Text(text.as_bytes()),
                Some(Value::Integer(number)) => {
                    ValueRef::Integer(if self.times.contains(&name) { number * time_ms } else { *number })
                }
                None if kind == "TEXT" => ValueRef::Text(b""),
                None => ValueRef::Integer(if name == self.count { *count } else { key }),
            };
            chunk.push(0, (1..).zip(TABLES[table].columns).map(cell));
        }
        chunk
    }
}
