//! The block format of snapshot files.
//!
//! ```text
//! file     ┌────────┬────────┬────────┬ ─ ─ ┬─────────┐   each block starts at a multiple of 4096 bytes
//!          │ head 0 │ rows 1 │ rows 2 │     │ trailer │   and is padded with zeros to the next one
//!          └────────┴────────┴────────┴ ─ ─ ┴─────────┘
//! block    0 magic u32   4 version u32   8 checksum u64 (XXH3-64 of 16.. to the end of the body)
//!         16 cluster u64  24 partition u32  28 kind u32  32 index u64  40 number u64
//!         48 body length u32  52 zero u32  56 previous block's checksum u64  64 body
//! ```
//!
//! Integers are little-endian. The checksums are chained, so the trailer's checksum covers the whole file. Decoders
//! accept arbitrary bytes and never panic.

use tidemill_core::io::BLOCK_BYTES;
use tidemill_journal::{Identity, checksum};

/// The newest file format, used for checkpoints. Any change needs a new number, and old files must stay readable.
pub const FORMAT_VERSION: u32 = 3;
/// The format of header and row blocks, which are the same in all files and in backups.
pub const ROWS_VERSION: u32 = 1;
/// Bytes before a block's body.
pub const BLOCK_HEADER_BYTES: usize = 64;
/// The default size of the rows in a block, chosen so that the block fills exactly one write.
pub const ROW_BYTES_DEFAULT: usize = tidemill_core::limits::SNAPSHOT_SLICE_BYTES - BLOCK_HEADER_BYTES;
/// The largest body: one row of the largest size, with its key.
pub const BLOCK_BODY_BYTES_MAX: usize = tidemill_engine::table::ROW_BYTES_MAX + BLOCK_BYTES;

const MAGIC: u32 = u32::from_le_bytes(*b"TMSN");

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The snapshot's metadata.
    Head = 1,
    /// Rows of tables.
    Rows = 2,
    /// Totals; the last block.
    Trailer = 3,
    /// The checksums of the tables. Only in checkpoints.
    Sums = 4,
    /// The locations of rows in spill files. Only in checkpoints.
    Parts = 5,
    /// The beginning of a layer (`compat.rs`).
    Layer = 6,
    /// The first block of a checkpoint, which lists its spill files.
    Files = 7,
}

impl Kind {
    /// The format version that is stored in a block of this kind.
    fn version(self) -> u32 {
        match self {
            Self::Layer => 2,
            Self::Files => 3,
            _ => ROWS_VERSION,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockHeader {
    pub identity: Identity,
    pub kind: Kind,
    /// The index of the snapshot's last entry.
    pub index: u64,
    /// The sequence number of the block, starting at 0.
    pub number: u64,
    /// Bytes of the body.
    pub length: usize,
    /// The checksum of the previous block, or 0 for the first block.
    pub previous: u64,
}

pub(crate) fn u32_at(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"))
}

pub(crate) fn u64_at(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(bytes[at..at + 8].try_into().expect("eight bytes"))
}

/// The size of a block whose body has `length` bytes.
pub(super) fn padded_bytes(length: usize) -> usize {
    (BLOCK_HEADER_BYTES + length).next_multiple_of(BLOCK_BYTES)
}

impl BlockHeader {
    /// The size of the block in the file, including padding.
    pub fn padded_bytes(&self) -> usize {
        padded_bytes(self.length)
    }

    /// Decodes a header. Returns `None` if it is malformed or has an unknown version. The caller verifies the checksum
    /// with [`stored_checksum`] and [`computed_checksum`].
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
            previous: u64_at(bytes, 56),
        };
        (u32_at(bytes, 4) == kind.version() && length <= BLOCK_BODY_BYTES_MAX).then_some(header)
    }

    /// Appends the padded block to `out` and returns its checksum.
    pub fn put(&self, body: &[u8], out: &mut Vec<u8>) -> u64 {
        let start = out.len();
        assert!(start.is_multiple_of(BLOCK_BYTES), "blocks must be page-aligned");
        assert_eq!(body.len(), self.length, "the header must match the body");
        out.resize(start + BLOCK_HEADER_BYTES, 0);
        out.extend_from_slice(body);
        out.resize(start + self.padded_bytes(), 0);
        self.put_around(&mut out[start..])
    }

    /// Writes the header and padding around the body that is already in `block`. Returns the checksum.
    fn put_around(&self, block: &mut [u8]) -> u64 {
        assert!(self.length <= BLOCK_BODY_BYTES_MAX, "a body of {} bytes", self.length);
        assert_eq!(block.len(), self.padded_bytes(), "expected exactly one block");
        let mut header = [0u8; BLOCK_HEADER_BYTES];
        header[..4].copy_from_slice(&MAGIC.to_le_bytes());
        header[4..8].copy_from_slice(&self.kind.version().to_le_bytes());
        header[16..24].copy_from_slice(&self.identity.cluster.to_le_bytes());
        header[24..28].copy_from_slice(&self.identity.partition.to_le_bytes());
        header[28..32].copy_from_slice(&(self.kind as u32).to_le_bytes());
        header[32..40].copy_from_slice(&self.index.to_le_bytes());
        header[40..48].copy_from_slice(&self.number.to_le_bytes());
        header[48..52].copy_from_slice(&(self.length as u32).to_le_bytes());
        header[56..64].copy_from_slice(&self.previous.to_le_bytes());
        block[..BLOCK_HEADER_BYTES].copy_from_slice(&header);
        block[BLOCK_HEADER_BYTES + self.length..].fill(0);
        let sum = computed_checksum(block, self.length);
        block[8..16].copy_from_slice(&sum.to_le_bytes());
        sum
    }
}

pub fn stored_checksum(block: &[u8]) -> u64 {
    u64_at(block, 8)
}

/// The checksum of a block with a body of `length` bytes.
pub fn computed_checksum(block: &[u8], length: usize) -> u64 {
    checksum(&block[16..BLOCK_HEADER_BYTES + length])
}
