//! A journal on a simulated disk, for the tests of the readers.

use std::path::Path;

use tidemill_core::ids::Term;
use tidemill_core::io::sim::SimDisk;
use tidemill_core::io::{Io, Token};
use tidemill_journal::{Identity, Journal, JournalHandle, Options};

/// The directory of the journal.
pub(crate) const LOG_PATH: &str = "/log";

/// Writes `count` entries. `entry` gets the number and first position of each, and returns its records and their count.
pub(crate) fn write_journal(
    disk: &SimDisk,
    count: u64,
    entry: impl Fn(u64, i64) -> (Vec<u8>, u32),
) -> JournalHandle {
    let path = Path::new(LOG_PATH);
    let options = Options::new(Identity { cluster: 1, partition: 1 }, Token::new(1, 0));
    let mut io = disk.io(16);
    let (mut journal, _) = Journal::open(&mut io, path, options.clone()).expect("an empty disk");
    let mut completions = Vec::new();
    for number in 0..count {
        let position = journal.next_position();
        let (bytes, record_count) = entry(number, position.get());
        journal.append(Term::new(1), position, &bytes, record_count).expect("room");
        while !journal.is_idle() {
            journal.submit(&mut io, 0).expect("submits");
            io.wait(None, &mut completions).expect("no crash");
            for completion in completions.drain(..) {
                journal.on_completion(&mut io, completion).expect("no fault");
            }
        }
    }
    drop(journal);
    Journal::inspect(disk.io(16).files(), path, &options).expect("undamaged").0
}
