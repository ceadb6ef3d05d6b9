//! The static and dynamic tables (RFC 7541, section 2.3).

use std::collections::VecDeque;
use std::sync::LazyLock;

use http::{HeaderName, HeaderValue};

use super::{DecodeError, ENTRY_OVERHEAD};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Name {
    Authority,
    Method,
    Path,
    Scheme,
    Status,
    Header(HeaderName),
    /// The name or the value is invalid. The field must still occupy its table entry.
    Invalid,
}

#[derive(Clone, Debug)]
pub(crate) struct Field {
    pub(crate) name: Name,
    pub(crate) value: HeaderValue,
    name_bytes: usize,
    /// The entry size, including the fixed overhead.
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
    /// A field with a literal name.
    pub(super) fn new(name: &[u8], value: &[u8]) -> Self {
        Self::with_name(Name::new(name), name.len(), value)
    }

    /// A field with an indexed name.
    pub(super) fn named_as(other: &Self, value: &[u8]) -> Self {
        Self::with_name(other.name.clone(), other.name_bytes, value)
    }

    fn with_name(name: Name, name_bytes: usize, value: &[u8]) -> Self {
        let byte_count = ENTRY_OVERHEAD + name_bytes + value.len();
        let (name, value) = match HeaderValue::from_bytes(value) {
            Ok(value) => (name, value),
            Err(_) => (Name::Invalid, HeaderValue::from_static("")),
        };
        Self { name, value, name_bytes, byte_count }
    }
}

/// The static table (RFC 7541, appendix A). Its indices start at 1.
#[rustfmt::skip]
const STATIC_TABLE: [(&str, &str); 61] = [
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
pub(super) const STATIC_COUNT: usize = STATIC_TABLE.len();

static STATIC_FIELDS: LazyLock<Vec<Field>> = LazyLock::new(|| {
    STATIC_TABLE.iter().map(|(name, value)| Field::new(name.as_bytes(), value.as_bytes())).collect()
});

/// The dynamic table, newest entry first.
#[derive(Debug)]
pub(super) struct Table {
    fields: VecDeque<Field>,
    byte_count: usize,
    bytes_max: usize,
    /// Incremented on every change.
    pub(super) version: u64,
}

impl Table {
    pub(super) fn new(bytes_max: usize) -> Self {
        Self { fields: VecDeque::new(), byte_count: 0, bytes_max, version: 0 }
    }

    /// Looks up an index in the combined address space of both tables.
    pub(super) fn get(&self, index: usize) -> Result<&Field, DecodeError> {
        let index = index.checked_sub(1).ok_or(DecodeError)?;
        match index.checked_sub(STATIC_COUNT) {
            None => Ok(&STATIC_FIELDS[index]),
            Some(index) => self.fields.get(index).ok_or(DecodeError),
        }
    }

    /// Inserts an entry, evicting the oldest ones as needed. An entry that is larger than the table empties it.
    pub(super) fn add(&mut self, field: Field) {
        self.version += 1;
        self.evict_to(self.bytes_max.saturating_sub(field.byte_count));
        if field.byte_count <= self.bytes_max {
            self.byte_count += field.byte_count;
            self.fields.push_front(field);
        }
    }

    pub(super) fn resize(&mut self, bytes_max: usize) {
        self.version += 1;
        self.bytes_max = bytes_max;
        self.evict_to(bytes_max);
    }

    fn evict_to(&mut self, bytes_max: usize) {
        while self.byte_count > bytes_max {
            let field = self.fields.pop_back().expect("a table with a nonzero size has entries");
            self.byte_count -= field.byte_count;
        }
    }
}
