//! Loading the newest snapshot before its partition is opened: off the shard, which serves other partitions meanwhile.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tidemill_core::io::Files;

use super::SnapshotSettings;
use super::meta::SnapshotMeta;
use super::read::{LoadedState, load_with_reader};
use super::store::list;

/// A state and what it is of.
pub(super) type Loaded = (SnapshotMeta, LoadedState);

/// A snapshot that was loaded ahead, and how much of one is loaded. Clones share both.
#[derive(Clone, Default)]
pub struct LoadAhead(Arc<Shared>);

#[derive(Default)]
struct Shared {
    loaded_bytes: AtomicU64,
    all_bytes: AtomicU64,
    /// Until the partition is opened.
    state: Mutex<Option<Loaded>>,
}

impl fmt::Debug for LoadAhead {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "LoadAhead({} %)", self.percent())
    }
}

impl LoadAhead {
    /// The part of the snapshot that is loaded, in percent; 0 before the first byte. The log behind it comes after 100.
    pub fn percent(&self) -> u64 {
        let (loaded, all) =
            (self.0.loaded_bytes.load(Ordering::Relaxed), self.0.all_bytes.load(Ordering::Relaxed));
        (loaded * 100).checked_div(all).unwrap_or(0).min(100)
    }

    /// A file of so many bytes is loaded from its beginning.
    pub(super) fn begin(&self, bytes: u64) {
        self.0.loaded_bytes.store(0, Ordering::Relaxed);
        self.0.all_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn add(&self, bytes: u64) {
        self.0.loaded_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    fn state(&self) -> MutexGuard<'_, Option<Loaded>> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The state after entry `index`, if that is what was loaded.
    pub(super) fn take(&self, index: u64) -> Option<Loaded> {
        self.state().take_if(|(meta, _)| meta.index == index)
    }

    /// Nobody needs it any more.
    pub(super) fn clear(&self) {
        *self.state() = None;
    }
}

impl SnapshotSettings {
    /// Loads the newest snapshot, for the partition that is opened with these settings or a clone of them. One that cannot
    /// be used is left to the opening, which goes back to the one before. Blocking.
    pub fn load_ahead(&self, files: &dyn Files) {
        let found = list(files, &self.directory).ok().and_then(|found| found.into_iter().next());
        let how = (&self.ahead, &self.cold_file());
        let loaded = found
            .and_then(|found| load_with_reader(files, &found.path, self.identity, found.index, how).ok());
        *self.ahead.state() = loaded;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_part_that_is_loaded_grows_from_0_to_100() {
        let ahead = LoadAhead::default();
        assert_eq!(ahead.percent(), 0, "nothing is known yet");
        ahead.begin(1_000);
        ahead.add(499);
        assert_eq!(ahead.clone().percent(), 49);
        ahead.add(700);
        assert_eq!(ahead.percent(), 100);
        ahead.begin(10);
        assert_eq!(ahead.percent(), 0, "the snapshot before is loaded instead");
    }
}
