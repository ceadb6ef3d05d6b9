//! Keeps messages from expiring while a subscription that was created before their deadline is on its way from another
//! partition.
//!
//! Each leader reports the time up to which its subscriptions have arrived, and the broker passes the earliest of these times
//! to the other leaders of the topic. A late subscription carries the time of its creation, so it also gets the messages that
//! are overdue. None of this is stored: it only decides when a leader writes its commands.

use super::Engine;
use crate::state::ShownTime;

/// How long overdue messages wait for a partition that does not report, ms.
const HOLD_MS_MAX: i64 = 24 * 3_600_000;
/// How often they are checked meanwhile.
const RETRY_MS: i64 = 100;
/// Subscriptions that take this long are delayed by a fault, so even messages without a time to live wait for them.
const DELAY_MS_MIN: i64 = 2_000;

/// The approximate size of the index entries of a message.
const INDEX_BYTES: usize = 128;

/// The subscriptions between partitions, as far as this leader knows. All times are epoch ms.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transit {
    /// Unanswered commands from before this time are not subscriptions in transit, as the last round of resending has found.
    pub checked_until_ms: i64,
    /// The value that `checked_until_ms` gets when the current round of resending ends.
    pub round_until_ms: i64,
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
        expiry_until_ms: i64::MAX,
        retry_ms: 0,
        overdue: ((0, 0), (0, 0), 0),
    };
}

impl Engine {
    /// When the oldest subscription that may not have reached its partition was created; `None` if there is none.
    pub fn oldest_in_transit_ms(&self) -> Option<i64> {
        let first = (self.transit.checked_until_ms, i64::MIN, 0, 0);
        self.state.pending_subscriptions.first_from(first).map(|(sent_ms, ..)| sent_ms)
    }

    /// Whether a message has reached its deadline, so that the leader needs a current [`Self::set_arrived_until`].
    pub fn has_overdue_message(&self, now_ms: i64) -> bool {
        self.state.message_deadlines.first().is_some_and(|(at_ms, _)| at_ms <= now_ms)
    }

    /// Reports that the subscriptions which the topic's other partitions have created up to `until_ms` have arrived.
    pub fn set_arrived_until(&mut self, until_ms: i64, now_ms: i64) {
        // A controlled clock has no relation to the time in transit.
        let until_ms = match self.state.shown_time() {
            ShownTime::Machine => until_ms.clamp(now_ms.saturating_sub(HOLD_MS_MAX), now_ms),
            _ => i64::MAX,
        };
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
