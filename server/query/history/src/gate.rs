//! The state that a store shares with searches.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use crate::archive::Summary;
use crate::draft::KeyMap;
use crate::process_metrics::Activity;
use crate::query::Connections;
use crate::recent::Recent;

/// The state of a partition's files as of the last write.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Whether the store has been opened, so that the files can be read.
    pub is_open: bool,
    /// The segments, oldest first.
    pub segments: Vec<Arc<Summary>>,
    /// Instances that started at this time or later are complete; 0 if all are.
    pub complete_since_ms: i64,
    /// Whether running instances are missing because of a gap in the log.
    pub is_incomplete: bool,
    /// Like `complete_since_ms`, but it accounts only for gaps and sampling, and not for retention.
    pub recorded_since_ms: i64,
    /// Retention has removed the instances that finished before this position.
    pub expired_position: i64,
    /// Whether any instance is running.
    pub has_running: bool,
    /// The time at which the engine's clock is pinned.
    pub pinned_ms: Option<i64>,
    /// How far the engine's clock is ahead of the machine's.
    pub offset_ms: i64,
}

impl Catalog {
    /// The position of the oldest archived row.
    pub fn first_position(&self) -> Option<i64> {
        self.segments.iter().find_map(|segment| segment.first_position())
    }
}

/// Lets a search see all files of a partition as of one write.
#[derive(Debug, Default)]
pub struct Gate {
    catalog: RwLock<Catalog>,
    /// It changes only while the catalog is locked for writing.
    recent: RwLock<Recent>,
    is_suspect: AtomicBool,
    /// Whether the store is about to copy the history of another replica, or is doing so.
    pub is_copying: AtomicBool,
    /// Whether the log was complete at the last repair, so that it can replace corrupt segments.
    pub has_complete_log: AtomicBool,
    /// No deletion or purge that the store has executed comes after this position.
    pub erasure_position: AtomicI64,
    /// The time from which the external store was last seen to be complete, after the boundary that applied then.
    pub external_since: Mutex<Option<(i64, i64)>>,
    /// The idle connections of searches.
    pub connections: Connections,
    /// The activity that the metrics do not include yet, by definition.
    pub activity: Mutex<KeyMap<Activity>>,
}

impl Gate {
    /// A search holds this until it has started its read transactions.
    pub fn read(&self) -> RwLockReadGuard<'_, Catalog> {
        self.catalog.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The store holds this while it commits to several files, or replaces files.
    pub fn write(&self) -> RwLockWriteGuard<'_, Catalog> {
        self.catalog.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// The recent instances as of the last write.
    pub fn recent(&self) -> RwLockReadGuard<'_, Recent> {
        self.recent.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes the recent instances. The catalog's lock makes that atomic with a commit.
    pub fn recent_mut(&self, _catalog: &mut RwLockWriteGuard<'_, Catalog>) -> RwLockWriteGuard<'_, Recent> {
        self.recent.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports that a search has found corruption.
    pub fn suspect(&self) {
        self.is_suspect.store(true, Ordering::Release);
    }

    /// Whether corruption was reported, and the files have not been checked since.
    pub fn is_suspect(&self) -> bool {
        self.is_suspect.load(Ordering::Acquire)
    }

    /// Like [`Self::is_suspect`], for the caller that checks the files.
    pub fn take_suspicion(&self) -> bool {
        self.is_suspect.swap(false, Ordering::AcqRel)
    }
}
