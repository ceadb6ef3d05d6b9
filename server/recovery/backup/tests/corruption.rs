//! Corrupt and missing objects: `verify` agrees with `restore`, and one bad object does not block the others.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use tidemill_backup::{
    BackupId, Creation, Progress, RestorePoint, RestoreTarget, State, delete, join_copy, list,
};
use tidemill_core::ids::{BrokerId, PartitionId};

use crate::archive::Site;
use crate::log::{CLUSTER, open, verify};

/// Two backups, at entries 1 and 14, with archived log up to entry 26. Entry N has the time of N seconds.
pub fn two_backups(name: &str) -> (Site, [BackupId; 2]) {
    let mut site = Site::new(name);
    let first = site.back_up(1);
    archive_pieces(&mut site);
    let second = site.back_up(2);
    archive_pieces(&mut site);
    assert_eq!(site.pieces().len(), 6);
    (site, [first, second])
}

/// Archives twelve entries in three pieces. A new stream does not merge the pieces of earlier ones.
pub fn archive_pieces(site: &mut Site) {
    for _ in 0..3 {
        site.write(4);
        site.send(&mut site.stream().unwrap());
    }
}

pub fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }).collect()
}

type Fault = fn(&Path);

pub fn corrupt(path: &Path) {
    let mut bytes = fs::read(path).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(path, bytes).unwrap();
}

/// Restores into a directory that is removed again, and returns the last index.
pub fn restore(site: &Site, wanted: RestoreTarget) -> Result<u64, String> {
    let result = site.restored("restored", wanted).map_err(|error| error.to_string());
    let _ = fs::remove_dir_all(site.directory.0.join("restored"));
    result
}

#[test]
fn verify_passes_only_if_restore_succeeds() {
    let (site, [first, second]) = two_backups("every-object");
    let root = site.directory.0.join("store");
    let faults: [(&str, Fault); 3] = [
        ("corrupt", corrupt),
        ("empty", |path| fs::write(path, "").unwrap()),
        ("removed", |path| fs::remove_file(path).unwrap()),
    ];
    for path in files(&root) {
        let (name, original) =
            (path.strip_prefix(&root).unwrap().to_str().unwrap(), fs::read(&path).unwrap());
        for (fault, inject) in faults {
            inject(&path);
            let mut failure_count = 0;
            for (id, cut) in [(first, 1), (second, 14)] {
                let Ok(verified) = verify(&site.store, id) else {
                    failure_count += 1;
                    continue;
                };
                assert_eq!(restore(&site, RestoreTarget::Backup(id)), Ok(cut), "{name} is {fault}");
                if let Some(time_ms) = verified.log_to_ms {
                    let expected = Ok(time_ms as u64 / 1000);
                    assert_eq!(
                        restore(&site, RestoreTarget::Time(time_ms, Some(id))),
                        expected,
                        "{name} is {fault}"
                    );
                }
            }
            // The marker is read when the store is opened, and marks are optional.
            let is_optional = name == "tidemill-backups" || (name.contains("reached") && fault == "removed");
            assert!(is_optional || failure_count > 0, "{name} is {fault}, and all backups pass");
            fs::write(&path, &original).unwrap();
        }
    }
    assert_eq!(verify(&site.store, first).unwrap().log_to_ms, Some(14_000));
    assert_eq!(verify(&site.store, second).unwrap().log_to_ms, Some(26_500));
}

#[test]
fn a_hole_in_the_log_is_reported_by_verify_and_by_a_restore_of_the_latest_state() {
    let (site, [first, second]) = two_backups("hole");
    fs::remove_file(&site.pieces()[4]).unwrap();
    verify(&site.store, first).unwrap();
    let error = verify(&site.store, second).unwrap_err().to_string();
    assert!(error.contains("entries 19 to 22 of partition 1") && error.contains("00:00:17.999"), "{error}");
    let warnings = RestorePoint::find(&site.store, RestoreTarget::Latest).unwrap().warnings;
    assert!(warnings.concat().contains("entries 19 to 22"), "{warnings:?}");
}

#[test]
fn log_that_starts_again_with_a_later_backup_is_not_a_hole() {
    let mut site = Site::new("resumed");
    let first = site.back_up(1);
    site.write(4);
    site.send(&mut site.stream().unwrap());
    site.write(4);
    let second = site.back_up(2);
    site.write(4);
    // A broker that cannot read its log where the archive ends resumes at the newest backup.
    site.send(&mut site.resume(true).unwrap());
    assert_eq!(verify(&site.store, first).unwrap().log_to_ms, Some(4999));
    assert_eq!(verify(&site.store, second).unwrap().log_to_ms, Some(14_500));
}

#[test]
fn a_corrupt_backup_does_not_block_the_others() {
    let (mut site, [first, second]) = two_backups("neighbours");
    let root = site.directory.0.join("store");
    for name in ["backups/2/complete", "backups/2/partition-1"] {
        corrupt(&root.join(name));
    }
    assert_eq!(restore(&site, RestoreTarget::Time(20_000, None)), Ok(20));
    assert_eq!(restore(&site, RestoreTarget::Latest), Ok(26));
    let warnings = RestorePoint::find(&site.store, RestoreTarget::Latest).unwrap().warnings;
    assert!(warnings.concat().contains("backups/2/complete"), "{warnings:?}");
    assert!(restore(&site, RestoreTarget::Time(20_000, Some(second))).is_err());
    assert_eq!(verify(&site.store, first).unwrap().log_to_ms, Some(26_500));
    let states: Vec<State> = list(&site.store).unwrap().into_iter().map(|backup| backup.state).collect();
    assert!(matches!(&states[..], [State::Complete, State::Failed(reason)] if reason.contains("2/complete")));

    // Archiving, new backups and deletion continue, and nothing that the corrupt backup may need is removed.
    archive_pieces(&mut site);
    let third = site.back_up(3);
    let counts = || (files(&root.join("chunks")).len(), site.pieces().len());
    let before = counts();
    assert!(delete(&site.store, first, "a test").unwrap());
    assert_eq!(counts(), before);
    assert!(delete(&site.store, second, "a test").unwrap());
    assert_eq!(counts(), (1, 0));
    verify(&site.store, third).unwrap();
}

#[test]
fn corrupt_bookkeeping_does_not_block_a_restore() {
    let (site, [_, second]) = two_backups("bookkeeping");
    let root = site.directory.0.join("store");
    assert_eq!(join_copy(&site.store, second, 7, BrokerId(0), 10).unwrap(), 1);
    corrupt(&root.join("backups/2/restored-0000000000000007-1-0"));
    assert_eq!(join_copy(&site.store, second, 7, BrokerId(0), 11).unwrap(), 2);

    corrupt(&root.join(format!("log/{CLUSTER:016x}/reached-0")));
    fs::write(root.join("lock"), "").unwrap();
    assert_eq!(restore(&site, RestoreTarget::Time(20_000, None)), Ok(20));
    assert_eq!(list(&site.store).unwrap().len(), 2);
    site.send(&mut site.stream().unwrap());
    assert_eq!(verify(&site.store, second).unwrap().log_to_ms, Some(26_500), "the mark was written again");

    let begin = || Creation::begin(&site.store, BackupId::new(3).unwrap(), "broker 0");
    assert!(begin().is_err(), "a lock that cannot be read may be in use");
    let lock = fs::File::options().write(true).open(root.join("lock")).unwrap();
    lock.set_modified(SystemTime::now() - Duration::from_secs(600)).unwrap();
    begin().unwrap();
}

#[test]
fn an_interrupted_initialization_is_completed() {
    let mut site = Site::new("empty-marker");
    let marker = site.directory.0.join("store/tidemill-backups");
    fs::create_dir_all(marker.parent().unwrap()).unwrap();
    fs::write(&marker, "").unwrap();
    site.back_up(1);
    assert!(!fs::read(&marker).unwrap().is_empty());
}

#[test]
fn a_restore_finds_pieces_that_were_merged_after_it_listed_them() {
    let mut site = Site::new("merged");
    site.back_up(1);
    let mut stream = site.stream().unwrap();
    site.write(2);
    site.send(&mut stream);
    let (restore_point, listed) =
        (RestorePoint::find(&site.store, RestoreTarget::Latest).unwrap(), site.pieces());
    site.write(3);
    site.send(&mut stream);
    assert!(!listed[0].exists());
    let directory = site.directory.0.join("new");
    restore_point
        .restore_partition(&site.store, PartitionId::FIRST, &directory, CLUSTER + 1, &Progress::default())
        .unwrap();
    assert_eq!(open(&directory, CLUSTER + 1).1.last_index().get(), 3);
}
