//! The backup store: checksummed and optionally encrypted objects in a directory or a bucket.

mod versions;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemill_core::ContextError;
use tidemill_objects::{Listed, ObjectError, Objects, Options};

use crate::completed::{Cache, shared_cache};
use crate::container::{pack, unpack};
use crate::limits::READER_COUNT;
use crate::manifest::parse;
use crate::{BackupError, Key, Location};

const MARKER: &str = "tidemill-backups";
const FORMAT: u32 = 1;
const OPTIONS: Options =
    Options { thread_name: "backup-store", thread_count: READER_COUNT, retry_time: Duration::from_secs(60) };

/// The unencrypted object that identifies a store's format and key.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Marker {
    format: u32,
    #[serde(default)]
    key: Option<String>,
}

/// Named objects in a directory or a bucket. Its calls block.
pub struct Store {
    objects: Objects,
    key: Option<Key>,
    name: String,
    cache: Option<Arc<Cache>>,
    /// See [`versions`].
    is_write_once: AtomicBool,
}

impl Store {
    /// Opens a store for reading. [`Store::prepare`] initializes an empty one.
    ///
    /// # Errors
    /// The store is unreachable, or uses a different key.
    pub fn open(location: &Location, key: Option<&Key>) -> Result<Self, BackupError> {
        let name = location.to_string();
        let objects =
            Objects::open(location, OPTIONS).and_then(|objects| objects.or_legacy_prefix(location, MARKER));
        let objects = objects
            .map_err(|error| BackupError::Store { store: name.clone(), message: ContextError::of(error) })?;
        let store =
            Self { objects, key: key.cloned(), name, cache: None, is_write_once: AtomicBool::new(false) };
        if let Some(marker) = store.marker()? {
            store.check(&marker)?;
            store.read_write_mode()?;
        }
        Ok(store)
    }

    /// Makes the store remember the descriptions of its backups for the lifetime of the process.
    #[must_use]
    pub fn with_cache(self) -> Self {
        Self { cache: Some(shared_cache(&self.name)), ..self }
    }

    pub(crate) fn cache(&self) -> Option<&Cache> {
        self.cache.as_deref()
    }

    /// Logs a warning if the store ignores conditional writes. After an error, the first write checks it again.
    pub fn probe(&self) {
        let _ = self.objects.has_conditional_writes();
    }

    fn marker(&self) -> Result<Option<Marker>, BackupError> {
        // An empty file was left by an interrupted write on a filesystem without hard links.
        let Some(bytes) = self.read(MARKER)?.filter(|bytes| !bytes.is_empty()) else { return Ok(None) };
        parse(MARKER, &unpack(MARKER, &bytes, None)?).map(Some)
    }

    fn check(&self, marker: &Marker) -> Result<(), BackupError> {
        let own = self.key.as_ref().map(Key::fingerprint);
        let why = match (&marker.key, &own) {
            _ if marker.format > FORMAT => "it was created by a later version of Tidemill",
            (None, Some(_)) => {
                "it is not encrypted; omit the key, or choose another prefix for an encrypted store"
            }
            (Some(_), None) => "it is encrypted; pass its key with --backup-key-file",
            (Some(theirs), Some(own)) if theirs != own => "it is encrypted with a different key",
            _ => return Ok(()),
        };
        Err(BackupError::Setting(format!("cannot use the backup store {self}: {why}")))
    }

    /// Initializes an empty store with its format and key, or checks those of an existing one.
    ///
    /// # Errors
    /// The store cannot be written, or uses a different key.
    pub fn prepare(&self) -> Result<(), BackupError> {
        if let Some(marker) = self.marker()? {
            return self.check(&marker);
        }
        let marker = Marker { format: FORMAT, key: self.key.as_ref().map(Key::fingerprint) };
        let text = serde_json::to_vec(&marker).expect("plain data");
        let packed = pack(MARKER, &text, None)?;
        if self.create(MARKER, packed.clone())? {
            return Ok(());
        }
        match self.marker()? {
            // Another process was faster.
            Some(marker) => self.check(&marker),
            None => self.overwrite(MARKER, packed),
        }
    }

    /// Whether it is uninitialized, or has the data of backups without any backup. Deleting all backups leaves neither state.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn is_blank(&self) -> Result<bool, BackupError> {
        let is_vacant = || {
            Ok::<_, BackupError>(self.list("backups")?.is_empty() && crate::lock::current(self)?.is_none())
        };
        // The second check excludes a backup that has begun in between.
        Ok(match self.marker()? {
            None => self.list("backups")?.is_empty(),
            Some(_) => is_vacant()? && !self.list("chunks")?.is_empty() && is_vacant()?,
        })
    }

    /// Fails unless a broker has written to this store with the same key.
    pub(crate) fn require_prepared(&self) -> Result<(), BackupError> {
        self.read_write_mode()?;
        let message =
            "it is empty or does not exist; check the URL, and create a backup on the primary".into();
        self.check(&self.marker()?.ok_or_else(|| BackupError::Store { store: self.name.clone(), message })?)
    }

    /// Verifies and decodes the stored form of an object.
    pub(crate) fn unpack(&self, name: &str, bytes: &[u8]) -> Result<Vec<u8>, BackupError> {
        unpack(name, bytes, self.key.as_ref())
    }

    pub(crate) fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    fn failed(&self, error: ObjectError) -> BackupError {
        match error {
            ObjectError::Contended(name) => BackupError::Locked(format!(
                "{name} in {self} is being written by other processes; try again"
            )),
            ObjectError::Failed(message) => BackupError::Store { store: self.name.clone(), message },
        }
    }

    /// Reads an object in its stored form. One that fails twice while the store works counts as corrupt: a disk may have a bad
    /// block, or a lifecycle rule may have archived it.
    pub(crate) fn read(&self, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
        let current = self.current_name(name)?;
        let bytes = self.objects.read(&current).or_else(|error| {
            let is_store_working =
                || name != MARKER && self.objects.read(MARKER).is_ok_and(|it| it.is_some());
            if !is_store_working() {
                return Err(self.failed(error));
            }
            self.objects.read(&current).map_err(|error| match is_store_working() {
                true => BackupError::unreadable(name, &error),
                false => self.failed(error),
            })
        });
        Ok(bytes?.map(Vec::from))
    }

    fn create(&self, name: &str, bytes: Vec<u8>) -> Result<bool, BackupError> {
        self.objects.create(name, &bytes).map_err(|error| self.failed(error))
    }

    /// Reads and verifies an object; `None` if it does not exist.
    pub(crate) fn get(&self, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
        self.read(name)?.map(|bytes| self.unpack(name, &bytes)).transpose()
    }

    /// Like [`Store::get`], but a missing object means that the backup is corrupt.
    pub(crate) fn require(&self, name: &str) -> Result<Vec<u8>, BackupError> {
        self.get(name)?.ok_or_else(|| BackupError::corrupt(name, "it is missing"))
    }

    /// Writes an object atomically and durably, and returns its stored size.
    pub(crate) fn put(&self, name: &str, plain: &[u8]) -> Result<u64, BackupError> {
        let packed = pack(name, plain, self.key.as_ref())?;
        let length = packed.len() as u64;
        self.overwrite(name, packed).map(|()| length)
    }

    /// Writes an object unless it exists; `false` if it does. The content must be unique to the caller, because that is
    /// how a retried request recognizes its own object.
    pub(crate) fn put_new(&self, name: &str, plain: &[u8]) -> Result<bool, BackupError> {
        self.create(name, pack(name, plain, self.key.as_ref())?)
    }

    pub(crate) fn find(&self, name: &str) -> Result<Option<Listed>, BackupError> {
        self.objects.find(&self.current_name(name)?).map_err(|error| self.failed(error))
    }

    /// All objects below a directory.
    pub(crate) fn list(&self, directory: &str) -> Result<Vec<Listed>, BackupError> {
        self.objects.list(directory).map_err(|error| self.failed(error))
    }

    /// The objects below a directory whose names within it sort after `start`.
    pub(crate) fn list_after(&self, directory: &str, start: &str) -> Result<Vec<Listed>, BackupError> {
        self.objects.list_after(directory, Some(start)).map_err(|error| self.failed(error))
    }

    pub(crate) fn remove(&self, name: &str) -> Result<(), BackupError> {
        if self.has_versions(name) {
            return Err(
                self.not_removed(ObjectError::Failed("the store has refused to replace objects".into()))
            );
        }
        self.objects.remove(name).map_err(|error| self.not_removed(error))
    }

    pub(crate) fn remove_all(&self, names: Vec<String>) -> Result<(), BackupError> {
        self.objects.remove_all(names).map_err(|error| self.not_removed(error))
    }

    fn not_removed(&self, error: ObjectError) -> BackupError {
        let context = "cannot delete objects (check the permission to delete, such as s3:DeleteObject)";
        let message = ContextError::new(context, error);
        BackupError::Store { store: self.name.clone(), message }
    }

    /// Removes partial uploads below `name`, which listings omit, and returns their size. No writer may be active.
    pub(crate) fn remove_half_written(&self, name: &str) -> Result<u64, BackupError> {
        self.objects.remove_half_written(name, i64::MAX).map_err(|error| self.failed(error))
    }
}

impl std::fmt::Display for Store {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.name)
    }
}
