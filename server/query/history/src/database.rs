//! Opens and removes SQLite files, and classifies their errors.

use std::io::{self, ErrorKind};
use std::path::Path;

use rusqlite::{Connection, ErrorCode, OpenFlags};
use tidemill_pages::companion;
pub use tidemill_pages::{corruption, io_error, page_error};

/// The page cache of a file that is written, in KiB.
const CACHE_KIB: u32 = 8 << 10;
/// The suffixes of the files that belong to a database. Only release 0.2 leaves a `-shm` file.
const COMPANIONS: [&str; 4] = ["-wal", "-shm", "-journal", "-checksums"];
/// This VFS locks a database against other processes, and keeps its WAL index on the heap. The default one maps a `-shm`
/// file, and a write to that mapping raises SIGBUS if the file system has no space for it.
const VFS: &str = "unix-excl";

/// Opens or creates a database with SQLite's default settings. Attached databases inherit the VFS.
pub fn connect(path: impl AsRef<Path>) -> rusqlite::Result<Connection> {
    Connection::open_with_flags_and_vfs(path, OpenFlags::default(), VFS)
}

/// Opens or creates a database for writing. Each commit is flushed, and deleted content is overwritten.
pub fn open(path: &Path) -> rusqlite::Result<Connection> {
    let connection = connect(path)?;
    connection.execute_batch(&format!(
        "PRAGMA auto_vacuum = INCREMENTAL; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; PRAGMA secure_delete = ON;
         PRAGMA journal_size_limit = 8388608; PRAGMA cache_size = -{CACHE_KIB};",
    ))?;
    connection.set_prepared_statement_cache_capacity(128);
    Ok(connection)
}

/// Sets the size of a connection's page cache.
pub fn limit_cache(connection: &Connection, bytes: usize) -> rusqlite::Result<()> {
    connection.execute_batch(&format!("PRAGMA cache_size = -{}", bytes >> 10))
}

/// Opens a database that must exist. Readers of a write-ahead log need write access.
pub fn open_existing(path: &Path) -> rusqlite::Result<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    Connection::open_with_flags_and_vfs(path, flags, VFS)
}

/// The size of a database's free pages.
pub fn free_bytes(connection: &Connection) -> rusqlite::Result<u64> {
    let sql = "SELECT freelist_count * page_size FROM pragma_freelist_count, pragma_page_size";
    connection.prepare_cached(sql)?.query_row([], |row| row.get(0)).map(i64::unsigned_abs)
}

/// The size of a database without its free pages.
pub fn used_bytes(connection: &Connection) -> rusqlite::Result<u64> {
    let sql = "SELECT (page_count - freelist_count) * page_size FROM pragma_page_count, pragma_freelist_count, pragma_page_size";
    connection.prepare_cached(sql)?.query_row([], |row| row.get(0)).map(i64::unsigned_abs)
}

/// The size of a database's files.
pub fn file_bytes(path: &Path) -> u64 {
    let length = |path: &Path| path.metadata().map_or(0, |metadata| metadata.len());
    length(path) + COMPANIONS.iter().map(|suffix| length(&companion(path, suffix))).sum::<u64>()
}

/// Removes a database, if it exists. Open connections can still read it.
pub fn remove(path: &Path) -> io::Result<()> {
    for suffix in COMPANIONS.into_iter().chain([""]) {
        unless_missing(std::fs::remove_file(companion(path, suffix)))?;
    }
    Ok(())
}

/// Renames a corrupt database to `*.damaged`, replacing an earlier one.
pub fn quarantine(path: &Path) -> io::Result<()> {
    unless_missing(std::fs::rename(path, companion(path, ".damaged")))?;
    remove(path)
}

/// Ignores that a file does not exist.
pub fn unless_missing(result: io::Result<()>) -> io::Result<()> {
    result.or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

/// Whether SQLite's check finds no corruption in a file.
pub fn is_intact(path: &Path) -> rusqlite::Result<bool> {
    let check = |connection: Connection| {
        connection.query_row("PRAGMA quick_check(1)", [], |row| row.get::<_, String>(0))
    };
    unless_corrupt(connect(path).and_then(check).map(|result| result == "ok"))
}

/// Turns corruption into `false`. Other errors, such as too many open files, say nothing about the file.
pub fn unless_corrupt(result: rusqlite::Result<bool>) -> rusqlite::Result<bool> {
    result.or_else(|error| if is_corruption(&error) { Ok(false) } else { Err(error) })
}

/// Whether an error reports corruption.
pub fn is_corruption(error: &rusqlite::Error) -> bool {
    matches!(error.sqlite_error_code(), Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase))
        // SQLite has no code for an invalid schema format in the header.
        || error.to_string().starts_with("unsupported file format")
}
