//! Relates the sort order of a query to the columns of its table, so that a search can skip rows that cannot be on its page.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use rusqlite::types::Value as SqlValue;
use tidemill_search::{Field, Kind, Query, SearchError, Value};

use super::pruning::{column_of, table_of};
use super::sources::View;
use super::sql::Sql;
use crate::archive::{Bounds, Selection, Values, column_number};
use crate::tables::INSTANCE_TABLE;

/// How a sort value follows from its column.
enum Derivation {
    Integer,
    Text,
    /// The value for each integer that the column can have.
    Mapped(BTreeMap<i64, Value>),
}

struct SortColumn {
    column: usize,
    ascends: bool,
    derivation: Derivation,
}

/// The leading values of a sort key that each depend on one column.
#[derive(Default)]
pub struct Order {
    table: usize,
    columns: Vec<SortColumn>,
}

/// The value of a field for each definition that an instance can have; `None` if the history may lack one of them.
fn of_definitions(field: &Field, views: &[View]) -> Result<Option<BTreeMap<i64, Value>>, SearchError> {
    let (sql, mut values) =
        (Sql::new(format!("SELECT key, {} FROM d.process p", field.source), []), BTreeMap::new());
    let deleted =
        Sql::new("SELECT 1 FROM main.now WHERE definition IN (SELECT key FROM main.erased_resource)", []);
    for view in views {
        if view.catalog.marks.unsure_key.is_some()
            || view.catalog.marks.recorded_since_ms() > 0
            || view.running.count(&deleted, 1, &mut { i64::MAX })? != (0, true)
        {
            return Ok(None);
        }
        view.running.rows(&sql, |row| {
            values.insert(
                row.get(0)?,
                row.get(1).map(Value::Text).or_else(|_| row.get(1).map(Value::Integer))?,
            );
            Ok(true)
        })?;
    }
    Ok(Some(values))
}

impl SortColumn {
    /// The values of the column whose sort value has this relation to another one.
    fn compared(&self, relation: Ordering, other: &Value) -> Option<(usize, Values)> {
        let values = match (&self.derivation, other, relation) {
            (Derivation::Mapped(all), ..) => {
                Values::of(all.iter().filter(|(_, it)| (*it).cmp(other) == relation).map(|(key, _)| *key))
            }
            (Derivation::Integer, Value::Integer(it), Ordering::Less) => {
                Values::Range(i64::MIN, it.saturating_sub(1))
            }
            (Derivation::Integer, Value::Integer(it), Ordering::Equal) => Values::Range(*it, *it),
            (Derivation::Integer, Value::Integer(it), Ordering::Greater) => {
                Values::Range(it.saturating_add(1), i64::MAX)
            }
            (Derivation::Text, Value::Text(it), Ordering::Less) if it.is_empty() => Values::Texts([].into()),
            (Derivation::Text, Value::Text(it), Ordering::Less) => {
                Values::TextRange(Unbounded, Excluded(it.clone().into()))
            }
            (Derivation::Text, Value::Text(it), Ordering::Equal) => Values::Texts([it.clone().into()].into()),
            (Derivation::Text, Value::Text(it), Ordering::Greater) => {
                Values::TextRange(Excluded(it.clone().into()), Unbounded)
            }
            _ => return None,
        };
        Some((self.column, values))
    }
}

impl Order {
    pub fn new(query: &Query, views: &[View]) -> Result<Self, SearchError> {
        let (Some(table), mut columns) = (table_of(query.entity), Vec::new()) else {
            return Ok(Self::default());
        };
        for (field, ascends) in
            query.sort.iter().map(|(field, _)| *field).chain([query.entity.key]).zip(query.scan_directions())
        {
            let found = if table == INSTANCE_TABLE && field.source.starts_with("ifnull(p.") {
                column_number(table, "definition").zip(of_definitions(field, views)?.map(Derivation::Mapped))
            } else if let Some(ranks) = field.kind.ranks() {
                // Enumerations are bytes in records, and unknown ones have rank 0.
                let rank =
                    |number| Value::Integer(ranks.iter().find(|it| it.0 == number).map_or(0, |it| it.1));
                column_of(table, field.source)
                    .zip(Some(Derivation::Mapped((-1..=255).map(|it| (it, rank(it))).collect())))
            } else {
                column_of(table, field.source).zip(Some(if matches!(field.kind, Kind::Text(_)) {
                    Derivation::Text
                } else {
                    Derivation::Integer
                }))
            };
            let Some((column, derivation)) = found else { break };
            columns.push(SortColumn { column, ascends, derivation });
        }
        Ok(Self { table, columns })
    }

    /// The leading columns that are their own sort values and integers, each with whether it ascends.
    pub fn integers(&self) -> Vec<(usize, bool)> {
        self.columns
            .iter()
            .take_while(|it| matches!(it.derivation, Derivation::Integer))
            .map(|it| (it.column, it.ascends))
            .collect()
    }

    /// The first sort values of a row, as far as its columns are known.
    pub fn sort_key<'v>(&self, cell: impl Fn(usize) -> Option<&'v SqlValue>) -> Vec<Value> {
        let value = |sorted: &SortColumn| match (&sorted.derivation, cell(sorted.column)?) {
            (Derivation::Mapped(all), SqlValue::Integer(number)) => all.get(number).cloned(),
            (_, SqlValue::Integer(number)) => Some(Value::Integer(*number)),
            (_, SqlValue::Text(text)) => Some(Value::Text(text.clone())),
            _ => None,
        };
        self.columns.iter().map_while(value).collect()
    }

    /// An estimate of the best sort key within bounds. It only decides what is read first.
    pub fn best(&self, bounds: &[Bounds]) -> Vec<Value> {
        let best = |SortColumn { column, ascends, derivation }: &SortColumn| {
            let (low, high) = bounds[self.table].range(*column).unwrap_or_default();
            match derivation {
                Derivation::Integer => Value::Integer(if *ascends { low } else { high }),
                // Bounds say nothing about texts, so the next column decides.
                Derivation::Text => Value::Integer(0),
                Derivation::Mapped(all) => {
                    let values = all.range(low..=high.max(low)).map(|(_, value)| value);
                    if *ascends { values.min() } else { values.max() }.cloned().unwrap_or(Value::Integer(0))
                }
            }
        };
        self.columns.iter().map(best).collect()
    }

    /// The rows that may come after a sort key in scan order, or before it.
    pub fn beyond(&self, sort_key: Option<&[Value]>, is_after: bool) -> Selection {
        let (mut alternatives, mut equal) = (Vec::new(), Vec::new());
        for (column, value) in self.columns.iter().zip(sort_key.unwrap_or_default()) {
            let relation = if column.ascends == is_after { Ordering::Greater } else { Ordering::Less };
            let Some((differs, same)) =
                column.compared(relation, value).zip(column.compared(Ordering::Equal, value))
            else {
                break;
            };
            alternatives.push(Selection::Row(self.table, [&equal[..], &[differs]].concat()));
            equal.push(same);
        }
        if equal.is_empty() {
            return Selection::EVERYTHING;
        }
        alternatives.push(Selection::Row(self.table, equal));
        Selection::Any(alternatives)
    }
}
