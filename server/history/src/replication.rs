//! Copies the history of a partition: to another replica, into a backup, and back.
//!
//! The files need not be from the same moment. `open.db` is read first, and determines the position in the log. Whatever
//! the other files have beyond that position is removed or written again when the copy is opened.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use rusqlite::Connection;
use rusqlite::backup::{Backup, StepResult};
use serde::{Deserialize, Serialize};
use tidemill_sinks::Place;

use crate::archive::{self, Summary};
use crate::database::{self, unless_missing};
use crate::files::{DEFINITIONS, Files, RUNNING};
use crate::gate::Gate;
use crate::store::marks::{Marks, VERSION};

/// Lists the files of a complete copy in `incoming/`.
const MANIFEST: &str = "complete.json";
const TEMPORARY: &str = ".tmp";

/// The extent of a replica's history. It is sent between brokers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The history has the log up to here.
    pub place: Place,
    /// The last position that it has missed; 0 for none.
    pub gap_end: i64,
    /// Instances that started at this time or later are complete.
    pub complete_since_ms: i64,
}

impl Status {
    pub(crate) fn of(marks: &Marks) -> Self {
        let complete_since_ms =
            if marks.known_since == Some(0) { i64::MAX } else { marks.complete_since_ms() };
        Self { place: marks.place(), gap_end: marks.gap_end, complete_since_ms }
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
    /// Returns `None` if the broker does not respond, or has no such history.
    fn status(&self) -> Option<Status>;

    /// Starts a copy, and returns its files in the order in which they must be read.
    ///
    /// # Errors
    /// The broker does not respond, or cannot read its files.
    fn open(&mut self) -> io::Result<Vec<HistoryFile>>;

    /// Writes a file of the copy to `out`.
    ///
    /// # Errors
    /// As for [`Self::open`].
    fn read(&mut self, name: &str, out: &mut dyn Write) -> io::Result<()>;
}

/// A copy of a history that is being read.
pub struct Export {
    files: Files,
    /// A read transaction on `open.db`, until that file has been read. Its write-ahead log grows meanwhile.
    running: Option<Connection>,
    /// The extent of the copy.
    pub status: Status,
}

impl Export {
    /// Returns `None` if there is no history of the current version. This is fast, and does not need an open store.
    pub(crate) fn begin(files: Files) -> io::Result<Option<Self>> {
        if !files.running().exists() {
            return Ok(None);
        }
        let begin = || {
            let running = database::open_existing(&files.running())?;
            running.execute_batch("BEGIN")?;
            Marks::read(&running).map(|marks| (running, marks))
        };
        let (running, marks) = begin().map_err(io::Error::other)?;
        Ok((marks.version == VERSION).then(|| Self {
            files,
            running: Some(running),
            status: Status::of(&marks),
        }))
    }

    /// The files, in the order in which they must be read.
    ///
    /// # Errors
    /// A segment cannot be read.
    pub fn files(&self) -> io::Result<Vec<HistoryFile>> {
        let segments = archive::summaries(&self.files).map_err(io::Error::other)?;
        let first =
            [RUNNING, DEFINITIONS].map(|name| HistoryFile { name: name.to_owned(), fingerprint: None });
        Ok(first.into_iter().chain(segments.iter().map(HistoryFile::of)).collect())
    }

    /// A consistent copy of one file. It takes disk space until it is closed.
    ///
    /// # Errors
    /// The file is unknown, retention has removed it, or the disk failed.
    pub fn read(&mut self, name: &str) -> io::Result<File> {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let path = self.files.path_of(name).ok_or_else(|| unknown(name))?;
        let source = match name {
            RUNNING => {
                self.running.take().ok_or_else(|| io::Error::other("open.db can be read only once"))?
            }
            _ => database::open_existing(&path).map_err(io::Error::other)?,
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
    let mut target = Connection::open(path)?;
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
        for HistoryFile { name, .. } in listed.iter().filter(|file| !own.contains(file)) {
            let path = incoming.path_of(name).ok_or_else(|| unknown(name))?;
            let mut file = File::create(&path)?;
            replica.read(name, &mut file)?;
            file.sync_all()?;
            drop(file);
            if !database::is_intact(&path) {
                return Err(io::Error::other(format!("{name} is corrupt")));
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
    pub fn new(folder: &Path, partition: u32) -> Self {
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
            marks.set_place(Place { chain: None, ..marks.place() });
            marks.write(&transaction).and_then(|()| transaction.commit())
        };
        detach().map_err(io::Error::other)?;
        self.0.sync()
    }
}
