//! Recognizes the situations in which the manual leaves the order of events between partitions open.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_record::value::{ProcessInstanceValue, ProcessMessageSubscriptionValue, TimerValue, Value};
use tidemill_record::{
    MessageIntent, ProcessInstanceIntent as Element, ProcessMessageSubscriptionIntent as Subscription,
    RecordType, RecordView, TimerIntent, ValueType, records,
};

use crate::common::harness::Harness;

/// A summary of the records since the last comparison.
#[derive(Default)]
pub struct Events {
    parents: BTreeMap<i64, i64>,
    /// The names of the open subscriptions.
    open: BTreeMap<i64, String>,
    /// The subscriptions that the current input has opened, and whether a token has moved since.
    new: BTreeMap<i64, bool>,
    /// The element instances that have taken an event.
    owners: BTreeSet<i64>,
    /// The owners of timers that have fired, and of messages that came too late, each with its time.
    timers: Vec<(i64, i64)>,
    missed: Vec<(i64, i64)>,
    /// The times of publications, and of the last subscription that an input before them has opened.
    publications: Vec<i64>,
    subscribed_ms: i64,
    has_rival_subscriptions: bool,
    /// Whether a buffered message has arrived while tokens were moving.
    has_moved_before_message: bool,
}

impl Events {
    /// Reads a log, whose entries from `first` on have not been compared.
    pub fn of(home: &Harness, first: usize) -> Self {
        let mut events = Self::default();
        for (at, entry) in home.log.iter().enumerate() {
            if at == first {
                events = Self { parents: events.parents, open: events.open, ..Self::default() };
            }
            records(&entry.bytes).flatten().for_each(|record| events.take(&record));
        }
        if first == home.log.len() { Self::default() } else { events }
    }

    fn take(&mut self, record: &RecordView<'_>) {
        let (header, key) = (&record.header, record.header.key);
        let subscription = || ProcessMessageSubscriptionValue::take(record.body).unwrap();
        match (header.record_type, header.value_type) {
            (RecordType::Command, _) if header.source_position < 0 => self.new.clear(),
            (RecordType::CommandRejection, ValueType::ProcessMessageSubscription)
                if header.intent == Subscription::Correlate.into() =>
            {
                self.missed.push((subscription().element_instance_key, subscription().published_at));
            }
            (RecordType::Event, ValueType::Message) if header.intent == MessageIntent::Published.into() => {
                self.publications.push(header.timestamp)
            }
            (RecordType::Event, ValueType::ProcessInstance)
                if header.intent != Element::ElementActivated.into() =>
            {
                let value = ProcessInstanceValue::take(record.body).unwrap();
                self.parents.insert(
                    key,
                    if value.flow_scope_key < 0 {
                        value.parent_element_instance_key
                    } else {
                        value.flow_scope_key
                    },
                );
                self.new.values_mut().for_each(|has_moved| *has_moved = true);
            }
            (RecordType::Event, ValueType::Timer) if header.intent == TimerIntent::Triggered.into() => {
                let timer = TimerValue::take(record.body).unwrap();
                self.owners.insert(timer.element_instance_key);
                self.timers.push((timer.element_instance_key, timer.due_date));
            }
            (RecordType::Event, ValueType::ProcessMessageSubscription) => {
                let value = subscription();
                match Subscription::from_intent(header.intent) {
                    Some(Subscription::Creating) => {
                        self.open.insert(key, value.message_name.to_owned());
                        self.new.entry(key).or_insert(false);
                        if self.publications.is_empty() {
                            self.subscribed_ms = header.timestamp;
                        }
                    }
                    Some(Subscription::Correlated) => {
                        self.owners.insert(value.element_instance_key);
                        self.has_moved_before_message |= self.new.get(&key) == Some(&true);
                        self.has_rival_subscriptions |=
                            self.open.iter().any(|(other, name)| *other != key && name == value.message_name);
                        self.open.retain(|other, _| *other != key || !value.interrupting);
                    }
                    Some(Subscription::Deleting) => drop(self.open.remove(&key)),
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// Whether one element instance contains the other.
    fn are_nested(&self, one: i64, other: i64) -> bool {
        let contains = |outer, inner| {
            std::iter::successors(Some(inner), |key| self.parents.get(key).copied()).any(|key| key == outer)
        };
        contains(one, other) || contains(other, one)
    }

    fn has_concurrent_events(&self) -> bool {
        self.owners.iter().any(|one| self.owners.iter().any(|other| !self.are_nested(*one, *other)))
    }

    fn has_overtaken_message(&self) -> bool {
        self.missed.iter().any(|(receiver, published_ms)| {
            self.timers.iter().any(|(owner, due_ms)| {
                (0..*due_ms).contains(published_ms) && self.are_nested(*receiver, *owner)
            })
        })
    }
}

/// Whether a run on one partition and one on several may differ.
pub fn may_differ(one: &Events, several: &Events) -> bool {
    let shares_messages = (one.publications.len() > 1 || one.publications.contains(&one.subscribed_ms))
        && (one.has_rival_subscriptions || several.has_rival_subscriptions);
    one.has_moved_before_message
        || shares_messages
        || (one.has_concurrent_events() || several.has_concurrent_events())
            && !several.has_overtaken_message()
}
