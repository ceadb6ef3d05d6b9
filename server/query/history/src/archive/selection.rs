//! Selects archived instances by simple tests on their rows, so that most of the archive need not be read.
//!
//! A selection is applied in three steps: to the bounds of a segment, to its index of terms and the bounds of its blocks,
//! and to the rows of a block. Only the last step is exact.

use std::collections::BTreeSet;
use std::ops::{BitAnd, BitOr, Bound, RangeBounds};

use roaring::RoaringBitmap;
use rusqlite::Result;
use rusqlite::types::ValueRef;

use super::Block;
use super::chunk::{Bounds, Chunk, Columns, DURATION, column_number};
use super::terms::{self, Indexing};
use crate::document::Document;
use crate::row::Cells;
use crate::tables::{VARIABLE_TABLE, table_number};

/// A longer text passes every pattern, because only SQL can interrupt a slow match.
const MATCHED_BYTES_MAX: usize = 256;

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
    /// A text that may match this pattern.
    Pattern(String),
    /// A text between these, in the order of bytes.
    TextRange(Bound<Vec<u8>>, Bound<Vec<u8>>),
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
            Self::Texts(texts) => !texts.is_empty(),
            _ => true,
        }
    }

    /// Whether all integers of a range are among the values.
    pub fn covers(&self, (low, high): (i64, i64)) -> bool {
        match self {
            Self::Range(first, last) => *first <= low && high <= *last,
            Self::Integers(values) => low == high && values.contains(&low),
            _ => false,
        }
    }

    /// Whether a value is among them.
    pub fn contains(&self, value: ValueRef<'_>) -> bool {
        match (self, value) {
            (Self::Texts(texts), ValueRef::Text(text)) => texts.contains(text),
            (Self::Substrings(parts), ValueRef::Text(text)) => {
                str::from_utf8(text).is_ok_and(|text| parts.iter().any(|part| text.contains(part)))
            }
            (Self::Pattern(pattern), ValueRef::Text(text)) if text.len() <= MATCHED_BYTES_MAX => {
                str::from_utf8(text).is_ok_and(|text| tidemill_record::pattern::matches(pattern, text))
            }
            (Self::TextRange(from, to), ValueRef::Text(text)) => RangeBounds::<[u8]>::contains(
                &(from.as_ref().map(Vec::as_slice), to.as_ref().map(Vec::as_slice)),
                text,
            ),
            (_, ValueRef::Integer(value)) => self.overlaps((value, value)),
            _ => true,
        }
    }

    fn terms(&self, indexing: Indexing, (low, high): (i64, i64)) -> Option<BTreeSet<u32>> {
        match self {
            Self::Range(..) | Self::Substrings(_) | Self::Pattern(_) | Self::TextRange(..) => None,
            Self::Integers(values) => Some(
                values.range(low..=high.max(low)).map(|it| indexing.term(ValueRef::Integer(*it))).collect(),
            ),
            Self::Texts(texts) => Some(texts.iter().map(|it| indexing.term(ValueRef::Text(it))).collect()),
        }
    }
}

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
                if bounds[table].has_no_text(table, *column) {
                    return values.contains(ValueRef::Text(b""));
                }
                bounds[table].range(*column).is_some_and(|it| values.overlaps(it))
            };
            bounds[table].row_count > 0 && tests.iter().all(overlaps)
        })
    }

    /// The columns of a table that it tests.
    pub(crate) fn columns_of(&self, own_table: usize) -> Columns {
        match self {
            Self::All(parts) | Self::Any(parts) => {
                parts.iter().fold(Columns::NONE, |all, part| all | part.columns_of(own_table))
            }
            Self::Row(table, tests) => {
                tests.iter().filter(|_| *table == own_table).map(|(column, _)| *column).collect()
            }
        }
    }

    /// Whether an index can exclude anything.
    pub(crate) fn has_terms(&self) -> bool {
        !self.evaluate(&|table, tests| {
            !tests.iter().any(|(column, it)| {
                matches!(it, Values::Integers(_) | Values::Texts(_)) && Indexing::of(table, *column).is_some()
            })
        })
    }

    /// Combines what an index has for the necessary terms; `None` if no term is necessary. `bounds` are those of the index.
    pub(crate) fn look_up(
        &self,
        bounds: &[Bounds],
        find: &dyn Fn(&BTreeSet<u32>) -> Result<RoaringBitmap>,
    ) -> Result<Option<RoaringBitmap>> {
        self.subset(&mut |table, tests| {
            let values = |column| tests.iter().find(|test| test.0 == column).map(|test| &test.1);
            if table == VARIABLE_TABLE
                && let [Some(Values::Texts(names)), Some(Values::Integers(hashes))] =
                    terms::pair_columns().map(values)
            {
                return find(
                    &names
                        .iter()
                        .flat_map(|name| hashes.iter().map(|hash| terms::pair(name, *hash)))
                        .collect(),
                )
                .map(Some);
            }
            intersection(tests.iter().map(|(column, values)| {
                let Some(range) = bounds[table].range(*column) else { return Ok(Some(RoaringBitmap::new())) };
                Indexing::of(table, *column)
                    .and_then(|indexing| values.terms(indexing, range))
                    .map(|terms| find(&terms))
                    .transpose()
            }))
        })
    }

    /// The selected instances of a block; `None` for all. Decisions that were evaluated without an instance count as instance 0.
    pub(crate) fn instances(&self, block: &mut Block<'_>) -> Result<Option<BTreeSet<i64>>> {
        self.subset(&mut |table, tests| {
            let chunk = block.chunk(table, tests.iter().map(|(column, _)| *column).collect())?;
            let rows = Vec::from_iter(
                (0..chunk.row_count()).filter(|row| passes(tests, |column| chunk.columns[column].get(*row))),
            );
            let owners =
                if rows.is_empty() { &[] } else { block.chunk(table, Columns::owner(table))?.owners() };
            let mut owners = Vec::from_iter(rows.into_iter().map(|row| owners[row]));
            owners.dedup();
            Ok(Some(owners.into_iter().collect()))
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

    fn subset<S: Default + PartialEq>(
        &self,
        of_row: &mut impl FnMut(usize, &[(usize, Values)]) -> Result<Option<S>>,
    ) -> Result<Option<S>>
    where
        for<'s> &'s S: BitAnd<Output = S> + BitOr<Output = S>,
    {
        match self {
            Self::Row(table, tests) => of_row(*table, tests),
            Self::All(all) => intersection::<S>(all.iter().map(|part| part.subset::<S>(of_row))),
            Self::Any(any) => {
                let mut union = S::default();
                for part in any {
                    let Some(subset) = part.subset::<S>(of_row)? else { return Ok(None) };
                    union = &union | &subset;
                }
                Ok(Some(union))
            }
        }
    }
}

fn passes<'a>(tests: &[(usize, Values)], cell: impl Fn(usize) -> ValueRef<'a>) -> bool {
    tests.iter().all(|(column, values)| *column == DURATION || values.contains(cell(*column)))
}

/// `None` stands for everything. It stops evaluating the subsets as soon as nothing is left.
fn intersection<S: Default + PartialEq>(subsets: impl Iterator<Item = Result<Option<S>>>) -> Result<Option<S>>
where
    for<'s> &'s S: BitAnd<Output = S>,
{
    let mut common = None;
    for subset in subsets {
        common = common.into_iter().chain(subset?).reduce(|common: S, subset| &common & &subset);
        if common == Some(S::default()) {
            break;
        }
    }
    Ok(common)
}
