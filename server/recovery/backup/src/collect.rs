//! Garbage collection of chunks that no backup refers to.

use std::collections::HashSet;
use std::sync::Mutex;

use tidemill_core::background::locked;

use crate::completed::split_name;
use crate::manifest::{PartitionManifest, read};
use crate::{BackupError, Store, StoreLock, parallel};

/// The first 128 bits of a chunk's hash, which are enough to identify it.
fn prefix(hash: &str) -> Option<u128> {
    u128::from_str_radix(hash.get(..32)?, 16).ok()
}

/// Deletes unreferenced chunks and partial uploads, and returns the bytes freed. The lock prevents concurrent reuse.
pub(crate) fn collect(lock: &StoreLock) -> Result<u64, BackupError> {
    let store = lock.store();
    let (unused, freed) = unused_chunks(store)?;
    lock.check()?;
    store.remove_all(unused)?;
    Ok(freed + store.remove_half_written("chunks")?)
}

/// The names and the total size of the chunks that no manifest refers to.
pub(crate) fn unused_chunks(store: &Store) -> Result<(Vec<String>, u64), BackupError> {
    let mut manifests = store.list("backups")?;
    manifests.retain(|object| split_name(object).is_some_and(|(_, name)| name.starts_with("partition-")));
    let used = Mutex::new(HashSet::new());
    let marked = parallel::map(&manifests, |object| {
        let manifest = read::<PartitionManifest>(store, &object.name)?;
        let chunks = manifest.iter().flat_map(PartitionManifest::chunks);
        locked(&used).extend(chunks.filter_map(|chunk| prefix(&chunk.hash)));
        Ok(())
    });
    if let Err(error) = BackupError::of_object(marked)? {
        // Any chunk may belong to that backup.
        tracing::warn!("unused chunks are kept until that backup is deleted: {error}");
        return Ok((Vec::new(), 0));
    }
    let used = locked(&used);
    let mut freed = 0;
    let mut unused = Vec::new();
    for object in store.list("chunks")? {
        let hash = object.name.rsplit('/').next().and_then(prefix);
        if hash.is_some_and(|hash| !used.contains(&hash)) {
            freed += object.bytes;
            unused.push(object.name);
        }
    }
    Ok((unused, freed))
}
