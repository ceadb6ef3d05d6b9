//! RESOURCE_DELETION.

use super::record_value;

record_value! {
    /// The deletion of a deployed resource.
    ResourceDeletionValue {
        /// Key of a process definition or of a decision requirements graph.
        shown resource_key: i64 = -1, "resourceKey";
        /// The tenant that owns the resource; empty in commands.
        shown tenant_id: &'a str = "", "tenantId";
    }
}
