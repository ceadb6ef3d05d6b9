//! The state that a store shares with searches.

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use tidemill_pages::Snapshot;

use crate::archive::{Erasure, Group, Summary};
use crate::document::Document;
use crate::draft::KeyMap;
use crate::process_metrics::Activity;
use crate::query::Connections;
use crate::recent::{Page, Recent};
use crate::store::marks::Marks;

/// `open.db` and `definitions.db`.
#[derive(Clone, Debug)]
pub struct Databases {
    pub running: Snapshot,
    pub definitions: Snapshot,
}

/// The published state of a partition's history.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// `None` until the store has been opened.
    pub databases: Option<Databases>,
    pub marks: Marks,
    /// See [`crate::archive::Archive`].
    pub segments: Arc<Vec<Arc<Summary>>>,
    pub groups: Arc<Vec<Arc<Group>>>,
    pub tail: Vec<Arc<Page>>,
    /// The rows that the segments may still have although they were deleted.
    pub erasures: Vec<Arc<Erasure>>,
    /// Whether any instance is running.
    pub has_running: bool,
    /// Whether the log has yet to restore rows that searches have seen, or that were in a lost file.
    pub is_rebuilding: bool,
}

impl Catalog {
    /// The position of the oldest archived row.
    pub fn first_position(&self) -> Option<i64> {
        let of_tail = || self.finished().next().map(|(position, _)| position);
        self.segments.iter().find_map(|segment| segment.first_position()).or_else(of_tail)
    }

    /// The instances of the tail, with their positions.
    pub fn finished(&self) -> impl Iterator<Item = (i64, &Document)> {
        self.tail.iter().flat_map(|page| page.documents())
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
    /// No deletion or purge that the store has executed comes after this position.
    pub erasure_position: AtomicI64,
    /// The highest next position that has been published. A store that is opened again can be behind it.
    pub published_position: AtomicI64,
    /// The time from which the external store was last seen to be complete, after the boundary that applied then.
    pub external_since: Mutex<Option<(i64, i64)>>,
    /// The idle connections of searches.
    pub connections: Connections,
    /// The activity that the metrics do not include yet, by definition.
    pub activity: Mutex<KeyMap<Activity>>,
}

impl Gate {
    /// A search holds this while it clones the catalog and the pages of the recent instances.
    pub fn read(&self) -> RwLockReadGuard<'_, Catalog> {
        self.catalog.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The store holds this while it publishes, or replaces files.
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
