//! The journal of a follower: entries from other replicas, and truncation of conflicting entries during writes.

use crate::common;
use std::path::Path;

use crate::common::{Driver, assert_same, options, read_all};
use tidemill_core::io::sim::SimDisk;
use tidemill_core::random::Random;
use tidemill_journal::{AppendError, EntryHeader, Journal, LogPosition, Reader};

/// All entries of a reader.
fn entries_of(mut reader: Reader) -> Vec<(EntryHeader, Vec<u8>)> {
    let mut entries = Vec::new();
    while let Some(entry) = reader.next().expect("an undamaged log") {
        entries.push((entry.header, entry.payload().to_vec()));
    }
    entries
}

fn place_of(header: &EntryHeader) -> LogPosition {
    LogPosition {
        index: header.index,
        chain: Some(header.checksum),
        term: header.term,
        next_position: header.next_position().expect("sound"),
    }
}

/// Two logs share a prefix. A follower switches between them at random moments, also during writes.
#[test]
fn truncation_during_writes_keeps_the_latest_entries() {
    for seed in 0..300 {
        let mut random = Random::new(seed);
        let (source, disk) = (SimDisk::new(seed), SimDisk::new(seed + 1000));
        let mut io = source.io(16);
        let (journal, _) = Journal::open(&mut io, Path::new("source"), options()).unwrap();
        let mut driver = Driver::new(&mut io, journal);
        let count = 20 + random.below(60);
        let mut own = Vec::new();
        for _ in 0..count {
            driver.append_and_wait(1, random.below(3000) as usize).unwrap();
        }
        own.extend(entries_of(driver.journal.handle().reader()));
        let mut io = disk.io(16);
        let (journal, _) = Journal::open(&mut io, Path::new("follower"), options()).unwrap();
        let mut follower = Driver::new(&mut io, journal);
        let mut outside = follower.journal.handle().log_reader();
        let mut term = 2;
        let mut shared = 0;
        for _ in 0..200 {
            let last = follower.journal.last_index().get();
            match random.below(12) {
                0..=5 if last == shared && last < count => {
                    let (header, bytes) = &own[last as usize];
                    match follower.journal.append_raw(header, bytes) {
                        Ok(index) => shared = index.get(),
                        Err(error) => assert_eq!(error, AppendError::Full),
                    }
                }
                6 | 7 => {
                    // An entry that the source does not have.
                    let _ = follower.append(term, random.below(2000) as usize);
                }
                8 if last > 0 => {
                    let keep = random.below(shared + 1);
                    let log_position = match keep {
                        0 => LogPosition {
                            index: 0,
                            chain: Some(tidemill_journal::chain_start(common::IDENTITY)),
                            term: 0,
                            next_position: 1,
                        },
                        keep => place_of(&own[keep as usize - 1].0),
                    };
                    if keep > follower.journal.durable_index().get() {
                        let found = follower.journal.position_in_memory(keep);
                        assert_eq!(found, Some(log_position), "seed {seed}: entry {keep} is on its way");
                    }
                    follower.journal.truncate_after(log_position);
                    follower.durable = follower.durable.min(keep);
                    outside = follower.journal.handle().log_reader();
                    (shared, term) = (keep, term + 1);
                }
                9 => while outside.next().expect("readable").is_some() {},
                _ => {
                    follower.turn().unwrap();
                }
            }
        }
        // Return to the source.
        let keep = shared;
        if keep > 0 {
            follower.journal.truncate_after(place_of(&own[keep as usize - 1].0));
            follower.durable = follower.durable.min(keep);
            for (header, bytes) in &own[keep as usize..] {
                while !follower.journal.can_append_raw(bytes.len()) {
                    follower.turn().unwrap();
                }
                follower.journal.append_raw(header, bytes).unwrap();
            }
            follower.drain().unwrap();
            let found = entries_of(follower.journal.handle().reader());
            assert!(found == own, "seed {seed}");
            drop(follower);
            let expected = read_all(driver.journal.handle().reader(), 1);
            let (journal, report) = Journal::open(&mut io, Path::new("follower"), options()).unwrap();
            assert_eq!(report.last_index, count, "seed {seed}: {report}");
            assert_same(&read_all(journal.handle().reader(), 1), &expected);
        }
    }
}

#[test]
fn entries_that_do_not_follow_the_log_are_refused() {
    let disk = SimDisk::new(1);
    let mut io = disk.io(16);
    let (journal, _) = Journal::open(&mut io, Path::new("source"), options()).unwrap();
    let mut driver = Driver::new(&mut io, journal);
    (0..3).for_each(|_| assert!(driver.append_and_wait(1, 100).is_ok()));
    let entries = entries_of(driver.journal.handle().reader());
    let mut io = disk.io(16);
    let (mut journal, _) = Journal::open(&mut io, Path::new("follower"), options()).unwrap();
    journal.append_raw(&entries[0].0, &entries[0].1).unwrap();
    let refused = Err(AppendError::DoesNotFollow { found: 3, last: 1 });
    assert_eq!(journal.append_raw(&entries[2].0, &entries[2].1), refused);
    let foreign = EntryHeader { chain_before: 9, ..entries[1].0 };
    let refused = Err(AppendError::DoesNotFollow { found: 2, last: 1 });
    assert_eq!(journal.append_raw(&foreign, &entries[1].1), refused);
    assert_eq!(journal.last_index().get(), 1);
}
