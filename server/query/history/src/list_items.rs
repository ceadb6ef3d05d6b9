//! Changed items of list variables.
//!
//! Rewriting a long list for each of its items would have quadratic cost. The row of a variable in `open.db` therefore keeps
//! the original list, and the table `list_item` has the changes. Readers combine them with [`current_value`].

use rusqlite::functions::FunctionFlags;
use rusqlite::{Connection, params};
use serde_json::value::RawValue;

use crate::database::corruption;
use crate::document::Document;
use crate::draft::{Draft, Stored};
use crate::row::Row;
use crate::tables::{Table, Variable};

/// The changes of one list since the last write.
#[derive(Debug, Default)]
pub struct Items {
    /// The process instance.
    pub instance: i64,
    /// Indexes with their JSON, in log order. The index after the last one appends an item.
    pub changes: Vec<(usize, String)>,
}

/// Creates the table, unless it exists.
pub fn create(connection: &Connection) -> rusqlite::Result<()> {
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.list_item (variable INTEGER NOT NULL, number INTEGER NOT NULL,
           instance INTEGER NOT NULL, json TEXT NOT NULL, PRIMARY KEY (variable, number)) STRICT;
         CREATE INDEX IF NOT EXISTS main.list_item_by_0 ON list_item (instance)",
    )
}

/// Whether a database has changed items.
pub fn exist(connection: &Connection) -> rusqlite::Result<bool> {
    connection.prepare_cached("SELECT 1 FROM main.list_item")?.exists([])
}

/// The SQL expression for the value of the variable `alias`. It needs [`register`].
pub fn current_value(alias: &str) -> String {
    format!(
        "iif({alias}.hash = 0, ifnull((SELECT with_items({alias}.value, group_concat('[' || l.number || ',' || l.json || ']'))
           FROM main.list_item l WHERE l.variable = {alias}.key HAVING count(*) > 0), {alias}.value), {alias}.value)"
    )
}

/// A statement that reads all rows of a table of `open.db` with their current values. It needs [`register`].
pub fn selection(table: &Table) -> String {
    let source = |(name, _): &(&str, &str)| match (table.name, *name) {
        (Variable::TABLE, "value") => current_value("t"),
        _ => format!("t.{name}"),
    };
    format!(
        "SELECT {} FROM main.{} t",
        table.columns.iter().map(source).collect::<Vec<_>>().join(", "),
        table.name
    )
}

/// Adds the SQL function that [`current_value`] calls.
pub fn register(connection: &Connection) -> rusqlite::Result<()> {
    let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC;
    connection.create_scalar_function("with_items", 2, flags, |call| {
        let changes = format!("[{}]", call.get_raw(1).as_str()?);
        let mut changes: Vec<(usize, &RawValue)> = serde_json::from_str(&changes).map_err(corruption)?;
        changes.sort_unstable_by_key(|(index, _)| *index);
        Ok(with_items(call.get_raw(0).as_str()?, changes.into_iter()))
    })
}

/// Returns a value that is not a list unchanged.
fn with_items<'a>(list: &'a str, changes: impl Iterator<Item = (usize, &'a RawValue)>) -> String {
    let Ok(mut items) = serde_json::from_str::<Vec<&RawValue>>(list) else { return list.to_owned() };
    for (index, json) in changes {
        if index == items.len() {
            items.push(json);
        } else if let Some(item) = items.get_mut(index) {
            *item = json;
        }
    }
    serde_json::to_string(&items).expect("parts of JSON are JSON")
}

/// Applies the stored items of an instance to its variables.
pub fn apply_stored(document: &mut Document, connection: &Connection, instance: i64) -> rusqlite::Result<()> {
    let sql =
        "SELECT variable, number, json FROM main.list_item WHERE instance = ? ORDER BY variable, number";
    let read = |row: &rusqlite::Row<'_>| {
        Ok((
            row.get(0)?,
            row.get::<_, u32>(1)? as usize,
            RawValue::from_string(row.get(2)?).map_err(corruption)?,
        ))
    };
    let items: Vec<(i64, usize, Box<RawValue>)> =
        connection.prepare_cached(sql)?.query_map([instance], read)?.collect::<rusqlite::Result<_>>()?;
    for items in items.chunk_by(|one, other| one.0 == other.0) {
        if let Ok(at) = document.variables.binary_search_by_key(&items[0].0, Row::key) {
            let value = &mut document.variables[at].value;
            *value = with_items(value, items.iter().map(|(_, index, json)| (*index, &**json))).into();
        }
    }
    Ok(())
}

impl Draft {
    /// Writes the changed items to their table, or applies them to the variables of recent instances.
    /// It must be called in a transaction.
    pub fn write_items(&mut self, stored: &Stored<'_>) -> rusqlite::Result<()> {
        let connection = stored.connection;
        if exist(connection)? {
            let mut deletion = connection.prepare_cached("DELETE FROM main.list_item WHERE variable = ?")?;
            self.replaced.iter().try_for_each(|key| deletion.execute([key]).map(drop))?;
        }
        for (key, Items { instance, changes }) in std::mem::take(&mut self.items) {
            let changes =
                changes.iter().filter_map(|(index, json)| Some((*index, serde_json::from_str(json).ok()?)));
            let is_stored = instance <= stored.key_max && !stored.recent.contains(instance);
            if is_stored {
                let mut insertion =
                    connection.prepare_cached("INSERT OR REPLACE INTO main.list_item VALUES (?, ?, ?, ?)")?;
                for (index, json) in changes {
                    insertion.execute(params![key, index as i64, instance, RawValue::get(json)])?;
                }
            } else if let Some(variable) = self.variables.get(key, instance, stored)? {
                variable.value = with_items(&variable.value, changes).into();
            }
        }
        Ok(())
    }
}
