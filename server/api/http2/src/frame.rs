//! Frames: a head of nine bytes, and a payload.

use crate::error::ConnectionError;

pub(crate) const HEAD_BYTES: usize = 9;
/// Payloads that we take: the least that the protocol asks for.
pub(crate) const PAYLOAD_BYTES_MAX: usize = 16_384;
/// What a client says first.
pub(crate) const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

pub(crate) mod kind {
    pub(crate) const DATA: u8 = 0;
    pub(crate) const HEADERS: u8 = 1;
    pub(crate) const PRIORITY: u8 = 2;
    pub(crate) const RESET_STREAM: u8 = 3;
    pub(crate) const SETTINGS: u8 = 4;
    pub(crate) const PUSH_PROMISE: u8 = 5;
    pub(crate) const PING: u8 = 6;
    pub(crate) const GO_AWAY: u8 = 7;
    pub(crate) const WINDOW_UPDATE: u8 = 8;
    pub(crate) const CONTINUATION: u8 = 9;
}

/// What the sides tell of themselves.
pub(crate) mod setting {
    pub(crate) const TABLE_BYTES: u16 = 1;
    pub(crate) const PUSH: u16 = 2;
    pub(crate) const STREAM_COUNT: u16 = 3;
    pub(crate) const STREAM_WINDOW: u16 = 4;
    pub(crate) const PAYLOAD_BYTES: u16 = 5;
    pub(crate) const HEADER_BYTES: u16 = 6;
}

pub(crate) mod flags {
    pub(crate) const END_STREAM: u8 = 1;
    pub(crate) const ACK: u8 = 1;
    pub(crate) const END_HEADERS: u8 = 4;
    pub(crate) const PADDED: u8 = 8;
    pub(crate) const PRIORITY: u8 = 0x20;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FrameHead {
    pub(crate) length: usize,
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) stream: u32,
}

impl FrameHead {
    /// `None` while it is not whole.
    pub(crate) fn read(bytes: &[u8]) -> Option<Self> {
        let [a, b, c, kind, flags, stream @ ..] = *bytes.first_chunk::<HEAD_BYTES>()?;
        let length = u32::from_be_bytes([0, a, b, c]) as usize;
        Some(Self { length, kind, flags, stream: u32::from_be_bytes(stream) & (u32::MAX >> 1) })
    }

    /// The frame at the beginning of `input`; `None` while it is not whole.
    pub(crate) fn split(input: &[u8]) -> Result<Option<(Self, &[u8])>, ConnectionError> {
        let Some(head) = Self::read(input) else { return Ok(None) };
        if head.length > PAYLOAD_BYTES_MAX {
            return Err(ConnectionError::size("the frame exceeds the maximum frame size"));
        }
        Ok(input[HEAD_BYTES..].get(..head.length).map(|payload| (head, payload)))
    }

    pub(crate) fn to_bytes(self) -> [u8; HEAD_BYTES] {
        assert!(self.length < 1 << 24 && self.stream < 1 << 31, "a frame head has no room for it");
        let [_, a, b, c] = (self.length as u32).to_be_bytes();
        let [d, e, f, g] = self.stream.to_be_bytes();
        [a, b, c, self.kind, self.flags, d, e, f, g]
    }

    pub(crate) fn has(self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    /// The payload without what fills it up.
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

/// The number that four bytes of a payload begin with, without its top bit.
pub(crate) fn number(payload: &[u8]) -> Option<u32> {
    Some(u32::from_be_bytes(*payload.first_chunk::<4>()?) & (u32::MAX >> 1))
}
