//! okaywal: one group of chunks per commit.

use std::io;

use tidemill_bench::journal::{Payloads, Work};

use crate::Commit;

pub(super) struct OkayWal(okaywal::WriteAheadLog);

#[derive(Debug)]
struct NoCheckpoint;

impl okaywal::LogManager for NoCheckpoint {
    fn recover(&mut self, _entry: &mut okaywal::Entry<'_>) -> std::io::Result<()> {
        Ok(())
    }

    fn checkpoint_to(
        &mut self,
        _last: okaywal::EntryId,
        _entries: &mut okaywal::SegmentReader,
        _log: &okaywal::WriteAheadLog,
    ) -> std::io::Result<()> {
        Ok(())
    }
}

impl OkayWal {
    pub(super) fn new(work: &Work) -> io::Result<Self> {
        let directory = work.directory.join("okaywal");
        let log = okaywal::WriteAheadLog::recover(directory, NoCheckpoint);
        log.map(Self)
    }
}

impl Commit for OkayWal {
    fn name(&self) -> &'static str {
        "okaywal"
    }

    fn commit(&mut self, _first: u64, payloads: &Payloads, count: usize) -> io::Result<()> {
        let mut entry = self.0.begin_entry()?;
        for number in 0..count {
            entry.write_chunk(payloads.get(number))?;
        }
        entry.commit().map(drop)
    }
}
