//! Measures the usage of a store, and removes expired documents and the leftovers of interrupted operations.

use std::collections::{HashMap, HashSet};

use crate::layout::{Name, SHARDS};
use crate::quota::Usage;
use crate::{DocumentError, DocumentStore};

/// Content without a description is removed after this time. No upload takes that long.
const ORPHAN_MS: i64 = 3_600_000;

impl DocumentStore {
    /// Adds the unexpired documents of a shard to `usage`. Returns the contents that may be garbage, each as the name of its
    /// description and its own name.
    fn survey(
        &self,
        shard: &str,
        now_ms: i64,
        usage: &mut Usage,
    ) -> Result<Vec<(String, String)>, DocumentError> {
        let objects = self.objects.list(shard)?;
        let (mut descriptions, mut content_counts, mut contents) =
            (HashSet::new(), HashMap::new(), Vec::new());
        for object in &objects {
            match Name::parse(&object.name) {
                Some(Name::Description) => {
                    descriptions.insert(object.name.as_str());
                }
                Some(Name::Content { description, expires_ms }) => {
                    *content_counts.entry(description).or_insert(0_u32) += 1;
                    contents.push((object, description, expires_ms));
                }
                None => {}
            }
        }
        let mut suspects = Vec::new();
        for (object, description, expires_ms) in contents {
            let (is_described, is_expired) = (descriptions.contains(description), expires_ms <= now_ms);
            if is_described && !is_expired {
                usage.add(Usage::of(object.bytes));
            }
            let is_doubtful = !is_described || content_counts[description] > 1;
            if is_expired || (is_doubtful && object.changed_ms < now_ms - ORPHAN_MS) {
                suspects.push((description.to_owned(), object.name.clone()));
            }
        }
        Ok(suspects)
    }

    /// The usage of the unexpired documents.
    pub(crate) fn measure(&self, now_ms: i64) -> Result<Usage, DocumentError> {
        let mut usage = Usage::default();
        SHARDS.into_iter().try_for_each(|shard| self.survey(shard, now_ms, &mut usage).map(drop))?;
        Ok(usage)
    }

    /// Like [`Self::measure`], and removes the garbage.
    pub(crate) fn sweep(&self, now_ms: i64) -> Result<Usage, DocumentError> {
        let mut usage = Usage::default();
        for shard in SHARDS {
            for (description, content) in self.survey(shard, now_ms, &mut usage)? {
                let mut is_live = false;
                let removed = self.remove_if(&description, |document| {
                    is_live = document.content_name() == content && !document.is_expired(now_ms);
                    document.is_expired(now_ms)
                });
                match removed {
                    Err(error @ DocumentError::Corrupt(_)) => tracing::warn!("{error}"),
                    Err(error) => return Err(error),
                    Ok(_) if is_live => {}
                    Ok(_) => self.objects.remove(&content)?,
                }
            }
            self.objects.remove_half_written(shard, now_ms - ORPHAN_MS)?;
        }
        Ok(usage)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use tidemill_core::time::Clock;
    use tidemill_objects::Location;

    use super::*;
    use crate::layout::sha256;
    use crate::{Document, Metadata};

    #[test]
    fn a_sweep_removes_only_expired_documents_and_old_leftovers() {
        let directory = std::env::temp_dir().join(format!("tidemill-sweep-{}", std::process::id()));
        let store = DocumentStore::open(&Location::Folder(directory.clone())).unwrap();
        let (now_ms, content) = (Clock::system().wall().ms(), Bytes::from_static(b"abc"));
        let document = |id: &str, nonce, expires_ms| Document {
            tenant: String::new(),
            id: id.to_owned(),
            content_hash: sha256(&content),
            bytes: 3,
            nonce,
            metadata: Metadata { expires_ms, ..Metadata::default() },
        };
        let (live, expiring) = (document("live", 1, None), document("expiring", 2, Some(now_ms + 1_000)));
        assert!([&live, &expiring].iter().all(|it| store.insert(it, content.clone()).unwrap()));
        // Interrupted uploads, one of them with an id that is in use, and a file that is not ours.
        let leftovers = [document("live", 3, None).content_name(), document("lost", 4, None).content_name()];
        for name in leftovers.iter().map(String::as_str).chain(["0/notes"]) {
            store.objects.overwrite(name, content.clone()).unwrap();
        }
        let exists = |name: &str| store.objects.find(name).unwrap().is_some();

        store.sweep(now_ms).unwrap();
        assert!(exists(&expiring.content_name()));
        store.sweep(now_ms + 1_000).unwrap();
        assert!(!exists(&expiring.content_name()) && !exists(&expiring.description_name()));
        assert!(leftovers.iter().all(|name| exists(name)), "they may be uploads in progress");
        store.sweep(now_ms + 2 * ORPHAN_MS).unwrap();
        assert!(!leftovers.iter().any(|name| exists(name)) && exists("0/notes"));
        assert_eq!(store.content(&live).unwrap(), Some(content.clone()));
        assert_eq!(store.measure(now_ms).unwrap(), Usage::of(3));
        std::fs::remove_dir_all(directory).unwrap();
    }
}
