//! Compacts entries. It looks only for the long repetitions between records, which takes a fraction of the time that
//! general-purpose compression needs.

use std::ops::Range;

use tidemill_base::limits::BATCH_BYTES_MAX;

use super::window_index::{WINDOW_BYTES, WindowIndex};
use super::{HeaderWords, MAGIC, TYPES};
use crate::{HEADER_BYTES, Out, SliceOut};

/// A shorter copy would not be smaller than a literal.
const COPY_BYTES_MIN: usize = 6;
/// A record is indexed if it has this many new bytes.
const INDEXED_BYTES_MIN: usize = 160;
/// Each offset is looked up within this distance from the last match or the start of the body.
const DENSE_BYTES: usize = 64;
/// The distance between later lookups. It is odd, so that they meet the indexed windows sooner or later.
const SPARSE_STRIDE: usize = 17;
/// The number of latest bodies that are remembered, by value type. Types may share a slot.
const RECENT_COUNT: usize = 32;

/// Writes the compact encoding of entries.
#[derive(Debug, Default)]
pub struct Compactor {
    index: WindowIndex,
}

impl Compactor {
    /// Compacts plain records into `buffer`. Returns the records themselves if the result is larger or does not fit.
    ///
    /// # Panics
    /// If `records` is not a sequence of complete records.
    pub fn compact<'a>(&mut self, records: &'a [u8], buffer: &'a mut [u8]) -> &'a [u8] {
        assert!(records.len() <= BATCH_BYTES_MAX, "readers refuse larger entries");
        self.index.clear();
        let mut writer = Writer { records, out: SliceOut::new(buffer), written: 0 };
        writer.out.put(&MAGIC);
        writer.out.put_unsigned(records.len() as u64);
        let mut recent = [const { 0..0 }; RECENT_COUNT];
        let mut words = HeaderWords::default();
        while writer.written < records.len() {
            let header: &[u8; HEADER_BYTES] =
                records[writer.written..].first_chunk().expect("a complete header");
            let length = u32::from_le_bytes(*header.first_chunk().expect("a header begins with the length"));
            let body = writer.written + HEADER_BYTES..writer.written + length as usize;
            words = writer.header(header, words);
            let similar = &mut recent[usize::from(header[TYPES.start]) % RECENT_COUNT];
            let before = writer.out.position();
            writer.body(body.clone(), std::mem::replace(similar, body.clone()), &self.index);
            if writer.out.position() - before >= INDEXED_BYTES_MIN && body.end < records.len() {
                self.index.insert(records, body);
            }
        }
        let length = writer.out.position();
        if writer.out.overflowed() || length >= records.len() { records } else { &buffer[..length] }
    }
}

struct Writer<'a> {
    records: &'a [u8],
    out: SliceOut<'a>,
    /// The offset in `records` up to which `out` is complete.
    written: usize,
}

impl Writer<'_> {
    #[inline]
    fn header(&mut self, header: &[u8; HEADER_BYTES], previous: HeaderWords) -> HeaderWords {
        let (words, predicted) = (HeaderWords::read(header), previous.successor());
        let differences: [u64; 6] =
            std::array::from_fn(|index| words.0[index].wrapping_sub(predicted.0[index]));
        let mut changed =
            differences.iter().rfold(0, |bits, difference| bits << 1 | u8::from(*difference != 0));
        self.out.put(&header[TYPES]);
        self.out.put(&[changed]);
        while changed != 0 {
            self.out.put_signed(differences[changed.trailing_zeros() as usize].cast_signed());
            changed &= changed - 1;
        }
        self.written += HEADER_BYTES;
        words
    }

    /// Writes a body, which is likely to begin and end like the `similar` one.
    #[inline]
    fn body(&mut self, body: Range<usize>, similar: Range<usize>, index: &WindowIndex) {
        let (records, earlier) = (self.records, &self.records[similar.clone()]);
        self.out.put_unsigned(body.len() as u64);
        let prefix = common_prefix(earlier, &records[body.clone()]);
        if prefix >= COPY_BYTES_MIN {
            self.copy(body.start, similar.start, prefix);
        }
        let suffix = common_suffix(earlier, &records[self.written..body.end]);
        if !index.is_empty() {
            self.search(&records[..body.start - HEADER_BYTES], body.end - suffix, index);
        }
        if suffix >= COPY_BYTES_MIN {
            self.copy(body.end - suffix, similar.end - suffix, suffix);
        } else if self.written < body.end {
            self.literal(body.end);
        }
    }

    /// Writes copies for the bytes before `end` that occur in the `earlier` records.
    fn search(&mut self, earlier: &[u8], end: usize, index: &WindowIndex) {
        let (records, mut offset) = (&self.records[..end], self.written);
        while let Some(window) = records.get(offset..).and_then(<[u8]>::first_chunk::<WINDOW_BYTES>) {
            if let Some(source) = index.find(earlier, window) {
                let before = common_suffix(&earlier[..source], &records[self.written..offset]);
                let after = common_prefix(&earlier[source..], &records[offset..]);
                self.copy(offset - before, source - before, before + after);
                offset = self.written;
            } else {
                offset += if offset - self.written < DENSE_BYTES { 1 } else { SPARSE_STRIDE };
            }
        }
    }

    #[inline(always)]
    fn literal(&mut self, end: usize) {
        self.out.put_bytes(&self.records[self.written..end]);
        self.written = end;
    }

    /// Writes the literal before `offset`, and a copy.
    #[inline(always)]
    fn copy(&mut self, offset: usize, source: usize, length: usize) {
        self.literal(offset);
        self.out.put_unsigned(length as u64);
        self.out.put_unsigned(source as u64);
        self.written += length;
    }
}

#[inline]
fn common_prefix(left: &[u8], right: &[u8]) -> usize {
    let mut length = 0;
    for (left, right) in left.as_chunks().0.iter().zip(right.as_chunks().0) {
        if left != right {
            return length
                + (u128::from_le_bytes(*left) ^ u128::from_le_bytes(*right)).trailing_zeros() as usize / 8;
        }
        length += left.len();
    }
    length + left[length..].iter().zip(&right[length..]).take_while(|(left, right)| left == right).count()
}

#[inline]
fn common_suffix(mut left: &[u8], mut right: &[u8]) -> usize {
    let mut length = 0;
    while let (Some(left_parts), Some(right_parts)) = (left.split_last_chunk(), right.split_last_chunk()) {
        let difference = u128::from_le_bytes(*left_parts.1) ^ u128::from_le_bytes(*right_parts.1);
        if difference != 0 {
            return length + difference.leading_zeros() as usize / 8;
        }
        (left, right, length) = (left_parts.0, right_parts.0, length + size_of::<u128>());
    }
    length + left.iter().rev().zip(right.iter().rev()).take_while(|(left, right)| left == right).count()
}
