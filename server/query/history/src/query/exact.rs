//! Counts the matches of simple filters without SQL. Copying rows into SQLite only to count them would cost ten times as much.

use rusqlite::types::ValueRef;
use tidemill_search::Operator::{Eq, Ge, Gt, Le, Lt, Ne};
use tidemill_search::schema::Comparison;
use tidemill_search::{Condition, Field, Kind, Query, SearchError, Test, Value, Visibility};

use super::parts::Part;
use super::pruning::{definition_keys, table_of};
use super::sources::View;
use super::sql::{self, Link, Sql};
use crate::archive::{Bounds, Columns, Selection, Values, column_number};
use crate::row::Row;
use crate::tables::{Element, Instance, TABLES};

/// A column, some values, and whether a match has one of them or none.
pub type ColumnTest = (usize, Values, bool);

/// Tests that pass exactly the matches of a query. A [`Selection`] alone may pass more.
pub struct ExactFilter {
    table: usize,
    tests: Vec<ColumnTest>,
    /// The instances that have the required element.
    instances: Option<Selection>,
}

impl ExactFilter {
    /// Returns `None` if the filter needs SQL.
    pub fn new(query: &Query, view: &View) -> Result<Option<Self>, SearchError> {
        let Some(table) = table_of(query.entity) else { return Ok(None) };
        if let Some(Visibility::Decisions(_) | Visibility::Tasks(_)) = view.visibility() {
            return Ok(None);
        }
        let mut element = None::<(usize, Vec<(usize, Values)>)>;
        for condition in query.filter.conjuncts() {
            let Condition::Is(field, test) = condition else { return Ok(None) };
            match Link::of(condition).map(|link| (link.rows, link.table())) {
                Some(("d.process", _)) => {}
                // All conditions on elements apply to the same element.
                Some((_, Some(other)))
                    if (TABLES[table].name, TABLES[other].name) == (Instance::TABLE, Element::TABLE) =>
                {
                    // After a migration, an element can belong to a process that the caller may not see.
                    let found =
                        column_test((other, "e."), field, test).filter(|_| view.visibility().is_none());
                    let Some((column, values, true)) = found else {
                        return Ok(None);
                    };
                    element.get_or_insert((other, Vec::new())).1.push((column, values));
                }
                _ if field.within.is_empty() && column_test((table, "t."), field, test).is_some() => {}
                _ => return Ok(None),
            }
        }
        let tests = necessary_tests(query, table, view)?;
        Ok(Some(Self { table, tests, instances: element.map(|(table, tests)| Selection::Row(table, tests)) }))
    }

    /// The number of matches, if all rows within these bounds match.
    pub fn count_of(&self, bounds: &[Bounds]) -> Option<u64> {
        let bounds = &bounds[self.table];
        let covers = |(column, values, is_in): &ColumnTest| {
            *is_in && bounds.range(*column).is_some_and(|it| values.covers(it))
        };
        (self.instances.is_none() && self.tests.iter().all(covers)).then_some(bounds.row_count.unsigned_abs())
    }

    /// The number of matches in a part.
    pub fn count(&self, part: Part<'_>) -> rusqlite::Result<u64> {
        let instances = self.instances.as_ref().unwrap_or(const { &Selection::EVERYTHING });
        let count = match part {
            Part::Block(segment, number) => {
                let (mut block, tested) =
                    (segment.block(number)?, self.tests.iter().map(|(column, ..)| *column).collect());
                let (instances, chunk) = (
                    instances.instances(&mut block)?,
                    block.chunk(self.table, Columns::owner(self.table) | tested)?,
                );
                let rows = chunk
                    .owners()
                    .iter()
                    .enumerate()
                    .filter(|(_, owner)| instances.as_ref().is_none_or(|it| it.contains(owner)));
                rows.filter(|(row, _)| self.passes(|column| chunk.columns[column].get(*row))).count()
            }
            Part::Page(page) => {
                let documents = page.documents().filter(|(_, document)| instances.has_document(document));
                let rows = documents.flat_map(|(_, document)| document.rows(self.table));
                rows.filter(|row| self.passes(|column| row.cell(column - 1))).count()
            }
        };
        Ok(count as u64)
    }

    fn passes<'a>(&self, cell: impl Fn(usize) -> ValueRef<'a>) -> bool {
        self.tests.iter().all(|(column, values, is_in)| values.contains(cell(*column)) == *is_in)
    }
}

/// The column predicates on the queried table that the filter and the caller's permissions imply.
pub fn necessary_tests(query: &Query, table: usize, view: &View) -> Result<Vec<ColumnTest>, SearchError> {
    let is_limited = matches!(view.visibility(), Some(Visibility::Processes(_)));
    let (mut tests, mut definitions) = (Vec::new(), Vec::from_iter(is_limited.then(|| Sql::new("1", []))));
    for condition in query.filter.conjuncts() {
        match condition {
            Condition::Is(field, test) if field.within.is_empty() => {
                tests.extend(column_test((table, "t."), field, test))
            }
            Condition::Is(field, test)
                if Link::of(condition).is_some_and(|link| link.rows == "d.process") =>
            {
                definitions.push(sql::test(field, test));
            }
            _ => {}
        }
    }
    let column = column_number(table, "definition").expect("rows of instances have a definition");
    for condition in definitions {
        tests.push((column, definition_keys(&condition, view)?, true));
    }
    Ok(tests)
}

/// A test as a set of values of one column. `prefix` is the table's alias in the field's source.
fn column_test((table, prefix): (usize, &str), field: &Field, test: &Test) -> Option<ColumnTest> {
    let is_plain = field.comparison == Comparison::Plain && !matches!(field.kind, Kind::Flag);
    let column = column_number(table, field.filter_source.strip_prefix(prefix).filter(|_| is_plain)?)?;
    let is_text = TABLES[table].columns[column - 1].1 == "TEXT";
    let listed = |values: &[Value]| match is_text {
        true => values
            .iter()
            .map(|value| value.as_text().map(Into::into))
            .collect::<Option<_>>()
            .map(Values::Texts),
        false => values.iter().map(Value::as_integer).collect::<Option<_>>().map(Values::Integers),
    };
    // A missing date is neither earlier nor later than another one.
    let lowest = if matches!(field.kind, Kind::Date) { 1 } else { i64::MIN };
    let (values, is_in) = match test {
        Test::In(is_in, values) => (listed(values)?, *is_in),
        Test::Compare(operator @ (Eq | Ne), value) => (listed(std::slice::from_ref(value))?, *operator == Eq),
        _ if is_text => return None,
        Test::Compare(Ge, Value::Integer(value)) => (Values::Range(*value, i64::MAX), true),
        Test::Compare(Gt, Value::Integer(value)) => (Values::Range(value.checked_add(1)?, i64::MAX), true),
        Test::Compare(Le, Value::Integer(value)) => (Values::Range(lowest, *value), true),
        Test::Compare(Lt, Value::Integer(value)) => (Values::Range(lowest, value.checked_sub(1)?), true),
        _ => return None,
    };
    Some((column, values, is_in))
}
