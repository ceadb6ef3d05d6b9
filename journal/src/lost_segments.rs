//! Detects segments that another process has deleted or replaced. Writes to such a file still succeed, but are lost when it
//! is closed.

use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::JournalHandle;
use crate::shared::SegmentView;

impl JournalHandle {
    /// A segment of the log whose file is missing, or is being written and has been replaced since an earlier call. It
    /// blocks, and works only on the real file system.
    pub fn lost_segment(&self) -> Option<PathBuf> {
        let segments = self.shared.lock_segments().clone();
        // The journal removes a segment from the list before it removes the file.
        let is_listed = |view| self.shared.lock_segments().iter().any(|other| Arc::ptr_eq(view, other));
        segments.iter().find(|view| is_lost(view) && is_listed(view)).map(|view| view.path.clone())
    }
}

/// Some file systems keep an inode number only while the file is open, and a repair replaces sealed segments.
fn is_lost(view: &SegmentView) -> bool {
    match view.path.metadata() {
        Ok(file) => {
            *view.inode.get_or_init(|| file.ino()) != file.ino() && !view.sealed.load(Ordering::Acquire)
        }
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}
