//! A consumer that follows the end of the log reads from the writer's memory.

use std::path::Path;

use tidemill_core::io::Io;
use tidemill_core::io::sim::SimDisk;
use tidemill_journal::{Journal, LogHold, LogPosition};

use crate::common::{Driver, assert_same, options, read_all, records_of};

/// An empty log, and the hold of a consumer that does not follow it yet.
fn held_log(io: &mut dyn Io) -> (Driver<'_>, LogHold) {
    let (journal, _) = Journal::open(io, Path::new("log"), options()).unwrap();
    let hold = journal.handle().hold(1, u64::MAX, false);
    (Driver::new(io, journal), hold)
}

/// Writes so many blocks of one entry, and returns the operations of the disk that reading them takes.
fn operations_for(driver: &mut Driver<'_>, disk: &SimDisk, count: u64, bytes: usize) -> u64 {
    let first = driver.journal.last_index().get() + 1;
    for _ in 0..count {
        driver.append_and_wait(1, bytes).unwrap();
    }
    let before = disk.index();
    let expected: Vec<_> = (first..first + count).map(|index| (index, records_of(index, bytes))).collect();
    assert_same(&read_all(driver.journal.handle().reader(), first), &expected);
    disk.index() - before
}

#[test]
fn what_a_follower_has_not_read_stays_in_memory_up_to_a_bound() {
    let disk = SimDisk::new(1);
    let mut io = disk.io(16);
    let (mut driver, hold) = held_log(&mut io);
    assert!(operations_for(&mut driver, &disk, 100, 500) > 0, "nobody follows yet");
    hold.read_on_from(101);
    assert_eq!(operations_for(&mut driver, &disk, 100, 500), 0);
    hold.read_on_from(201);
    assert!(operations_for(&mut driver, &disk, 1_100, 10_000) > 0, "that is more than is kept");
    hold.read_on_from(1_301);
    assert_eq!(operations_for(&mut driver, &disk, 100, 10_000), 0);
    drop(hold);
    assert!(operations_for(&mut driver, &disk, 100, 500) > 0, "nobody follows any more");
}

#[test]
fn entries_that_were_truncated_are_not_read_from_memory() {
    let disk = SimDisk::new(2);
    let mut io = disk.io(16);
    let (mut driver, hold) = held_log(&mut io);
    hold.read_on_from(1);
    operations_for(&mut driver, &disk, 50, 500);
    let kept = driver.journal.handle().reader().next().unwrap().expect("it is there").header;
    let (chain, next_position) = (Some(kept.checksum), kept.next_position().expect("sound"));
    driver.journal.truncate_after(LogPosition { index: 1, chain, term: 1, next_position });
    driver.durable = 1;
    assert_eq!(operations_for(&mut driver, &disk, 50, 700), 0);
}
