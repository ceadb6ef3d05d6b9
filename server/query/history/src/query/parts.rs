//! Copies rows that are not in SQL tables into an in-memory database, where a search can run its statements on them.

use std::collections::BTreeSet;

use rusqlite::types::ValueRef;
use rusqlite::{Connection, params_from_iter};

use super::sql::Sql;
use crate::archive::{Chunk, Columns, Segment, Selection};
use crate::recent::Page;
use crate::tables::{TABLES, Table};

/// A group of instances, with all of their rows.
#[derive(Clone, Copy)]
pub enum Part<'a> {
    /// A block of a segment.
    Block(&'a Segment, u32),
    /// A page of recent instances, or of the archive's tail.
    Page(&'a Page),
}

/// The columns that the views of a limited caller and the indexes of the scratch tables read.
const IMPLIED_COLUMNS: [&str; 10] = [
    "key",
    "instance",
    "definition",
    "scope",
    "element",
    "ended",
    "assignee",
    "candidate_users",
    "candidate_groups",
    "decision_id",
];

/// The tables that a statement reads, each with its columns and with the tests that its rows must pass to affect the result.
pub type Needed = Vec<(usize, Columns, Selection)>;

/// The rows that pass `tests`, with the columns that the statement names anywhere.
pub fn needed_by(sql: &Sql, tests: impl Fn(usize) -> Selection) -> Needed {
    let words = BTreeSet::from_iter(
        sql.text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_').chain(IMPLIED_COLUMNS),
    );
    sql.tables()
        .into_iter()
        .map(|table| (table, Columns::named(table, words.iter().copied()), tests(table)))
        .collect()
}

impl Part<'_> {
    /// Replaces the tables of `scratch` by the needed rows of the selected instances. Returns the number of rows, or `None`
    /// if no instance is selected.
    pub fn copy(
        self,
        selection: &Selection,
        needed: &Needed,
        scratch: &Connection,
    ) -> rusqlite::Result<Option<u64>> {
        let mut count = 0;
        match self {
            Self::Block(segment, number) => {
                let mut block = segment.block(number)?;
                let instances = selection.instances(&mut block)?;
                if instances.as_ref().is_some_and(BTreeSet::is_empty) {
                    return Ok(None);
                }
                for (table, columns, tests) in needed {
                    let chunk = block.chunk(*table, *columns | tests.columns_of(*table))?;
                    let owners = chunk.owners();
                    let is_needed = |row: usize| {
                        instances.as_ref().is_none_or(|it| it.contains(&owners[row]))
                            && tests.has_row(chunk, row)
                    };
                    count += copy_chunk(&segment.resolve(chunk.filtered(is_needed))?, scratch)?;
                }
            }
            Self::Page(page) => {
                let documents: Vec<_> =
                    page.documents().filter(|(_, document)| selection.has_document(document)).collect();
                if documents.is_empty() {
                    return Ok(None);
                }
                for (table, columns, tests) in needed {
                    let rows = documents.iter().flat_map(|(_, document)| document.rows(*table));
                    let rows = rows.filter(|row| tests.has_cells(*table, *row));
                    let cells = rows.map(|row| {
                        (0..TABLES[*table].columns.len()).map(|column| {
                            if columns.has(column + 1) { row.cell(column) } else { ValueRef::Null }
                        })
                    });
                    count += replace_rows(*table, cells, scratch)?;
                }
            }
        }
        Ok(Some(count))
    }
}

/// Replaces a table of `scratch` by the rows of a chunk. Returns their number.
pub fn copy_chunk(chunk: &Chunk, scratch: &Connection) -> rusqlite::Result<u64> {
    replace_rows(chunk.table, (0..chunk.row_count()).map(|row| chunk.cells(row)), scratch)
}

fn replace_rows<'a>(
    table: usize,
    rows: impl Iterator<Item = impl Iterator<Item = ValueRef<'a>>>,
    scratch: &Connection,
) -> rusqlite::Result<u64> {
    let Table { name, columns, .. } = &TABLES[table];
    scratch.prepare_cached(&format!("DELETE FROM main.{name}"))?.execute([])?;
    let marks = vec!["?"; columns.len()].join(",");
    let mut insertion =
        scratch.prepare_cached(&format!("INSERT OR IGNORE INTO main.{name} VALUES ({marks})"))?;
    rows.map(|cells| insertion.execute(params_from_iter(cells)).map(|count| count as u64)).sum()
}
