//! A pool of connections for searches. Opening a file and reading its schema costs more than most queries.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

use rusqlite::Connection;
use tidemill_core::background::locked;
use tidemill_pages::Mount;
use tidemill_search::Visibility;

use super::functions::Session;
use super::visibility;
use crate::database;
use crate::gate::Databases;
use crate::limits::SEARCH_CONNECTIONS_KEPT_MAX;
use crate::row::{Row, default_of, existing_columns};
use crate::tables::{Stuck, TABLES, Table};

/// Prepared statements that a connection keeps.
const STATEMENTS_KEPT: usize = 32;

/// The main database of a connection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Main {
    /// An ordinary file, without definitions.
    File(PathBuf),
    Running,
    /// Empty tables of instances in memory.
    #[default]
    Scratch,
}

/// The databases that a connection opens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Target {
    pub main: Main,
    /// The lineage of the snapshots that it reads.
    pub lineage: u64,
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
    /// `open.db`, and the definitions, which are attached as `d`.
    mounts: Option<[Mount; 2]>,
    target: Target,
    generation: u64,
}

/// The idle connections of a partition.
#[derive(Debug, Default)]
pub struct Connections {
    kept: Mutex<Vec<Lent>>,
    /// Grows when a file is removed.
    generation: AtomicU64,
}

fn connect(target: &Target, mounts: Option<&[Mount; 2]>, session: &Session) -> rusqlite::Result<Connection> {
    let connection = match (&target.main, mounts) {
        (Main::File(path), _) => database::open_existing(path),
        (Main::Running, Some([running, _])) => running.connect(),
        _ => in_memory(),
    }?;
    connection.set_prepared_statement_cache_capacity(STATEMENTS_KEPT);
    if let Some([_, definitions]) = mounts {
        definitions.attach(&connection, "d")?;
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
    connection.pragma_update(None, "query_only", target.main != Main::Scratch)?;
    Ok(connection)
}

/// Rows are inserted for a single query, so only the index of their instances pays off.
fn in_memory() -> rusqlite::Result<Connection> {
    let connection = tidemill_pages::in_memory()?;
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
    pub fn take(&self, target: Target, databases: Option<&Databases>) -> rusqlite::Result<Lent> {
        let snapshots = databases.map(|it| [it.running.clone(), it.definitions.clone()]);
        let mut kept = self.lock();
        if let Some(at) = kept.iter().rposition(|it| it.target == target) {
            kept[at]
                .mounts
                .iter()
                .flatten()
                .zip(snapshots.into_iter().flatten())
                .for_each(|(mount, it)| mount.set(Some(it)));
            return Ok(kept.remove(at));
        }
        let generation = self.generation.load(Ordering::Acquire);
        drop(kept);
        let session = Session::default();
        let mounts = snapshots.map(|snapshots| snapshots.map(Mount::new));
        Ok(Lent {
            connection: connect(&target, mounts.as_ref(), &session)?,
            session,
            mounts,
            target,
            generation,
        })
    }

    /// Keeps a connection for the next search, without its cached pages.
    pub fn give_back(&self, lent: Lent) {
        lent.session.reset(None, 0);
        let is_ready = lent.connection.execute_batch("ROLLBACK; PRAGMA shrink_memory").is_ok();
        lent.mounts.iter().flatten().for_each(|mount| mount.set(None));
        let mut kept = self.lock();
        let is_current = lent.generation == self.generation.load(Ordering::Acquire);
        if is_ready && is_current {
            kept.push(lent);
            if kept.len() > SEARCH_CONNECTIONS_KEPT_MAX {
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
