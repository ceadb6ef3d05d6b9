//! Backup and recovery: the [`coordinator`] of backups, the [`Restore`] of a data directory, the [`Standby`], and
//! copies of a history from another broker. `tidemill-backup` defines the format of the store.

pub mod coordinator;
pub mod documents;
mod history_copy;
mod restore;
mod standby;
mod store_settings;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use history_copy::{HistoryPeers, serve_copies};
pub use restore::{Restore, Restored, require_empty, verify_backup};
pub use standby::{Standby, StandbySettings};
pub use store_settings::StoreSettings;

/// Locks a mutex, even if a thread has panicked while it held the lock.
fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
