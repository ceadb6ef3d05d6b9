//! A producer with a queue: frames that do not fit the ring wait, in order and bounded, until there is space.
//!
//! It is for threads that may neither block nor drop frames, such as a shard that answers a slow gateway. The waiting
//! bytes share one buffer, so that nothing is allocated once it has grown.

use super::{ClaimError, Producer};
use std::collections::VecDeque;

/// A ring with a queue in front of it.
pub struct Outbox {
    producer: Producer,
    /// Kind and length of each waiting frame.
    waiting: VecDeque<(u32, usize)>,
    /// Payloads of the waiting frames. The first `sent` bytes are already sent.
    bytes: Vec<u8>,
    sent: usize,
    frame_count_max: usize,
    bytes_max: usize,
    /// A frame was published since the last wake.
    published: bool,
}

impl Outbox {
    /// An outbox that holds up to `frame_count_max` frames and `bytes_max` bytes.
    pub fn new(producer: Producer, frame_count_max: usize, bytes_max: usize) -> Self {
        Self {
            producer,
            waiting: VecDeque::new(),
            bytes: Vec::new(),
            sent: 0,
            frame_count_max,
            bytes_max,
            published: false,
        }
    }

    /// Sends a frame of `length` bytes that `fill` writes, or queues it. Call [`Outbox::flush`] once per turn.
    ///
    /// Errors: the queue is full as well, the frame is too large for the ring, or the consumer is gone. `fill` is then
    /// not called.
    pub fn send_with(
        &mut self,
        kind: u32,
        length: usize,
        fill: impl FnOnce(&mut [u8]),
    ) -> Result<(), ClaimError> {
        if self.waiting.is_empty() {
            match self.producer.claim(kind, length) {
                Ok(mut claim) => {
                    fill(&mut claim);
                    claim.publish();
                    self.published = true;
                    return Ok(());
                }
                Err(ClaimError::Full) => {}
                Err(error) => return Err(error),
            }
        }
        self.wait(kind, length, fill)
    }

    /// Sends or queues a copy of `payload`; see [`Outbox::send_with`].
    pub fn send(&mut self, kind: u32, payload: &[u8]) -> Result<(), ClaimError> {
        self.send_with(kind, payload.len(), |frame| frame.copy_from_slice(payload))
    }

    fn wait(&mut self, kind: u32, length: usize, fill: impl FnOnce(&mut [u8])) -> Result<(), ClaimError> {
        self.producer.check_length(length)?;
        if self.producer.is_closed() {
            return Err(ClaimError::Closed);
        }
        if self.waiting.len() == self.frame_count_max || self.waiting_bytes() + length > self.bytes_max {
            return Err(ClaimError::Full);
        }
        let start = self.bytes.len();
        self.bytes.resize(start + length, 0);
        fill(&mut self.bytes[start..]);
        self.waiting.push_back((kind, length));
        Ok(())
    }

    /// Sends queued frames while there is space, and wakes the consumer if a frame was sent since the last flush.
    /// Returns whether the queue is empty; if not, the producer's waker fires when to try again. Error: the consumer is
    /// gone.
    pub fn flush(&mut self) -> Result<bool, ClaimError> {
        while let Some((kind, length)) = self.waiting.front().copied() {
            match self.producer.claim(kind, length) {
                Ok(mut claim) => {
                    claim.copy_from_slice(&self.bytes[self.sent..self.sent + length]);
                    claim.publish();
                }
                Err(ClaimError::Full) => break,
                Err(error) => return Err(error),
            }
            self.waiting.pop_front();
            self.sent += length;
            self.published = true;
        }
        self.compact();
        if std::mem::take(&mut self.published) {
            self.producer.wake();
        }
        Ok(self.waiting.is_empty())
    }

    /// Removes sent bytes when they are the larger part. Each byte is thus moved at most once on average.
    fn compact(&mut self) {
        if self.sent * 2 >= self.bytes.len() {
            self.bytes.copy_within(self.sent.., 0);
            self.bytes.truncate(self.bytes.len() - self.sent);
            self.sent = 0;
        }
        assert!(self.bytes.len() - self.sent <= self.bytes_max, "the queue exceeds its bound");
    }

    /// Number of waiting frames.
    pub fn waiting_count(&self) -> usize {
        self.waiting.len()
    }

    /// Bytes of the waiting frames.
    pub fn waiting_bytes(&self) -> usize {
        self.bytes.len() - self.sent
    }
}
