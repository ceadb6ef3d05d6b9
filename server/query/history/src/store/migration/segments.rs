//! Converts the segments of releases 0.3 and 0.4, which release 0.5 has kept. Each is a SQLite database. Its table `chunk` has
//! the rows of each table in each block, compressed with zlib, and `bounds` has their number. The other tables are derived.

use std::io::Read;
use std::path::Path;

use flate2::bufread::ZlibDecoder;
use rusqlite::{Connection, Result};

use crate::archive::frame::file_error;
use crate::archive::{Bounds, Chunk, Format, Summary, manifest};
use crate::database::{self, corruption, io_error, is_corruption, page_error};
use crate::store::Store;
use crate::tables::TABLES;

const PAGE_BYTES: u64 = 4096;
/// The key of a chunk is its block, followed by this many bits for its table.
const TABLE_BITS: u32 = 8;

/// Returns `None` if a crash has interrupted the creation of the file.
fn open(path: &Path) -> Result<Option<Connection>> {
    // SQLite reads the rest of a partial page as zeros, unless its write-ahead log has the page.
    let length = path.metadata().map_err(file_error)?.len();
    if !length.is_multiple_of(PAGE_BYTES) && database::file_bytes(path) == length {
        return Err(corruption(format!("{} is truncated", path.display())));
    }
    let file = database::open_existing(path)?;
    match file.query_row("PRAGMA user_version", [], |row| row.get(0))? {
        0 => Ok(None),
        1 => Ok(Some(file)),
        version => Err(corruption(format!("{} has the unknown version {version}", path.display()))),
    }
}

fn decode(key: i64, stored: &[u8]) -> Result<Chunk> {
    let (table, mut plain) = (key as usize % (1 << TABLE_BITS), Vec::new());
    let read = ZlibDecoder::new(stored).read_to_end(&mut plain);
    read.map_err(|error| corruption(format!("cannot decompress an archived block: {error}")))?;
    let mut input = &plain[..];
    let chunk = (table < TABLES.len()).then(|| Chunk::take_plain(table, &mut input)).flatten();
    chunk.filter(|_| input.is_empty()).ok_or_else(|| corruption("an archived block is malformed"))
}

fn block(file: &Connection, number: i64) -> Result<Vec<Chunk>> {
    let mut statement = file.prepare_cached("SELECT key, data FROM main.chunk WHERE key >= ? AND key < ?")?;
    let take = |row: &rusqlite::Row<'_>| decode(row.get(0)?, row.get_ref(1)?.as_blob().map_err(corruption)?);
    statement.query_map([number << TABLE_BITS, (number + 1) << TABLE_BITS], take)?.collect()
}

/// The number of rows in all tables of all blocks. Block -1 stands for the whole segment.
fn row_count(file: &Connection) -> Result<i64> {
    let mut statement = file.prepare("SELECT data FROM main.bounds WHERE block = -1")?;
    let take = |row: &rusqlite::Row<'_>| {
        Ok(Bounds::decode(row.get_ref(0)?.as_blob().map_err(corruption)?)?.row_count)
    };
    statement.query_map([], take)?.sum()
}

impl Store {
    /// Replaces an earlier file of a segment, if there is one, and its entry in the manifest. The file is removed last, so
    /// release 0.5 can open the history after each step.
    pub(in crate::store) fn migrate_segment(
        &mut self,
        number: i64,
        listed: &mut Option<Summary>,
    ) -> Result<()> {
        let path = self.files.earlier_segment(number);
        if listed.as_ref().map_or_else(|| path.exists(), |it| it.format == Format::Earlier) {
            tracing::info!(partition = self.partition.get(), file = %path.display(), "converting a segment of the history");
            let converted = self.convert(number, &path, listed.is_some());
            if converted.as_ref().is_err_and(is_corruption) {
                database::quarantine(&path).map_err(io_error)?;
            }
            let summary = converted?;
            if let Some(listed) = listed {
                manifest::write(&self.running, number, Some(&summary))?;
                let durable = self.running.start_checkpoint()?.write().map_err(page_error)?;
                self.running.finish_checkpoint(durable);
                *listed = summary;
            }
        }
        database::remove(&path).map_err(io_error)
    }

    fn convert(&self, number: i64, path: &Path, is_listed: bool) -> Result<Summary> {
        let Some(file) = open(path)? else {
            return if is_listed {
                Err(corruption(format!("{} is empty", path.display())))
            } else {
                self.writer()?.write_sealed(number, std::iter::empty(), 0)
            };
        };
        let mut statement = file.prepare("SELECT DISTINCT key >> ? FROM main.chunk ORDER BY 1")?;
        let numbers = statement.query_map([TABLE_BITS], |row| row.get(0))?.collect::<Result<Vec<i64>>>()?;
        self.writer()?.write_sealed(number, numbers.into_iter().map(|it| block(&file, it)), row_count(&file)?)
    }
}
