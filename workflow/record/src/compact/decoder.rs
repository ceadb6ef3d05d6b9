//! Expands compact entries.

use std::borrow::Cow;

use tidemill_base::limits::BATCH_BYTES_MAX;

use super::{HeaderWords, MAGIC, TYPES};
use crate::{HEADER_BYTES, Input, RecordView};

/// The capacity that an [`Expander`] keeps for entries that need less.
const RETAINED_BYTES_MAX: usize = 256 << 10;

/// Expands entries into a buffer that it reuses.
#[derive(Debug, Default)]
pub struct Expander {
    buffer: Vec<u8>,
}

impl Expander {
    /// The plain records of an entry.
    pub fn expand<'a>(&'a mut self, entry: &'a [u8]) -> &'a [u8] {
        self.buffer.clear();
        self.buffer.shrink_to(expanded_bytes(entry).max(RETAINED_BYTES_MAX));
        decode(entry, &mut self.buffer).map_or(entry, |()| &self.buffer)
    }
}

/// The plain records of an entry.
pub fn expand(entry: &[u8]) -> Cow<'_, [u8]> {
    let mut records = Vec::new();
    decode(entry, &mut records).map_or(Cow::Borrowed(entry), |()| Cow::Owned(records))
}

/// Appends the plain records of an entry.
pub fn expand_into(entry: &[u8], out: &mut Vec<u8>) {
    let start = out.len();
    if decode(entry, out).is_none() {
        out.truncate(start);
        out.extend_from_slice(entry);
    }
}

/// The size of an entry's plain records.
pub fn expanded_bytes(entry: &[u8]) -> usize {
    open(entry).map_or(entry.len(), |(_, bytes)| bytes)
}

/// The timestamp of an entry's first record, epoch ms.
pub fn first_timestamp(entry: &[u8]) -> Option<i64> {
    let Some((mut input, _)) = open(entry) else {
        return RecordView::read(entry).ok().map(|(record, _)| record.header.timestamp);
    };
    input.take(TYPES.len()).ok()?;
    take_words(&mut input, HeaderWords::default()).map(|words| words.0[HeaderWords::TIMESTAMP].cast_signed())
}

/// The records of a compact entry and their plain size.
fn open(entry: &[u8]) -> Option<(Input<'_>, usize)> {
    let mut input = Input::new(entry.strip_prefix(&MAGIC)?);
    let bytes = take_up_to(&mut input, BATCH_BYTES_MAX)?;
    Some((input, bytes))
}

/// Returns `None` unless the entry is compact and valid.
fn decode(entry: &[u8], out: &mut Vec<u8>) -> Option<()> {
    let (mut input, bytes) = open(entry)?;
    let (start, end) = (out.len(), out.len() + bytes);
    out.reserve(bytes);
    let mut words = HeaderWords::default();
    while out.len() < end {
        let earlier_bytes = out.len() - start;
        let mut header = [0; HEADER_BYTES];
        header[TYPES].copy_from_slice(input.take(TYPES.len()).ok()?);
        words = take_words(&mut input, words)?;
        words.write(&mut header);
        let mut remaining = take_up_to(&mut input, (bytes - earlier_bytes).checked_sub(HEADER_BYTES)?)?;
        header[..TYPES.start].copy_from_slice(&((HEADER_BYTES + remaining) as u32).to_le_bytes());
        out.extend_from_slice(&header);
        while remaining > 0 {
            let length = take_up_to(&mut input, remaining)?;
            if length > 0 {
                out.extend_from_slice(input.take(length).ok()?);
                remaining -= length;
            }
            if remaining > 0 {
                let length = take_up_to(&mut input, remaining)?;
                let source = start + take_up_to(&mut input, earlier_bytes.checked_sub(length)?)?;
                out.extend_from_within(source..source + length);
                remaining -= length;
            }
        }
    }
    input.is_empty().then_some(())
}

#[inline(always)]
fn take_words(input: &mut Input<'_>, previous: HeaderWords) -> Option<HeaderWords> {
    let mut words = previous.successor();
    let mut changed = input.take(1).ok()?[0];
    while changed != 0 {
        let word = words.0.get_mut(changed.trailing_zeros() as usize)?;
        *word = word.wrapping_add_signed(input.take_signed().ok()?);
        changed &= changed - 1;
    }
    Some(words)
}

#[inline(always)]
fn take_up_to(input: &mut Input<'_>, limit: usize) -> Option<usize> {
    input.take_unsigned().ok().filter(|number| *number <= limit as u64).map(|number| number as usize)
}
