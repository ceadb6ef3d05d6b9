//! A store: named objects in a folder or a bucket.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use object_store::{Error, GetResult, ObjectStore, ObjectStoreExt, PutMode, RetryConfig};
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;

use crate::container::{pack, unpack};
use crate::http::Connector;
use crate::limits::SENDER_COUNT;
use crate::{BackupError, Key, Location};

const MARKER: &str = "tidemill-backups";
const FORMAT: u32 = 1;
/// A request that fails is sent again for so long.
const RETRY_TIME_MAX: Duration = Duration::from_secs(60);
const RETRY_COUNT_MAX: usize = 8;

/// What is known of a store before anything else is read.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Marker {
    format: u32,
    #[serde(default)]
    key: Option<String>,
}

/// An object in a list.
#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) name: String,
    pub(crate) bytes: u64,
    /// By the clock of the store, epoch ms.
    pub(crate) changed_ms: i64,
}

/// Named objects in a folder or a bucket. Its calls block.
pub struct Store {
    objects: Arc<dyn ObjectStore>,
    prefix: ObjectPath,
    /// Where the objects are, unless that is a bucket.
    folder: Option<PathBuf>,
    runtime: Runtime,
    key: Option<Key>,
    name: String,
}

/// What is read of the environment, as other S3 tools do.
fn bucket(name: &str) -> Result<Arc<dyn ObjectStore>, String> {
    let given = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
    // Without any of these the client would ask the machine's metadata service.
    let has_credentials = given("AWS_ACCESS_KEY_ID")
        || (given("AWS_WEB_IDENTITY_TOKEN_FILE") && given("AWS_ROLE_ARN"))
        || given("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
        || (given("AWS_CONTAINER_CREDENTIALS_FULL_URI") && given("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"));
    if !has_credentials {
        return Err("there are no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, \
                    or AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN"
            .to_owned());
    }
    let endpoints = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
    let endpoint =
        endpoints.iter().filter_map(|name| std::env::var(name).ok()).find(|value| !value.is_empty());
    let retry =
        RetryConfig { max_retries: RETRY_COUNT_MAX, retry_timeout: RETRY_TIME_MAX, ..RetryConfig::default() };
    let builder = AmazonS3Builder::from_env()
        .with_bucket_name(name)
        .with_http_connector(Connector)
        .with_retry(retry)
        .with_allow_http(endpoint.is_some_and(|endpoint| endpoint.starts_with("http://")));
    builder.build().map(|store| Arc::new(store) as Arc<dyn ObjectStore>).map_err(|error| error.to_string())
}

impl Store {
    /// Opens a store for reading. An empty one is made by the first [`Store::prepare`].
    ///
    /// # Errors
    /// It cannot be reached, or has another key.
    pub fn open(location: &Location, key: Option<&Key>) -> Result<Self, BackupError> {
        let name = location.to_string();
        let failed = |message: String| BackupError::Store { store: name.clone(), message };
        let (objects, prefix) = match location {
            Location::Folder(folder) => {
                let store = LocalFileSystem::new().with_fsync(true);
                let prefix =
                    ObjectPath::from_absolute_path(folder).map_err(|error| failed(error.to_string()))?;
                (Arc::new(store) as Arc<dyn ObjectStore>, prefix)
            }
            Location::S3 { bucket: name, prefix } => {
                (bucket(name).map_err(failed)?, ObjectPath::from(prefix.as_str()))
            }
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .max_blocking_threads(2 * SENDER_COUNT)
            .thread_name("backup-store")
            .enable_time()
            .build()
            .map_err(|error| failed(error.to_string()))?;
        let folder = if let Location::Folder(folder) = location { Some(folder.clone()) } else { None };
        let store = Self { objects, prefix, folder, runtime, key: key.cloned(), name };
        if let Some(marker) = store.marker()? {
            store.check(&marker)?;
        }
        Ok(store)
    }

    fn marker(&self) -> Result<Option<Marker>, BackupError> {
        let Some(bytes) = self.read(MARKER)? else { return Ok(None) };
        let text = unpack(MARKER, &bytes, None)?;
        serde_json::from_slice(&text)
            .map(Some)
            .map_err(|error| BackupError::damaged(MARKER, error.to_string()))
    }

    fn check(&self, marker: &Marker) -> Result<(), BackupError> {
        let own = self.key.as_ref().map(Key::fingerprint);
        let why = match (&marker.key, &own) {
            _ if marker.format > FORMAT => "it was made by a later version of tidemill",
            (None, Some(_)) => {
                "it is not encrypted: leave the key out, or choose another prefix for an encrypted store"
            }
            (Some(_), None) => "it is encrypted: give its key with --backup-key-file",
            (Some(theirs), Some(own)) if theirs != own => "it is encrypted with another key",
            _ => return Ok(()),
        };
        Err(BackupError::Setting(format!("the backup store {self}: {why}")))
    }

    /// Makes sure that backups can be written: an empty store gets its format and key.
    ///
    /// # Errors
    /// It cannot be written, or has another key.
    pub fn prepare(&self) -> Result<(), BackupError> {
        if let Some(marker) = self.marker()? {
            return self.check(&marker);
        }
        let marker = Marker { format: FORMAT, key: self.key.as_ref().map(Key::fingerprint) };
        let text = serde_json::to_vec(&marker).expect("plain data");
        match self.write(MARKER, pack(MARKER, &text, None)?, PutMode::Create)? {
            true => Ok(()),
            // Another one was quicker.
            false => self.prepare(),
        }
    }

    pub(crate) fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    fn path(&self, name: &str) -> ObjectPath {
        self.prefix.parts().chain(ObjectPath::from(name).parts()).collect()
    }

    fn failed(&self, error: &Error) -> BackupError {
        BackupError::Store { store: self.name.clone(), message: error.to_string() }
    }

    fn read(&self, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
        let path = self.path(name);
        let read = self.runtime.block_on(async {
            let found: GetResult = self.objects.get(&path).await?;
            found.bytes().await
        });
        match read {
            Ok(bytes) => Ok(Some(bytes.to_vec())),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// `false` when it has to be new and is not.
    fn write(&self, name: &str, bytes: Vec<u8>, mode: PutMode) -> Result<bool, BackupError> {
        let path = self.path(name);
        match self.runtime.block_on(self.objects.put_opts(&path, bytes.into(), mode.into())) {
            Ok(_) => Ok(true),
            Err(Error::AlreadyExists { .. }) => Ok(false),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// Reads an object and checks it; `None` when there is none.
    pub(crate) fn get(&self, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
        self.read(name)?.map(|bytes| unpack(name, &bytes, self.key.as_ref())).transpose()
    }

    /// Writes an object, durably and at once.
    pub(crate) fn put(&self, name: &str, plain: &[u8]) -> Result<u64, BackupError> {
        let packed = pack(name, plain, self.key.as_ref())?;
        let length = packed.len() as u64;
        self.write(name, packed, PutMode::Overwrite).map(|_| length)
    }

    /// The same for an object that must not be there; `false` when it is.
    pub(crate) fn put_new(&self, name: &str, plain: &[u8]) -> Result<bool, BackupError> {
        self.write(name, pack(name, plain, self.key.as_ref())?, PutMode::Create)
    }

    pub(crate) fn find(&self, name: &str) -> Result<Option<Listed>, BackupError> {
        match self.runtime.block_on(self.objects.head(&self.path(name))) {
            Ok(meta) => {
                let changed_ms = meta.last_modified.timestamp_millis();
                Ok(Some(Listed { name: name.to_owned(), bytes: meta.size, changed_ms }))
            }
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(self.failed(&error)),
        }
    }

    /// All objects below a folder.
    pub(crate) fn list(&self, folder: &str) -> Result<Vec<Listed>, BackupError> {
        let path = self.path(folder);
        let found = self.runtime.block_on(self.objects.list(Some(&path)).try_collect::<Vec<_>>());
        let found = found.map_err(|error| self.failed(&error))?;
        let start = self.prefix.parts().count();
        let listed = found.into_iter().map(|meta| Listed {
            name: meta
                .location
                .parts()
                .skip(start)
                .map(|part| part.as_ref().to_owned())
                .collect::<Vec<_>>()
                .join("/"),
            bytes: meta.size,
            changed_ms: meta.last_modified.timestamp_millis(),
        });
        Ok(listed.collect())
    }

    /// Removes an object, if it is there.
    pub(crate) fn remove(&self, name: &str) -> Result<(), BackupError> {
        match self.runtime.block_on(self.objects.delete(&self.path(name))) {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(self.failed(&error)),
        }
    }
}

impl Store {
    /// Removes many objects.
    pub(crate) fn remove_all(&self, names: Vec<String>) -> Result<(), BackupError> {
        let paths: Vec<_> = names.iter().map(|name| Ok(self.path(name))).collect();
        let mut removed = self.objects.delete_stream(futures_util::stream::iter(paths).boxed());
        self.runtime.block_on(async {
            while let Some(result) = removed.next().await {
                match result {
                    Ok(_) | Err(Error::NotFound { .. }) => {}
                    Err(error) => return Err(self.failed(&error)),
                }
            }
            Ok(())
        })
    }
}

impl Store {
    /// Removes what killed writers have left below `name`, which no list shows. Nobody may be writing there. Returns its bytes.
    pub(crate) fn remove_half_written(&self, name: &str) -> Result<u64, BackupError> {
        let Some(folder) = &self.folder else { return Ok(0) };
        remove_half_written(&folder.join(name))
            .map_err(|error| BackupError::Store { store: self.name.clone(), message: error.to_string() })
    }
}

/// In a folder, an object is called `NAME#1` until it is whole. Links are not followed.
fn remove_half_written(folder: &Path) -> std::io::Result<u64> {
    let mut bytes = 0;
    for entry in unless_gone(std::fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.rsplit_once('#')?.1.parse::<u32>().ok());
        if entry.file_type()?.is_dir() {
            bytes += remove_half_written(&entry.path())?;
        } else if number.is_some() {
            bytes += unless_gone(entry.metadata())?.map_or(0, |metadata| metadata.len());
            unless_gone(std::fs::remove_file(entry.path()))?;
        }
    }
    Ok(bytes)
}

fn unless_gone<T>(result: std::io::Result<T>) -> std::io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

impl std::fmt::Display for Store {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.name)
    }
}
