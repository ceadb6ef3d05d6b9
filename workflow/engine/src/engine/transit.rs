//! Keeps a message from expiring, or from starting an instance, while an earlier input may still lead to a subscription for it.
//!
//! Each leader reports the time up to which its inputs have run their steps, and the resulting commands have reached the other
//! partitions. The broker passes the earliest of these times to all leaders of the topic. A subscription carries the time of its
//! input, so it also gets the messages that are overdue. None of this is stored: it only decides when a leader writes its
//! commands.

use super::Engine;
use crate::backlog::{IN_TRANSIT, Task};
use crate::state::ShownTime;

/// How long overdue messages wait for a partition that does not report, ms.
const HOLD_MS_MAX: i64 = 24 * 3_600_000;
/// How often they are checked meanwhile.
const RETRY_MS: i64 = 100;
/// Subscriptions that take this long are delayed by a fault.
const DELAY_MS_MIN: i64 = 2_000;

const NO_DELAY: (i64, i64) = (i64::MAX, i64::MIN);

/// The approximate size of the index entries of a message.
const INDEX_BYTES: usize = 128;

/// The subscriptions between partitions, as far as this leader knows. All times are epoch ms.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transit {
    /// Unanswered commands from before this time are not subscriptions in transit, as the last round of resending has found.
    pub checked_until_ms: i64,
    /// The value that `checked_until_ms` gets when the current round of resending ends.
    pub round_until_ms: i64,
    /// For an earlier and a later group of commands that were sent with a delay: the time of the oldest input, and when the last
    /// one was sent.
    delayed: [(i64, i64); 2],
    /// Messages with a later deadline must not expire.
    expiry_until_ms: i64,
    retry_ms: i64,
    /// While subscriptions are delayed: the first overdue message, the next one to count, and the size of those between.
    overdue: ((i64, i64), (i64, i64), usize),
}

impl Transit {
    pub const UNKNOWN: Self = Self {
        checked_until_ms: i64::MIN,
        round_until_ms: i64::MAX,
        delayed: [NO_DELAY; 2],
        expiry_until_ms: i64::MAX,
        retry_ms: 0,
        overdue: ((0, 0), (0, 0), 0),
    };
}

impl Engine {
    /// The time up to which this partition's inputs have opened their subscriptions; `i64::MAX` if all have.
    pub fn arrived_until_ms(&self) -> i64 {
        if self.is_at_rest() && self.state.pending_subscriptions.is_empty() {
            return i64::MAX;
        }
        let [earlier, later] = self.transit.delayed;
        let unindexed =
            self.backlog.unindexed(&self.state).next().and_then(|at| self.state.pending_command(at));
        let running = self.backlog.running_since_ms();
        let times = [
            self.first_in_transit_ms().map(|sent_ms| sent_ms.min(earlier.0).min(later.0)),
            running
                .filter(|(group, _)| self.definitions.may_cause_subscription(group.definition_key))
                .map(|(_, at_ms)| at_ms)
                .min(),
            unindexed.map(|command| command.header.timestamp),
        ];
        times.into_iter().flatten().min().map_or(i64::MAX, |at_ms| at_ms - 1)
    }

    /// When the oldest command in transit was sent.
    fn first_in_transit_ms(&self) -> Option<i64> {
        let (pending, parked) = (&self.state.pending_subscriptions, &self.backlog.parked);
        let first = pending.first_from((self.transit.checked_until_ms, i64::MIN, 0, 0))?;
        if !parked.contains(&first) {
            return Some(first.0);
        }
        pending.range_from(first).find(|key| !parked.contains(key)).map(|(sent_ms, ..)| sent_ms)
    }

    /// Notes the input of an entry, because its commands in transit are older than the time at which they are sent.
    pub(super) fn note_transit(&mut self, timestamp: i64) {
        let first = self.first_in_transit_ms();
        if !self.backlog.parked.is_empty() {
            // The next search starts behind the parked commands.
            let until_ms = first.unwrap_or(i64::MAX).min(timestamp).min(self.wall_clock_ms);
            self.transit.checked_until_ms = self.transit.checked_until_ms.max(until_ms);
        }
        let [earlier, later] = &mut self.transit.delayed;
        if self.origin.at_ms < timestamp {
            *later = (later.0.min(self.origin.at_ms), timestamp);
        }
        for _ in 0..2 {
            if first.is_none_or(|sent_ms| sent_ms > earlier.1) {
                *earlier = std::mem::replace(later, NO_DELAY);
            }
        }
    }

    /// Whether the leader needs a current [`Self::set_arrived_until`]: it has had none, or a message waits for one.
    pub fn needs_arrived_until(&self, now_ms: i64) -> bool {
        self.transit.retry_ms == 0
            || self.awaits_arrival()
            || self.state.message_deadlines.first().is_some_and(|(at_ms, _)| at_ms <= now_ms)
    }

    /// Whether a request waits for [`Self::set_arrived_until`].
    pub fn awaits_arrival(&self) -> bool {
        self.backlog.held.has_lanes() && self.backlog.turns.waiters(Task::Queue(IN_TRANSIT)).next().is_some()
    }

    /// Reports the earliest [`Self::arrived_until_ms`] of a topic; `None` if it has only this partition.
    pub fn set_arrived_until(&mut self, until_ms: Option<i64>, now_ms: i64) {
        self.config.awaits_subscriptions =
            until_ms.is_some() && self.state.shown_time() == ShownTime::Machine;
        let until_ms = until_ms.unwrap_or(i64::MAX);
        // A controlled clock has no relation to the time in transit.
        let until_ms = match self.state.shown_time() {
            ShownTime::Machine => until_ms.clamp(now_ms.saturating_sub(HOLD_MS_MAX), now_ms),
            _ => i64::MAX,
        };
        if until_ms != self.transit.expiry_until_ms {
            self.backlog.turns.wake(Task::Queue(IN_TRANSIT));
        }
        (self.transit.expiry_until_ms, self.transit.retry_ms) = (until_ms, now_ms.saturating_add(RETRY_MS));
        self.config.has_delayed_subscriptions = until_ms <= now_ms.saturating_sub(DELAY_MS_MIN);
        let deadlines = &self.state.message_deadlines;
        let first = deadlines.first().filter(|_| self.config.has_delayed_subscriptions);
        let (start, next, bytes) = &mut self.transit.overdue;
        if first != Some(*start) {
            (*start, *next, *bytes) = (first.unwrap_or_default(), first.unwrap_or((i64::MAX, 0)), 0);
        }
        for (at_ms, key) in deadlines.range_from(*next).take_while(|(at_ms, _)| *at_ms <= now_ms) {
            *bytes += INDEX_BYTES + self.state.messages.get(&key).map_or(0, <[u8]>::len);
            *next = (at_ms, key + 1);
        }
    }

    /// The size of the overdue messages that wait for delayed subscriptions.
    pub fn held_message_bytes(&self) -> usize {
        self.transit.overdue.2
    }

    /// The latest deadline of a message that may expire.
    pub(super) fn expiry_until_ms(&self) -> i64 {
        if self.state.shown_time() == ShownTime::Machine { self.transit.expiry_until_ms } else { i64::MAX }
    }

    /// When the next message can expire, and its key.
    pub(super) fn next_expiry(&self) -> Option<(i64, i64)> {
        let (at_ms, key) = self.state.message_deadlines.first()?;
        Some((if at_ms > self.expiry_until_ms() { at_ms.max(self.transit.retry_ms) } else { at_ms }, key))
    }
}
