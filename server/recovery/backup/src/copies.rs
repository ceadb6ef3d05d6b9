//! Which of several clusters that are restored from one backup a broker belongs to.
//!
//! The brokers of a new cluster are restored one by one, and have to agree on what names their cluster. So each notes in
//! the store that it was restored: the first time it belongs to copy 1, the second time to copy 2.

use crate::limits::COPY_COUNT_MAX;
use crate::lock::random_number;
use crate::{BackupError, BackupId, Store};

/// A number by which a restore knows what it has noted before it was interrupted.
///
/// # Errors
/// The system gives no random numbers.
pub fn restore_token() -> Result<u64, BackupError> {
    random_number().map(|number| number.max(1))
}

/// Joins the first copy that broker `node_id` is not in yet. `cluster` tells clusters of other names and sizes apart.
///
/// # Errors
/// The store cannot be written.
pub fn join_copy(
    store: &Store,
    id: BackupId,
    cluster: u64,
    node_id: u32,
    token: u64,
) -> Result<u32, BackupError> {
    for copy in 1..=COPY_COUNT_MAX {
        let name = id.object(&format!("restored-{cluster:016x}-{copy}-{node_id}"));
        let text = token.to_string();
        // A corrupt note counts as that of another restore.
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
