//! Checks the delivery of messages across all partitions.
//!
//! The check uses only the publication of a message and the records of the instances that receive it, and identifies a
//! message by a variable. It therefore does not depend on which partition stores a message or how it got there.
//!
//! - No message is delivered twice, to another correlation key, or without having been published.
//! - A message that never expires is eventually delivered, and its id is not accepted again.
//! - An instance with an open subscription receives the next message, even one without a time to live.
//! - Messages start at most one instance per correlation key at a time, in the order of their publication.

use std::collections::{BTreeMap, BTreeSet};

use tidemill_core::ids::PartitionId;
use tidemill_record::value::{
    MessageStartEventSubscriptionValue, MessageValue, ProcessMessageSubscriptionValue, Value,
};
use tidemill_record::{
    Document, MessageIntent, MessageStartEventSubscriptionIntent, ProcessInstanceIntent,
    ProcessMessageSubscriptionIntent, RecordType, RecordView, RejectionType, ValueType, packed_to_json,
};

use crate::ledger::number_in;
use crate::models::Model;
use crate::report::Counts;

/// A time to live that is longer than any run.
pub const FOREVER_MS: i64 = 365 * 24 * 3_600_000;

/// The topic, correlation key and receiving process of a message that never expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// The first partition of the topic.
    pub topic: PartitionId,
    pub key: usize,
    pub model: Model,
}

impl Address {
    /// The correlation key, which differs between topics.
    pub fn correlation_key(self) -> String {
        format!("{}/{}", self.topic, self.key)
    }

    fn parse(message_name: &str, correlation_key: &str) -> Option<Self> {
        let (topic, key) = correlation_key.split_once('/')?;
        Some(Self {
            topic: PartitionId::new(topic.parse().ok()?)?,
            key: key.parse().ok()?,
            model: Model::of_id(message_name)?,
        })
    }
}

/// The client operation that published the message with these variables.
pub fn operation_of(variables: Document<'_>) -> Option<i64> {
    number_in(&packed_to_json(variables.0), "\"paid_by\":")
}

/// The messages and their receivers according to the committed records.
#[derive(Debug, Default)]
pub struct Correlations {
    /// Name and correlation key of each message, by operation.
    published: BTreeMap<i64, (String, String)>,
    /// The instance that has received each message, by operation.
    delivered: BTreeMap<i64, i64>,
    /// Undelivered messages that never expire, in the order of their publication.
    undelivered: Vec<(i64, Address)>,
    /// The ids of all messages that never expire.
    ids: BTreeSet<i64>,
    /// Running instances that have subscribed to such messages, or were started by one.
    receivers: BTreeMap<i64, Address>,
    /// For the correlation key of each open subscription of [`Model::Message`]: the messages since it was opened.
    since_opening: BTreeMap<String, Vec<i64>>,
    /// Partitions with a message start event.
    start_events: BTreeSet<PartitionId>,
    started_count: u64,
    duplicate_count: u64,
}

impl Correlations {
    /// Handles a committed record.
    ///
    /// # Errors
    /// A violation.
    pub fn take(&mut self, partition: PartitionId, record: &RecordView<'_>) -> Result<(), String> {
        let (header, invalid) = (&record.header, "committed records can be read");
        if header.record_type != RecordType::Event {
            let is_duplicate = header.value_type == ValueType::Message
                && header.rejection_type == RejectionType::AlreadyExists;
            self.duplicate_count += u64::from(is_duplicate);
            return Ok(());
        }
        match header.value_type {
            ValueType::Message if header.intent == MessageIntent::Published.into() => {
                self.on_published(&MessageValue::take(record.body).expect(invalid))?;
            }
            ValueType::ProcessMessageSubscription => {
                let intent = ProcessMessageSubscriptionIntent::from_intent(header.intent).expect(invalid);
                self.on_subscription(
                    intent,
                    &ProcessMessageSubscriptionValue::take(record.body).expect(invalid),
                )?;
            }
            ValueType::MessageStartEventSubscription => {
                self.start_events.insert(partition);
                if header.intent == MessageStartEventSubscriptionIntent::Correlated.into() {
                    self.on_started(&MessageStartEventSubscriptionValue::take(record.body).expect(invalid))?;
                }
            }
            ValueType::ProcessInstance => {
                use ProcessInstanceIntent::{ElementCompleted, ElementTerminated};
                if let Some(ElementCompleted | ElementTerminated) =
                    ProcessInstanceIntent::from_intent(header.intent)
                {
                    self.receivers.remove(&header.key);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn on_published(&mut self, message: &MessageValue<'_>) -> Result<(), String> {
        let operation = operation_of(message.variables).ok_or("the message has lost its variables")?;
        let (name, key) = (message.name, message.correlation_key);
        if self.published.insert(operation, (name.to_owned(), key.to_owned())).is_some() {
            return Err(format!("message {operation} is published twice"));
        }
        if let Some(messages) = self.since_opening.get_mut(key).filter(|_| name == Model::Message.message()) {
            messages.push(operation);
        }
        self.undelivered.extend(Address::parse(name, key).map(|address| (operation, address)));
        match message.message_id.parse() {
            Ok(id) if message.time_to_live < FOREVER_MS || self.ids.insert(id) => Ok(()),
            _ => Err(format!("the message id '{}' is accepted twice", message.message_id)),
        }
    }

    fn on_subscription(
        &mut self,
        intent: ProcessMessageSubscriptionIntent,
        value: &ProcessMessageSubscriptionValue<'_>,
    ) -> Result<(), String> {
        let (name, key, instance) = (value.message_name, value.correlation_key, value.process_instance_key);
        match intent {
            ProcessMessageSubscriptionIntent::Creating => {
                self.receivers.extend(Address::parse(name, key).map(|address| (instance, address)));
                // A resumed instance subscribes again. It misses the messages that have expired during its suspension.
                if value.is_ordered {
                    self.since_opening.remove(key);
                }
            }
            ProcessMessageSubscriptionIntent::Created if name == Model::Message.message() => {
                self.since_opening.insert(key.to_owned(), Vec::new());
            }
            ProcessMessageSubscriptionIntent::Correlated => {
                let operation = self.deliver(value.variables, (name, key), instance)?;
                if let Some([expected, later @ ..]) = self.since_opening.remove(key).as_deref()
                    && later.contains(&operation)
                {
                    return Err(format!(
                        "message {expected} is lost: the instance receives {operation} instead"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn on_started(&mut self, value: &MessageStartEventSubscriptionValue<'_>) -> Result<(), String> {
        let (name, key, instance) = (value.message_name, value.correlation_key, value.process_instance_key);
        let address = Address::parse(name, key).ok_or("no client uses this correlation key")?;
        let oldest = self.undelivered().find(|(_, other)| *other == address).map(|(operation, _)| operation);
        let operation = self.deliver(value.variables, (name, key), instance)?;
        if let Some((running, _)) = self.receivers.iter().find(|(_, other)| **other == address) {
            return Err(format!(
                "message {operation} starts an instance for the key '{key}' while {running} is running"
            ));
        }
        if oldest.is_some_and(|oldest| oldest != operation) {
            return Err(format!(
                "message {operation} starts an instance before the earlier message {oldest:?}"
            ));
        }
        self.receivers.insert(instance, address);
        self.started_count += 1;
        Ok(())
    }

    /// Returns the operation of the message.
    fn deliver(&mut self, variables: Document<'_>, to: (&str, &str), instance: i64) -> Result<i64, String> {
        let operation = operation_of(variables).ok_or("the message has lost its variables")?;
        let published = self.published.get(&operation).map(|(name, key)| (name.as_str(), key.as_str()));
        if published != Some(to) {
            return Err(format!(
                "message {operation} is correlated to {to:?}, but was published for {published:?}"
            ));
        }
        if let Some(first) = self.delivered.insert(operation, instance) {
            return Err(format!("message {operation} is correlated twice: to {first} and to {instance}"));
        }
        self.undelivered.retain(|(other, _)| *other != operation);
        Ok(operation)
    }

    /// Stops waiting for the messages and instances of the topics with these partitions.
    pub fn abandon(&mut self, deleted: &BTreeSet<PartitionId>) {
        self.undelivered.retain(|(_, address)| !deleted.contains(&address.topic));
        self.receivers.retain(|_, address| !deleted.contains(&address.topic));
    }

    /// The operations and addresses of the messages that must still be delivered.
    pub fn undelivered(&self) -> impl Iterator<Item = (i64, Address)> {
        self.undelivered.iter().copied()
    }

    /// The address of each running instance that receives messages that never expire.
    pub fn receivers(&self) -> impl Iterator<Item = Address> {
        self.receivers.values().copied()
    }

    /// Whether a message that never expires has this id.
    pub fn has_id(&self, id: i64) -> bool {
        self.ids.contains(&id)
    }

    /// Whether a process with a message start event is deployed to a partition.
    pub fn has_start_event(&self, partition: PartitionId) -> bool {
        self.start_events.contains(&partition)
    }

    /// Adds its counts.
    pub fn add_to(&self, counts: &mut Counts) {
        counts.add_named("correlated_messages", self.delivered.len() as u64);
        counts.add_named("message_starts", self.started_count);
        counts.add_named("rejected_message_ids", self.duplicate_count);
    }
}
