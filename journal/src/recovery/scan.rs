//! Scans the bytes of a segment. It accepts arbitrary bytes without a panic.

use crate::layout::{
    BLOCK_HEADER_BYTES, BlockHeader, Identity, SEGMENT_HEADER_BYTES, SegmentHeader, Unpacker,
};

use super::pieces::Content;
use super::report::DamageCause;

const PAGE_BYTES: usize = 4096;

/// A range without an intact block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// Offset of the first byte.
    pub offset: usize,
    /// Length.
    pub bytes: usize,
    /// First and last index, if the range starts with an intact header.
    pub indices: Option<(u64, u64)>,
    /// Watermark of that header, or 0.
    pub watermark: u64,
    /// Last term of that header, or 0.
    pub last_term: u64,
    /// The kind of damage.
    pub cause: DamageCause,
}

impl Gap {
    /// A gap without an intact header.
    pub fn without_header(offset: usize, bytes: usize, cause: DamageCause) -> Self {
        Self { offset, bytes, indices: None, watermark: 0, last_term: 0, cause }
    }
}

/// The content of a segment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SegmentScan {
    /// The segment's header, if it is intact and has the expected generation.
    pub header: Option<SegmentHeader>,
    /// Intact blocks in order of offset.
    pub blocks: Vec<BlockHeader>,
    /// Gaps between and after the blocks, except empty pages at the end.
    pub gaps: Vec<Gap>,
}

/// Scans `bytes` for blocks of the given generation.
pub fn scan_segment(bytes: &[u8], generation: u64, identity: Identity) -> SegmentScan {
    scan_content(&mut { bytes }, generation, identity).expect("bytes in memory are readable")
}

/// Like [`scan_segment`]. Returns `None` if a part cannot be read.
pub(super) fn scan_content(
    content: &mut impl Content,
    generation: u64,
    identity: Identity,
) -> Option<SegmentScan> {
    let length = content.length();
    let header = SegmentHeader::decode(content.get(0..SEGMENT_HEADER_BYTES.min(length))?);
    let header = header.filter(|header| header.generation == generation);
    let mut scan = SegmentScan { header, ..SegmentScan::default() };
    let mut offset = SEGMENT_HEADER_BYTES;
    let mut empty_since = None;
    while offset + PAGE_BYTES <= length {
        let advance = match scan_page(content, offset, generation, identity)? {
            Page::Block(block) => {
                close_empty(&mut scan, &mut empty_since, offset);
                scan.blocks.push(block);
                block.length as usize
            }
            Page::Broken(header) => {
                close_empty(&mut scan, &mut empty_since, offset);
                let bytes = header.length as usize;
                let indices = Some((header.first_index, header.last_index));
                let cause = DamageCause::Checksum;
                let (watermark, last_term) = (header.watermark, header.last_term);
                scan.gaps.push(Gap { offset, bytes, indices, watermark, last_term, cause });
                bytes
            }
            Page::Misdirected => {
                close_empty(&mut scan, &mut empty_since, offset);
                scan.gaps.push(Gap::without_header(offset, PAGE_BYTES, DamageCause::Misdirected));
                PAGE_BYTES
            }
            Page::Empty(cause) => {
                if empty_since.is_none_or(|(_, before)| before != cause) {
                    close_empty(&mut scan, &mut empty_since, offset);
                    empty_since = Some((offset, cause));
                }
                PAGE_BYTES
            }
        };
        offset += advance;
    }
    if let Some((start, DamageCause::Checksum)) = empty_since {
        close_empty(&mut scan, &mut Some((start, DamageCause::Checksum)), length);
    }
    Some(scan)
}

enum Page {
    Block(BlockHeader),
    Broken(BlockHeader),
    Misdirected,
    Empty(DamageCause),
}

fn close_empty(scan: &mut SegmentScan, since: &mut Option<(usize, DamageCause)>, end: usize) {
    if let Some((offset, cause)) = since.take() {
        scan.gaps.push(Gap::without_header(offset, end - offset, cause));
    }
}

/// Decodes the block header at `offset` of a segment. Fails with the kind of damage when the page has no block of this
/// generation and offset. `bytes` start at the offset.
pub(crate) fn block_header_at(
    bytes: &[u8],
    offset: usize,
    generation: u64,
) -> Result<BlockHeader, DamageCause> {
    let Some(header) = BlockHeader::decode(bytes) else {
        // A damaged header of this generation still shows its magic number. Other bytes may be zeros or the inside of
        // an old block.
        let is_own = bytes.starts_with(b"TMBK") && bytes[16..24] == generation.to_le_bytes();
        return Err(if is_own { DamageCause::Checksum } else { DamageCause::Missing });
    };
    if header.generation != generation {
        return Err(DamageCause::Missing);
    }
    if header.offset == offset as u64 { Ok(header) } else { Err(DamageCause::Misdirected) }
}

fn scan_page(content: &mut impl Content, offset: usize, generation: u64, identity: Identity) -> Option<Page> {
    let header = match block_header_at(content.get(offset..offset + PAGE_BYTES)?, offset, generation) {
        Ok(header) => header,
        Err(DamageCause::Misdirected) => return Some(Page::Misdirected),
        Err(cause) => return Some(Page::Empty(cause)),
    };
    let end = offset + header.length as usize;
    if end > content.length() {
        return Some(Page::Empty(DamageCause::Checksum));
    }
    let entries = &content.get(offset..end)?[BLOCK_HEADER_BYTES..][..header.content_bytes as usize];
    Some(if is_intact(entries, &header, identity) { Page::Block(header) } else { Page::Broken(header) })
}

/// Checks all entries of a block against its header.
fn is_intact(content: &[u8], header: &BlockHeader, identity: Identity) -> bool {
    let mut entries = Unpacker::new(header, identity);
    loop {
        let Some((entry, _)) = entries.next(content) else { return false };
        if entry.index == header.last_index {
            return entries.at() == content.len().next_multiple_of(8)
                && entry.checksum == header.chain_after
                && entry.term == header.last_term
                && entry.next_position() == Some(header.next_position);
        }
    }
}
