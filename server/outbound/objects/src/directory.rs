//! File operations of a directory store that `object_store` does not provide.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::Path;
use std::time::UNIX_EPOCH;

/// Creates a file durably unless it exists; `false` if it does. The parent directory must exist.
///
/// This is the fallback for filesystems without hard links. Creation is exclusive but not atomic: a concurrent reader, or
/// any reader after a crash, may find the file empty.
pub(crate) fn create_new(path: &Path, bytes: &[u8]) -> std::io::Result<bool> {
    let mut file = match File::create_new(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => return Ok(false),
        opened => opened?,
    };
    if let Err(error) = file.write_all(bytes).and_then(|()| file.sync_all()) {
        // The write error is the one to report.
        let _ = fs::remove_file(path);
        return Err(error);
    }
    sync_parent(path)?;
    Ok(true)
}

/// Makes the creation or removal of a file durable.
pub(crate) fn sync_parent(path: &Path) -> std::io::Result<()> {
    File::open(path.parent().expect("objects are inside the store's directory"))?.sync_all()
}

/// Removes staging files that were last written before `before_ms`, and returns their size. They are named `NAME#1` until
/// they are complete. Links are not followed.
pub(crate) fn remove_half_written(folder: &Path, before_ms: i64) -> std::io::Result<u64> {
    let mut bytes = 0;
    for entry in unless_gone(fs::read_dir(folder))?.into_iter().flatten() {
        let entry = entry?;
        let name = entry.file_name();
        let number = name.to_str().and_then(|name| name.rsplit_once('#')?.1.parse::<u32>().ok());
        if entry.file_type()?.is_dir() {
            bytes += remove_half_written(&entry.path(), before_ms)?;
        } else if number.is_some()
            && let Some(metadata) = unless_gone(entry.metadata())?
            && metadata.modified()?.duration_since(UNIX_EPOCH).map_or(0, |age| age.as_millis() as i64)
                < before_ms
        {
            bytes += metadata.len();
            unless_gone(fs::remove_file(entry.path()))?;
        }
    }
    Ok(bytes)
}

fn unless_gone<T>(result: std::io::Result<T>) -> std::io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}
