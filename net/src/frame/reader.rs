//! Splits a stream into frames, without copying.
//!
//! ```text
//!   buffer: ┊ delivered ┊ received, undelivered ┊ free ┊     0 ≤ start ≤ end ≤ length
//!                       ▲ start                 ▲ end
//! ```
//!
//! The kernel owns the buffer during each receive ([`FrameReader::take_room`]). A frame that does not fit gets a larger
//! buffer, which is released after some receives without another large frame.

use tidemill_core::io::AlignedBuffer;

use super::{Frame, FrameError, FrameHeader, HEADER_BYTES};
use std::ops::Range;

/// Number of consecutive receives without a large frame after which the large buffer is released.
const SMALL_RECEIVE_COUNT: u32 = 64;

/// The received bytes of a stream.
#[derive(Debug)]
pub struct FrameReader {
    /// `None` during a receive.
    buffer: Option<AlignedBuffer>,
    /// The normal buffer while a larger one is in use.
    ordinary: Option<AlignedBuffer>,
    start: usize,
    end: usize,
    small_receive_count: u32,
}

impl FrameReader {
    /// A reader that receives up to `bytes` bytes at a time.
    pub fn new(bytes: usize) -> Self {
        assert!(bytes >= HEADER_BYTES, "a buffer holds a header");
        let buffer = Some(AlignedBuffer::new(bytes));
        Self { buffer, ordinary: None, start: 0, end: 0, small_receive_count: 0 }
    }

    /// Discards all received bytes, for a new stream.
    pub fn clear(&mut self) {
        self.start = 0;
        self.end = 0;
    }

    /// Number of received bytes that were not yet returned as frames.
    pub fn waiting_bytes(&self) -> usize {
        self.end - self.start
    }

    /// Length of the buffers that the reader owns now.
    pub fn capacity_bytes(&self) -> usize {
        [&self.buffer, &self.ordinary].into_iter().flatten().map(|buffer| buffer.len()).sum()
    }

    /// The buffer and its free range for the next receive. Before this, call [`FrameReader::next_frame`] until it
    /// returns `None`.
    ///
    /// # Panics
    /// When the buffer is already taken.
    pub fn take_room(&mut self) -> (AlignedBuffer, Range<usize>) {
        let mut buffer = self.buffer.take().expect("the buffer is lent");
        let needed = self.needed_bytes(&buffer);
        if needed > buffer.len() {
            let mut larger = AlignedBuffer::new(needed);
            larger[..self.end - self.start].copy_from_slice(&buffer[self.start..self.end]);
            let smaller = std::mem::replace(&mut buffer, larger);
            self.ordinary.get_or_insert(smaller);
            (self.start, self.end) = (0, self.end - self.start);
            self.small_receive_count = 0;
        } else if self.start == self.end {
            (self.start, self.end) = (0, 0);
            self.small_receive_count = self.small_receive_count.saturating_add(1);
            if self.small_receive_count >= SMALL_RECEIVE_COUNT
                && let Some(ordinary) = self.ordinary.take()
            {
                buffer = ordinary;
            }
        } else if self.start + needed > buffer.len() || self.end == buffer.len() {
            buffer.copy_within(self.start..self.end, 0);
            (self.start, self.end) = (0, self.end - self.start);
        }
        assert!(self.end < buffer.len(), "frames were left in a full buffer");
        let room = self.end..buffer.len();
        (buffer, room)
    }

    /// Returns the buffer with `count` more bytes.
    ///
    /// # Panics
    /// When the buffer was not taken, or `count` exceeds its free range.
    pub fn give_back(&mut self, buffer: AlignedBuffer, count: usize) {
        assert!(self.buffer.is_none(), "a second buffer");
        assert!(self.end + count <= buffer.len(), "{count} bytes received beyond the buffer");
        self.end += count;
        self.buffer = Some(buffer);
    }

    /// The next complete frame; `None` when more bytes must be received.
    ///
    /// # Errors
    /// The stream contains something else than frames. The error is permanent.
    pub fn next_frame(&mut self) -> Result<Option<Frame<'_>>, FrameError> {
        let Some(buffer) = &self.buffer else { return Ok(None) };
        let frame = Frame::decode(&buffer[self.start..self.end])?;
        if let Some(frame) = frame {
            self.start += frame.header.frame_bytes();
            assert!(self.start <= self.end, "a frame beyond what was received");
        }
        Ok(frame)
    }

    /// Lets `read` write received bytes into the buffer. Returns their number.
    pub fn fill(&mut self, read: impl FnOnce(&mut [u8]) -> usize) -> usize {
        let (mut buffer, room) = self.take_room();
        let count = read(&mut buffer[room.clone()]);
        assert!(count <= room.len(), "more than there was room for");
        self.give_back(buffer, count);
        count
    }

    /// Copies received bytes into the buffer as far as they fit. Returns the number of copied bytes.
    pub fn feed(&mut self, bytes: &[u8]) -> usize {
        self.fill(|room| {
            let count = room.len().min(bytes.len());
            room[..count].copy_from_slice(&bytes[..count]);
            count
        })
    }

    /// Length of the current frame according to its header.
    fn needed_bytes(&self, buffer: &AlignedBuffer) -> usize {
        let head = buffer[self.start..self.end].first_chunk::<HEADER_BYTES>();
        // An invalid header was already reported by `next_frame`.
        head.and_then(|head| FrameHeader::decode(head).ok()).map_or(HEADER_BYTES, |head| head.frame_bytes())
    }
}
