//! Logs with a snapshot: reset after it, truncated, and recovered without scanning the covered segments.

use std::path::Path;

use crate::common::{Driver, IDENTITY, assert_same, options, read_all, records_of};
use tidemill_core::ids::Index;
use tidemill_core::io::Io;
use tidemill_core::io::sim::SimDisk;
use tidemill_core::random::Random;
use tidemill_journal::{Journal, LogPosition, OpenError, ReadError};

const DIRECTORY: &str = "/data/journal";

fn open(io: &mut dyn Io) -> Result<Journal, OpenError> {
    Journal::open(io, Path::new(DIRECTORY), options()).map(|(journal, _)| journal)
}

/// A log with `count` entries of 3000 bytes.
fn filled(disk: &SimDisk, count: u64) -> LogPosition {
    let mut io = disk.io(16);
    let journal = open(&mut io).expect("an empty disk");
    let mut driver = Driver::new(&mut io, journal);
    for _ in 0..count {
        driver.append_and_wait(1, 3000).expect("no fault");
    }
    while driver.turn().expect("no fault") {}
    driver.journal.log_end()
}

const ELSEWHERE: LogPosition = LogPosition { index: 500, chain: Some(77), term: 4, next_position: 1001 };

#[test]
fn a_reset_log_continues_after_the_snapshot() {
    for (count, log_position) in
        [(0, ELSEWHERE), (100, ELSEWHERE), (100, LogPosition { index: 40, ..ELSEWHERE })]
    {
        let disk = SimDisk::new(4);
        filled(&disk, count);
        let mut io = disk.io(16);
        let journal = open(&mut io).expect("nothing is damaged");
        let mut driver = Driver::new(&mut io, journal);
        driver.journal.reset_to(log_position);
        assert_eq!(driver.journal.log_end(), log_position);
        assert_eq!(driver.journal.first_index().get(), log_position.index + 1);
        assert_eq!(driver.journal.handle().first_position(), log_position.next_position);
        driver.durable = log_position.index;
        for _ in 0..30 {
            driver.append_and_wait(5, 2000).expect("no fault");
        }
        assert!(!driver.journal.is_resetting(), "what was written was written behind the removal");
        let first = log_position.index + 1;
        let expected: Vec<_> = (first..first + 30).map(|index| (index, records_of(index, 2000))).collect();
        assert_same(&read_all(driver.journal.handle().reader(), first), &expected);
        let refused = driver.journal.handle().reader().seek_index(log_position.index);
        assert!(matches!(refused, Err(ReadError::Compacted { first_index, .. }) if first_index == first));
        drop(driver);
        let journal = open(&mut disk.io(16)).expect("a log of one piece");
        assert_same(&read_all(journal.handle().reader(), first), &expected);
    }
}

/// Opens a log with a snapshot of `log_position`. A log that ends before it is reset.
fn open_behind(disk: &SimDisk, log_position: LogPosition) -> Result<Journal, OpenError> {
    let files = disk.files();
    let mut recovered =
        Journal::recover_after_snapshot(&*files, Path::new(DIRECTORY), &options(), log_position)?;
    if recovered.last.index < log_position.index {
        recovered.restart_at(Path::new(DIRECTORY), log_position);
    }
    Journal::start(files, Path::new(DIRECTORY), options(), recovered).map(|(journal, _)| journal)
}

#[test]
fn a_crash_during_a_reset_leaves_the_old_or_the_new_log() {
    let mut random = Random::new(1);
    for crash_at in 0.. {
        let disk = SimDisk::new(crash_at);
        filled(&disk, 100);
        let mut acknowledged = 0;
        disk.crash_at(disk.index() + crash_at);
        let finished = {
            let mut io = disk.io(16);
            open(&mut io).is_ok_and(|journal| {
                let mut driver = Driver::new(&mut io, journal);
                driver.journal.reset_to(ELSEWHERE);
                driver.durable = ELSEWHERE.index;
                let done = (0..20).all(|_| driver.append_and_wait(5, 2000).is_ok());
                acknowledged = driver.durable;
                done
            })
        };
        if finished {
            assert!(crash_at > 30, "{crash_at} operations");
            return;
        }
        disk.restart(random.next_u64());
        let mut journal = open_behind(&disk, ELSEWHERE).unwrap_or_else(|error| panic!("{crash_at}: {error}"));
        assert!(journal.last_index().get() >= acknowledged.max(ELSEWHERE.index), "crash at {crash_at}");
        assert_eq!(journal.first_index().get(), ELSEWHERE.index + 1, "crash at {crash_at}");
        let first = ELSEWHERE.index + 1;
        let last = journal.last_index().get();
        let expected: Vec<_> = (first..=last).map(|index| (index, records_of(index, 2000))).collect();
        assert_same(&read_all(journal.handle().reader(), first), &expected);
        let mut io = disk.io(16);
        journal = open_behind(&disk, ELSEWHERE).expect("again");
        let mut driver = Driver::new(&mut io, journal);
        driver.append_and_wait(6, 100).expect("it goes on");
    }
}

/// A log position with only the index, which is all that recovery uses.
fn at(index: u64) -> LogPosition {
    LogPosition { index, chain: Some(1), term: 1, next_position: 2 * index as i64 + 1 }
}

#[test]
fn covered_segments_are_not_scanned() {
    let disk = SimDisk::new(8);
    let last = filled(&disk, 200);
    let files = disk.files();
    let recover = |covered: u64| {
        Journal::recover_after_snapshot(&*files, Path::new(DIRECTORY), &options(), at(covered))
            .expect("nothing is damaged that is looked at")
    };
    let whole = recover(0);
    assert!(whole.segments.len() > 5, "{} segments", whole.segments.len());
    for covered in [1, 20, 100, 150, 199, 200, 300] {
        let found = recover(covered);
        assert_eq!((found.last, found.segments.len()), (last, whole.segments.len()), "{covered}");
        assert_eq!(found.report.first_index, 1);
        let handle = found.handle(disk.files(), Path::new(DIRECTORY), &options());
        let expected: Vec<_> = (1..=200).map(|index| (index, records_of(index, 3000))).collect();
        assert_same(&read_all(handle.reader(), 1), &expected);
        for position in [1, 7, 150, 399] {
            let mut reader = handle.reader();
            reader.seek_position(position).expect("there");
            let entry = reader.next().expect("intact").expect("there");
            assert_eq!(entry.header.index, (position as u64).div_ceil(2), "position {position}");
        }
    }
    assert!(recover(150).report.scanned_bytes < whole.report.scanned_bytes / 2);
    // The start does not notice this damage, but a reader does.
    let victim = Path::new(DIRECTORY).join(format!("{:016x}.segment", whole.segments[1].generation));
    disk.corrupt(&victim, 10_000, 1);
    let handle = recover(150).handle(disk.files(), Path::new(DIRECTORY), &options());
    let mut reader = handle.reader();
    let failed = (0..200).find_map(|_| reader.next().err());
    assert!(matches!(failed, Some(ReadError::Damaged(_))), "{failed:?}");
    let refused = Journal::recover(&*files, Path::new(DIRECTORY), &options());
    assert!(matches!(refused, Err(OpenError::Damaged { .. })), "a whole scan sees it");
    // A segment with an unreadable header is scanned.
    disk.corrupt(&victim, 30, 1);
    let refused = Journal::recover_after_snapshot(&*files, Path::new(DIRECTORY), &options(), at(150));
    assert!(matches!(refused, Err(OpenError::Damaged { .. })));
    assert_eq!(IDENTITY.partition, 3);
}

#[test]
fn compaction_keeps_the_retained_log() {
    let disk = SimDisk::new(9);
    filled(&disk, 200);
    let mut io = disk.io(16);
    let mut journal = open(&mut io).expect("nothing is damaged");
    let bytes = journal.handle().segment_bytes();
    assert_eq!(journal.compact_keeping(Index::new(150), bytes), 0);
    assert!(journal.compact_keeping(Index::new(150), bytes / 2) > 0);
    assert!(journal.handle().segment_bytes() >= bytes / 2);
    let first = journal.first_index().get();
    let mut held = journal.handle().reader();
    assert!(held.next().expect("intact").is_some(), "a reader is in the oldest segment");
    assert_eq!(journal.compact_keeping(Index::new(150), 0), 0, "and holds it");
    while held.next_index() < 160 {
        held.next().expect("intact");
    }
    assert!(journal.compact_keeping(Index::new(150), 0) > 0);
    assert!(journal.first_index().get() > first && journal.first_index().get() <= 151);
}

#[test]
fn compaction_respects_holds_up_to_their_limits() {
    let disk = SimDisk::new(9);
    filled(&disk, 200);
    let mut io = disk.io(16);
    let mut journal = open(&mut io).expect("nothing is damaged");
    let handle = journal.handle();
    let bytes = handle.segment_bytes();
    let hold = handle.hold(1, bytes, false);
    assert_eq!(journal.compact_keeping(Index::new(150), 0), 0, "the hold protects the whole log");
    assert_eq!(hold.check(), bytes);
    drop(hold);
    let small = handle.hold(1, bytes / 2, false);
    assert!(journal.compact_keeping(Index::new(150), 0) > 0, "segments beyond the limit are removed");
    let left = handle.segment_bytes();
    assert!(left <= bytes / 2 && left > 0);
    drop(small);
    let strict = handle.hold(1, 0, true);
    assert_eq!(journal.compact_keeping(Index::new(150), 0), 0, "a strict hold keeps everything");
    assert!(!journal.is_hold_exceeded());
    assert!(strict.check() > 0 && journal.is_hold_exceeded());
    strict.move_to(201);
    assert!(strict.check() == 0 && !journal.is_hold_exceeded());
    assert!(journal.compact_keeping(Index::new(150), 0) > 0);
    strict.move_to(1);
    strict.check();
    drop(strict);
    assert!(!journal.is_hold_exceeded(), "a dropped hold has no effect");
}

/// Cuts a log of 1.2 MB to its last entry and writes 0.9 MB more. Returns the new segments that were no recycled ones, and the
/// size of the log right after the cut.
fn cut_and_write(spare_bytes: u64) -> (u64, u64) {
    let disk = SimDisk::new(9);
    let mut io = disk.io(16);
    let journal = open(&mut io).expect("an empty disk");
    let mut driver = Driver::new(&mut io, journal);
    for _ in 0..300 {
        driver.append_and_wait(1, 3000).expect("no fault");
    }
    let (before, longest) = (driver.journal.status(), driver.journal.handle().segment_bytes());
    let zeroed_before = before.segment_count - before.recycled_count;
    assert!(driver.journal.compact_gradually(Index::new(299), 0, spare_bytes) > 0);
    let cut_bytes = driver.journal.handle().segment_bytes();
    for _ in 0..225 {
        driver.append_and_wait(1, 3000).expect("no fault");
        driver.journal.compact_gradually(Index::new(299), 0, spare_bytes);
        assert!(driver.journal.handle().segment_bytes() <= longest, "spare segments take no more room");
    }
    let (first, status) = (driver.journal.first_index().get(), driver.journal.status());
    let expected: Vec<_> = (first..=525).map(|index| (index, records_of(index, 3000))).collect();
    assert!(first <= 300, "what is needed stays");
    assert_same(&read_all(driver.journal.handle().reader(), first), &expected);
    (status.segment_count - status.recycled_count - zeroed_before, cut_bytes)
}

#[test]
fn a_log_that_is_cut_far_is_not_written_twice() {
    const SEGMENT: u64 = 128 * 1024;
    let (without, all) = (cut_and_write(0), cut_and_write(u64::MAX));
    assert!(without.0 >= 5 && all.0 <= 1, "only the one that was ready is new: {without:?}, {all:?}");
    assert_eq!(cut_and_write(3 * SEGMENT).1, without.1 + 3 * SEGMENT, "no more stay than are allowed");
}
