//! Encodes request headers. A field that is already in the dynamic table needs only one or two bytes.

use super::encoder::{encode_integer, encode_string};
use super::table::STATIC_COUNT;
use super::{ENTRY_OVERHEAD, TABLE_BYTES};

#[derive(Debug)]
pub(crate) struct RequestEncoder {
    /// The entries of the dynamic table, in insertion order.
    sent: Vec<(String, String)>,
    /// The free space in the table. Entries are never evicted.
    free_bytes: usize,
    /// Whether the next block must start with an update of the table size to 0.
    is_dropped: bool,
}

impl RequestEncoder {
    pub(crate) fn new() -> Self {
        Self { sent: Vec::new(), free_bytes: TABLE_BYTES, is_dropped: false }
    }

    /// Applies the server's SETTINGS_HEADER_TABLE_SIZE. A table that is smaller than the default is not used.
    pub(crate) fn limit_table(&mut self, bytes_max: usize) {
        if bytes_max < TABLE_BYTES && (self.free_bytes > 0 || !self.sent.is_empty()) {
            (self.free_bytes, self.is_dropped) = (0, true);
            self.sent.clear();
        }
    }

    pub(crate) fn encode<'f>(&mut self, fields: impl Iterator<Item = (&'f str, &'f str)>, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.is_dropped) {
            encode_integer(0, 5, 0x20, out);
        }
        fields.for_each(|(name, value)| self.field(name, value, out));
    }

    fn field(&mut self, name: &str, value: &str, out: &mut Vec<u8>) {
        let index = self.sent.iter().rev().position(|field| field.0 == name && field.1 == value);
        if let Some(index) = index {
            return encode_integer(STATIC_COUNT + 1 + index, 7, 0x80, out);
        }
        // Index only the name of a field whose value changes, so that one-off values do not fill the table.
        let index = self.sent.iter().rev().position(|(sent, _)| sent == name).filter(|_| name != ":path");
        if let Some(index) = index {
            encode_integer(STATIC_COUNT + 1 + index, 4, 0, out);
            return encode_string(value.as_bytes(), out);
        }
        let left = self.free_bytes.checked_sub(ENTRY_OVERHEAD + name.len() + value.len());
        out.push(if left.is_some() { 0x40 } else { 0 });
        encode_string(name.as_bytes(), out);
        encode_string(value.as_bytes(), out);
        if let Some(left) = left {
            self.free_bytes = left;
            self.sent.push((name.to_owned(), value.to_owned()));
        }
    }
}
