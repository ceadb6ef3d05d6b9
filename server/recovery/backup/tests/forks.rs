//! The latest state of a store that several related clusters have written to.

use std::sync::Arc;

use tidemill_backup::{
    BackupId, DivergenceCheck, RestorePoint, RestoreTarget, StoreContents, record_restore,
};
use tidemill_cluster::Lineage;

use crate::archive::Site;
use crate::corruption::{archive_pieces, restore};
use crate::log::CLUSTER;

/// A cluster that is restored from the newest backup of `parent`, and shares its store.
fn child_of(parent: &Site, name: &str, id: u64) -> Site {
    let origin = RestorePoint::find(&parent.store, RestoreTarget::Latest).unwrap();
    record_restore(&parent.store, &origin, id).unwrap();
    let lineage = origin.metadata.lineage().child(id, origin.metadata.id.get(), None);
    let mut child = Site::with_lineage(&format!("{name}-{id}"), Some(lineage));
    (child.store, child.now_ms) = (Arc::clone(&parent.store), parent.now_ms);
    child
}

/// A cluster with backup 1 and the log up to entry 13, and its copy.
pub fn restored_pair(name: &str) -> (Site, Site) {
    let mut original = Site::with_lineage(name, Some(Lineage::of_log(CLUSTER, false)));
    original.back_up(1);
    archive_pieces(&mut original);
    let copy = child_of(&original, name, 20);
    (original, copy)
}

fn latest_backup(site: &Site) -> Result<u64, String> {
    let found = RestorePoint::find(&site.store, RestoreTarget::Latest);
    found.map(|point| point.metadata.id.get()).map_err(|error| error.to_string())
}

#[test]
fn a_restored_cluster_succeeds_one_that_has_stopped_whatever_its_clock_shows() {
    let (original, mut restored) = restored_pair("succession");
    restored.now_ms = 0;
    restored.back_up(5);
    assert_eq!(latest_backup(&original), Ok(5));
    child_of(&restored, "succession", 21).back_up(3);
    assert_eq!(latest_backup(&original), Ok(3));
}

#[test]
fn latest_is_refused_if_the_original_has_written_after_the_restore() {
    let (mut production, mut drill) = restored_pair("fork");
    archive_pieces(&mut production);
    // The drill starts only after production has stopped.
    drill.now_ms = 100_000;
    drill.back_up(2);
    let refused = latest_backup(&production).unwrap_err();
    let choices =
        ["cluster 0000000000000007 has backup 1", "0000000000000014 (restored from backup 1) has backup 2"];
    assert!(choices.iter().all(|choice| refused.contains(choice)), "{refused}");
    let latest_of = |id| restore(&production, RestoreTarget::LatestOf(BackupId::new(id).unwrap()));
    assert_eq!((latest_of(1), latest_of(2)), (Ok(25), Ok(1)));
}

#[test]
fn a_time_that_two_clusters_cover_needs_a_backup_id() {
    let (mut production, mut drill) = restored_pair("fork-time");
    drill.back_up(2);
    drill.write(3);
    drill.send(&mut drill.stream().unwrap());
    archive_pieces(&mut production);
    let refused = restore(&production, RestoreTarget::Time(16_000, None)).unwrap_err();
    assert!(refused.contains("backup 1 of cluster") && refused.contains("backup 2 of cluster"), "{refused}");
    assert_eq!(restore(&production, RestoreTarget::Time(16_000, BackupId::new(1))), Ok(16));
    assert_eq!(restore(&production, RestoreTarget::Time(20_000, None)), Ok(20));
}

#[test]
fn a_backup_after_the_rollback_of_a_disk_is_the_newest_although_its_position_is_lower() {
    let mut site = Site::new("rollback");
    site.write(10);
    site.back_up(1);
    let mut rolled_back = Site::new("rolled-back");
    (rolled_back.store, rolled_back.now_ms) = (Arc::clone(&site.store), site.now_ms);
    for id in [2, 3] {
        rolled_back.back_up(id);
        assert_eq!(latest_backup(&site), Ok(id));
    }
}

#[test]
fn a_copy_of_a_disk_that_writes_to_the_store_is_noticed_and_forks_the_history() {
    let (mut production, mut copy) = (Site::new("copied"), Site::new("copy"));
    let mut check = DivergenceCheck::default();
    let mut has_foreign_write = |site: &Site| {
        let stored = StoreContents::read(&site.store, CLUSTER).unwrap();
        check.has_foreign_write(&stored, Some(&site.journal.handle()), true)
    };
    assert!(!has_foreign_write(&production));
    production.back_up(1);
    archive_pieces(&mut production);
    assert!(!has_foreign_write(&production));

    copy.store = Arc::clone(&production.store);
    copy.write(40);
    copy.now_ms = production.now_ms;
    copy.back_up(2);
    assert!(has_foreign_write(&production) && !has_foreign_write(&production));
    archive_pieces(&mut production);
    let refused = latest_backup(&production).unwrap_err();
    assert!(
        refused.contains("backup 2 is the newest") && refused.contains("continues backup 1"),
        "{refused}"
    );
    let latest_of = |id| restore(&production, RestoreTarget::LatestOf(BackupId::new(id).unwrap()));
    assert_eq!((latest_of(1), latest_of(2)), (Ok(25), Ok(41)));
}
