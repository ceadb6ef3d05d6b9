//! Selects archived instances by simple tests on their rows, so that most of the archive need not be read.
//!
//! A selection is applied in three steps: to the bounds of a segment, to its index of terms and the bounds of its blocks,
//! and to the rows of a block. Only the last step is exact.

use std::collections::{BTreeSet, HashSet};

use rusqlite::types::ValueRef;

use super::chunk::{Bounds, Chunk, column_number};
use super::segment::{Block, Segment};
use super::terms::Indexing;
use crate::document::Document;
use crate::row::Cells;
use crate::tables::table_number;

/// Reading this many blocks costs less than looking up more terms.
const FEW_BLOCKS: usize = 2;

/// A condition on an instance.
#[derive(Clone, Debug)]
pub enum Selection {
    /// A conjunction.
    All(Vec<Selection>),
    /// A disjunction.
    Any(Vec<Selection>),
    /// The instance has a row in this table that passes the tests of all these columns.
    Row(usize, Vec<(usize, Values)>),
}

/// The values that a column may have.
#[derive(Clone, Debug)]
pub enum Values {
    /// From the first to the second, inclusive.
    Range(i64, i64),
    /// One of these.
    Integers(BTreeSet<i64>),
    /// One of these.
    Texts(BTreeSet<Vec<u8>>),
    /// A text that contains one of these.
    Substrings(Vec<String>),
}

impl Values {
    /// One of these integers.
    pub fn of(integers: impl IntoIterator<Item = i64>) -> Self {
        Self::Integers(integers.into_iter().collect())
    }

    /// A JSON list that may have one of these texts.
    pub fn listing<'a>(texts: impl Iterator<Item = &'a str>) -> Self {
        Self::Substrings(texts.map(|text| serde_json::Value::from(text).to_string()).collect())
    }

    fn overlaps(&self, (low, high): (i64, i64)) -> bool {
        match self {
            Self::Range(first, last) => *first <= high && low <= *last,
            Self::Integers(values) => values.range(low..).next().is_some_and(|value| *value <= high),
            Self::Texts(_) | Self::Substrings(_) => true,
        }
    }

    /// Whether all integers of a range are among the values.
    pub fn covers(&self, (low, high): (i64, i64)) -> bool {
        match self {
            Self::Range(first, last) => *first <= low && high <= *last,
            Self::Integers(values) => low == high && values.contains(&low),
            Self::Texts(_) | Self::Substrings(_) => false,
        }
    }

    /// Whether a value is among them.
    pub fn contains(&self, value: ValueRef<'_>) -> bool {
        match (self, value) {
            (Self::Texts(texts), ValueRef::Text(text)) => texts.contains(text),
            (Self::Substrings(parts), ValueRef::Text(text)) => {
                str::from_utf8(text).is_ok_and(|text| parts.iter().any(|part| text.contains(part)))
            }
            (_, ValueRef::Integer(value)) => self.overlaps((value, value)),
            _ => true,
        }
    }

    fn terms(&self, indexing: Indexing) -> Option<BTreeSet<u32>> {
        match self {
            Self::Range(..) | Self::Substrings(_) => None,
            Self::Integers(values) => {
                Some(values.iter().map(|it| indexing.term(ValueRef::Integer(*it))).collect())
            }
            Self::Texts(texts) => Some(texts.iter().map(|it| indexing.term(ValueRef::Text(it))).collect()),
        }
    }
}

/// A set of blocks or instances; `None` for all.
pub type Subset = Option<HashSet<i64>>;

impl Selection {
    /// Every instance.
    pub const EVERYTHING: Self = Self::All(Vec::new());
    /// No instance.
    pub const NOTHING: Self = Self::Any(Vec::new());

    /// Instances with a row whose column has one of these values.
    pub fn column(table: &str, column: &str, values: Values) -> Self {
        Self::columns(table, vec![(column, values)])
    }

    /// Instances with a row that passes the tests of all these columns.
    pub fn columns(table: &str, tests: Vec<(&str, Values)>) -> Self {
        let table = table_number(table).expect("a table of instances");
        let number = |column| column_number(table, column).expect("a column of the table");
        Self::Row(table, tests.into_iter().map(|(column, values)| (number(column), values)).collect())
    }

    /// The tables that it tests.
    pub fn tables(&self) -> BTreeSet<usize> {
        match self {
            Self::All(parts) | Self::Any(parts) => parts.iter().flat_map(Self::tables).collect(),
            Self::Row(table, _) => BTreeSet::from([*table]),
        }
    }

    /// Whether rows within these bounds, which are by table, may be selected.
    pub fn overlaps(&self, bounds: &[Bounds]) -> bool {
        self.evaluate(&|table, tests| {
            let overlaps = |(column, values): &(usize, Values)| {
                bounds[table].range(*column).is_some_and(|it| values.overlaps(it))
            };
            bounds[table].row_count > 0 && tests.iter().all(overlaps)
        })
    }

    /// The blocks of a segment that have the necessary terms.
    pub fn blocks(&self, segment: &Segment<'_>) -> rusqlite::Result<Subset> {
        self.subset(FEW_BLOCKS, &mut |table, tests| {
            intersection(
                FEW_BLOCKS,
                tests.iter().map(|(column, values)| {
                    let terms = Indexing::of(table, *column).and_then(|indexing| values.terms(indexing));
                    terms.map(|terms| segment.blocks_with(&terms)).transpose()
                }),
            )
        })
    }

    /// The selected instances of a block. Decisions that were evaluated without an instance count as instance 0.
    pub fn instances(&self, block: &mut Block<'_>) -> rusqlite::Result<Subset> {
        self.subset(0, &mut |table, tests| {
            let chunk = block.chunk(table)?;
            let owners = chunk
                .owners()
                .iter()
                .enumerate()
                .filter(|(row, _)| passes(tests, |column| chunk.columns[column].get(*row)));
            Ok(Some(owners.map(|(_, owner)| *owner).collect()))
        })
    }

    /// Whether an instance in memory is selected.
    pub fn has_document(&self, document: &Document) -> bool {
        self.evaluate(&|table, tests| {
            document.rows(table).any(|row| passes(tests, |column| row.cell(column - 1)))
        })
    }

    /// Whether a row itself passes the tests.
    pub fn has_row(&self, chunk: &Chunk, row: usize) -> bool {
        self.evaluate(&|table, tests| {
            table == chunk.table && passes(tests, |column| chunk.columns[column].get(row))
        })
    }

    /// Like [`Self::has_row`], for a row in memory.
    pub fn has_cells(&self, own_table: usize, row: &dyn Cells) -> bool {
        self.evaluate(&|table, tests| table == own_table && passes(tests, |column| row.cell(column - 1)))
    }

    /// Only the tests of one table. All others count as passed.
    pub fn of_table(&self, own_table: usize) -> Self {
        let each = |parts: &[Self]| parts.iter().map(|part| part.of_table(own_table)).collect();
        match self {
            Self::All(all) => Self::All(each(all)),
            Self::Any(any) => Self::Any(each(any)),
            Self::Row(table, _) if *table == own_table => self.clone(),
            Self::Row(..) => Self::EVERYTHING,
        }
    }

    fn evaluate(&self, of_row: &impl Fn(usize, &[(usize, Values)]) -> bool) -> bool {
        match self {
            Self::All(all) => all.iter().all(|part| part.evaluate(of_row)),
            Self::Any(any) => any.iter().any(|part| part.evaluate(of_row)),
            Self::Row(table, tests) => of_row(*table, tests),
        }
    }

    fn subset(
        &self,
        enough: usize,
        of_row: &mut impl FnMut(usize, &[(usize, Values)]) -> rusqlite::Result<Subset>,
    ) -> rusqlite::Result<Subset> {
        match self {
            Self::Row(table, tests) => of_row(*table, tests),
            Self::All(all) => intersection(enough, all.iter().map(|part| part.subset(enough, of_row))),
            Self::Any(any) => {
                let mut union = HashSet::new();
                for part in any {
                    let Some(subset) = part.subset(enough, of_row)? else { return Ok(None) };
                    union.extend(subset);
                }
                Ok(Some(union))
            }
        }
    }
}

fn passes<'a>(tests: &[(usize, Values)], cell: impl Fn(usize) -> ValueRef<'a>) -> bool {
    tests.iter().all(|(column, values)| values.contains(cell(*column)))
}

/// Stops evaluating the subsets as soon as no more than `enough` members are left.
fn intersection(
    enough: usize,
    subsets: impl Iterator<Item = rusqlite::Result<Subset>>,
) -> rusqlite::Result<Subset> {
    let mut common: Subset = None;
    for subset in subsets {
        match (&mut common, subset?) {
            (Some(common), Some(subset)) => common.retain(|it| subset.contains(it)),
            (None, subset) => common = subset,
            (_, None) => {}
        }
        if common.as_ref().is_some_and(|common| common.len() <= enough) {
            break;
        }
    }
    Ok(common)
}
