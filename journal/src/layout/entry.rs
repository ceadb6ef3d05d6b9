//! The header of an entry in messages between replicas. It is self-contained. [`super::packed`] is the form within a
//! block.

use super::bytes::{get_i64, get_u32, get_u64, put_u32, put_u64};
use super::hash::{HEAD_WORDS, checksum_behind, copy_and_checksum};
use super::{Identity, checksum};
use tidemill_core::limits::JOURNAL_WRITE_BYTES_MAX;
use tidemill_core::limits::{POSITION_JUMP_UNIT, POSITION_JUMP_UNITS_MAX};

/// Length of an entry's header in messages.
pub const ENTRY_HEADER_BYTES: usize = 64;
/// Alignment of entries, in messages and within a block.
pub const ENTRY_ALIGNMENT: usize = 8;
const MAGIC: u32 = u32::from_le_bytes(*b"TMEN");

/// Marks a record count whose bits 2 to 30 are the units of a jump, and whose lowest two bits are the real count.
const HAS_JUMP: u32 = 1 << 31;

/// The record count to store for an entry that leaves `skipped` positions unused before its records.
///
/// # Panics
/// When the header cannot represent that.
#[inline]
pub fn count_with_jump(record_count: u32, skipped: i64) -> u32 {
    assert!(record_count < HAS_JUMP, "the highest bit is free");
    if skipped == 0 {
        return record_count;
    }
    let units = skipped / POSITION_JUMP_UNIT;
    assert!(
        skipped % POSITION_JUMP_UNIT == 0 && (1..=POSITION_JUMP_UNITS_MAX).contains(&units),
        "a jump of {skipped}"
    );
    assert!((1..4).contains(&record_count), "an entry with a jump has few records");
    HAS_JUMP | (units as u32) << 2 | record_count
}

/// The number of positions that an entry with this stored record count takes.
#[inline]
pub fn position_count(record_count: u32) -> i64 {
    if record_count < HAS_JUMP {
        return i64::from(record_count);
    }
    i64::from((record_count & !HAS_JUMP) >> 2) * POSITION_JUMP_UNIT + i64::from(record_count & 3)
}

/// A decoded entry header, or one that is not yet sealed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct EntryHeader {
    /// Length of header and records, without padding.
    pub length: u32,
    /// Checksum of everything after this field. It is also the entry's chain value.
    pub checksum: u64,
    /// Chain value of the previous entry.
    pub chain_before: u64,
    /// The log that the entry belongs to.
    pub identity: Identity,
    /// Number of records, or the result of [`count_with_jump`].
    pub record_count: u32,
    /// Term of the leader that created the entry.
    pub term: u64,
    /// Index of the entry.
    pub index: u64,
    /// Position of the first record.
    pub first_position: i64,
}

impl EntryHeader {
    /// Decodes the header of an intact entry at the start of `bytes`; `None` otherwise.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.len() < ENTRY_HEADER_BYTES || get_u32(bytes, 0) != MAGIC {
            return None;
        }
        let length = get_u32(bytes, 4) as usize;
        if length < ENTRY_HEADER_BYTES || length > bytes.len() {
            return None;
        }
        (get_u64(bytes, 8) == checksum(&bytes[16..length])).then(|| Self::read(bytes))
    }

    /// Reads the header of an entry that was already checked.
    ///
    /// # Panics
    /// When `bytes` does not start with an entry.
    pub fn read(bytes: &[u8]) -> Self {
        assert!(bytes.len() >= ENTRY_HEADER_BYTES && get_u32(bytes, 0) == MAGIC, "an entry begins here");
        Self {
            length: get_u32(bytes, 4),
            checksum: get_u64(bytes, 8),
            chain_before: get_u64(bytes, 16),
            identity: Identity { cluster: get_u64(bytes, 24), partition: get_u32(bytes, 32) },
            record_count: get_u32(bytes, 36),
            term: get_u64(bytes, 40),
            index: get_u64(bytes, 48),
            first_position: get_i64(bytes, 56),
        }
    }

    /// The encoded header.
    pub fn encoded(&self) -> [u8; ENTRY_HEADER_BYTES] {
        let mut bytes = [0; ENTRY_HEADER_BYTES];
        put_u32(&mut bytes, 0, MAGIC);
        put_u32(&mut bytes, 4, self.length);
        put_u64(&mut bytes, 8, self.checksum);
        for (at, word) in self.words().into_iter().enumerate() {
            put_u64(&mut bytes, 16 + 8 * at, word);
        }
        bytes
    }

    /// Sets length and checksum for these records.
    pub fn seal(&mut self, records: &[u8]) {
        self.set_length(records.len());
        self.checksum = checksum_behind(&self.words(), records);
    }

    /// As [`Self::seal`], and copies the records to `target`, which has the same length, in the same pass.
    #[inline]
    pub fn seal_copying(&mut self, target: &mut [u8], records: &[u8]) {
        self.set_length(records.len());
        self.checksum = copy_and_checksum(target, &self.words(), records);
    }

    /// The expected checksum for these records.
    pub(super) fn checksum_with(&self, records: &[u8]) -> u64 {
        checksum_behind(&self.words(), records)
    }

    /// The header fields that the checksum covers.
    #[inline]
    fn words(&self) -> [u64; HEAD_WORDS] {
        [
            self.chain_before,
            self.identity.cluster,
            u64::from(self.identity.partition) | u64::from(self.record_count) << 32,
            self.term,
            self.index,
            self.first_position.cast_unsigned(),
        ]
    }

    #[inline]
    fn set_length(&mut self, record_bytes: usize) {
        assert!(self.index >= 1, "indices count from 1");
        let length = ENTRY_HEADER_BYTES + record_bytes;
        assert!(length < JOURNAL_WRITE_BYTES_MAX, "entry length");
        self.length = u32::try_from(length).expect("bounded above");
    }

    /// Length of everything after the header.
    pub fn payload_bytes(&self) -> usize {
        self.length as usize - ENTRY_HEADER_BYTES
    }

    /// Distance to the next entry in a message.
    pub fn stride(&self) -> usize {
        (self.length as usize).next_multiple_of(ENTRY_ALIGNMENT)
    }

    /// Position after the last record; `None` on overflow, which no valid entry causes.
    pub fn next_position(&self) -> Option<i64> {
        self.first_position.checked_add(position_count(self.record_count))
    }
}
