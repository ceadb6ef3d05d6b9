//! `/backups`, and `/actuator/backups`, which has Zeebe's format.

use tidemill_backup::{BackupId, Overview};
use tidemill_core::ids::PartitionId;
use tidemill_core::{Omissible, responses};

responses! {
    #![serde(default, rename_all = "camelCase")]
    BackupList { backups: Vec<Overview> }
    /// The ID is a number, or a number in a string.
    BackupRequest { backup_id: serde_json::Value }
    /// `state` is `COMPLETED`, `IN_PROGRESS`, `FAILED` or `INCOMPLETE`.
    BackupStatus { #[schema(value_type = BackupId)] backup_id: u64, state: String, details: Vec<PartitionBackup> }
        + { failure_reason: Option<String> }
    PartitionBackup {
        partition_id: PartitionId,
        state: String,
        created_at: Option<String>,
        last_updated_at: Option<String>,
        broker_version: String,
    }
}
