//! What is counted of every element, whatever else is kept: by the hour what has happened, and how many run now.

use std::collections::HashMap;
use std::hash::BuildHasherDefault;

use rusqlite::{Connection, params};

use crate::draft::KeyHasher;
use crate::row::Text;
use crate::tables::{BODY, Element, state};

pub use tidemill_search::HOUR_MS;
/// Stands for the instances of a definition where the id of an element is expected.
const INSTANCES: &str = "";

/// What happened to an element within an hour.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Instances that began.
    pub activated: i64,
    /// Instances that completed.
    pub completed: i64,
    /// Instances that were terminated.
    pub terminated: i64,
    /// Incidents.
    pub incidents: i64,
    /// Time that completed ones took, ms.
    pub total_ms: i64,
    /// By how many those that run have grown or shrunk.
    pub running: i64,
    /// The same of those among them that have an incident.
    pub stopped: i64,
}

impl Count {
    /// Counts an end. `started_ms` is 0 if the start is unknown.
    pub fn end(&mut self, ended_as: i64, started_ms: i64, ended_ms: i64) {
        if ended_as == state::COMPLETED {
            self.completed += 1;
            self.total_ms += if started_ms > 0 { (ended_ms - started_ms).max(0) } else { 0 };
        } else {
            self.terminated += 1;
        }
    }

    /// One more runs.
    pub fn join(&mut self, is_stopped: bool) {
        self.running += 1;
        self.stopped += i64::from(is_stopped);
    }

    /// One runs no more, or not here.
    pub fn leave(&mut self, is_stopped: bool) {
        self.running -= 1;
        self.stopped -= i64::from(is_stopped);
    }
}

/// Counts of one hour that wait.
#[derive(Debug)]
struct Waiting {
    definition: i64,
    element_id: Text,
    hour: i64,
    count: Count,
}

/// Counts that wait to be added to those stored.
#[derive(Debug, Default)]
pub struct Counts {
    waiting: Vec<Waiting>,
    /// Where the latest hour of an element stands, by its definition.
    places: HashMap<i64, hashbrown::HashMap<Text, usize>, BuildHasherDefault<KeyHasher>>,
}

impl Counts {
    /// The count of an element of a definition at a time.
    pub fn of(&mut self, definition: i64, element_id: &str, time_ms: i64) -> &mut Count {
        let hour = time_ms.div_euclid(HOUR_MS);
        let places = self.places.entry(definition).or_default();
        let known = places.get(element_id).copied().filter(|at| self.waiting[*at].hour == hour);
        let at = known.unwrap_or_else(|| {
            let element_id = Text::from(element_id);
            places.insert(element_id.clone(), self.waiting.len());
            self.waiting.push(Waiting { definition, element_id, hour, count: Count::default() });
            self.waiting.len() - 1
        });
        &mut self.waiting[at].count
    }

    /// Adds an element to the running ones (1), or removes it (-1).
    pub fn add_running(&mut self, element: &Element, change: i64, time_ms: i64) {
        if element.state == state::ACTIVE && (!element.is_body() || element.incidents > 0) {
            let count = self.of(element.definition, &element.element_id, time_ms);
            count.running += change;
            count.stopped += if element.incidents > 0 { change } else { 0 };
        }
    }

    /// That of the instances of a definition, of which only those that run are counted here.
    pub fn of_instances(&mut self, definition: i64) -> &mut Count {
        self.of(definition, INSTANCES, 0)
    }

    pub fn create(connection: &Connection) -> rusqlite::Result<()> {
        connection.execute_batch(
            "CREATE TABLE IF NOT EXISTS main.count (definition INTEGER NOT NULL, element_id TEXT NOT NULL,
               hour INTEGER NOT NULL, activated INTEGER NOT NULL, completed INTEGER NOT NULL,
               terminated INTEGER NOT NULL, incidents INTEGER NOT NULL, total_ms INTEGER NOT NULL,
               PRIMARY KEY (definition, element_id, hour)) STRICT, WITHOUT ROWID;
             CREATE TABLE IF NOT EXISTS main.now (definition INTEGER NOT NULL, element_id TEXT NOT NULL,
               running INTEGER NOT NULL, stopped INTEGER NOT NULL, PRIMARY KEY (definition, element_id))
               STRICT, WITHOUT ROWID",
        )
    }

    /// Adds what waits to what is stored.
    pub fn write(&self, connection: &Connection) -> rusqlite::Result<()> {
        let mut statement = connection.prepare_cached(
            "INSERT INTO main.count VALUES (?, ?, ?, ?, ?, ?, ?, ?) ON CONFLICT DO UPDATE SET
               activated = activated + excluded.activated, completed = completed + excluded.completed,
               terminated = terminated + excluded.terminated, incidents = incidents + excluded.incidents,
               total_ms = total_ms + excluded.total_ms",
        )?;
        let mut now = connection.prepare_cached(
            "INSERT INTO main.now VALUES (?, ?, ?, ?) ON CONFLICT DO UPDATE SET
               running = running + excluded.running, stopped = stopped + excluded.stopped",
        )?;
        let mut has_changed = false;
        for Waiting { definition, element_id, hour, count } in &self.waiting {
            let element_id = element_id.as_str();
            if (count.running, count.stopped) != (0, 0) {
                now.execute(params![definition, element_id, count.running, count.stopped])?;
                has_changed = true;
            }
            if element_id == INSTANCES {
                continue;
            }
            statement.execute(params![
                definition,
                element_id,
                hour,
                count.activated,
                count.completed,
                count.terminated,
                count.incidents,
                count.total_ms
            ])?;
        }
        if has_changed {
            connection
                .prepare_cached("DELETE FROM main.now WHERE running = 0 AND stopped = 0")?
                .execute([])?;
        }
        Ok(())
    }

    /// Recomputes the open incidents and the counters of running instances from the rows, after a gap in the log.
    pub fn recount_running(connection: &Connection) -> rusqlite::Result<()> {
        connection.execute_batch(&format!(
            "
             CREATE TEMP TABLE affected AS WITH RECURSIVE chain (instance, element) AS (
               SELECT instance, element FROM main.incident WHERE state = 0 UNION ALL
               SELECT parent, parent_element FROM chain JOIN main.instance i ON i.key = chain.instance WHERE parent > 0
             ) SELECT * FROM chain;
             UPDATE main.instance SET incidents = 0 WHERE incidents > 0;
             UPDATE main.element SET incidents = 0 WHERE incidents > 0;
             UPDATE main.instance SET incidents = a.total FROM (SELECT instance, count(*) total FROM affected GROUP BY 1) a
               WHERE key = a.instance AND state IN (0, 3);
             UPDATE main.element SET incidents = a.total FROM (SELECT element, count(*) total FROM affected GROUP BY 1) a
               WHERE key = a.element AND state = 0;
             DROP TABLE affected; DELETE FROM main.now;
             INSERT INTO main.now SELECT definition, element_id, count(*), sum(incidents > 0) FROM main.element
               WHERE state = 0 AND (element_type <> {BODY} OR incidents > 0) GROUP BY definition, element_id;
             INSERT INTO main.now SELECT definition, '', count(*), sum(incidents > 0) FROM main.instance
               WHERE state IN (0, 3) GROUP BY definition"
        ))
    }

    /// Forgets what was counted from the hour of this time on: the log is read again.
    pub fn forget_from(connection: &Connection, time_ms: i64) -> rusqlite::Result<()> {
        connection.execute("DELETE FROM main.count WHERE hour >= ?", [time_ms.div_euclid(HOUR_MS)]).map(drop)
    }

    /// Adds up what is older than `before_ms`, so that sums stay exact and the table stays small.
    pub fn fold(connection: &Connection, before_ms: i64) -> rusqlite::Result<()> {
        let hour = before_ms.div_euclid(HOUR_MS);
        let is_due: bool = connection.query_row(
            "SELECT EXISTS (SELECT 1 FROM main.count WHERE hour > 0 AND hour < ?)",
            [hour],
            |row| row.get(0),
        )?;
        if is_due {
            connection.execute(
                "INSERT INTO main.count SELECT definition, element_id, 0, sum(activated), sum(completed),
                   sum(terminated), sum(incidents), sum(total_ms) FROM main.count WHERE hour > 0 AND hour < ?
                 GROUP BY definition, element_id ON CONFLICT DO UPDATE SET
                   activated = activated + excluded.activated, completed = completed + excluded.completed,
                   terminated = terminated + excluded.terminated, incidents = incidents + excluded.incidents,
                   total_ms = total_ms + excluded.total_ms",
                [hour],
            )?;
            connection.execute("DELETE FROM main.count WHERE hour > 0 AND hour < ?", [hour])?;
        }
        Ok(())
    }
}
