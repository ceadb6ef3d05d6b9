//! DEAD_END: an element instance that nothing can wake. A process instance that is a dead end is stuck.

use super::record_value;
use crate::{DEFAULT_TENANT, StuckReason};

record_value! {
    /// The mark of the element instance that has the record's key.
    DeadEndValue {
        /// The id of the process.
        shown bpmn_process_id: &'a str = "", "bpmnProcessId";
        /// Key of the process definition.
        shown process_definition_key: i64 = -1, "processDefinitionKey";
        /// Key of the process instance. If the record has the same key, the whole instance is stuck.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// The flow scope of the marked element instance, or the call activity of a process instance; -1 for none.
        shown parent_key: i64 = -1, "parentElementInstanceKey";
        /// Why it cannot continue.
        shown reason: StuckReason = StuckReason::IdleElement, "reason";
        /// The element that causes this.
        shown element_id: &'a str = "", "elementId";
        /// The instance of that element. For a gateway, it is the scope in which the tokens wait.
        shown element_instance_key: i64 = -1, "elementInstanceKey";
        /// The innermost stuck instance that a call activity waits for; -1 for other reasons.
        shown called_process_instance_key: i64 = -1, "calledProcessInstanceKey";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
    }
}
