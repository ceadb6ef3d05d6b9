//! Reads and validates a snapshot file, which may be corrupt. Blocking: used at startup and on the helper thread.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use thiserror::Error;
use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, IoError, OpenOptions};
use tidemill_core::limits::SNAPSHOT_SLICE_BYTES;
use tidemill_engine::state::State;
use tidemill_engine::table::{LoadError, Registry, TableDigest};
use tidemill_engine::{StateCheck, StateLoader};
use tidemill_journal::Identity;

use crate::spill::{BlockingSpill, SpillFiles, SpillSettings};

use super::ahead::LoadAhead;
use super::block::{BlockHeader, Kind, computed_checksum, stored_checksum};
use super::checkpoint;
use super::compat::{self, Layer};
use super::listing::Listing;
use super::meta::{SnapshotMeta, Trailer};
use super::part_reader::{PartReader, with_prefetch};

/// Why a snapshot cannot be used.
#[derive(Debug, Clone, Error)]
pub enum SnapshotError {
    /// The disk failed.
    #[error("cannot read the snapshot: {0}")]
    Io(#[from] IoError),
    /// The file is corrupt.
    #[error("the snapshot {} is corrupt at byte {offset}: {what}", path.display())]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The offset of the corrupt block.
        offset: u64,
        /// A description of the corruption.
        what: &'static str,
    },
    /// A file of another cluster or partition.
    #[error("{} belongs to cluster {cluster} partition {partition}", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
        /// The cluster in the block header.
        cluster: u64,
        /// The partition in the block header.
        partition: u32,
    },
    /// The checksums are valid, but this release cannot decode the rows.
    #[error("cannot load the snapshot {}: {error}", path.display())]
    Load {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: LoadError,
    },
    /// The hashes of a checkpoint's rows and parts do not match the digest in its header.
    #[error("the snapshot {} does not match the checksum of the state", path.display())]
    StateDigest {
        /// The file.
        path: PathBuf,
    },
    /// The checksums of the blocks are valid, but the rows do not match the digest of a table.
    #[error("the snapshot {} does not match the checksum of table {table}", path.display())]
    Digest {
        /// The file.
        path: PathBuf,
        /// The first table that differs.
        table: u16,
    },
}

impl SnapshotError {
    /// Whether a read failed. This is treated as corruption, unlike a failure to open the file.
    pub fn is_unreadable(&self) -> bool {
        matches!(self, Self::Io(error) if error.operation == "read")
    }
}

/// Receives the content of a snapshot.
pub trait Sink {
    /// Called once before the first rows, with their approximate total size.
    fn begin(&mut self, _bytes: u64) {}

    /// Receives a slice of complete rows.
    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError>;

    /// Receives the checksums of the tables, before the first rows. Only checkpoints have them.
    fn sums(&mut self, _body: &[u8]) -> Result<(), LoadError> {
        Err(LoadError::Malformed { offset: 0 })
    }

    /// Receives the locations of spilled rows, after the last rows. Only checkpoints have them.
    fn parts(&mut self, _body: &[u8]) -> Result<(), LoadError> {
        Err(LoadError::Malformed { offset: 0 })
    }
}

impl Sink for StateCheck {
    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        self.take(slice)
    }
}

/// A snapshot file being read front to back, or the checkpoint in one of its layers.
pub(super) struct Blocks {
    pub(super) file: File,
    pub(super) path: PathBuf,
    identity: Identity,
    index: u64,
    /// The layer that contains the blocks, if the file has layers.
    pub(super) layer: Option<Layer>,
    /// Where the last block ends.
    length: u64,
    offset: u64,
    number: u64,
    previous: u64,
    buffer: AlignedBuffer,
    /// The prefetcher, positioned at `offset`.
    ahead: Option<PartReader>,
}

impl Blocks {
    pub(super) fn open(
        files: &dyn Files,
        path: &Path,
        identity: Identity,
        index: u64,
        direct: bool,
    ) -> Result<Self, SnapshotError> {
        let options = OpenOptions { direct, ..OpenOptions::default() };
        let file = match files.open(path, options) {
            Err(_) if direct => files.open(path, OpenOptions::default())?,
            file => file?,
        };
        Self::of_file(files, file, identity, index)
    }

    pub(super) fn of_file(
        files: &dyn Files,
        file: File,
        identity: Identity,
        index: u64,
    ) -> Result<Self, SnapshotError> {
        let length = files.length(&file)?;
        let buffer = AlignedBuffer::new(SNAPSHOT_SLICE_BYTES);
        let (path, layer, ahead) = (file.path().to_owned(), None, None);
        let mut blocks = Self {
            file,
            path,
            identity,
            index,
            layer,
            length,
            offset: 0,
            number: 0,
            previous: 0,
            buffer,
            ahead,
        };
        if let Some(start) = compat::find(files, &blocks.file, length, index)? {
            blocks.enter_layer(files, start)?;
        }
        Ok(blocks)
    }

    /// Seeks to the checkpoint of the layer at `start`.
    fn enter_layer(&mut self, files: &dyn Files, start: u64) -> Result<(), SnapshotError> {
        // The next layer may be partially written.
        (self.offset, self.length) = (start, self.length - self.length % BLOCK_BYTES as u64);
        let length = self.length;
        let layer = match self.next(files)? {
            Some((Kind::Layer, body)) => Layer::take(body).filter(|layer| layer.checkpoint.end <= length),
            _ => None,
        };
        let layer = layer.ok_or_else(|| self.corrupt("a layer is incomplete"))?;
        (self.offset, self.length) = (layer.checkpoint.start, layer.checkpoint.end);
        (self.number, self.previous, self.layer) = (0, 0, Some(layer));
        Ok(())
    }

    /// Where the first block starts.
    fn start(&self) -> u64 {
        self.layer.as_ref().map_or(0, |layer| layer.checkpoint.start)
    }

    /// Runs `read` while another thread prefetches the file. Layered files need seeks and are not prefetched.
    pub(super) fn prefetching<T>(mut self, files: &dyn Files, read: impl FnOnce(Self) -> T) -> T {
        assert!(self.offset == self.start(), "prefetching begins at the first block");
        if self.layer.is_some() {
            return read(self);
        }
        with_prefetch(files, &self.path.clone(), self.length, |reader| {
            self.ahead = reader;
            read(self)
        })
    }

    pub(super) fn directory(&self) -> &Path {
        self.path.parent().expect("a snapshot is in a directory")
    }

    pub(super) fn corrupt(&self, what: &'static str) -> SnapshotError {
        SnapshotError::Corrupt { path: self.path.clone(), offset: self.offset, what }
    }

    /// Reads the range `from..length` of the current block into the buffer.
    fn fill(&mut self, files: &dyn Files, from: usize, length: usize) -> Result<(), SnapshotError> {
        assert!(from < length && length.is_multiple_of(BLOCK_BYTES), "whole pages are read");
        if self.buffer.len() < length {
            let mut larger = AlignedBuffer::new(length);
            larger[..from].copy_from_slice(&self.buffer[..from]);
            self.buffer = larger;
        }
        let part = &mut self.buffer[from..length];
        if let Some(ahead) = &mut self.ahead {
            if ahead.read(part) {
                return Ok(());
            }
            // Fall back to an ordinary read, which reports the error.
            self.ahead = None;
        }
        let read = files.read_at(&self.file, self.offset + from as u64, part)?;
        if read == length - from {
            Ok(())
        } else {
            Err(self.corrupt("the file ends in the middle of a block"))
        }
    }

    /// The next block's kind and body; `None` at the end of the file.
    pub(super) fn next(&mut self, files: &dyn Files) -> Result<Option<(Kind, &[u8])>, SnapshotError> {
        let left = self.length - self.offset;
        if left == 0 {
            return Ok(None);
        }
        if !left.is_multiple_of(BLOCK_BYTES as u64) {
            return Err(self.corrupt("the file length is not a multiple of the page size"));
        }
        // Most blocks fill one slice. The prefetcher cannot rewind, so read only the header's page from it.
        let usual = if self.ahead.is_some() { BLOCK_BYTES } else { SNAPSHOT_SLICE_BYTES };
        let first = left.min(usual as u64) as usize;
        self.fill(files, 0, first)?;
        let Some(header) = BlockHeader::decode(&self.buffer) else {
            return Err(self.corrupt("the block header is invalid"));
        };
        if header.identity != self.identity {
            let Identity { cluster, partition } = header.identity;
            return Err(SnapshotError::Foreign { path: self.path.clone(), cluster, partition });
        }
        let padded = header.padded_bytes();
        if padded as u64 > left {
            return Err(self.corrupt("a block extends past the end of the file"));
        }
        if padded > first {
            self.fill(files, first, padded)?;
        }
        let sum = computed_checksum(&self.buffer, header.length);
        if sum != stored_checksum(&self.buffer) {
            return Err(self.corrupt("the checksum does not match"));
        }
        if header.number != self.number || header.previous != self.previous || header.index != self.index {
            return Err(self.corrupt("the block is out of sequence or belongs to another snapshot"));
        }
        self.previous = sum;
        self.number += 1;
        self.offset += padded as u64;
        let body = &self.buffer[super::block::BLOCK_HEADER_BYTES..][..header.length];
        Ok(Some((header.kind, body)))
    }

    fn read_header(&mut self, files: &dyn Files) -> Result<SnapshotMeta, SnapshotError> {
        let index = self.index;
        let mut listed =
            Some((self.layer.as_ref().map_or(self.length, |layer| layer.state_bytes), BTreeMap::new()));
        let mut block = self.next(files)?;
        if let Some((Kind::Files, body)) = block {
            listed = SnapshotMeta::decode_files(body);
            block = self.next(files)?;
        }
        let found = block
            .filter(|(kind, _)| *kind == Kind::Head)
            .and_then(|(_, body)| SnapshotMeta::take(index, body));
        let (meta, (state_bytes, spill_files)) =
            found.zip(listed).ok_or_else(|| self.corrupt("the header is missing"))?;
        Ok(SnapshotMeta { bytes: self.length, state_bytes, spill_files, ..meta })
    }
}

/// A file that is read and checked one block at a time.
pub(super) struct Reader {
    pub(super) blocks: Blocks,
    pub(super) meta: SnapshotMeta,
    row_bytes: u64,
}

impl Reader {
    /// Reads the header.
    pub(super) fn begin(files: &dyn Files, mut blocks: Blocks) -> Result<Self, SnapshotError> {
        Ok(Self { meta: blocks.read_header(files)?, blocks, row_bytes: 0 })
    }

    /// Adds the spill files that the snapshot refers to.
    pub(super) fn open_spill_files(
        &self,
        files: &dyn Files,
        spill: &mut SpillFiles,
        direct: bool,
    ) -> Result<(), SnapshotError> {
        let is_complete = spill.open(files, self.blocks.directory(), &self.meta.spill_files, direct)?;
        if is_complete {
            Ok(())
        } else {
            Err(self.blocks.corrupt("both copies of a spill file are missing or truncated"))
        }
    }

    /// Passes all rows to `sink`, whatever the format, and verifies their checksums. The caller compares the digests
    /// ([`check_digests`]). `spill` has the files that are already open.
    pub(super) fn read_all(
        mut self,
        files: &dyn Files,
        mut spill: SpillFiles,
        sink: &mut dyn Sink,
    ) -> Result<SnapshotMeta, SnapshotError> {
        sink.begin(self.meta.state_bytes);
        if self.blocks.layer.is_none() && !self.meta.is_checkpoint() {
            while self.step(files, sink)? {}
            return Ok(self.meta);
        }
        self.open_spill_files(files, &mut spill, self.blocks.file.options().direct)?;
        let (path, mut listing) = (self.blocks.path.clone(), Listing::new(self));
        while let Some(rows) = listing.next_rows(files, &spill)? {
            sink.rows(&rows).map_err(|error| SnapshotError::Load { path: path.clone(), error })?;
        }
        Ok(listing.into_meta())
    }

    /// Passes the next block to `sink`. Returns false once the trailer has been read and verified.
    pub(super) fn step(&mut self, files: &dyn Files, sink: &mut dyn Sink) -> Result<bool, SnapshotError> {
        assert!(self.meta.block_count == 0, "nothing follows the trailer");
        let Self { blocks, meta, row_bytes } = self;
        let taken = match blocks.next(files)? {
            Some((Kind::Rows, body)) => {
                *row_bytes += body.len() as u64;
                sink.rows(body)
            }
            Some((Kind::Sums, body)) => sink.sums(body),
            Some((Kind::Parts, body)) => sink.parts(body),
            Some((Kind::Trailer, body)) => {
                let trailer = Trailer::take(body);
                let bytes = blocks.offset - blocks.start();
                let found = Trailer { block_count: blocks.number, bytes, row_bytes: *row_bytes };
                if trailer != Some(found) || blocks.offset != blocks.length {
                    return Err(blocks.corrupt("the totals do not match"));
                }
                meta.block_count = found.block_count;
                return Ok(false);
            }
            Some((Kind::Head | Kind::Layer | Kind::Files, _)) => {
                return Err(blocks.corrupt("the header appears twice"));
            }
            None => return Err(blocks.corrupt("the trailer is missing")),
        };
        taken.map(|()| true).map_err(|error| SnapshotError::Load { path: blocks.path.clone(), error })
    }
}

/// Reads a snapshot's metadata, without verifying the rest of the file.
///
/// # Errors
/// The header is missing or corrupt.
pub fn read_meta(
    files: &dyn Files,
    path: &Path,
    identity: Identity,
    index: u64,
) -> Result<SnapshotMeta, SnapshotError> {
    Blocks::open(files, path, identity, index, false)?.read_header(files)
}

/// Verifies that a snapshot is complete and that its rows match the digests of the tables.
///
/// # Errors
/// The snapshot is unreadable or corrupt.
pub fn verify(
    files: &dyn Files,
    path: &Path,
    identity: Identity,
    index: u64,
    direct: bool,
) -> Result<SnapshotMeta, SnapshotError> {
    let mut check = StateCheck::default();
    let reading = Reader::begin(files, Blocks::open(files, path, identity, index, direct)?)?;
    let meta = reading.read_all(files, SpillFiles::default(), &mut check)?;
    check_digests(path, &meta, check.sums())?;
    Ok(meta)
}

/// A state that was loaded, and its spill files.
pub(super) struct LoadedState {
    pub(super) state: Box<State>,
    pub(super) spill_files: SpillFiles,
}

/// A sink that loads rows into a new state and reports its progress.
struct LoadingSink<'a> {
    loader: StateLoader,
    ahead: &'a LoadAhead,
    spill: BlockingSpill<'a>,
    watch: &'a mut dyn FnMut(&[u8]),
}

impl Sink for LoadingSink<'_> {
    fn begin(&mut self, bytes: u64) {
        self.ahead.begin(bytes);
    }

    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        self.ahead.add(slice.len() as u64);
        self.loader.take(slice)?;
        (self.watch)(slice);
        self.spill.shrink_loading(&mut self.loader);
        Ok(())
    }
}

/// Loads a snapshot into a new state and verifies its digests. Progress is reported to the [`LoadAhead`].
///
/// # Errors
/// The snapshot is unreadable or corrupt.
pub(super) fn load(
    files: &dyn Files,
    path: &Path,
    identity: Identity,
    index: u64,
    how: (&LoadAhead, &SpillSettings),
) -> Result<(SnapshotMeta, LoadedState), SnapshotError> {
    load_blocks(files, Blocks::open(files, path, identity, index, false)?, how)
}

/// Like [`load`], but prefetches the file on another thread.
pub(super) fn load_prefetching(
    files: &dyn Files,
    path: &Path,
    identity: Identity,
    index: u64,
    how: (&LoadAhead, &SpillSettings),
) -> Result<(SnapshotMeta, LoadedState), SnapshotError> {
    let blocks = Blocks::open(files, path, identity, index, false)?;
    blocks.prefetching(files, |blocks| load_blocks(files, blocks, how))
}

fn load_blocks(
    files: &dyn Files,
    blocks: Blocks,
    (ahead, cold): (&LoadAhead, &SpillSettings),
) -> Result<(SnapshotMeta, LoadedState), SnapshotError> {
    let mut reading = Reader::begin(files, blocks)?;
    if reading.meta.is_checkpoint()
        && let Some(loader) = checkpoint::load(files, &mut reading, ahead)?
    {
        let (Blocks { path, identity, index, .. }, mut spill_files) =
            (&reading.blocks, SpillFiles::default());
        reading.open_spill_files(files, &mut spill_files, cold.direct)?;
        if checkpoint::is_verification_requested(files, reading.blocks.directory())? {
            verify(files, path, *identity, *index, cold.direct)?;
        }
        let state = checked_state(path, &reading.meta, loader.finish())?;
        return Ok((reading.meta, LoadedState { state, spill_files }));
    }
    load_rows(files, reading, (ahead, cold), &mut |_| {})
}

/// Loads a snapshot row by row into a state with its own spill files. `watch` sees all rows.
pub(super) fn load_rows(
    files: &dyn Files,
    reading: Reader,
    (ahead, cold): (&LoadAhead, &SpillSettings),
    watch: &mut dyn FnMut(&[u8]),
) -> Result<(SnapshotMeta, LoadedState), SnapshotError> {
    let path = &reading.blocks.path.clone();
    let spill = BlockingSpill::new(files, cold, SpillFiles::default());
    let mut sink = LoadingSink { loader: StateLoader::default(), ahead, spill, watch };
    let meta = reading.read_all(files, SpillFiles::default(), &mut sink)?;
    let state = checked_state(path, &meta, sink.loader.finish())?;
    Ok((meta, LoadedState { state, spill_files: sink.spill.into_files() }))
}

fn checked_state(
    path: &Path,
    meta: &SnapshotMeta,
    loaded: Result<Box<State>, LoadError>,
) -> Result<Box<State>, SnapshotError> {
    let state = loaded.map_err(|error| SnapshotError::Load { path: path.to_owned(), error })?;
    let sums: Vec<TableDigest> = state.table_digests().collect();
    check_digests(path, meta, &sums).map(|()| state)
}

pub(super) fn check_digests(
    path: &Path,
    meta: &SnapshotMeta,
    found: &[TableDigest],
) -> Result<(), SnapshotError> {
    let differs = meta.has_comparable_digests().then(|| meta.first_difference(found)).flatten();
    differs.map_or(Ok(()), |table| Err(SnapshotError::Digest { path: path.to_owned(), table }))
}
