//! Records the clusters that use a store, and refuses unrelated ones: they could read, replace and purge its documents.
//!
//! ```text
//! clusters/ID           the cluster's lineage
//! brokers/LOG_ID-NODE   a broker that uses the store; release 0.3 writes only these
//! ```

use tidemill_cluster::Lineage;

use crate::{DocumentError, DocumentStore};

impl DocumentStore {
    /// The clusters that have used this store.
    ///
    /// # Errors
    /// The store fails.
    pub fn users(&self) -> Result<Vec<Lineage>, DocumentError> {
        let mut users: Vec<Lineage> = Vec::new();
        for object in self.objects.list("clusters")? {
            users.extend(self.objects.read(&object.name)?.and_then(|it| serde_json::from_slice(&it).ok()));
        }
        for object in self.objects.list("brokers")? {
            let log_id = object.name.split(['/', '-']).nth(1).and_then(|it| u64::from_str_radix(it, 16).ok());
            let is_new = |id: &u64| users.iter().all(|user| user.log_id != *id);
            users.extend(log_id.filter(is_new).map(|id| Lineage::of_log(id, true)));
        }
        Ok(users)
    }

    /// Records that a cluster uses this store.
    ///
    /// # Errors
    /// The store belongs to another cluster, or fails.
    pub fn claim(&self, lineage: &Lineage) -> Result<(), DocumentError> {
        let (users, lineage) = (self.users()?, &Lineage { replaces_parent: None, ..lineage.clone() });
        if let Some(owner) = lineage.foreign_owner(&users) {
            return Err(DocumentError::Foreign { owner, own: lineage.id });
        }
        if !users.contains(lineage) {
            self.objects.overwrite(&format!("clusters/{:016x}", lineage.id), lineage.json().into())?;
        }
        Ok(())
    }
}
