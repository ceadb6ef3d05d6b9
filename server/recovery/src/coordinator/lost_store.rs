//! Notices a store that has lost the cluster's backups, such as the empty mount point of a volume that is not mounted.
//!
//! A metadata entry records that the cluster has used a location. While it exists, no backup initializes a store there.

use tidemill_backup::{BackupError, Store};
use tidemill_cluster::{MetadataError, Problem, cluster_id_of};
use tidemill_core::background::locked;

use super::Coordinator;

const ENTRIES: &str = "backup-stores/";
const USED: &str = "used";

impl Coordinator {
    /// A restored cluster has another ID, so it may start a new store at the location of its original.
    fn store_entry(&self) -> Option<String> {
        let (location, cluster) = (&self.local.settings.as_ref()?.location, self.view.lineage()?.id);
        Some(format!("{ENTRIES}{:016x}", cluster_id_of(&format!("{cluster} {location}"))))
    }

    /// Whether the cluster has made a backup at the location of this broker's store.
    pub(super) fn has_used_store(&self) -> bool {
        self.store_entry().is_some_and(|name| self.view.catalog().metadata().get(&name).is_some())
    }

    /// Records that the store is in use. If that fails, the next check of the store repeats it.
    pub(super) fn note_store_used(&self) {
        let catalog = self.view.catalog();
        let is_writable = catalog.is_confirmed() && self.view.brokers_with_full_disk().is_empty();
        if let Some(name) = self.store_entry().filter(|_| is_writable && !self.has_used_store())
            && let Err(error) = self.metadata.update(&name, |_| Ok(USED.to_owned()))
        {
            tracing::debug!("cannot record the use of the backup store: {error}");
        }
    }

    /// Fails if the store has lost the backups.
    pub(super) fn check_not_lost(&self, store: &Store) -> Result<(), BackupError> {
        let is_lost = self.has_used_store() && store.is_blank()?;
        let loss = is_lost.then(|| format!("the backup store {store} has lost the backups of this cluster"));
        locked(&self.monitor.loss).clone_from(&loss);
        loss.map_or(Ok(()), |loss| {
            Err(BackupError::Unusable(format!(
                "{loss}, so no backups are made; mount or restore it, or start a new store there with `tidemill cluster \
                 acknowledge-loss` on broker {}",
                self.view.broker_id()
            )))
        })
    }

    /// Waits for the catalog, without which a lost store looks like a new one.
    pub(super) fn require_catalog(&self) -> Result<(), BackupError> {
        let Some(name) = self.store_entry().filter(|_| !self.view.catalog().is_confirmed()) else {
            return Ok(());
        };
        match self.metadata.update(&name, |current| Ok(current.get(&name).unwrap_or_default().to_owned())) {
            Ok(()) => Ok(()),
            Err(error) => Err(BackupError::local(error.to_string())),
        }
    }

    /// Lets the next backup start a new store if this broker's one has lost its backups, and describes that loss.
    ///
    /// # Errors
    /// Partition 1 is unavailable.
    pub fn acknowledge_loss(&self) -> Result<Option<String>, MetadataError> {
        let loss = locked(&self.monitor.loss).clone();
        if let (Some(_), Some(name)) = (&loss, self.store_entry()) {
            self.metadata.update(&name, |_| Ok(String::new()))?;
            *locked(&self.monitor.loss) = None;
            self.view.problems().set(Problem::Backups, None);
            self.monitor.request_refresh();
        }
        Ok(loss)
    }
}
