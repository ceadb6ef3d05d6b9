//! Writes entries, those together that have come meanwhile.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

use super::AuditEntries;
use rusqlite::Connection;
use tidemill_core::ids::BrokerId;
use tidemill_identity::audit::Entry;

use super::keys::Keys;
use super::replica;
use crate::database::{self, is_corruption, open};
use crate::gate::Gate;
use crate::limits::{AUDIT_ENTRIES_MAX, AUDIT_WAITING_MAX};
use crate::row::Row;
use crate::tables::Change;

/// The form of the file. Another one comes with a way from this one.
const FORM: i64 = 1;
/// Time between two writes, so that a flood of entries leaves the disk to the log.
const REST: Duration = Duration::from_millis(20);
/// After so long it tries again to write what it could not.
const AGAIN: Duration = Duration::from_secs(1);
/// So many of the oldest entries go at once, when there are too many.
const GONE_AT_ONCE: u64 = 10_000;

/// Work on the file.
pub type Job = Box<dyn FnOnce(Option<&mut File>) + Send>;

/// What the writer is told.
pub enum Order {
    /// Keep an entry.
    Keep(Box<Entry>),
    /// Write the earlier entries, and then run this on the file, if it can be opened.
    Run(Job),
}

/// The one that writes.
pub struct Writer {
    path: PathBuf,
    broker: BrokerId,
    gate: Arc<Gate>,
    lost: Arc<AtomicU64>,
    file: Option<File>,
    waiting: Vec<Entry>,
    is_failing: bool,
}

/// The open file.
pub struct File {
    pub connection: Connection,
    keys: Keys,
    count: u64,
}

impl Writer {
    pub fn new(path: PathBuf, broker: BrokerId, gate: Arc<Gate>, lost: Arc<AtomicU64>) -> Self {
        Self { path, broker, gate, lost, file: None, waiting: Vec::new(), is_failing: false }
    }

    /// Writes until nobody is left who gives orders.
    pub fn run(mut self, orders: &Receiver<Order>) {
        loop {
            let wait = if self.waiting.is_empty() { Duration::MAX } else { AGAIN };
            let first = match orders.recv_timeout(wait) {
                Ok(order) => Some(order),
                Err(RecvTimeoutError::Timeout) => None,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            let mut jobs = Vec::new();
            for order in first.into_iter().chain(orders.try_iter().take(AUDIT_WAITING_MAX)) {
                match order {
                    Order::Keep(entry) if self.waiting.len() < AUDIT_WAITING_MAX => self.waiting.push(*entry),
                    Order::Keep(_) => {
                        self.lost.fetch_add(1, Ordering::Relaxed);
                    }
                    Order::Run(job) => jobs.push(job),
                }
            }
            let has_written = !self.waiting.is_empty();
            self.write();
            jobs.into_iter().for_each(|job| job(self.file.as_mut()));
            self.tell_lost();
            if has_written {
                std::thread::sleep(REST);
            }
        }
    }

    fn tell_lost(&self) {
        let count = self.lost.swap(0, Ordering::Relaxed);
        if count > 0 {
            tracing::error!(
                count,
                "some changes could not be stored in the searchable audit log; they appear only in the broker's log"
            );
        }
    }

    /// Writes what waits. What cannot be written goes on waiting.
    fn write(&mut self) {
        let written = match self.try_write() {
            Err(error) if is_corruption(&error) => {
                tracing::error!("the audit log is corrupt; quarantining it and starting a new one: {error}");
                self.put_aside().and_then(|()| self.try_write())
            }
            written => written,
        };
        match written {
            Ok(()) if self.is_failing => tracing::info!("writes to the audit log have resumed"),
            Err(ref error) if !self.is_failing => tracing::error!("cannot write the audit log: {error}"),
            _ => {}
        }
        self.is_failing = written.is_err();
        if self.is_failing {
            // The next try opens the file anew.
            self.file = None;
        }
    }

    fn try_write(&mut self) -> rusqlite::Result<()> {
        let file = match &mut self.file {
            Some(file) => file,
            empty => {
                if let Some(folder) = self.path.parent() {
                    // Where this fails, opening the file says so.
                    let _ = crate::files::create_private(folder);
                }
                empty.insert(File::open(&self.path, self.broker)?)
            }
        };
        if !self.waiting.is_empty() {
            file.add(&self.waiting)?;
            self.waiting.clear();
        }
        Ok(())
    }

    fn put_aside(&mut self) -> rusqlite::Result<()> {
        let _closed = self.gate.write();
        self.gate.connections.close();
        self.file = None;
        database::quarantine(&self.path).map_err(|error| {
            tracing::error!("cannot quarantine the corrupt audit log: {error}");
            rusqlite::Error::InvalidPath(self.path.clone())
        })
    }
}

impl File {
    fn open(path: &std::path::Path, broker: BrokerId) -> rusqlite::Result<Self> {
        let connection = open(path)?;
        let form: i64 = connection.query_row("PRAGMA user_version", [], |row| row.get(0))?;
        if form > FORM {
            // It stays as it is, for the version that can read it.
            return Err(rusqlite::Error::InvalidParameterName(format!(
                "the file has format version {form}, from a later release"
            )));
        }
        Change::create(&connection)?;
        replica::create(&connection)?;
        connection.execute_batch(&format!("PRAGMA user_version = {FORM}"))?;
        let sql = "SELECT count(*), ifnull(max(key), 0) FROM audit";
        let (count, last): (i64, i64) =
            connection.query_row(sql, [], |row| Ok((row.get(0)?, row.get(1)?)))?;
        Ok(Self { connection, keys: Keys::behind(last, broker), count: count.unsigned_abs() })
    }

    /// Adds entries, all or none.
    fn add(&mut self, entries: &[Entry]) -> rusqlite::Result<()> {
        let mut keys = self.keys;
        let writing = self.connection.transaction()?;
        {
            let mut insertion = writing.prepare_cached(&Change::insertion())?;
            for entry in entries {
                let key = keys.next(entry.time_ms);
                row(entry, key).put(&mut insertion)?;
                replica::note_arrival(&writing, rusqlite::types::ValueRef::Integer(key))?;
            }
        }
        let count = self.count + entries.len() as u64;
        let gone = if count > AUDIT_ENTRIES_MAX { remove_oldest(&writing, count)? } else { 0 };
        writing.commit()?;
        (self.keys, self.count) = (keys, count - gone);
        Ok(())
    }

    /// Adds the entries of a peer, all or none.
    pub fn merge(&mut self, broker: BrokerId, entries: &AuditEntries) -> rusqlite::Result<()> {
        let writing = self.connection.transaction()?;
        let count = self.count + replica::merge(&writing, broker.get().into(), entries)?;
        let gone = if count > AUDIT_ENTRIES_MAX { remove_oldest(&writing, count)? } else { 0 };
        writing.commit()?;
        self.count = count - gone;
        Ok(())
    }
}

/// Makes room for the next ones. Gives how many have gone.
fn remove_oldest(connection: &Connection, count: u64) -> rusqlite::Result<u64> {
    let excess = count - AUDIT_ENTRIES_MAX + GONE_AT_ONCE;
    let sql = "DELETE FROM audit WHERE key < (SELECT key FROM audit ORDER BY key LIMIT 1 OFFSET ?)";
    let gone = connection.execute(sql, [i64::try_from(excess).unwrap_or(i64::MAX)])?;
    connection
        .execute("DELETE FROM arrival WHERE key < (SELECT min(key) FROM audit)", [])
        .map(|_| gone as u64)
}

fn row(entry: &Entry, key: i64) -> Change {
    let (related_type, related) = match &entry.related {
        Some((kind, related)) => (kind.number(), related.as_str()),
        None => (0, ""),
    };
    Change {
        key,
        time: entry.time_ms,
        actor: entry.actor.as_str().into(),
        actor_type: entry.actor_type.number(),
        entity_type: entry.entity.number(),
        entity_key: entry.entity_key.as_str().into(),
        operation: entry.operation.number(),
        category: entry.category.number(),
        batch_type: entry.batch.map_or(0, |batch| batch.number()),
        related_type,
        related: related.into(),
        tenant: entry.tenant.as_str().into(),
        outcome: entry.outcome.number(),
        process_id: entry.location.process_definition_id.as_str().into(),
        definition: entry.location.process_definition_key,
        instance: entry.location.process_instance_key,
        element: entry.location.element_instance_key,
        job: entry.location.job_key,
        request: entry.request.as_str().into(),
        reason: entry.reason.as_str().into(),
    }
}
