//! Backup and recovery: the [`coordinator`] of backups, the [`Restore`] of a data directory, the [`Standby`], and
//! copies of a history from another broker. `tidemill-backup` defines the format of the store.

pub mod coordinator;
pub mod documents;
mod history_copy;
mod restore;
mod standby;
mod store_settings;

pub use history_copy::{HistoryPeers, serve_copies};
pub use restore::{Restore, Restored, require_empty, verify_backup};
pub use standby::{Standby, StandbySettings};
pub use store_settings::StoreSettings;
