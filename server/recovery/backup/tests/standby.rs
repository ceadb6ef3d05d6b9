//! A mirror follows a store through crashes, gaps and corruption, and a promotion is refused when it is unsafe.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidemill_backup::standby::{Layout, Member, Mirror, Plan, Promotion, RecoveryPoint, Status, Updater};
use tidemill_backup::{BackupError, BackupId, Mark, Progress, delete, list, save_marks};
use tidemill_core::ids::{BrokerId, PartitionId};

use crate::archive::Site;
use crate::clocks::TWO_HOURS_MS;
use crate::forks::restored_pair;
use crate::log::{CLUSTER, open, verify};

/// A standby broker whose clock follows that of the site.
struct Standby {
    directory: PathBuf,
    mirror: Arc<Mirror>,
    updater: Updater,
    now_ms: i64,
    free_bytes: u64,
}

impl Standby {
    fn open(site: &Site) -> Self {
        let directory = site.directory.0.join("standby");
        std::fs::create_dir_all(&directory).unwrap();
        let mirror = Arc::new(Mirror::open(&directory, None).unwrap());
        Self {
            directory,
            updater: Updater::new(Arc::clone(&mirror)),
            mirror,
            now_ms: 0,
            free_bytes: u64::MAX,
        }
    }

    /// Two rounds, because a gap is only reported by the second one.
    fn update(&mut self, site: &Site) -> Result<Status, BackupError> {
        self.now_ms = site.now_ms + 500;
        for _ in 0..2 {
            while self.updater.update(&site.store, self.now_ms, self.free_bytes)? {}
        }
        Ok(self.mirror.status(BrokerId(0), self.now_ms))
    }

    /// Restores the reported point and returns its last entry. Entry N of a site is written in second N.
    fn restored(&self) -> u64 {
        let Some(point) = self.mirror.status(BrokerId(0), 0).latest() else { return 0 };
        let (restore_point, directory) =
            (self.mirror.restore_point(point).unwrap(), self.directory.join("restored"));
        restore_point
            .restore_partition(
                self.mirror.store(),
                PartitionId::FIRST,
                &directory,
                CLUSTER + 1,
                &Progress::default(),
            )
            .unwrap();
        let last = open(&directory, CLUSTER + 1).1.last_index().get();
        std::fs::remove_dir_all(directory).unwrap();
        assert_eq!(last as i64, point.time_ms / 1000, "{point:?}");
        last
    }

    fn risks(&mut self) -> String {
        let plan = Plan::make(std::slice::from_mut(self), 1).unwrap();
        plan.risks.into_iter().map(|risk| risk.reason).collect()
    }
}

impl Member for Standby {
    type Error = String;

    fn refusal(reason: String) -> String {
        reason
    }

    fn status(&mut self) -> Result<Status, String> {
        Ok(self.mirror.status(BrokerId(0), self.now_ms))
    }

    fn check(&mut self, _: RecoveryPoint) -> Result<Layout, String> {
        Ok(Layout { brokers: vec![BrokerId(0)], ..Layout::default() })
    }

    fn accept(&mut self, promotion: &Promotion) -> Result<(), String> {
        self.mirror.accept(promotion).map_err(|error| error.to_string())
    }
}

fn files(path: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(path) else { return vec![path.to_owned()] };
    entries.flat_map(|entry| files(&entry.unwrap().path())).collect()
}

/// Writes five entries and archives them in a piece of their own.
fn advance(site: &mut Site) {
    let mut stream = site.stream().unwrap();
    site.write(5);
    site.send(&mut stream);
}

/// A standby that has backup 1 and the log up to entry 6.
fn following(name: &str) -> (Site, Standby) {
    let mut site = Site::new(name);
    site.back_up(1);
    advance(&mut site);
    let mut standby = Standby::open(&site);
    assert!(standby.update(&site).unwrap().problems.is_empty());
    (site, standby)
}

#[test]
fn a_standby_can_restore_its_reported_point_after_a_crash_at_any_change() {
    let mut site = Site::new("standby-crashes");
    site.back_up(1);
    let (mut stream, mut last, mut crash_count) = (site.stream().unwrap(), 0, 0);
    for id in 2..=4 {
        site.back_up(id);
        site.write(2);
        site.send(&mut stream);
        let directory = Standby::open(&site).directory;
        let before: Vec<_> =
            files(&directory).into_iter().map(|it| (std::fs::read(&it).unwrap(), it)).collect();
        for change_count in 0.. {
            files(&directory).iter().for_each(|path| std::fs::remove_file(path).unwrap());
            before.iter().for_each(|(bytes, path)| std::fs::write(path, bytes).unwrap());
            let mut standby = Standby::open(&site);
            standby.mirror.stop_after(change_count);
            if standby.update(&site).is_ok() {
                break;
            }
            crash_count += 1;
            let mut restarted = Standby::open(&site);
            assert_eq!(
                restarted.mirror.status(BrokerId(0), 0).latest(),
                standby.mirror.status(BrokerId(0), 0).latest()
            );
            assert!(restarted.restored() >= last);
            assert_eq!(restarted.update(&site).unwrap().lag_ms, Some(0));
        }
        last = Standby::open(&site).restored();
    }
    assert!(last == 10 && crash_count > 30, "entry {last}, {crash_count} crashes");
}

#[test]
fn a_standby_keeps_two_backups_and_downloads_each_object_once() {
    let (mut site, mut standby) = following("standby-bounded");
    let mut counts = Vec::new();
    for id in 2..=6 {
        site.back_up(id);
        advance(&mut site);
        standby.update(&site).unwrap();
        counts.push(files(&standby.directory).len());
    }
    assert!(counts.iter().all(|count| *count == counts[0]), "{counts:?}");
    let kept: Vec<BackupId> = list(standby.mirror.store()).unwrap().iter().map(|backup| backup.id).collect();
    assert_eq!(kept.iter().map(|id| id.get()).collect::<Vec<_>>(), [5, 6]);
    assert_eq!(verify(standby.mirror.store(), kept[1]).unwrap().log_to_ms, Some(36_500));
    let objects = site.pieces().into_iter().chain(files(&site.directory.0.join("store/chunks")));
    let stored: u64 = objects.map(|path| path.metadata().unwrap().len()).sum();
    assert_eq!(standby.update(&site).unwrap().downloaded_bytes, stored);
    assert_eq!(Standby::open(&site).update(&site).unwrap().downloaded_bytes, 0);
}

#[test]
fn a_standby_continues_from_a_later_backup_after_pruned_missing_or_corrupt_log() {
    let (mut site, mut standby) = following("standby-gaps");
    advance(&mut site);
    site.back_up(2);
    advance(&mut site);
    assert!(delete(&site.store, BackupId::new(1).unwrap(), "test").unwrap());
    assert!(standby.update(&site).unwrap().problems.is_empty());
    assert_eq!(standby.restored(), 17);
    for (id, expected) in [(3, "has a gap after entry 17"), (4, "is corrupt")] {
        let before = standby.restored();
        advance(&mut site);
        let piece = site.pieces().pop().unwrap();
        advance(&mut site);
        if id == 3 { std::fs::remove_file(piece) } else { std::fs::write(piece, "garbage") }.unwrap();
        let problems = standby.update(&site).unwrap().problems.concat();
        assert!(problems.contains(expected), "{problems}");
        assert_eq!(standby.restored(), before);
        site.back_up(id);
        advance(&mut site);
        assert!(standby.update(&site).unwrap().problems.is_empty());
        assert_eq!(standby.restored(), before + 16);
    }
}

#[test]
fn a_standby_keeps_following_the_log_if_a_new_backup_is_corrupt() {
    let (mut site, mut standby) = following("standby-corrupt");
    site.back_up(2);
    advance(&mut site);
    files(&site.directory.0.join("store/chunks"))
        .iter()
        .for_each(|path| std::fs::write(path, "garbage").unwrap());
    assert!(standby.update(&site).unwrap().problems.concat().contains("cannot copy backup 2"));
    assert_eq!(standby.restored(), 12);
}

#[test]
fn a_standby_ignores_the_marks_of_a_log_that_has_diverged() {
    let (site, mut standby) = following("standby-diverged");
    save_marks(
        &site.store,
        CLUSTER,
        BrokerId(0),
        &[Mark {
            partition: PartitionId::FIRST,
            term: 9,
            index: 5,
            covered_ms: 9000,
            documents: Default::default(),
        }],
    )
    .unwrap();
    assert!(standby.update(&site).unwrap().problems.concat().contains("has a gap"));
    assert_eq!(standby.restored(), 6);
}

#[test]
fn a_standby_leaves_disk_space_for_its_promotion() {
    let (mut site, mut standby) = following("standby-full");
    standby.free_bytes = 1 << 20;
    advance(&mut site);
    assert!(standby.update(&site).unwrap().problems.concat().contains("free disk space"));
    assert_eq!(standby.restored(), 6);
    advance(&mut site);
    site.back_up(2);
    assert_eq!(standby.update(&site).unwrap().recovery_points.len(), 1);
    assert_eq!(standby.restored(), 17);
}

#[test]
fn a_standby_is_safe_to_promote_only_after_it_has_seen_the_primary_stop() {
    let (mut site, mut standby) = following("standby-risks");
    assert!(standby.risks().contains("may still be running"));
    // Requests to the store hang.
    standby.now_ms += 20_000;
    assert!(standby.risks().contains("cannot confirm"));
    site.now_ms += 20_000;
    standby.update(&site).unwrap();
    assert_eq!(standby.risks(), "");
    // A primary whose clock is behind writes a new mark.
    save_marks(
        &site.store,
        CLUSTER,
        BrokerId(0),
        &[Mark {
            partition: PartitionId::FIRST,
            term: 2,
            index: 6,
            covered_ms: 6900,
            documents: Default::default(),
        }],
    )
    .unwrap();
    standby.update(&site).unwrap();
    assert!(standby.risks().contains("may still be running"));
    site.now_ms += 20_000;
    std::fs::remove_dir_all(site.directory.0.join("store")).unwrap();
    assert!(standby.update(&site).is_err() && standby.risks().contains("does not exist"));
    assert_eq!(standby.restored(), 6);
}

#[test]
fn a_standby_has_the_entries_after_a_clock_error() {
    let (mut site, mut standby) = following("standby-clock");
    site.now_ms += TWO_HOURS_MS;
    site.back_up(9);
    site.send(&mut site.stream().unwrap());
    (site.frozen_ms, site.now_ms) = (site.now_ms, site.now_ms - TWO_HOURS_MS);
    let status = standby.update(&site).unwrap();
    assert!(status.problems.concat().contains("clock is ahead"), "{:?}", status.problems);
    assert_eq!(status.latest().unwrap().time_ms, 6500);
    advance(&mut site);
    standby.update(&site).unwrap();
    assert_eq!(standby.restored(), 12);
    site.back_up(2);
    site.frozen_ms = 0;
    advance(&mut site);
    let status = standby.update(&site).unwrap();
    assert_eq!((status.latest().unwrap().backup.get(), status.problems), (2, Vec::new()));
    assert_eq!(standby.restored(), 18);
}

#[test]
fn a_new_standby_does_not_choose_between_forked_histories() {
    let (mut production, mut drill) = restored_pair("standby-fork");
    drill.back_up(2);
    advance(&mut production);
    let status = Standby::open(&production).update(&production).unwrap();
    assert!(status.latest().is_none() && status.problems.concat().contains("have forked"), "{status:?}");
    delete(&production.store, BackupId::new(2).unwrap(), "test").unwrap();
    assert!(Standby::open(&production).update(&production).unwrap().latest().is_some());
}
