//! The audit log: who changed what. Each broker writes the changes that it serves, and copies those of the others.
//!
//! ```text
//! requests ─ Entry ─▶ a bounded queue ─▶ Writer ─▶ audit/changes.db ◀─▶ other brokers
//! ```
//!
//! It cannot be rebuilt from the log, so each write is flushed. Keys start with the time, so they sort the entries of all
//! brokers chronologically.

mod keys;
mod replica;
mod replication;
mod search;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

use tidemill_core::background;
use tidemill_core::ids::BrokerId;
use tidemill_core::time::Clock;
use tidemill_identity::audit::{AuditWriter, Entry};
use tidemill_search::limits::SEARCH_WAIT_MAX;
use tidemill_search::{Found, Query, SearchError};

use crate::database;
use crate::gate::Gate;
use crate::limits::AUDIT_WAITING_MAX;
use crate::query::{Limits, Reader, find_in_file};

pub use keys::broker_of;
pub use replication::AuditReplication;
use replication::{AuditCursor, AuditEntries};
pub use search::AuditSearch;
use writer::{File, Order, Writer};

/// The name of the file in its folder.
pub const FILE: &str = "changes.db";

/// The audit log of a broker. Requests leave entries there, and searches find them.
pub struct AuditLog {
    path: PathBuf,
    gate: Arc<Gate>,
    clock: Clock,
    /// There until the end.
    orders: Option<SyncSender<Order>>,
    writer: Option<JoinHandle<()>>,
    /// Entries that found no room in the queue and are not told yet.
    lost: Arc<AtomicU64>,
}

impl AuditLog {
    /// Starts what writes the log of a broker into a folder.
    ///
    /// # Errors
    /// The system gives no thread.
    pub fn start(folder: &Path, broker: BrokerId, clock: Clock) -> std::io::Result<Self> {
        let (path, gate, lost) = (folder.join(FILE), Arc::new(Gate::default()), Arc::default());
        let (orders, taken) = sync_channel(AUDIT_WAITING_MAX);
        let writer = Writer::new(path.clone(), broker, Arc::clone(&gate), Arc::clone(&lost));
        let writer = Some(background::spawn("audit", move || writer.run(&taken))?);
        Ok(Self { path, gate, clock, orders: Some(orders), writer, lost })
    }

    /// Whether the writer takes it.
    fn order(&self, order: Order) -> bool {
        self.orders.as_ref().is_some_and(|orders| orders.try_send(order).is_ok())
    }

    /// Waits until everything that was kept before is on the disk; `false` when that takes too long.
    pub fn flush(&self) -> bool {
        self.run(|_| Ok(())).is_some()
    }

    /// Runs a job on the writer's thread, after the queued entries. Returns `None` after a failure or a timeout.
    fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut File) -> rusqlite::Result<T> + Send + 'static,
    ) -> Option<T> {
        let (done, result) = sync_channel(1);
        // The caller may have timed out.
        let job = move |file: Option<&mut File>| drop(done.try_send(file.map(job)));
        let result =
            self.order(Order::Run(Box::new(job))).then(|| result.recv_timeout(SEARCH_WAIT_MAX).ok())???;
        result.inspect_err(|error| tracing::warn!("cannot replicate the audit log: {error}")).ok()
    }

    /// A consistent copy of the file, for a backup.
    ///
    /// # Errors
    /// The disk failed.
    pub fn export(&self) -> std::io::Result<std::fs::File> {
        self.flush();
        let source = database::open_existing(&self.path).map_err(std::io::Error::other)?;
        crate::replication::temporary_copy(&source, &self.path.with_extension("tmp"))
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        drop(self.orders.take());
        // Everything that was kept is written then.
        if self.writer.take().is_some_and(|writer| writer.join().is_err()) {
            tracing::error!("the audit log writer thread panicked");
        }
    }
}

impl AuditWriter for AuditLog {
    fn append(&self, entry: Entry) {
        if !self.order(Order::Keep(Box::new(entry))) {
            self.lost.fetch_add(1, Ordering::Relaxed);
        }
    }
}

impl AuditLog {
    /// Searches the entries of this broker.
    ///
    /// # Errors
    /// The search timed out, or the file is corrupt.
    pub fn find(&self, query: &Query) -> Result<Found, SearchError> {
        if !self.flush() {
            tracing::debug!("searching the audit log before its latest entries are written");
        }
        match Reader::open_alone(&self.path, &self.gate, &Limits::new(&self.clock, &Arc::default(), None))
            .and_then(|reader| find_in_file(query, &reader))
        {
            Err(SearchError::Corrupt(cause)) => {
                self.gate.suspect();
                Err(SearchError::Internal(format!("The audit log is corrupt: {cause}")))
            }
            found => found,
        }
    }

    /// The next entries for a peer; `None` after a failure.
    fn entries_after(&self, cursor: AuditCursor) -> Option<AuditEntries> {
        self.run(move |file| replica::entries_after(&file.connection, cursor))
    }

    /// How far the entries of a peer have been merged.
    fn cursor(&self, peer: BrokerId) -> AuditCursor {
        self.run(move |file| replica::cursor(&file.connection, peer.get().into())).unwrap_or_default()
    }

    /// Stores the entries of a peer durably, with their cursor. Returns `false` after a failure.
    fn merge(&self, peer: BrokerId, entries: AuditEntries) -> bool {
        entries.rows.is_empty() || self.run(move |file| file.merge(peer, &entries)).is_some()
    }
}
