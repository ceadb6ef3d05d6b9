//! Who changed what: a file of its own, written by this broker alone and searched like the history.
//!
//! ```text
//! requests ─ Entry ─▶ a bounded queue ─▶ Writer ─▶ audit/changes.db ◀─ AuditLog::find ─▶ merged over all brokers
//! ```
//!
//! Nothing can build it anew, so that each entry is flushed to the disk, and the file is put aside only when it is damaged.
//! Keys begin with the time: in their order, the entries of all brokers are in that of the changes.

mod keys;
mod writer;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::thread::JoinHandle;

use tidemill_cluster::BrokerId;
use tidemill_core::time::Clock;
use tidemill_identity::audit::{AuditWriter, Entry};
use tidemill_search::limits::SEARCH_WAIT_MAX;
use tidemill_search::scatter::LocalAuditLog;
use tidemill_search::{Found, Query, SearchError};

use crate::limits::AUDIT_WAITING_MAX;
use crate::search::{self, Reader};
use crate::store::Gate;

pub use keys::broker_of;
use writer::{Order, Writer};

/// The name of the file in its folder.
const FILE: &str = "changes.db";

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
    /// Starts what writes the log of a broker (from 0) into a folder.
    ///
    /// # Errors
    /// The system gives no thread.
    pub fn start(folder: &Path, broker: u32, clock: Clock) -> std::io::Result<Self> {
        let (path, gate, lost) = (folder.join(FILE), Arc::new(Gate::default()), Arc::default());
        let (orders, taken) = sync_channel(AUDIT_WAITING_MAX);
        let writer = Writer::new(path.clone(), broker, Arc::clone(&gate), Arc::clone(&lost));
        let thread = std::thread::Builder::new().name("audit".to_owned());
        let writer = Some(thread.spawn(move || writer.run(&taken))?);
        Ok(Self { path, gate, clock, orders: Some(orders), writer, lost })
    }

    /// Whether the writer takes it.
    fn order(&self, order: Order) -> bool {
        self.orders.as_ref().is_some_and(|orders| orders.try_send(order).is_ok())
    }

    /// Waits until everything that was kept before is on the disk; `false` when that takes too long.
    pub fn flush(&self) -> bool {
        let (done, written) = sync_channel(1);
        self.order(Order::Flush(done)) && written.recv_timeout(SEARCH_WAIT_MAX).is_ok()
    }
}

impl Drop for AuditLog {
    fn drop(&mut self) {
        drop(self.orders.take());
        // Everything that was kept is written then.
        if self.writer.take().is_some_and(|writer| writer.join().is_err()) {
            tracing::error!("the writer of the audit log did not end in order");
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

impl LocalAuditLog for AuditLog {
    fn find(&self, query: &Query) -> Result<Found, SearchError> {
        if !self.flush() {
            tracing::debug!("the audit log is searched before its latest entries are written");
        }
        match Reader::open_alone(&self.path, &self.gate, &self.clock)
            .and_then(|reader| search::find(query, &[reader]))
        {
            Err(SearchError::Corrupt(cause)) => {
                self.gate.suspect();
                Err(SearchError::Internal(format!("The audit log is corrupt: {cause}")))
            }
            found => found,
        }
    }

    fn broker_of(&self, key: i64) -> BrokerId {
        BrokerId(broker_of(key))
    }
}
