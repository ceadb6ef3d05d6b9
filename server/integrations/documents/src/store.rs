//! Reads and writes the objects of single documents. Limits and the quota are enforced by the caller.

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tidemill_objects::{Location, Objects, Options};

use crate::layout::{Name, SHARDS, sha256};
use crate::limits::PAGE_COUNT_MAX;
use crate::{Document, DocumentError};

/// Clients wait for these requests, so they are not retried for long.
const OPTIONS: Options =
    Options { thread_name: "document-store", thread_count: 16, retry_time: Duration::from_secs(10) };

/// The objects of all documents.
pub struct DocumentStore {
    pub(crate) objects: Objects,
    /// One per shard. A removal reads a description and then deletes it, and another removal must not come in between.
    removals: [Mutex<()>; SHARDS.len()],
}

/// A part of the list of all documents.
#[derive(Debug, Default)]
pub struct Page {
    /// The documents, in no meaningful order.
    pub documents: Vec<Document>,
    /// The cursor for the next page; `None` on the last one.
    pub next: Option<String>,
}

impl DocumentStore {
    /// Prepares access to a store, without contacting it.
    ///
    /// # Errors
    /// The location or the credentials cannot be used.
    pub fn open(location: &Location) -> Result<Self, DocumentError> {
        Ok(Self { objects: Objects::open(location, OPTIONS)?, removals: Default::default() })
    }

    /// Reads a description, even if the document has expired.
    pub(crate) fn describe(&self, name: &str) -> Result<Option<Document>, DocumentError> {
        let Some(bytes) = self.objects.read(name)? else { return Ok(None) };
        let document = serde_json::from_slice(&bytes);
        document
            .map(Some)
            .map_err(|error| DocumentError::Corrupt(format!("cannot parse the object {name}: {error}")))
    }

    /// Reads and verifies the content; `None` if the document was deleted in the meantime.
    pub(crate) fn content(&self, document: &Document) -> Result<Option<Bytes>, DocumentError> {
        let name = document.content_name();
        let fault = match self.objects.read(&name)? {
            Some(content) if sha256(&content) == document.content_hash => return Ok(Some(content)),
            Some(_) => "does not match its hash",
            None if self.describe(&document.description_name())?.as_ref() != Some(document) => {
                return Ok(None);
            }
            None => "is missing",
        };
        Err(DocumentError::Corrupt(format!(
            "the content of document '{}' (object {name}) {fault}",
            document.id
        )))
    }

    /// Writes a document unless its id is in use; `false` if it is. After an error, the sweep removes any leftovers.
    pub(crate) fn insert(&self, document: &Document, content: Bytes) -> Result<bool, DocumentError> {
        let name = document.description_name();
        self.objects.overwrite(&document.content_name(), content)?;
        if self.objects.create(&name, &document.encode())? {
            return Ok(true);
        }
        // A restore may find the very same document.
        if self.describe(&name)?.as_ref() != Some(document) {
            self.objects.remove(&document.content_name())?;
        }
        Ok(false)
    }

    fn lock(&self, name: &str) -> MutexGuard<'_, ()> {
        let shard =
            SHARDS.iter().position(|shard| name.starts_with(shard)).expect("names start with their shard");
        tidemill_core::background::locked(&self.removals[shard])
    }

    /// Removes the document with this description if `condition` holds for it, and returns it.
    pub(crate) fn remove_if(
        &self,
        name: &str,
        condition: impl FnOnce(&Document) -> bool,
    ) -> Result<Option<Document>, DocumentError> {
        let _lock = self.lock(name);
        let Some(document) = self.describe(name)?.filter(condition) else { return Ok(None) };
        self.objects.remove_durably(name)?;
        self.objects.remove(&document.content_name())?;
        Ok(Some(document))
    }

    /// Removes all documents.
    pub(crate) fn clear(&self) -> Result<(), DocumentError> {
        for shard in SHARDS {
            let names = self.objects.list(shard)?.into_iter().map(|object| object.name);
            let (descriptions, contents): (Vec<String>, Vec<String>) = names
                .filter(|name| Name::parse(name).is_some())
                .partition(|name| Name::parse(name) == Some(Name::Description));
            for names in [descriptions, contents].into_iter().filter(|names| !names.is_empty()) {
                self.objects.remove_all(names)?;
            }
        }
        Ok(())
    }

    /// The unexpired documents after a cursor. The first page has an empty cursor.
    pub(crate) fn page(&self, after: &str, now_ms: i64) -> Result<Page, DocumentError> {
        let mut names = Vec::new();
        for shard in SHARDS.into_iter().filter(|shard| *shard >= after.get(..1).unwrap_or_default()) {
            let listed = self.objects.list(shard)?.into_iter().map(|object| object.name);
            names.extend(
                listed.filter(|name| name.as_str() > after && Name::parse(name) == Some(Name::Description)),
            );
            if names.len() > PAGE_COUNT_MAX {
                break;
            }
        }
        names.sort_unstable();
        let next = (names.len() > PAGE_COUNT_MAX).then(|| names[PAGE_COUNT_MAX - 1].clone());
        let mut page = Page { documents: Vec::new(), next };
        for name in names.iter().take(PAGE_COUNT_MAX) {
            page.documents.extend(self.describe(name)?.filter(|document| !document.is_expired(now_ms)));
        }
        Ok(page)
    }
}
