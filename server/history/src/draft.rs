//! Rows that wait to be written, and how those that were written come back when a record changes them.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

use rusqlite::{Connection, OptionalExtension};

use crate::counts::Counts;
use crate::row::{Row, Text};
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

/// Rows of one table by key.
#[derive(Debug)]
pub struct Rows<T>(pub HashMap<i64, T, BuildHasherDefault<KeyHasher>>);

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

    /// Adds a row, or takes it for the one of the same key.
    pub fn put(&mut self, row: T) {
        self.0.insert(row.key(), row);
    }
}

macro_rules! draft {
    ($($rows:ident: $row:ident),+) => {
        /// All that waits.
        #[derive(Debug, Default)]
        #[allow(missing_docs, reason = "the names are those of the tables")]
        pub struct Draft {
            $(pub $rows: Rows<$row>,)+
            /// What is added to the counts.
            pub counts: Counts,
            /// Definitions that were deployed.
            pub definitions: Definitions,
        }

        impl Draft {
            /// How many rows wait.
            pub fn row_count(&self) -> usize {
                0 $(+ self.$rows.0.len())+
            }
        }
    };
}
with_instance_rows!(draft);

impl Draft {
    /// Whether an instance is known and has not ended.
    pub fn runs(&mut self, instance: i64, stored: &Stored<'_>) -> rusqlite::Result<bool> {
        Ok(self.instances.get(instance, stored)?.is_some_and(|instance| instance.state == state::ACTIVE))
    }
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
    /// Keys of processes, decisions, requirements and forms that are gone.
    pub deleted: Vec<i64>,
}

impl Definitions {
    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        self.processes.is_empty()
            && self.decisions.is_empty()
            && self.requirements.is_empty()
            && self.forms.is_empty()
            && self.deleted.is_empty()
    }
}
