//! Adds documents to backups, and restores them.

use std::path::Path;
use std::sync::Arc;

use tidemill_backup::{
    BackupError, DocumentChange, DocumentSource, Location, PartitionManifest, Progress, RestorePoint, Store,
};
use tidemill_cluster::Lineage;
use tidemill_core::ErrorContext;
use tidemill_documents::{DocumentError, DocumentStore, Documents, Import};

/// The directory of the default store, within the data directory.
pub const LOCAL_STORE: &str = "documents";

/// A broker's documents, or the reason why it has none.
pub type MaybeDocuments = Result<Arc<Documents>, DocumentError>;

/// The store of a standalone broker that has no `--document-store`. The data directory must exist.
pub fn default_location(data_dir: &Path) -> Result<Location, BackupError> {
    let path = data_dir.canonicalize().context(data_dir.display())?;
    Ok(Location::Folder(path.join(LOCAL_STORE)))
}

/// Adds all documents to a manifest. It runs after the cut, so it includes every document that the backed-up state
/// refers to, unless that was deleted meanwhile.
pub(crate) fn back_up(
    documents: &MaybeDocuments,
    manifest: &mut PartitionManifest,
    store: (&Store, Option<&PartitionManifest>),
    now_ms: i64,
    progress: &Progress,
) -> Result<(), BackupError> {
    let Ok(documents) = documents else { return Ok(()) };
    let documents = documents.store().map_err(BackupError::local)?;
    for groups in documents.groups(now_ms) {
        for group in groups.map_err(BackupError::local)? {
            let records = documents.records(&group).map(|record| record.map_err(BackupError::local));
            manifest.add_documents(store, (&group.name, group.fingerprint), records, progress)?;
        }
    }
    Ok(())
}

/// The documents, as the log archive reads them.
pub struct ArchivedDocuments(pub Arc<Documents>);

impl ArchivedDocuments {
    fn with<T>(
        &self,
        work: impl FnOnce(&DocumentStore, u64) -> Result<T, DocumentError>,
    ) -> Result<T, BackupError> {
        self.0
            .changed_store()
            .and_then(|(store, cluster_id)| work(store, cluster_id))
            .map_err(BackupError::local)
    }
}

impl DocumentSource for ArchivedDocuments {
    fn changes(&self) -> Result<Vec<DocumentChange>, BackupError> {
        self.with(DocumentStore::changes)
    }

    fn written_since(&self, since_ms: i64) -> Result<Vec<DocumentChange>, BackupError> {
        self.with(|store, _| store.written_since(since_ms))
    }

    fn record(&self, key: &str) -> Result<Vec<u8>, BackupError> {
        self.with(|store, _| store.record_of(key))
    }

    fn forget(&self, changes: &[DocumentChange]) -> Result<(), BackupError> {
        self.with(|store, cluster_id| store.forget(cluster_id, changes))
    }
}

/// Writes the documents of a backup to `target`. Returns their number, and describes those that it could not write. A copy
/// does not change the store of its original.
pub(crate) fn restore(
    (store, restore_point): (&Store, &RestorePoint),
    (target, own): (&Location, &Lineage),
    progress: &Progress,
) -> Result<(u64, Option<String>), BackupError> {
    let documents = DocumentStore::open(target).map_err(BackupError::local)?;
    let is_original = |user: &Lineage| own.ancestors.contains(&user.id);
    let may_write =
        own.is_successor() || !documents.users().map_err(BackupError::local)?.iter().any(is_original);
    let mut import = Import::new(documents, may_write);
    restore_point.read_changed_documents(store, &mut |key, record| {
        import.push_change(key, record).map_err(BackupError::local)
    })?;
    let mut push = |bytes: &[u8]| import.push(bytes).map_err(BackupError::local);
    restore_point.read_documents(store, &mut push, progress)?;
    let (count, missing) = import.finish().map_err(BackupError::local)?;
    let describe = |(count, id)| match may_write {
        true => format!("the store has other content under the IDs of {count} document(s), such as '{id}'"),
        false => format!(
            "the original has deleted or replaced {count} document(s), such as '{id}', and its store is changed only with \
             --replace-original"
        ),
    };
    Ok((count, missing.map(describe)))
}

/// Fails if a shared store belongs to a cluster that is unrelated to the one in the backup. Errors of the store itself
/// are left to the broker that writes the documents.
pub(crate) fn check_owner(target: &Location, original: &Lineage) -> Result<(), BackupError> {
    let users = DocumentStore::open(target).and_then(|store| store.users()).unwrap_or_default();
    // The restored cluster has no ID yet.
    match original.child(0, 0, None).foreign_owner(&users) {
        Some(owner) => Err(BackupError::Setting(format!(
            "the document store {target} belongs to cluster {owner:016x}; choose another --document-store"
        ))),
        None => Ok(()),
    }
}
