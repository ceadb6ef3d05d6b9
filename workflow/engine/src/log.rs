//! Encodes the records of a batch into the buffer of a log entry, with headers and positions.

use std::ops::Range;

use tidemill_record::value::Value;
use tidemill_record::{
    DecisionIntent, FLAG_PROCESSED, FormIntent, HEADER_BYTES, Intent, Out, ProcessInstanceIntent as Element,
    ProcessIntent, RecordHeader, RecordType, RecordView, RejectionType, SliceOut, ValueType, put_record,
};

use crate::instance::{Instance, Target};

/// A written record, by its range in the buffer. Events have to be applied with [`crate::context::Context::apply`].
#[derive(Clone, Copy, Debug)]
pub struct WrittenRecord {
    pub(crate) start: usize,
    pub(crate) end: usize,
}

/// The records of a batch.
pub struct Log<'b, 'm> {
    out: &'b mut SliceOut<'m>,
    /// Position of the next record.
    pub next_position: i64,
    /// Time of the batch, epoch ms.
    pub timestamp: i64,
    /// Position of the external command that caused the records of the batch; -1 for none.
    pub source_position: i64,
    /// The operation reference of the external command.
    pub operation_reference: i64,
    /// The number of written records.
    pub record_count: u32,
    /// The last element instance with a record, and where its encoded value lies. The next record is often of the same.
    last_element: Option<(Target, Range<usize>)>,
}

/// A savepoint of the [`Log`].
#[derive(Clone, Copy, Debug)]
pub struct LogSavepoint {
    byte: usize,
    next_position: i64,
    record_count: u32,
}

impl<'b, 'm> Log<'b, 'm> {
    pub(crate) fn new(out: &'b mut SliceOut<'m>, next_position: i64, timestamp: i64) -> Self {
        assert!(next_position > 0, "positions start at 1");
        let (source_position, operation_reference) = (-1, -1);
        Self {
            out,
            next_position,
            timestamp,
            source_position,
            operation_reference,
            record_count: 0,
            last_element: None,
        }
    }

    /// Writes an event.
    #[must_use = "an event changes nothing until it is applied"]
    pub fn event<'a>(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: &impl Value<'a>,
    ) -> WrittenRecord {
        let intent = intent.into();
        // These events have record version 2, as in Zeebe's protocol.
        let is_second = match value_type {
            ValueType::Process => intent == ProcessIntent::Created.into(),
            ValueType::Decision => intent == DecisionIntent::Created.into(),
            ValueType::Form => intent == FormIntent::Created.into(),
            _ => value_type == ValueType::Deployment,
        };
        self.versioned_event(if is_second { 2 } else { 1 }, key, value_type, intent, value)
    }

    /// Writes an event with a specific record version.
    #[must_use = "an event changes nothing until it is applied"]
    pub fn versioned_event<'a>(
        &mut self,
        record_version: u16,
        key: i64,
        value_type: ValueType,
        intent: Intent,
        value: &impl Value<'a>,
    ) -> WrittenRecord {
        let header = RecordHeader { record_version, ..self.header(key, value_type, intent) };
        self.put(&header, "", |out| value.put(out))
    }

    /// Writes an event of an element instance. The caller applies it.
    pub fn element_event(&mut self, record_version: u16, instance: &Instance<'_>, intent: Element) {
        let header = self.header(instance.key, ValueType::ProcessInstance, intent.into());
        self.put_element(&RecordHeader { record_version, ..header }, instance);
    }

    /// Writes a command for an element instance.
    pub fn element_command(&mut self, instance: &Instance<'_>, intent: Element) -> WrittenRecord {
        let header = self.header(instance.key, ValueType::ProcessInstance, intent.into());
        self.put_element(&RecordHeader { record_type: RecordType::Command, ..header }, instance)
    }

    #[inline(always)]
    fn put_element(&mut self, header: &RecordHeader, instance: &Instance<'_>) -> WrittenRecord {
        let target = Target::from(instance);
        if let Some((_, value)) = self.last_element.as_ref().filter(|(last, _)| *last == target) {
            let value = value.clone();
            return self.put(header, "", |out| out.repeat(value));
        }
        let written = self.put(header, "", |out| instance.put_value(out));
        let value = written.start + HEADER_BYTES..written.end;
        self.last_element = (!self.overflowed()).then_some((target, value));
        written
    }

    /// Writes an event with a value that `value` encodes.
    pub fn encoded_event(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: impl FnOnce(&mut SliceOut<'m>),
    ) -> WrittenRecord {
        let header = self.header(key, value_type, intent.into());
        self.put(&header, "", value)
    }

    /// Writes a command. [`Self::mark_processed`] later marks it if this batch processes it.
    pub fn command<'a>(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: impl Into<Intent>,
        value: &impl Value<'a>,
    ) -> WrittenRecord {
        let header =
            RecordHeader { record_type: RecordType::Command, ..self.header(key, value_type, intent.into()) };
        self.put(&header, "", |out| value.put(out))
    }

    /// Writes a command with an encoded value.
    pub fn raw_command(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: Intent,
        value: &[u8],
    ) -> WrittenRecord {
        let header =
            RecordHeader { record_type: RecordType::Command, ..self.header(key, value_type, intent) };
        self.put(&header, "", |out| out.put(value))
    }

    /// Writes a rejection of a command.
    pub fn rejection(
        &mut self,
        key: i64,
        value_type: ValueType,
        intent: Intent,
        rejection: (RejectionType, &str),
        value: &[u8],
    ) -> WrittenRecord {
        assert_ne!(rejection.0, RejectionType::NullVal, "a rejection has a type");
        let header = RecordHeader {
            record_type: RecordType::CommandRejection,
            rejection_type: rejection.0,
            ..self.header(key, value_type, intent)
        };
        self.put(&header, rejection.1, |out| out.put(value))
    }

    #[inline]
    fn header(&self, key: i64, value_type: ValueType, intent: Intent) -> RecordHeader {
        RecordHeader {
            position: self.next_position,
            source_position: self.source_position,
            operation_reference: self.operation_reference,
            ..RecordHeader::event(key, value_type, intent, self.timestamp)
        }
    }

    #[inline]
    fn put(
        &mut self,
        header: &RecordHeader,
        reason: &str,
        value: impl FnOnce(&mut SliceOut<'m>),
    ) -> WrittenRecord {
        let start = self.out.position();
        put_record(self.out, header, reason, value);
        self.next_position += 1;
        self.record_count += 1;
        WrittenRecord { start, end: self.out.position() }
    }

    /// Marks a written command as processed by this batch.
    pub fn mark_processed(&mut self, written: WrittenRecord) {
        self.out.patch(written.start + HEADER_BYTES - 2, &FLAG_PROCESSED.to_le_bytes());
    }

    /// Undoes [`Self::mark_processed`]: a later batch will process the command.
    pub fn mark_unprocessed(&mut self, written: WrittenRecord) {
        self.out.patch(written.start + HEADER_BYTES - 2, &0u16.to_le_bytes());
    }

    /// Decodes a written record. `None` if the buffer overflowed.
    pub fn view(&self, written: WrittenRecord) -> Option<RecordView<'_>> {
        if self.out.overflowed() {
            return None;
        }
        let bytes = self.out.bytes().get(written.start..written.end)?;
        RecordView::read(bytes).ok().map(|(view, _)| view)
    }

    /// The encoded value of a written event.
    pub fn value(&self, written: WrittenRecord) -> &[u8] {
        &self.bytes(written)[HEADER_BYTES..]
    }

    /// The bytes of a written record.
    pub fn bytes(&self, written: WrittenRecord) -> &[u8] {
        &self.out.bytes()[written.start..written.end]
    }

    /// All records so far.
    pub fn entry(&self) -> &[u8] {
        self.out.bytes()
    }

    /// The offset of the next record.
    pub fn end(&self) -> usize {
        self.out.position()
    }

    /// The written record at this offset.
    pub fn written_at(&self, start: usize) -> WrittenRecord {
        let (_, length) = RecordView::read(&self.out.bytes()[start..]).expect("a record starts there");
        WrittenRecord { start, end: start + length }
    }

    /// Whether the buffer overflowed.
    pub fn overflowed(&self) -> bool {
        self.out.overflowed()
    }

    /// Creates a savepoint.
    pub fn savepoint(&self) -> LogSavepoint {
        LogSavepoint {
            byte: self.out.position(),
            next_position: self.next_position,
            record_count: self.record_count,
        }
    }

    /// Removes the records after a savepoint, and clears an overflow.
    pub fn roll_back_to(&mut self, savepoint: LogSavepoint) {
        self.out.truncate(savepoint.byte);
        self.last_element = None;
        self.next_position = savepoint.next_position;
        self.record_count = savepoint.record_count;
    }
}
