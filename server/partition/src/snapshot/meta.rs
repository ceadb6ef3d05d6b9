//! Snapshot metadata: the body of the header block, and the totals in the trailer.
//!
//! ```text
//! head     0 term u64  8 chain u64  16 next position i64  24 engine time i64  32 digest version u32
//!         36 table count u32  40 configuration length u32  44 zero u32
//!         48 tables: number u16, zero u16, zero u32, row count u64, digest u64     then the configuration's bytes
//! files    0 bytes of all rows u64   8 spill files: number u32, length u32       before the head of a checkpoint
//! trailer  0 blocks u64 (itself included)   8 bytes of the file u64   16 bytes of rows u64
//! ```

use std::collections::BTreeMap;

use tidemill_engine::table::{DIGEST_VERSION, TableDigest};
use tidemill_journal::LogPosition;

use super::block::{BLOCK_BODY_BYTES_MAX, u32_at, u64_at};

const FIXED_BYTES: usize = 48;
pub(crate) const TABLE_BYTES: usize = 24;
const TRAILER_BYTES: usize = 24;
/// The maximum size of an encoded Raft configuration.
pub const CONFIGURATION_BYTES_MAX: usize = 1 << 20;

const _: () =
    assert!(CONFIGURATION_BYTES_MAX + FIXED_BYTES + (1 << 16) * TABLE_BYTES <= BLOCK_BODY_BYTES_MAX);

/// The metadata of a snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotMeta {
    /// The index of the last entry that the snapshot includes.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The chain value of that entry.
    pub chain: u64,
    /// The position after the entry's last record.
    pub next_position: i64,
    /// The engine's time after the entry, epoch ms.
    pub time_ms: i64,
    /// The version of the digest algorithm. Digests of another version are not compared.
    pub digest_version: u32,
    /// The row count and digest of each table.
    pub tables: Vec<TableDigest>,
    /// The encoded Raft configuration as of the entry.
    pub configuration: Vec<u8>,
    /// The length of the file, or the end of the snapshot's layer in format 2. It is 0 until known.
    pub bytes: u64,
    /// The approximate size of all rows, including those in spill files.
    pub state_bytes: u64,
    /// The number and length of each spill file that it refers to.
    pub spill_files: BTreeMap<u32, u32>,
    /// The number of blocks in the file. It is 0 until known.
    pub block_count: u64,
}

/// The totals in the last block of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Trailer {
    /// Blocks, the trailer included.
    pub block_count: u64,
    /// Bytes of the file.
    pub bytes: u64,
    /// Bytes of rows in it.
    pub row_bytes: u64,
}

impl SnapshotMeta {
    /// The position of the snapshot's last entry, after which the log continues.
    pub fn log_position(&self) -> LogPosition {
        let Self { index, term, chain, next_position, .. } = *self;
        LogPosition { index, chain: Some(chain), term, next_position }
    }

    /// Whether the digests were computed with this release's algorithm.
    pub fn has_comparable_digests(&self) -> bool {
        self.digest_version == DIGEST_VERSION
    }

    /// The first table whose digest in `found` differs from the snapshot's. Empty tables may be omitted.
    pub fn first_difference(&self, found: &[TableDigest]) -> Option<u16> {
        first_difference(&self.tables, found)
    }

    /// Whether some of its rows are in spill files.
    pub fn is_checkpoint(&self) -> bool {
        !self.spill_files.is_empty()
    }

    /// Encodes the first block of a checkpoint.
    pub(super) fn encode_files(&self) -> Vec<u8> {
        let files = self.spill_files.iter().flat_map(|(number, length)| [*number, *length]);
        self.state_bytes.to_le_bytes().into_iter().chain(files.flat_map(u32::to_le_bytes)).collect()
    }

    /// Decodes the first block of a checkpoint. Returns `None` if it is malformed.
    pub(super) fn decode_files(body: &[u8]) -> Option<(u64, BTreeMap<u32, u32>)> {
        let ([state_bytes, files @ ..], []) = body.as_chunks() else { return None };
        let files = files.iter().map(|file| (u32_at(file, 0), u32_at(file, 4)));
        Some((u64::from_le_bytes(*state_bytes), files.collect()))
    }

    /// Appends the body of the header block.
    pub fn put(&self, out: &mut Vec<u8>) {
        assert!(self.configuration.len() <= CONFIGURATION_BYTES_MAX, "the configuration is too large");
        out.extend_from_slice(&self.term.to_le_bytes());
        out.extend_from_slice(&self.chain.to_le_bytes());
        out.extend_from_slice(&self.next_position.to_le_bytes());
        out.extend_from_slice(&self.time_ms.to_le_bytes());
        out.extend_from_slice(&self.digest_version.to_le_bytes());
        out.extend_from_slice(&(self.tables.len() as u32).to_le_bytes());
        out.extend_from_slice(&(self.configuration.len() as u32).to_le_bytes());
        out.extend_from_slice(&[0; 4]);
        put_tables(&self.tables, out);
        out.extend_from_slice(&self.configuration);
    }

    /// Decodes the body of the header block. Returns `None` if it is malformed.
    pub fn take(index: u64, body: &[u8]) -> Option<Self> {
        let fixed = body.get(..FIXED_BYTES)?;
        let (table_count, configuration_bytes) = (u32_at(fixed, 36) as usize, u32_at(fixed, 40) as usize);
        if table_count > usize::from(u16::MAX) || configuration_bytes > CONFIGURATION_BYTES_MAX {
            return None;
        }
        let (tables, configuration) = body[FIXED_BYTES..].split_at_checked(table_count * TABLE_BYTES)?;
        let meta = Self {
            index,
            term: u64_at(fixed, 0),
            chain: u64_at(fixed, 8),
            next_position: u64_at(fixed, 16) as i64,
            time_ms: u64_at(fixed, 24) as i64,
            digest_version: u32_at(fixed, 32),
            tables: take_tables(tables)?,
            configuration: configuration.to_vec(),
            bytes: 0,
            state_bytes: 0,
            spill_files: BTreeMap::new(),
            block_count: 0,
        };
        (configuration.len() == configuration_bytes && meta.next_position >= 1).then_some(meta)
    }
}

pub(crate) fn put_tables(tables: &[TableDigest], out: &mut Vec<u8>) {
    for sum in tables {
        out.extend_from_slice(&u64::from(sum.table).to_le_bytes());
        out.extend_from_slice(&sum.row_count.to_le_bytes());
        out.extend_from_slice(&sum.total.to_le_bytes());
    }
}

pub(crate) fn take_tables(bytes: &[u8]) -> Option<Vec<TableDigest>> {
    let table = |bytes: &[u8; TABLE_BYTES]| {
        let table = u16::try_from(u64_at(bytes, 0)).ok()?;
        Some(TableDigest { table, row_count: u64_at(bytes, 8), total: u64_at(bytes, 16) })
    };
    bytes.as_chunks().0.iter().map(table).collect()
}

/// The first table whose rows differ between two states. Empty tables may be omitted.
pub fn first_difference(own: &[TableDigest], found: &[TableDigest]) -> Option<u16> {
    let filled = |sums: &[TableDigest]| -> Vec<TableDigest> {
        let mut sums: Vec<_> = sums.iter().filter(|sum| sum.row_count > 0).copied().collect();
        sums.sort_by_key(|sum| sum.table);
        sums
    };
    let (own, found) = (filled(own), filled(found));
    let differ = own.iter().zip(&found).find(|(own, found)| own != found);
    let longer = if own.len() > found.len() { &own[found.len()..] } else { &found[own.len()..] };
    differ.map(|(own, found)| own.table.min(found.table)).or(longer.first().map(|sum| sum.table))
}

impl Trailer {
    /// Appends the trailer's body.
    pub fn put(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.block_count.to_le_bytes());
        out.extend_from_slice(&self.bytes.to_le_bytes());
        out.extend_from_slice(&self.row_bytes.to_le_bytes());
    }

    /// Reads a trailer's body.
    pub fn take(body: &[u8]) -> Option<Self> {
        (body.len() == TRAILER_BYTES).then(|| Self {
            block_count: u64_at(body, 0),
            bytes: u64_at(body, 8),
            row_bytes: u64_at(body, 16),
        })
    }
}
