//! The process IDs and duration targets of definitions, which are read when they are first needed.

use std::collections::BTreeMap;
use std::rc::Rc;

use rusqlite::{Connection, OptionalExtension};

use crate::draft::KeyMap;

/// A process definition. One that the history does not have is empty.
#[derive(Debug)]
pub struct Model {
    pub process_id: String,
    targets: BTreeMap<String, i64>,
}

impl Model {
    /// The target of an element, or that of the process for an empty ID.
    pub fn target_ms(&self, element_id: &str) -> Option<i64> {
        self.targets.get(element_id).copied()
    }
}

/// A cache for one query or rollup.
pub struct Models<'c> {
    /// `definitions.db`, or a database to which it is attached.
    connection: &'c Connection,
    known: KeyMap<Rc<Model>>,
}

impl<'c> Models<'c> {
    pub fn new(connection: &'c Connection) -> Self {
        Self { connection, known: KeyMap::default() }
    }

    pub fn get(&mut self, definition: i64) -> rusqlite::Result<Rc<Model>> {
        if let Some(model) = self.known.get(&definition) {
            return Ok(Rc::clone(model));
        }
        let mut statement = self.connection.prepare_cached("SELECT process_id FROM process WHERE key = ?")?;
        let process_id = statement.query_row([definition], |row| row.get(0)).optional()?.unwrap_or_default();
        let sql = "SELECT element_id, target_ms FROM duration_target WHERE definition = ?";
        let mut statement = self.connection.prepare_cached(sql)?;
        let targets = statement.query_map([definition], |row| Ok((row.get(0)?, row.get(1)?)))?;
        let model = Rc::new(Model { process_id, targets: targets.collect::<rusqlite::Result<_>>()? });
        self.known.insert(definition, Rc::clone(&model));
        Ok(model)
    }
}
