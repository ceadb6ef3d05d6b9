//! Preloads the newest snapshot on another thread before its partition is opened, so that the shard is not blocked.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};

use tidemill_core::background::locked;
use tidemill_core::io::Files;

use super::SnapshotSettings;
use super::meta::SnapshotMeta;
use super::read::{LoadedState, load_prefetching};
use super::store::list;

pub(super) type Loaded = (SnapshotMeta, LoadedState);

/// A preloaded snapshot, and the progress of loading it. Clones share both.
#[derive(Clone, Default)]
pub struct LoadAhead(Arc<Shared>);

#[derive(Default)]
struct Shared {
    loaded_bytes: AtomicU64,
    all_bytes: AtomicU64,
    /// Held until the partition is opened.
    state: Mutex<Option<Loaded>>,
}

impl fmt::Debug for LoadAhead {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "LoadAhead({} %)", self.percent())
    }
}

impl LoadAhead {
    /// The percentage of the snapshot that has been loaded, or 0 before loading starts. It excludes log replay.
    pub fn percent(&self) -> u64 {
        let (loaded, all) =
            (self.0.loaded_bytes.load(Ordering::Relaxed), self.0.all_bytes.load(Ordering::Relaxed));
        (loaded * 100).checked_div(all).unwrap_or(0).min(100)
    }

    /// Resets the progress for a snapshot of this size.
    pub(super) fn begin(&self, bytes: u64) {
        self.0.loaded_bytes.store(0, Ordering::Relaxed);
        self.0.all_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn add(&self, bytes: u64) {
        self.0.loaded_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn state(&self) -> MutexGuard<'_, Option<Loaded>> {
        locked(&self.0.state)
    }

    /// Takes the preloaded state if it is the snapshot of entry `index`.
    pub(super) fn take(&self, index: u64) -> Option<Loaded> {
        self.state().take_if(|(meta, _)| meta.index == index)
    }

    /// Drops a preloaded state that was not used.
    pub(super) fn clear(&self) {
        *self.state() = None;
    }
}

impl SnapshotSettings {
    /// Preloads the newest snapshot for the partition that will be opened with these settings or a clone of them.
    /// Errors are ignored, because opening the partition retries and falls back to the previous snapshot. Blocking.
    pub fn load_ahead(&self, files: &dyn Files) {
        let found = list(files, &self.directory).ok().and_then(|found| found.into_iter().next());
        let how = (&self.ahead, &self.spill_settings());
        let loaded = found
            .and_then(|found| load_prefetching(files, &found.path, self.identity, found.index, how).ok());
        *self.ahead.state() = loaded;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_grows_from_0_to_100() {
        let ahead = LoadAhead::default();
        assert_eq!(ahead.percent(), 0, "loading has not started");
        ahead.begin(1_000);
        ahead.add(499);
        assert_eq!(ahead.clone().percent(), 49);
        ahead.add(700);
        assert_eq!(ahead.percent(), 100);
        ahead.begin(10);
        assert_eq!(ahead.percent(), 0, "a fallback resets the progress");
    }
}
