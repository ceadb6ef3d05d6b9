//! Remembers which documents have changed, until the log archive has them.
//!
//! The broker that makes a change is not the one that archives it, and may fail in between. So it writes the empty object
//! `changes/CLUSTER/TIME-KEY` before it responds, which is cheaper to find than a change among all documents.

use bytes::Bytes;

use crate::layout::{Name, SHARDS};
use crate::{DocumentError, DocumentStore};

/// The time of a change in epoch milliseconds, and the key of its document.
type Change = (i64, String);

fn object_of(cluster_id: u64, (time_ms, key): &Change) -> String {
    format!("changes/{cluster_id:016x}/{time_ms}-{key}")
}

/// The part of a description's name after its shard.
pub(crate) fn key_of(description: &str) -> &str {
    &description[2..]
}

impl DocumentStore {
    pub(crate) fn note_change(
        &self,
        cluster_id: u64,
        description: &str,
        now_ms: i64,
    ) -> Result<(), DocumentError> {
        Ok(self
            .objects
            .overwrite(&object_of(cluster_id, &(now_ms, key_of(description).to_owned())), Bytes::new())?)
    }

    /// The changes that a cluster has not forgotten.
    ///
    /// # Errors
    /// The store fails.
    pub fn changes(&self, cluster_id: u64) -> Result<Vec<Change>, DocumentError> {
        let parse = |name: &str| {
            let (time, key) = name.rsplit_once('/')?.1.split_once('-')?;
            let is_key = Name::parse(&format!("0/{key}")) == Some(Name::Description);
            Some((time.parse().ok().filter(|_| is_key)?, key.to_owned()))
        };
        Ok(self
            .objects
            .list(&format!("changes/{cluster_id:016x}"))?
            .iter()
            .filter_map(|it| parse(&it.name))
            .collect())
    }

    /// A change for each document that was written at a time or later, by the clock of the store.
    ///
    /// # Errors
    /// The store fails.
    pub fn written_since(&self, since_ms: i64) -> Result<Vec<Change>, DocumentError> {
        let mut changes = Vec::new();
        for shard in SHARDS {
            let objects = self.objects.list(shard)?.into_iter();
            let new = objects
                .filter(|it| it.changed_ms >= since_ms && Name::parse(&it.name) == Some(Name::Description));
            changes.extend(new.map(|it| (it.changed_ms, key_of(&it.name).to_owned())));
        }
        Ok(changes)
    }

    /// The record of the document with the key of a change; empty if it does not exist.
    ///
    /// # Errors
    /// The document is corrupt, or the store fails.
    pub fn record_of(&self, key: &str) -> Result<Vec<u8>, DocumentError> {
        Ok(self.record(&format!("{}/{key}", &key[..1]))?.unwrap_or_default())
    }

    /// Forgets changes.
    ///
    /// # Errors
    /// The store fails, or forbids deletions.
    pub fn forget(&self, cluster_id: u64, changes: &[Change]) -> Result<(), DocumentError> {
        Ok(self.objects.remove_all(changes.iter().map(|change| object_of(cluster_id, change)).collect())?)
    }
}
