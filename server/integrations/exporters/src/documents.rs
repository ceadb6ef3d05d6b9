//! Exports one JSON document per record: filters, masks, numbers and batches the records.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::Deserialize;
use serde_json::Value;
use tidemill_core::size::ByteCount;
use tidemill_record::masks::Masks;
use tidemill_record::print::print_record;
use tidemill_record::{Field as _, RecordView, ValueType, compose_key};
use tidemill_sinks::{Batch, Failure, SinkPosition};

use crate::dead_letters::DeadLetters;
use crate::exporter::{Context, Exporter, Replay};
use crate::limits::EXPORT_BATCH_BYTES_MAX;
use crate::pipeline::Pipeline;
use crate::rejections::{Rejection, WriteError, write_splitting};

/// The fields of a record by which targets route it.
#[derive(Clone, Copy, Debug)]
pub struct Header {
    pub position: i64,
    pub timestamp: i64,
    pub value_type: ValueType,
}

/// A record as `tidemill records` prints it, with the field `sequence`.
#[derive(Clone, Copy, Debug)]
pub struct Document<'a> {
    pub header: Header,
    /// One line, without a line break.
    pub json: &'a str,
}

impl<'a> Document<'a> {
    fn parse(json: &'a str) -> Option<Self> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Fields<'a> {
            position: i64,
            timestamp: i64,
            value_type: &'a str,
        }
        let Fields { position, timestamp, value_type } = serde_json::from_str(json).ok()?;
        Some(Self {
            header: Header { position, timestamp, value_type: ValueType::from_name(value_type)? },
            json,
        })
    }
}

/// Writes the documents of one partition to a target.
pub trait Writer: Send {
    /// Returns when the target has stored or rejected each document. There is at least one.
    fn write(&mut self, documents: &[Document<'_>]) -> Result<Vec<Rejection>, WriteError>;

    /// Checks that the target accepts anything. A target whose rejections always concern the document needs no check.
    fn probe(&mut self) -> Result<(), Failure> {
        Ok(())
    }
}

/// Returns when each document has been stored, or added to the dead-letter file.
fn write_documents(
    writer: &mut impl Writer,
    documents: &[Document<'_>],
    dead_letters: &DeadLetters,
) -> Result<(), Failure> {
    let write = |part: &[Document<'_>]| match part {
        [] => Ok(writer.probe().map(|()| Vec::new())?),
        _ => writer.write(part),
    };
    let rejections = write_splitting(documents, &dead_letters.streak, write)?;
    rejections.iter().try_for_each(|(index, reason)| dead_letters.add(documents[*index].json, reason))
}

/// See [`crate::exporter::Target::replay`].
pub fn replay(
    mut writer: impl Writer,
    Replay { letters, dead_letters, .. }: Replay<'_>,
) -> Result<(), Failure> {
    let mut documents = Vec::new();
    for letter in letters {
        match Document::parse(letter.record.get()) {
            Some(document) => documents.push(document),
            None => dead_letters.keep(letter)?,
        }
    }
    // Writers expect ascending positions, and a retry may have rejected a record twice.
    documents.sort_by_key(|document| document.header.position);
    documents.dedup_by(|one, other| one.json == other.json);
    write_documents(&mut writer, &documents, dead_letters)
}

/// The size of a write. A single document may exceed `bytes`.
#[derive(Clone, Copy, Debug)]
pub struct BatchSize {
    pub records: usize,
    pub bytes: usize,
}

impl BatchSize {
    /// Validates the settings `batch-records` and `batch-bytes`.
    pub(crate) fn new(records: usize, bytes: ByteCount) -> Result<Self, String> {
        let bytes = usize::try_from(bytes.0).unwrap_or(usize::MAX);
        if records == 0 || !(1..=EXPORT_BATCH_BYTES_MAX).contains(&bytes) {
            return Err(format!(
                "batch-records must be at least 1, and batch-bytes between 1 and {EXPORT_BATCH_BYTES_MAX}"
            ));
        }
        Ok(Self { records, bytes })
    }
}

/// The documents of one write.
#[derive(Default)]
struct Buffer {
    text: String,
    /// Each record, and the range of its JSON in `text`.
    records: Vec<(Header, Range<usize>)>,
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
                .map(|(header, range)| Document { header: *header, json: &text[range.clone()] })
                .collect();
            write_documents(&mut writer, &documents, &dead_letters)
        })?;
        Ok(Box::new(Self { context, pipeline, size, counts, buffer: Buffer::default(), json: String::new() }))
    }

    fn add(&mut self, record: &RecordView<'_>, masks: &Masks) -> Result<(), Failure> {
        let (header, partition) = (record.header, self.context.partition);
        self.json.clear();
        print_record(partition, record, &mut self.json).map_err(Failure::of)?;
        if !masks.is_empty() {
            let masked = tidemill_record::masks::apply(masks, header.value_type, &self.json);
            let Some(masked) = masked.map_err(Failure::of)? else { return Ok(()) };
            self.json = masked;
        }
        let count = self.counts.entry(header.value_type as u8).or_default();
        *count += 1;
        assert_eq!(self.json.pop(), Some('}'), "a record is an object");
        self.json.push_str(",\"sequence\":");
        compose_key(partition.get(), *count).print(&mut self.json);
        self.json.push('}');
        if self.buffer.text.len() + self.json.len() > self.size.bytes
            || self.buffer.records.len() == self.size.records
        {
            self.submit()?;
        }
        let Buffer { text, records } = &mut self.buffer;
        let header =
            Header { position: header.position, timestamp: header.timestamp, value_type: header.value_type };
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
        let settings = self.context.settings.current();
        for record in batch.records() {
            let record = record.map_err(Failure::of)?;
            if self.context.filter.matches(&record) {
                self.add(&record, &settings.masks_at(self.context.partition, record.header.position))?;
            }
        }
        Ok(())
    }

    fn flush(&mut self, _place: SinkPosition) -> Result<Value, Failure> {
        self.submit()?;
        let last = self.pipeline.wait()?;
        self.reuse(last);
        self.json = String::new();
        serde_json::to_value(&self.counts).map_err(Failure::of)
    }
}
