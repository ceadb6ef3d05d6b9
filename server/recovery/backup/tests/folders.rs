//! Backup and restore of a partition without a snapshot, using a store in a local directory.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidemill_backup::{
    BackupError, BackupId, Creation, Location, Progress, RestorePoint, RestoreTarget, State, Store, delete,
    list,
};
use tidemill_core::ids::PartitionId;

use crate::log::{CLUSTER, TempDir, append, back_up, describe, open, verify};

fn states(store: &Store) -> Vec<(u64, State)> {
    list(store).unwrap().into_iter().map(|backup| (backup.id.get(), backup.state)).collect()
}

#[test]
fn a_log_is_restored_with_a_new_cluster_id() {
    let directory = TempDir::new("log");
    let location = Location::Folder(directory.0.join("store"));
    let store = Arc::new(Store::open(&location, None).unwrap());
    assert!(states(&store).is_empty());
    let (mut io, mut journal) = open(&directory.0.join("old"), CLUSTER);
    let cut = append(&mut *io, &mut journal, 50);
    let first = back_up(&store, 1, &*io, &journal, (cut, 1)).unwrap();
    // Entries after the cut are not in the backup.
    let later = append(&mut *io, &mut journal, 5);
    assert_eq!(back_up(&store, 2, &*io, &journal, (cut, 1)).unwrap(), 0, "all chunks are deduplicated");
    assert!(first > 0);
    back_up(&store, 3, &*io, &journal, (later, 1)).unwrap();
    let again = back_up(&store, 3, &*io, &journal, (later, 1)).unwrap_err();
    assert!(again.to_string().contains("already"), "{again}");
    assert_eq!(states(&store), [1, 2, 3].map(|id| (id, State::Complete)));

    let id = BackupId::new(1).unwrap();
    let progress = Progress::default();
    let new = directory.0.join("new");
    let backup = RestorePoint::find(&store, RestoreTarget::Backup(id)).unwrap();
    backup.restore_partition(&store, PartitionId::FIRST, &new, CLUSTER + 1, &progress).unwrap();
    assert!(progress.read_bytes.load(Ordering::Relaxed) > 50 * 3000);
    let (_, restored) = open(&new, CLUSTER + 1);
    assert_eq!((restored.last_index().get(), restored.next_position().get()), (cut.index, 151));
    let (mut before, mut after) = (journal.handle().reader(), restored.handle().reader());
    for _ in 0..50 {
        let (before, after) = (before.next().unwrap().unwrap(), after.next().unwrap().unwrap());
        assert_eq!(before.records(), after.records());
        assert!(before.header.checksum != after.header.checksum, "checksums depend on the cluster ID");
    }
    assert!(after.next().unwrap().is_none());
}

#[test]
fn unfinished_backups_corrupt_chunks_and_garbage_are_detected() {
    let directory = TempDir::new("damage");
    let location = Location::Folder(directory.0.join("store"));
    let store = Arc::new(Store::open(&location, None).unwrap());
    let (mut io, mut journal) = open(&directory.0.join("old"), CLUSTER);
    let cut = append(&mut *io, &mut journal, 10);
    let id = |id| BackupId::new(id).unwrap();

    let creation = Creation::begin(&store, id(1), "broker 0").unwrap();
    creation.describe(&describe(id(1), creation.nonce, (cut, 1))).unwrap();
    assert_eq!(states(&store), [(1, State::InProgress)]);
    let other = Creation::begin(&store, id(2), "broker 1").err().expect("one at a time");
    assert!(matches!(other, BackupError::Locked(_)), "{other}");
    creation.fail("the disk is gone");
    drop(creation);
    assert_eq!(states(&store), [(1, State::Failed("the disk is gone".to_owned()))]);
    assert!(verify(&store, id(1)).is_err());

    back_up(&store, 2, &*io, &journal, (cut, 1)).unwrap();
    assert_eq!(states(&store), [(2, State::Complete)], "the next backup deletes the failed one");
    assert_eq!(verify(&store, id(2)).unwrap().partition_count, 1);
    let chunks = || -> Vec<PathBuf> {
        let folders = std::fs::read_dir(directory.0.join("store/chunks")).unwrap();
        let files = |path: PathBuf| std::fs::read_dir(path).unwrap().map(|file| file.unwrap().path());
        folders.flat_map(|directory| files(directory.unwrap().path())).collect()
    };
    let chunk = chunks().pop().expect("a chunk");
    let mut bytes = std::fs::read(&chunk).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 4;
    std::fs::write(&chunk, &bytes).unwrap();
    let found = verify(&store, id(2)).unwrap_err();
    assert!(matches!(found, BackupError::Corrupt { .. }), "{found}");
    assert!(delete(&store, id(2), "somebody").unwrap() && !delete(&store, id(2), "somebody").unwrap());
    assert!(chunks().is_empty() && states(&store).is_empty(), "nothing is left over");
}

#[test]
fn partial_uploads_are_removed_by_the_next_deletion() {
    let directory = TempDir::new("half-written");
    let path = directory.0.join("store");
    let store = Arc::new(Store::open(&Location::Folder(path.clone()), None).unwrap());
    let (mut io, mut journal) = open(&directory.0.join("old"), CLUSTER);
    let cut = append(&mut *io, &mut journal, 10);
    for id in [1, 2] {
        back_up(&store, id, &*io, &journal, (cut, 1)).unwrap();
    }
    let left = ["chunks/9c/9c54#1", "backups/2/restored-1-1-0#1", "chunks/9c/notes#mine"]
        .map(|name| path.join(name));
    for file in &left {
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(file, "half").unwrap();
    }
    let [first, second] = [1, 2].map(|id| BackupId::new(id).unwrap());
    delete(&store, first, "a person").unwrap();
    assert_eq!(left.map(|file| file.exists()), [false, true, true], "a restore writes without the lock");
    assert_eq!(verify(&store, second).unwrap().partition_count, 1);
}
