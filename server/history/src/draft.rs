//! The changes since the last write. A stored row is loaded when a record changes it.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use rusqlite::{Connection, ErrorCode, OptionalExtension};
use serde_json::value::RawValue;
use tidemill_record::HistoryDeletionType;

use crate::archive::Chunk;
use crate::counts::Counts;
use crate::row::{Row, Text};
use crate::sampling::Level;
use crate::tables::*;
use crate::with_instance_rows;

/// Spreads keys over a table. They are numbers of the engine's own, which no client chooses.
#[derive(Default)]
pub struct KeyHasher(u64);

impl Hasher for KeyHasher {
    fn finish(&self) -> u64 {
        self.0
    }

    fn write(&mut self, bytes: &[u8]) {
        bytes.iter().for_each(|byte| self.write_u64(u64::from(*byte)));
    }

    fn write_u64(&mut self, number: u64) {
        self.0 = (self.0 ^ number).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
    }

    fn write_i64(&mut self, number: i64) {
        self.write_u64(number as u64);
    }
}

/// A map by the engine's keys.
pub type KeyMap<T> = HashMap<i64, T, BuildHasherDefault<KeyHasher>>;

/// Rows of one table by key.
#[derive(Debug)]
pub struct Rows<T>(pub KeyMap<T>);

impl<T> Default for Rows<T> {
    fn default() -> Self {
        Self(HashMap::default())
    }
}

/// The running instances as they are stored.
pub struct Stored<'c> {
    pub connection: &'c Connection,
    /// No row that is stored has a higher key: what is new need not be looked for.
    pub key_max: i64,
}

impl Stored<'_> {
    fn load<T: Row>(&self, key: i64) -> rusqlite::Result<Option<T>> {
        if key > self.key_max || key <= 0 {
            return Ok(None);
        }
        let sql = format!("SELECT * FROM main.{} WHERE {} = ?", T::TABLE, T::COLUMNS[0].0);
        self.connection.prepare_cached(&sql)?.query_row([key], T::take).optional()
    }
}

impl<T: Row> Rows<T> {
    /// The row of this key, wherever it is.
    pub fn get(&mut self, key: i64, stored: &Stored<'_>) -> rusqlite::Result<Option<&mut T>> {
        if !self.0.contains_key(&key)
            && let Some(row) = stored.load(key)?
        {
            self.0.insert(key, row);
        }
        Ok(self.0.get_mut(&key))
    }

    /// Adds or replaces a row.
    pub fn put(&mut self, row: T) {
        self.0.insert(row.key(), row);
    }

    fn write(&self, stored: &Stored<'_>) -> rusqlite::Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }
        let mut replacing = stored.connection.prepare_cached(&T::insertion())?;
        // A statement that replaces needs a statement journal, which costs more than the row.
        let mut adding = stored.connection.prepare_cached(&T::insertion().replacen(" OR REPLACE", "", 1))?;
        let mut rows: Vec<&T> = self.0.values().collect();
        rows.sort_unstable_by_key(|row| row.key());
        for row in rows {
            match row.put(if row.key() <= stored.key_max { &mut replacing } else { &mut adding }) {
                Err(error) if error.sqlite_error_code() == Some(ErrorCode::ConstraintViolation) => {
                    row.put(&mut replacing)?
                }
                result => result?,
            }
        }
        Ok(())
    }
}

/// Adds the rows that a statement returns for an instance, and sorts by key. Rows that are already there are newer.
fn add_stored<T: Row>(
    rows: &mut Vec<T>,
    connection: &Connection,
    sql: &str,
    instance: i64,
) -> rusqlite::Result<()> {
    for row in connection.prepare_cached(sql)?.query_map([instance], T::take)? {
        rows.push(row?);
    }
    rows.sort_by_key(T::key);
    rows.dedup_by_key(|row| row.key());
    Ok(())
}

macro_rules! draft {
    ($($rows:ident: $row:ident),+) => {
        /// All changes.
        #[derive(Debug, Default)]
        pub struct Draft {
            $(pub $rows: Rows<$row>,)+
            /// Changed items of list variables, by the variable's key: index and JSON.
            pub items: KeyMap<Vec<(usize, String)>>,
            /// The marks of stuck instances; `None` for one that is removed.
            pub stuck: KeyMap<Option<Stuck>>,
            /// Ended instances and evaluations, in log order.
            pub ended: Vec<Ended>,
            /// Requested deletions: type and key.
            pub deletions: Vec<(HistoryDeletionType, i64)>,
            /// Additions to the counters.
            pub counts: Counts,
            /// Deployed and deleted resources.
            pub definitions: Definitions,
        }

        /// All rows of one instance.
        #[derive(Debug, Default)]
        pub struct Document {
            $(pub $rows: Vec<$row>,)+
        }

        impl Draft {
            /// The number of changed rows.
            pub fn row_count(&self) -> usize {
                self.ended.len() + self.stuck.len() $(+ self.$rows.0.len())+
            }

            /// Moves the rows of the instances in `documents` there.
            pub fn move_rows(&mut self, documents: &mut KeyMap<Box<Document>>) {
                $(for (key, row) in std::mem::take(&mut self.$rows.0) {
                    match documents.get_mut(&row.owner()) {
                        Some(document) => document.$rows.push(row),
                        None => drop(self.$rows.0.insert(key, row)),
                    }
                })+
                for document in documents.values_mut() {
                    $(document.$rows.sort_unstable_by_key(|row| row.key);)+
                }
            }

            /// Writes the rows to the tables of running instances.
            pub fn write_rows(&self, stored: &Stored<'_>) -> rusqlite::Result<()> {
                $(self.$rows.write(stored)?;)+
                self.write_stuck(stored.connection)
            }
        }

        impl Document {
            /// Adds the stored rows of an instance. `statements` select them, one for each of the [`TABLES`].
            pub fn load(&mut self, connection: &Connection, statements: &[String], instance: i64) -> rusqlite::Result<()> {
                let mut statements = statements.iter();
                $(add_stored(&mut self.$rows, connection, statements.next().expect("one for each table"), instance)?;)+
                Ok(())
            }

            /// Appends the rows to the chunks of a block.
            pub fn append_to(&self, position: i64, chunks: &mut [Chunk]) {
                let mut chunks = chunks.iter_mut();
                $(
                    let chunk = chunks.next().expect("one for each table");
                    self.$rows.iter().for_each(|row| chunk.push(position, row.cells()));
                )+
            }
        }
    };
}
with_instance_rows!(draft);

impl Draft {
    /// An instance that is known and has not ended.
    pub fn running(&mut self, instance: i64, stored: &Stored<'_>) -> rusqlite::Result<Option<&mut Instance>> {
        Ok(self.instances.get(instance, stored)?.filter(|instance| instance.is_running()))
    }

    fn write_stuck(&self, connection: &Connection) -> rusqlite::Result<()> {
        self.stuck.iter().try_for_each(|(key, mark)| match mark {
            Some(mark) => mark.put(&mut *connection.prepare_cached(&Stuck::insertion())?),
            None => {
                connection.prepare_cached("DELETE FROM main.stuck WHERE key = ?")?.execute([key]).map(drop)
            }
        })
    }

    /// Applies the changed items. Each list is parsed once, however many of its items have changed.
    pub fn apply_items(&mut self) {
        for (key, changes) in self.items.drain() {
            let variable =
                self.variables.0.get_mut(&key).expect("the variable was loaded with its first item");
            let Ok(mut items) = serde_json::from_str::<Vec<&RawValue>>(&variable.value) else { continue };
            for (index, json) in &changes {
                if let (Some(item), Ok(json)) = (items.get_mut(*index), serde_json::from_str(json)) {
                    *item = json;
                }
            }
            variable.value = serde_json::to_string(&items).expect("parts of JSON are JSON").into();
        }
    }
}

/// An instance that has ended, or an evaluation of a decision without an instance.
#[derive(Debug)]
pub struct Ended {
    /// The position of its last record.
    pub position: i64,
    /// The time of that record.
    pub time_ms: i64,
    /// How much of it is kept.
    pub level: Level,
    /// The instance; 0 for an evaluation.
    pub instance: i64,
    /// The rows of an evaluation.
    pub decisions: Vec<DecisionInstance>,
}

/// What was deployed or deleted.
#[derive(Debug, Default)]
pub struct Definitions {
    /// Processes, with the names of their elements.
    pub processes: Vec<(Process, Vec<(Text, Text)>)>,
    /// Decisions.
    pub decisions: Vec<Decision>,
    /// Decision requirements.
    pub requirements: Vec<Requirements>,
    /// Forms.
    pub forms: Vec<Form>,
    /// RPA scripts and generic resources.
    pub resources: Vec<Resource>,
    /// Keys of the deployed items that are gone.
    pub deleted: Vec<i64>,
    /// Keys of processes that will be deleted with their last instance.
    pub draining: Vec<i64>,
}

impl Definitions {
    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        self.processes.is_empty()
            && self.decisions.is_empty()
            && self.requirements.is_empty()
            && self.forms.is_empty()
            && self.resources.is_empty()
            && self.deleted.is_empty()
            && self.draining.is_empty()
    }
}
