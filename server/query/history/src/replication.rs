//! Copies the history of a partition: to another replica, into a backup, and back.
//!
//! The files need not be from the same moment. `open.db` and `definitions.db` are read as of the start of the copy, and the
//! former determines the position in the log. What the segments have beyond it is removed when the copy is opened.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

use rusqlite::Connection;
use rusqlite::backup::{Backup, StepResult};
use serde::{Deserialize, Serialize};
use tidemill_core::ids::PartitionId;
use tidemill_pages::{Database, Mount, Snapshot};
use tidemill_sinks::SinkPosition;

use crate::archive::{Format, Segment, Summary, manifest};
use crate::database::{self, unless_missing};
use crate::files::{DEFINITIONS, Files, RUNNING};
use crate::gate::{Catalog, Gate};
use crate::recent::Page;
use crate::status::Status;
use crate::store::marks::{Marks, UNKNOWN, VERSION};
use crate::store::migration::SEGMENTS_VERSION;
use crate::store::saved::{self, Saved};

/// Lists the files of a complete copy in `incoming/`.
const MANIFEST: &str = "complete.json";
/// The files that are copied as of the start of the copy.
const PINNED: [&str; 2] = [RUNNING, DEFINITIONS];

/// The memory for the pages that a copy changes.
const FORK_BYTES: usize = 4 << 20;

/// A file of a history. It is sent between brokers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HistoryFile {
    /// Its path in the partition's directory.
    pub name: String,
    /// Files with the same name and fingerprint have the same rows. Only segments have one.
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
    /// The snapshots of [`PINNED`], until each has been read. They keep the pages that checkpoints replace meanwhile.
    pinned: [Option<Snapshot>; 2],
    /// By name; `None` without a manifest.
    listed: Option<BTreeMap<String, Arc<Summary>>>,
    /// The parts of `open.db` that only a checkpoint would add to it.
    unsaved: Option<Unsaved>,
    /// The extent of the copy.
    pub status: Status,
}

struct Unsaved {
    marks: Marks,
    segments: Arc<Vec<Arc<Summary>>>,
    recent: Vec<Arc<Page>>,
    tail: Vec<Arc<Page>>,
}

impl Unsaved {
    fn add_to(self, snapshot: Snapshot) -> rusqlite::Result<Snapshot> {
        let (running, mut saved) = (Database::fork(snapshot, FORK_BYTES)?, Saved::default());
        running.execute_batch("DELETE FROM main.redo_recent")?;
        self.recent
            .iter()
            .flat_map(|page| page.documents())
            .try_for_each(|(key, it)| saved.save(&running, key, it))?;
        saved.save_tail(&running, &self.tail)?;
        manifest::reset(&running)?;
        self.segments
            .iter()
            .try_for_each(|summary| manifest::write(&running, summary.number, Some(summary)))?;
        self.marks.write(&running).and_then(|()| running.commit())
    }
}

fn by_name(segments: impl Iterator<Item = Arc<Summary>>) -> BTreeMap<String, Arc<Summary>> {
    segments.map(|it| (Files::segment_name(it.number), it)).collect()
}

impl Export {
    /// The state that searches see; `None` unless the store has been opened. This does no I/O.
    pub(crate) fn of_published(files: &Files, gate: &Gate) -> Option<Self> {
        let published = gate.read();
        let (catalog, recent) = (published.clone(), gate.recent().pages().cloned().collect());
        drop(published);
        let first_ms = catalog.segments.first().and_then(|it| it.times()).map(|(first_ms, _)| first_ms);
        let status =
            Status::of(&catalog.marks, first_ms.or(catalog.finished().next().map(|(_, it)| it.ended_ms())));
        let status = status.with_erasures(&catalog.marks, !catalog.erasures.is_empty());
        let Catalog { databases, marks, segments, tail, .. } = catalog;
        let (pinned, listed) = (
            databases.map(|it| [Some(it.running), Some(it.definitions)])?,
            Some(by_name(segments.iter().cloned())),
        );
        Some(Self {
            files: files.clone(),
            pinned,
            listed,
            unsaved: Some(Unsaved { marks, segments, recent, tail }),
            status,
        })
    }

    /// The state of the files; `None` if other brokers cannot open them.
    pub(crate) fn of_checkpoint(files: Files) -> rusqlite::Result<Option<Self>> {
        let snapshot = Snapshot::open(&files.running())?;
        let running = Mount::new(snapshot.clone()).connect()?;
        // The file may have just been created.
        let marks =
            if running.table_exists(None, "mark")? { Marks::read(&running)? } else { Marks::default() };
        if !(SEGMENTS_VERSION..=VERSION).contains(&marks.version) {
            return Ok(None);
        }
        let pinned = [Some(snapshot), Some(Snapshot::open(&files.definitions())?)];
        let listed = (marks.version == VERSION && marks.archive_from != UNKNOWN)
            .then(|| manifest::read(&running))
            .transpose()?;
        let segments = files.segments().map_err(database::io_error)?;
        if segments.iter().any(|number| files.earlier_segment(*number).exists())
            || listed.iter().flatten().any(|it| it.format == Format::Earlier)
        {
            return Err(database::io_error("its segments are not converted to the current format yet"));
        }
        // If retention has just removed it, the status does not depend on it.
        let unlisted = || Summary::read(&files, *segments.first()?).ok();
        let oldest = listed.as_ref().map_or_else(unlisted, |listed| listed.first().cloned());
        let of_tail = || Some(saved::read_finished(&running).ok()?.values().next()?.ended_ms());
        let status = Status::of(
            &marks,
            oldest.and_then(|it| it.times()).map(|(first_ms, _)| first_ms).or_else(of_tail),
        );
        let listed = listed.map(|listed| by_name(listed.into_iter().map(Arc::new)));
        Ok(Some(Self { files, pinned, listed, unsaved: None, status }))
    }

    /// Whether retention has removed a listed segment since the copy started. A checkpoint records that before the file goes.
    pub fn has_expired(&self, name: &str) -> bool {
        let marks = || Marks::read(&Mount::new(Snapshot::open(&self.files.running())?).connect()?);
        Files::segment_of(name).is_some_and(|number| marks().is_ok_and(|marks| number < marks.first_segment))
    }

    /// The files, in the order in which they must be read.
    ///
    /// # Errors
    /// A segment cannot be read.
    pub fn files(&self) -> io::Result<Vec<HistoryFile>> {
        let segments: Vec<HistoryFile> = match &self.listed {
            Some(listed) => listed.values().map(|it| HistoryFile::of(it)).collect(),
            None => present(&self.files)?.collect::<rusqlite::Result<_>>().map_err(io::Error::other)?,
        };
        let first = PINNED.map(|name| HistoryFile { name: name.to_owned(), fingerprint: None });
        Ok(first.into_iter().chain(segments).collect())
    }

    /// A verified segment, or a copy of a database that takes disk space until it is closed.
    ///
    /// # Errors
    /// The file is unknown, retention has removed it, or the disk failed.
    pub fn read(&mut self, name: &str) -> io::Result<File> {
        let path = self.files.path_of(name).ok_or_else(|| unknown(name))?;
        if let Some(at) = PINNED.iter().position(|pinned| *pinned == name) {
            let snapshot = self.pinned[at]
                .take()
                .ok_or_else(|| io::Error::other(format!("{name} can be read only once")))?;
            return match self.unsaved.take_if(|_| name == RUNNING) {
                Some(unsaved) => unsaved.add_to(snapshot).map_err(io::Error::other)?.to_file(),
                None => snapshot.to_file(),
            };
        }
        let Some(listed) = self.listed.as_ref().and_then(|listed| listed.get(name)) else {
            return File::open(path);
        };
        // A store that fails removes the blocks after its checkpoint, so a growing segment is copied before it is verified.
        let file = listed
            .layout
            .as_ref()
            .map_or_else(|| File::open(&path), |layout| layout.copy_to(&self.files.temporary()))?;
        let summary =
            if listed.layout.is_some() { Ok(Summary::clone(listed)) } else { listed.checked(&self.files) };
        self.files
            .watch(&path, summary.and_then(|it| Segment::verify(&self.files, &it)))
            .map(|()| file)
            .map_err(io::Error::other)
    }
}

fn is_database(path: &Path) -> bool {
    path.extension().is_some_and(|suffix| suffix == "db")
}

/// The segments in a directory, described by their content.
fn present(files: &Files) -> io::Result<impl Iterator<Item = rusqlite::Result<HistoryFile>>> {
    Ok(files
        .segments()?
        .into_iter()
        .map(|number| Summary::read(files, number).map(|it| HistoryFile::of(&it))))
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

/// Fetches a replica's files into `incoming/`, except for the segments that this broker or an earlier attempt already has.
/// `accepts` checks the marks of the copy, because the replica may have changed since it has reported its status.
pub(crate) fn download(
    files: &Files,
    replica: &mut dyn Replica,
    own: &[Arc<Summary>],
    accepts: impl FnOnce(&Marks) -> bool,
) -> io::Result<()> {
    let (incoming, own) =
        (files.incoming(), BTreeSet::from_iter(own.iter().map(|segment| HistoryFile::of(segment))));
    incoming.create()?;
    unless_missing(fs::remove_file(incoming.folder().join(MANIFEST)))?;
    let (fetched, listed) = (BTreeSet::from_iter(present(&incoming)?.flatten()), replica.open()?);
    for file in listed.iter().filter(|file| !fetched.contains(file)) {
        let (path, temporary) =
            (incoming.path_of(&file.name).ok_or_else(|| unknown(&file.name))?, files.temporary());
        database::remove(&path)?;
        if !own.contains(file) {
            let mut out = File::create(&*temporary)?;
            replica
                .read(&file.name, &mut out)
                .and_then(|()| out.sync_all())
                .and_then(|()| fs::rename(&*temporary, path))?;
        }
    }
    // This is slow for large files, and the replica drops a copy that is idle.
    for path in listed
        .iter()
        .filter_map(|file| incoming.path_of(&file.name))
        .filter(|path| is_database(path) && path.exists())
    {
        if !database::is_intact(&path).map_err(io::Error::other)? {
            return database::remove(&path)
                .and(Err(io::Error::other(format!("{} is corrupt", path.display()))));
        }
    }
    let marks = database::open_existing(&incoming.running()).and_then(|it| Marks::read(&it));
    if !accepts(&marks.map_err(io::Error::other)?) {
        return Err(io::Error::other("it has lost data in the meantime"));
    }
    incoming.sync()?;
    let mut manifest = File::create(incoming.folder().join(MANIFEST))?;
    manifest.write_all(&serde_json::to_vec(&listed)?)?;
    manifest.sync_all()?;
    incoming.sync().and_then(|()| files.sync())
}

/// Replaces the history by a complete copy in `incoming/`, if there is one. It can be repeated after a crash.
pub(crate) fn finish_copy(files: &Files, gate: &Gate) -> io::Result<()> {
    let incoming = files.incoming();
    let manifest = fs::read(incoming.folder().join(MANIFEST)).ok();
    if let Some(listed) = manifest.and_then(|bytes| serde_json::from_slice::<Vec<HistoryFile>>(&bytes).ok()) {
        gate.write().databases = None;
        let paths = BTreeSet::from_iter(listed.iter().filter_map(|file| files.path_of(&file.name)));
        for path in files.segments()?.into_iter().flat_map(|number| files.segment_paths(number)) {
            if !paths.contains(&path) {
                database::remove(&path)?;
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
        fs::remove_dir_all(incoming.folder()).and_then(|()| files.sync())?;
    }
    files.remove_temporary()
}

/// Writes the history of a restored partition.
pub struct Import(Files);

impl Import {
    /// `folder` is the directory of the whole history.
    pub fn new(folder: &Path, partition: PartitionId) -> Self {
        Self(Files::new(folder.join(partition.to_string()), Default::default()))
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
            let running = Database::open(&self.0.running(), FORK_BYTES)?;
            let mut marks = Marks::read(&running)?;
            marks.set_place(SinkPosition { chain: None, ..marks.place() });
            // Retention may have removed the oldest segments during the backup.
            let listed = if marks.version == VERSION { manifest::read(&running)? } else { Vec::new() };
            let restored = self.0.segments().map_err(database::io_error)?;
            for expired in listed.iter().take_while(|summary| !restored.contains(&summary.number)) {
                marks.expire(expired, expired.times().map(|(_, last_ms)| last_ms.min(marks.last_ms)));
                manifest::write(&running, expired.number, None)?;
            }
            marks.write(&running).and_then(|()| running.start_checkpoint())
        };
        detach().map_err(io::Error::other)?.write()?;
        self.0.sync()
    }
}
