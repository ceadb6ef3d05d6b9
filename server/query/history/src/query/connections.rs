//! A pool of connections for searches. Opening a file and reading its schema costs more than most queries.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{LazyLock, Mutex, MutexGuard};

use rusqlite::Connection;
use tidemill_core::background::locked;
use tidemill_core::descriptors;
use tidemill_search::Visibility;

use super::functions::Session;
use super::visibility;
use crate::database;
use crate::limits::SEARCH_CONNECTIONS_KEPT_MAX;
use crate::row::{Row, default_of, existing_columns};
use crate::tables::{Stuck, TABLES, Table};

/// Prepared statements that a connection keeps.
const STATEMENTS_KEPT: usize = 32;

/// The connections of all partitions, idle or in use.
static OPEN_COUNT: AtomicUsize = AtomicUsize::new(0);
/// Beyond this number, no pool grows. With four file descriptors each, they take a sixteenth of the limit of the process.
static OPEN_COUNT_MAX: LazyLock<u64> = LazyLock::new(|| descriptors::raise_limit() / 64);

/// The databases that a connection opens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    /// The file; `None` for empty tables of instances in memory.
    pub path: Option<PathBuf>,
    /// The file that is attached as `d`.
    pub definitions: Option<PathBuf>,
    /// The result of the SQL function `tenant()`.
    pub tenant: String,
    /// The caller's limits.
    pub visibility: Option<Visibility>,
}

/// A connection that is in use.
#[derive(Debug)]
pub struct Lent {
    pub connection: Connection,
    pub session: Session,
    target: Target,
    generation: u64,
}

impl Drop for Lent {
    fn drop(&mut self) {
        OPEN_COUNT.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The idle connections of a partition.
#[derive(Debug, Default)]
pub struct Connections {
    kept: Mutex<Vec<Lent>>,
    /// Grows when a file is removed.
    generation: AtomicU64,
}

fn connect(target: &Target, session: &Session) -> rusqlite::Result<Connection> {
    let connection = target.path.as_deref().map_or_else(in_memory, database::open_existing)?;
    connection.set_prepared_statement_cache_capacity(STATEMENTS_KEPT);
    if let Some(definitions) = &target.definitions {
        connection.execute("ATTACH ? AS d", [definitions.to_string_lossy()])?;
    }
    // Only the file of running instances has this table, but the same statements run on ended ones.
    if existing_columns(&connection, Stuck::TABLE)?.is_empty() {
        let columns = Stuck::COLUMNS.iter().map(|(name, kind)| format!("{} AS {name}", default_of(kind)));
        let columns = columns.collect::<Vec<_>>().join(", ");
        connection
            .execute_batch(&format!("CREATE TEMP VIEW {} AS SELECT {columns} WHERE 0", Stuck::TABLE))?;
    }
    if let Some(visibility) = &target.visibility {
        connection.execute_batch(&visibility::views(visibility))?;
    }
    session.register(&connection, target.tenant.clone())?;
    connection.pragma_update(None, "query_only", target.path.is_some())?;
    Ok(connection)
}

/// Rows are inserted for a single query, so only the index of their instances pays off.
fn in_memory() -> rusqlite::Result<Connection> {
    let connection = database::connect(":memory:")?;
    for Table { name, columns, owner } in TABLES {
        let others: String = columns[1..].iter().map(|(column, kind)| format!(", {column} {kind}")).collect();
        connection.execute_batch(&format!("CREATE TABLE {name} (key INTEGER PRIMARY KEY{others})"))?;
        if *owner != "key" {
            connection.execute_batch(&format!("CREATE INDEX {name}_by_0 ON {name} ({owner})"))?;
        }
    }
    Ok(connection)
}

impl Connections {
    fn lock(&self) -> MutexGuard<'_, Vec<Lent>> {
        locked(&self.kept)
    }

    /// An idle or a new connection.
    pub fn take(&self, target: Target) -> rusqlite::Result<Lent> {
        let mut kept = self.lock();
        if let Some(at) = kept.iter().rposition(|it| it.target == target) {
            return Ok(kept.remove(at));
        }
        let generation = self.generation.load(Ordering::Acquire);
        drop(kept);
        let session = Session::default();
        let connection = connect(&target, &session)?;
        OPEN_COUNT.fetch_add(1, Ordering::Relaxed);
        Ok(Lent { connection, session, target, generation })
    }

    /// Keeps a connection for the next search, without its cached pages.
    pub fn give_back(&self, lent: Lent) {
        lent.session.reset(None, 0);
        let is_ready = lent.connection.execute_batch("ROLLBACK; PRAGMA shrink_memory").is_ok();
        let mut kept = self.lock();
        let is_current = lent.generation == self.generation.load(Ordering::Acquire);
        if is_ready && is_current {
            kept.push(lent);
            if kept.len() > SEARCH_CONNECTIONS_KEPT_MAX
                || OPEN_COUNT.load(Ordering::Relaxed) as u64 > *OPEN_COUNT_MAX
            {
                kept.remove(0);
            }
        }
    }

    /// Closes all connections, because they would keep the space of a removed file. Those in use close when they return.
    pub fn close(&self) {
        let mut kept = self.lock();
        self.generation.fetch_add(1, Ordering::AcqRel);
        kept.clear();
    }
}
