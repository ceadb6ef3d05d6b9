//! Evicts and reloads rows on a thread that may block: while a snapshot is loaded and while the log is replayed.

use std::io;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, Files, IoError};
use tidemill_engine::table::{ColdBatch, ColdSearch, SearchFor, WantedRows, split_address};
use tidemill_engine::{Spilling, StateLoader};

use super::READ_ATTEMPTS;
use super::files::{Health, SpillFiles, SpillSettings};

/// The spill files of a state that is being loaded. If it is dropped, it deletes the files that it has created.
pub(crate) struct BlockingSpill<'a> {
    files: &'a dyn Files,
    settings: &'a SpillSettings,
    spill: SpillFiles,
    /// The files that existed before. Checkpoints may refer to them.
    inherited: Vec<u32>,
    has_failed: bool,
    batch: ColdBatch,
}

impl Drop for BlockingSpill<'_> {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.spill.tail = None;
            self.delete_unless(|_| false);
        }
    }
}

impl<'a> BlockingSpill<'a> {
    pub(crate) fn new(files: &'a dyn Files, settings: &'a SpillSettings, spill: SpillFiles) -> Self {
        let inherited = spill.by_number.keys().copied().filter(|_| !settings.is_temporary).collect();
        Self { files, settings, spill, inherited, has_failed: false, batch: ColdBatch::default() }
    }

    /// Hands the files to the next owner of the state.
    pub(crate) fn into_files(mut self) -> SpillFiles {
        std::mem::take(&mut self.spill)
    }

    fn delete_unless(&mut self, is_used: impl Fn(u32) -> bool) {
        let paths = self.spill.close_unless(|number| is_used(number) || self.inherited.contains(&number));
        for path in paths.iter().filter(|_| !self.settings.is_temporary) {
            // If this fails, the next start deletes the file.
            let _ = self.files.unlink(path);
        }
    }

    /// Evicts rows until the rest fit in memory. If the disk fails, the others stay.
    pub(crate) fn shrink(&mut self, mut spilling: Spilling<'_>) {
        let settings = self.settings;
        let is_too_large = |spilling: &Spilling<'_>| spilling.spillable_bytes() > settings.hot_bytes_max;
        while !self.has_failed && is_too_large(&spilling) {
            while spilling.search(&mut self.batch, SearchFor::Room) == ColdSearch::More
                && is_too_large(&spilling)
            {}
            if self.batch.is_empty() {
                return;
            }
            if let Some(start) = self.write() {
                let segment = spilling.begin_segment(start, &self.batch);
                spilling.freeze(segment, &self.batch, SearchFor::Room);
                self.compact(&mut spilling);
            }
            self.batch.clear();
        }
    }

    /// Compacts one segment, so that a long replay cannot fill the disk. Inherited files are left to the partition.
    fn compact(&mut self, spilling: &mut Spilling<'_>) {
        let mut used = spilling.used_files().clone();
        used.retain(|number, _| !self.inherited.contains(number));
        self.delete_unless(|number| used.contains_key(&number));
        if let Some(file) = self.spill.choose_for_compaction(&used, self.settings.file_bytes) {
            let rows = spilling.vacate_segment(file);
            // Unreadable rows stay in the file, and the error is reported when they are needed.
            let _ = self.thaw(spilling, &rows);
        }
    }

    /// Once the loader has filled the memory, writes its further rows directly to the files.
    pub(crate) fn shrink_loading(&mut self, loader: &mut StateLoader) {
        if !self.has_failed && loader.spillable_bytes() > self.settings.hot_bytes_max {
            loader.begin_spilling();
        }
        while loader.take_staged(&mut self.batch) {
            match self.write() {
                Some(start) => loader.keep(start, &self.batch),
                None => loader.give_up(&self.batch),
            }
            self.batch.clear();
        }
    }

    /// Appends the batch. Returns its address, or `None` after an error.
    fn write(&mut self) -> Option<u64> {
        let written = self.try_write().inspect_err(|error| {
            tracing::warn!("cannot write the spill file, so rows stay in memory for now: {error}");
            (self.has_failed, self.spill.tail) = (true, None);
        });
        written.ok()
    }

    fn try_write(&mut self) -> Result<u64, IoError> {
        if self.spill.tail.is_none() {
            self.spill.start_tail(self.settings.create(self.files)?);
        }
        let (start, bytes) = (self.spill.next_address().expect("there is a tail"), self.batch.bytes());
        let mut buffer = AlignedBuffer::new(bytes.len().next_multiple_of(BLOCK_BYTES));
        buffer[..bytes.len()].copy_from_slice(bytes);
        let (copies, offset) = self.spill.locate(start);
        copies.iter().try_for_each(|copy| self.files.write_at(copy, offset, &buffer))?;
        self.spill.note_appended(buffer.len(), self.settings.file_bytes);
        Ok(start)
    }

    /// Reloads rows into memory.
    ///
    /// # Errors
    /// They cannot be read from either copy.
    pub(crate) fn thaw(&mut self, spilling: &mut Spilling<'_>, rows: &[WantedRows]) -> io::Result<()> {
        for wanted in rows {
            let address = spilling.place_of(wanted).start;
            let skipped = address as usize % BLOCK_BYTES;
            let mut buffer = AlignedBuffer::new(skipped + wanted.byte_count());
            for attempt in 0.. {
                let (copies, offset) = self.spill.locate(address - skipped as u64);
                let read = self.files.read_at(&copies[attempt % copies.len()], offset, &mut buffer);
                let thawed = read.map_err(io::Error::from).and_then(|_| {
                    spilling
                        .thaw(wanted, &buffer[skipped..][..wanted.byte_count()])
                        .map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
                });
                match thawed {
                    Ok(_) => break,
                    Err(error) if attempt + 1 == READ_ATTEMPTS => return Err(error),
                    Err(_) => self.spill.report(split_address(address).0, Health::Degraded),
                }
            }
        }
        Ok(())
    }
}
