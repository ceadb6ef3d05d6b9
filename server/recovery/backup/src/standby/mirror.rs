//! The durable state of a standby broker.
//!
//! ```text
//! DIRECTORY/store/           a backup store with the newest backups and their log
//!           store/mirror     the backups that are complete here, and the ends of their log; written after the objects
//!           promotion.json   the accepted promotion; it outlives the store
//! ```

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard};

use serde::{Deserialize, Serialize};
use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;
use tidemill_core::io::{RealFiles, replace_file};
use tidemill_core::{Cause, ContextError, ErrorContext};

use super::base::{Base, best};
use super::{Phase, Promotion, RecoveryPoint, Status};
use crate::archive::Archive;
use crate::manifest::{read, write};
use crate::restore_point::LogReplay;
use crate::{BackupError, Key, Location, RestorePoint, Store, save_marks, time_text};

const STORE: &str = "store";
const STATE: &str = "mirror";
const PROMOTION: &str = "promotion.json";
const FORMAT: u32 = 1;

/// The content of the object `mirror`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct State {
    format: u32,
    /// The oldest backup first.
    pub(super) bases: Vec<Base>,
    pub(super) primary_active_ms: Option<i64>,
}

/// The outcome of the last update.
#[derive(Clone, Debug, Default)]
pub(super) struct Report {
    pub(super) synchronized_ms: Option<i64>,
    pub(super) is_store_reachable: bool,
    pub(super) pending_bytes: u64,
    pub(super) problems: Vec<String>,
}

/// The local copy of a backup store. No method waits for the source store, so a promotion works while that store hangs.
pub struct Mirror {
    directory: PathBuf,
    store: Store,
    /// The number of changes that are still allowed. It is locked during each change.
    changes_left: Mutex<u64>,
    state: Mutex<State>,
    promotion: Mutex<Option<Promotion>>,
    report: Mutex<Report>,
    downloaded_bytes: AtomicU64,
}

fn failed(path: &Path, error: impl Into<Cause>) -> BackupError {
    ContextError::new(path.display(), error).into()
}

/// Keeps failures of the local disk from being taken for failures of the source store.
pub(super) fn local<T>(result: Result<T, BackupError>) -> Result<T, BackupError> {
    Ok(result.context("cannot update the local mirror")?)
}

impl Mirror {
    /// Opens the mirror in an existing directory, which the caller has locked.
    ///
    /// # Errors
    /// The disk fails, the key is wrong, or the state is corrupt.
    pub fn open(directory: &Path, key: Option<&Key>) -> Result<Self, BackupError> {
        let directory = directory.canonicalize().context(directory.display())?;
        let store = Store::open(&Location::Folder(directory.join(STORE)), key)?;
        store.remove_half_written("")?;
        let state = read::<State>(&store, STATE)?.unwrap_or(State { format: FORMAT, ..State::default() });
        if state.format > FORMAT {
            return Err(failed(&directory, "it was written by a later version of Tidemill"));
        }
        let promotion = Self::promotion_in(&directory)?;
        Ok(Self {
            directory,
            store,
            changes_left: Mutex::new(if promotion.is_some() { 0 } else { u64::MAX }),
            state: Mutex::new(state),
            promotion: Mutex::new(promotion),
            report: Mutex::default(),
            downloaded_bytes: AtomicU64::new(0),
        })
    }

    /// The promotion that the mirror in a directory has accepted.
    ///
    /// # Errors
    /// Its file is unreadable.
    pub fn promotion_in(directory: &Path) -> Result<Option<Promotion>, BackupError> {
        let path = directory.join(PROMOTION);
        match fs::read(&path) {
            Ok(text) => serde_json::from_slice(&text).map(Some).map_err(|error| failed(&path, error)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(failed(&path, error)),
        }
    }

    /// Removes the backups of a mirror whose promotion is finished.
    ///
    /// # Errors
    /// The disk fails.
    pub fn discard(directory: &Path) -> io::Result<()> {
        match fs::remove_dir_all(directory.join(STORE)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    /// The local store.
    pub fn store(&self) -> &Store {
        &self.store
    }

    /// Makes all changes after the next `count` fail with [`BackupError::Cancelled`]. A shutdown passes 0, and the
    /// simulator passes other numbers to crash between any two changes.
    pub fn stop_after(&self, count: u64) {
        let mut left = locked(&self.changes_left);
        *left = count.min(*left);
    }

    /// Changes the local store, unless the mirror is stopped.
    pub(super) fn change<T>(
        &self,
        change: impl FnOnce(&Store) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        let mut left = locked(&self.changes_left);
        *left = left.checked_sub(1).ok_or(BackupError::Cancelled)?;
        local(change(&self.store))
    }

    pub(super) fn state(&self) -> State {
        locked(&self.state).clone()
    }

    /// Makes a state durable, and then reports it.
    pub(super) fn commit(&self, state: &State) -> Result<(), BackupError> {
        let before = self.state();
        if before == *state {
            return Ok(());
        }
        let time_ms = |state: &State| best(&state.bases).map(|base| base.point().time_ms);
        assert!(time_ms(&before) <= time_ms(state), "the recovery point never decreases");
        if let Some(base) = best(&state.bases) {
            // For `tidemill backup` commands, and for other standby brokers, that read this store.
            self.change(|store| save_marks(store, base.cluster_id, BrokerId::FIRST, &base.marks()))?;
        }
        self.change(|store| write(store, STATE, state).map(|()| locked(&self.state).clone_from(state)))
    }

    pub(super) fn report(&self) -> MutexGuard<'_, Report> {
        locked(&self.report)
    }

    pub(super) fn count_download(&self, bytes: usize) {
        self.downloaded_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// The accepted promotion.
    pub fn promotion(&self) -> Option<Promotion> {
        locked(&self.promotion).clone()
    }

    /// The status of the broker that owns this mirror.
    pub fn status(&self, node_id: BrokerId, now_ms: i64) -> Status {
        // In this order, the state is at least as new as the report claims.
        let report = self.report().clone();
        let (promotion, state) = (self.promotion(), self.state());
        let base = best(&state.bases);
        Status {
            node_id,
            phase: match (&promotion, base) {
                (Some(_), _) => Phase::Restoring,
                (None, Some(_)) => Phase::Following,
                (None, None) => Phase::Initializing,
            },
            now_ms,
            recovery_points: state.bases.iter().map(Base::point).collect(),
            lag_ms: base.map(|base| (now_ms - base.point().time_ms).max(0)),
            primary_active_ms: state.primary_active_ms,
            synchronized_ms: report.synchronized_ms,
            is_store_reachable: report.is_store_reachable,
            restore_bytes: base.map_or(0, |base| base.backup_bytes + base.log_bytes),
            log_bytes: base.map_or(0, |base| base.log_bytes),
            restored_bytes: 0,
            required_brokers: Vec::new(),
            pending_bytes: report.pending_bytes,
            downloaded_bytes: self.downloaded_bytes.load(Ordering::Relaxed),
            problems: if promotion.is_some() { Vec::new() } else { report.problems },
            promotion,
        }
    }

    /// Prepares a restore of a recovery point from [`Mirror::store`].
    ///
    /// # Errors
    /// The mirror does not have that point, or is corrupt.
    pub fn restore_point(&self, point: RecoveryPoint) -> Result<RestorePoint, BackupError> {
        let has_point = |base: &Base| base.point_until(point.time_ms) == point;
        let base = self.state().bases.into_iter().find(has_point).ok_or_else(|| {
            let (backup, time) = (point.backup, time_text(point.time_ms));
            BackupError::Unusable(format!(
                "the mirror does not have backup {backup} with its log up to {time}"
            ))
        })?;
        let mut restore_point = RestorePoint::of_backup(&self.store, base.id)?;
        if point.has_log() {
            let catalog = base.catalog_until(point.time_ms);
            let catalog =
                catalog.ok_or_else(|| BackupError::corrupt(STATE, "a catalog entry is malformed"))?;
            let archive = Archive::read(&self.store, base.cluster_id)?.with_marks(base.marks());
            // After a clock error, the times of the catalog entries do not show which of them are needed.
            let catalog = archive.clock_errors.is_empty().then_some(catalog);
            restore_point.log = Some(LogReplay { catalog, ..LogReplay::new(point.time_ms, archive) });
            restore_point.place_misdated(&self.store, true)?;
        }
        Ok(restore_point)
    }

    /// Durably accepts a promotion and stops all changes. The same promotion can be accepted again.
    ///
    /// # Errors
    /// Another promotion was accepted, or the disk fails.
    pub fn accept(&self, promotion: &Promotion) -> Result<(), BackupError> {
        let mut left = locked(&self.changes_left);
        if let Some(accepted) = self.promotion() {
            return accepted.require_same(promotion);
        }
        let path = self.directory.join(PROMOTION);
        let bytes = serde_json::to_vec(promotion).expect("plain data");
        replace_file(&RealFiles, &path, &bytes).map_err(BackupError::local)?;
        (*left, *locked(&self.promotion)) = (0, Some(promotion.clone()));
        Ok(())
    }
}
