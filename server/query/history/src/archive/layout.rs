//! The format of a segment's file. It only grows until it is *sealed* with a footer.
//!
//! ```text
//! file     section..., and when it is sealed: 16 zero bytes, rollup sections, directories, index, footer, trailer
//! section  the lengths of its body and its head (u64), the frames of its body, and a frame with its head
//! trailer  the length of the footer, and the magic number (u64)
//! ```
//!
//! Locations in a head are relative to its body, so a section can be copied to another file as it is. Everything after the
//! zero bytes is derived from the blocks.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rusqlite::Result;
use serde::{Deserialize, Serialize};
use twox_hash::XxHash3_64;

use super::Bounds;
use super::frame::{self, Extent, Frames};
use super::index::TermIndex;
use crate::analytics::rollup::{Put, Rollups};
use crate::database::{corruption, io_error, is_corruption};
use crate::tables::TABLES;

const MAGIC: u64 = u64::from_le_bytes(*b"TMHIST02");
const PAIR_BYTES: u64 = 16;

/// The rows of one table in a block.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct StoredChunk {
    pub bounds: Bounds,
    pub offset: u64,
    /// The length of each column's frame. It is 0 for empty texts, and for an integer that the bounds determine.
    pub lengths: Vec<u32>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct BlockHead {
    /// The day on which its instances finished, and their size in memory. Erasures change neither.
    pub day: i64,
    pub weight: u64,
    /// By table.
    pub chunks: Vec<StoredChunk>,
    /// The pages of its [large values](super::large_values).
    pub pages: Vec<Extent>,
}

#[derive(Serialize, Deserialize)]
pub enum Head {
    Block(BlockHead),
    /// The blocks that it covers, and its entries by subject and definition.
    Rollups(Range<u32>, BTreeMap<(String, i64), Extent>),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Section {
    pub body: Extent,
    head_length: u64,
}

impl Section {
    /// The checksum of the body, and the head.
    fn checksum_and_head(self, frames: &Frames) -> Result<(u64, Head)> {
        frames.value(Extent {
            offset: self.body.offset.saturating_add(self.body.length),
            length: self.head_length,
        })
    }

    pub fn block_head(self, frames: &Frames) -> Result<BlockHead> {
        let (_, Head::Block(head)) = self.checksum_and_head(frames)? else {
            return Err(corruption("a section is not a block"));
        };
        Ok(head)
    }

    /// Reads and checks all of it.
    pub fn read(self, frames: &Frames) -> Result<(Vec<u8>, Head)> {
        let ((checksum, head), body) = (self.checksum_and_head(frames)?, frames.bytes(self.body)?);
        if XxHash3_64::oneshot(&body) == checksum {
            Ok((body, head))
        } else {
            Err(corruption("a section has a wrong checksum"))
        }
    }

    pub fn rollups(self, frames: &Frames) -> Result<Rollups<'_>> {
        let (_, Head::Rollups(_, entries)) = self.checksum_and_head(frames)? else {
            return Err(corruption("a section is not a rollup"));
        };
        let definitions =
            entries.keys().filter(|(subject, _)| subject == Rollups::FIGURES).map(|key| key.1).collect();
        let read = move |subject: &str, definition| {
            entries
                .get(&(subject.to_owned(), definition))
                .map(|it| frames.read(it.after(self.body.offset)))
                .transpose()
        };
        Ok(Rollups { definitions, read: Box::new(read) })
    }
}

/// The entry point to a sealed segment, or to the file of a [group](super::group), which has no blocks.
#[derive(Default, Serialize, Deserialize)]
pub struct Footer {
    pub bounds: Vec<Bounds>,
    pub blocks: Vec<Section>,
    /// For each table, the list of its [`StoredChunk`]s.
    pub directories: Vec<Extent>,
    pub runs: Vec<(Range<u32>, Section)>,
    pub whole: Option<Section>,
    pub index: TermIndex,
}

impl Footer {
    pub fn read(frames: &Frames) -> Result<Self> {
        let end = frames.length.saturating_sub(PAIR_BYTES);
        let [length, MAGIC] = frames.pair(end)? else {
            return Err(corruption("a file of the archive has no footer"));
        };
        frames.value(Extent { offset: end.saturating_sub(length), length })
    }
}

#[derive(Debug)]
pub struct StoredBlock {
    pub section: Section,
    pub head: BlockHead,
    /// Its [postings](super::terms::postings). After a restart, they are computed in the background.
    pub postings: OnceLock<Vec<u64>>,
}

/// The sections of a file that is being written. A clone is a snapshot.
#[derive(Clone, Debug)]
pub struct Layout {
    pub file: Arc<File>,
    pub end: u64,
    pub blocks: Vec<Arc<StoredBlock>>,
    pub runs: Vec<(Range<u32>, Section)>,
}

impl Layout {
    pub fn create(path: &Path) -> Result<Self> {
        let file = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(true)
            .open(path)
            .map_err(io_error)?;
        Ok(Self { file: Arc::new(file), end: 0, blocks: Vec::new(), runs: Vec::new() })
    }

    /// Reads the heads of up to `block_count` blocks and of their rollups. It stops at the first invalid one.
    pub fn scan(frames: &Frames, block_count: u32) -> Result<Self> {
        let mut layout =
            Self { file: Arc::clone(&frames.file), end: 0, blocks: Vec::new(), runs: Vec::new() };
        loop {
            let next = frames.pair(layout.end).and_then(|[length, head_length]| {
                let section =
                    Section { body: Extent { offset: layout.end + PAIR_BYTES, length }, head_length };
                Ok((section, section.checksum_and_head(frames)?.1))
            });
            match next {
                Ok((_, Head::Block(_))) if layout.block_count() == block_count => return Ok(layout),
                Ok((section, head)) => layout.note(section, head),
                Err(error) if is_corruption(&error) => return Ok(layout),
                Err(error) => return Err(error),
            }
        }
    }

    fn note(&mut self, section: Section, head: Head) {
        self.end = section.body.offset + section.body.length + section.head_length;
        match head {
            Head::Block(head) => {
                self.blocks.push(Arc::new(StoredBlock { section, head, postings: OnceLock::new() }))
            }
            Head::Rollups(blocks, _) => self.runs.push((blocks, section)),
        }
    }

    pub fn block_count(&self) -> u32 {
        self.blocks.len() as u32
    }

    pub fn frames(&self) -> Frames {
        Frames { file: Arc::clone(&self.file), length: self.end, cost: Cell::new(0) }
    }

    /// Copies the file, and opens the copy.
    pub fn copy_to(&self, path: &Path) -> std::io::Result<File> {
        let (copy, mut buffer) = (File::create(path)?, vec![0; 1 << 20]);
        for offset in (0..self.end).step_by(buffer.len()) {
            buffer.truncate((self.end - offset) as usize);
            self.file.read_exact_at(&mut buffer, offset).and_then(|()| copy.write_all_at(&buffer, offset))?;
        }
        File::open(path)
    }

    /// The bounds of each table.
    pub fn bounds(&self) -> Vec<Bounds> {
        let mut bounds = vec![Bounds::default(); TABLES.len()];
        for block in &self.blocks {
            bounds.iter_mut().zip(&block.head.chunks).for_each(|(whole, chunk)| whole.include(&chunk.bounds));
        }
        bounds
    }

    pub fn append(&mut self, bytes: &[u8]) -> Result<Extent> {
        let extent = Extent { offset: self.end, length: bytes.len() as u64 };
        self.file.write_all_at(bytes, self.end).map_err(io_error)?;
        self.end += extent.length;
        Ok(extent)
    }

    pub fn append_pair(&mut self, pair: [u64; 2]) -> Result<()> {
        self.append(pair.map(u64::to_le_bytes).as_flattened()).map(drop)
    }

    pub fn append_value(&mut self, value: &impl Serialize) -> Result<Extent> {
        let mut bytes = Vec::new();
        frame::put_value(value, &mut bytes);
        self.append(&bytes)
    }

    pub fn append_section(&mut self, mut bytes: Vec<u8>, head: Head) -> Result<()> {
        let Extent { offset: length, length: head_length } =
            frame::put_value(&(XxHash3_64::oneshot(&bytes), &head), &mut bytes);
        self.append_pair([length, head_length])?;
        let body = Extent { length, ..self.append(&bytes)? };
        self.note(Section { body, head_length }, head);
        Ok(())
    }

    /// Appends a section with the entries that `build` puts.
    pub fn append_rollups(
        &mut self,
        blocks: Range<u32>,
        build: impl FnOnce(&mut Put<'_>) -> Result<()>,
    ) -> Result<()> {
        let (mut body, mut entries) = (Vec::new(), BTreeMap::new());
        build(&mut |subject, definition, json| {
            entries.insert((subject.to_owned(), definition), frame::put(json, &mut body));
            Ok(())
        })?;
        self.append_section(body, Head::Rollups(blocks, entries))
    }

    /// Appends the sum of rollups, for [`Footer::whole`].
    pub fn append_whole(&mut self, parts: &[Rollups<'_>]) -> Result<Option<Section>> {
        self.append_rollups(0..self.block_count(), |put| Rollups::merge(parts, put))?;
        Ok(self.runs.pop().map(|(_, section)| section))
    }

    /// Ends the file, and flushes it.
    pub fn append_footer(&mut self, footer: &Footer) -> Result<()> {
        let length = self.append_value(footer)?.length;
        self.append_pair([length, MAGIC])?;
        self.file.sync_data().map_err(io_error)
    }
}
