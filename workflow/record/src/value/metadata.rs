//! METADATA, which is not part of Zeebe's protocol: named entries of cluster-wide state in partition 1.

use super::record_value;

/// The entry with the time of the last restore or forced recovery of partition 1, in epoch milliseconds.
pub const RECOVERY_ENTRY: &str = "recovery";

/// The entry that exists if the initial members of a partition range must claim their replicas. Their claims are below it.
pub fn claims_entry(first_partition: u32) -> String {
    format!("claims/{first_partition}")
}

record_value! {
    /// A compare-and-swap of one entry.
    MetadataValue {
        /// The unique name.
        shown name: &'a str = "", "name";
        /// In a command, the expected revision of the entry, or 0 if it must not exist. In an event, the new revision.
        shown revision: i64 = 0, "revision";
        /// The content, which the engine does not interpret. An empty one deletes the entry.
        hidden content: &'a str = "", "content";
    }
}
