//! Detects changes of files by polling their metadata.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::limits::FILE_POLL_INTERVAL_NS;
use tidemill_core::task::{Next, Task};

/// The modification time, size and inode of each file in a set. It changes when a file is edited or replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stamp(Vec<Option<(i64, i64, u64, u64)>>);

impl Stamp {
    pub(crate) fn of<'a>(paths: impl IntoIterator<Item = &'a Path>) -> Self {
        let one = |path: &Path| {
            let file = std::fs::metadata(path).ok()?;
            Some((file.mtime(), file.mtime_nsec(), file.size(), file.ino()))
        };
        Self(paths.into_iter().map(one).collect())
    }
}

/// Calls `reload` periodically, until `owner` is dropped.
///
/// # Errors
/// The thread cannot be spawned.
pub(crate) fn watch<T: Send + Sync + 'static>(
    name: &str,
    owner: &Arc<T>,
    reload: fn(&T),
) -> std::io::Result<()> {
    Task::start_for(name, owner, move |owner| {
        reload(owner);
        Next::After(Duration::from_nanos(FILE_POLL_INTERVAL_NS))
    })
}
