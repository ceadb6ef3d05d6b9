//! Appends finished instances to segments. The store runs this in the background, and publishes the new summaries.

use std::ops::Range;
use std::sync::Arc;

use rusqlite::Result;
use rusqlite::types::ValueRef;
use tidemill_pages::{Mount, Snapshot};

use super::chunk::{Chunk, POSITION};
use super::columns::{ColumnFile, put_chunk};
use super::index::{self, TermIndex};
use super::layout::{BlockHead, Footer, Head, Layout};
use super::{Format, KnownValues, Segment, Summary, terms, value_column};
use crate::analytics::rollup::Rollups;
use crate::database::corruption;
use crate::document::Document;
use crate::files::Files;
use crate::limits::Sizes;
use crate::recent::Page;
use crate::tables::{TABLES, VARIABLE_TABLE};

/// Only a segment with many partly filled blocks reaches this number.
const BLOCK_COUNT_MAX: u32 = 4096;

/// The settings for changes to the segments.
pub struct Writer {
    pub files: Files,
    pub sizes: Sizes,
    /// `definitions.db`; `None` while no rollups may be built.
    pub definitions: Option<Snapshot>,
}

impl Writer {
    /// Appends a block for each page, and returns the changed segments. A segment ends with its day or at a size in memory.
    /// Neither depends on the blocks, so the segments of replicas have the same instances.
    pub fn append(
        &self,
        last: Option<&Summary>,
        mut next_number: i64,
        pages: &[Arc<Page>],
        known: &mut KnownValues,
    ) -> Result<Vec<Summary>> {
        let (mut changed, mut current) =
            (Vec::new(), last.and_then(|last| Some((last.number, last.layout.as_deref()?.clone()))));
        let weight_of = |layout: &Layout| layout.blocks.iter().map(|block| block.head.weight).sum::<u64>();
        for page in pages {
            let mut documents = page.documents().peekable();
            while let Some(day) = documents.peek().map(|(_, document)| document.day()) {
                let is_full = |(_, layout): &mut (i64, Layout)| {
                    weight_of(layout) >= self.sizes.segment_weight
                        || layout.block_count() >= BLOCK_COUNT_MAX
                        || layout.blocks.last().is_some_and(|block| block.head.day != day)
                };
                if let Some((number, layout)) = current.take_if(is_full) {
                    changed.push(self.seal(number, layout)?);
                }
                if current.is_none() {
                    current = Some((next_number, Layout::create(&self.files.segment(next_number))?));
                    (next_number, *known) = (next_number + 1, KnownValues::default());
                }
                let (_, layout) = current.as_mut().expect("a segment is growing");
                let room = self.sizes.segment_weight - weight_of(layout);
                self.append_block(layout, &mut documents, room, known)?;
                self.append_runs(layout, self.sizes.run_blocks)?;
            }
        }
        changed.extend(current.map(|(number, layout)| Summary::growing(number, layout)));
        Ok(changed)
    }

    /// Takes instances until their weight reaches `room`.
    fn append_block<'d>(
        &self,
        layout: &mut Layout,
        documents: impl Iterator<Item = (i64, &'d Document)>,
        room: u64,
        known: &mut KnownValues,
    ) -> Result<()> {
        let (number, mut chunks, mut head) =
            (layout.block_count(), Chunk::of_all_tables(), BlockHead::default());
        known.next_block();
        for (position, document) in documents {
            document.append_with(position, &mut chunks, |value| {
                known.store(value, number, self.sizes.value_page_bytes)
            });
            (head.day, head.weight) = (document.day(), head.weight + document.memory_bytes() as u64);
            if head.weight >= room {
                break;
            }
        }
        self.put_block(layout, &chunks, head, known)
    }

    fn put_block(
        &self,
        layout: &mut Layout,
        chunks: &[Chunk],
        mut head: BlockHead,
        known: &mut KnownValues,
    ) -> Result<()> {
        let (number, mut body) = (layout.block_count(), Vec::new());
        head.chunks = chunks.iter().map(|chunk| put_chunk(chunk, &mut body)).collect();
        head.pages = known.put_pages(&mut body, 2 * self.sizes.block_bytes);
        layout.append_section(body, Head::Block(head))?;
        layout.blocks[number as usize].postings.get_or_init(|| terms::postings(number, chunks));
        Ok(())
    }

    pub(super) fn append_run(&self, layout: &mut Layout, blocks: Range<u32>) -> Result<()> {
        let Some(definitions) = &self.definitions else { return Ok(()) };
        let (segment, definitions) = (Segment::of_layout(layout), Mount::new(definitions.clone()).connect()?);
        layout.append_rollups(blocks.clone(), |put| Rollups::build(&segment, blocks, &definitions, put))
    }

    /// Builds the rollups of the blocks after the last run, in runs of at least `length_min`.
    fn append_runs(&self, layout: &mut Layout, length_min: u32) -> Result<()> {
        let (start, end) = (layout.runs.last().map_or(0, |(blocks, _)| blocks.end), layout.block_count());
        let mut firsts =
            (start..end).step_by(self.sizes.run_blocks as usize).filter(|first| first + length_min <= end);
        firsts.try_for_each(|first| self.append_run(layout, first..end.min(first + self.sizes.run_blocks)))
    }

    /// Appends the footer, and flushes the file.
    pub(super) fn seal(&self, number: i64, mut layout: Layout) -> Result<Summary> {
        layout.append_pair([0, 0])?;
        self.append_runs(&mut layout, 1)?;
        let (file, blocks) = (ColumnFile::growing(Arc::new(layout.clone())), layout.blocks.clone());
        let sections = blocks.iter().map(|block| block.section).collect();
        let mut footer = Footer {
            bounds: layout.bounds(),
            blocks: sections,
            runs: layout.runs.clone(),
            ..Footer::default()
        };
        if footer.runs.iter().map(|(blocks, _)| blocks.len()).sum::<usize>() == blocks.len() {
            footer.whole = match &footer.runs[..] {
                [(_, only)] => Some(*only),
                runs => layout.append_whole(
                    &runs.iter().map(|(_, it)| it.rollups(&file.frames)).collect::<Result<Vec<_>>>()?,
                )?,
            };
        }
        for table in 0..TABLES.len() {
            let chunks =
                (0..file.block_count()).map(|block| file.stored(block, table)).collect::<Result<Vec<_>>>()?;
            footer.directories.push(layout.append_value(&chunks)?);
        }
        file.index_blocks()?;
        let postings =
            Vec::from_iter(blocks.iter().map(|block| block.postings.get().expect("they were computed")));
        footer.index =
            TermIndex::write(&mut layout, postings.iter().map(|it| it.len() as u64).sum(), |terms| {
                Ok(postings.iter().flat_map(|it| index::within(it, terms)).copied().collect())
            })?;
        layout.append_footer(&footer)?;
        Ok(Summary { format: Format::Sealed, layout: None, ..Summary::growing(number, layout) })
    }

    /// Durably writes a whole segment, which must get `row_count` rows. Each part has all rows of its instances, and small
    /// ones share a block.
    pub fn write_sealed(
        &self,
        number: i64,
        parts: impl Iterator<Item = Result<Vec<Chunk>>>,
        row_count: i64,
    ) -> Result<Summary> {
        let (temporary, mut parts, mut known) =
            (self.files.temporary(), parts.peekable(), KnownValues::default());
        let mut layout = Layout::create(&temporary)?;
        while parts.peek().is_some() {
            let (block, mut chunks, mut rows, mut bytes) =
                (layout.block_count(), Chunk::of_all_tables(), 0, 0);
            known.next_block();
            while rows < self.sizes.block_rows
                && bytes < self.sizes.block_bytes
                && let Some(part) = parts.next()
            {
                for chunk in part? {
                    (rows, bytes) = (rows + chunk.row_count(), bytes + chunk.text_bytes());
                    let large = (chunk.table == VARIABLE_TABLE).then(value_column);
                    for (row, position) in chunk.integers(POSITION).iter().enumerate() {
                        let reference = large.and_then(|column| {
                            known.store(
                                chunk.columns[column].get(row).as_bytes().ok()?,
                                block,
                                self.sizes.value_page_bytes,
                            )
                        });
                        let cell = |(column, cell)| {
                            reference
                                .as_deref()
                                .filter(|_| Some(column) == large)
                                .map_or(cell, ValueRef::Text)
                        };
                        chunks[chunk.table].push(*position, (1..).zip(chunk.cells(row)).map(cell));
                    }
                }
            }
            self.put_block(&mut layout, &chunks, BlockHead::default(), &mut known)?;
        }
        if layout.bounds().iter().map(|it| it.row_count).sum::<i64>() != row_count {
            return Err(corruption("rows of a segment are missing"));
        }
        self.install(&temporary, self.seal(number, layout)?)
    }
}
