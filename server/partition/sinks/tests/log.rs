//! A log of numbered records.

use std::path::Path;

use tidemill_core::ids::{Index, Term};
use tidemill_core::io::sim::SimDisk;
use tidemill_core::io::{Io, Token};
use tidemill_journal::{Identity, Journal, JournalHandle, Options};
use tidemill_record::{
    FLAG_PROCESSED, JobIntent, RecordHeader, RecordType, RejectionType, ValueType, put_record,
};

pub struct Log {
    io: Box<dyn Io>,
    journal: Journal,
    disk: SimDisk,
}

fn options() -> Options {
    let mut options = Options::new(Identity { cluster: 7, partition: 1 }, Token::new(1, 0));
    options.segment_bytes_min = 64 * 1024;
    options.segment_bytes_max = 64 * 1024;
    options
}

impl Log {
    pub fn new(seed: u64) -> Self {
        let disk = SimDisk::new(seed);
        let mut io = disk.io(16);
        let (journal, _) = Journal::open(&mut io, Path::new("/log"), options()).expect("an empty disk");
        Self { io: Box::new(io), journal, disk }
    }

    pub fn handle(&self) -> JournalHandle {
        self.journal.handle()
    }

    /// Appends `entry_count` entries with two records each.
    pub fn append(&mut self, entry_count: u32, body_bytes: usize) {
        self.append_records(entry_count, 2, body_bytes);
    }

    pub fn append_records(&mut self, entry_count: u32, record_count: u32, body_bytes: usize) {
        for _ in 0..entry_count {
            let first = self.journal.next_position();
            let mut bytes = Vec::new();
            for position in first.get()..first.get() + i64::from(record_count) {
                put_record(&mut bytes, &header(position), "", |out| out.resize(out.len() + body_bytes, 7));
            }
            self.journal.append(Term::new(1), first, &bytes, record_count).expect("the journal is not full");
            self.settle();
        }
    }

    /// Appends entries without records.
    pub fn append_empty(&mut self, entry_count: u32) {
        self.append_records(entry_count, 0, 0);
    }

    fn settle(&mut self) {
        let mut completions = Vec::new();
        while !self.journal.is_idle() {
            self.journal.submit(&mut *self.io, 0).expect("submits");
            self.io.wait(None, &mut completions).expect("no crash");
            for completion in completions.drain(..) {
                self.journal.on_completion(&mut *self.io, completion).expect("no fault");
            }
        }
    }

    /// Compacts the log as if a snapshot covered all of it.
    pub fn compact(&mut self) -> usize {
        let last = self.journal.last_index().get();
        self.journal.compact_keeping(Index::new(last), 0)
    }

    pub fn has_recovering_consumer(&self) -> bool {
        self.journal.has_recovering_consumer()
    }

    pub fn is_hold_exceeded(&self) -> bool {
        self.journal.is_hold_exceeded()
    }

    /// Flips a bit in the segment with this number (from 1). A second call repairs it.
    pub fn corrupt(&mut self, segment: u64, offset: usize) {
        self.disk.corrupt(&Path::new("/log").join(format!("{segment:016x}.segment")), offset, 1);
    }
}

fn header(position: i64) -> RecordHeader {
    RecordHeader {
        position,
        key: position * 10,
        source_position: -1,
        timestamp: 1_000,
        operation_reference: -1,
        value_type: ValueType::Job,
        intent: JobIntent::Created.into(),
        record_type: RecordType::Event,
        rejection_type: RejectionType::NullVal,
        record_version: 1,
        flags: FLAG_PROCESSED,
    }
}
