//! Connections for searches. They stay open between two of them: to open a file and read its schema costs more than most
//! queries do.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use rusqlite::{Connection, OpenFlags};
use tidemill_search::Visibility;

use crate::limits::SEARCH_CONNECTIONS_KEPT_MAX;
use crate::visibility;

/// Statements that a connection keeps: one search has a few of them.
const STATEMENTS_KEPT: usize = 12;

/// A connection to a file and to the definitions beside it.
#[derive(Debug)]
pub struct Lent {
    pub connection: Connection,
    path: PathBuf,
    visibility: Option<Visibility>,
    /// Which files there were.
    generation: u64,
}

/// Those of a partition that are open and not in use.
#[derive(Debug, Default)]
pub struct Connections {
    kept: Mutex<Vec<Lent>>,
    /// Grows when a file goes.
    generation: AtomicU64,
}

impl Connections {
    fn lock(&self) -> MutexGuard<'_, Vec<Lent>> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// One that shows a file, with what was deployed where that belongs to it, to a caller who may see this much of it.
    pub fn take(
        &self,
        path: &Path,
        definitions: Option<&Path>,
        visibility: Option<&Visibility>,
    ) -> rusqlite::Result<Lent> {
        let kept = {
            let mut kept = self.lock();
            let found = kept.iter().rposition(|it| it.path == path && it.visibility.as_ref() == visibility);
            found.map(|at| kept.swap_remove(at))
        };
        if let Some(lent) = kept {
            return Ok(lent);
        }
        let generation = self.generation.load(Ordering::Acquire);
        let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        let connection = Connection::open_with_flags(path, flags)?;
        connection.set_prepared_statement_cache_capacity(STATEMENTS_KEPT);
        if let Some(definitions) = definitions {
            connection.execute("ATTACH ? AS d", [definitions.to_string_lossy()])?;
        }
        if let Some(visibility) = visibility {
            connection.execute_batch(&visibility::views(visibility))?;
        }
        connection.execute_batch("PRAGMA query_only = ON")?;
        Ok(Lent { connection, path: path.to_owned(), visibility: visibility.cloned(), generation })
    }

    /// Keeps one for the next search, without what it has read.
    pub fn give_back(&self, lent: Lent) {
        let is_ready = lent.connection.execute_batch("ROLLBACK; PRAGMA shrink_memory").is_ok();
        let mut kept = self.lock();
        let is_current = lent.generation == self.generation.load(Ordering::Acquire);
        if is_ready && is_current && kept.len() < SEARCH_CONNECTIONS_KEPT_MAX {
            kept.push(lent);
        }
    }

    /// Closes all, those in use when they come back: a file is about to go, and would keep its space.
    pub fn close(&self) {
        let mut kept = self.lock();
        self.generation.fetch_add(1, Ordering::AcqRel);
        kept.clear();
    }
}
