//! Emulates the objects that change, in a bucket that refuses to replace any.
//!
//! Each new content of such an object is written to `versions/NAME/NUMBER`. The numbers count down, so the newest one is the
//! first of a listing, however many there are. The object `write-once` tells readers to look there.

use std::sync::atomic::Ordering;

use super::Store;
use crate::BackupError;

const FLAG: &str = "write-once";
/// Attempts to write a version while other processes do the same.
const ATTEMPT_COUNT_MAX: usize = 10;

/// Whether an object is meant to change: the lock, its clock, or the marks of a broker.
fn is_mutable(name: &str) -> bool {
    name.starts_with("lock") || name.contains("/reached-")
}

impl Store {
    /// Learns whether any process has found that the store replaces nothing.
    pub(super) fn read_write_mode(&self) -> Result<(), BackupError> {
        let flag = self.objects.find(FLAG).map_err(|error| self.failed(error))?;
        self.is_write_once.store(flag.is_some(), Ordering::Relaxed);
        Ok(())
    }

    pub(super) fn has_versions(&self, name: &str) -> bool {
        self.is_write_once.load(Ordering::Relaxed) && is_mutable(name)
    }

    fn newest_version(&self, name: &str) -> Result<Option<String>, BackupError> {
        self.objects.first_in(&format!("versions/{name}")).map_err(|error| self.failed(error))
    }

    /// The name of the object that has the current content of `name`.
    pub(super) fn current_name(&self, name: &str) -> Result<String, BackupError> {
        let version = if self.has_versions(name) { self.newest_version(name)? } else { None };
        Ok(version.map_or_else(|| name.to_owned(), |version| format!("versions/{name}/{version}")))
    }

    /// Writes an object that is already in its stored form.
    pub(crate) fn overwrite(&self, name: &str, bytes: Vec<u8>) -> Result<(), BackupError> {
        let (failed, bytes) = (|error| self.failed(error), bytes::Bytes::from(bytes));
        let has_versions = self.has_versions(name) && self.find(name)?.is_some();
        if !has_versions && self.objects.overwrite_if_allowed(name, bytes.clone()).map_err(failed)? {
            return Ok(());
        }
        if !is_mutable(name) {
            // A retry, or another broker, may have written the same content.
            let is_same = self
                .get(name)
                .ok()
                .flatten()
                .is_some_and(|it| self.unpack(name, &bytes).is_ok_and(|new| new == it));
            let message =
                format!("{name} must be replaced, but the store refuses that; delete it, or allow deletions")
                    .into();
            return is_same.then_some(()).ok_or(BackupError::Store { store: self.name.clone(), message });
        }
        if !has_versions {
            self.objects.overwrite_if_allowed(FLAG, bytes::Bytes::new()).map_err(failed)?;
            self.is_write_once.store(true, Ordering::Relaxed);
        }
        for _ in 0..ATTEMPT_COUNT_MAX {
            let newest = self.newest_version(name)?.and_then(|it| u64::from_str_radix(&it, 16).ok());
            let number = newest.map_or(u64::MAX, |it| it.saturating_sub(1));
            if self.objects.create(&format!("versions/{name}/{number:016x}"), &bytes).map_err(failed)? {
                return Ok(());
            }
        }
        Err(failed(tidemill_objects::ObjectError::Contended(name.to_owned())))
    }
}
