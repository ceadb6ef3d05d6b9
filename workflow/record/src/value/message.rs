//! MESSAGE, MESSAGE_BATCH and the subscriptions to messages.

use super::record_value;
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
