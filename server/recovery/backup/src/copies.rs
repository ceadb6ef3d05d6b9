//! Assigns copy numbers, which distinguish the clusters that are restored from the same backup.
//!
//! The brokers of a new cluster are restored separately, but must derive the same cluster ID. Each of them therefore
//! records its restores in the store: its first restore belongs to copy 1, its second to copy 2, and so on.

use tidemill_core::ids::BrokerId;

use crate::limits::COPY_COUNT_MAX;
use crate::lock::random_number;
use crate::{BackupError, BackupId, Store};

/// A random token by which an interrupted restore recognizes its own record in the store.
///
/// # Errors
/// The system random number generator fails.
pub fn restore_token() -> Result<u64, BackupError> {
    random_number().map(|number| number.max(1))
}

fn record_name(name: &str, node_id: BrokerId) -> String {
    format!("restores/{name}-{node_id}")
}

/// Whether [`record_named_restore`] was called for this name and broker.
///
/// # Errors
/// The store cannot be read.
pub fn has_named_restore(store: &Store, name: &str, node_id: BrokerId) -> Result<bool, BackupError> {
    store.read(&record_name(name, node_id)).map(|record| record.is_some())
}

/// Records that a broker has begun the restore with this name. The record outlives the backup.
///
/// # Errors
/// The store cannot be written.
pub fn record_named_restore(store: &Store, name: &str, node_id: BrokerId) -> Result<(), BackupError> {
    store.put(&record_name(name, node_id), &[]).map(drop)
}

/// Claims the lowest copy number that broker `node_id` has not used. `cluster` keeps other names and sizes apart.
///
/// # Errors
/// The store cannot be written.
pub fn join_copy(
    store: &Store,
    id: BackupId,
    cluster: u64,
    node_id: BrokerId,
    token: u64,
) -> Result<u32, BackupError> {
    for copy in 1..=COPY_COUNT_MAX {
        let name = id.object(&format!("restored-{cluster:016x}-{copy}-{node_id}"));
        let text = token.to_string();
        // A corrupt record is treated as that of another restore.
        let is_own = |note: Result<Option<Vec<u8>>, _>| {
            note.is_ok_and(|note| note.as_deref() == Some(text.as_bytes()))
        };
        if store.put_new(&name, text.as_bytes())? || is_own(BackupError::of_object(store.get(&name))?) {
            return Ok(copy);
        }
    }
    Err(BackupError::Unusable(format!(
        "backup {id} has already been restored {COPY_COUNT_MAX} times under this cluster name"
    )))
}
