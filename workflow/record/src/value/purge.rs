//! PURGE: the deletion of all process data of a partition.

use super::record_value;
use crate::DEFAULT_TENANT;

record_value! {
    /// The deletion of all definitions, instances and messages of a partition, and of its history.
    PurgeValue {
        /// The tenant that owns the partition's topic.
        shown tenant_id: &'a str = DEFAULT_TENANT, "tenantId";
    }
}
