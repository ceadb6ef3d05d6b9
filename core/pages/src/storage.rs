//! A database file. Checkpoints overwrite it in place, and older snapshots read the replaced pages from their rollback journals.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, Weak};

use rusqlite::{Connection, OpenFlags};
use rustix::fs::{FlockOperation, fcntl_lock};
use tidemill_core::background::locked;

use crate::checksums::Checksums;
use crate::rollback_journal::{self, RollbackJournal};
use crate::{PAGE_BYTES, Page, Snapshot, corruption, io_error, offset_of};

/// The offsets of the page size and of the journal mode in SQLite's header.
const PAGE_SIZE_OFFSET: usize = 16;
const MODE_OFFSET: usize = 18;
const WAL_MODE: [u8; 2] = [2, 2];

/// The open files. All snapshots of a file must learn of its checkpoints, also those of an earlier writer.
static OPEN: Mutex<BTreeMap<PathBuf, Weak<Storage>>> = Mutex::new(BTreeMap::new());

/// The content of a file between two checkpoints.
#[derive(Default)]
pub(crate) struct Epoch {
    pub(crate) page_count: u32,
    /// It is set before the next checkpoint changes the file.
    next: OnceLock<(Option<RollbackJournal>, Arc<Epoch>)>,
}

impl Epoch {
    fn end(self: &mut Arc<Self>, journal: Option<RollbackJournal>, page_count: u32) {
        let next = Arc::new(Self { page_count, next: OnceLock::new() });
        assert!(self.next.set((journal, Arc::clone(&next))).is_ok(), "an epoch ends once");
        *self = next;
    }
}

pub(crate) struct Storage {
    path: PathBuf,
    file: File,
    checksums: Checksums,
    has_corrupt_page: AtomicBool,
    /// It is locked while the file changes.
    current: Mutex<Arc<Epoch>>,
}

impl Storage {
    pub(crate) fn open(path: &Path) -> rusqlite::Result<(Arc<Self>, Arc<Epoch>)> {
        let storage = Self::find(path).map_err(io_error)?;
        let mut current = locked(&storage.current);
        let page_count = storage.recover()?;
        if page_count != current.page_count {
            current.end(None, page_count);
        }
        Ok((Arc::clone(&storage), Arc::clone(&current)))
    }

    fn find(path: &Path) -> io::Result<Arc<Self>> {
        let mut open = locked(&OPEN);
        if let Some(storage) =
            open.get(path).and_then(Weak::upgrade).filter(|it| it.length_at_path().is_some())
        {
            return Ok(storage);
        }
        let file = File::options().read(true).write(true).open(path)?;
        let storage = Arc::new(Self {
            path: path.to_owned(),
            file,
            checksums: Checksums::open(path)?,
            has_corrupt_page: AtomicBool::default(),
            current: Mutex::default(),
        });
        open.retain(|_, storage| storage.strong_count() > 0);
        open.insert(path.to_owned(), Arc::downgrade(&storage));
        Ok(storage)
    }

    /// Lets SQLite roll back an interrupted checkpoint, or apply a write-ahead log. Returns the number of pages.
    fn recover(&self) -> rusqlite::Result<u32> {
        let mut header = [0; PAGE_BYTES];
        self.read_file(0, &mut header).map_err(io_error)?;
        let has_log = header[MODE_OFFSET..].starts_with(&WAL_MODE);
        // In that mode, a commit does not change the counter.
        if has_log {
            self.checksums.clear().map_err(io_error)?;
        }
        if has_log || rollback_journal::path_of(&self.path).exists() {
            // The default VFS would map a file, which raises SIGBUS on a full disk.
            let connection = Connection::open_with_flags_and_vfs(
                &self.path,
                OpenFlags::SQLITE_OPEN_READ_WRITE,
                "unix-excl",
            )?;
            connection.execute_batch("SELECT count(*) FROM sqlite_schema; PRAGMA journal_mode = DELETE")?;
            self.read_file(0, &mut header).map_err(io_error)?;
            // SQLite leaves an incomplete journal behind.
            std::fs::remove_file(rollback_journal::path_of(&self.path)).ok();
        }
        // SQLite in another process would roll back a checkpoint that is being written.
        fcntl_lock(&self.file, FlockOperation::NonBlockingLockExclusive)
            .map_err(|error| io_error(format!("cannot lock {}: {error}", self.path.display())))?;
        let length = self.file.metadata().map_err(io_error)?.len();
        if length > 0 && header[PAGE_SIZE_OFFSET..MODE_OFFSET] != (PAGE_BYTES as u16).to_be_bytes() {
            return Err(corruption(format!("{} has an invalid header", self.path.display())));
        }
        if length == 0 || !self.checksums.applies_to(&header).map_err(io_error)? {
            self.checksums.clear().map_err(io_error)?;
        }
        let page_count = u32::try_from(length / PAGE_BYTES as u64).map_err(corruption)?;
        let read_page = |number| {
            let mut page = [0; PAGE_BYTES];
            self.read_file(number, &mut page).map(|()| page)
        };
        match self.checksums.complete(page_count, read_page) {
            // The database must stay readable on a full disk.
            Err(error) if error.kind() != ErrorKind::StorageFull => Err(io_error(error)),
            _ => Ok(page_count),
        }
    }

    /// Returns `None` if the file was removed or replaced.
    fn length_at_path(&self) -> Option<u64> {
        let (named, own) = (self.path.metadata().ok()?, self.file.metadata().ok()?);
        ((named.dev(), named.ino()) == (own.dev(), own.ino())).then_some(own.len())
    }

    pub(crate) fn is_suspect(&self) -> bool {
        let current = locked(&self.current);
        self.has_corrupt_page.swap(false, Ordering::Relaxed)
            || self.length_at_path() < Some(offset_of(current.page_count))
    }

    fn corrupt_page(&self, number: u32) -> io::Error {
        self.has_corrupt_page.store(true, Ordering::Relaxed);
        let message = format!("page {} of {} has a wrong checksum", number + 1, self.path.display());
        io::Error::new(ErrorKind::InvalidData, message)
    }

    fn directory(&self) -> &Path {
        self.path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    pub(crate) fn temporary_file(&self) -> io::Result<File> {
        tempfile::tempfile_in(self.directory())
    }

    /// A page beyond the end has zeros.
    fn read_file(&self, number: u32, page: &mut Page) -> io::Result<()> {
        match self.file.read_exact_at(page, offset_of(number)) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => page.fill(0),
            result => result?,
        }
        Ok(())
    }

    pub(crate) fn read(&self, mut epoch: &Epoch, number: u32, page: &mut Page) -> io::Result<()> {
        // If no journal has the page after these reads, no checkpoint had started to overwrite it.
        self.read_file(number, page)?;
        let is_valid = self.checksums.accepts(number, page)?;
        while let Some((journal, next)) = epoch.next.get() {
            if let Some(result) = journal.as_ref().and_then(|journal| journal.read(number, page)) {
                return result;
            }
            // A journal omits the empty pages that are truncated.
            if number >= next.page_count {
                page.fill(0);
                return Ok(());
            }
            epoch = next;
        }
        if is_valid { Ok(()) } else { Err(self.corrupt_page(number)) }
    }

    /// Replaces the content by a snapshot of the current epoch.
    pub(crate) fn write(&self, snapshot: &Snapshot) -> io::Result<Arc<Epoch>> {
        let (mut current, changed) = (locked(&self.current), snapshot.changed());
        if !Arc::ptr_eq(&current, &snapshot.epoch)
            || self.length_at_path() < Some(offset_of(current.page_count))
        {
            return Err(io::Error::other(format!(
                "{} was removed or changed while it was open",
                self.path.display()
            )));
        }
        if changed.is_empty() {
            return Ok(Arc::clone(&current));
        }
        let (directory, mut page, mut old) =
            (File::open(self.directory())?, [0; PAGE_BYTES], [0; PAGE_BYTES]);
        let mut journal = RollbackJournal::create(&self.path)?;
        for number in changed.iter().copied().chain(snapshot.page_count..current.page_count) {
            let (exists, remains) = (number < current.page_count, number < snapshot.page_count);
            if exists {
                self.read(&current, number, &mut old)?;
            }
            if exists && (remains || old != [0; PAGE_BYTES]) {
                journal.append(number, &old)?;
            }
            if remains {
                snapshot.read(number, &mut page)?;
                self.checksums.replace(number, [if exists { &old } else { &page }, &page])?;
            }
        }
        self.checksums.sync()?;
        journal.activate(current.page_count)?;
        directory.sync_all()?;
        current.end(Some(journal), snapshot.page_count);
        for number in changed {
            snapshot.read(number, &mut page)?;
            self.file.write_all_at(&page, offset_of(number))?;
        }
        self.file.set_len(offset_of(snapshot.page_count))?;
        self.file.sync_data()?;
        std::fs::remove_file(rollback_journal::path_of(&self.path))?;
        directory.sync_all()?;
        self.checksums.truncate(snapshot.page_count).map(|()| Arc::clone(&current))
    }
}
