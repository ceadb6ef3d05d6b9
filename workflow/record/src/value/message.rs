//! MESSAGE, MESSAGE_BATCH and the subscriptions to messages.

use super::{IdempotentRequest, record_value};
use crate::{DEFAULT_TENANT, Document, List};

record_value! {
    /// A published message.
    MessageValue {
        /// Name of the message.
        shown name: &'a str = "", "name";
        /// The correlation key.
        shown correlation_key: &'a str = "", "correlationKey";
        /// How long the message is buffered, ms.
        shown time_to_live: i64 = -1, "timeToLive";
        /// When the message expires, epoch ms.
        shown deadline: i64 = -1, "deadline";
        /// Variables of the message.
        shown variables: Document<'a> = Document::EMPTY, "variables";
        /// Id that is unique among buffered messages; empty for none.
        shown message_id: &'a str = "", "messageId";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// The business id of the instances that may receive the message, and of those that it starts.
        since_0_3 business_id: &'a str = "", "businessId";
        /// Since when the message is stored only for resumed instances, epoch ms; -1 if it is not kept for any.
        hidden_0_5 kept_at: i64 = -1, "keptAt";
        /// In a client's command: its idempotency key.
        hidden_0_5 idempotency: IdempotentRequest<'a> = IdempotentRequest::default(), "idempotency";
    }
}

record_value! {
    /// A message whose client waits for a process instance to receive it.
    MessageCorrelationValue {
        /// Name of the message.
        shown name: &'a str = "", "name";
        /// The correlation key.
        shown correlation_key: &'a str = "", "correlationKey";
        /// Variables of the message.
        shown variables: Document<'a> = Document::EMPTY, "variables";
        /// Key of the message; -1 on the command.
        shown message_key: i64 = -1, "messageKey";
        /// Key of the process instance that received the message; -1 for none.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// Always -1. Exporters of Zeebe expect the field.
        shown request_id: i64 = -1, "requestId";
        /// Always -1. Exporters of Zeebe expect the field.
        shown request_stream_id: i32 = -1, "requestStreamId";
        /// The business id of the instances that may receive the message, and of those that it starts.
        since_0_3 business_id: &'a str = "", "businessId";
        /// In a client's command: its idempotency key.
        hidden_0_5 idempotency: IdempotentRequest<'a> = IdempotentRequest::default(), "idempotency";
    }
}

record_value! {
    /// The subscription of an element instance, on the partition that the correlation key selects.
    MessageSubscriptionValue {
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// Key of the element instance.
        shown element_instance_key: i64 = -1, "elementInstanceKey";
        /// BPMN process id.
        shown bpmn_process_id: &'a str = "", "bpmnProcessId";
        /// Key of the correlated message; -1 for none.
        shown message_key: i64 = -1, "messageKey";
        /// Name of the message.
        shown message_name: &'a str = "", "messageName";
        /// The correlation key.
        shown correlation_key: &'a str = "", "correlationKey";
        /// Whether the message interrupts the waiting element.
        shown interrupting: bool = true, "interrupting";
        /// Variables of the correlated message.
        shown variables: Document<'a> = Document::EMPTY, "variables";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// The business id that the process instance had when it subscribed.
        since_0_3 business_id: &'a str = "", "businessId";
        /// The business id of the correlated message.
        since_0_3 message_business_id: &'a str = "", "messageBusinessId";
        /// In commands of a topic that has grown: the slot of the correlation key. Otherwise -1.
        since_0_3 slot: i32 = -1, "slot";
        /// The process ids that the instance had before its migrations. It has seen the messages that they have received.
        since_0_4 former_process_ids: List<'a, &'a str> = List::EMPTY, "formerProcessIds";
        /// Whether the instance orders its messages after a resumption. It needs their publication times, and a response
        /// when no further message waits.
        since_0_4 is_ordered: bool = false, "ordered";
        /// When the correlated message was published, epoch ms, if the subscription is ordered. Otherwise -1.
        since_0_4 published_at: i64 = -1, "publishedAt";
        /// The time to live of the message that is being correlated, ms, if `published_at` is set.
        hidden_0_5 time_to_live: i64 = -1, "timeToLive";
        /// The time of its suspension that the instance had reached when it subscribed, epoch ms; -1 if it was not behind.
        hidden_0_5 reached_at: i64 = -1, "reachedAt";
        /// Whether the messages that wait for the subscription are kept for its instance when it ends.
        hidden_0_5 keeps_messages: bool = false, "keepsMessages";
        /// The root process instance for which messages are kept; -1 if the instance is not behind.
        hidden_0_5 root_key: i64 = -1, "rootKey";
        /// The process id when the correlation of the message began, if a migration has changed it since.
        hidden_0_5 receiving_process_id: &'a str = "", "receivingProcessId";
    }
}

record_value! {
    /// The subscription of an element instance, on the partition of its process instance.
    ProcessMessageSubscriptionValue {
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// Key of the element instance.
        shown element_instance_key: i64 = -1, "elementInstanceKey";
        /// BPMN process id.
        shown bpmn_process_id: &'a str = "", "bpmnProcessId";
        /// Key of the correlated message; -1 for none.
        shown message_key: i64 = -1, "messageKey";
        /// Name of the message.
        shown message_name: &'a str = "", "messageName";
        /// Variables of the correlated message.
        shown variables: Document<'a> = Document::EMPTY, "variables";
        /// Whether the message interrupts the waiting element.
        shown interrupting: bool = true, "interrupting";
        /// The correlation key.
        shown correlation_key: &'a str = "", "correlationKey";
        /// BPMN id of the element that the message triggers.
        shown element_id: &'a str = "", "elementId";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// The partition that holds the message subscription.
        hidden subscription_partition_id: i32 = -1, "subscriptionPartitionId";
        /// The business id that the process instance had when it subscribed.
        since_0_3 business_id: &'a str = "", "businessId";
        /// Orders the messages that a non-interrupting subscription receives from other partitions. Otherwise 0.
        since_0_3 delivery_sequence: i64 = 0, "deliverySequence";
        /// See [`MessageSubscriptionValue::former_process_ids`].
        since_0_4 former_process_ids: List<'a, &'a str> = List::EMPTY, "formerProcessIds";
        /// See [`MessageSubscriptionValue::is_ordered`].
        since_0_4 is_ordered: bool = false, "ordered";
        /// In a CORRELATE command: see [`MessageSubscriptionValue::published_at`].
        since_0_4 published_at: i64 = -1, "publishedAt";
        /// The time of its suspension that the instance had reached when it subscribed, epoch ms; -1 if it was not behind.
        hidden_0_5 reached_at: i64 = -1, "reachedAt";
        /// Whether the messages that wait for the subscription are kept for its instance when it ends.
        hidden_0_5 keeps_messages: bool = false, "keepsMessages";
        /// The root process instance for which messages are kept; -1 if the instance is not behind.
        hidden_0_5 root_key: i64 = -1, "rootKey";
    }
}

record_value! {
    /// The subscription of a message start event.
    MessageStartEventSubscriptionValue {
        /// Key of the process definition.
        shown process_definition_key: i64 = -1, "processDefinitionKey";
        /// BPMN process id.
        shown bpmn_process_id: &'a str = "", "bpmnProcessId";
        /// BPMN id of the start event.
        shown start_event_id: &'a str = "", "startEventId";
        /// Name of the message.
        shown message_name: &'a str = "", "messageName";
        /// Key of the process instance that the message started; -1 for none.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// The correlation key.
        shown correlation_key: &'a str = "", "correlationKey";
        /// Key of the correlated message; -1 for none.
        shown message_key: i64 = -1, "messageKey";
        /// Variables of the message.
        shown variables: Document<'a> = Document::EMPTY, "variables";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
    }
}

record_value! {
    /// Messages that expire together.
    MessageBatchValue {
        /// Keys of the expired messages.
        shown message_keys: List<'a, i64> = List::EMPTY, "messageKeys";
    }
}

impl<'a> MessageSubscriptionValue<'a> {
    /// Whether a message with this business id can be correlated. One without an id matches every subscription.
    pub fn accepts(&self, message_business_id: &str) -> bool {
        message_business_id.is_empty() || message_business_id == self.business_id
    }

    /// All business ids that [`Self::accepts`] accepts.
    pub fn accepted_business_ids(&self) -> impl Iterator<Item = &'a str> + use<'a> {
        std::iter::once("").chain(Some(self.business_id).filter(|id| !id.is_empty()))
    }

    /// The process that counts as having received the message that is being correlated.
    pub fn receiving_process(&self) -> &'a str {
        if self.receiving_process_id.is_empty() { self.bpmn_process_id } else { self.receiving_process_id }
    }

    /// The correlated message, as far as the subscription has a copy of it.
    pub fn message(&self) -> MessageValue<'a> {
        MessageValue {
            name: self.message_name,
            correlation_key: self.correlation_key,
            variables: self.variables,
            business_id: self.message_business_id,
            time_to_live: self.time_to_live,
            deadline: if self.time_to_live < 0 {
                -1
            } else {
                self.published_at.saturating_add(self.time_to_live)
            },
            ..MessageValue::default()
        }
    }
}
