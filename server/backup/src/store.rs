//! A store: named objects in a folder or a bucket.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt};
use object_store::aws::AmazonS3Builder;
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use object_store::{BackoffConfig, Error, GetResult, ObjectStore, ObjectStoreExt, PutMode, RetryConfig};
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;

use crate::container::{pack, unpack};
use crate::directory;
use crate::http::Connector;
use crate::limits::SENDER_COUNT;
use crate::{BackupError, Key, Location};

const MARKER: &str = "tidemill-backups";
const FORMAT: u32 = 1;
/// A failed S3 request is retried for this long.
const RETRY_TIME_MAX: Duration = Duration::from_secs(60);
/// Range of the randomized exponential backoff between two attempts.
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(5);
/// High enough that the time limit always ends the retries first.
const RETRY_COUNT_MAX: usize = (RETRY_TIME_MAX.as_millis() / RETRY_PAUSE_MIN.as_millis()) as usize + 1;
/// Attempts to create an object while other requests for the same name interfere.
const CREATE_ATTEMPTS_MAX: u32 = 10;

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
        return Err("no credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or \
            AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN"
            .to_owned());
    }
    let endpoints = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
    let endpoint =
        endpoints.iter().filter_map(|name| std::env::var(name).ok()).find(|value| !value.is_empty());
    let backoff = BackoffConfig { init_backoff: RETRY_PAUSE_MIN, max_backoff: RETRY_PAUSE_MAX, base: 2.0 };
    let retry = RetryConfig { backoff, max_retries: RETRY_COUNT_MAX, retry_timeout: RETRY_TIME_MAX };
    let builder = AmazonS3Builder::from_env()
        .with_bucket_name(name)
        .with_http_connector(Connector)
        .with_retry(retry)
        .with_allow_http(endpoint.is_some_and(|endpoint| endpoint.starts_with("http://")));
    builder.build().map(|store| Arc::new(store) as Arc<dyn ObjectStore>).map_err(|error| error.to_string())
}

/// The key prefix that the path of an `s3://` URL names; `None` if it does not decode to a valid key.
fn decoded_prefix(url_path: &str) -> Option<ObjectPath> {
    let segments: Vec<&str> = url_path.split('/').filter(|segment| !segment.is_empty()).collect();
    ObjectPath::from_url_path(segments.join("/")).ok()
}

/// Whether a failed write was caused by an I/O error of one of these kinds.
fn is_caused_by(error: &Error, kinds: &[ErrorKind]) -> bool {
    let mut causes = std::iter::successors(std::error::Error::source(error), |cause| cause.source());
    causes.any(|cause| cause.downcast_ref::<std::io::Error>().is_some_and(|io| kinds.contains(&io.kind())))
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
            // Release 0.2 percent-encoded the URL's path again instead of decoding it. A store that exists under that
            // prefix stays in use; any other store gets the decoded prefix below.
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
        let mut store = Self { objects, prefix, folder, runtime, key: key.cloned(), name };
        if let Location::S3 { prefix, .. } = location
            && let Some(decoded) = decoded_prefix(prefix)
            && decoded != store.prefix
            && !store.has_marker()?
        {
            store.prefix = decoded;
        }
        if let Some(marker) = store.marker()? {
            store.check(&marker)?;
        }
        Ok(store)
    }

    /// Whether a store exists under the current prefix. An access policy may deny requests for other prefixes than its own.
    fn has_marker(&self) -> Result<bool, BackupError> {
        match self.runtime.block_on(self.objects.head(&self.path(MARKER))) {
            Ok(_) => Ok(true),
            Err(Error::NotFound { .. } | Error::PermissionDenied { .. }) => Ok(false),
            Err(error) => Err(self.failed(&error)),
        }
    }

    fn marker(&self) -> Result<Option<Marker>, BackupError> {
        // An empty file was left by an interrupted `directory::create_new`.
        let Some(bytes) = self.read(MARKER)?.filter(|bytes| !bytes.is_empty()) else { return Ok(None) };
        let text = unpack(MARKER, &bytes, None)?;
        serde_json::from_slice(&text)
            .map(Some)
            .map_err(|error| BackupError::damaged(MARKER, error.to_string()))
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
        let packed = pack(MARKER, &text, None)?;
        if self.create(MARKER, &packed)? {
            return Ok(());
        }
        match self.marker()? {
            // Another process was faster.
            Some(marker) => self.check(&marker),
            None => self.overwrite(MARKER, packed),
        }
    }

    pub(crate) fn key(&self) -> Option<&Key> {
        self.key.as_ref()
    }

    fn path(&self, name: &str) -> ObjectPath {
        self.prefix.parts().chain(ObjectPath::from(name).parts()).collect()
    }

    fn failed(&self, error: &Error) -> BackupError {
        let mut message = error.to_string();
        if is_caused_by(error, &[ErrorKind::ReadOnlyFilesystem]) {
            message += "; if the broker runs under systemd, add the directory to ReadWritePaths= with \
                        `systemctl edit tidemill`";
        }
        BackupError::Store { store: self.name.clone(), message }
    }

    fn failed_locally(&self, name: &str, error: &std::io::Error) -> BackupError {
        BackupError::Store { store: self.name.clone(), message: format!("{name}: {error}") }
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

    fn overwrite(&self, name: &str, bytes: Vec<u8>) -> Result<(), BackupError> {
        let written = self.runtime.block_on(self.objects.put(&self.path(name), bytes.into()));
        written.map(drop).map_err(|error| self.failed(&error))
    }

    /// Writes an object unless it exists; `false` if it does.
    fn create(&self, name: &str, bytes: &[u8]) -> Result<bool, BackupError> {
        // What link(2) returns on filesystems without hard links: EOPNOTSUPP, ENOSYS, EPERM or EMLINK.
        const NO_HARD_LINKS: [ErrorKind; 3] =
            [ErrorKind::Unsupported, ErrorKind::PermissionDenied, ErrorKind::TooManyLinks];
        let path = self.path(name);
        for attempt in 1..=CREATE_ATTEMPTS_MAX {
            let put = self.objects.put_opts(&path, bytes.to_vec().into(), PutMode::Create.into());
            match (self.runtime.block_on(put), &self.folder) {
                (Ok(_), _) => return Ok(true),
                (Err(Error::AlreadyExists { .. }), Some(_)) => return Ok(false),
                (Err(Error::AlreadyExists { .. }), None) => match self.read(name)? {
                    // If a response is lost, the retried request finds the object that the first one wrote.
                    Some(found) => return Ok(found == bytes),
                    // S3 reports a concurrent request with 409, which the client library does not tell from 412.
                    None => std::thread::sleep(RETRY_PAUSE_MIN * attempt),
                },
                (Err(error), Some(root)) if is_caused_by(&error, &NO_HARD_LINKS) => {
                    let created = directory::create_new(&root.join(name), bytes);
                    return created.map_err(|error| self.failed_locally(name, &error));
                }
                (Err(error), _) => return Err(self.failed(&error)),
            }
        }
        Err(BackupError::Locked(format!("{name} in {self} is being written by other processes; try again")))
    }

    /// Reads an object and checks it; `None` when there is none.
    pub(crate) fn get(&self, name: &str) -> Result<Option<Vec<u8>>, BackupError> {
        self.read(name)?.map(|bytes| unpack(name, &bytes, self.key.as_ref())).transpose()
    }

    /// Writes an object, durably and at once.
    pub(crate) fn put(&self, name: &str, plain: &[u8]) -> Result<u64, BackupError> {
        let packed = pack(name, plain, self.key.as_ref())?;
        let length = packed.len() as u64;
        self.overwrite(name, packed).map(|()| length)
    }

    /// Writes an object unless it exists; `false` if it does. The content must be unique to the caller, because that is
    /// how a retried request recognizes its own object.
    pub(crate) fn put_new(&self, name: &str, plain: &[u8]) -> Result<bool, BackupError> {
        self.create(name, &pack(name, plain, self.key.as_ref())?)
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
        directory::remove_half_written(&folder.join(name)).map_err(|error| self.failed_locally(name, &error))
    }
}

impl std::fmt::Display for Store {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str(&self.name)
    }
}
