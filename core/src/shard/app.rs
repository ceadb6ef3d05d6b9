//! The interface between a shard's loop and its application.

use super::RingIndex;
use crate::exit::Fatal;
use crate::ids::ShardId;
use crate::io::{Completion, Io};
use crate::ring::Frame;
use crate::time::{Clock, Now, Timers};

/// The application's number for a timer.
pub type TimerToken = u64;

/// The parts of the loop that a callback may use.
pub struct Context<'a> {
    /// The shard.
    pub shard: ShardId,
    /// The time at the start of the turn. Use `clock` to measure time within a turn.
    pub now: Now,
    /// The clock.
    pub clock: &'a Clock,
    /// Disk and network. All submissions of a turn go out together at its end.
    pub io: &'a mut dyn Io,
    /// Timers on the monotonic clock. They fire through `on_timer`.
    pub timers: &'a mut Timers<TimerToken>,
    /// The shard was asked to stop: finish the operations in flight, then return [`Next::Stopped`].
    pub stopping: bool,
}

/// What the loop does after a turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// Start the next turn at once.
    Busy,
    /// Sleep until a frame, a completion, a timer, or this time of the monotonic clock (nanoseconds).
    Idle {
        /// `None`: no deadline.
        deadline_ns: Option<u64>,
    },
    /// The application has finished, and the loop returns.
    Stopped,
}

/// The application of a shard. An error from any callback ends the loop and the process.
pub trait ShardApp {
    /// Called once before the first turn.
    fn on_start(&mut self, context: &mut Context<'_>) -> Result<(), Fatal> {
        let _ = context;
        Ok(())
    }

    /// Whether the application takes frames of this ring now. Otherwise they stay in the ring, and the producer finds
    /// it full. Refuse frames rather than collect them without a bound.
    fn accepts(&self, ring: RingIndex) -> bool {
        let _ = ring;
        true
    }

    /// Called for each frame of an inbound ring. The frame is valid during the call.
    fn on_frame(
        &mut self,
        context: &mut Context<'_>,
        ring: RingIndex,
        frame: &Frame<'_>,
    ) -> Result<(), Fatal>;

    /// Called once for each ring, after its producer was dropped and all its frames were handled.
    fn on_ring_closed(&mut self, context: &mut Context<'_>, ring: RingIndex) -> Result<(), Fatal> {
        let _ = (context, ring);
        Ok(())
    }

    /// Called when a timer is due.
    fn on_timer(&mut self, context: &mut Context<'_>, token: TimerToken) -> Result<(), Fatal>;

    /// Called once per turn, after frames and timers and before the submissions go out.
    fn on_turn(&mut self, context: &mut Context<'_>) -> Result<Next, Fatal>;

    /// Called when an operation has finished.
    fn on_completion(&mut self, context: &mut Context<'_>, completion: Completion) -> Result<(), Fatal>;

    /// Called after each group of completions, to send the responses that they have released. If `has_frames` is set, the
    /// next turn has input, and operations that are submitted here start only after it.
    fn after_completions(&mut self, context: &mut Context<'_>, has_frames: bool) -> Result<(), Fatal> {
        let _ = (context, has_frames);
        Ok(())
    }
}
