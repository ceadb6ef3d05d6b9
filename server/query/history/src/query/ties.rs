//! Plans sorts of `open.db` in which many rows have the same value, such as a state or a missing date.
//!
//! Keys break ties, so SQLite would sort all rows with the first value. But the rows that agree in all columns of an index, a
//! *class*, are already in the order of their keys. A search therefore reads only the start of each class.

use rusqlite::types::Value as SqlValue;
use tidemill_search::{Query, SearchError, Value};

use super::exact::{ColumnTest, necessary_tests};
use super::order::Order;
use super::pruning::table_of;
use super::reader::Reader;
use super::sources::View;
use super::sql::{Plan, Sql};
use crate::archive::column_number;
use crate::tables::TABLES;

/// Tables, each with an index whose columns have few values.
const CLASS_INDEXES: [(&str, &str, &[&str]); 3] = [
    ("instance", "instance_by_0", &["definition", "state"]),
    ("element", "element_by_1", &["element_id", "state"]),
    ("job", "job_by_state", &["state", "job_type", "retries", "worker"]),
];
/// The indexed columns of instances in which only the missing value is frequent, with that value.
const SPARSE_INDEXES: [(&str, &str, &str); 3] = [
    ("instance_by_1", "parent", "0"),
    ("instance_by_3", "ended", "0"),
    ("instance_by_business_id", "business_id", "''"),
];
/// With more classes, the matches are sorted instead.
const CLASS_COUNT_MAX: usize = 5_000;

/// A part of an index, whose rows are read in the requested order.
pub struct Run {
    pub plan: Plan,
    /// The first sort values, as far as all rows share them and they are known.
    pub sort_key: Vec<Value>,
}

/// The runs that together have all matches, in scan order; `None` if no index suits the sort.
pub fn runs(query: &Query, view: &View, order: &Order) -> Result<Option<Vec<Run>>, SearchError> {
    let Some(table) = table_of(query.entity).filter(|_| !query.sort.is_empty()) else { return Ok(None) };
    let sorted = Vec::from_iter(query.sort.iter().map(|(field, _)| {
        if field.source.starts_with("ifnull(p.") {
            "definition"
        } else {
            field.source.trim_start_matches("t.")
        }
    }));
    let name = TABLES[table].name;
    if let Some((index, column, null)) =
        SPARSE_INDEXES.into_iter().find(|it| name == "instance" && sorted == [it.1])
    {
        let runs = [(">", false), ("=", true)].map(|(operator, is_tied)| Run {
            plan: Plan::Within {
                index,
                condition: Sql::new(format!("t.{column} {operator} {null}"), []),
                is_tied,
            },
            sort_key: Vec::new(),
        });
        return Ok(Some(runs.into()));
    }
    let Some((_, index, columns)) = CLASS_INDEXES
        .into_iter()
        .find(|it| it.0 == name && sorted.iter().all(|column| it.2.contains(column)))
    else {
        return Ok(None);
    };
    let Some(classes) = classes(&view.running, table, columns, &necessary_tests(query, table, view)?)? else {
        return Ok(None);
    };
    let mut runs = Vec::from_iter(classes.into_iter().map(|class| Run {
        sort_key: order.sort_key(|column| {
            class.get(columns.iter().position(|it| column_number(table, it) == Some(column))?)
        }),
        plan: Plan::Within { index, condition: equal(columns, &class), is_tied: true },
    }));
    // Sort keys of different lengths have no total order.
    let length = runs.iter().map(|run| run.sort_key.len()).min().unwrap_or(0);
    runs.iter_mut().for_each(|run| run.sort_key.truncate(length));
    runs.sort_by(|one, other| query.compare(&one.sort_key, &other.sort_key));
    Ok(Some(runs))
}

/// The condition that the first columns have these values.
fn equal(columns: &[&str], values: &[SqlValue]) -> Sql {
    let tests: String = columns[..values.len()].iter().map(|column| format!(" AND t.{column} = ?")).collect();
    Sql::new(format!("1{tests}"), values.to_vec())
}

/// The classes that pass the tests; `None` if there are too many. Each step seeks the next value of a column.
fn classes(
    reader: &Reader,
    table: usize,
    columns: &[&str],
    tests: &[ColumnTest],
) -> Result<Option<Vec<Vec<SqlValue>>>, SearchError> {
    let mut classes = vec![Vec::new()];
    for column in columns {
        let (number, mut count) = (column_number(table, column), 0);
        for prefix in std::mem::take(&mut classes) {
            reader.rows(
                &distinct(&format!("main.{}", TABLES[table].name), column, &equal(columns, &prefix)),
                |row| {
                    let value = row.get_ref(0)?;
                    if tests.iter().all(|(tested, values, is_in)| {
                        Some(*tested) != number || values.contains(value) == *is_in
                    }) {
                        classes.push([&prefix[..], &[row.get(0)?]].concat());
                    }
                    count += 1;
                    Ok(count <= CLASS_COUNT_MAX)
                },
            )?;
            if count > CLASS_COUNT_MAX {
                return Ok(None);
            }
        }
    }
    Ok(Some(classes))
}

/// The statement for the values of a column. An index must have it directly after the columns of the condition.
pub fn distinct(table: &str, column: &str, condition: &Sql) -> Sql {
    let lowest = format!("SELECT min(t.{column}) FROM {table} t WHERE {}", condition.text);
    let text = format!(
        "WITH RECURSIVE found (previous) AS (
           SELECT ({lowest}) UNION ALL SELECT ({lowest} AND t.{column} > previous) FROM found WHERE previous IS NOT NULL
         ) SELECT previous AS {column} FROM found WHERE previous IS NOT NULL"
    );
    Sql::new(text, [&condition.parameters[..]; 2].concat())
}
