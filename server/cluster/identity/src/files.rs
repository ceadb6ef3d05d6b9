//! Files that may change at any time. A change is noticed within a fraction of a second.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use crate::limits::FILE_LOOK_NS;
use tidemill_core::task::{Next, Task};

/// What tells one content of some files from another.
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
/// The system provides no thread.
pub(crate) fn watch<T: Send + Sync + 'static>(
    name: &str,
    owner: &Arc<T>,
    reload: fn(&T),
) -> std::io::Result<()> {
    Task::start_for(name, owner, move |owner| {
        reload(owner);
        Next::After(Duration::from_nanos(FILE_LOOK_NS))
    })
}
