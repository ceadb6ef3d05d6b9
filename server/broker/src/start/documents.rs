//! Opens a broker's document store.

use std::sync::Arc;

use tidemill_backup::Location;
use tidemill_cluster::ClusterView;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::metrics::Registry;
use tidemill_core::time::Clock;
use tidemill_directory::DataDirectory;
use tidemill_documents::{DocumentError, Documents, Settings, check_relocation};
use tidemill_recovery::documents::{MaybeDocuments, default_location};
use tidemill_shard::disk_space::disk_bytes;

use crate::config::Config;

/// The default quota of a directory is its disk's size divided by this.
const DISK_DIVISOR: u64 = 10;
/// The default quota of a bucket.
const BUCKET_BYTES_DEFAULT: u64 = 100 << 30;
const DAY_MS: i64 = 86_400_000;

/// Opens the store. Only one that was configured explicitly, or lacks earlier documents, keeps the broker from starting.
pub(crate) fn start(
    config: &Config,
    directory: &DataDirectory,
    view: &Arc<ClusterView>,
    (clock, registry): (&Clock, &Registry),
) -> Result<MaybeDocuments, Fatal> {
    let (identity, options) = (directory.identity(), &config.settings);
    let start = |location: Location| {
        let default_quota = match &location {
            Location::Folder(path) => {
                disk_bytes(path.ancestors().find(|it| it.exists()).unwrap_or(path)) / DISK_DIVISOR
            }
            Location::Bucket { .. } => BUCKET_BYTES_DEFAULT,
        };
        let settings = Settings {
            location,
            is_in_data_directory: options.document_store.is_none(),
            data_dir: directory.path().to_owned(),
            has_backups: config.backup.is_some(),
            document_bytes: options.document_bytes().0,
            quota_bytes: options.document_store_bytes.map_or(default_quota, |size| size.0),
            lifetime_ms: options.document_days.map(|days| i64::from(days) * DAY_MS),
        };
        Documents::start(settings, view.clone(), clock.clone(), registry).map_err(|error| error.to_string())
    };
    if let Ok(local) = default_location(directory.path())
        && !identity.isolated
    {
        let (external, now_ms) = (options.document_store.as_ref(), clock.wall().ms());
        let location = external.or((!directory.has_peers()).then_some(&local));
        check_relocation(directory.path(), &local, location, now_ms)
            .map_err(|it| Fatal::new(ExitCode::Configuration, it.to_string()))?;
    }
    match &options.document_store {
        Some(location) => start(location.clone()).map(Ok).map_err(|error| {
            Fatal::new(ExitCode::Configuration, format!("cannot use --document-store {location}: {error}"))
        }),
        None if directory.has_peers() => {
            let reason = "Documents need a store that all brokers can reach. Start each broker with the same --document-store: \
                          a shared directory or an S3 bucket";
            Ok(Err(DocumentError::NoStore(reason.to_owned())))
        }
        None => Ok(default_location(directory.path())
            .map_err(|error| error.to_string())
            .and_then(start)
            .map_err(|error| {
                tracing::warn!("cannot store documents in the data directory; set --document-store: {error}");
                DocumentError::NoStore(error)
            })),
    }
}
