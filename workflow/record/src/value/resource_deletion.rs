//! RESOURCE_DELETION and HISTORY_DELETION.

use super::record_value;
use crate::{DEFAULT_TENANT, HistoryDeletionType};

record_value! {
    /// The deletion of a deployed resource.
    ResourceDeletionValue {
        /// Key of a process definition or of a decision requirements graph.
        shown resource_key: i64 = -1, "resourceKey";
        /// The tenant that owns the resource; empty in commands.
        shown tenant_id: &'a str = "", "tenantId";
    }
}

record_value! {
    /// A deletion from the history of every replica.
    HistoryDeletionValue {
        /// The key of a process instance, of a decision's evaluation, or of a deployed resource.
        shown resource_key: i64 = -1, "resourceKey";
        /// The type of the deleted item.
        shown resource_type: HistoryDeletionType = HistoryDeletionType::ProcessInstance, "resourceType";
        /// The tenant that owns it.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
    }
}
