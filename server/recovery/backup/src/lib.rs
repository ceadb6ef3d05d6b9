//! The backup store, log archiving, and the upload and restore of partitions.
//!
//! A [`Store`] is a directory or an S3 bucket, optionally encrypted with a [`Key`]. A [`Creation`] represents a backup
//! in progress, [`upload()`] writes one partition to it, and [`LogStream`] archives the log. A [`RestorePoint`] is the state
//! that a restore returns to, and [`verify()`] checks a backup with a dry run of the restore. The [`standby`] module
//! keeps a local mirror of a store.
//!
//! `tidemill-recovery` coordinates backups across the cluster. `docs/internals/backup.md` explains the design.
//!
//! # Store layout
//!
//! ```text
//! store/   tidemill-backups          the store's format and the identifier of its encryption key
//!          lock                      the process that is currently modifying the store
//!          uncollected               the number of backups deleted since the last collection (deletion.rs)
//!          backups/ID/begun          the cluster and the start time
//!          backups/ID/partition-P    one partition: its snapshot and the log after it, as lists of chunks
//!          backups/ID/failed         the reason why the backup failed
//!          backups/ID/complete       written last, with the checksums of all other objects
//!          backups/ID/restored-...   the brokers that were restored from this backup (copies.rs)
//!          backups/ID/child-...      the clusters that were restored from this backup (histories.rs)
//!          restores/NAME-NODE        the brokers that have begun a restore with `--once NAME` (copies.rs)
//!          chunks/AB/AB12...         snapshot rows and log entries, named by the hash of their content
//!          chunks/AB/AB12....corrupt the flag of a chunk that has failed verification (inventory.rs)
//!          log/...                   the archived log (archive/mod.rs)
//!          documents/...             the documents that have changed since a backup (archive/documents.rs)
//!          write-once, versions/...  only in a bucket that replaces no object (store/versions.rs)
//! ```
//!
//! A backup is valid once its `complete` object exists. All backups share the chunks, so only new data is uploaded.
//!
//! The operations in this crate block. Call them from helper threads and tools, never from a shard.

mod archive;
mod base_choice;
mod chunk;
mod collect;
mod completed;
mod container;
mod content;
mod copies;
mod creation;
pub mod cut;
mod deletion;
mod documents;
mod error;
mod files;
mod histories;
mod inventory;
mod key;
pub mod limits;
mod lock;
mod manifest;
mod overview;
mod parallel;
mod restore;
mod restore_point;
mod retention;
mod scrub;
pub mod standby;
mod store;
mod upload;
mod verify;

pub use archive::{
    ARCHIVE_INTERVAL, ArchiveGaps, Archived, DivergenceCheck, DocumentChange, DocumentSource, LogStream,
    Mark, StoreContents, Tally, load_marks, log_archiver, read_archived_records, save_marks,
};
pub use copies::{has_named_restore, join_copy, record_named_restore, restore_token};
pub use creation::{Completed, Creation, EarlierBackup, read_metadata, write_manifest};
pub use deletion::{delete, delete_all, remove_unfinished};
pub use error::BackupError;
pub use histories::record_restore;
pub use key::Key;
pub use lock::{Holder, StoreLock};
pub use manifest::{BackupId, BackupMetadata, Cut, FORMAT, PartitionManifest, StoredTopic};
pub use overview::{Overview, State, clusters, find, is_only_backup, list, list_unchecked};
pub use parallel::in_parallel;
pub use restore_point::{RestorePoint, RestoreTarget, time_text};
pub use retention::{RetentionPreview, preview_retention};
pub use scrub::{Findings, ScrubRate, Scrubber};
pub use store::Store;
pub use tidemill_objects::Location;
pub use upload::{Progress, Source, upload};
pub use verify::{Verified, verify};
