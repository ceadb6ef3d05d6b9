//! Reads committed entries for lagging followers on the helper thread, one range at a time.

use std::ops::RangeInclusive;
use std::task::Poll;

use tidemill_core::io::Waker;
use tidemill_journal::{Journal, ReadError, Reader};

use crate::snapshot::{Helper, Task};

/// The entries of a range, or the index and the error of an unreadable one. `None` if the log ends within the range.
type Entries = Result<Option<Vec<u8>>, (u64, ReadError)>;
type ReadTask = Task<(Reader, Entries)>;

#[derive(Default)]
pub(super) struct CatchUpReads {
    /// The reader of the last range. It keeps its segment open for the next one.
    reader: Option<Reader>,
    running: Option<(RangeInclusive<u64>, ReadTask)>,
    is_used: bool,
}

impl CatchUpReads {
    /// Returns the entries once they have been read. `waker` is woken when the call should be repeated.
    pub(super) fn poll(
        &mut self,
        range: RangeInclusive<u64>,
        journal: &Journal,
        helper: &Helper,
        waker: &Waker,
    ) -> Poll<Entries> {
        self.is_used = true;
        loop {
            let (running, task) = self.running.get_or_insert_with(|| {
                let (mut reader, range) =
                    (self.reader.take().unwrap_or_else(|| journal.handle().log_reader()), range.clone());
                (
                    range.clone(),
                    helper.run(waker.clone(), move || {
                        let entries = read(&mut reader, range);
                        (reader, entries)
                    }),
                )
            });
            let (is_requested, Some((reader, entries))) = (*running == range, task.poll()) else {
                return Poll::Pending;
            };
            (self.reader, self.running) = (Some(reader), None);
            if is_requested {
                return Poll::Ready(entries);
            }
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.running.as_ref().is_some_and(|(_, task)| task.is_busy())
    }

    /// Releases the reader and any result, if `force` is set or there was no request since the last call.
    pub(super) fn close_if_idle(&mut self, force: bool) {
        if force || !std::mem::take(&mut self.is_used) && !self.is_busy() {
            *self = Self::default();
        }
    }
}

fn read(reader: &mut Reader, range: RangeInclusive<u64>) -> Entries {
    let (mut bytes, first) = (Vec::new(), *range.start());
    if reader.next_index() != first {
        reader.seek_index(first).map_err(|error| (first, error))?;
    }
    for index in range {
        let Some(entry) = reader.next().map_err(|error| (index, error))? else { return Ok(None) };
        entry.write_to(&mut bytes);
    }
    Ok(Some(bytes))
}
