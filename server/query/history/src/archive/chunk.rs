//! The rows of one table in one block, stored by column.
//!
//! ```text
//! chunk     row count, column count, column...
//! integers  for each row, the difference to the previous one
//! texts     the length of each, then their bytes
//! bounds    row count, then the lowest and the highest value of each column
//! ```
//!
//! All numbers are zigzag varints. Column 0 is the position in the log at which the row was archived. The table's own
//! columns follow; those that were added later are missing and read as 0 or empty.

use rusqlite::types::ValueRef;
use serde::{Deserialize, Serialize};

use crate::database::corruption;
use crate::row::Cells;
use crate::tables::TABLES;

/// The column with the position in the log.
pub const POSITION: usize = 0;
/// A column that only bounds have: the duration of an instance or an element, ms.
pub const DURATION: usize = usize::MAX;

/// The range of a text column in which all rows are empty. Other text columns have 0, and so do all those of earlier releases.
const ONLY_EMPTY: (i64, i64) = (1, 1);

/// The number of a table's column in its chunks.
pub fn column_number(table: usize, name: &str) -> Option<usize> {
    TABLES[table].columns.iter().position(|(column, _)| *column == name).map(|at| at + 1)
}

/// A set of a table's columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Columns(u64);

impl Columns {
    pub const NONE: Self = Self(0);
    pub const ALL: Self = Self(!0);

    /// The columns with these names. Other names are ignored.
    pub fn named<'a>(table: usize, names: impl IntoIterator<Item = &'a str>) -> Self {
        names.into_iter().filter_map(|name| column_number(table, name)).collect()
    }

    /// The column with the key of the process instance.
    pub fn owner(table: usize) -> Self {
        Self::named(table, [TABLES[table].owner])
    }

    pub fn has(self, column: usize) -> bool {
        self.0 >> column & 1 == 1
    }

    pub fn without(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }
}

impl FromIterator<usize> for Columns {
    fn from_iter<I: IntoIterator<Item = usize>>(columns: I) -> Self {
        Self(
            columns
                .into_iter()
                .filter(|column| *column != DURATION)
                .fold(0, |bits, column| bits | 1 << column),
        )
    }
}

impl std::ops::BitOr for Columns {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

/// The values of a column.
#[derive(Clone, Debug, PartialEq)]
pub enum Column {
    /// Integers.
    Integers(Vec<i64>),
    /// The concatenated texts, and the end of each.
    Texts(Vec<u8>, Vec<usize>),
}

impl Column {
    /// The value in a row.
    pub fn get(&self, row: usize) -> ValueRef<'_> {
        match self {
            Self::Integers(values) => ValueRef::Integer(values[row]),
            Self::Texts(bytes, ends) => {
                ValueRef::Text(&bytes[row.checked_sub(1).map_or(0, |it| ends[it])..ends[row]])
            }
        }
    }

    pub(crate) fn texts() -> Self {
        Self::Texts(Vec::new(), Vec::new())
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Integers(values) => values.len(),
            Self::Texts(_, ends) => ends.len(),
        }
    }

    pub(crate) fn text_bytes(&self) -> usize {
        if let Self::Texts(bytes, _) = self { bytes.len() } else { 0 }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = ValueRef<'_>> {
        (0..self.len()).map(|row| self.get(row))
    }

    /// Makes all rows have this integer, or empty text.
    pub(crate) fn fill(&mut self, row_count: usize, integer: i64) {
        match self {
            Self::Integers(values) => {
                values.clear();
                values.resize(row_count, integer);
            }
            Self::Texts(bytes, ends) => {
                bytes.clear();
                ends.clear();
                ends.resize(row_count, 0);
            }
        }
    }

    pub(crate) fn put_plain(&self, plain: &mut Vec<u8>) {
        match self {
            Self::Integers(values) => put_differences(values.iter().copied(), plain),
            Self::Texts(bytes, ends) => {
                put_differences(ends.iter().map(|end| *end as i64), plain);
                plain.extend_from_slice(bytes);
            }
        }
    }

    /// Replaces the values. Returns `None` if the input is malformed.
    pub(crate) fn take_plain(&mut self, row_count: usize, input: &mut &[u8]) -> Option<()> {
        match self {
            Self::Integers(values) => take_differences(row_count, input, values, |value| value),
            Self::Texts(bytes, ends) => {
                take_differences(row_count, input, ends, |end| end as usize)?;
                ends.is_sorted().then_some(())?;
                input.split_off(..ends.last().copied().unwrap_or(0)).map(|text| text.clone_into(bytes))
            }
        }
    }

    #[inline]
    pub(crate) fn push(&mut self, value: ValueRef<'_>) {
        match (self, value) {
            (Self::Integers(values), ValueRef::Integer(value)) => values.push(value),
            (Self::Texts(bytes, ends), ValueRef::Text(text)) => {
                bytes.extend_from_slice(text);
                ends.push(bytes.len());
            }
            (_, value) => panic!("{value:?} does not have the type of its column"),
        }
    }
}

/// Rows of one table.
#[derive(Clone, Debug, PartialEq)]
pub struct Chunk {
    /// The table's position in [`TABLES`].
    pub table: usize,
    /// See the module's description. Those that were not read are empty.
    pub columns: Vec<Column>,
    pub(crate) row_count: usize,
}

impl Chunk {
    /// A chunk without rows.
    pub fn new(table: usize) -> Self {
        let types = ["INTEGER"].into_iter().chain(TABLES[table].columns.iter().map(|(_, kind)| *kind));
        let empty = |kind| {
            if kind == "TEXT" { Column::Texts(Vec::new(), Vec::new()) } else { Column::Integers(Vec::new()) }
        };
        Self { table, columns: types.map(empty).collect(), row_count: 0 }
    }

    /// An empty chunk for each table.
    pub fn of_all_tables() -> Vec<Self> {
        (0..TABLES.len()).map(Self::new).collect()
    }

    /// The number of rows.
    pub fn row_count(&self) -> usize {
        self.row_count
    }

    /// The size of all texts.
    pub fn text_bytes(&self) -> usize {
        self.columns.iter().map(Column::text_bytes).sum()
    }

    /// The values of an integer column.
    pub fn integers(&self, column: usize) -> &[i64] {
        let Column::Integers(values) = &self.columns[column] else { panic!("column {column} has texts") };
        assert_eq!(values.len(), self.row_count, "column {column} was read");
        values
    }

    /// The process instance of each row.
    pub fn owners(&self) -> &[i64] {
        self.integers(
            column_number(self.table, TABLES[self.table].owner).expect("tables have their owner's column"),
        )
    }

    /// The values of a row, without its position. Columns that were not read have 0 or empty text.
    pub fn cells(&self, row: usize) -> impl Iterator<Item = ValueRef<'_>> {
        self.columns[1..].iter().map(move |column| match column {
            Column::Integers(values) if values.is_empty() => ValueRef::Integer(0),
            Column::Texts(_, ends) if ends.is_empty() => ValueRef::Text(b""),
            column => column.get(row),
        })
    }

    /// Appends a row.
    pub fn push<'a>(&mut self, position: i64, cells: impl Iterator<Item = ValueRef<'a>>) {
        self.row_count += 1;
        self.columns[POSITION].push(ValueRef::Integer(position));
        self.columns[1..].iter_mut().zip(cells).for_each(|(column, cell)| column.push(cell));
    }

    /// A chunk with only some of the rows.
    pub fn filtered(&self, keep: impl Fn(usize) -> bool) -> Self {
        let rows = Vec::from_iter((0..self.row_count).filter(|row| keep(*row)));
        let mut kept = Self { row_count: rows.len(), ..Self::new(self.table) };
        for (kept, column) in
            kept.columns.iter_mut().zip(&self.columns).filter(|(_, column)| column.len() > 0)
        {
            rows.iter().for_each(|row| kept.push(column.get(*row)));
        }
        kept
    }

    /// Removes all rows, and keeps their memory.
    pub(crate) fn clear(&mut self) {
        if std::mem::take(&mut self.row_count) > 0 {
            self.columns.iter_mut().for_each(|column| column.fill(0, 0));
        }
    }

    fn longest_ms(&self) -> Option<i64> {
        let [started, ended] =
            ["started", "ended"].map(|name| Some(self.integers(column_number(self.table, name)?)));
        started?
            .iter()
            .zip(ended?)
            .map(|(start, end)| if *end == 0 { i64::MAX } else { end.saturating_sub(*start).max(0) })
            .max()
    }

    /// The range of each column.
    pub fn bounds(&self) -> Bounds {
        let range = |column: &Column| match column {
            Column::Integers(values) => {
                values.iter().fold((i64::MAX, i64::MIN), |(low, high), it| (low.min(*it), high.max(*it)))
            }
            Column::Texts(bytes, ends) if bytes.is_empty() && ends.len() == self.row_count => ONLY_EMPTY,
            Column::Texts(..) => (0, 0),
        };
        Bounds {
            row_count: self.row_count() as i64,
            ranges: self.columns.iter().map(range).collect(),
            longest_ms: self.longest_ms(),
        }
    }

    /// Appends the uncompressed form.
    pub fn put_plain(&self, plain: &mut Vec<u8>) {
        plain.reserve(self.text_bytes() + 2 * self.row_count() * self.columns.len());
        put_number(self.row_count() as i64, plain);
        put_number(self.columns.len() as i64, plain);
        self.columns.iter().filter(|_| self.row_count > 0).for_each(|column| column.put_plain(plain));
    }

    /// Reads the uncompressed form; `None` if it is malformed.
    pub fn take_plain(table: usize, input: &mut &[u8]) -> Option<Self> {
        let mut chunk = Self::new(table);
        chunk.replace_plain(input).map(|()| chunk)
    }

    /// Like [`Self::take_plain`], but it reuses the memory of this chunk.
    pub(crate) fn replace_plain(&mut self, input: &mut &[u8]) -> Option<()> {
        self.clear();
        let row_count = usize::try_from(take_number(input)?).ok().filter(|count| *count <= input.len())?;
        let column_count =
            usize::try_from(take_number(input)?).ok().filter(|it| (1..=self.columns.len()).contains(it))?;
        self.row_count = row_count;
        for (at, column) in self.columns.iter_mut().enumerate().filter(|_| row_count > 0) {
            if at < column_count { column.take_plain(row_count, input)? } else { column.fill(row_count, 0) }
        }
        Some(())
    }
}

/// The number of rows in a chunk, or in all chunks of a table in a segment, and the ranges of their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bounds {
    /// The number of rows.
    pub row_count: i64,
    ranges: Vec<(i64, i64)>,
    /// The highest [`DURATION`], if it is known. [`Self::encode`] omits it.
    longest_ms: Option<i64>,
}

impl Bounds {
    /// The bounds of rows that are not archived. Their position counts as 0.
    pub fn of_rows<'a>(table: usize, rows: impl Iterator<Item = &'a dyn Cells>) -> Self {
        let columns = TABLES[table].columns;
        let mut bounds = Self { row_count: 0, ranges: vec![(0, 0); 1 + columns.len()], longest_ms: None };
        for row in rows {
            for (column, (low, high)) in bounds.ranges[1..].iter_mut().enumerate() {
                if let ValueRef::Integer(value) = row.cell(column) {
                    (*low, *high) = if bounds.row_count == 0 {
                        (value, value)
                    } else {
                        (value.min(*low), value.max(*high))
                    };
                }
            }
            bounds.row_count += 1;
        }
        bounds
    }

    /// The lowest and the highest value of an integer column; `None` without rows.
    pub fn range(&self, column: usize) -> Option<(i64, i64)> {
        let missing = if column == DURATION { (0, self.longest_ms.unwrap_or(i64::MAX)) } else { (0, 0) };
        (self.row_count > 0).then(|| self.ranges.get(column).copied().unwrap_or(missing))
    }

    /// Whether a column of this table is known to have only empty texts.
    pub fn has_no_text(&self, table: usize, column: usize) -> bool {
        self.ranges.get(column) == Some(&ONLY_EMPTY)
            && column > 0
            && TABLES[table].columns[column - 1].1 == "TEXT"
    }

    /// Widens the bounds so that they include other rows.
    pub fn include(&mut self, other: &Self) {
        let union = |column| match (self.range(column), other.range(column)) {
            (Some(own), Some(other)) => (own.0.min(other.0), own.1.max(other.1)),
            (own, other) => own.or(other).unwrap_or_default(),
        };
        let longest_ms = Some(union(DURATION).1).filter(|it| *it < i64::MAX);
        (self.ranges, self.longest_ms) =
            ((0..self.ranges.len().max(other.ranges.len())).map(union).collect(), longest_ms);
        self.row_count += other.row_count;
    }

    /// The stored form.
    pub fn encode(&self) -> Vec<u8> {
        let mut stored = Vec::new();
        put_number(self.row_count, &mut stored);
        for (low, high) in &self.ranges {
            put_differences([*low, *high].into_iter(), &mut stored);
        }
        stored
    }

    /// Reads the stored form.
    pub fn decode(mut stored: &[u8]) -> rusqlite::Result<Self> {
        let mut next = || (!stored.is_empty()).then(|| take_number(&mut stored)).flatten();
        let row_count = next().ok_or_else(|| corruption("the bounds of an archived block are empty"))?;
        let ranges = std::iter::from_fn(|| next().and_then(|low| Some((low, low.wrapping_add(next()?)))));
        Ok(Self { row_count, ranges: ranges.collect(), longest_ms: None })
    }
}

fn put_differences(values: impl Iterator<Item = i64>, out: &mut Vec<u8>) {
    let mut previous = 0_i64;
    for value in values {
        put_number(value.wrapping_sub(std::mem::replace(&mut previous, value)), out);
    }
}

/// Replaces `values`, and keeps their memory.
fn take_differences<T>(
    count: usize,
    input: &mut &[u8],
    values: &mut Vec<T>,
    convert: impl Fn(i64) -> T,
) -> Option<()> {
    let mut value = 0_i64;
    values.clear();
    values.reserve(Some(count).filter(|count| *count <= input.len())?);
    for _ in 0..count {
        value = value.wrapping_add(take_number(input)?);
        values.push(convert(value));
    }
    Some(())
}

fn put_number(number: i64, out: &mut Vec<u8>) {
    let mut rest = ((number << 1) ^ (number >> 63)) as u64;
    while rest >= 0x80 {
        out.push(rest as u8 | 0x80);
        rest >>= 7;
    }
    out.push(rest as u8);
}

fn take_number(input: &mut &[u8]) -> Option<i64> {
    let mut zigzag = 0_u64;
    for shift in (0..64).step_by(7) {
        let byte = *input.split_off_first()?;
        zigzag |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::Row;
    use crate::tables::{Flow, table_number};

    fn flows() -> Chunk {
        let mut chunk = Chunk::new(table_number("flow").unwrap());
        for (key, id) in [(i64::MIN, ""), (i64::MAX, "ä"), (7, "next")] {
            chunk.push(3, Flow { key, instance: 5, definition: -1, element_id: id.into() }.cells());
        }
        chunk
    }

    #[test]
    fn rows_and_bounds_round_trip() {
        let chunk = flows();
        assert_eq!(round_trip(&chunk), chunk);
        let bounds = Bounds::decode(&chunk.bounds().encode()).unwrap();
        assert_eq!([0, 1, 3].map(|it| bounds.range(it).unwrap()), [(3, 3), (i64::MIN, i64::MAX), (-1, -1)]);
    }

    #[test]
    fn a_later_column_reads_as_empty() {
        let mut earlier = flows();
        earlier.columns.pop();
        let read = round_trip(&earlier);
        assert_eq!((&read.columns[..4], read.columns[4].get(2)), (&earlier.columns[..], ValueRef::Text(b"")));
    }

    fn round_trip(chunk: &Chunk) -> Chunk {
        let mut plain = Vec::new();
        chunk.put_plain(&mut plain);
        Chunk::take_plain(chunk.table, &mut &plain[..]).unwrap()
    }
}
