//! Copies the history of a partition: to another replica, into a backup, and back.
//!
//! The files need not be from the same moment. `open.db` and `definitions.db` are read as of the start of the copy, and the
//! former determines the position in the log. What the segments have beyond it is removed when the copy is opened.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rusqlite::Connection;
use rusqlite::backup::{Backup, StepResult};
use serde::{Deserialize, Serialize};
use tidemill_core::ids::PartitionId;
use tidemill_sinks::SinkPosition;

use crate::archive::{self, Summary};
use crate::database::{self, unless_missing};
use crate::files::{DEFINITIONS, Files, RUNNING};
use crate::gate::Gate;
use crate::store::marks::{Marks, VERSION};

/// Lists the files of a complete copy in `incoming/`.
const MANIFEST: &str = "complete.json";
/// The files that are copied as of the start of the copy.
const PINNED: [&str; 2] = [RUNNING, DEFINITIONS];
const TEMPORARY: &str = ".tmp";

/// The extent of a replica's history. It is sent between brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The history has the log up to here.
    pub place: SinkPosition,
    /// The last position that it has missed; 0 for none.
    pub gap_end: i64,
    /// Instances that started at this time or later are complete.
    pub complete_since_ms: i64,
    /// A gap may have removed the instances that ended before this time; 0 if only retention has.
    pub starts_ms: i64,
}

impl Status {
    pub(crate) fn of(marks: &Marks, oldest: Option<&Summary>) -> Self {
        let complete_since_ms =
            if marks.known_since == Some(0) { i64::MAX } else { marks.complete_since_ms() };
        let first_ms = oldest.and_then(Summary::times).map_or(i64::MAX, |(first_ms, _)| first_ms);
        let starts_ms = if marks.gap_end == 0 || marks.expired_until > 0 { 0 } else { first_ms };
        Self { place: marks.place(), gap_end: marks.gap_end, complete_since_ms, starts_ms }
    }
}

/// A file of a history. It is sent between brokers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HistoryFile {
    /// Its path in the partition's directory.
    pub name: String,
    /// Files with the same name and fingerprint have the same content. Only segments have one.
    pub fingerprint: Option<u64>,
}

impl HistoryFile {
    fn of(segment: &Summary) -> Self {
        Self { name: Files::segment_name(segment.number), fingerprint: Some(segment.fingerprint()) }
    }
}

/// The history of a partition on another broker.
pub trait Replica: std::fmt::Display {
    /// Returns `None` if the broker has no such history.
    ///
    /// # Errors
    /// The broker does not respond, or cannot read its files.
    fn status(&self) -> io::Result<Option<Status>>;

    /// Starts a copy, and returns its files in the order in which they must be read.
    ///
    /// # Errors
    /// As for [`Self::status`].
    fn open(&mut self) -> io::Result<Vec<HistoryFile>>;

    /// Writes a file of the copy to `out`.
    ///
    /// # Errors
    /// As for [`Self::status`].
    fn read(&mut self, name: &str, out: &mut dyn Write) -> io::Result<()>;
}

/// A copy of a history that is being read.
pub struct Export {
    files: Files,
    /// Read transactions on [`PINNED`], until each file has been read. Their write-ahead logs grow meanwhile.
    pinned: [Option<Connection>; 2],
    /// The extent of the copy.
    pub status: Status,
}

impl Export {
    /// Returns `None` if there is no history of the current version. This is fast, and does not need an open store.
    pub(crate) fn begin(files: Files) -> io::Result<Option<Self>> {
        if !files.running().exists() {
            return Ok(None);
        }
        let pin = |path: &Path| {
            let connection = database::open_existing(path)?;
            connection.execute_batch("BEGIN")?;
            // A transaction gets its snapshot with its first read.
            connection.query_row("SELECT count(*) FROM sqlite_schema", [], |_| Ok(())).map(|()| connection)
        };
        let running = pin(&files.running()).map_err(io::Error::other)?;
        // The file may have just been created.
        if !running.table_exists(None, "mark").map_err(io::Error::other)? {
            return Ok(None);
        }
        let marks = Marks::read(&running).map_err(io::Error::other)?;
        if marks.version != VERSION {
            return Ok(None);
        }
        let definitions = pin(&files.definitions()).map_err(io::Error::other)?;
        // If retention has just removed it, the status does not depend on it.
        let oldest =
            files.segments()?.first().and_then(|number| Summary::read(*number, &files.segment(*number)).ok());
        let status = Status::of(&marks, oldest.as_ref());
        Ok(Some(Self { files, pinned: [Some(running), Some(definitions)], status }))
    }

    /// Whether a listed file still exists. Retention may have removed it.
    pub fn has(&self, name: &str) -> bool {
        self.files.path_of(name).is_some_and(|path| path.exists())
    }

    /// The files, in the order in which they must be read.
    ///
    /// # Errors
    /// A segment cannot be read.
    pub fn files(&self) -> io::Result<Vec<HistoryFile>> {
        let segments = archive::summaries(&self.files).map_err(io::Error::other)?;
        let first = PINNED.map(|name| HistoryFile { name: name.to_owned(), fingerprint: None });
        Ok(first.into_iter().chain(segments.iter().map(HistoryFile::of)).collect())
    }

    /// A consistent copy of one file. It takes disk space until it is closed.
    ///
    /// # Errors
    /// The file is unknown, retention has removed it, or the disk failed.
    pub fn read(&mut self, name: &str) -> io::Result<File> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let path = self.files.path_of(name).ok_or_else(|| unknown(name))?;
        let source = match PINNED.iter().position(|pinned| *pinned == name) {
            Some(at) => self.pinned[at]
                .take()
                .ok_or_else(|| io::Error::other(format!("{name} can be read only once")))?,
            None => database::open_existing(&path).map_err(io::Error::other)?,
        };
        let temporary =
            self.files.folder().join(format!("export-{}{TEMPORARY}", NEXT.fetch_add(1, Ordering::Relaxed)));
        temporary_copy(&source, &temporary)
    }
}

/// Copies a database to a path, opens the copy and unlinks it.
pub(crate) fn temporary_copy(source: &Connection, path: &Path) -> io::Result<File> {
    database::remove(path)?;
    let file = copy_pages(source, path).map_err(io::Error::other).and_then(|()| File::open(path));
    database::remove(path).and(file)
}

fn copy_pages(source: &Connection, path: &Path) -> rusqlite::Result<()> {
    let mut target = database::connect(path)?;
    target.execute_batch("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")?;
    let result = Backup::new(source, &mut target)?.step(-1)?;
    if result == StepResult::Done { Ok(()) } else { Err(database::io_error("the database is locked")) }
}

fn unknown(name: &str) -> io::Error {
    io::Error::other(format!("'{name:.100}' is not a file of the history"))
}

/// Fetches a replica's files into `incoming/`, except for the segments that are already here.
pub(crate) fn download(files: &Files, replica: &mut dyn Replica, own: &[Arc<Summary>]) -> io::Result<()> {
    let incoming = files.incoming();
    let own: Vec<HistoryFile> = own.iter().map(|segment| HistoryFile::of(segment)).collect();
    let mut fetch = || {
        incoming.create()?;
        let listed = replica.open()?;
        let mut fetched = Vec::new();
        for HistoryFile { name, .. } in listed.iter().filter(|file| !own.contains(file)) {
            let path = incoming.path_of(name).ok_or_else(|| unknown(name))?;
            replica.read(name, &mut File::create(&path)?)?;
            fetched.push(path);
        }
        // This is slow for large files, and the replica drops a copy that is idle.
        for path in fetched {
            File::open(&path)?.sync_all()?;
            if !database::is_intact(&path).map_err(io::Error::other)? {
                return Err(io::Error::other(format!("{} is corrupt", path.display())));
            }
        }
        incoming.sync()?;
        let mut manifest = File::create(incoming.folder().join(MANIFEST))?;
        manifest.write_all(&serde_json::to_vec(&listed)?)?;
        manifest.sync_all()?;
        incoming.sync().and_then(|()| files.sync())
    };
    fetch().or_else(|error| unless_missing(fs::remove_dir_all(incoming.folder())).and(Err(error)))
}

/// Replaces the history by a complete copy in `incoming/`, and removes an incomplete one. It can be repeated after a crash.
pub(crate) fn finish_copy(files: &Files, gate: &Gate) -> io::Result<()> {
    let incoming = files.incoming();
    let manifest = fs::read(incoming.folder().join(MANIFEST)).ok();
    if let Some(listed) = manifest.and_then(|bytes| serde_json::from_slice::<Vec<HistoryFile>>(&bytes).ok()) {
        let mut catalog = gate.write();
        gate.connections.close();
        catalog.is_open = false;
        for number in files.segments()? {
            if listed.iter().all(|file| file.name != Files::segment_name(number)) {
                database::remove(&files.segment(number))?;
            }
        }
        for HistoryFile { name, .. } in &listed {
            if let Some((from, to)) =
                incoming.path_of(name).zip(files.path_of(name)).filter(|(from, _)| from.exists())
            {
                database::remove(&to)?;
                fs::rename(from, to)?;
            }
        }
        files.sync()?;
    }
    unless_missing(fs::remove_dir_all(incoming.folder()))?;
    files.matching(|name| name.ends_with(TEMPORARY))?.iter().try_for_each(|path| database::remove(path))
}

/// Writes the history of a restored partition.
pub struct Import(Files);

impl Import {
    /// `folder` is the directory of the whole history.
    pub fn new(folder: &Path, partition: PartitionId) -> Self {
        Self(Files::new(folder.join(partition.to_string())))
    }

    /// Creates a file. The caller flushes it.
    ///
    /// # Errors
    /// The name is unknown, or the disk failed.
    pub fn create(&self, name: &str) -> io::Result<File> {
        self.0.create()?;
        File::create(self.0.path_of(name).ok_or_else(|| unknown(name))?)
    }

    /// Detaches the history from the log of the old cluster. The restored log has the same records with other checksums.
    ///
    /// # Errors
    /// The disk failed.
    pub fn finish(self) -> io::Result<()> {
        if !self.0.running().exists() {
            return Ok(());
        }
        let detach = || {
            let mut running = database::open(&self.0.running())?;
            let transaction = running.transaction()?;
            let mut marks = Marks::read(&transaction)?;
            marks.set_place(SinkPosition { chain: None, ..marks.place() });
            marks.write(&transaction).and_then(|()| transaction.commit())
        };
        detach().map_err(io::Error::other)?;
        self.0.sync()
    }
}
