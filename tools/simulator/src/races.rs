//! Checks that the earliest event wins, by the times in the committed records. It needs clocks that agree.
//!
//! A message is *certain* for an instance if it was published after the instance's creation, or was still alive when the instance
//! subscribed. The instance must not take a timer or a message that has occurred after a certain one.

use std::collections::BTreeMap;

use tidemill_record::value::{
    MessageValue, ProcessInstanceCreationValue, ProcessMessageSubscriptionValue, TimerValue, Value,
};
use tidemill_record::{
    MessageIntent, ProcessInstanceCreationIntent, ProcessMessageSubscriptionIntent, RecordType, RecordView,
    TimerIntent, ValueType,
};

use crate::messages::operation_of;

/// The name and the correlation key of a message.
type Address = (String, String);

#[derive(Debug)]
struct Message {
    operation: Option<i64>,
    published_ms: i64,
    deadline_ms: i64,
}

#[derive(Clone, Copy, Debug)]
enum Winner {
    Timer { due_ms: i64 },
    Message { operation: Option<i64> },
}

#[derive(Debug)]
struct Instance {
    created_ms: i64,
    /// The address and the creation time of its first subscription.
    subscription: Option<(Address, i64)>,
    winner: Option<Winner>,
}

/// The instances that clients have created, and all messages.
#[derive(Debug, Default)]
pub struct Races {
    instances: BTreeMap<i64, Instance>,
    messages: BTreeMap<Address, Vec<Message>>,
}

impl Races {
    /// Handles a committed record.
    pub fn take(&mut self, record: &RecordView<'_>) {
        let (header, invalid) = (&record.header, "committed records can be read");
        match (header.value_type, header.intent) {
            _ if header.record_type != RecordType::Event => {}
            (ValueType::ProcessInstanceCreation, intent)
                if intent == ProcessInstanceCreationIntent::Created.into() =>
            {
                let key =
                    ProcessInstanceCreationValue::take(record.body).expect(invalid).process_instance_key;
                self.instances
                    .insert(key, Instance { created_ms: header.timestamp, subscription: None, winner: None });
            }
            (ValueType::Message, intent) if intent == MessageIntent::Published.into() => {
                let value = MessageValue::take(record.body).expect(invalid);
                let message = Message {
                    operation: operation_of(value.variables),
                    published_ms: header.timestamp,
                    deadline_ms: value.deadline,
                };
                self.messages
                    .entry((value.name.to_owned(), value.correlation_key.to_owned()))
                    .or_default()
                    .push(message);
            }
            (ValueType::ProcessMessageSubscription, intent) => {
                let value = ProcessMessageSubscriptionValue::take(record.body).expect(invalid);
                let Some(instance) = self.instances.get_mut(&value.process_instance_key) else { return };
                if intent == ProcessMessageSubscriptionIntent::Creating.into() {
                    let address = (value.message_name.to_owned(), value.correlation_key.to_owned());
                    instance.subscription.get_or_insert((address, header.timestamp));
                } else if intent == ProcessMessageSubscriptionIntent::Correlated.into() {
                    instance
                        .winner
                        .get_or_insert(Winner::Message { operation: operation_of(value.variables) });
                }
            }
            (ValueType::Timer, intent) if intent == TimerIntent::Triggered.into() => {
                let timer = TimerValue::take(record.body).expect(invalid);
                if let Some(instance) = self.instances.get_mut(&timer.process_instance_key) {
                    instance.winner.get_or_insert(Winner::Timer { due_ms: timer.due_date - timer.delay });
                }
            }
            _ => {}
        }
    }

    /// Returns the number of instances that have waited for a message, and taken an event.
    ///
    /// # Errors
    /// One has taken the wrong event.
    pub fn check(&self) -> Result<u64, String> {
        let mut count = 0;
        for (key, Instance { created_ms, subscription, winner }) in &self.instances {
            let (Some((address, subscribed_ms)), Some(winner)) = (subscription, *winner) else { continue };
            let mut earlier =
                self.messages.get(address).into_iter().flatten().take_while(|it| match winner {
                    Winner::Timer { due_ms } => it.published_ms < due_ms,
                    Winner::Message { operation } => it.operation != operation,
                });
            if let Some(lost) =
                earlier.find(|it| it.published_ms > *created_ms || it.deadline_ms > *subscribed_ms)
            {
                return Err(format!(
                    "instance {key}, created at {created_ms}, has taken {winner:?} instead of {lost:?}"
                ));
            }
            count += 1;
        }
        Ok(count)
    }
}
