//! Reads the segments of snapshot format 2.

use super::checkpoint::take;
use super::hash::hash_bytes;
use super::listed::ListedSegment;

/// The hash of the rows of a part.
pub fn format_2_hash(rows: &[u8]) -> u64 {
    hash_bytes(0x636f_6c64_2072_6f77, rows)
}

impl ListedSegment {
    /// Decodes a segment, which has one unused byte instead of its address. The offset `start` is stored elsewhere.
    pub fn take_format_2(start: u64, bytes: &mut &[u8]) -> Option<Self> {
        take::<1>(bytes)?;
        Self::take_at(start, bytes)
    }
}
