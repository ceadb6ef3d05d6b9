//! The heads of requests into blocks. A field that was sent before takes a byte or two.

use super::encoder::{put_number, put_text};
use super::table::STANDARD_COUNT;
use super::{FIELD_BYTES, TABLE_BYTES};

#[derive(Debug)]
pub(crate) struct RequestEncoder {
    /// The fields that the server's table has, in the order in which they were sent.
    sent: Vec<(String, String)>,
    /// Room in that table. None is ever made, so a field keeps its place.
    free_bytes: usize,
    /// The server has to be told that its table is not used any more.
    is_dropped: bool,
}

impl RequestEncoder {
    pub(crate) fn new() -> Self {
        Self { sent: Vec::new(), free_bytes: TABLE_BYTES, is_dropped: false }
    }

    /// The server keeps a table of at most so many bytes. A smaller one than usual is not used at all.
    pub(crate) fn limit_table(&mut self, bytes_max: usize) {
        if bytes_max < TABLE_BYTES && (self.free_bytes > 0 || !self.sent.is_empty()) {
            (self.free_bytes, self.is_dropped) = (0, true);
            self.sent.clear();
        }
    }

    pub(crate) fn encode<'f>(&mut self, fields: impl Iterator<Item = (&'f str, &'f str)>, out: &mut Vec<u8>) {
        if std::mem::take(&mut self.is_dropped) {
            put_number(0, 5, 0x20, out);
        }
        fields.for_each(|(name, value)| self.field(name, value, out));
    }

    fn field(&mut self, name: &str, value: &str, out: &mut Vec<u8>) {
        let place = self.sent.iter().rev().position(|(sent, with)| sent == name && with == value);
        if let Some(place) = place {
            return put_number(STANDARD_COUNT + 1 + place, 7, 0x80, out);
        }
        // A header whose value changes would fill the table with values that are never repeated.
        let place = self.sent.iter().rev().position(|(sent, _)| sent == name).filter(|_| name != ":path");
        if let Some(place) = place {
            put_number(STANDARD_COUNT + 1 + place, 4, 0, out);
            return put_text(value.as_bytes(), out);
        }
        let left = self.free_bytes.checked_sub(FIELD_BYTES + name.len() + value.len());
        out.push(if left.is_some() { 0x40 } else { 0 });
        put_text(name.as_bytes(), out);
        put_text(value.as_bytes(), out);
        if let Some(left) = left {
            self.free_bytes = left;
            self.sent.push((name.to_owned(), value.to_owned()));
        }
    }
}
