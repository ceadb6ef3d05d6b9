//! Exports one JSON document per record: filters, masks, numbers and batches the records, and isolates those that the
//! target rejects.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::ops::Range;

use serde_json::Value;
use tidemill_record::print::print_record;
use tidemill_record::{RecordHeader, RecordView, compose_key};
use tidemill_sinks::{Batch, Failure, Place};
use tidemill_size::ByteCount;

use crate::exporter::{Context, Exporter};
use crate::limits::EXPORT_BATCH_BYTES_MAX;
use crate::masks;

/// A record as `tidemill records` prints it, with the field `sequence`.
#[derive(Clone, Copy, Debug)]
pub struct Document<'a> {
    pub header: &'a RecordHeader,
    /// One line, without a line break.
    pub json: &'a str,
}

/// Why a write failed as a whole.
#[derive(Debug)]
pub enum WriteError {
    /// A retry may succeed.
    Unavailable(Failure),
    /// The request is too large, or contains an invalid document. It is split until the cause is isolated.
    Rejected(String),
}

impl From<Failure> for WriteError {
    fn from(failure: Failure) -> Self {
        Self::Unavailable(failure)
    }
}

/// A document that the target rejected although it stored the others: its index in the write, and the reason.
pub type Rejection = (usize, String);

/// Writes the documents of one partition to a target.
pub trait Writer: Send {
    /// Returns when the target has stored or rejected each document. There is at least one.
    fn write(&mut self, documents: &[Document<'_>]) -> Result<Vec<Rejection>, WriteError>;
}

/// The size of a write. A single document may exceed `bytes`.
#[derive(Clone, Copy, Debug)]
pub struct BatchSize {
    pub records: usize,
    pub bytes: usize,
}

impl BatchSize {
    /// Validates the settings `batch-records` and `batch-bytes`.
    pub fn new(records: usize, bytes: ByteCount) -> Result<Self, String> {
        let bytes = usize::try_from(bytes.0).unwrap_or(usize::MAX);
        if records == 0 || !(1..=EXPORT_BATCH_BYTES_MAX).contains(&bytes) {
            return Err(format!(
                "batch-records must be at least 1, and batch-bytes between 1 and {EXPORT_BATCH_BYTES_MAX}"
            ));
        }
        Ok(Self { records, bytes })
    }
}

/// Writes items in order. A rejected write is split in half until the items that cause this are found and passed to `reject`.
pub fn write_splitting<T>(
    items: &[T],
    mut write: impl FnMut(&[T]) -> Result<Vec<Rejection>, WriteError>,
    reject: impl Fn(&T, &str) -> Result<(), Failure>,
) -> Result<(), Failure> {
    // A stack, so that the halves of a rejected write stay in order.
    let mut writes = vec![items];
    while let Some(items) = writes.pop().filter(|items| !items.is_empty()) {
        match write(items) {
            Ok(rejections) => {
                rejections.iter().try_for_each(|(index, reason)| reject(&items[*index], reason))?
            }
            Err(WriteError::Unavailable(failure)) => return Err(failure),
            Err(WriteError::Rejected(reason)) if items.len() == 1 => reject(&items[0], &reason)?,
            Err(WriteError::Rejected(_)) => {
                let (first, second) = items.split_at(items.len() / 2);
                writes.extend([second, first]);
            }
        }
    }
    Ok(())
}

/// The exporter for any [`Writer`].
pub struct DocumentExporter<W> {
    context: Context,
    writer: W,
    size: BatchSize,
    /// The number of exported records by value type. It is saved with the checkpoint, so a record that is exported again
    /// gets the same sequence number.
    counts: BTreeMap<u8, u64>,
    /// The JSON of the buffered records.
    text: String,
    buffered: Vec<(RecordHeader, Range<usize>)>,
}

impl<W: Writer + 'static> DocumentExporter<W> {
    /// Continues from the context's checkpoint.
    pub fn open(context: Context, writer: W, size: BatchSize) -> Box<dyn Exporter> {
        let counts = serde_json::from_value(context.state.clone()).unwrap_or_default();
        Box::new(Self { context, writer, size, counts, text: String::new(), buffered: Vec::new() })
    }

    fn add(&mut self, record: &RecordView<'_>) -> Result<(), Failure> {
        let (mut start, header, partition) = (self.text.len(), record.header, self.context.partition);
        print_record(partition, record, &mut self.text).map_err(Failure::of)?;
        if !self.context.masks.is_empty() {
            let masked = masks::apply(&self.context.masks, header.value_type, &self.text[start..]);
            self.text.truncate(start);
            let Some(masked) = masked.map_err(Failure::of)? else { return Ok(()) };
            self.text.push_str(&masked);
        }
        let count = self.counts.entry(header.value_type as u8).or_default();
        *count += 1;
        assert_eq!(self.text.pop(), Some('}'), "a record is an object");
        write!(self.text, ",\"sequence\":{}}}", compose_key(partition, *count))
            .expect("a string has no limit");
        if self.text.len() > self.size.bytes || self.buffered.len() == self.size.records {
            self.write_buffered()?;
            self.text.drain(..start);
            start = 0;
        }
        self.buffered.push((header, start..self.text.len()));
        Ok(())
    }

    fn write_buffered(&mut self) -> Result<(), Failure> {
        let documents: Vec<Document<'_>> = self
            .buffered
            .iter()
            .map(|(header, range)| Document { header, json: &self.text[range.clone()] })
            .collect();
        let dead_letters = &self.context.dead_letters;
        write_splitting(
            &documents,
            |part| self.writer.write(part),
            |document, reason| dead_letters.add(document.json, reason),
        )?;
        self.buffered.clear();
        Ok(())
    }
}

impl<W: Writer + 'static> Exporter for DocumentExporter<W> {
    fn export(&mut self, batch: &Batch) -> Result<(), Failure> {
        for record in batch.records() {
            let record = record.map_err(Failure::of)?;
            if self.context.filter.matches(&record) {
                self.add(&record)?;
            }
        }
        Ok(())
    }

    fn flush(&mut self, _place: Place) -> Result<Value, Failure> {
        self.write_buffered()?;
        self.text.clear();
        self.text.shrink_to(2 * self.size.bytes);
        serde_json::to_value(&self.counts).map_err(Failure::of)
    }
}
