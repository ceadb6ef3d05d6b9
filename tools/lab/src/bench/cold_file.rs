//! Rows of a lone engine that are in a file instead of in memory, as a partition does it.

use std::io;
use std::path::Path;

use tidemill_core::io::{File, Files, OpenOptions, RealFiles};
use tidemill_engine::Engine;
use tidemill_engine::table::{ColdBatch, ColdSearch, SEGMENT_BYTES, SearchFor, WantedRows};

/// The file, and how much stays in memory.
pub struct ColdFile {
    files: RealFiles,
    file: File,
    length: u64,
    hot_bytes_max: usize,
    batch: ColdBatch,
}

impl ColdFile {
    /// A file without a name in this directory, for rows beyond so many bytes.
    ///
    /// # Errors
    /// It cannot be created.
    pub(crate) fn create(directory: &Path, hot_bytes_max: usize) -> io::Result<Self> {
        let (files, path) = (RealFiles, directory.join("tidemill-bench-state.tmp"));
        let options = OpenOptions { write: true, create: true, ..OpenOptions::default() };
        let file = files.open(&path, options)?;
        files.unlink(&path)?;
        Ok(Self { files, file, length: 0, hot_bytes_max, batch: ColdBatch::default() })
    }

    /// Writes rows until few enough are in memory, a whole segment at a time.
    pub fn shrink(&mut self, engine: &mut Engine) {
        let mut spilling = engine.spilling();
        while spilling.spillable_bytes() > self.hot_bytes_max + 2 * SEGMENT_BYTES {
            while spilling.search(&mut self.batch, SearchFor::Room) == ColdSearch::More {}
            if self.batch.is_empty() {
                return;
            }
            let segment = spilling.begin_segment(self.length, &self.batch);
            self.files.write_at(&self.file, self.length, self.batch.bytes()).expect("the disk has room");
            self.length += self.batch.bytes().len() as u64;
            spilling.freeze(segment, &self.batch, SearchFor::Room);
            self.batch.clear();
        }
    }

    /// Gives the open snapshot the rows of the next segment, if it waits for some.
    pub fn give_segment(&self, engine: &mut Engine) {
        let mut spilling = engine.spilling();
        let Some(range) = spilling.wanted_segment() else { return };
        let mut bytes = vec![0; range.length];
        self.files.read_at(&self.file, range.start, &mut bytes).expect("the disk can be read");
        spilling.give_segment(range.segment, &bytes).expect("the bytes that were written");
    }

    /// Reads rows back.
    pub fn thaw(&self, engine: &mut Engine, rows: &[WantedRows]) {
        let mut spilling = engine.spilling();
        for row in rows {
            let range = spilling.place_of(row);
            let mut bytes = vec![0; (range.end - range.start) as usize];
            self.files.read_at(&self.file, range.start, &mut bytes).expect("the disk can be read");
            spilling.thaw(row, &bytes).expect("the bytes that were written");
        }
    }
}
