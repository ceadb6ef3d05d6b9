//! Reads a log in batches of records.

use tidemill_journal::{Entry, JournalHandle, ReadError, Reader};
use tidemill_record::{Malformed, RawRecord, RecordView, compact};

use crate::limits::SINK_BATCH_BYTES;
use crate::{Gap, SinkPosition};

/// The records of consecutive log entries.
#[derive(Debug, Default)]
pub struct Batch {
    bytes: Vec<u8>,
    /// The offset in `bytes` of the last entry that has records.
    last_entry: usize,
    position: Option<SinkPosition>,
}

impl Batch {
    /// Creates a batch from the encoded records of the entries up to `position`.
    pub fn new(bytes: Vec<u8>, position: SinkPosition) -> Self {
        Self { bytes, last_entry: 0, position: Some(position) }
    }

    /// The position of a sink after it has consumed this batch.
    pub fn position(&self) -> SinkPosition {
        self.position.expect("a batch that is delivered has a position")
    }

    /// Iterates over the records in order, and stops after a malformed one.
    pub fn records(&self) -> impl Iterator<Item = Result<RecordView<'_>, Malformed>> {
        tidemill_record::records(&self.bytes)
    }

    /// Like [`Self::records`], but skips the records that `is_wanted` rejects without decoding them.
    pub fn records_where(
        &self,
        is_wanted: impl Fn(RawRecord<'_>) -> bool,
    ) -> impl Iterator<Item = Result<RecordView<'_>, Malformed>> {
        let mut left = &self.bytes[..];
        std::iter::from_fn(move || {
            while let Some((record, rest)) = RawRecord::split_first(left)
                && !is_wanted(record)
            {
                left = rest;
            }
            let read = tidemill_record::records(left).next()?;
            left = RawRecord::split_first(left).map_or(&[], |(_, rest)| rest);
            Some(read)
        })
    }

    /// The time of its last record, epoch ms.
    pub fn last_timestamp(&self) -> Option<i64> {
        let records = tidemill_record::records(&self.bytes[self.last_entry..]);
        records.filter_map(Result::ok).last().map(|record| record.header.timestamp)
    }

    /// The part from the first record with this timestamp or a later one; `None` if there is no such record.
    pub fn since(&self, time_ms: i64) -> Option<Self> {
        let mut rest = self.bytes.as_slice();
        while let Ok((record, length)) = RecordView::read(rest)
            && record.header.timestamp < time_ms
        {
            rest = &rest[length..];
        }
        (!rest.is_empty()).then(|| Self::new(rest.to_vec(), self.position()))
    }

    /// The encoded records.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The size of the encoded records.
    pub fn byte_count(&self) -> usize {
        self.bytes.len()
    }

    fn add(&mut self, entry: &Entry<'_>, next_position: i64) {
        if !entry.records().is_empty() {
            self.last_entry = self.bytes.len();
        }
        compact::expand_into(entry.records(), &mut self.bytes);
        let (index, chain) = (entry.header.index, Some(entry.header.checksum));
        self.position = Some(SinkPosition { index, next_position, chain });
    }
}

/// The result of reading the log after a sink's position.
#[derive(Debug)]
pub enum Next {
    /// The sink has read all committed entries.
    End,
    /// The caller's batch was filled with records.
    Records,
    /// The next entries are no longer in the log. The sink can resume at the given position.
    Gap(Gap, SinkPosition),
    /// The next entries are corrupt or unreadable. Reading can resume at `next_index`.
    Unreadable { reason: String, next_index: u64 },
    /// The log has diverged from the one that the sink was reading.
    Diverged,
}

/// Fills `batch` with the committed records after `position`, up to entry `last` if it is given.
pub fn next(journal: &JournalHandle, position: SinkPosition, last: Option<u64>, batch: &mut Batch) -> Next {
    batch.bytes.clear();
    // A batch grows to the size of the largest entry.
    batch.bytes.shrink_to(2 * SINK_BATCH_BYTES);
    batch.last_entry = 0;
    batch.position = None;
    if journal.readable_index() <= position.index {
        // A log that has lost its tail will reuse those indexes for different entries.
        return if journal.durable_index() < position.index { Next::Diverged } else { Next::End };
    }
    // A long-lived reader would pin its segment while the sink is idle.
    let mut reader = journal.reader();
    match fill(&mut reader, position, last, batch) {
        Ok(next) => next,
        Err(error) if batch.position.is_some() => {
            tracing::debug!("ending the batch before an unreadable entry: {error}");
            Next::Records
        }
        Err(error) => failed(position, &error),
    }
}

/// The committed records after `position`, up to entry `last` if it is given; `None` if this log does not have them.
pub fn read_batch(journal: &JournalHandle, position: SinkPosition, last: Option<u64>) -> Option<Batch> {
    let mut batch = Batch::default();
    matches!(next(journal, position, last, &mut batch), Next::Records).then_some(batch)
}

/// The position before the oldest retained record.
pub fn oldest_position(journal: &JournalHandle) -> SinkPosition {
    match journal.reader().seek_index(1).map_err(|error| failed(SinkPosition::START, &error)) {
        Err(Next::Gap(_, position)) => position,
        _ => SinkPosition::START,
    }
}

/// The timestamp of the first retained record after entry `index`; `None` if there is none, or if it cannot be read.
pub(crate) fn first_timestamp_after(journal: &JournalHandle, index: u64) -> Option<i64> {
    let (mut reader, mut bytes) = (journal.reader(), Vec::new());
    reader.seek_index((index + 1).max(journal.first_index())).ok()?;
    while bytes.is_empty() {
        compact::expand_into(reader.next().ok()??.records(), &mut bytes);
    }
    Some(RecordView::read(&bytes).ok()?.0.header.timestamp)
}

/// The timestamp of the record at `position`, which need not be committed; `None` if the log ends before it.
///
/// # Errors
/// The record has been removed, or cannot be read.
pub fn timestamp_at(journal: &JournalHandle, position: i64) -> Result<Option<i64>, ReadError> {
    let (mut reader, mut bytes) = (journal.log_reader(), Vec::new());
    reader.seek_position(position)?;
    while bytes.is_empty() {
        let Some(entry) = reader.next()? else { return Ok(None) };
        compact::expand_into(entry.records(), &mut bytes);
    }
    let mut headers = tidemill_record::records(&bytes).flatten().map(|record| record.header);
    Ok(headers.find(|header| header.position == position).map(|header| header.timestamp))
}

/// The position after entry `index`, without a chain value. Its `next_position` is only an estimate if no committed
/// record follows, so it is suitable for the status of a sink, but not for reading.
pub fn position_after(journal: &JournalHandle, index: u64) -> SinkPosition {
    let next_position = || {
        let mut reader = journal.reader();
        reader.seek_index(index + 1).ok()?;
        loop {
            let header = reader.next().ok()??.header;
            if header.record_count > 0 {
                return Some(header.first_position);
            }
        }
    };
    let next_position = if index < journal.first_index() {
        Some(journal.first_position())
    } else {
        (index < journal.readable_index()).then(next_position).flatten()
    };
    SinkPosition {
        index,
        next_position: next_position.unwrap_or_else(|| journal.written_position()),
        chain: None,
    }
}

fn fill(
    reader: &mut Reader,
    position: SinkPosition,
    last: Option<u64>,
    batch: &mut Batch,
) -> Result<Next, ReadError> {
    reader.seek_index(position.index + 1)?;
    let mut next_position = position.next_position;
    while batch.bytes.len() < SINK_BATCH_BYTES {
        let Some(entry) = reader.next()? else { break };
        let header = entry.header;
        let is_first = batch.position.is_none();
        if is_first && position.chain.is_some_and(|chain| chain != header.chain_before) {
            return Ok(Next::Diverged);
        }
        if header.record_count > 0 && header.first_position != next_position {
            // Positions jump forward after corrupt entries were skipped.
            return Ok(match (is_first, header.first_position > next_position) {
                (true, true) => gap_to(position, header.index, header.first_position),
                (true, false) => Next::Diverged,
                (false, _) => Next::Records,
            });
        }
        next_position = header.next_position().unwrap_or(next_position);
        batch.add(&entry, next_position);
        if last == Some(header.index) {
            break;
        }
    }
    Ok(if batch.position.is_some() { Next::Records } else { Next::End })
}

fn failed(position: SinkPosition, error: &ReadError) -> Next {
    match error {
        // Positions only grow within one log.
        ReadError::Compacted { first_position, .. } if *first_position < position.next_position => {
            Next::Diverged
        }
        ReadError::Compacted { first_index, first_position } => {
            gap_to(position, *first_index, *first_position)
        }
        ReadError::Damaged(range) => {
            Next::Unreadable { reason: error.to_string(), next_index: range.last_index + 1 }
        }
        ReadError::Io(_) => Next::Unreadable { reason: error.to_string(), next_index: position.index + 1 },
    }
}

fn gap_to(position: SinkPosition, first_index: u64, first_position: i64) -> Next {
    let gap = Gap { first_position: position.next_position, last_position: first_position - 1 };
    Next::Gap(gap, SinkPosition { index: first_index - 1, next_position: first_position, chain: None })
}
