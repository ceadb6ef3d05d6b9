//! Exports one JSON document per record: filters, masks, numbers and batches the records, and isolates those that the
//! target rejects.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;
use tidemill_record::print::print_record;
use tidemill_record::{Field as _, RecordHeader, RecordView, compose_key};
use tidemill_sinks::{Batch, Failure, Place};
use tidemill_size::ByteCount;

use crate::exporter::{Context, Exporter};
use crate::limits::EXPORT_BATCH_BYTES_MAX;
use crate::masks;
use crate::pipeline::Pipeline;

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

/// The documents of one write.
#[derive(Default)]
struct Buffer {
    text: String,
    /// Each record, and the range of its JSON in `text`.
    records: Vec<(RecordHeader, Range<usize>)>,
}

/// The exporter for any [`Writer`].
pub struct DocumentExporter {
    context: Context,
    pipeline: Pipeline<Buffer>,
    size: BatchSize,
    /// The number of exported records by value type. It is saved with the checkpoint, so a record that is exported again
    /// gets the same sequence number.
    counts: BTreeMap<u8, u64>,
    buffer: Buffer,
    /// The JSON of the current record.
    json: String,
}

impl DocumentExporter {
    /// Continues from the context's checkpoint.
    pub fn open(
        context: Context,
        mut writer: impl Writer + 'static,
        size: BatchSize,
    ) -> Result<Box<dyn Exporter>, Failure> {
        let counts = serde_json::from_value(context.state.clone()).unwrap_or_default();
        let dead_letters = context.dead_letters.clone();
        let pipeline = Pipeline::start(move |Buffer { text, records }: &Buffer| {
            let documents: Vec<Document<'_>> = records
                .iter()
                .map(|(header, range)| Document { header, json: &text[range.clone()] })
                .collect();
            write_splitting(
                &documents,
                |part| writer.write(part),
                |document, reason| dead_letters.add(document.json, reason),
            )
        })?;
        Ok(Box::new(Self { context, pipeline, size, counts, buffer: Buffer::default(), json: String::new() }))
    }

    fn add(&mut self, record: &RecordView<'_>) -> Result<(), Failure> {
        let (header, partition) = (record.header, self.context.partition);
        self.json.clear();
        print_record(partition, record, &mut self.json).map_err(Failure::of)?;
        if !self.context.masks.is_empty() {
            let masked = masks::apply(&self.context.masks, header.value_type, &self.json);
            let Some(masked) = masked.map_err(Failure::of)? else { return Ok(()) };
            self.json = masked;
        }
        let count = self.counts.entry(header.value_type as u8).or_default();
        *count += 1;
        assert_eq!(self.json.pop(), Some('}'), "a record is an object");
        self.json.push_str(",\"sequence\":");
        compose_key(partition, *count).print(&mut self.json);
        self.json.push('}');
        if self.buffer.text.len() + self.json.len() > self.size.bytes
            || self.buffer.records.len() == self.size.records
        {
            self.submit()?;
        }
        let Buffer { text, records } = &mut self.buffer;
        records.push((header, text.len()..text.len() + self.json.len()));
        text.push_str(&self.json);
        Ok(())
    }

    /// Starts to write the buffer, unless it is empty.
    fn submit(&mut self) -> Result<(), Failure> {
        if !self.buffer.records.is_empty() {
            let previous = self.pipeline.submit(std::mem::take(&mut self.buffer))?;
            self.reuse(previous);
        }
        Ok(())
    }

    fn reuse(&mut self, mut buffer: Buffer) {
        buffer.records.clear();
        buffer.text.clear();
        buffer.text.shrink_to(2 * self.size.bytes);
        self.buffer = buffer;
    }
}

impl Exporter for DocumentExporter {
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
        self.submit()?;
        let last = self.pipeline.wait()?;
        self.reuse(last);
        self.json = String::new();
        serde_json::to_value(&self.counts).map_err(Failure::of)
    }
}
