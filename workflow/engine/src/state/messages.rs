//! Queries of messages and subscriptions.

use tidemill_record::value::{
    MessageSubscriptionValue, MessageValue, ProcessMessageSubscriptionValue, Value,
};

use super::{MessageSubscriptionRow, ProcessMessageSubscriptionRow, State};
use crate::limits::KEPT_MESSAGE_MS;
use crate::table::text_hash_wide;

/// The hash of a sequence of texts.
pub fn texts_hash(texts: &[&str]) -> u128 {
    const MULTIPLIER: u128 = 0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835;
    let join =
        |hash: u128, text: &&str| (hash.rotate_left(41) ^ text_hash_wide(text)).wrapping_mul(MULTIPLIER);
    texts.iter().fold(0, join)
}

/// Where messages with a business id, or without one, are kept for a process.
pub fn retention_slot(name: &str, correlation_key: &str, bpmn_process_id: &str, business_id: &str) -> u128 {
    let texts = [name, correlation_key, bpmn_process_id, business_id];
    texts_hash(if business_id.is_empty() { &texts[..3] } else { &texts })
}

/// Where messages are kept for a resumed root process instance that may subscribe to them again.
pub fn instance_slot(process_instance_key: i64) -> u128 {
    u128::from(process_instance_key.cast_unsigned())
}

/// When a message leaves its instance slots, epoch ms.
pub fn kept_until(message: &MessageValue<'_>) -> Option<i64> {
    (message.kept_at >= 0).then(|| message.kept_at.saturating_add(KEPT_MESSAGE_MS))
}

impl<'a> MessageSubscriptionRow<'a> {
    /// The value as on records.
    pub fn decoded(&self) -> MessageSubscriptionValue<'a> {
        MessageSubscriptionValue::take(self.value).expect("rows contain valid values")
    }
}

impl<'a> ProcessMessageSubscriptionRow<'a> {
    /// The decoded value.
    pub fn decoded(&self) -> ProcessMessageSubscriptionValue<'a> {
        ProcessMessageSubscriptionValue::take(self.value).expect("rows contain valid values")
    }
}

impl State {
    /// A message.
    pub fn message(&self, key: i64) -> Option<MessageValue<'_>> {
        self.messages.row(&key)
    }

    /// A message subscription on the partition of the message.
    pub fn message_subscription(
        &self,
        element_instance_key: i64,
        name: &str,
    ) -> Option<MessageSubscriptionRow<'_>> {
        self.message_subscriptions.row(&(element_instance_key, text_hash_wide(name)))
    }

    /// Whether a message exists and its time to live has not ended.
    pub fn is_waiting(&self, message_key: i64) -> bool {
        let deadline = self.message(message_key).map(|message| message.deadline);
        deadline.is_some_and(|deadline| self.message_deadlines.contains(&(deadline, message_key)))
    }

    /// All subscriptions to messages with this name and correlation key.
    pub fn subscriptions_to(
        &self,
        name: &str,
        correlation_key: &str,
    ) -> impl Iterator<Item = MessageSubscriptionRow<'_>> {
        let hash = texts_hash(&[name, correlation_key]);
        let entries = self.subscriptions_by_name.range_from((hash, i64::MIN));
        let entries = entries.take_while(move |(other, _)| *other == hash);
        let name = text_hash_wide(name);
        entries.map(move |(_, instance)| {
            self.message_subscriptions.row(&(instance, name)).expect("an indexed subscription exists")
        })
    }

    /// The process that gets the message of a subscription that ends before it is correlated. This is the process that it
    /// was sent to, unless the subscription was migrated meanwhile and only instances with the same migration still wait.
    pub fn next_recipient<'a>(&self, ending: &MessageSubscriptionValue<'a>) -> &'a str {
        let (before, after) = (ending.receiving_process(), ending.bpmn_process_id);
        let others = || {
            self.subscriptions_to(ending.message_name, ending.correlation_key)
                .map(|row| row.decoded())
                .filter(|other| {
                    other.element_instance_key != ending.element_instance_key
                        && other.accepts(ending.message_business_id)
                })
        };
        let has_moved = before != after
            && others().all(|it| it.bpmn_process_id != before)
            && others()
                .any(|it| it.bpmn_process_id == after && it.former_process_ids.iter().any(|id| id == before));
        if has_moved { after } else { before }
    }

    /// The processes for which an expired message has to be retained: those whose subscriptions are all correlating
    /// other messages. Returns the hashes that the table of retained messages uses.
    pub fn busy_processes(&self, message_key: i64, message: &MessageValue<'_>) -> Vec<u128> {
        let (mut busy, mut free) = (Vec::new(), Vec::new());
        for row in self.subscriptions_to(message.name, message.correlation_key) {
            let subscription = row.decoded();
            let process = subscription.bpmn_process_id;
            if subscription.accepts(message.business_id)
                && !self.correlated.contains(&(message_key, text_hash_wide(process)))
            {
                let slot =
                    retention_slot(message.name, message.correlation_key, process, message.business_id);
                if row.correlating { &mut busy } else { &mut free }.push(slot);
            }
        }
        busy.retain(|slot| !free.contains(slot));
        busy.sort_unstable();
        busy.dedup();
        busy
    }

    /// A message subscription on the partition of the process instance.
    pub fn process_subscription(
        &self,
        element_instance_key: i64,
        name: &str,
    ) -> Option<ProcessMessageSubscriptionRow<'_>> {
        self.process_subscriptions.row(&(element_instance_key, text_hash_wide(name)))
    }
}
