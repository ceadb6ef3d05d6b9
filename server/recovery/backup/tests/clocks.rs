//! Restores and retention after the clock of a leader was ahead. Entry N is written in second N.

use std::fs;

use tidemill_backup::{BackupId, RestoreTarget, StoreContents, list, preview_retention};

use crate::archive::Site;
use crate::corruption::{files, restore};
use crate::log::{CLUSTER, verify};

pub const TWO_HOURS_MS: i64 = 7_200_000;
const TEN_YEARS_MS: i64 = 3650 * 86_400_000;

/// Backup 1 is at entry 1. The clock is ahead for entry 7, which is the cut of backup 9. The log ends at entry 17.
fn after_clock_error(name: &str, error_ms: i64) -> Site {
    let mut site = Site::new(&format!("{name}-{error_ms}"));
    site.back_up(1);
    let mut stream = site.stream().unwrap();
    site.write(5);
    site.send(&mut stream);
    site.now_ms += error_ms;
    site.back_up(9);
    site.send(&mut stream);
    (site.frozen_ms, site.now_ms) = (site.now_ms, site.now_ms - error_ms);
    site.write(10);
    site.send(&mut stream);
    site
}

fn at(site: &Site, time_ms: i64) -> Result<u64, String> {
    restore(site, RestoreTarget::Time(time_ms, None))
}

fn is_refused(site: &Site, time_ms: i64) -> bool {
    at(site, time_ms).is_err_and(|error| error.contains("a clock error"))
}

#[test]
fn latest_has_the_entries_with_frozen_timestamps_and_other_times_are_right_or_refused() {
    for error_ms in [TWO_HOURS_MS, TEN_YEARS_MS] {
        let mut site = after_clock_error("frozen", error_ms);
        assert_eq!(StoreContents::read(&site.store, CLUSTER).unwrap().restorable_ms(), Some(17_500));
        assert_eq!((restore(&site, RestoreTarget::Latest), at(&site, 17_500)), (Ok(17), Ok(17)));
        assert!(at(&site, 5500) == Ok(5) && is_refused(&site, 12_000));
        verify(&site.store, BackupId::new(1).unwrap()).unwrap();

        site.back_up(2);
        site.write(4);
        site.send(&mut site.stream().unwrap());
        assert_eq!(StoreContents::read(&site.store, CLUSTER).unwrap().newest(), BackupId::new(2));
        assert_eq!(restore(&site, RestoreTarget::Latest), Ok(22));
        assert!(is_refused(&site, 20_000));
    }
}

#[test]
fn times_after_a_reset_of_the_timestamps_are_exact() {
    let mut site = after_clock_error("reset", TWO_HOURS_MS);
    site.frozen_ms = 0;
    site.write(5);
    site.send(&mut site.stream().unwrap());
    assert_eq!([at(&site, 3000), at(&site, 18_000), at(&site, 20_500)], [Ok(3), Ok(18), Ok(20)]);
    assert!(is_refused(&site, 17_000));
    assert_eq!(restore(&site, RestoreTarget::Latest), Ok(22));
    let backup = list(&site.store).unwrap().remove(0);
    assert_eq!(backup.log_to_ms, Some(22_500));
    let is_excluded = |ms: i64| backup.unrestorable.iter().any(|(from, to)| (*from..=*to).contains(&ms));
    assert!((7000..18_000).all(is_excluded) && !is_excluded(18_000), "{:?}", backup.unrestorable);
}

#[test]
fn a_time_within_an_error_stays_refused_after_the_clock_has_caught_up() {
    let mut site = after_clock_error("caught-up", TWO_HOURS_MS);
    site.now_ms += TWO_HOURS_MS;
    site.write(2);
    site.send(&mut site.stream().unwrap());
    assert!(is_refused(&site, 12_000));
    assert_eq!(at(&site, TWO_HOURS_MS + 18_000), Ok(18));
}

#[test]
fn the_marks_of_an_earlier_release_show_a_lasting_error() {
    let site = after_clock_error("unrecorded", TWO_HOURS_MS);
    let mut records = files(&site.directory.0.join("store/log"));
    records.retain(|path| path.file_name().unwrap().to_string_lossy().starts_with("ahead-"));
    assert_eq!(records.len(), 1);
    fs::remove_file(&records[0]).unwrap();
    assert_eq!(restore(&site, RestoreTarget::Latest), Ok(17));
    assert!(is_refused(&site, 12_000));
}

#[test]
fn retention_follows_the_order_of_the_log() {
    let mut site = after_clock_error("retention", TEN_YEARS_MS);
    site.back_up(2);
    let preview = |seconds| {
        let found = preview_retention(&site.store, CLUSTER, seconds, 30_000).unwrap();
        (
            Vec::from_iter(found.expired.iter().map(|id| id.get())),
            found.oldest_before_ms,
            found.oldest_after_ms,
        )
    };
    assert_eq!(preview(20), (vec![], Some(1000), Some(1000)));
    assert_eq!(preview(10), (vec![1, 9], Some(1000), Some(18_000)));
    assert_eq!(preview(0), preview(20));
}
