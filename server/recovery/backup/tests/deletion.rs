//! Deletions collect unused chunks only now and then.

use tidemill_backup::{BackupId, StoreLock, delete, delete_all, is_only_backup};

use crate::archive::Site;
use crate::corruption::files;
use crate::log::verify;

#[test]
fn chunks_are_collected_once_a_fifth_of_the_backups_was_deleted() {
    let mut site = Site::new("amortized");
    // Each backup has one chunk of its own.
    let ids: Vec<BackupId> = (1..=15).map(|id| site.back_up(id)).collect();
    let chunk_count = || files(&site.directory.0.join("store/chunks")).len();
    let after_deleting = |id: &BackupId| {
        assert!(!is_only_backup(&site.store, *id).unwrap() && delete(&site.store, *id, "a test").unwrap());
        chunk_count()
    };
    assert_eq!(Vec::from_iter(ids[..4].iter().map(after_deleting)), [15, 15, 12, 12]);
    let lock = StoreLock::take(&site.store, "a test", "removal").unwrap();
    assert_eq!(delete_all(&lock, &ids[..14]).unwrap(), ids[4..14]);
    assert!(chunk_count() == 1 && is_only_backup(&site.store, ids[14]).unwrap());
    verify(&site.store, ids[14]).unwrap();
}
