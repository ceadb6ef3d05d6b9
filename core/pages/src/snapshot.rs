//! The content of a database at one commit: its file as of a checkpoint, and the pages that have changed since.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::storage::{Epoch, Storage};
use crate::{Durable, PAGE_BYTES, Page, offset_of};

/// The changed pages are divided among this many maps, so that a small commit copies few entries.
const MAP_COUNT: usize = 256;

#[derive(Clone)]
enum Location {
    Memory(Arc<Page>),
    Spilled(Arc<File>, u32),
}

/// Changed pages by number, each with the version in which it was written.
type Changes = BTreeMap<u32, (u64, Location)>;

/// An unchanging state of a database. It keeps the disk space of the pages that later checkpoints replace.
#[derive(Clone)]
pub struct Snapshot {
    pub(crate) storage: Arc<Storage>,
    pub(crate) epoch: Arc<Epoch>,
    changes: Arc<[Arc<Changes>; MAP_COUNT]>,
    pub(crate) page_count: u32,
    /// The number of checkpoints that were started before it.
    pub(crate) version: u64,
    lineage: u64,
}

impl Snapshot {
    /// The durable content of an existing file. It waits for a checkpoint that is being written.
    ///
    /// # Errors
    /// The file is corrupt, another process is using it, or the disk failed.
    pub fn open(path: &Path) -> rusqlite::Result<Self> {
        static LINEAGE: AtomicU64 = AtomicU64::new(1);
        let ((storage, epoch), empty) = (Storage::open(path)?, Arc::default());
        let (changes, lineage) =
            (Arc::new(std::array::from_fn(|_| Arc::clone(&empty))), LINEAGE.fetch_add(1, Ordering::Relaxed));
        Ok(Self { storage, page_count: epoch.page_count, epoch, changes, version: 0, lineage })
    }

    /// Identifies the writer. A connection caches its schema, so it must only read snapshots of one lineage.
    pub fn lineage(&self) -> u64 {
        self.lineage
    }

    /// Whether the file has lost its name or its length, or a corrupt page was read since the last call. It waits for a
    /// checkpoint that is being written.
    pub fn is_suspect(&self) -> bool {
        self.storage.is_suspect()
    }

    /// Reads every page.
    ///
    /// # Errors
    /// A page is corrupt, or the disk failed.
    pub fn verify(&self) -> io::Result<()> {
        let mut page = [0; PAGE_BYTES];
        (0..self.page_count).try_for_each(|number| self.read(number, &mut page))
    }

    /// Copies it to an unnamed database file.
    ///
    /// # Errors
    /// As for [`Self::verify`].
    pub fn to_file(&self) -> io::Result<File> {
        let (mut out, mut page) =
            (io::BufWriter::with_capacity(1 << 20, self.storage.temporary_file()?), [0; PAGE_BYTES]);
        for number in 0..self.page_count {
            self.read(number, &mut page)?;
            out.write_all(&page)?;
        }
        io::Seek::rewind(&mut out)?;
        Ok(out.into_inner()?)
    }

    pub(crate) fn read(&self, number: u32, page: &mut Page) -> io::Result<()> {
        match self.changes[number as usize % MAP_COUNT].get(&number) {
            Some((_, Location::Memory(content))) => *page = **content,
            Some((_, Location::Spilled(file, at))) => file.read_exact_at(page, offset_of(*at))?,
            None => self.storage.read(&self.epoch, number, page)?,
        }
        Ok(())
    }

    /// The numbers of the changed pages, ascending.
    pub(crate) fn changed(&self) -> Vec<u32> {
        let numbers = self.changes.iter().flat_map(|map| map.keys().copied());
        let mut numbers = Vec::from_iter(numbers.filter(|number| *number < self.page_count));
        numbers.sort_unstable();
        numbers
    }
}

impl std::fmt::Debug for Snapshot {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Snapshot").field("page_count", &self.page_count).finish_non_exhaustive()
    }
}

/// Stores a writer's changed pages.
pub(crate) struct WriteBuffer {
    memory_count: usize,
    memory_count_max: usize,
    /// The pages of this version that did not fit. The file only grows, because snapshots share it.
    spill: Option<Arc<File>>,
    spilled_count: u32,
}

impl WriteBuffer {
    pub(crate) fn new(memory_bytes: usize) -> Self {
        Self { memory_count: 0, memory_count_max: memory_bytes / PAGE_BYTES, spill: None, spilled_count: 0 }
    }

    pub(crate) fn dirty_count(&self, snapshot: &Snapshot) -> usize {
        self.memory_count
            + (self.spilled_count + snapshot.epoch.page_count.saturating_sub(snapshot.page_count)) as usize
    }

    pub(crate) fn write(&mut self, snapshot: &mut Snapshot, number: u32, page: &Page) -> io::Result<()> {
        let map = Arc::make_mut(&mut Arc::make_mut(&mut snapshot.changes)[number as usize % MAP_COUNT]);
        let is_in_memory = matches!(map.get(&number), Some((_, Location::Memory(_))));
        let location = if is_in_memory || self.memory_count < self.memory_count_max {
            self.memory_count += usize::from(!is_in_memory);
            Location::Memory(Arc::new(*page))
        } else {
            let file = match &self.spill {
                Some(file) => file,
                None => self.spill.insert(Arc::new(snapshot.storage.temporary_file()?)),
            };
            file.write_all_at(page, offset_of(self.spilled_count))?;
            self.spilled_count += 1;
            Location::Spilled(Arc::clone(file), self.spilled_count - 1)
        };
        map.insert(number, (snapshot.version, location));
        snapshot.page_count = snapshot.page_count.max(number + 1);
        Ok(())
    }

    pub(crate) fn next_version(&mut self, snapshot: &mut Snapshot) {
        snapshot.version += 1;
        (self.spill, self.spilled_count) = (None, 0);
    }

    pub(crate) fn release(&mut self, snapshot: &mut Snapshot, durable: Durable) {
        assert_eq!(durable.version + 1, snapshot.version, "one checkpoint runs at a time");
        (snapshot.epoch, self.memory_count) = (durable.epoch, 0);
        for map in Arc::make_mut(&mut snapshot.changes).iter_mut().filter(|map| !map.is_empty()) {
            let later = map.iter().filter(|(_, (version, _))| *version > durable.version);
            *map = Arc::new(later.map(|(number, change)| (*number, change.clone())).collect());
            self.memory_count +=
                map.values().filter(|(_, location)| matches!(location, Location::Memory(_))).count();
        }
    }
}
