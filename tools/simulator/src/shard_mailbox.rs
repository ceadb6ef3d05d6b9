//! The connection between the shards of a broker. Commands between partitions may be delayed, repeated, reordered or
//! lost, as between brokers.

use tidemill_core::limits::{FRAME_BYTES_MAX, RING_BYTES};
use tidemill_core::ring::{Consumer, Producer, ring};
use tidemill_core::wake::waker_for_io;

use super::report::Counts;
use super::rng::Rng;
use super::swarm::{MS_NS, Swarm};
use tidemill_shard::PASSED_FRAME_KIND;
use tidemill_shard::wiring::ShardSide;

struct DelayedFrame {
    due_ns: u64,
    way: usize,
    kind: u32,
    bytes: Vec<u8>,
}

/// Passes frames between the shards of a broker.
#[derive(Default)]
pub struct ShardMailbox {
    from: Vec<Consumer>,
    to: Vec<Producer>,
    delayed_frames: Vec<DelayedFrame>,
    /// Numbers of repeated, delayed and lost frames.
    pub counts: Counts,
}

impl ShardMailbox {
    /// Creates a mailbox between the shards.
    pub fn between(shards: &mut [ShardSide]) -> Self {
        let mut mailbox = Self::default();
        for side in shards {
            for direct in &mut side.to_shards {
                let (_, waker) = waker_for_io();
                let (producer, consumer) = ring(RING_BYTES, FRAME_BYTES_MAX, waker, None);
                mailbox.to.push(std::mem::replace(direct, producer));
                mailbox.from.push(consumer);
            }
        }
        mailbox
    }

    /// Whether a ring contains a frame.
    pub fn has_work(&mut self) -> bool {
        self.from.iter_mut().any(|ring| !ring.is_empty())
    }

    /// When the next delayed frame is due.
    pub fn next_due_ns(&self) -> Option<u64> {
        self.delayed_frames.iter().map(|delayed| delayed.due_ns).min()
    }

    /// Collects sent frames and delivers those that are due.
    pub fn turn(&mut self, now_ns: u64, swarm: &Swarm, calm: bool, rng: &mut Rng) {
        for way in 0..self.from.len() {
            while let Some(frame) = self.from[way].read() {
                // These frames include client requests for new partitions, which no connection repeats.
                let calm = calm || (swarm.has_changes && frame.kind() == PASSED_FRAME_KIND);
                if !calm && rng.permille(swarm.loss_permille) {
                    self.counts.lost_messages += 1;
                    continue;
                }
                let copies = 1 + usize::from(!calm && rng.permille(swarm.repeat_permille));
                self.counts.repeated_messages += copies as u64 - 1;
                for _ in 0..copies {
                    let late = !calm && rng.permille(swarm.delay_permille);
                    self.counts.delayed_messages += u64::from(late);
                    let delay_ns = if late { rng.between(MS_NS, 2_000 * MS_NS) } else { 0 };
                    let due_ns = now_ns + delay_ns;
                    self.delayed_frames.push(DelayedFrame {
                        due_ns,
                        way,
                        kind: frame.kind(),
                        bytes: frame.to_vec(),
                    });
                }
            }
        }
        let mut at = 0;
        while at < self.delayed_frames.len() {
            let delayed = &self.delayed_frames[at];
            // A full ring accepts the frame later.
            if delayed.due_ns <= now_ns && self.to[delayed.way].send(delayed.kind, &delayed.bytes).is_ok() {
                self.delayed_frames.remove(at);
            } else {
                at += 1;
            }
        }
    }
}
