//! The checksums of a database's pages, in the file `NAME-checksums`. The database itself keeps SQLite's format.
//!
//! ```text
//! file   an entry for SQLite's change counter, then one for the checksum of each page
//! entry  the values before and after the last change (u32 each), and the XXH3 of both, seeded with the entry's offset (u64)
//! ```
//!
//! A checkpoint flushes the entries before it changes the pages, so they also match after a rollback. A missing or corrupt entry
//! accepts any page, and is replaced when the file is opened. Another change counter means that another program has written
//! the database, so that no entry applies.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;

use twox_hash::XxHash3_64;

use crate::{Page, companion};

const ENTRY_BYTES: usize = 16;
/// The entries that are checked with one read.
const BATCH_ENTRIES: u32 = 4096;
/// SQLite's header has the change counter at both of these offsets.
const COUNTER_OFFSETS: [usize; 2] = [24, 92];

type Entry = [u8; ENTRY_BYTES];

pub(crate) struct Checksums(File);

fn offset_of(page: u32) -> u64 {
    (u64::from(page) + 1) * ENTRY_BYTES as u64
}

fn checksum(page: &Page) -> u32 {
    XxHash3_64::oneshot(page) as u32
}

fn counters(header: &Page) -> [u32; 2] {
    COUNTER_OFFSETS.map(|offset| u32::from_be_bytes(header.as_chunks().0[offset / 4]))
}

fn encode(offset: u64, [before, after]: [u32; 2]) -> Entry {
    let values = u64::from(before) | u64::from(after) << 32;
    let hash = XxHash3_64::oneshot_with_seed(offset, &values.to_le_bytes());
    (u128::from(values) | u128::from(hash) << 64).to_le_bytes()
}

fn decode(offset: u64, entry: &Entry) -> Option<[u32; 2]> {
    let values = [0, 1].map(|at| u32::from_le_bytes(entry.as_chunks().0[at]));
    (encode(offset, values) == *entry).then_some(values)
}

impl Checksums {
    pub(crate) fn open(database: &Path) -> io::Result<Self> {
        let path = companion(database, "-checksums");
        File::options().read(true).write(true).create(true).truncate(false).open(path).map(Self)
    }

    fn read(&self, offset: u64) -> io::Result<Option<[u32; 2]>> {
        let mut entry = Entry::default();
        match self.0.read_exact_at(&mut entry, offset) {
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(None),
            result => result.map(|()| decode(offset, &entry)),
        }
    }

    fn write(&self, offset: u64, values: [u32; 2]) -> io::Result<()> {
        self.0.write_all_at(&encode(offset, values), offset)
    }

    pub(crate) fn accepts(&self, number: u32, page: &Page) -> io::Result<bool> {
        Ok(self.read(offset_of(number))?.is_none_or(|values| values.contains(&checksum(page))))
    }

    /// Whether the entries belong to the database with this first page. If its two counters differ, it is corrupt.
    pub(crate) fn applies_to(&self, header: &Page) -> io::Result<bool> {
        let [counter, repeated] = counters(header);
        Ok(self.read(0)?.is_some_and(|values| counter != repeated || values.contains(&counter)))
    }

    /// Accepts both the current and the next content of a page.
    pub(crate) fn replace(&self, number: u32, pages: [&Page; 2]) -> io::Result<()> {
        if number == 0 {
            self.write(0, pages.map(|header| counters(header)[0]))?;
        }
        self.write(offset_of(number), pages.map(checksum))
    }

    /// Computes the missing entries from the pages as they are.
    pub(crate) fn complete(
        &self,
        page_count: u32,
        read_page: impl Fn(u32) -> io::Result<Page>,
    ) -> io::Result<()> {
        self.truncate(page_count)?;
        for first in (0..page_count).step_by(BATCH_ENTRIES as usize) {
            let mut entries = vec![Entry::default(); BATCH_ENTRIES.min(page_count - first) as usize];
            self.0.read_exact_at(entries.as_flattened_mut(), offset_of(first))?;
            for (number, entry) in (first..).zip(&entries) {
                if decode(offset_of(number), entry).is_none() {
                    self.replace(number, [&read_page(number)?; 2])?;
                }
            }
        }
        Ok(())
    }

    pub(crate) fn truncate(&self, page_count: u32) -> io::Result<()> {
        self.0.set_len(offset_of(page_count))
    }

    /// Durably removes all entries.
    pub(crate) fn clear(&self) -> io::Result<()> {
        if self.0.metadata()?.len() == 0 { Ok(()) } else { self.0.set_len(0).and_then(|()| self.sync()) }
    }

    pub(crate) fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }
}
