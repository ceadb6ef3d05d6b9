//! The on-disk format. The crate's documentation has a drawing. All decoders accept arbitrary bytes without a panic.

mod block;
mod bytes;
mod entry;
mod hash;
mod packed;
mod segment_header;

pub use block::{BLOCK_HEADER_BYTES, BlockHeader};
pub use entry::{ENTRY_ALIGNMENT, ENTRY_HEADER_BYTES, EntryHeader, count_with_jump, position_count};
pub use hash::checksum;
pub use packed::{PACKED_HEADER_BYTES, PACKED_HEADER_BYTES_MAX, Packed, Unpacker, pack, packed_header_bytes};
pub use segment_header::{SEGMENT_HEADER_BYTES, SegmentHeader, format_version};

/// Version of the format. Segments with another version are rejected ([`crate::OpenError::OtherFormat`]).
pub const FORMAT_VERSION: u32 = 2;

/// The log that a file belongs to. Every segment header contains it and every entry's checksum covers it, so that files
/// of other partitions are detected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The cluster.
    pub cluster: u64,
    /// The partition.
    pub partition: u32,
}

/// The chain value before the first entry of a partition's log.
pub fn chain_start(identity: Identity) -> u64 {
    let mut seed = [0u8; 12];
    seed[..8].copy_from_slice(&identity.cluster.to_le_bytes());
    seed[8..].copy_from_slice(&identity.partition.to_le_bytes());
    checksum(&seed)
}
