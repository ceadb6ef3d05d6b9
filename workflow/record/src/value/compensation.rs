//! COMPENSATION_SUBSCRIPTION.

use super::record_value;
use crate::{DEFAULT_TENANT, Document};

record_value! {
    /// A completed activity that can be compensated.
    CompensationSubscriptionValue {
        /// Key of the process instance.
        shown process_instance_key: i64 = -1, "processInstanceKey";
        /// Key of the process definition.
        shown process_definition_key: i64 = -1, "processDefinitionKey";
        /// The completed activity.
        shown compensable_activity_id: &'a str = "", "compensableActivityId";
        /// Key of the completed activity's instance.
        shown compensable_activity_instance_key: i64 = -1, "compensableActivityInstanceKey";
        /// Key of the activity's flow scope.
        shown compensable_activity_scope_key: i64 = -1, "compensableActivityScopeKey";
        /// The compensation handler; empty for a sub-process that only contains activities with handlers.
        shown compensation_handler_id: &'a str = "", "compensationHandlerId";
        /// Key of the handler's instance, once compensation was triggered.
        shown compensation_handler_instance_key: i64 = -1, "compensationHandlerInstanceKey";
        /// The event that triggered compensation.
        shown throw_event_id: &'a str = "", "throwEventId";
        /// Key of that event's instance.
        shown throw_event_instance_key: i64 = -1, "throwEventInstanceKey";
        /// Local variables of the activity, kept for the handler.
        shown variables: Document<'a> = Document::EMPTY, "variables";
        /// The tenant that owns this entity.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
        /// Whether it is in the index of relations. Those of earlier releases are found by a scan.
        hidden_0_5 is_indexed: bool = false, "indexed";
        /// The local variables that a sub-process had when it completed, as a document. Empty if there were none.
        hidden_0_5 scope_variables: &'a [u8] = &[], "scopeVariables";
    }
}
