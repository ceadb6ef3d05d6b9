//! The transactions of one partition's leader.
//!
//! Each transaction that changes rows first locks the partition's row in `positions`, and fails unless the row still has
//! the term and the position that this connection knows. That fences a former leader, and also a connection whose commit
//! was lost in a failover of the database.

use std::fmt::Write;

use tidemill_core::ids::PartitionId;
use tidemill_history::external::{Bounds, DAY_MS, TABLES};
use tidemill_sinks::{Failure, SinkPosition};
use tokio_postgres::Row;

use super::connection::{Connection, Error};
use super::loader::DayBounds;
use super::schema::{self, LOCK, SCHEMA, date};
use super::server::Server;

/// The number of instances or decisions that one transaction erases.
const ERASURE_COUNT: usize = 1_000;

/// A partition's row in the table `positions`.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    pub stream_id: i64,
    pub term: u64,
    /// All instances that finished before this position have been exported. `None` if an operator has requested a resync.
    pub next_position: Option<i64>,
    /// The erasures in the log have been executed up to this place.
    pub place: SinkPosition,
    /// Instances that started at this time or later are complete; 0 if all are.
    pub complete_since_ms: i64,
}

impl Position {
    /// The query for the rows of partitions.
    pub fn query(partitions: &[PartitionId]) -> String {
        format!(
            "SELECT stream_id, term, next_position, log_index, log_position, log_checksum, complete_since_ms, partition_id
             FROM positions WHERE partition_id = ANY({})",
            array(partitions.iter().copied().map(i64::from))
        )
    }

    /// Reads a result of [`Self::query`].
    pub fn read(row: &Row) -> Result<Self, Error> {
        let place = SinkPosition {
            index: row.try_get::<_, i64>(3)? as u64,
            next_position: row.try_get(4)?,
            chain: row.try_get::<_, Option<i64>>(5)?.map(|checksum| checksum as u64),
        };
        let (stream_id, term) = (row.try_get(0)?, row.try_get::<_, i64>(1)? as u64);
        Ok(Self {
            stream_id,
            term,
            next_position: row.try_get(2)?,
            place,
            complete_since_ms: row.try_get(6)?,
        })
    }

    fn upsert(&self, partition: PartitionId) -> String {
        let Self {
            stream_id,
            term,
            place: SinkPosition { index, next_position: log_position, chain },
            complete_since_ms,
            ..
        } = self;
        let (next, checksum) =
            (nullable(self.next_position), nullable(chain.map(|checksum| checksum as i64)));
        let columns = "stream_id, term, next_position, log_index, log_position, log_checksum, complete_since_ms, updated_at";
        let values = format!(
            "{stream_id}, {term}, {next}, {index}, {log_position}, {checksum}, {complete_since_ms}, now()"
        );
        format!(
            "INSERT INTO positions (partition_id, {columns}) VALUES ({partition}, {values})
             ON CONFLICT (partition_id) DO UPDATE SET ({columns}) = ({values});"
        )
    }
}

fn nullable(number: Option<i64>) -> String {
    number.map_or_else(|| "NULL".to_owned(), |number| number.to_string())
}

/// An SQL array of integers.
pub fn array(numbers: impl IntoIterator<Item = i64>) -> String {
    let numbers: Vec<String> = numbers.into_iter().map(|number| number.to_string()).collect();
    format!("'{{{}}}'::bigint[]", numbers.join(","))
}

/// An SQL array of days.
pub fn date_array(days: impl IntoIterator<Item = i64>) -> String {
    format!("'{{{}}}'::date[]", days.into_iter().map(date).collect::<Vec<_>>().join(","))
}

/// The SQL expression for the column `day` as days since 1970.
pub const DAY_NUMBER: &str = "(day - date '1970-01-01')::bigint";

/// Reads the column `bounds` of the table `days`.
pub fn read_bounds(row: &Row, column: usize) -> Result<Vec<Bounds>, Error> {
    let stored: Vec<&[u8]> = row.try_get(column)?;
    let bounds: Option<Vec<Bounds>> = stored.into_iter().map(|bytes| Bounds::decode(bytes).ok()).collect();
    Ok(bounds
        .filter(|it| it.len() == TABLES.len())
        .ok_or_else(|| Failure::from("the table days is corrupt"))?)
}

/// A connection that writes one partition.
pub struct Store {
    pub connection: Connection,
    schema: String,
    partition: PartitionId,
    /// The position as of the last commit.
    pub position: Position,
    /// The stored bounds of the days that were last written. Their tables exist.
    days: DayBounds,
}

impl Store {
    /// Connects and creates the tables. `claim` gets the stored position, and returns the one that replaces it.
    pub fn open(
        server: &Server,
        partition: PartitionId,
        claim: impl FnOnce(Option<Position>) -> Result<Position, Failure>,
    ) -> Result<Self, Error> {
        let connection = server.connect()?;
        connection.begin()?;
        // The lock that this takes also serializes two leaders that both find no row.
        schema::install(&connection, server.schema())?;
        let rows = connection.query(&format!("{} FOR UPDATE", Position::query(&[partition])))?;
        let position = claim(rows.first().map(Position::read).transpose()?)?;
        connection.commit(&position.upsert(partition))?;
        Ok(Self {
            connection,
            schema: server.schema().to_owned(),
            partition,
            position,
            days: DayBounds::new(),
        })
    }

    /// Creates the tables of the days that the next transaction writes. Returns whether a day is new to this connection.
    pub fn prepare_days(&mut self, days: &[i64]) -> Result<bool, Error> {
        if days.iter().all(|day| self.days.contains_key(day)) {
            return Ok(false);
        }
        self.days.retain(|day, _| days.contains(day));
        for day in days {
            if !self.days.contains_key(day) {
                schema::create_day(&self.connection, &self.schema, *day)?;
                let sql = format!(
                    "SELECT bounds FROM days WHERE partition_id = {} AND day = '{}'",
                    self.partition,
                    date(*day)
                );
                let stored =
                    self.connection.query(&sql)?.first().map(|row| read_bounds(row, 0)).transpose()?;
                self.days.insert(*day, stored.unwrap_or_else(|| vec![Bounds::default(); TABLES.len()]));
            }
        }
        Ok(true)
    }

    /// Starts a fenced transaction.
    pub fn begin(&self) -> Result<(), Error> {
        self.connection.begin()?;
        let rows = self.connection.query(&format!("{} FOR UPDATE", Position::query(&[self.partition])))?;
        let identity = |it: &Position| (it.stream_id, it.term, it.next_position, it.place);
        if rows.first().map(Position::read).transpose()?.as_ref().map(identity)
            != Some(identity(&self.position))
        {
            return Err(Failure::from(
                "another leader or an operator has changed the position in the database",
            )
            .into());
        }
        Ok(())
    }

    /// Commits the transaction with a new position. `added` has the bounds of its rows, whose days must be prepared.
    pub fn commit(&mut self, position: Position, mut added: DayBounds) -> Result<(), Error> {
        let mut sql = position.upsert(self.partition);
        for (day, bounds) in &mut added {
            bounds.iter_mut().zip(&self.days[day]).for_each(|(new, stored)| new.include(stored));
            let hex = |bounds: &Bounds| {
                bounds.encode().iter().map(|byte| format!("{byte:02x}")).collect::<String>()
            };
            let items: Vec<String> =
                bounds.iter().map(|it| format!("decode('{}', 'hex')", hex(it))).collect();
            write!(
                sql,
                "INSERT INTO days VALUES ({}, '{}', ARRAY[{}])
                 ON CONFLICT (partition_id, day) DO UPDATE SET bounds = excluded.bounds;",
                self.partition,
                date(*day),
                items.join(", ")
            )
            .expect("a string has no limit");
        }
        self.connection.commit(&sql)?;
        self.position = position;
        self.days.extend(added);
        Ok(())
    }

    /// Deletes the partition's instances that meet a condition, with all their rows.
    pub fn erase_instances(&self, condition: &str) -> Result<(), Error> {
        self.erase("process_instances", condition, |keys, days| {
            let delete = |table: &schema::Table| {
                format!(
                    "DELETE FROM {} WHERE {} = ANY({keys}) AND day = ANY({days});",
                    table.name, table.owner
                )
            };
            SCHEMA.iter().map(delete).collect()
        })
    }

    /// Deletes the partition's decision instances that meet a condition.
    pub fn erase_decisions(&self, condition: &str) -> Result<(), Error> {
        self.erase("decision_instances", condition, |keys, days| {
            format!("DELETE FROM decision_instances WHERE key = ANY({keys}) AND day = ANY({days});")
        })
    }

    /// Works in small transactions, so that an erasure of any size makes progress.
    fn erase(
        &self,
        table: &str,
        condition: &str,
        delete: impl Fn(&str, &str) -> String,
    ) -> Result<(), Error> {
        let select = format!(
            "SELECT key, {DAY_NUMBER} FROM {table} WHERE partition_id = {} AND ({condition}) LIMIT {ERASURE_COUNT}",
            self.partition
        );
        loop {
            let rows = self.connection.query(&select)?;
            let column =
                |index: usize| rows.iter().map(|row| row.try_get(index)).collect::<Result<Vec<i64>, _>>();
            if rows.is_empty() {
                return Ok(());
            }
            let days: std::collections::BTreeSet<i64> = column(1)?.into_iter().collect();
            self.begin()?;
            self.connection.commit(&delete(&array(column(0)?), &date_array(days)))?;
        }
    }

    /// The keys among `keys` that a table already has.
    pub fn existing(&self, table: usize, keys: &[i64]) -> Result<Vec<i64>, Error> {
        let sql = format!(
            "SELECT key FROM {} WHERE key = ANY({})",
            SCHEMA[table].name,
            array(keys.iter().copied())
        );
        self.connection.query(&sql)?.iter().map(|row| Ok(row.try_get(0)?)).collect()
    }

    /// Drops the tables of all days before `first_day`, for all partitions. It gives up soon if a query is using them.
    pub fn drop_days(&mut self, first_day: i64) -> Result<(), Error> {
        let sql =
            format!("SELECT DISTINCT {DAY_NUMBER} FROM days WHERE day < '{}' ORDER BY 1", date(first_day));
        for row in self.connection.query(&sql)? {
            let day: i64 = row.try_get(0)?;
            let tables: Vec<String> = SCHEMA.iter().map(|table| table.of_day(day)).collect();
            self.days.remove(&day);
            // The timeout is below PostgreSQL's default deadlock_timeout, so a conflict never aborts a writer.
            self.connection.begin()?;
            self.connection.commit(&format!(
                "SET LOCAL lock_timeout = 200; {LOCK}; DROP TABLE IF EXISTS {}; DELETE FROM days WHERE day = '{}';
                 UPDATE schema_info SET retained_since_ms = greatest(retained_since_ms, {});",
                tables.join(", "),
                date(day),
                (day + 1) * DAY_MS
            ))?;
        }
        Ok(())
    }
}
