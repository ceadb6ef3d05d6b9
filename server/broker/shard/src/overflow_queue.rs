//! Commands of other brokers' clients that came while their partition had no room: they wait here, as frames of this
//! broker's own gateway threads wait in their rings. Over the bounds they are refused.

use std::collections::VecDeque;

use tidemill_core::limits::{LARGE_REQUESTS_BYTES_MAX, PENDING_COMMAND_COUNT_MAX};
use tidemill_core::shard::Context;

use super::BrokerShard;

/// Bytes that wait on one shard. All large requests that a gateway thread admits have room.
const WAITING_BYTES_MAX: usize = LARGE_REQUESTS_BYTES_MAX;

/// What waits, in the order in which it came.
#[derive(Default)]
pub struct OverflowQueue {
    frames: VecDeque<(u32, u32, Box<[u8]>)>,
    byte_count: usize,
}

impl OverflowQueue {
    /// Whether nothing waits.
    pub fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// Keeps a frame from a broker for a partition; `false` without room.
    fn keep(&mut self, node: u32, partition: u32, body: &[u8]) -> bool {
        let bytes = self.byte_count + body.len();
        if self.frames.len() >= PENDING_COMMAND_COUNT_MAX || bytes > WAITING_BYTES_MAX {
            return false;
        }
        self.byte_count = bytes;
        self.frames.push_back((node, partition, body.into()));
        true
    }

    /// The next one whose partition `has_room`; the others wait behind it.
    fn take(&mut self, has_room: impl FnOnce(u32) -> bool) -> Option<(u32, u32, Box<[u8]>)> {
        let next = self.frames.pop_front_if(|(_, partition, _)| has_room(*partition))?;
        self.byte_count -= next.2.len();
        Some(next)
    }
}

impl BrokerShard {
    fn lacks_room(&self, partition: u32) -> bool {
        self.place_of(i64::from(partition)).is_some_and(|place| !self.partitions[place].has_room())
    }

    /// Keeps a forwarded frame that cannot be taken now; `false` when it can, or when nothing more may wait.
    pub(super) fn enqueue_overflow(&mut self, node: u32, partition: u32, body: &[u8]) -> bool {
        let lacks_room = self.lacks_room(partition);
        let Some(part) = &mut self.cluster else { return false };
        (lacks_room || !part.waiting.is_empty()) && part.waiting.keep(node, partition, body)
    }

    /// Takes what waited, as far as there is room.
    pub(super) fn process_overflow(&mut self, context: &mut Context<'_>) {
        loop {
            let Some(part) = &mut self.cluster else { return };
            if part.waiting.is_empty() {
                return;
            }
            let mut waiting = std::mem::take(&mut part.waiting);
            let next = waiting.take(|partition| !self.lacks_room(partition));
            self.cluster.as_mut().expect("it was there just now").waiting = waiting;
            let Some((node, partition, body)) = next else { return };
            self.on_forwarded(context, node, partition, &body);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_wait_in_order_and_within_bounds() {
        let mut waiting = OverflowQueue::default();
        assert!(waiting.keep(2, 1, b"first") && waiting.keep(3, 2, b"second"));
        assert!(!waiting.keep(2, 1, &vec![0; WAITING_BYTES_MAX]), "bytes are bounded");
        assert!(waiting.take(|partition| partition != 1).is_none(), "the first one's partition has no room");
        assert_eq!(waiting.take(|_| true), Some((2, 1, b"first"[..].into())));
        assert_eq!(waiting.take(|_| true), Some((3, 2, b"second"[..].into())));
        assert!(waiting.is_empty() && waiting.byte_count == 0);
        assert!(waiting.keep(2, 1, &vec![0; WAITING_BYTES_MAX]), "room came back");
        let mut waiting = OverflowQueue::default();
        let kept = (0..PENDING_COMMAND_COUNT_MAX + 1).filter(|_| waiting.keep(2, 1, b"")).count();
        assert_eq!(kept, PENDING_COMMAND_COUNT_MAX);
    }
}
