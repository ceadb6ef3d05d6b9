//! The frame layout: a 9-byte header followed by a payload (RFC 9113, section 4.1).

use crate::error::ConnectionError;

pub(crate) const HEADER_BYTES: usize = 9;
/// The largest payload that we accept, which is the initial value of SETTINGS_MAX_FRAME_SIZE.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 16_384;
/// The client connection preface.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(crate) mod kind {
    pub(crate) const DATA: u8 = 0;
    pub(crate) const HEADERS: u8 = 1;
    pub(crate) const PRIORITY: u8 = 2;
    pub(crate) const RST_STREAM: u8 = 3;
    pub(crate) const SETTINGS: u8 = 4;
    pub(crate) const PUSH_PROMISE: u8 = 5;
    pub(crate) const PING: u8 = 6;
    pub(crate) const GOAWAY: u8 = 7;
    pub(crate) const WINDOW_UPDATE: u8 = 8;
    pub(crate) const CONTINUATION: u8 = 9;
}

/// The identifiers in a SETTINGS frame (RFC 9113, section 6.5.2).
pub(crate) mod setting {
    pub(crate) const HEADER_TABLE_SIZE: u16 = 1;
    pub(crate) const ENABLE_PUSH: u16 = 2;
    pub(crate) const MAX_CONCURRENT_STREAMS: u16 = 3;
    pub(crate) const INITIAL_WINDOW_SIZE: u16 = 4;
    pub(crate) const MAX_FRAME_SIZE: u16 = 5;
    pub(crate) const MAX_HEADER_LIST_SIZE: u16 = 6;
}

pub(crate) mod flags {
    pub(crate) const END_STREAM: u8 = 1;
    pub(crate) const ACK: u8 = 1;
    pub(crate) const END_HEADERS: u8 = 4;
    pub(crate) const PADDED: u8 = 8;
    pub(crate) const PRIORITY: u8 = 0x20;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FrameHeader {
    pub(crate) length: usize,
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) stream: u32,
}

impl FrameHeader {
    /// Returns `None` if the header is incomplete.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let [a, b, c, kind, flags, stream @ ..] = *bytes.first_chunk::<HEADER_BYTES>()?;
        let length = u32::from_be_bytes([0, a, b, c]) as usize;
        Some(Self { length, kind, flags, stream: u32::from_be_bytes(stream) & (u32::MAX >> 1) })
    }

    /// Parses the first frame of `input`. Returns `None` if it is incomplete.
    pub(crate) fn split(input: &[u8]) -> Result<Option<(Self, &[u8])>, ConnectionError> {
        let Some(header) = Self::read(input) else { return Ok(None) };
        if header.length > PAYLOAD_BYTES_MAX {
            return Err(ConnectionError::size("the frame exceeds the maximum frame size"));
        }
        Ok(input[HEADER_BYTES..].get(..header.length).map(|payload| (header, payload)))
    }

    pub(crate) fn to_bytes(self) -> [u8; HEADER_BYTES] {
        assert!(self.length < 1 << 24 && self.stream < 1 << 31, "length or stream id out of range");
        let [_, a, b, c] = (self.length as u32).to_be_bytes();
        let [d, e, f, g] = self.stream.to_be_bytes();
        [a, b, c, self.kind, self.flags, d, e, f, g]
    }

    pub(crate) fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    pub(crate) fn without_padding(self, payload: &[u8]) -> Result<&[u8], ConnectionError> {
        if !self.has(flags::PADDED) {
            return Ok(payload);
        }
        let too_long = ConnectionError::protocol("the padding exceeds the frame's payload");
        let Some((padding, payload)) = payload.split_first() else { return Err(too_long) };
        let length = payload.len().checked_sub(usize::from(*padding)).ok_or(too_long)?;
        Ok(&payload[..length])
    }
}

/// Reads a big-endian 31-bit integer from the first four bytes, ignoring the top bit.
pub(crate) fn read_u31(payload: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(*payload.first_chunk::<4>()?) & (u32::MAX >> 1))
}
