//! The fixed header of a record, and iteration over the records of an entry.
//!
//! ```text
//!  0  u32 length of the whole record      24 i64 source position      48 u32 length of the rejection reason
//!  4  u8  value type   5  u8 intent       32 i64 timestamp, epoch ms  52 u16 record version   54 u16 flags
//!  6  u8  record type  7  u8 rejection    40 i64 operation reference  56 rejection reason, then the value
//!  8  i64 position    16  i64 key         (all little-endian)
//! ```

use crate::{Intent, Malformed, Out, RecordType, RejectionType, ValueType};

/// The size of a header without the rejection reason, bytes.
pub const HEADER_BYTES: usize = 56;

/// Flag of a command that was processed in the same entry. Replay and new leaders do not process it again.
pub const FLAG_PROCESSED: u16 = 1;

/// The fields that all records have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordHeader {
    /// Position in the partition's log, from 1, without gaps.
    pub position: i64,
    /// Key of the entity; -1 for none.
    pub key: i64,
    /// Position of the command that caused this record; -1 for none.
    pub source_position: i64,
    /// When the record was created, epoch ms.
    pub timestamp: i64,
    /// The client's operation reference, which all records caused by its command repeat; -1 for none.
    pub operation_reference: i64,
    /// Type of the value.
    pub value_type: ValueType,
    /// The intent.
    pub intent: Intent,
    /// The record type.
    pub record_type: RecordType,
    /// The type of the rejection.
    pub rejection_type: RejectionType,
    /// The record version, which selects the applier of an event.
    pub record_version: u16,
    /// A combination of the `FLAG_*` constants.
    pub flags: u16,
}

/// A record that borrows from its encoding.
#[derive(Clone, Copy, Debug)]
pub struct RecordView<'a> {
    /// The header.
    pub header: RecordHeader,
    /// The reason of a rejection; empty otherwise.
    pub rejection_reason: &'a str,
    /// The encoded value.
    pub body: &'a [u8],
}

impl RecordHeader {
    /// The header of an event of record version 1, without a position, a source, an operation reference or flags.
    #[inline]
    pub fn event(key: i64, value_type: ValueType, intent: Intent, timestamp: i64) -> Self {
        Self {
            position: -1,
            key,
            source_position: -1,
            timestamp,
            operation_reference: -1,
            value_type,
            intent,
            record_type: RecordType::Event,
            rejection_type: RejectionType::NullVal,
            record_version: 1,
            flags: 0,
        }
    }

    #[inline]
    fn put<O: Out>(&self, out: &mut O, reason_length: u32) {
        let mut bytes = [0u8; HEADER_BYTES];
        bytes[4] = self.value_type as u8;
        bytes[5] = self.intent.0;
        bytes[6] = self.record_type as u8;
        bytes[7] = self.rejection_type as u8;
        // One by one, so that each of them is a single store.
        bytes[8..16].copy_from_slice(&self.position.to_le_bytes());
        bytes[16..24].copy_from_slice(&self.key.to_le_bytes());
        bytes[24..32].copy_from_slice(&self.source_position.to_le_bytes());
        bytes[32..40].copy_from_slice(&self.timestamp.to_le_bytes());
        bytes[40..48].copy_from_slice(&self.operation_reference.to_le_bytes());
        bytes[48..52].copy_from_slice(&reason_length.to_le_bytes());
        bytes[52..54].copy_from_slice(&self.record_version.to_le_bytes());
        bytes[54..56].copy_from_slice(&self.flags.to_le_bytes());
        out.put(&bytes);
    }
}

/// Appends a record; `value` appends the encoded value.
#[inline]
pub fn put_record<O: Out>(
    out: &mut O,
    header: &RecordHeader,
    rejection_reason: &str,
    value: impl FnOnce(&mut O),
) {
    let start = out.position();
    header.put(out, rejection_reason.len() as u32);
    if !rejection_reason.is_empty() {
        out.put(rejection_reason.as_bytes());
    }
    value(out);
    let length = out.position() - start;
    out.patch(start, &(length as u32).to_le_bytes());
}

impl<'a> RecordView<'a> {
    /// Decodes the record at the start of `bytes`. Returns it with its length in bytes.
    ///
    /// # Errors
    /// [`Malformed`] when the bytes do not start with a whole record.
    #[inline]
    pub fn read(bytes: &'a [u8]) -> Result<(Self, usize), Malformed> {
        let malformed = |what, offset| Malformed { what, offset };
        let head = bytes.get(..HEADER_BYTES).ok_or(malformed("a record header", 0))?;
        let u32_at = |at: usize| u32::from_le_bytes(head[at..at + 4].try_into().expect("four bytes"));
        let i64_at = |at: usize| i64::from_le_bytes(head[at..at + 8].try_into().expect("eight bytes"));
        let u16_at = |at: usize| u16::from_le_bytes(head[at..at + 2].try_into().expect("two bytes"));
        let length = u32_at(0) as usize;
        let reason_end = HEADER_BYTES + u32_at(48) as usize;
        let reason = bytes.get(HEADER_BYTES..reason_end).ok_or(malformed("a rejection reason", 48))?;
        let body = bytes.get(reason_end..length).ok_or(malformed("a whole record", 0))?;
        let header = RecordHeader {
            value_type: ValueType::from_number(head[4]).ok_or(malformed("a value type", 4))?,
            intent: Intent(head[5]),
            record_type: RecordType::from_number(head[6]).ok_or(malformed("a record type", 6))?,
            rejection_type: RejectionType::from_number(head[7]).ok_or(malformed("a rejection type", 7))?,
            position: i64_at(8),
            key: i64_at(16),
            source_position: i64_at(24),
            timestamp: i64_at(32),
            operation_reference: i64_at(40),
            record_version: u16_at(52),
            flags: u16_at(54),
        };
        let rejection_reason = crate::codec::text(reason).ok_or(malformed("UTF-8 text", HEADER_BYTES))?;
        Ok((Self { header, rejection_reason, body }, length))
    }
}

/// A record whose fields are read where they lie: for a look at all records of an entry that needs little of each.
#[derive(Clone, Copy, Debug)]
pub struct RawRecord<'a>(&'a [u8]);

impl<'a> RawRecord<'a> {
    /// The record at the start of `bytes` and what is behind it. `None` at the end, or when there is no whole record.
    #[inline]
    pub fn split_first(bytes: &'a [u8]) -> Option<(Self, &'a [u8])> {
        let length = u32::from_le_bytes(*bytes.first_chunk()?) as usize;
        let (record, rest) = bytes.split_at_checked(length)?;
        (length >= HEADER_BYTES).then_some((Self(record), rest))
    }

    /// Type of the value; `None` for an unknown one.
    pub fn value_type(self) -> Option<ValueType> {
        ValueType::from_number(self.0[4])
    }

    /// The intent.
    pub fn intent(self) -> Intent {
        Intent(self.0[5])
    }

    /// Whether the record is an event.
    pub fn is_event(self) -> bool {
        self.0[6] == RecordType::Event as u8
    }

    /// Whether the record is a command that was processed in the same entry.
    pub fn is_processed(self) -> bool {
        u16::from_le_bytes([self.0[54], self.0[55]]) & FLAG_PROCESSED != 0
    }

    /// The encoded value of a record without a rejection reason.
    pub fn body(self) -> &'a [u8] {
        &self.0[HEADER_BYTES..]
    }
}

/// Iterates over the records of an entry. The iteration ends after the first malformed record.
pub fn records(mut bytes: &[u8]) -> impl Iterator<Item = Result<RecordView<'_>, Malformed>> {
    std::iter::from_fn(move || {
        if bytes.is_empty() {
            return None;
        }
        Some(match RecordView::read(bytes) {
            Ok((view, length)) => {
                bytes = &bytes[length..];
                Ok(view)
            }
            Err(malformed) => {
                bytes = &[];
                Err(malformed)
            }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::JobIntent;

    #[test]
    fn truncated_records_are_reported() {
        let header = RecordHeader {
            position: 7,
            key: -1,
            source_position: 6,
            timestamp: 1_000,
            operation_reference: -1,
            value_type: ValueType::Job,
            intent: JobIntent::Complete.into(),
            record_type: RecordType::CommandRejection,
            rejection_type: RejectionType::NotFound,
            record_version: 1,
            flags: FLAG_PROCESSED,
        };
        let mut bytes = Vec::new();
        put_record(&mut bytes, &header, "no such job", |out| out.put(b"body"));
        put_record(&mut bytes, &header, "", |_| ());
        let read: Vec<_> = records(&bytes).map(|record| record.unwrap()).collect();
        assert_eq!(read.len(), 2);
        assert_eq!(read[0].header, header);
        assert_eq!((read[0].rejection_reason, read[0].body), ("no such job", &b"body"[..]));
        for length in 1..bytes.len() {
            assert!(records(&bytes[..length]).last().unwrap().is_err() || length == HEADER_BYTES + 15);
        }
    }

    #[test]
    fn fields_are_read_where_they_lie() {
        let header = RecordHeader {
            position: 7,
            key: -1,
            source_position: 6,
            timestamp: 1_000,
            operation_reference: -1,
            value_type: ValueType::Variable,
            intent: Intent(1),
            record_type: RecordType::Event,
            rejection_type: RejectionType::NullVal,
            record_version: 1,
            flags: 0,
        };
        let mut bytes = Vec::new();
        put_record(&mut bytes, &header, "", |out| out.put(b"body"));
        let command = RecordHeader { record_type: RecordType::Command, flags: FLAG_PROCESSED, ..header };
        put_record(&mut bytes, &command, "", |_| ());
        let (event, rest) = RawRecord::split_first(&bytes).unwrap();
        assert_eq!((event.value_type(), event.intent()), (Some(ValueType::Variable), Intent(1)));
        assert_eq!((event.is_event(), event.is_processed(), event.body()), (true, false, &b"body"[..]));
        let (command, rest) = RawRecord::split_first(rest).unwrap();
        assert_eq!((command.is_event(), command.is_processed(), rest.len()), (false, true, 0));
        assert!(RawRecord::split_first(&[]).is_none() && RawRecord::split_first(&[0; 60]).is_none());
        assert!(RawRecord::split_first(&bytes[..59]).is_none());
    }
}
