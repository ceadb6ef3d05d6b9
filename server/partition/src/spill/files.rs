//! The spill files of a partition. They are append-only, and each is stored twice as protection against corruption.
//!
//! ```text
//! 0000002a.a.rows, 0000002a.b.rows    the two copies of file 0x2a: segments, each padded to a whole page
//! 0000002a.erase.rows                 empty: the file may have values that were deleted from the history
//! ```
//!
//! Only the *tail* file grows, and never after a restart. Release 0.2 deletes files with this suffix after a downgrade.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tidemill_core::io::{File, Files, IoError, OpenOptions};
use tidemill_engine::table::{spill_address, split_address};

/// The suffix of spill files.
pub(crate) const ROWS_SUFFIX: &str = ".rows";
/// The number of copies of each file.
pub(super) const COPY_COUNT: usize = 2;
/// A file may grow to this fraction of all files, so that the number of open files grows only logarithmically.
const FILE_FRACTION: u64 = 16;
/// The largest size at which a file is still appended to. Offsets have 32 bits.
const FILE_BYTES_MAX: u64 = 1 << 30;
/// Files are compacted while their obsolete bytes exceed this fraction of their used bytes.
const GARBAGE_FRACTION: u64 = 4;

/// The location of spill files, and the thresholds for using them.
#[derive(Clone, Debug)]
pub struct SpillSettings {
    pub(crate) directory: PathBuf,
    /// Whether to bypass the page cache where the filesystem allows it.
    pub(crate) direct: bool,
    /// Rows beyond this size are evicted from memory.
    pub(crate) hot_bytes_max: usize,
    /// Above this size, rows in memory are copied to the files.
    pub(crate) copied_above: usize,
    /// The smallest size at which a new file is started.
    pub(crate) file_bytes: u64,
    /// Whether files have only one copy and are unlinked as soon as they are created.
    pub(crate) is_temporary: bool,
    /// The last file number that was assigned.
    pub(crate) last_number: Arc<AtomicU32>,
}

impl SpillSettings {
    /// Settings for a reader of a snapshot, which keeps rows beyond `hot_bytes_max` in temporary files.
    pub fn for_readers(directory: &Path, hot_bytes_max: usize) -> Self {
        Self {
            directory: directory.to_owned(),
            direct: false,
            hot_bytes_max,
            copied_above: usize::MAX,
            file_bytes: crate::snapshot::CheckpointSettings::DEFAULT.file_bytes,
            is_temporary: true,
            last_number: Arc::default(),
        }
    }

    /// Creates an empty file with a new number. Blocking.
    pub(super) fn create(&self, files: &dyn Files) -> Result<(u32, Vec<File>), IoError> {
        static TEMPORARY_COUNT: AtomicU32 = AtomicU32::new(0);
        let direct = self.direct;
        let options =
            OpenOptions { write: true, create: true, exclusive: true, direct, ..OpenOptions::default() };
        for entry in files.list(&self.directory)? {
            self.last_number.fetch_max(file_number(&entry.name).unwrap_or(0), Ordering::Relaxed);
        }
        let number = self.last_number.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        if self.is_temporary {
            let name = format!("reader.{}.tmp", TEMPORARY_COUNT.fetch_add(1, Ordering::Relaxed));
            let file = open_file(files, &self.directory.join(name), options)?;
            return files.unlink(file.path()).map(|()| (number, vec![file]));
        }
        let [first, second] = paths(&self.directory, number);
        let first = open_file(files, &first, options)?;
        let second = open_file(files, &second, options).inspect_err(|_| _ = files.unlink(first.path()))?;
        Ok((number, vec![first, second]))
    }
}

fn paths(directory: &Path, number: u32) -> [PathBuf; COPY_COUNT] {
    ['a', 'b'].map(|copy| directory.join(format!("{number:08x}.{copy}{ROWS_SUFFIX}")))
}

/// The path of the file that makes an erasure survive a restart.
pub(super) fn erasure_marker(copy: &Path) -> PathBuf {
    copy.with_extension("").with_extension(format!("erase{ROWS_SUFFIX}"))
}

/// The number of the spill file with this name.
pub(crate) fn file_number(name: &str) -> Option<u32> {
    u32::from_str_radix(name.strip_suffix(ROWS_SUFFIX)?.split_once('.')?.0, 16).ok()
}

fn open_file(files: &dyn Files, path: &Path, options: OpenOptions) -> Result<File, IoError> {
    match files.open(path, options) {
        Err(error) if options.direct && error.is_invalid_argument() => {
            files.open(path, OpenOptions { direct: false, exclusive: false, ..options })
        }
        opened => opened,
    }
}

/// The condition of a spill file. A file that is not intact is compacted before all others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Health {
    #[default]
    Intact,
    /// One copy is missing or corrupt.
    Degraded,
    /// Some rows may be in neither copy, so no further checkpoint may refer to the file.
    Unusable,
}

/// An open spill file.
#[derive(Clone, Debug, Default)]
pub(crate) struct SpillFile {
    /// The copies that exist. There is at least one.
    pub(crate) copies: Vec<File>,
    /// The end of the last segment that was written completely.
    pub(crate) length: u32,
    /// Bytes after `length` that an earlier process wrote after its last checkpoint.
    excess: u64,
    pub(crate) health: Health,
    /// Whether it must be rewritten because history was deleted.
    pub(super) needs_erasure: bool,
}

impl SpillFile {
    fn bytes(&self) -> u64 {
        u64::from(self.length) + self.excess
    }

    pub(crate) fn into_paths(self) -> impl Iterator<Item = PathBuf> {
        let marker =
            self.copies.first().filter(|_| self.needs_erasure).map(|copy| erasure_marker(copy.path()));
        self.copies.into_iter().map(|copy| copy.path().to_owned()).chain(marker)
    }
}

/// Open spill files. They stay readable after they are deleted.
#[derive(Clone, Debug, Default)]
pub struct SpillFiles {
    pub(crate) by_number: BTreeMap<u32, SpillFile>,
    /// The file that is being appended to.
    pub(super) tail: Option<u32>,
}

impl SpillFiles {
    /// Also opens the files with these numbers and lengths, for reading. Returns false if both copies of one are
    /// missing or truncated. Blocking.
    pub(crate) fn open(
        &mut self,
        files: &dyn Files,
        directory: &Path,
        lengths: &BTreeMap<u32, u32>,
        direct: bool,
    ) -> Result<bool, IoError> {
        for (&number, &length) in lengths {
            if self.by_number.contains_key(&number) {
                continue;
            }
            let (mut file, mut complete_count) = (SpillFile { length, ..SpillFile::default() }, 0);
            for path in paths(directory, number) {
                let copy = match open_file(files, &path, OpenOptions { direct, ..OpenOptions::default() }) {
                    Err(error) if error.is_not_found() => continue,
                    copy => copy?,
                };
                if let Some(excess) = files.length(&copy)?.checked_sub(length.into()) {
                    (file.excess, complete_count) = (file.excess.max(excess), complete_count + 1);
                }
                file.copies.push(copy);
            }
            if complete_count == 0 {
                return Ok(false);
            }
            file.needs_erasure =
                match files.open(&erasure_marker(file.copies[0].path()), OpenOptions::default()) {
                    Err(error) if error.is_not_found() => false,
                    marker => marker.map(|_| true)?,
                };
            self.by_number.insert(number, file);
            if complete_count < COPY_COUNT {
                self.report(number, Health::Degraded);
            }
        }
        Ok(true)
    }

    /// The copies of the file that contains an address, and the offset in them. There are none for an unknown file.
    pub(crate) fn locate(&self, address: u64) -> (&[File], u64) {
        let (number, offset) = split_address(address);
        (self.by_number.get(&number).map_or(&[], |file| &file.copies), offset.into())
    }

    /// The size of all copies of all files.
    pub(crate) fn disk_bytes(&self) -> u64 {
        self.by_number.values().map(|file| file.bytes() * file.copies.len() as u64).sum()
    }

    /// Records a defect of a file.
    pub(crate) fn report(&mut self, number: u32, health: Health) {
        if let Some(file) = self.by_number.get_mut(&number).filter(|file| file.health < health) {
            let path = file.copies[0].path().display();
            tracing::error!(
                "a copy of the spill file {path} is corrupt or missing; its rows will be rewritten"
            );
            file.health = health;
        }
    }

    /// Makes a new file the tail.
    pub(super) fn start_tail(&mut self, (number, copies): (u32, Vec<File>)) {
        let former = self.by_number.insert(number, SpillFile { copies, ..SpillFile::default() });
        assert!(former.is_none() && self.tail.is_none(), "a new file follows a closed one");
        self.tail = Some(number);
    }

    /// The address for the next segment, or `None` if a new file is needed.
    pub(super) fn next_address(&self) -> Option<u64> {
        self.tail.map(|number| spill_address(number, self.by_number[&number].length))
    }

    /// Records that a segment was appended to all copies of the tail, and closes the tail if it is full.
    pub(super) fn note_appended(&mut self, length: usize, file_bytes: u64) {
        let all_bytes: u64 = self.by_number.values().map(SpillFile::bytes).sum();
        let tail =
            self.tail.and_then(|number| self.by_number.get_mut(&number)).expect("the tail was written");
        tail.length += length as u32;
        if tail.bytes() >= file_bytes.max(all_bytes / FILE_FRACTION).min(FILE_BYTES_MAX) {
            self.tail = None;
        }
    }

    /// Chooses a file to compact, if that is necessary, and stops appending to it. `used` has the used bytes of each
    /// file. No write may be in progress.
    pub(super) fn choose_for_compaction(
        &mut self,
        used: &BTreeMap<u32, u64>,
        file_bytes: u64,
    ) -> Option<u32> {
        let candidates = self.by_number.iter().filter_map(|(number, file)| {
            let used = used.get(number).copied().or((self.tail == Some(*number)).then_some(0))?;
            Some((*number, file, file.bytes().saturating_sub(used)))
        });
        let garbage: u64 = candidates.clone().map(|(.., garbage)| garbage).sum();
        let (number, file, _) = candidates
            .max_by_key(|(_, file, garbage)| (file.health, (garbage << 16) / file.bytes().max(1)))?;
        let garbage_max = used.values().sum::<u64>().max(file_bytes / 2) / GARBAGE_FRACTION;
        if file.health == Health::Intact && garbage <= garbage_max {
            return None;
        }
        self.tail.take_if(|tail| *tail == number);
        Some(number)
    }

    /// Closes the files that are neither needed nor the tail, and returns the paths to delete.
    pub(crate) fn close_unless(&mut self, is_needed: impl Fn(u32) -> bool) -> Vec<PathBuf> {
        let unused =
            self.by_number.extract_if(.., |number, _| self.tail != Some(*number) && !is_needed(*number));
        unused.flat_map(|(_, file)| file.into_paths()).collect()
    }
}
