//! The shard's loop.

use super::inbound::Inbound;
use super::{
    Context, Next, RingIndex, ShardApp, ShardConfig, ShardMetrics, StopHandle, TimerToken, TurnBudget,
};
use crate::exit::{ExitCode, Fatal};
use crate::ids::ShardId;
use crate::io::{Completion, Io};
use crate::time::{Clock, Now, Timers};
use crate::wake::Sleeper;
use std::time::Duration;

/// One shard: loop, `Io` and application.
pub struct Shard<A: ShardApp> {
    io: Box<dyn Io>,
    app: A,
    inbound: Inbound,
    core: Core,
    sleeper: Sleeper,
    budget: TurnBudget,
    metrics: ShardMetrics,
    completions: Vec<Completion>,
}

/// The parts of a [`Context`], except the `Io`.
struct Core {
    id: ShardId,
    clock: Clock,
    timers: Timers<TimerToken>,
    stop: StopHandle,
}

impl Core {
    fn context<'a>(&'a mut self, now: Now, io: &'a mut dyn Io) -> Context<'a> {
        let stopping = self.stop.is_stopping();
        Context { shard: self.id, now, clock: &self.clock, io, timers: &mut self.timers, stopping }
    }
}

/// The remaining budget for frames in this turn.
struct FrameBudget {
    frame_count: usize,
    frame_bytes: usize,
    until_ns: u64,
}

impl FrameBudget {
    fn is_spent(&self, clock: &Clock) -> bool {
        self.frame_count == 0 || self.frame_bytes == 0 || clock.monotonic_ns() >= self.until_ns
    }
}

impl<A: ShardApp> Shard<A> {
    /// Creates a shard on the thread that will run it, which must have created the `Io`. Connects the sleeper with the
    /// `Io`. The loop itself allocates nothing later.
    pub fn new(config: ShardConfig, io: Box<dyn Io>, app: A) -> Self {
        let ShardConfig { id, clock, mut sleeper, rings, budget, timer_count_max, metrics, stop } = config;
        assert!(budget.frame_count_max > 0 && budget.frame_count_per_ring_max > 0, "a turn takes no frames");
        assert!(budget.frame_bytes_max > 0 && budget.timer_count_max > 0, "a turn takes no bytes or timers");
        sleeper.attach(io.waker());
        let completions = Vec::with_capacity(io.depth_max());
        let core = Core { id, clock, timers: Timers::with_capacity(timer_count_max), stop };
        Self { io, app, inbound: Inbound::new(rings), core, sleeper, budget, metrics, completions }
    }

    /// Runs until the application returns [`Next::Stopped`] or an error is fatal. Returns the application.
    pub fn run(mut self) -> Result<A, Fatal> {
        self.start()?;
        loop {
            let began = self.core.clock.now();
            let next = self.work(began)?;
            if next == Next::Stopped {
                return Ok(self.app);
            }
            let sleep = self.sleep_time(next);
            self.count_turn(began);
            self.reap(sleep)?;
        }
    }

    /// Calls [`ShardApp::on_start`]. [`Shard::run`] does this itself; callers of [`Shard::turn`] must do it first.
    pub fn start(&mut self) -> Result<(), Fatal> {
        let now = self.core.clock.now();
        self.app.on_start(&mut self.core.context(now, &mut *self.io))
    }

    /// Runs one turn without sleeping. The next turn is due at once after `Busy`, otherwise at the returned deadline,
    /// which includes the shard's timers.
    pub fn turn(&mut self) -> Result<Next, Fatal> {
        self.reap(None)?;
        let began = self.core.clock.now();
        let next = self.work(began)?;
        self.count_turn(began);
        Ok(match next {
            Next::Idle { .. } if self.has_frames() => Next::Busy,
            Next::Idle { deadline_ns } => Next::Idle { deadline_ns: self.earliest(deadline_ns) },
            other => other,
        })
    }

    /// The application.
    pub fn app(&self) -> &A {
        &self.app
    }

    /// The application, between turns.
    pub fn app_mut(&mut self) -> &mut A {
        &mut self.app
    }

    fn work(&mut self, now: Now) -> Result<Next, Fatal> {
        self.take_frames(now)?;
        self.fire_timers(now)?;
        self.app.on_turn(&mut self.core.context(now, &mut *self.io))
    }

    fn take_frames(&mut self, now: Now) -> Result<(), Fatal> {
        let mut allowance = FrameBudget {
            frame_count: self.budget.frame_count_max,
            frame_bytes: self.budget.frame_bytes_max,
            until_ns: now.monotonic_ns.saturating_add(self.budget.frame_ns_max),
        };
        let (first, count) = (self.inbound.rotate(), self.inbound.len());
        for at in (first..count).chain(0..first) {
            self.take_ring(now, RingIndex(at as u16), &mut allowance)?;
        }
        let spent = (self.budget.frame_count_max - allowance.frame_count) as u64;
        self.metrics.frames.add(spent);
        Ok(())
    }

    fn take_ring(&mut self, now: Now, at: RingIndex, allowance: &mut FrameBudget) -> Result<(), Fatal> {
        let Some(ring) = self.inbound.get(at) else { return Ok(()) };
        // Read this first: frames sent before the close are then seen below.
        let closed = ring.is_closed();
        let mut bytes = 0;
        for _ in 0..self.budget.frame_count_per_ring_max {
            // In this order an empty ring does not need to read the clock.
            if ring.is_empty() || !self.app.accepts(at) || allowance.is_spent(&self.core.clock) {
                break;
            }
            let Some(frame) = ring.read() else { break };
            bytes += frame.len() as u64;
            allowance.frame_count -= 1;
            allowance.frame_bytes = allowance.frame_bytes.saturating_sub(frame.len());
            self.app.on_frame(&mut self.core.context(now, &mut *self.io), at, &frame)?;
        }
        ring.release();
        self.metrics.frame_bytes.add(bytes);
        if closed && ring.is_empty() {
            self.inbound.close(at);
            self.app.on_ring_closed(&mut self.core.context(now, &mut *self.io), at)?;
        }
        Ok(())
    }

    fn fire_timers(&mut self, now: Now) -> Result<(), Fatal> {
        for _ in 0..self.budget.timer_count_max {
            let Some((_, token)) = self.core.timers.pop_due(now.monotonic_ns) else { break };
            self.metrics.timers.increment();
            self.app.on_timer(&mut self.core.context(now, &mut *self.io), token)?;
        }
        Ok(())
    }

    /// The duration of the next sleep; `None` for no sleep. After `Some` the sleeper is prepared and `reap` must
    /// follow.
    fn sleep_time(&mut self, next: Next) -> Option<Duration> {
        let Next::Idle { deadline_ns } = next else { return None };
        let now_ns = self.core.clock.monotonic_ns();
        let until_ns = self.earliest(deadline_ns).unwrap_or(u64::MAX);
        if until_ns <= now_ns || !self.sleeper.prepare_sleep() {
            return None;
        }
        if self.has_frames() {
            self.sleeper.awoke();
            return None;
        }
        Some(Duration::from_nanos((until_ns - now_ns).min(self.budget.sleep_ns_max)))
    }

    fn earliest(&self, deadline_ns: Option<u64>) -> Option<u64> {
        deadline_ns.into_iter().chain(self.core.timers.next_deadline_ns()).min()
    }

    /// Whether an inbound ring has a frame that the application accepts. Drivers of turns check this after other nodes
    /// ran.
    pub fn has_frames(&mut self) -> bool {
        self.inbound.has_work(|ring| self.app.accepts(ring))
    }

    /// Submits queued operations, sleeps if `sleep` is given, and handles completions. Returns their number.
    fn reap(&mut self, sleep: Option<Duration>) -> Result<usize, Fatal> {
        assert!(self.completions.is_empty(), "completions of an earlier turn are left");
        match sleep {
            Some(duration) => {
                self.metrics.sleeps.increment();
                let waited = self.io.wait(Some(duration), &mut self.completions);
                self.sleeper.awoke();
                waited.map_err(io_failure)?;
            }
            // No operation is queued or in flight, so the kernel need not be entered.
            None if self.io.in_flight() == 0 => return Ok(0),
            None => {
                self.io.poll(&mut self.completions).map_err(io_failure)?;
            }
        }
        let count = self.complete()?;
        if count > 0 && !self.has_frames() {
            // Submit what the completions caused now, not after an otherwise empty turn. Small sends finish at once, so
            // that they need no turn of their own.
            self.io.issue().map_err(io_failure)?;
            self.io.take_finished(&mut self.completions);
            return Ok(count + self.complete()?);
        }
        Ok(count)
    }

    fn complete(&mut self) -> Result<usize, Fatal> {
        let count = self.completions.len();
        if count == 0 {
            return Ok(0);
        }
        let now = self.core.clock.now();
        self.metrics.completions.add(count as u64);
        // The application submits during the loop, so the buffer is taken out and put back for reuse.
        let mut completions = std::mem::take(&mut self.completions);
        let handled = completions
            .drain(..)
            .try_for_each(|done| self.app.on_completion(&mut self.core.context(now, &mut *self.io), done));
        self.completions = completions;
        handled?;
        let has_frames = self.has_frames();
        self.app.after_completions(&mut self.core.context(now, &mut *self.io), has_frames)?;
        self.metrics.busy_ns.add(self.core.clock.monotonic_ns() - now.monotonic_ns);
        Ok(count)
    }

    fn count_turn(&self, began: Now) {
        let took_ns = self.core.clock.monotonic_ns() - began.monotonic_ns;
        self.metrics.turns.increment();
        self.metrics.busy_ns.add(took_ns);
        self.metrics.turn.record(took_ns);
    }
}

fn io_failure(error: crate::io::BackendError) -> Fatal {
    Fatal::new(ExitCode::IoFailure, error)
}
