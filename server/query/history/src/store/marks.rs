//! The state of a store besides its rows. It is in the table `mark` of `open.db`, as of each checkpoint.

use rusqlite::{Connection, params};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidemill_sinks::SinkPosition;

use crate::archive::Summary;
use crate::database::corruption;
use crate::holes::Holes;

/// The version of the files.
pub const VERSION: i64 = 6;

/// The value of [`Marks::archive_from`] while the position is not known.
pub const UNKNOWN: i64 = i64::MAX;

/// The name of a hole's row is this prefix and its first position. The number is its last position.
const HOLE_PREFIX: &str = "hole ";

/// Each field is a row; `None` is a missing one. Times are epoch milliseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Marks {
    /// See [`VERSION`]; 0 for a new file.
    #[serde(rename = "form")]
    pub version: i64,
    index: i64,
    next_position: i64,
    chain: Option<i64>,
    /// The highest key that a stored row can have.
    pub key_max: i64,
    /// The time of the last record.
    pub last_ms: i64,
    /// The fields of the sampling budget.
    pub budget_left: Option<i64>,
    pub budget_pace: i64,
    pub budget_as_of: i64,
    /// The last position of the last gap in the log; 0 without one.
    pub gap_end: i64,
    /// The time of the first record after that gap; 0 until it has come.
    pub known_since: Option<i64>,
    /// While running instances are missing because of a gap: the highest key before it.
    pub unsure_key: Option<i64>,
    /// Instances that ended before this time may have been left out by sampling, or lost with a file.
    pub sampled_until: i64,
    /// Retention has removed instances that ended before this time.
    pub expired_until: i64,
    /// Retention has removed the instances that ended before this position.
    pub expired_position: i64,
    /// The number of the oldest segment that should exist.
    pub first_segment: i64,
    /// The archive already has what ended before this position, although the log is read again. If this is [`UNKNOWN`],
    /// the archive is truncated at the next record.
    pub archive_from: i64,
    /// The time at which the engine's clock is pinned.
    pub clock_pinned: Option<i64>,
    /// How far the engine's clock is ahead of the machine's.
    pub clock_offset: Option<i64>,
    /// How long the broker has been running since the last record.
    pub idle_ms: i64,
    /// The value of `sampled_until` before segments were lost. It applies again if the log restores them.
    pub sampled_before_loss: Option<i64>,
    /// The missing position ranges up to `gap_end`; empty if they are unknown, as after a gap in release 0.4.
    #[serde(skip)]
    pub holes: Holes,
    /// The index in the log after which reading has resumed after the last gap.
    pub resumed_index: Option<i64>,
    /// While the log is read from its start: the index that it had reached then. Searches ignore the history until it is
    /// there, because it may have instances that a later record deletes.
    pub rebuild_end: Option<i64>,
    /// The [fingerprint](crate::Policy::fingerprint) of the policy with which all records were stored; `None` after a change.
    pub only_policy: Option<i64>,
    /// The position of the last record that has ended a controlled clock.
    pub controlled_until: Option<i64>,
    /// The `user_version` that `definitions.db` must have at least.
    pub definitions_version: i64,
    /// When the last gap or corruption was found that no operator has asked for.
    pub lost_at: Option<i64>,
    /// When the history last turned out to be ahead of the log, or to have followed another one.
    pub diverged_at: Option<i64>,
    /// The values of `next_position` and `last_ms` at that time.
    pub diverged_position: Option<i64>,
    pub diverged_last_ms: Option<i64>,
    /// The position of a later record that has taken the place of one which the history had read before that.
    pub rewritten_position: Option<i64>,
}

impl Marks {
    /// Creates the table, unless it exists.
    pub fn create(connection: &Connection) -> rusqlite::Result<()> {
        connection.execute_batch(
            "CREATE TABLE IF NOT EXISTS main.mark (name TEXT PRIMARY KEY, number INTEGER NOT NULL) STRICT",
        )
    }

    /// Reads the marks of a database.
    pub fn read(connection: &Connection) -> rusqlite::Result<Self> {
        let mut statement = connection.prepare("SELECT name, number FROM main.mark")?;
        let rows = statement.query_map([], |row| Ok((row.get(0)?, row.get::<_, i64>(1)?.into())))?;
        let rows = rows.collect::<rusqlite::Result<Map<_, _>>>()?;
        let hole =
            |(name, last): (&String, &Value)| name.strip_prefix(HOLE_PREFIX)?.parse().ok().zip(last.as_i64());
        let holes =
            rows.iter().filter_map(hole).fold(Holes::default(), |all, (first, last)| all.with(first, last));
        Ok(Self { holes, ..serde_json::from_value(Value::Object(rows)).map_err(corruption)? })
    }

    /// Replaces the marks of a database. It must be called in a transaction.
    pub fn write(&self, connection: &Connection) -> rusqlite::Result<()> {
        let Ok(Value::Object(marks)) = serde_json::to_value(self) else {
            unreachable!("marks are plain data")
        };
        connection.prepare_cached("DELETE FROM main.mark")?.execute([])?;
        let mut statement = connection.prepare_cached("INSERT INTO main.mark VALUES (?, ?)")?;
        for (name, number) in marks.iter().filter_map(|(name, value)| Some((name, value.as_i64()?))) {
            statement.execute(params![name, number])?;
        }
        for (first, last) in self.holes.ranges() {
            statement.execute(params![format!("{HOLE_PREFIX}{first}"), last])?;
        }
        Ok(())
    }

    /// The position in the log up to which the rows are complete.
    pub fn place(&self) -> SinkPosition {
        SinkPosition {
            index: self.index as u64,
            next_position: self.next_position.max(1),
            chain: self.chain.map(|it| it as u64),
        }
    }

    /// See [`Self::place`].
    pub fn set_place(&mut self, place: SinkPosition) {
        (self.index, self.next_position, self.chain) =
            (place.index as i64, place.next_position, place.chain.map(|it| it as i64));
    }

    /// Notes that the instances which ended in a range of positions are missing. Call it before `gap_end` changes.
    pub fn add_hole(&mut self, first: i64, last: i64) {
        if self.gap_end == 0 || !self.holes.ranges().is_empty() {
            self.holes =
                std::mem::take(&mut self.holes).with(first, last).limited(self.expired_position.min(last));
        }
    }

    /// Notes a record that is newer than all that the history had before it diverged, although it had passed its position.
    pub fn check_rewrite(&mut self, position: i64, time_ms: i64) {
        if Some(position) < self.diverged_position && Some(time_ms) > self.diverged_last_ms {
            self.rewritten_position.get_or_insert(position);
        }
    }

    /// Whether a test has pinned or moved the engine's clock.
    pub fn is_clock_controlled(&self) -> bool {
        self.clock_pinned.is_some() || self.clock_offset.is_some()
    }

    /// Notes that retention has removed the oldest segment, whose instances had ended by `last_ms`.
    pub fn expire(&mut self, segment: &Summary, last_ms: Option<i64>) {
        self.expired_until = self.expired_until.max(last_ms.map_or(0, |ms| ms + 1));
        self.expired_position = self.expired_position.max(segment.last_position().map_or(0, |last| last + 1));
        self.first_segment = segment.number + 1;
    }

    /// Instances that started at this time or later are complete; 0 if all are.
    pub fn complete_since_ms(&self) -> i64 {
        self.recorded_since_ms().max(self.expired_until)
    }

    /// Like [`Self::complete_since_ms`], without the effect of retention.
    pub fn recorded_since_ms(&self) -> i64 {
        self.known_since.unwrap_or(0).max(self.sampled_until)
    }
}
