//! The store's lock, which allows one backup to be created or deleted at a time. Without it, garbage collection could
//! delete chunks that a backup in progress relies on.
//!
//! The lock is a lease: an object that is created with a conditional write and refreshed every 20 s. It expires two
//! minutes after its last refresh, as measured by the store's clock. A holder that may not delete it overwrites it with
//! a released one.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemill_core::ErrorContext;
use tidemill_core::task::{Next, Task};

use crate::key::random_bytes;
use crate::{BackupError, Store, manifest};

const NAME: &str = "lock";
const CLOCK: &str = "lock-time";
const REFRESH: Duration = Duration::from_secs(20);
const STALE_MS: i64 = 120_000;

/// The contents of the lock object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// A human-readable name of the process. A restarted broker has the same name, so it can reclaim its own lock.
    pub who: String,
    /// The operation in progress, such as `backup 7`.
    pub purpose: String,
    number: u64,
}

impl Holder {
    fn released() -> Self {
        Self { who: "nobody".to_owned(), purpose: "released".to_owned(), number: 0 }
    }
}

pub(crate) fn random_number() -> Result<u64, BackupError> {
    random_bytes().map(u64::from_le_bytes)
}

/// A guard that holds the store's lock until it is dropped.
pub struct StoreLock {
    store: Arc<Store>,
    holder: Holder,
    is_lost: Arc<AtomicBool>,
    refreshing: Option<Task>,
}

/// The current holder of the lock; `None` if it is free or has expired.
pub(crate) fn current(store: &Store) -> Result<Option<Holder>, BackupError> {
    // A corrupt or partially written lock counts as held, and expires like any other.
    let unknown =
        |_| Some(Holder { who: "another process".to_owned(), purpose: "unknown".to_owned(), number: 0 });
    let holder = BackupError::of_object(manifest::read::<Holder>(store, NAME))?.unwrap_or_else(unknown);
    let Some(holder) = holder.filter(|holder| *holder != Holder::released()) else { return Ok(None) };
    // The age is negative if the store's clock was ahead when the lock was written.
    Ok(age_ms(store)?.is_some_and(|age_ms| age_ms.abs() < STALE_MS).then_some(holder))
}

/// The time since the lock was last refreshed; `None` if it does not exist.
fn age_ms(store: &Store) -> Result<Option<i64>, BackupError> {
    let Some(lock) = store.find(NAME)? else { return Ok(None) };
    // Clocks of different machines are not comparable, so write an object to read the store's own clock.
    let now = match store.put(CLOCK, b"") {
        Ok(_) => store.find(CLOCK)?.map_or(lock.changed_ms, |clock| clock.changed_ms),
        // A process that may only read cannot take the lock either.
        Err(_) => tidemill_core::time::Clock::system().wall().ms(),
    };
    Ok(Some(now - lock.changed_ms))
}

impl StoreLock {
    /// Takes the lock.
    ///
    /// # Errors
    /// Another process holds it, or the store fails.
    pub fn take(store: &Arc<Store>, who: &str, purpose: &str) -> Result<Self, BackupError> {
        let holder = Holder { who: who.to_owned(), purpose: purpose.to_owned(), number: random_number()? };
        let text = serde_json::to_vec(&holder).expect("plain data");
        if !store.put_new(NAME, &text)? {
            if let Some(other) = current(store)?.filter(|other| other.who != who) {
                let Holder { who, purpose, .. } = other;
                return Err(BackupError::Locked(format!(
                    "the backup store is locked by {who} ({purpose}); a stale lock expires after two minutes"
                )));
            }
            let is_taken = if store.remove(NAME).is_ok() {
                store.put_new(NAME, &text)?
            } else {
                // Two processes can both pass this, but only the last one passes `check`.
                store.put(NAME, &text)?;
                manifest::read::<Holder>(store, NAME)?.as_ref() == Some(&holder)
            };
            if !is_taken {
                return Err(BackupError::Locked(
                    "another process has just locked the backup store; try again".to_owned(),
                ));
            }
        }
        let (is_lost, mut is_due) = (Arc::new(AtomicBool::new(false)), false);
        let (shared, own, lost) = (Arc::clone(store), holder.clone(), Arc::clone(&is_lost));
        let refreshing = Task::start("backup-lock", move || {
            match std::mem::replace(&mut is_due, true).then(|| manifest::read::<Holder>(&shared, NAME)) {
                None => {}
                Some(Ok(Some(holder))) if holder == own => {
                    if let Err(error) = manifest::write(&shared, NAME, &own) {
                        tracing::warn!("cannot refresh the lock on the backup store: {error}");
                    }
                }
                Some(Err(error)) => tracing::warn!("cannot read the lock on the backup store: {error}"),
                Some(Ok(_)) => {
                    lost.store(true, Ordering::Release);
                    return Next::Done;
                }
            }
            Next::After(REFRESH)
        });
        let refreshing = refreshing.context("cannot start the thread that refreshes the lock")?;
        Ok(Self { store: Arc::clone(store), holder, is_lost, refreshing: Some(refreshing) })
    }

    /// Checks that the lock is still held. Call it before each irreversible step.
    ///
    /// # Errors
    /// Another process has taken the lock, or the store fails.
    pub fn check(&self) -> Result<(), BackupError> {
        let holder = manifest::read::<Holder>(&self.store, NAME)?;
        if !self.is_lost.load(Ordering::Acquire) && holder.as_ref() == Some(&self.holder) {
            return Ok(());
        }
        Err(BackupError::Locked("the lock on the backup store was lost to another process".to_owned()))
    }

    /// The locked store.
    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }
}

impl Drop for StoreLock {
    fn drop(&mut self) {
        if let Some(refreshing) = self.refreshing.take() {
            refreshing.stop();
        }
        // A lock that cannot be released expires by itself.
        if self.check().is_ok()
            && self.store.remove(NAME).is_err()
            && let Err(error) = manifest::write(&self.store, NAME, &Holder::released())
        {
            tracing::warn!("cannot release the lock on the backup store: {error}; it expires in two minutes");
        }
    }
}
