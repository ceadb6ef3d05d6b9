//! The fields that blocks refer to: those of the standard, and those of earlier blocks.

use std::collections::VecDeque;
use std::sync::LazyLock;

use http::{HeaderName, HeaderValue};

use super::{FIELD_BYTES, Undecodable};

/// The name of a field.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Name {
    Authority,
    Method,
    Path,
    Scheme,
    Status,
    Header(HeaderName),
    /// None that a request can have. The table needs the field all the same.
    Invalid,
}

/// A name with its value.
#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub(crate) name: Name,
    pub(crate) value: HeaderValue,
    name_bytes: usize,
    /// Its size in the table.
    pub(crate) byte_count: usize,
}

impl Name {
    pub(super) fn new(name: &[u8]) -> Self {
        match name {
            b":authority" => Self::Authority,
            b":method" => Self::Method,
            b":path" => Self::Path,
            b":scheme" => Self::Scheme,
            b":status" => Self::Status,
            _ => HeaderName::from_lowercase(name).map_or(Self::Invalid, Self::Header),
        }
    }
}

impl Field {
    /// A field with a new name.
    pub(super) fn new(name: &[u8], value: &[u8]) -> Self {
        Self::with_name(Name::new(name), name.len(), value)
    }

    /// A field with the name of another one.
    pub(super) fn named_as(other: &Self, value: &[u8]) -> Self {
        Self::with_name(other.name.clone(), other.name_bytes, value)
    }

    fn with_name(name: Name, name_bytes: usize, value: &[u8]) -> Self {
        let byte_count = FIELD_BYTES + name_bytes + value.len();
        let (name, value) = match HeaderValue::from_bytes(value) {
            Ok(value) => (name, value),
            Err(_) => (Name::Invalid, HeaderValue::from_static("")),
        };
        Self { name, value, name_bytes, byte_count }
    }
}

/// The fields of the standard, by their numbers from 1.
#[rustfmt::skip]
const STANDARD: [(&str, &str); 61] = [
    (":authority", ""), (":method", "GET"), (":method", "POST"), (":path", "/"), (":path", "/index.html"),
    (":scheme", "http"), (":scheme", "https"), (":status", "200"), (":status", "204"), (":status", "206"),
    (":status", "304"), (":status", "400"), (":status", "404"), (":status", "500"), ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"), ("accept-language", ""), ("accept-ranges", ""), ("accept", ""),
    ("access-control-allow-origin", ""), ("age", ""), ("allow", ""), ("authorization", ""), ("cache-control", ""),
    ("content-disposition", ""), ("content-encoding", ""), ("content-language", ""), ("content-length", ""),
    ("content-location", ""), ("content-range", ""), ("content-type", ""), ("cookie", ""), ("date", ""),
    ("etag", ""), ("expect", ""), ("expires", ""), ("from", ""), ("host", ""), ("if-match", ""),
    ("if-modified-since", ""), ("if-none-match", ""), ("if-range", ""), ("if-unmodified-since", ""),
    ("last-modified", ""), ("link", ""), ("location", ""), ("max-forwards", ""), ("proxy-authenticate", ""),
    ("proxy-authorization", ""), ("range", ""), ("referer", ""), ("refresh", ""), ("retry-after", ""),
    ("server", ""), ("set-cookie", ""), ("strict-transport-security", ""), ("transfer-encoding", ""),
    ("user-agent", ""), ("vary", ""), ("via", ""), ("www-authenticate", ""),
];
pub(super) const STANDARD_COUNT: usize = STANDARD.len();

static STANDARD_FIELDS: LazyLock<Vec<Field>> = LazyLock::new(|| {
    STANDARD.iter().map(|(name, value)| Field::new(name.as_bytes(), value.as_bytes())).collect()
});

/// The fields of earlier blocks, the newest first.
#[derive(Debug)]
pub(super) struct Table {
    fields: VecDeque<Field>,
    byte_count: usize,
    bytes_max: usize,
    /// Counts the changes.
    pub(super) version: u64,
}

impl Table {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { fields: VecDeque::new(), byte_count: 0, bytes_max, version: 0 }
    }

    /// The field with this number.
    pub(super) fn get(&self, number: usize) -> Result<&Field, Undecodable> {
        let index = number.checked_sub(1).ok_or(Undecodable)?;
        match index.checked_sub(STANDARD_COUNT) {
            None => Ok(&STANDARD_FIELDS[index]),
            Some(index) => self.fields.get(index).ok_or(Undecodable),
        }
    }

    /// Adds a field; older ones leave when there is no room. One that is larger than the table empties it.
    pub(super) fn add(&mut self, field: Field) {
        self.version += 1;
        self.shrink(self.bytes_max.saturating_sub(field.byte_count));
        if field.byte_count <= self.bytes_max {
            self.byte_count += field.byte_count;
            self.fields.push_front(field);
        }
    }

    pub(super) fn resize(&mut self, bytes_max: usize) {
        self.version += 1;
        self.bytes_max = bytes_max;
        self.shrink(bytes_max);
    }

    fn shrink(&mut self, bytes_max: usize) {
        while self.byte_count > bytes_max {
            let field = self.fields.pop_back().expect("fields have the bytes of the table");
            self.byte_count -= field.byte_count;
        }
    }
}
