//! The documents in a backup. They are stored with partition 1, in groups whose bytes this crate does not interpret.

use std::sync::atomic::Ordering;

use tidemill_core::ids::PartitionId;
use tidemill_journal::checksum;

use crate::chunk::{Progress, send_all};
use crate::content::chunk;
use crate::limits::CHUNK_BYTES_MIN;
use crate::manifest::StoredFile;
use crate::upload::has_all;
use crate::{BackupError, PartitionManifest, RestorePoint, Store};

impl PartitionManifest {
    /// Whether the documents belong in this manifest.
    pub fn holds_documents(&self) -> bool {
        self.cut.partition == PartitionId::CATALOG
    }

    /// Uploads a group of documents and adds it. `records` is not read if `earlier` has a group with the same name and
    /// fingerprint.
    ///
    /// # Errors
    /// The first error of `records`, or the store fails.
    pub fn add_documents(
        &mut self,
        (store, earlier): (&Store, Option<&Self>),
        (name, fingerprint): (&str, u64),
        records: impl Iterator<Item = Result<Vec<u8>, BackupError>>,
        progress: &Progress,
    ) -> Result<(), BackupError> {
        let fingerprint = Some(fingerprint);
        let mut known = earlier.into_iter().flat_map(|manifest| &manifest.documents);
        if let Some(known) = known.find(|group| group.fingerprint == fingerprint && group.name == name)
            && has_all(store, &known.chunks, progress)?
        {
            self.documents.push(known.clone());
            return Ok(());
        }
        let before = progress.sent_bytes.load(Ordering::Relaxed);
        let chunks = send_all(store, progress, |sender| {
            for record in records {
                progress.check()?;
                for part in record?.chunks(CHUNK_BYTES_MIN) {
                    progress.read_bytes.fetch_add(part.len() as u64, Ordering::Relaxed);
                    sender.push(&[part], checksum(part))?;
                }
            }
            Ok(())
        })?;
        self.sent_bytes += progress.sent_bytes.load(Ordering::Relaxed) - before;
        if !chunks.is_empty() {
            self.documents.push(StoredFile { name: name.to_owned(), fingerprint, chunks });
        }
        Ok(())
    }
}

impl RestorePoint {
    fn document_groups(&self, store: &Store) -> Result<Vec<StoredFile>, BackupError> {
        Ok(self.manifest(store, PartitionId::CATALOG)?.map(|manifest| manifest.documents).unwrap_or_default())
    }

    /// Whether the backup contains documents.
    ///
    /// # Errors
    /// The store is corrupt or fails.
    pub fn has_documents(&self, store: &Store) -> Result<bool, BackupError> {
        Ok(!self.document_groups(store)?.is_empty() || !self.archived_documents(store)?.is_empty())
    }

    /// Reads and checks the documents that have changed since the backup. `each` gets the key and the record of each, which is
    /// empty after a deletion.
    ///
    /// # Errors
    /// The first error of `each`, or the store is corrupt or fails.
    pub fn read_changed_documents(
        &self,
        store: &Store,
        each: &mut impl FnMut(&str, &[u8]) -> Result<(), BackupError>,
    ) -> Result<(), BackupError> {
        self.archived_documents(store)?
            .iter()
            .try_for_each(|(key, object)| each(key, &store.require(object)?))
    }

    /// Reads and checks the documents of the backup. `each` gets their records in order, in chunks that may split a record.
    ///
    /// # Errors
    /// The first error of `each`, or the store is corrupt or fails.
    pub fn read_documents(
        &self,
        store: &Store,
        each: &mut dyn FnMut(&[u8]) -> Result<(), BackupError>,
        progress: &Progress,
    ) -> Result<(), BackupError> {
        for listed in self.document_groups(store)?.iter().flat_map(|group| &group.chunks) {
            each(&chunk(store, listed, progress)?)?;
        }
        Ok(())
    }
}
