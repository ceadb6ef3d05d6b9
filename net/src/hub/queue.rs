//! The send queue of a connection: complete frames, in buffers that are sent without copying.
//!
//! A frame never spans two buffers. Each buffer is therefore one send, its frames can be checksummed in place, and
//! control frames can be sent between two buffers. New frames go to the last buffer of the queue while an earlier one
//! is being sent.

use std::collections::VecDeque;
use std::sync::Arc;

use tidemill_core::io::{AlignedBuffer, WriteBuffer};

use crate::frame::{FrameHeader, HEADER_BYTES};
use crate::limits::{CHUNK_BYTES, SPARE_CHUNK_COUNT_MAX, SPARE_LARGE_COUNT_MAX};

/// Reusable buffers, shared by all connections of a hub.
pub(super) struct ChunkPool {
    spare: Vec<WriteBuffer>,
    large: Vec<WriteBuffer>,
}

impl ChunkPool {
    pub(super) fn new() -> Self {
        let spare = Vec::with_capacity(SPARE_CHUNK_COUNT_MAX);
        Self { spare, large: Vec::with_capacity(SPARE_LARGE_COUNT_MAX) }
    }

    /// A buffer for a frame of `bytes` bytes. Small frames share a buffer.
    fn take(&mut self, bytes: usize) -> WriteBuffer {
        if bytes <= CHUNK_BYTES {
            return self.spare.pop().unwrap_or_else(|| Arc::new(AlignedBuffer::new(CHUNK_BYTES)));
        }
        let fitting = self.large.iter().position(|buffer| buffer.len() >= bytes);
        match fitting {
            Some(at) => self.large.swap_remove(at),
            None => Arc::new(AlignedBuffer::new(bytes.next_power_of_two())),
        }
    }

    /// Returns a buffer, which must have no other holder.
    pub(super) fn give(&mut self, buffer: WriteBuffer) {
        assert_eq!(Arc::strong_count(&buffer), 1, "a buffer that is still being sent");
        if buffer.len() <= CHUNK_BYTES {
            if self.spare.len() < SPARE_CHUNK_COUNT_MAX {
                self.spare.push(buffer);
            }
        } else if self.large.len() < SPARE_LARGE_COUNT_MAX {
            self.large.push(buffer);
        }
    }
}

/// A buffer and the length of its frames.
pub(super) struct Chunk {
    pub(super) buffer: WriteBuffer,
    pub(super) filled: usize,
}

/// Frames in the order of sending.
#[derive(Default)]
pub(super) struct SendQueue {
    chunks: VecDeque<Chunk>,
    bytes: usize,
}

impl SendQueue {
    /// Number of queued bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// Copies a frame into the queue; `false` when the queue would exceed `bytes_max`.
    pub(super) fn push(
        &mut self,
        pool: &mut ChunkPool,
        header: FrameHeader,
        parts: &[&[u8]],
        bytes_max: usize,
    ) -> bool {
        let bytes = header.frame_bytes();
        if self.bytes + bytes > bytes_max {
            return false;
        }
        let has_room = self.chunks.back().is_some_and(|chunk| chunk.buffer.len() - chunk.filled >= bytes);
        if !has_room {
            self.chunks.push_back(Chunk { buffer: pool.take(bytes), filled: 0 });
        }
        let chunk = self.chunks.back_mut().expect("just looked at");
        let buffer = Arc::get_mut(&mut chunk.buffer).expect("what waits is not being sent");
        let frame = &mut buffer[chunk.filled..chunk.filled + bytes];
        let (head, body) = frame.split_at_mut(HEADER_BYTES);
        let mut at = 0;
        for part in parts {
            body[at..at + part.len()].copy_from_slice(part);
            at += part.len();
        }
        assert_eq!(at, body.len(), "the header has the length of its body");
        head.copy_from_slice(&header.encode(body));
        chunk.filled += bytes;
        self.bytes += bytes;
        true
    }

    /// The next buffer to send.
    pub(super) fn pop(&mut self) -> Option<Chunk> {
        let chunk = self.chunks.pop_front()?;
        self.bytes -= chunk.filled;
        Some(chunk)
    }

    /// Puts a buffer back to the front.
    pub(super) fn put_back(&mut self, buffer: WriteBuffer, filled: usize) {
        self.bytes += filled;
        self.chunks.push_front(Chunk { buffer, filled });
    }

    /// Drops all frames. Returns their length.
    pub(super) fn clear(&mut self, pool: &mut ChunkPool) -> usize {
        let bytes = std::mem::take(&mut self.bytes);
        self.chunks.drain(..).for_each(|chunk| pool.give(chunk.buffer));
        bytes
    }

    /// Moves all frames of another queue to the end of this one.
    pub(super) fn append(&mut self, other: &mut Self) {
        self.bytes += std::mem::take(&mut other.bytes);
        self.chunks.append(&mut other.chunks);
    }
}
