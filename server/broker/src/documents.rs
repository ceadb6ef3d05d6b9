//! Opens a broker's document store, and connects it to backups and restores.

use std::path::Path;
use std::sync::Arc;

use tidemill_backup::{BackupError, Location, Moment, PartitionManifest, Progress, Store};
use tidemill_cluster::ClusterView;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_documents::{DocumentError, DocumentStore, Documents, Import, Settings};
use tidemill_shard::disk_space::disk_bytes;

use crate::config::Config;
use crate::start::DataDirectory;

/// The default quota of a directory is its disk's size divided by this.
const DISK_DIVISOR: u64 = 10;
/// The default quota of a bucket.
const BUCKET_BYTES_DEFAULT: u64 = 100 << 30;
/// The directory of the default store, within the data directory.
const LOCAL_STORE: &str = "documents";
const DAY_MS: i64 = 86_400_000;

/// A broker's documents, or the reason why it has none.
pub(crate) type MaybeDocuments = Result<Arc<Documents>, String>;

/// The store of a standalone broker that has no `--document-store`. The data directory must exist.
pub(crate) fn default_location(data_dir: &Path) -> Result<Location, String> {
    let path = data_dir.canonicalize().map_err(|error| format!("{}: {error}", data_dir.display()))?;
    Ok(Location::Folder(path.join(LOCAL_STORE)))
}

fn has_local_documents(data_dir: &Path) -> bool {
    let entries = |path: &Path| std::fs::read_dir(path).into_iter().flatten().flatten();
    entries(&data_dir.join(LOCAL_STORE)).any(|entry| entries(&entry.path()).next().is_some())
}

/// Opens the store. Only a store that was configured explicitly can keep the broker from starting.
pub(crate) fn start(
    config: &Config,
    directory: &DataDirectory,
    view: &Arc<ClusterView>,
    (clock, registry): (&Clock, &Registry),
) -> Result<MaybeDocuments, Fatal> {
    let (identity, wanted) = (directory.identity(), &config.documents);
    let start = |location: Location| {
        let default_quota = match &location {
            Location::Folder(path) => {
                disk_bytes(path.ancestors().find(|it| it.exists()).unwrap_or(path)) / DISK_DIVISOR
            }
            Location::S3 { .. } => BUCKET_BYTES_DEFAULT,
        };
        let settings = Settings {
            location,
            is_in_data_directory: wanted.store.is_none(),
            document_bytes: wanted.document_bytes,
            quota_bytes: wanted.store_bytes.unwrap_or(default_quota),
            lifetime_ms: wanted.days.map(|days| i64::from(days) * DAY_MS),
        };
        Documents::start(settings, view.clone(), clock.clone(), registry).map_err(|error| error.to_string())
    };
    match &wanted.store {
        Some(location) => start(location.clone())
            .map(Ok)
            .map_err(|error| Fatal::new(ExitCode::Configuration, format!("cannot use --document-store {location}: {error}"))),
        None if identity.cluster_size == 1 && directory.has_peers() && has_local_documents(directory.path()) => {
            let reason = format!(
                "{} contains documents that other brokers could not reach; move its contents to a shared directory or an \
                 S3 bucket, and set --document-store",
                directory.path().join(LOCAL_STORE).display()
            );
            Err(Fatal::new(ExitCode::Configuration, reason))
        }
        None if directory.has_peers() => {
            Ok(Err("Documents need a store that all brokers can reach. Start each broker with the same --document-store: a \
                    shared directory or an S3 bucket"
                .to_owned()))
        }
        None => Ok(default_location(directory.path()).and_then(start).map_err(|error| {
            tracing::warn!("cannot store documents in the data directory; set --document-store: {error}");
            error
        })),
    }
}

fn failed(error: DocumentError) -> BackupError {
    BackupError::Local(error.to_string())
}

/// Adds all documents to a manifest. It runs after the cut, so it includes every document that the backed-up state refers
/// to, unless that was deleted meanwhile.
pub(crate) fn back_up(
    documents: &MaybeDocuments,
    manifest: &mut PartitionManifest,
    store: (&Store, Option<&PartitionManifest>),
    now_ms: i64,
    progress: &Progress,
) -> Result<(), BackupError> {
    let Ok(documents) = documents else { return Ok(()) };
    let documents = documents.store().map_err(failed)?;
    for groups in documents.groups(now_ms) {
        for group in groups.map_err(failed)? {
            let records = documents.records(&group).map(|record| record.map_err(failed));
            manifest.add_documents(store, (&group.name, group.fingerprint), records, progress)?;
        }
    }
    Ok(())
}

/// Writes the documents of a backup to `target`, and returns their number.
pub(crate) fn restore(
    (store, moment): (&Store, &Moment),
    target: &Location,
    progress: &Progress,
) -> Result<u64, BackupError> {
    let mut import = Import::new(DocumentStore::open(target).map_err(failed)?);
    moment.read_documents(store, &mut |bytes| import.push(bytes).map_err(failed), progress)?;
    import.finish().map_err(failed)
}
