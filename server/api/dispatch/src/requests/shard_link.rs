//! The link to one shard: a ring, and two queues for frames that must not be refused while the ring is full.
//!
//! ```text
//!   completions, yields, stream control ─▶ first queue ──┐
//!                                                        ├─▶ ring ─▶ shard
//!   new work ────────────────────────────▶ second queue ─┘   only when the first is empty
//! ```
//!
//! The ring is small so that it stays in a core's cache; the queues absorb bursts. Each queue preserves order. Queued new
//! work is dropped if its client disconnects or times out.

use std::collections::VecDeque;

use tidemill_core::limits::{FRAME_BYTES_MAX, WAITING_COMMAND_COUNT_MAX, WAITING_COMMANDS_BYTES_MAX};
use tidemill_core::ring::{ClaimError, Producer};
use tidemill_record::SliceOut;
use tidemill_record::frame::{FrameKind, encoded};
use tidemill_record::value::Value;

use crate::commands::Lane;

/// A frame's overhead beyond its payload.
pub(crate) const FRAME_FIELDS_BYTES_MAX: usize = 96;

/// For commands that are sent even if no client waits for them.
pub(crate) const RESERVED: (Lane, i64) = (Lane::Reserved, -1);

/// Why a frame cannot be sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum SendError {
    /// The shard lags and the queue is full.
    Full,
    /// The frame exceeds the ring's limit.
    TooLarge,
    /// The shard has exited.
    Closed,
}

/// A queued frame.
struct Waiting {
    kind: u32,
    /// The request that awaits it; `None` if it is always sent.
    request_id: Option<i64>,
    bytes: Vec<u8>,
}

/// A bounded FIFO queue of frames.
#[derive(Default)]
struct Line {
    frames: VecDeque<Waiting>,
    byte_count: usize,
}

impl Line {
    fn push(&mut self, frame: Waiting) -> Result<(), SendError> {
        let bytes = self.byte_count + frame.bytes.len();
        if self.frames.len() >= WAITING_COMMAND_COUNT_MAX || bytes > WAITING_COMMANDS_BYTES_MAX {
            return Err(SendError::Full);
        }
        self.byte_count = bytes;
        self.frames.push_back(frame);
        Ok(())
    }

    /// Sends awaited frames until the ring is full. Returns true if none are left.
    fn flush(&mut self, producer: &mut Producer, is_wanted: impl Fn(i64) -> bool) -> bool {
        while let Some(frame) = self.frames.front() {
            if frame.request_id.is_none_or(&is_wanted) {
                match producer.send(frame.kind, &frame.bytes) {
                    Err(ClaimError::Full) => return false,
                    // Oversized frames are never queued.
                    Ok(()) | Err(ClaimError::TooLarge { .. } | ClaimError::Closed) => {}
                }
            }
            self.byte_count -= frame.bytes.len();
            self.frames.pop_front();
        }
        assert_eq!(self.byte_count, 0, "an empty line holds bytes");
        true
    }
}

/// The link to one shard.
pub(crate) struct Link {
    producer: Producer,
    reserved: Line,
    normal: Line,
    closed: bool,
    /// Whether the shard has ever served a partition. Otherwise, its thread may not exist.
    pub(crate) is_used: bool,
}

impl Link {
    pub(crate) fn new(producer: Producer, is_used: bool) -> Self {
        Self { producer, reserved: Line::default(), normal: Line::default(), closed: false, is_used }
    }

    /// Encodes a frame with `payload_bytes` of payload directly into the ring, or queues it. New work stays queued only
    /// while a client waits for `request_id`.
    pub(crate) fn send<'v>(
        &mut self,
        kind: FrameKind,
        value: &impl Value<'v>,
        payload_bytes: usize,
        (lane, request_id): (Lane, i64),
    ) -> Result<(), SendError> {
        if self.closed {
            return Err(SendError::Closed);
        }
        let bound = payload_bytes + FRAME_FIELDS_BYTES_MAX;
        if bound > FRAME_BYTES_MAX {
            return Err(SendError::TooLarge);
        }
        let is_new_work = lane == Lane::Normal;
        if !self.reserved.frames.is_empty() || is_new_work && !self.normal.frames.is_empty() {
            return self.keep(kind, value, is_new_work.then_some(request_id));
        }
        let mut claim = match self.producer.claim(kind as u32, bound) {
            Ok(claim) => claim,
            Err(ClaimError::Full) => return self.keep(kind, value, is_new_work.then_some(request_id)),
            Err(error) => return Err(error.into()),
        };
        let mut out = SliceOut::new(&mut claim);
        value.put(&mut out);
        assert!(!out.overflowed(), "a frame of more than {bound} bytes");
        let length = out.bytes().len();
        claim.commit_prefix(length);
        Ok(())
    }

    #[cold]
    fn keep<'v>(
        &mut self,
        kind: FrameKind,
        value: &impl Value<'v>,
        request_id: Option<i64>,
    ) -> Result<(), SendError> {
        let line = if request_id.is_some() { &mut self.normal } else { &mut self.reserved };
        line.push(Waiting { kind: kind as u32, request_id, bytes: encoded(value) })
    }

    /// Sends queued frames until the ring is full. `is_wanted` returns whether a client still waits for a request.
    pub(crate) fn flush(&mut self, is_wanted: impl Fn(i64) -> bool) {
        if self.reserved.flush(&mut self.producer, |_| true) {
            self.normal.flush(&mut self.producer, is_wanted);
        }
    }

    /// Drops the queued frames after the shard has exited.
    pub(crate) fn close(&mut self) {
        self.closed = true;
        (self.reserved, self.normal) = (Line::default(), Line::default());
    }

    /// Whether frames are queued.
    pub(crate) fn has_waiting(&self) -> bool {
        !self.reserved.frames.is_empty() || !self.normal.frames.is_empty()
    }
}

impl From<ClaimError> for SendError {
    fn from(error: ClaimError) -> Self {
        match error {
            ClaimError::Full => Self::Full,
            ClaimError::TooLarge { .. } => Self::TooLarge,
            ClaimError::Closed => Self::Closed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidemill_core::ring::{Consumer, ring};
    use tidemill_core::wake::waker;
    use tidemill_record::frame::CommandFrame;

    fn link() -> (Link, Consumer) {
        let (_, consumer_waker) = waker().unwrap();
        let (producer, consumer) = ring(4096, 65_536, consumer_waker, None);
        (Link::new(producer, true), consumer)
    }

    fn send(link: &mut Link, number: i64, payload: &[u8], lane: Lane) -> Result<(), SendError> {
        let frame = CommandFrame { request_id: number, value: payload, ..Default::default() };
        link.send(FrameKind::Command, &frame, payload.len(), (lane, number))
    }

    /// Alternately reads and flushes. Returns the requests in arrival order.
    fn arrived(link: &mut Link, consumer: &mut Consumer, is_wanted: impl Fn(i64) -> bool) -> Vec<i64> {
        let mut seen = Vec::new();
        loop {
            let before = seen.len();
            while let Some(frame) = consumer.read() {
                seen.push(CommandFrame::take(&frame).unwrap().request_id);
            }
            link.flush(&is_wanted);
            if seen.len() == before {
                return seen;
            }
        }
    }

    #[test]
    fn overflow_is_queued_and_reserved_frames_go_first() {
        for size in [100, 1000, 2000, 3000, 60_000] {
            let (mut link, mut consumer) = link();
            for number in 0..50 {
                send(&mut link, number, &vec![0; size], Lane::Normal).unwrap();
                send(&mut link, 1000 + number, &vec![0; size], Lane::Reserved).unwrap();
            }
            assert!(link.has_waiting(), "size {size}");
            let seen = arrived(&mut link, &mut consumer, |_| true);
            let of =
                |reserved: bool| seen.iter().copied().filter(move |number| (*number >= 1000) == reserved);
            assert!(of(false).eq(0..50) && of(true).eq(1000..1050), "each line keeps its order: {seen:?}");
            assert!(seen[99] < 1000, "new work comes last: {seen:?}");
            assert!(!link.has_waiting());
        }
    }

    #[test]
    fn abandoned_new_work_is_dropped() {
        let (mut link, mut consumer) = link();
        (0..10).for_each(|number| send(&mut link, number, &[0; 1000], Lane::Normal).unwrap());
        (10..20).for_each(|number| send(&mut link, number, &[0; 1000], Lane::Reserved).unwrap());
        let seen = arrived(&mut link, &mut consumer, |number| number % 2 == 0);
        let in_ring = seen.iter().take_while(|number| **number < 10).count();
        let expected =
            (0..in_ring as i64).chain(10..20).chain((in_ring as i64..10).filter(|number| number % 2 == 0));
        assert!(in_ring < 5 && seen.iter().copied().eq(expected), "{seen:?}");
    }

    #[test]
    fn the_queue_is_bounded() {
        let (mut link, _consumer) = link();
        let sent = (0..).map(|number| send(&mut link, number, &[], Lane::Normal));
        let (count, error) = sent.enumerate().find(|(_, sent)| sent.is_err()).unwrap();
        assert!(count >= WAITING_COMMAND_COUNT_MAX && error == Err(SendError::Full));
        send(&mut link, 0, &[], Lane::Reserved).unwrap();
    }

    #[test]
    fn errors_are_distinguished() {
        let (mut link, consumer) = link();
        assert_eq!(send(&mut link, 0, &[0; 70_000], Lane::Reserved), Err(SendError::TooLarge));
        drop(consumer);
        let sent =
            (0..100).map(|number| send(&mut link, number, &[0; 300], Lane::Reserved)).find(Result::is_err);
        assert_eq!(sent, Some(Err(SendError::Closed)));
    }
}
