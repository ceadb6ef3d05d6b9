//! Derives from a filter which archived and recent instances can match. What it cannot analyse selects everything.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use tidemill_search::Operator::{Eq, Ge, Gt, Le, Lt, Ne};
use tidemill_search::schema::Comparison;
use tidemill_search::{Condition, Entity, Field, Query, SearchError, Test, Value, Visibility};

use super::parts::{Needed, needed_by};
use super::sources::View;
use super::sql::{self, Link, Sql};
use super::tasks;
use crate::archive::{DURATION, Selection, Values, column_number};
use crate::row::Row;
use crate::tables::{DecisionInstance, TABLES, UserTask, Variable, state, table_number};
use crate::values;

/// The instances to which a selection is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// The running instances in memory.
    Recent,
    /// The archive and the external store.
    Ended,
}

/// The archived table with the items of an entity.
pub fn table_of(entity: &Entity) -> Option<usize> {
    table_number(entity.from.split(' ').next()?)
}

/// The column that an expression such as `t.started` names.
pub fn column_of(table: usize, source: &str) -> Option<usize> {
    column_number(table, source.split_once('.')?.1)
}

/// The instances whose rows can match a query.
pub fn of_query(query: &Query, view: &View, tier: Tier) -> Result<Selection, SearchError> {
    of_filter(query.entity, &query.filter, view, tier)
}

/// Like [`of_query`].
pub fn of_filter(
    entity: &Entity,
    filter: &Condition,
    view: &View,
    tier: Tier,
) -> Result<Selection, SearchError> {
    let Some(table) = table_of(entity) else { return Ok(Selection::NOTHING) };
    let mut all = vec![of_condition(entity, table, filter, view, tier)?, Selection::Row(table, Vec::new())];
    match view.visibility() {
        Some(Visibility::Processes(_)) => all.push(of_definitions(table, &Sql::new("1", []), view)?),
        Some(Visibility::Tasks(viewer)) if TABLES[table].name == UserTask::TABLE => {
            all.push(tasks::visible_to(viewer))
        }
        _ => {}
    }
    Ok(Selection::All(all))
}

fn of_condition(
    entity: &Entity,
    table: usize,
    condition: &Condition,
    view: &View,
    tier: Tier,
) -> Result<Selection, SearchError> {
    let each = |parts: &[Condition]| {
        parts.iter().map(|it| of_condition(entity, table, it, view, tier)).collect::<Result<_, _>>()
    };
    let (field, test) = match condition {
        Condition::All(all) => return each(all).map(Selection::All),
        Condition::Any(any) => return each(any).map(Selection::Any),
        Condition::Variable(..) if sql::is_absence(condition) => return Ok(Selection::EVERYTHING),
        Condition::Variable(_, name, tests) => {
            let table = table_number(Variable::TABLE).expect("a table of instances");
            let column = |name| column_number(table, name).expect("a column of variables");
            let name = (column("name"), Values::Texts([name.clone().into_bytes()].into()));
            let hashes = tests.iter().filter_map(hashes).map(|values| (column("hash"), values));
            return Ok(Selection::Row(table, hashes.chain([name]).collect()));
        }
        Condition::Is(field, test) => (field, test),
    };
    if requires_indexed(field, test) || (tier == Tier::Ended && requires_running(entity, field, test)) {
        return Ok(Selection::NOTHING);
    }
    if field.name == "isOverdue" && *test == Test::Compare(Eq, Value::Integer(1)) {
        return Ok(match tier {
            Tier::Recent => Selection::Any(view.overdue_selections()?.into_values().collect()),
            Tier::Ended => Selection::NOTHING,
        });
    }
    if let Some((relation, names)) = tasks::named_parties(field, test) {
        return Ok(tasks::selection(relation, names.into_iter()));
    }
    let table = match Link::of(condition) {
        Some(link) if link.rows == "d.process" => {
            return of_definitions(table, &sql::test(field, test), view);
        }
        Some(link) => link.table(),
        None => field.within.is_empty().then_some(table),
    };
    let Some(table) = table.filter(|_| *test != Test::Exists(false) || field.within.is_empty()) else {
        return Ok(Selection::EVERYTHING);
    };
    let tested = match field.comparison {
        Comparison::Plain if field.name == "decisionEvaluationInstanceKey" => {
            let evaluation = |value: &Value| value.as_text()?.split('-').next()?.parse().ok();
            let keys = operands(test).map(|values| Values::of(values.iter().filter_map(evaluation)));
            return Ok(keys.map_or(Selection::EVERYTHING, |keys| {
                Selection::column(DecisionInstance::TABLE, "evaluation", keys)
            }));
        }
        Comparison::Plain if ["duration", "elementDuration"].contains(&field.name) => {
            values_of(field, test).filter(|_| tier == Tier::Ended).map(|values| (DURATION, values))
        }
        Comparison::Plain => column_of(table, field.filter_source).zip(values_of(field, test)),
        Comparison::Json => column_number(table, "hash").zip(hashes(test)),
        Comparison::Phrase => None,
    };
    Ok(Selection::Row(table, tested.into_iter().collect()))
}

/// Rows of the process definitions that meet a condition.
fn of_definitions(table: usize, condition: &Sql, view: &View) -> Result<Selection, SearchError> {
    let keys = definition_keys(condition, view)?;
    Ok(Selection::Row(
        table,
        column_number(table, "definition").map(|column| (column, keys)).into_iter().collect(),
    ))
}

/// The keys of the process definitions that meet a condition.
pub fn definition_keys(condition: &Sql, view: &View) -> Result<Values, SearchError> {
    let (mut sql, mut keys) = (Sql::new("SELECT key FROM d.process WHERE ", []), Vec::new());
    sql.append(condition);
    view.running.rows(&sql, |row| row.get(0).map(|key| keys.push(key)).map(|()| true))?;
    Ok(Values::of(keys))
}

/// The only values that pass a test.
pub fn operands(test: &Test) -> Option<&[Value]> {
    match test {
        Test::Compare(Eq, value) => Some(std::slice::from_ref(value)),
        Test::In(true, values) => Some(values),
        _ => None,
    }
}

fn hashes(test: &Test) -> Option<Values> {
    operands(test).map(|values| Values::of(values.iter().filter_map(Value::as_text).map(values::hash)))
}

fn values_of(field: &Field, test: &Test) -> Option<Values> {
    let is_text = field.kind.null() == Some(Value::Text(String::new()));
    match (test, operands(test)) {
        (_, Some(values)) if is_text => {
            Some(Values::Texts(values.iter().filter_map(Value::as_text).map(Into::into).collect()))
        }
        (_, Some(values)) => Some(Values::of(values.iter().filter_map(Value::as_integer))),
        (Test::Compare(Ne, Value::Text(text)), _) if is_text && text.is_empty() => {
            Some(Values::TextRange(Excluded(Vec::new()), Unbounded))
        }
        (Test::Like(pattern), _) if is_text => Some(Values::Pattern(pattern.clone())),
        (Test::Compare(Gt | Ge, Value::Integer(first)), _) => Some(Values::Range(*first, i64::MAX)),
        (Test::Compare(Lt | Le, Value::Integer(last)), _) => Some(Values::Range(i64::MIN, *last)),
        (Test::Exists(exists), _) if field.kind.null() == Some(Value::Integer(0)) => {
            Some(if *exists { Values::Range(1, i64::MAX) } else { Values::Range(0, 0) })
        }
        _ => None,
    }
}

/// Whether only the rows of running instances can pass a test.
fn requires_running(entity: &Entity, field: &Field, test: &Test) -> bool {
    let runs = |state: &Value| matches!(state, Value::Integer(it) if entity.running_states.contains(it));
    match (field.source, test) {
        ("t.state", _) => operands(test).is_some_and(|states| states.iter().all(runs)),
        // An ended instance has no active element.
        ("e.state", Test::Compare(Eq, state)) => *state == Value::Integer(state::ACTIVE),
        _ => false,
    }
}

/// Whether a test needs an open incident, a failed job or the mark of a stuck instance. Only `open.db` has such instances.
fn requires_indexed(field: &Field, test: &Test) -> bool {
    match (field.source, test) {
        ("i.message" | "i.message_hash", _) => *test != Test::Exists(false),
        (_, Test::Compare(Eq, Value::Integer(value))) => *value != 0 && field.is_of_running,
        _ => false,
    }
}

/// The rows that the statement for a query's items needs. `selection` is that of the query.
pub fn needed_rows(query: &Query, items: &Sql, selection: &Selection) -> Needed {
    fn variable_names(condition: &Condition, names: &mut BTreeSet<Vec<u8>>) {
        match condition {
            Condition::All(parts) | Condition::Any(parts) => {
                parts.iter().for_each(|part| variable_names(part, names))
            }
            Condition::Variable(_, name, _) => drop(names.insert(name.clone().into_bytes())),
            Condition::Is(..) => {}
        }
    }
    let own_table = table_of(query.entity);
    let tests = |table: usize| {
        if Some(table) == own_table && items.read_count(table) == 1 {
            return selection.of_table(table);
        }
        if Some(table) == own_table || TABLES[table].name != Variable::TABLE {
            return Selection::EVERYTHING;
        }
        let mut names = BTreeSet::new();
        variable_names(&query.filter, &mut names);
        Selection::column(Variable::TABLE, "name", Values::Texts(names))
    };
    needed_by(items, tests)
}
