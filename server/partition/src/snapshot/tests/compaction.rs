//! Superfluous segments of the log stay while they may be written again.

use std::sync::LazyLock;

use tidemill_core::io::sim::{SimDisk, SimRandom, SimTime};

use super::life::{Course, Life, Setup};

/// The bytes of segments that no start needs.
fn spare_bytes(life: &Life<'_>) -> u64 {
    let (log, covered) = (life.journal.handle(), life.snapshots.covered());
    covered.map_or(0, |covered| log.segment_bytes() - log.bytes_from(covered.index + 1))
}

/// Lives until there are spare segments. Then `end` has to remove them.
fn check_end_of_spare_segments(end: impl FnOnce(&mut Life<'_>, &SimTime)) {
    static COURSE: LazyLock<Course> = LazyLock::new(|| Course::new(3, 3_000));
    let course = &*COURSE;
    let (mut random, time) = (SimRandom::new(1), SimTime::new());
    let mut setup = Setup::new(&mut random);
    setup.settings.log_bytes = 8 * setup.options.segment_bytes_max;
    let disk = SimDisk::with_time(1, time.clone());
    let mut life = Life::open(&disk, &setup, course).expect("an empty disk");
    while spare_bytes(&life) == 0 {
        assert!(life.committed < course.len(), "none stayed: {:?}", life.snapshots.status());
        assert!(life.run_until(&mut random, life.committed + 1));
    }
    let spare = spare_bytes(&life);
    assert!(spare <= 2 * life.snapshots.status().newest_bytes, "{spare} bytes");
    time.advance_to(time.now_ns() + 50_000_000_000);
    life.drive();
    assert_eq!(spare_bytes(&life), spare, "a short pause is no reason");
    end(&mut life, &time);
    life.drive();
    assert_eq!(spare_bytes(&life), 0);
}

#[test]
fn spare_segments_go_when_the_partition_is_idle() {
    check_end_of_spare_segments(|_, time| time.advance_to(time.now_ns() + 10_000_000_000));
}

#[test]
fn spare_segments_go_when_the_disk_is_full() {
    check_end_of_spare_segments(|life, _| life.snapshots.set_disk_full(true));
}
