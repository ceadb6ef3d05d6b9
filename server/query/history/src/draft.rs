//! The changes since the last write. A stored row is loaded when a record changes it.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasherDefault, Hasher};

use rusqlite::{Connection, ErrorCode, OptionalExtension, params_from_iter};
use tidemill_record::HistoryDeletionType;

use crate::counts::Counts;
use crate::document::{Changeable, Document, Documents};
use crate::list_items::Items;
use crate::process_metrics::Activity;
use crate::projector::ParsedModel;
use crate::recent::Recent;
use crate::row::Row;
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

/// Changed rows of one table by key, and the previous values of those that were loaded from `open.db`.
#[derive(Debug, Default)]
pub struct Rows<T>(pub KeyMap<T>, KeyMap<T>);

/// The running instances as of the last write.
pub struct Stored<'c> {
    pub connection: &'c Connection,
    pub recent: &'c Recent,
    /// No stored row has a higher key, so new rows need no lookup.
    pub key_max: i64,
}

impl<T: Changeable> Rows<T> {
    /// A row of an instance, wherever it is.
    pub fn get(&mut self, key: i64, instance: i64, stored: &Stored<'_>) -> rusqlite::Result<Option<&mut T>> {
        let vacant = match self.0.entry(key) {
            Entry::Occupied(row) => return Ok(Some(row.into_mut())),
            Entry::Vacant(_) if !(1..=stored.key_max).contains(&key) => return Ok(None),
            Entry::Vacant(vacant) => vacant,
        };
        if let Some(row) = stored.recent.row::<T>(key, instance) {
            return Ok(Some(vacant.insert(row.clone())));
        }
        let sql = format!("SELECT * FROM main.{} WHERE {} = ?", T::TABLE, T::COLUMNS[0].0);
        let row = stored.connection.prepare_cached(&sql)?.query_row([key], T::take).optional()?;
        self.1.extend(row.clone().map(|row| (key, row)));
        Ok(row.map(|row| vacant.insert(row)))
    }
}

impl<T: Row> Rows<T> {
    /// Adds or replaces a row.
    pub fn put(&mut self, row: T) {
        self.0.insert(row.key(), row);
    }

    /// See [`Draft::move_rows`]. Each vector is allocated once, and its rows are moved in the order of their keys.
    fn move_to(
        &mut self,
        documents: &mut Documents,
        recent: &Recent,
        table: impl Fn(&mut Document) -> &mut Vec<T>,
    ) {
        let mut keys = Vec::from_iter(self.0.iter().map(|(key, row)| (row.owner(), *key)));
        keys.sort_unstable();
        for keys in keys.chunk_by(|one, other| one.0 == other.0) {
            match documents.entry(keys[0].0) {
                Entry::Vacant(owner) if !recent.contains(*owner.key()) => {}
                owner => {
                    *table(owner.or_default()) =
                        keys.iter().map(|(_, key)| self.0.remove(key).expect("it was listed")).collect()
                }
            }
        }
    }

    /// Updates only the changed columns of loaded rows, so that SQLite leaves the other indexes alone.
    fn write(&self, stored: &Stored<'_>) -> rusqlite::Result<()> {
        let (mut added, mut updated) = (Vec::new(), BTreeMap::<u64, Vec<&T>>::new());
        for (key, row) in &self.0 {
            let Some(previous) = self.1.get(key) else {
                added.push(row);
                continue;
            };
            let changed = row.cells().zip(previous.cells()).enumerate().filter(|(_, (new, old))| new != old);
            updated.entry(changed.map(|(column, _)| 1 << column).sum()).or_default().push(row);
        }
        for (mask, mut rows) in updated.into_iter().filter(|(mask, _)| *mask != 0) {
            let columns: Vec<usize> =
                (1..T::COLUMNS.len()).filter(|column| mask >> column & 1 == 1).collect();
            let assignments: Vec<String> =
                columns.iter().map(|column| format!("{} = ?", T::COLUMNS[*column].0)).collect();
            let sql = format!("UPDATE main.{} SET {} WHERE key = ?", T::TABLE, assignments.join(", "));
            let mut statement = stored.connection.prepare_cached(&sql)?;
            rows.sort_unstable_by_key(|row| row.key());
            for row in rows {
                statement
                    .execute(params_from_iter(columns.iter().chain(&[0]).map(|column| row.cell(*column))))?;
            }
        }
        insert_rows(added, stored.connection, stored.key_max)
    }
}

/// Inserts or replaces rows. Those with a key above `key_max` are expected to be new.
pub fn insert_rows<T: Row>(mut rows: Vec<&T>, connection: &Connection, key_max: i64) -> rusqlite::Result<()> {
    if rows.is_empty() {
        return Ok(());
    }
    let mut replacing = connection.prepare_cached(&T::insertion())?;
    // A statement that replaces needs a statement journal, which costs more than the row.
    let mut adding = connection.prepare_cached(&T::insertion().replacen(" OR REPLACE", "", 1))?;
    rows.sort_unstable_by_key(|row| row.key());
    for row in rows {
        match row.put(if row.key() <= key_max { &mut replacing } else { &mut adding }) {
            Err(error) if error.sqlite_error_code() == Some(ErrorCode::ConstraintViolation) => {
                row.put(&mut replacing)?
            }
            result => result?,
        }
    }
    Ok(())
}

macro_rules! draft {
    ($($rows:ident: $row:ident),+) => {
        /// All changes.
        #[derive(Debug, Default)]
        pub struct Draft {
            $(pub $rows: Rows<$row>,)+
            /// Changed items of list variables, by the variable's key.
            pub items: KeyMap<Items>,
            /// The keys of the variables that have a new value, which replaces their stored items.
            pub replaced: Vec<i64>,
            /// The marks of stuck instances; `None` for one that is removed.
            pub stuck: KeyMap<Option<Stuck>>,
            /// Ended instances and evaluations, in log order.
            pub ended: Vec<Ended>,
            /// Requested deletions: type and key.
            pub deletions: Vec<(HistoryDeletionType, i64)>,
            /// Additions to the counters.
            pub counts: Counts,
            /// Additions to the metrics, by definition.
            pub activity: KeyMap<Activity>,
            /// Deployed and deleted resources.
            pub definitions: Definitions,
        }

        impl Draft {
            /// The number of changed rows.
            pub fn row_count(&self) -> usize {
                self.ended.len() + self.stuck.len() $(+ self.$rows.0.len())+
            }

            /// Moves rows to the document of their instance, if it is in `documents` or `recent`. The documents must be empty.
            pub fn move_rows(&mut self, documents: &mut Documents, recent: &Recent) {
                $(self.$rows.move_to(documents, recent, |document| &mut document.$rows);)+
            }

            /// An empty draft with space for as many rows.
            pub fn successor(&self) -> Self {
                let mut next = Self::default();
                $(next.$rows.0.reserve(self.$rows.0.len());)+
                next
            }

            /// Writes the rows to the tables of running instances.
            pub fn write_rows(&self, stored: &Stored<'_>) -> rusqlite::Result<()> {
                $(self.$rows.write(stored)?;)+
                self.write_stuck(stored.connection)
            }
        }
    };
}
with_instance_rows!(draft);

impl Draft {
    /// An instance that is known and has not ended.
    pub fn running(&mut self, instance: i64, stored: &Stored<'_>) -> rusqlite::Result<Option<&mut Instance>> {
        Ok(self.instances.get(instance, instance, stored)?.filter(|instance| instance.is_running()))
    }

    fn write_stuck(&self, connection: &Connection) -> rusqlite::Result<()> {
        self.stuck.iter().try_for_each(|(key, mark)| match mark {
            Some(mark) => mark.put(&mut *connection.prepare_cached(&Stuck::insertion())?),
            None => {
                connection.prepare_cached("DELETE FROM main.stuck WHERE key = ?")?.execute([key]).map(drop)
            }
        })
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
    /// Processes.
    pub processes: Vec<(Process, ParsedModel)>,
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
