//! SQLite databases that separate visibility from durability.
//!
//! A commit to a [`Database`] only changes pages in memory. A [`Snapshot`] is the file together with these pages, and any thread
//! can run SQL on it through a [`Mount`]. A [`Checkpoint`] writes one snapshot to the file, atomically, while the writer and
//! the readers continue. After a crash, the file is an ordinary SQLite database with the content of the last checkpoint.
//!
//! SQLite's own write-ahead log cannot do this, because it writes every commit and recovers any of them.

mod checksums;
mod rollback_journal;
mod snapshot;
mod storage;
mod vfs;

use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rusqlite::{Connection, ffi};

pub use snapshot::Snapshot;
use snapshot::WriteBuffer;
use storage::Epoch;
pub use vfs::{Mount, in_memory};

/// SQLite's default page size. No other one is supported.
const PAGE_BYTES: usize = 4096;
type Page = [u8; PAGE_BYTES];

/// The offset of a page. Pages are numbered from 0 here, and from 1 in SQLite's formats.
fn offset_of(page: u32) -> u64 {
    u64::from(page) * PAGE_BYTES as u64
}

/// The path of a file that belongs to a database.
pub fn companion(database: &Path, suffix: &str) -> PathBuf {
    let mut name = database.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Converts the error of a [`Snapshot`] or a [`Checkpoint`], which may have found a corrupt page.
pub fn page_error(error: io::Error) -> rusqlite::Error {
    if error.kind() == io::ErrorKind::InvalidData { corruption(error) } else { io_error(error) }
}

/// Reports corruption that SQLite has not detected.
pub fn corruption(what: impl ToString) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_CORRUPT), Some(what.to_string()))
}

/// Reports a failure of the file system.
pub fn io_error(error: impl ToString) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_IOERR), Some(error.to_string()))
}

/// The only writer of a file. It is always in a transaction, which cannot be rolled back, so it must be dropped after an error.
/// Deleted content is overwritten.
pub struct Database {
    connection: Connection,
    mount: Mount,
}

/// A commit that is to be made durable.
pub struct Checkpoint(Snapshot);

/// The result of a [`Checkpoint`].
pub struct Durable {
    version: u64,
    epoch: Arc<Epoch>,
}

impl Deref for Database {
    type Target = Connection;

    fn deref(&self) -> &Connection {
        &self.connection
    }
}

impl Database {
    /// Opens or creates a file. Changed pages beyond `memory_bytes` wait in a temporary file beside it.
    ///
    /// # Errors
    /// The file is corrupt, another process is using it, or the disk failed.
    pub fn open(path: &Path, memory_bytes: usize) -> rusqlite::Result<Self> {
        if !path.exists() {
            std::fs::File::create_new(path).map_err(io_error)?;
        }
        Self::fork(Snapshot::open(path)?, memory_bytes)
    }

    /// A private copy of a snapshot, which must not take checkpoints while the file has a writer.
    ///
    /// # Errors
    /// The file is corrupt, or the disk failed.
    pub fn fork(snapshot: Snapshot, memory_bytes: usize) -> rusqlite::Result<Self> {
        let mount = Mount::new(snapshot);
        mount.lock().buffer = Some(WriteBuffer::new(memory_bytes));
        let connection = mount.connect()?;
        connection.execute_batch(
            "PRAGMA journal_mode = OFF; PRAGMA auto_vacuum = INCREMENTAL; PRAGMA secure_delete = ON; BEGIN",
        )?;
        Ok(Self { connection, mount })
    }

    fn with<T>(&self, work: impl FnOnce(&mut Snapshot, &mut WriteBuffer) -> T) -> T {
        let mut content = self.mount.lock();
        let (snapshot, buffer) = content.writable().expect("a writer has both");
        work(snapshot, buffer)
    }

    /// Commits all changes in memory, and starts the next transaction.
    ///
    /// # Errors
    /// The temporary file cannot be written.
    pub fn commit(&self) -> rusqlite::Result<Snapshot> {
        for sql in ["COMMIT", "BEGIN"] {
            self.connection.prepare_cached(sql)?.execute([])?;
        }
        Ok(self.with(|snapshot, _| snapshot.clone()))
    }

    /// The size of the committed changes that are not durable.
    pub fn dirty_bytes(&self) -> usize {
        self.with(|snapshot, buffer| buffer.dirty_count(snapshot)) * PAGE_BYTES
    }

    /// Commits, and starts a checkpoint. The previous one must be [finished](Self::finish_checkpoint).
    ///
    /// # Errors
    /// As for [`Self::commit`].
    pub fn start_checkpoint(&self) -> rusqlite::Result<Checkpoint> {
        let checkpoint = Checkpoint(self.commit()?);
        self.with(|snapshot, buffer| buffer.next_version(snapshot));
        Ok(checkpoint)
    }

    /// Frees the pages that are durable.
    pub fn finish_checkpoint(&self, durable: Durable) {
        self.with(|snapshot, buffer| buffer.release(snapshot, durable));
    }
}

impl Checkpoint {
    /// Writes and flushes the changed pages.
    ///
    /// # Errors
    /// A page is corrupt, or the disk failed. The file has the previous checkpoint or this one when it is opened again.
    pub fn write(self) -> io::Result<Durable> {
        Ok(Durable { version: self.0.version, epoch: self.0.storage.write(&self.0)? })
    }
}
