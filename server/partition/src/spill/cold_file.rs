//! The file of the rows that are not in memory, and its use by threads that may block: while a snapshot is loaded and the
//! log is replayed.

use std::path::{Path, PathBuf};

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, IoError, OpenOptions};
use tidemill_engine::table::{ColdBatch, ColdSearch, SearchFor, WantedRows};
use tidemill_engine::{Spilling, StateLoader};

use crate::snapshot::hexadecimal;

/// The names of such files end with this, behind a number.
pub(crate) const ROWS_SUFFIX: &str = ".rows";
/// Another thread may create one at the same time.
const CREATE_ATTEMPTS: u64 = 8;
/// `EEXIST`.
const EXISTS: i32 = 17;
/// `EINVAL`: the answer of filesystems that do not support O_DIRECT.
const REFUSED: i32 = 22;

/// Where the file is, and which rows go there.
#[derive(Clone, Debug)]
pub struct ColdFileSettings {
    /// Its directory.
    pub directory: PathBuf,
    /// Whether to write past the page cache where the filesystem allows.
    pub direct: bool,
    /// Rows beyond so many bytes leave memory.
    pub hot_bytes_max: usize,
    /// Beyond so many the disk has copies.
    pub copied_above: usize,
}

impl ColdFileSettings {
    /// For readers of a state, who keep so many bytes of its rows in memory and the others in `directory`.
    pub fn for_readers(directory: &Path, hot_bytes_max: usize) -> Self {
        Self { directory: directory.to_owned(), direct: false, hot_bytes_max, copied_above: usize::MAX }
    }

    /// Creates a file of rows. The next start removes it unless a checkpoint needs it.
    pub(super) fn create(&self, files: &dyn Files) -> Result<File, IoError> {
        let numbers = files.list(&self.directory)?.into_iter();
        let numbers = numbers.filter_map(|entry| hexadecimal(entry.name.strip_suffix(ROWS_SUFFIX)?));
        let next = numbers.max().unwrap_or(0) + 1;
        let direct = self.direct;
        let options =
            OpenOptions { write: true, create: true, exclusive: true, direct, ..OpenOptions::default() };
        let mut number = next;
        loop {
            let path = self.directory.join(format!("{number:016x}{ROWS_SUFFIX}"));
            match open_rows(files, &path, options) {
                // A helper thread has just created one as well.
                Err(error) if error.errno == EXISTS && number - next < CREATE_ATTEMPTS => number += 1,
                created => return created,
            }
        }
    }
}

/// Opens or creates a file of rows, past the page cache where the filesystem allows.
pub(crate) fn open_rows(files: &dyn Files, path: &Path, options: OpenOptions) -> Result<File, IoError> {
    match files.open(path, options) {
        Err(error) if options.direct && error.errno == REFUSED => {
            files.open(path, OpenOptions { direct: false, exclusive: false, ..options })
        }
        opened => opened,
    }
}

/// Takes rows out of memory on a thread that may block.
pub(crate) struct BlockingSpill<'a> {
    files: &'a dyn Files,
    settings: &'a ColdFileSettings,
    file: Option<File>,
    /// Whether the file is of no use if the state is not used.
    has_created: bool,
    has_failed: bool,
    batch: ColdBatch,
}

impl Drop for BlockingSpill<'_> {
    fn drop(&mut self) {
        let file = self.file.take().filter(|_| self.has_created && !std::thread::panicking());
        // What is left, the next start removes.
        let _ = file.map(|file| self.files.unlink(file.path()));
    }
}

impl<'a> BlockingSpill<'a> {
    /// For a state whose cold rows are in `file`, if it has some.
    pub(crate) fn new(files: &'a dyn Files, settings: &'a ColdFileSettings, file: Option<File>) -> Self {
        Self { files, settings, file, has_created: false, has_failed: false, batch: ColdBatch::default() }
    }

    /// The file, for who goes on with the state.
    pub(crate) fn into_file(mut self) -> Option<File> {
        self.file.take()
    }

    /// Takes rows out of memory until there are few enough. If the disk fails, the others stay.
    pub(crate) fn shrink(&mut self, mut spilling: Spilling<'_>) {
        while !self.has_failed && spilling.spillable_bytes() > self.settings.hot_bytes_max {
            let is_enough =
                |spilling: &Spilling<'_>| spilling.spillable_bytes() <= self.settings.hot_bytes_max;
            while spilling.search(&mut self.batch, SearchFor::Room) == ColdSearch::More
                && !is_enough(&spilling)
            {}
            if self.batch.is_empty() {
                return;
            }
            let range = spilling.begin_segment(self.batch.bytes().len());
            match self.write(range.start) {
                Ok(()) => spilling.freeze(range.segment, &self.batch, SearchFor::Room),
                Err(error) => {
                    self.fail(&error);
                    spilling.give_up(range.segment);
                }
            }
            self.batch.clear();
        }
    }

    /// The same while a snapshot is loaded: once there are enough rows in memory, later ones go to the file.
    pub(crate) fn shrink_loading(&mut self, loader: &mut StateLoader) {
        if !self.has_failed && loader.spillable_bytes() > self.settings.hot_bytes_max {
            loader.begin_spilling();
        }
        while loader.take_staged(&mut self.batch) {
            let range = loader.begin_segment(self.batch.bytes().len());
            match self.write(range.start) {
                Ok(()) => loader.keep(range.segment, &self.batch),
                Err(error) => {
                    self.fail(&error);
                    loader.give_up(range.segment, &self.batch);
                }
            }
            self.batch.clear();
        }
    }

    fn fail(&mut self, error: &IoError) {
        tracing::warn!("cannot write the spill file, so rows stay in memory for now: {error}");
        self.has_failed = true;
    }

    fn write(&mut self, start: u64) -> Result<(), IoError> {
        let file = match &self.file {
            Some(file) => file,
            None => {
                self.has_created = true;
                self.file.insert(self.settings.create(self.files)?)
            }
        };
        let bytes = self.batch.bytes();
        let mut buffer = AlignedBuffer::new(bytes.len());
        buffer[..bytes.len()].copy_from_slice(bytes);
        self.files.write_at(file, start, &buffer)
    }

    /// Takes rows back into memory.
    ///
    /// # Errors
    /// They cannot be read.
    pub(crate) fn thaw(&mut self, spilling: &mut Spilling<'_>, rows: &[WantedRows]) -> Result<(), String> {
        let file = self.file.as_ref().expect("cold rows are in a file");
        for wanted in rows {
            let place = spilling.place_of(wanted);
            let offset = place.start / BLOCK_BYTES as u64 * BLOCK_BYTES as u64;
            let (start, end) = ((place.start - offset) as usize, (place.end - offset) as usize);
            let mut buffer = AlignedBuffer::new(end);
            self.files.read_at(file, offset, &mut buffer).map_err(|error| error.to_string())?;
            spilling.thaw(wanted, &buffer[start..end]).map_err(|error| error.to_string())?;
        }
        Ok(())
    }
}
