//! Frames, the unit of communication between brokers.
//!
//! ```text
//!    0 magic u32       4 version u16   6 kind u16     8 flags u32     12 partition u32
//!   16 sender u32     20 receiver u32 24 length u32  28 header checksum u32  32 checksum u64
//!   40 body (length bytes)                                             all little-endian
//! ```
//!
//! The checksum is XXH3-64 of the body, seeded with XXH3-64 of the first 32 bytes. It takes one pass over each, in
//! place. The header checksum is the lower half of XXH3-64 of the first 28 bytes. It detects a corrupted length at
//! once. Otherwise all further bytes would be read as an endless body. Flags must be zero in this version, so that a
//! later one can define them.

mod reader;

pub use reader::FrameReader;

use twox_hash::XxHash3_64;

use crate::limits::BODY_BYTES_MAX;

/// Length of the header.
pub const HEADER_BYTES: usize = 40;
/// "TMPF" in memory.
pub const MAGIC: u32 = u32::from_le_bytes(*b"TMPF");
/// Version of the protocol. Brokers with different versions do not communicate.
pub const VERSION: u16 = 1;
/// The hub uses frame kinds from this one on, and the caller those below.
pub const CONTROL_KIND_FIRST: u16 = 0xFF00;
const CHECKED_BYTES: usize = 32;

/// The header of a frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FrameHeader {
    /// Kind of the body. Below [`CONTROL_KIND_FIRST`] the caller defines it.
    pub kind: u16,
    /// Target partition, or 0 for none.
    pub partition: u32,
    /// The broker that sends it.
    pub sender: u32,
    /// The target broker, or 0 when it is unknown.
    pub receiver: u32,
    /// Bytes of the body.
    pub length: u32,
}

/// A complete frame in the receive buffer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Frame<'a> {
    /// The header.
    pub header: FrameHeader,
    /// The body.
    pub body: &'a [u8],
}

/// The bytes are not a frame. The stream cannot continue, because the start of the next frame is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The magic number is missing.
    #[error("invalid frame magic number {0:#010x}")]
    Magic(u32),
    /// The frame has another protocol version.
    #[error("the frame has protocol version {0}, but version {VERSION} was expected")]
    Version(u16),
    /// A flag is set that this version does not know.
    #[error("the frame has unknown flags")]
    Flags,
    /// The body exceeds the maximum length.
    #[error("the frame has {0} bytes, which exceeds the limit of {BODY_BYTES_MAX}")]
    Length(u32),
    /// The checksum does not match.
    #[error("the frame's checksum does not match")]
    Checksum,
}

impl FrameHeader {
    /// Encodes the header with the checksum of `body`.
    ///
    /// # Panics
    /// When `length` is not the body's.
    pub fn encode(&self, body: &[u8]) -> [u8; HEADER_BYTES] {
        assert_eq!(self.length as usize, body.len(), "the header has the length of its body");
        let mut bytes = [0; HEADER_BYTES];
        bytes[0..4].copy_from_slice(&MAGIC.to_le_bytes());
        bytes[4..6].copy_from_slice(&VERSION.to_le_bytes());
        bytes[6..8].copy_from_slice(&self.kind.to_le_bytes());
        bytes[12..16].copy_from_slice(&self.partition.to_le_bytes());
        bytes[16..20].copy_from_slice(&self.sender.to_le_bytes());
        bytes[20..24].copy_from_slice(&self.receiver.to_le_bytes());
        bytes[24..28].copy_from_slice(&self.length.to_le_bytes());
        let header_checksum = header_checksum(&bytes);
        bytes[28..32].copy_from_slice(&header_checksum.to_le_bytes());
        let checksum = checksum(&bytes, body);
        bytes[32..40].copy_from_slice(&checksum.to_le_bytes());
        bytes
    }

    /// Decodes a header. [`Frame::decode`] checks the body's checksum.
    ///
    /// # Errors
    /// The bytes are not a header, or the body is too long.
    pub fn decode(bytes: &[u8; HEADER_BYTES]) -> Result<Self, FrameError> {
        let word = |at: usize| u32::from_le_bytes(bytes[at..at + 4].try_into().expect("four bytes"));
        let half = |at: usize| u16::from_le_bytes(bytes[at..at + 2].try_into().expect("two bytes"));
        if word(0) != MAGIC {
            return Err(FrameError::Magic(word(0)));
        }
        if half(4) != VERSION {
            return Err(FrameError::Version(half(4)));
        }
        if word(28) != header_checksum(bytes) {
            return Err(FrameError::Checksum);
        }
        if word(8) != 0 {
            return Err(FrameError::Flags);
        }
        let length = word(24);
        if length as usize > BODY_BYTES_MAX {
            return Err(FrameError::Length(length));
        }
        Ok(Self { kind: half(6), partition: word(12), sender: word(16), receiver: word(20), length })
    }

    /// Length of the frame with its header.
    pub fn frame_bytes(&self) -> usize {
        HEADER_BYTES + self.length as usize
    }
}

impl<'a> Frame<'a> {
    /// Decodes the first frame of `bytes`; `None` while it is incomplete.
    ///
    /// # Errors
    /// The bytes are not a frame.
    pub fn decode(bytes: &'a [u8]) -> Result<Option<Self>, FrameError> {
        let Some((head, rest)) = bytes.split_first_chunk::<HEADER_BYTES>() else { return Ok(None) };
        let header = FrameHeader::decode(head)?;
        let Some(body) = rest.get(..header.length as usize) else { return Ok(None) };
        let expected = u64::from_le_bytes(head[32..40].try_into().expect("eight bytes"));
        if checksum(head, body) != expected {
            return Err(FrameError::Checksum);
        }
        Ok(Some(Self { header, body }))
    }
}

fn header_checksum(header: &[u8; HEADER_BYTES]) -> u32 {
    XxHash3_64::oneshot(&header[..28]) as u32
}

fn checksum(header: &[u8; HEADER_BYTES], body: &[u8]) -> u64 {
    XxHash3_64::oneshot_with_seed(XxHash3_64::oneshot(&header[..CHECKED_BYTES]), body)
}
