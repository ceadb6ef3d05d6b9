//! Backups: where they are kept, what a partition puts there, and how it comes back.
//!
//! ```text
//! store/   tidemill-backups          format of the store, and what its key is known by
//!          lock                      who changes the store at the moment
//!          backups/ID/begun          the cluster, and since when
//!          backups/ID/partition-P    a partition: its snapshot and the log behind it, as lists of chunks
//!          backups/ID/failed         why it will never be complete
//!          backups/ID/complete       written last, with checksums of all the others
//!          backups/ID/restored-...   which brokers were restored from it (copies.rs)
//!          chunks/AB/AB12...         rows of snapshots and entries of logs, under the hash of their content
//!          log/...                   the log behind backups (archive/mod.rs)
//! ```
//!
//! A backup counts once `complete` is there. Chunks are shared by all backups, so that only what is new is sent.
//!
//! Everything here blocks: it is for helper threads and tools, never for a shard.

mod archive;
mod chunk;
mod collect;
mod container;
mod content;
mod copies;
mod creation;
mod directory;
mod error;
mod files;
mod http;
mod key;
pub mod limits;
mod location;
mod lock;
mod manifest;
mod moment;
mod overview;
mod restore;
mod store;
mod upload;
mod verify;

pub use archive::{LogStream, Mark, Stored, keep_marks};
pub use copies::{join_copy, restore_token};
pub use creation::{Completed, Creation, begun, earlier_manifest, keep_partition};
pub use error::BackupError;
pub use key::Key;
pub use location::Location;
pub use lock::{Holder, StoreLock};
pub use manifest::{BackupId, Begun, Cut, FORMAT, KeptTopic, PartitionManifest};
pub use moment::{Moment, Wanted, time_text};
pub use overview::{Overview, State, delete, find, list, remove_unfinished};
pub use store::Store;
pub use upload::{Progress, Source, upload};
pub use verify::{Verified, verify};
