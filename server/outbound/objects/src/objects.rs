//! The operations on objects.

use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use aws_lc_rs::rand::{SystemRandom, generate};
use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path as ObjectPath;
use object_store::signer::SignedUrlOptions;
use object_store::{Error, ObjectMeta, ObjectStore, ObjectStoreExt, PutMode};
use tidemill_core::{ContextError, ErrorContext};
use tokio::runtime::Runtime;

use crate::bucket::{self, RETRY_PAUSE_MIN};
use crate::{Location, Service, directory};

/// Attempts to create an object while other requests for the same name interfere.
const CREATE_ATTEMPTS_MAX: u32 = 10;

/// The reason why an operation failed.
#[derive(Debug, thiserror::Error)]
pub enum ObjectError {
    /// The store cannot be reached, or reported an error.
    #[error(transparent)]
    Failed(#[from] ContextError),
    /// Other requests kept interfering with the creation of this object.
    #[error("{0} is being written by other processes; try again")]
    Contended(String),
}

/// An object in a listing.
#[derive(Clone, Debug)]
pub struct Listed {
    /// Its name, relative to the store.
    pub name: String,
    /// Its size.
    pub bytes: u64,
    /// When it was written, in epoch milliseconds by the clock of the store.
    pub changed_ms: i64,
}

/// The resources of a store's client.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The name of its threads.
    pub thread_name: &'static str,
    /// The limit for concurrent operations on a directory.
    pub thread_count: usize,
    /// How long a failed request to a bucket is retried.
    pub retry_time: Duration,
}

enum Kind {
    Directory(PathBuf),
    Bucket(Option<bucket::Links>),
}

/// Named objects in a directory or a bucket. Every method fails if the store does.
pub struct Objects {
    store: Arc<dyn ObjectStore>,
    prefix: ObjectPath,
    kind: Kind,
    /// The result of [`Self::has_conditional_writes`].
    is_conditional: OnceLock<bool>,
    /// `None` only while it is dropped.
    runtime: Option<Runtime>,
}

/// Whether a failed write was caused by an I/O error of one of these kinds.
fn is_caused_by(error: &Error, kinds: &[ErrorKind]) -> bool {
    let mut causes = std::iter::successors(std::error::Error::source(error), |cause| cause.source());
    causes.any(|cause| cause.downcast_ref::<std::io::Error>().is_some_and(|io| kinds.contains(&io.kind())))
}

impl From<Error> for ObjectError {
    fn from(error: Error) -> Self {
        let mut advice = "";
        if is_caused_by(&error, &[ErrorKind::ReadOnlyFilesystem]) {
            advice = "; if the broker runs under systemd, add the directory to ReadWritePaths= with `systemctl edit tidemill`";
        }
        Self::Failed(ContextError::worded(error, |error| format!("{error}{advice}")))
    }
}

fn unless_missing<T>(result: Result<T, Error>) -> Result<Option<T>, ObjectError> {
    match result {
        Err(Error::NotFound { .. }) => Ok(None),
        result => Ok(Some(result?)),
    }
}

impl Objects {
    /// Prepares access to a store, without contacting it.
    pub fn open(location: &Location, options: Options) -> Result<Self, ObjectError> {
        let (store, prefix, kind) = match location {
            Location::Folder(path) => {
                let prefix = ObjectPath::from_absolute_path(path).map_err(ContextError::of)?;
                let store = Arc::new(LocalFileSystem::new().with_fsync(true));
                (store as Arc<dyn ObjectStore>, prefix, Kind::Directory(path.clone()))
            }
            Location::Bucket { service, bucket: name, prefix } => {
                let (client, signer) = bucket::connect(*service, name, options.retry_time)?;
                let prefix =
                    bucket::decoded_prefix(prefix).unwrap_or_else(|| ObjectPath::from(prefix.as_str()));
                (client, prefix, Kind::Bucket(signer))
            }
        };
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .max_blocking_threads(options.thread_count)
            .thread_name(options.thread_name)
            .enable_all()
            .build()
            .map_err(ContextError::of)?;
        Ok(Self { store, prefix, kind, is_conditional: OnceLock::new(), runtime: Some(runtime) })
    }

    /// Release 0.2 percent-encoded the path of an `s3://` URL again instead of decoding it. Switches to that prefix if the
    /// object `marker` exists there.
    pub fn or_legacy_prefix(mut self, location: &Location, marker: &str) -> Result<Self, ObjectError> {
        let Location::Bucket { service: Service::S3, prefix, .. } = location else { return Ok(self) };
        let decoded = std::mem::replace(&mut self.prefix, ObjectPath::from(prefix.as_str()));
        if decoded != self.prefix {
            let found = self.wait(self.store.head(&self.path(marker)));
            match found {
                Ok(_) => {}
                // An access policy may deny requests for other prefixes than its own.
                Err(Error::NotFound { .. } | Error::PermissionDenied { .. }) => self.prefix = decoded,
                Err(error) => return Err(error.into()),
            }
        }
        Ok(self)
    }

    fn wait<T>(&self, operation: impl Future<Output = T>) -> T {
        self.runtime.as_ref().expect("only `drop` takes it").block_on(operation)
    }

    fn path(&self, name: &str) -> ObjectPath {
        self.prefix.parts().chain(ObjectPath::from(name).parts()).collect()
    }

    /// Reads an object; `None` if it does not exist.
    pub fn read(&self, name: &str) -> Result<Option<Bytes>, ObjectError> {
        let path = self.path(name);
        unless_missing(self.wait(async { self.store.get(&path).await?.bytes().await }))
    }

    /// Creates or replaces an object.
    pub fn overwrite(&self, name: &str, bytes: Bytes) -> Result<(), ObjectError> {
        self.wait(self.store.put(&self.path(name), bytes.into()))?;
        Ok(())
    }

    /// Like [`Self::overwrite`], but returns `false` if the object exists in a bucket that refuses to replace it. Google Cloud
    /// Storage does so without the permission to delete, and it and Azure do under a retention policy.
    pub fn overwrite_if_allowed(&self, name: &str, bytes: Bytes) -> Result<bool, ObjectError> {
        match self.wait(self.store.put(&self.path(name), bytes.into())) {
            Err(Error::PermissionDenied { .. } | Error::AlreadyExists { .. })
                if self.find(name)?.is_some() =>
            {
                Ok(false)
            }
            result => Ok(result.map(|_| true)?),
        }
    }

    /// The name within a directory of a bucket that sorts first. It takes one request.
    pub fn first_in(&self, directory: &str) -> Result<Option<String>, ObjectError> {
        let first = self.wait(self.store.list(Some(&self.path(directory))).try_next())?;
        Ok(first.and_then(|meta| meta.location.filename().map(str::to_owned)))
    }

    /// Whether the store refuses to create an object that exists. Some that imitate S3 ignore the condition. The first call
    /// probes the store with a test object.
    pub fn has_conditional_writes(&self) -> Result<bool, ObjectError> {
        if let Some(known) =
            self.is_conditional.get().or(matches!(self.kind, Kind::Directory(_)).then_some(&true))
        {
            return Ok(*known);
        }
        let random = generate(&SystemRandom::new())
            .map_err(|_| ObjectError::Failed("there are no random numbers".into()))?;
        let name = format!("probe-{:016x}", u64::from_le_bytes(random.expose()));
        let is_replaced =
            self.create_if_absent(&name, b"first").and_then(|_| self.create_if_absent(&name, b"second"));
        // The store may forbid deletions, and a leftover does no harm.
        let is_conditional = !is_replaced.inspect(|_| drop(self.remove(&name)))?;
        if self.is_conditional.set(is_conditional).is_ok() && !is_conditional {
            tracing::warn!(
                "the object store ignores conditional writes (If-None-Match), so concurrent writers can overwrite each \
                 other's objects; for Google Cloud Storage, use gs:// instead of s3://"
            );
        }
        Ok(is_conditional)
    }

    /// Writes an object unless it exists; `false` if it does. The content must be unique to the caller, because that is how
    /// a retried request recognizes its own object. Without conditional writes, concurrent calls can all succeed.
    pub fn create(&self, name: &str, bytes: &[u8]) -> Result<bool, ObjectError> {
        if !self.has_conditional_writes()? && self.find(name)?.is_some() {
            return Ok(false);
        }
        self.create_if_absent(name, bytes)
    }

    fn create_if_absent(&self, name: &str, bytes: &[u8]) -> Result<bool, ObjectError> {
        // Errors of link(2) on filesystems without hard links: EOPNOTSUPP, ENOSYS, EPERM or EMLINK.
        const NO_HARD_LINKS: [ErrorKind; 3] =
            [ErrorKind::Unsupported, ErrorKind::PermissionDenied, ErrorKind::TooManyLinks];
        let path = self.path(name);
        for attempt in 1..=CREATE_ATTEMPTS_MAX {
            let put = self.store.put_opts(&path, bytes.to_vec().into(), PutMode::Create.into());
            match (self.wait(put), &self.kind) {
                (Ok(_), _) => return Ok(true),
                (Err(Error::AlreadyExists { .. }), Kind::Directory(_)) => return Ok(false),
                (Err(Error::AlreadyExists { .. } | Error::Precondition { .. }), Kind::Bucket(_)) => {
                    match self.read(name)? {
                        // If a response is lost, the retried request finds the object that the first one wrote.
                        Some(found) => return Ok(found[..] == *bytes),
                        // S3 reports a concurrent request with 409, which the client library does not tell from 412.
                        None => std::thread::sleep(RETRY_PAUSE_MIN * attempt),
                    }
                }
                (Err(error), Kind::Directory(root)) if is_caused_by(&error, &NO_HARD_LINKS) => {
                    return Ok(directory::create_new(&root.join(name), bytes).context(name)?);
                }
                (Err(error), _) => return Err(error.into()),
            }
        }
        Err(ObjectError::Contended(name.to_owned()))
    }

    /// The size and age of an object; `None` if it does not exist.
    pub fn find(&self, name: &str) -> Result<Option<Listed>, ObjectError> {
        let found = unless_missing(self.wait(self.store.head(&self.path(name))))?;
        Ok(found.map(|meta| Listed {
            name: name.to_owned(),
            bytes: meta.size,
            changed_ms: meta.last_modified.timestamp_millis(),
        }))
    }

    /// All objects below a directory, in no particular order.
    pub fn list(&self, directory: &str) -> Result<Vec<Listed>, ObjectError> {
        self.list_after(directory, None)
    }

    /// Like [`Self::list`], for the objects whose names within the directory sort after `offset`.
    pub fn list_after(&self, directory: &str, offset: Option<&str>) -> Result<Vec<Listed>, ObjectError> {
        let start = self.prefix.parts().count();
        let listed = |meta: ObjectMeta| {
            let parts: Vec<String> =
                meta.location.parts().skip(start).map(|part| part.as_ref().to_owned()).collect();
            Listed {
                name: parts.join("/"),
                bytes: meta.size,
                changed_ms: meta.last_modified.timestamp_millis(),
            }
        };
        let path = self.path(directory);
        let objects = match offset {
            Some(offset) => {
                self.store.list_with_offset(Some(&path), &self.path(&format!("{directory}/{offset}")))
            }
            None => self.store.list(Some(&path)),
        };
        Ok(self.wait(objects.map_ok(listed).try_collect::<Vec<_>>())?)
    }

    /// Removes an object if it exists.
    pub fn remove(&self, name: &str) -> Result<(), ObjectError> {
        unless_missing(self.wait(self.store.delete(&self.path(name)))).map(drop)
    }

    /// Like [`Self::remove`], and the object does not reappear after a power failure.
    pub fn remove_durably(&self, name: &str) -> Result<(), ObjectError> {
        self.remove(name)?;
        let Kind::Directory(root) = &self.kind else { return Ok(()) };
        Ok(directory::sync_parent(&root.join(name)).context(name)?)
    }

    /// Removes many objects.
    pub fn remove_all(&self, names: Vec<String>) -> Result<(), ObjectError> {
        let paths: Vec<_> = names.iter().map(|name| Ok(self.path(name))).collect();
        let mut removed = self.store.delete_stream(futures_util::stream::iter(paths).boxed());
        self.wait(async {
            while let Some(result) = removed.next().await {
                unless_missing(result)?;
            }
            Ok(())
        })
    }

    /// Removes the files below `name` that killed writers have left before `before_ms`, and returns their size. Listings do
    /// not show these files.
    pub fn remove_half_written(&self, name: &str, before_ms: i64) -> Result<u64, ObjectError> {
        let Kind::Directory(root) = &self.kind else { return Ok(0) };
        Ok(directory::remove_half_written(&root.join(name), before_ms).context(name)?)
    }

    /// A URL for downloading an object without credentials, with these query parameters, and its lifetime. That is shorter than
    /// requested if the credentials may expire before. Directories and Azure have none.
    pub fn signed_url(
        &self,
        name: &str,
        lifetime: Duration,
        query: &[(&str, &str)],
    ) -> Result<Option<(String, Duration)>, ObjectError> {
        let Kind::Bucket(Some((signer, lifetime_max))) = &self.kind else { return Ok(None) };
        let (path, options) = (self.path(name), SignedUrlOptions::new().with_query(query.iter().copied()));
        let lifetime = lifetime.min(*lifetime_max);
        let url = self.wait(signer.signed_url_opts(::http::Method::GET, &path, lifetime, &options))?;
        Ok(Some((url.into(), lifetime)))
    }
}

/// The last owner may be an async task, which must not wait for threads.
impl Drop for Objects {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
