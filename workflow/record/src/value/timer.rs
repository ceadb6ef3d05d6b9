//! TIMER.

use super::record_value;
use crate::DEFAULT_TENANT;

record_value! {
    /// A timer of a start event or of an element instance.
    TimerValue {
        /// Key of the waiting element instance; -1 for a start event.
        shown element_instance_key: i64 = -1, "elementInstanceKey";
        /// Key of the process instance; -1 for a start event.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// When the timer is due, epoch ms.
        shown due_date: i64 = -1, "dueDate";
        /// BPMN id of the element that the timer triggers.
        shown target_element_id: &'a str = "", "targetElementId";
        /// The remaining repetitions; -1 for an infinite cycle.
        shown repetitions: i32 = 0, "repetitions";
        /// Key of the process definition.
        shown process_definition_key: i64 = -1, "processDefinitionKey";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// Why the next repetition of a cycle could not be calculated. Such a timer triggers nothing, and only keeps the
        /// cycle's progress until the calculation is retried.
        since_0_4 error_message: &'a str = "", "errorMessage";
        /// The time from which the intervals of a cycle are counted, epoch ms.
        hidden_0_5 anchor: i64 = i64::MIN, "anchor";
        /// The hash of the interval that is counted from the anchor.
        hidden_0_5 interval_hash: i64 = 0, "intervalHash";
        /// The time by which the due date was postponed to throttle a possible loop, ms.
        hidden_0_5 delay: i64 = 0, "delay";
        /// The time from the timer's creation to its due date, ms; 0 if it is unknown.
        hidden_0_5 wait: i64 = 0, "wait";
        /// The due date of the cycle's previous occurrence, epoch ms.
        hidden_0_5 previous_due_date: i64 = 0, "previousDueDate";
    }
}
