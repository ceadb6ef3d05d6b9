//! Writes deployed resources.

use rusqlite::{Connection, params};

use crate::draft::Definitions;
use crate::projector::ParsedModel;
use crate::row::Row;
use crate::tables::{Decision, Form, Process, Requirements, Resource};

/// The tables with a row for each resource.
pub const TABLES: [&str; 5] =
    [Process::TABLE, Decision::TABLE, Requirements::TABLE, Form::TABLE, Resource::TABLE];

/// Creates the tables, unless they exist.
pub fn create(connection: &Connection) -> rusqlite::Result<()> {
    Process::create(connection)?;
    Decision::create(connection)?;
    Requirements::create(connection)?;
    Form::create(connection)?;
    Resource::create(connection)?;
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.element_name (definition INTEGER NOT NULL, element_id TEXT NOT NULL,
           name TEXT NOT NULL, PRIMARY KEY (definition, element_id)) STRICT, WITHOUT ROWID",
    )?;
    // The archive is erased later, and needs the decisions of a deleted resource.
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.erased_decision
           (key INTEGER PRIMARY KEY, requirements INTEGER NOT NULL) STRICT",
    )?;
    // The target of the process itself has an empty element ID.
    connection.execute_batch(
        "CREATE TABLE IF NOT EXISTS main.duration_target (definition INTEGER NOT NULL, element_id TEXT NOT NULL,
           target_ms INTEGER NOT NULL, PRIMARY KEY (definition, element_id)) STRICT, WITHOUT ROWID",
    )?;
    // Release 0.3 stores models without reading their targets, also after a downgrade.
    let mut statement = connection.prepare(
        "SELECT * FROM main.process
         WHERE key NOT IN (SELECT definition FROM main.duration_target) AND instr(resource, CAST(? AS BLOB))",
    )?;
    for process in statement.query_map([tidemill_model::duration_target::PROPERTY], Process::take)? {
        let Process { key, process_id, resource_name, resource, .. } = process?;
        put_elements(connection, key, &ParsedModel::read(&process_id, &resource_name, &resource))?;
    }
    Ok(())
}

fn put_elements(connection: &Connection, definition: i64, model: &ParsedModel) -> rusqlite::Result<()> {
    let mut statement =
        connection.prepare_cached("INSERT OR IGNORE INTO main.element_name VALUES (?, ?, ?)")?;
    for (element_id, name) in &model.element_names {
        statement.execute(params![definition, element_id.as_str(), name.as_str()])?;
    }
    let mut statement =
        connection.prepare_cached("INSERT OR IGNORE INTO main.duration_target VALUES (?, ?, ?)")?;
    for (element_id, target_ms) in &model.targets {
        statement.execute(params![definition, element_id.as_str(), target_ms])?;
    }
    Ok(())
}

/// Writes changes. Writing them a second time, after a crash, has no effect.
pub fn write(connection: &Connection, new: &Definitions) -> rusqlite::Result<()> {
    for (process, model) in &new.processes {
        put_all(connection, std::slice::from_ref(process))?;
        put_elements(connection, process.key, model)?;
    }
    put_all(connection, &new.decisions)?;
    put_all(connection, &new.requirements)?;
    put_all(connection, &new.forms)?;
    put_all(connection, &new.resources)?;
    for key in &new.draining {
        connection.execute("UPDATE main.process SET state = 2 WHERE key = ? AND state = 0", [key])?;
    }
    for key in &new.deleted {
        for table in TABLES {
            // Ended instances still refer to it.
            connection.execute(&format!("UPDATE main.{table} SET state = 1 WHERE key = ?"), [key])?;
        }
    }
    Ok(())
}

fn put_all<T: Row>(connection: &Connection, rows: &[T]) -> rusqlite::Result<()> {
    let mut statement = connection.prepare_cached(&T::insertion())?;
    rows.iter().try_for_each(|row| row.put(&mut statement))
}

/// Deletes resources, with their elements and decisions.
pub fn erase(connection: &Connection, keys: &[i64]) -> rusqlite::Result<()> {
    let sql = "INSERT OR IGNORE INTO main.erased_decision SELECT key, requirements FROM main.decision WHERE requirements = ?";
    keys.iter().try_for_each(|key| connection.prepare_cached(sql)?.execute([key]).map(drop))?;
    for (table, column) in [Process::TABLE, Requirements::TABLE, Form::TABLE, Resource::TABLE]
        .map(|table| (table, "key"))
        .into_iter()
        .chain([
            ("decision", "requirements"),
            ("element_name", "definition"),
            ("duration_target", "definition"),
        ])
    {
        let mut statement = connection.prepare(&format!("DELETE FROM main.{table} WHERE {column} = ?"))?;
        keys.iter().try_for_each(|key| statement.execute([key]).map(drop))?;
    }
    Ok(())
}

/// Deletes all resources.
pub fn clear(connection: &Connection) -> rusqlite::Result<()> {
    for table in TABLES.into_iter().chain(["element_name", "duration_target", "erased_decision"]) {
        connection.execute(&format!("DELETE FROM main.{table}"), [])?;
    }
    Ok(())
}
