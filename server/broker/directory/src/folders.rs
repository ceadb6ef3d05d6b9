//! Folders of a data directory, each under a name that a crash does not take.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use tidemill_core::io::disable_copy_on_write;
use tidemill_shard::partition_path;

use super::{DataDirectoryError, unusable};

/// Makes a folder and those above it that are missing, each name durable: a folder whose name was never flushed is
/// lost in a crash with everything that was flushed in it. What exists is flushed as well, since an earlier start may
/// have ended between making and flushing.
pub fn make_durable(path: &Path) -> io::Result<()> {
    let parent = path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."));
    if !parent.exists() {
        make_durable(parent)?;
    }
    match fs::create_dir(path) {
        Ok(()) => {}
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists && path.is_dir() => {}
        Err(error) => return Err(error),
    }
    match flush_names(parent) {
        // A parent that may not be read belongs to another user and is older than this directory.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        done => done,
    }
}

/// Makes the names in a folder durable.
pub(super) fn flush_names(folder: &Path) -> io::Result<()> {
    File::open(folder)?.sync_all()
}

/// Makes the folders of partitions, each name durable, those of an earlier start that was killed as well.
///
/// # Errors
/// They cannot be made.
pub fn make_partitions(directory: &Path, partition_ids: &[u32]) -> Result<(), DataDirectoryError> {
    let folders = || partition_ids.iter().map(|partition_id| partition_path(directory, *partition_id));
    for folder in folders().map(|folder| folder.join("journal")) {
        fs::create_dir_all(&folder).map_err(unusable("create", &folder))?;
        // Of a new directory it has the flag already.
        disable_copy_on_write(&folder);
    }
    let above = (!partition_ids.is_empty()).then(|| directory.join("partitions"));
    let all = folders().chain(above).chain([directory.to_path_buf()]);
    for folder in all {
        flush_names(&folder).map_err(unusable("flush", &folder))?;
    }
    Ok(())
}
