//! Writes [SQLite's rollback journal](https://www.sqlite.org/fileformat.html#the_rollback_journal), so that SQLite itself
//! undoes an interrupted checkpoint.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::{PAGE_BYTES, Page, companion};

const MAGIC: [u8; 8] = [0xd9, 0xd5, 0x05, 0xf9, 0x20, 0xa1, 0x63, 0xd7];
/// The header fills one sector.
const SECTOR_BYTES: usize = 4096;
/// A record has the page's number, its content and a checksum.
const RECORD_BYTES: usize = 4 + PAGE_BYTES + 4;
/// The checksum adds the bytes at this distance, from the end of the page.
const CHECKSUM_STEP: usize = 200;
/// The initial value of the checksums. It need not be random, because a file is never reused.
const NONCE: u32 = 1;

pub(crate) fn path_of(database: &Path) -> PathBuf {
    companion(database, "-journal")
}

/// The previous content of the pages that a checkpoint replaces. It can be read after its file is removed.
pub(crate) struct RollbackJournal {
    file: File,
    /// Ascending.
    pages: Vec<u32>,
}

fn offset_of(record: usize) -> u64 {
    (SECTOR_BYTES + record * RECORD_BYTES) as u64
}

impl RollbackJournal {
    pub(crate) fn create(database: &Path) -> io::Result<Self> {
        Ok(Self { file: File::create_new(path_of(database))?, pages: Vec::new() })
    }

    pub(crate) fn append(&mut self, number: u32, page: &Page) -> io::Result<()> {
        assert!(self.pages.last() < Some(&number), "pages are appended in order");
        let sum: u32 = page
            .iter()
            .skip(PAGE_BYTES % CHECKSUM_STEP)
            .step_by(CHECKSUM_STEP)
            .map(|byte| u32::from(*byte))
            .sum();
        let record = [&(number + 1).to_be_bytes()[..], page, &(NONCE + sum).to_be_bytes()].concat();
        self.file.write_all_at(&record, offset_of(self.pages.len()))?;
        self.pages.push(number);
        Ok(())
    }

    /// Makes it durable. The checksums are weak, so the header follows only when all records are on the disk.
    pub(crate) fn activate(&self, page_count: u32) -> io::Result<()> {
        self.file.sync_data()?;
        let fields = [self.pages.len() as u32, NONCE, page_count, SECTOR_BYTES as u32, PAGE_BYTES as u32];
        let mut header = [&MAGIC, fields.map(u32::to_be_bytes).as_flattened()].concat();
        header.resize(SECTOR_BYTES, 0);
        self.file.write_all_at(&header, 0)?;
        self.file.sync_data()
    }

    /// Returns `None` if it does not have the page.
    pub(crate) fn read(&self, number: u32, page: &mut Page) -> Option<io::Result<()>> {
        self.pages
            .binary_search(&number)
            .ok()
            .map(|record| self.file.read_exact_at(page, offset_of(record) + 4))
    }
}
