//! Blocks: what a snapshot file is made of.
//!
//! ```text
//! file     ┌────────┬────────┬────────┬ ─ ─ ┬─────────┐   each block starts at a multiple of 4096 bytes
//!          │ head 0 │ rows 1 │ rows 2 │     │ trailer │   and is padded with zeros to the next one
//!          └────────┴────────┴────────┴ ─ ─ ┴─────────┘
//! block    0 magic u32   4 version u32   8 checksum u64 (XXH3-64 of 16.. to the end of the body)
//!         16 cluster u64  24 partition u32  28 kind u32  32 index u64  40 number u64
//!         48 body length u32  52 zero u32  56 checksum of the block before u64  64 body
//! ```
//!
//! Little-endian. Because each block names the one before, the trailer's checksum stands for the whole file. Every
//! decoder takes any bytes and never panics.

use tidemill_core::io::BLOCK_BYTES;
use tidemill_journal::{Identity, checksum};

/// The newest file format, that of checkpoints. A change is a new number, and old files stay readable.
pub const FORMAT_VERSION: u32 = 3;
/// The format of head and rows, which are the same in all files and in backups.
pub const ROWS_VERSION: u32 = 1;
/// Bytes before a block's body.
pub const BLOCK_HEADER_BYTES: usize = 64;
/// Rows of a usual block: with its header it fills one write.
pub const ROW_BYTES_USUAL: usize = tidemill_core::limits::SNAPSHOT_SLICE_BYTES - BLOCK_HEADER_BYTES;
/// The largest body: one row of the largest size, with its key.
pub const BLOCK_BODY_BYTES_MAX: usize = tidemill_engine::table::ROW_BYTES_MAX + BLOCK_BYTES;

const MAGIC: u32 = u32::from_le_bytes(*b"TMSN");

/// What a block holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// What the snapshot is of.
    Head = 1,
    /// Rows of tables.
    Rows = 2,
    /// Totals; the last block.
    Trailer = 3,
    /// Of a checkpoint: what its tables had.
    Sums = 4,
    /// Of a checkpoint: places of rows.
    Parts = 5,
    /// The beginning of a layer (`layers.rs`).
    Layer = 6,
    /// The first block of a checkpoint, which lists its spill files.
    Files = 7,
}

impl Kind {
    /// The version that such a block names.
    fn version(self) -> u32 {
        match self {
            Self::Layer => 2,
            Self::Files => 3,
            _ => ROWS_VERSION,
        }
    }
}

/// Where a block stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockHeader {
    /// Whose snapshot it is.
    pub identity: Identity,
    /// What it holds.
    pub kind: Kind,
    /// The entry whose state the snapshot is.
    pub index: u64,
    /// Counted from 0.
    pub number: u64,
    /// Bytes of the body.
    pub length: usize,
    /// Checksum of the block before; 0 for the first one.
    pub before: u64,
}

pub(super) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

pub(super) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// The size of a block whose body has `length` bytes.
pub(super) fn padded_bytes(length: usize) -> usize {
    (BLOCK_HEADER_BYTES + length).next_multiple_of(BLOCK_BYTES)
}

impl BlockHeader {
    /// Bytes that the block takes in the file.
    pub fn padded_bytes(&self) -> usize {
        padded_bytes(self.length)
    }

    /// Reads a header; `None` when these bytes are none of this version. The checksum is told apart by
    /// [`stored_checksum`] and [`computed_checksum`].
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        if bytes.len() < BLOCK_HEADER_BYTES || u32_at(bytes, 0) != MAGIC {
            return None;
        }
        let kind = match u32_at(bytes, 28) {
            1 => Kind::Head,
            2 => Kind::Rows,
            3 => Kind::Trailer,
            4 => Kind::Sums,
            5 => Kind::Parts,
            6 => Kind::Layer,
            7 => Kind::Files,
            _ => return None,
        };
        let length = u32_at(bytes, 48) as usize;
        let header = Self {
            identity: Identity { cluster: u64_at(bytes, 16), partition: u32_at(bytes, 24) },
            kind,
            index: u64_at(bytes, 32),
            number: u64_at(bytes, 40),
            length,
            before: u64_at(bytes, 56),
        };
        (u32_at(bytes, 4) == kind.version() && length <= BLOCK_BODY_BYTES_MAX).then_some(header)
    }

    /// Appends the whole block to `out`, padded; gives its checksum.
    pub fn put(&self, body: &[u8], out: &mut Vec<u8>) -> u64 {
        let start = out.len();
        assert!(start.is_multiple_of(BLOCK_BYTES), "blocks follow each other padded");
        assert_eq!(body.len(), self.length, "the header is of this body");
        out.resize(start + BLOCK_HEADER_BYTES, 0);
        out.extend_from_slice(body);
        out.resize(start + self.padded_bytes(), 0);
        self.put_around(&mut out[start..])
    }

    /// Writes header and padding around a body that is at its place in `block`; gives the checksum.
    fn put_around(&self, block: &mut [u8]) -> u64 {
        assert!(self.length <= BLOCK_BODY_BYTES_MAX, "a body of {} bytes", self.length);
        assert_eq!(block.len(), self.padded_bytes(), "it is one block");
        let mut header = [0u8; BLOCK_HEADER_BYTES];
        header[..4].copy_from_slice(&MAGIC.to_le_bytes());
        header[4..8].copy_from_slice(&self.kind.version().to_le_bytes());
        header[16..24].copy_from_slice(&self.identity.cluster.to_le_bytes());
        header[24..28].copy_from_slice(&self.identity.partition.to_le_bytes());
        header[28..32].copy_from_slice(&(self.kind as u32).to_le_bytes());
        header[32..40].copy_from_slice(&self.index.to_le_bytes());
        header[40..48].copy_from_slice(&self.number.to_le_bytes());
        header[48..52].copy_from_slice(&(self.length as u32).to_le_bytes());
        header[56..64].copy_from_slice(&self.before.to_le_bytes());
        block[..BLOCK_HEADER_BYTES].copy_from_slice(&header);
        block[BLOCK_HEADER_BYTES + self.length..].fill(0);
        let sum = computed_checksum(block, self.length);
        block[8..16].copy_from_slice(&sum.to_le_bytes());
        sum
    }
}

/// The checksum that a block's header holds.
pub fn stored_checksum(block: &[u8]) -> u64 {
    u64_at(block, 8)
}

/// The checksum of a block with a body of `length` bytes.
pub fn computed_checksum(block: &[u8], length: usize) -> u64 {
    checksum(&block[16..BLOCK_HEADER_BYTES + length])
}
