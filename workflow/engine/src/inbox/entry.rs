//! The entries of an inbox, and their encoding in DEFERRAL records. No other file of the inbox knows that encoding.

use tidemill_record::value::DeferralValue;
use tidemill_record::{Intent, ProcessMessageSubscriptionIntent, ValueType};

/// The time of the entries that precede all events.
pub const BEFORE_EVENTS: i64 = 0;

/// The ranks that order such entries. The rank of a message or a signal is its key.
const REST_OF_SIGNAL: i64 = -3;
const CLOSED: i64 = -2;
const UNANSWERED: i64 = -1;

/// Something that a process instance has yet to do.
#[derive(Clone, Copy, Debug)]
pub struct Entry<'a> {
    /// The key of its job, timer or subscription. Other entries get a new key.
    pub key: i64,
    /// The process instance.
    pub instance: i64,
    /// When it has occurred, epoch ms. It is negative if a release before 0.4 has stored it.
    pub occurred_at: i64,
    /// The root process instance in whose order it is; `None` if a release before 0.5 has stored it.
    pub root: Option<i64>,
    /// Whether the process instance was suspended at that time.
    pub was_suspended: bool,
    /// The deferred work.
    pub item: Item<'a>,
}

/// The content of an [`Entry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Item<'a> {
    /// A job that no worker may get yet.
    Job,
    /// A timer that is due.
    Timer,
    /// A subscription whose partition has yet to send its oldest message, or to confirm that it has none. It blocks all later
    /// entries.
    Unanswered { element: i64, name: &'a [u8] },
    /// A subscription that has to be opened again.
    Closed { element: i64, name: &'a [u8] },
    /// A message, and the value of the command that correlates it.
    Message { message_key: i64, command: &'a [u8] },
    /// A signal.
    Signal(Signal<'a>),
    /// A signal that has reached only some of its subscriptions.
    RestOfSignal { id: i64, value: &'a [u8] },
    /// A signal that no event has received yet. It is outside the order.
    KeptSignal { name: i64, broadcast: i64, value: &'a [u8] },
    /// Any other command.
    Command { value_type: ValueType, intent: Intent, key: i64, value: &'a [u8] },
    /// The end of a catch-up.
    Mark(Mark),
}

/// A signal in an inbox.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Signal<'a> {
    /// An instance has at most one signal with this ID.
    pub id: i64,
    /// The end key of its broadcast.
    pub broadcast: i64,
    /// The encoded `SignalValue`.
    pub value: &'a [u8],
}

/// The progress of a catch-up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// The time of a suspension that has been reached, epoch ms.
    pub reached_at: Option<i64>,
    /// Timers from this key on were created in the current round of a loop that creates them in the past.
    pub round_key: i64,
    /// The latest date of such a timer, epoch ms.
    pub past_timer_at: i64,
    /// The number of rounds that have not advanced that date.
    pub stalled_round_count: i32,
}

impl Item<'_> {
    /// Whether it is released on its own, after the steps of the previous entry.
    pub fn is_event(self) -> bool {
        match self {
            Self::Timer
            | Self::Message { .. }
            | Self::Signal(_)
            | Self::RestOfSignal { .. }
            | Self::Mark(_) => true,
            _ => self.is_command(ValueType::ConditionalSubscription),
        }
    }

    /// Whether it is a command of this type.
    pub fn is_command(self, wanted: ValueType) -> bool {
        matches!(self, Self::Command { value_type, .. } if value_type == wanted)
    }
}

impl<'a> Entry<'a> {
    /// Decodes the row with this key.
    pub fn of(key: i64, row: DeferralValue<'a>) -> Self {
        let DeferralValue { value_type, target_key: target, rank, payload: value, .. } = row;
        let item = match value_type {
            ValueType::Job if value.is_empty() => Item::Job,
            ValueType::Timer => Item::Timer,
            ValueType::ProcessMessageSubscription if row.intent >= 0 => {
                Item::Message { message_key: rank, command: value }
            }
            ValueType::ProcessMessageSubscription if rank == UNANSWERED => {
                Item::Unanswered { element: target, name: value }
            }
            ValueType::ProcessMessageSubscription => Item::Closed { element: target, name: value },
            ValueType::Signal if rank == REST_OF_SIGNAL => Item::RestOfSignal { id: target, value },
            ValueType::Signal => Item::Signal(Signal { id: target, broadcast: rank, value }),
            ValueType::SignalSubscription => Item::KeptSignal { name: target, broadcast: rank, value },
            ValueType::Deferral => Item::Mark(Mark {
                reached_at: (row.reached_at >= 0).then_some(row.reached_at),
                round_key: target,
                past_timer_at: row.past_timer_at,
                stalled_round_count: row.attempt,
            }),
            _ => Item::Command { value_type, intent: Intent(row.intent as u8), key: target, value },
        };
        let DeferralValue { process_instance_key: instance, occurred_at, root_key, was_suspended, .. } = row;
        Self { key, instance, occurred_at, root: (root_key >= 0).then_some(root_key), was_suspended, item }
    }

    /// The value of its record.
    pub fn row(&self) -> DeferralValue<'a> {
        let row = |value_type, target_key, rank, payload| DeferralValue {
            process_instance_key: self.instance,
            occurred_at: self.occurred_at,
            root_key: self.root.unwrap_or(-1),
            was_suspended: self.was_suspended,
            value_type,
            target_key,
            rank,
            payload,
            ..DeferralValue::default()
        };
        let subscription = ValueType::ProcessMessageSubscription;
        match self.item {
            Item::Job => row(ValueType::Job, self.key, 0, &[]),
            Item::Timer => row(ValueType::Timer, self.key, 0, &[]),
            Item::Unanswered { element, name } => row(subscription, element, UNANSWERED, name),
            Item::Closed { element, name } => row(subscription, element, CLOSED, name),
            Item::Message { message_key, command } => DeferralValue {
                intent: ProcessMessageSubscriptionIntent::Correlate as i32,
                ..row(subscription, self.key, message_key, command)
            },
            Item::Signal(Signal { id, broadcast, value }) => row(ValueType::Signal, id, broadcast, value),
            Item::RestOfSignal { id, value } => row(ValueType::Signal, id, REST_OF_SIGNAL, value),
            Item::KeptSignal { name, broadcast, value } => {
                row(ValueType::SignalSubscription, name, broadcast, value)
            }
            Item::Command { value_type, intent, key, value } => {
                DeferralValue { intent: intent.0.into(), ..row(value_type, key, 0, value) }
            }
            Item::Mark(mark) => DeferralValue {
                reached_at: mark.reached_at.unwrap_or(-1),
                past_timer_at: mark.past_timer_at,
                attempt: mark.stalled_round_count,
                ..row(ValueType::Deferral, mark.round_key, i64::MAX, &[])
            },
        }
    }
}

/// The time that a resumed call hierarchy has reached. See [`super::lag`].
#[derive(Clone, Copy, Debug)]
pub struct Lag {
    /// The root process instance.
    pub root: i64,
    /// The time that it had reached when this was written, epoch ms.
    pub reached_at: i64,
    /// When that was; `None` while the time stands still.
    pub runs_since: Option<i64>,
    /// The time of the last resumption.
    pub resumed_at: i64,
}

impl Lag {
    /// Decodes a row.
    pub fn of(row: DeferralValue<'_>) -> Self {
        let runs_since = (row.occurred_at >= 0).then_some(row.occurred_at);
        Self { root: row.root_key, reached_at: row.reached_at, runs_since, resumed_at: row.rank }
    }

    /// The value of its record.
    pub fn row(self) -> DeferralValue<'static> {
        DeferralValue {
            value_type: ValueType::Clock,
            process_instance_key: self.root,
            root_key: self.root,
            reached_at: self.reached_at,
            occurred_at: self.runs_since.unwrap_or(-1),
            rank: self.resumed_at,
            ..DeferralValue::default()
        }
    }
}

/// A command DEFERRAL RELEASE. Its key is that of a process instance.
#[derive(Clone, Copy, Debug)]
pub enum Release<'a> {
    /// Releases the next entries, after this many earlier commands have waited for the steps of the instance.
    Next { attempt: i32 },
    /// Continues a command that was divided.
    Rest,
    /// Releases the subscription with this key out of its turn.
    Subscription(i64),
    /// Sends the acknowledgement of a message to a partition, once the call hierarchy has reached its wait states. Until then,
    /// the partition retains the later messages for the subscriptions that those steps open.
    Acknowledgement { partition: i32, command: &'a [u8] },
}

impl<'a> Release<'a> {
    /// Decodes the value of a command.
    pub fn of(value: DeferralValue<'a>) -> Self {
        match value.value_type {
            ValueType::ProcessMessageSubscription => Self::Subscription(value.target_key),
            ValueType::MessageSubscription => {
                Self::Acknowledgement { partition: value.rank as i32, command: value.payload }
            }
            _ if value.attempt < 0 => Self::Rest,
            _ => Self::Next { attempt: value.attempt },
        }
    }

    /// The value of the command for a process instance.
    pub fn value(self, process_instance_key: i64) -> DeferralValue<'a> {
        let value = DeferralValue { process_instance_key, ..DeferralValue::default() };
        match self {
            Self::Next { attempt } => DeferralValue { attempt, ..value },
            Self::Rest => DeferralValue { attempt: -1, ..value },
            Self::Subscription(target_key) => {
                DeferralValue { value_type: ValueType::ProcessMessageSubscription, target_key, ..value }
            }
            Self::Acknowledgement { partition, command } => DeferralValue {
                value_type: ValueType::MessageSubscription,
                rank: partition.into(),
                payload: command,
                ..value
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_item_keeps_its_type_in_a_row() {
        let (value, mark) = (
            &b"value"[..],
            Mark { reached_at: Some(4), round_key: 5, past_timer_at: 6, stalled_round_count: 7 },
        );
        for item in [
            Item::Job,
            Item::Timer,
            Item::Unanswered { element: 1, name: value },
            Item::Closed { element: 1, name: value },
            Item::Message { message_key: 2, command: value },
            Item::Signal(Signal { id: 1, broadcast: 2, value }),
            Item::RestOfSignal { id: 1, value },
            Item::KeptSignal { name: -1, broadcast: 2, value },
            Item::Command { value_type: ValueType::Job, intent: Intent(3), key: 1, value },
            Item::Mark(mark),
        ] {
            let entry =
                Entry { key: 9, instance: 8, occurred_at: 10, root: Some(3), was_suspended: true, item };
            assert_eq!(Entry::of(9, entry.row()).item, item);
        }
    }
}
