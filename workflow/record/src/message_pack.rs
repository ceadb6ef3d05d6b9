//! MessagePack, the encoding of variables: writing, reading without copies, validation.

pub use tidemill_base::message_pack::*;

use crate::json_scan::{self, CHUNK_BYTES, Chunk};
use crate::{Field, Input, Malformed, Out};

/// The maximal nesting depth of a value. Deeper values are refused at the gateway. Recursive functions over values need
/// some hundred bytes of stack for each level.
pub const DEPTH_MAX: usize = 1_200;

/// A set of variables: a MessagePack map with string keys, in JSON an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Document<'a>(pub &'a [u8]);

/// One MessagePack value. In JSON it is a string that contains the value's JSON text, as in VARIABLE records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PackedValue<'a>(pub &'a [u8]);

/// An empty MessagePack map.
pub const EMPTY_DOCUMENT: &[u8] = &[0x80];
/// The MessagePack encoding of null.
pub const NIL: &[u8] = &[0xc0];

impl<'a> Document<'a> {
    /// No variables.
    pub const EMPTY: Self = Self(EMPTY_DOCUMENT);

    /// Iterates over names and encoded values. The iteration ends at malformed bytes.
    pub fn entries(self) -> impl Iterator<Item = (&'a str, &'a [u8])> + use<'a> {
        let mut reader = Reader::new(self.0);
        let count = reader.map_length().unwrap_or(0);
        (0..count).map_while(move |_| Some((reader.text()?, reader.value()?)))
    }

    /// The encoded value under `name`.
    pub fn get(self, name: &str) -> Option<&'a [u8]> {
        self.entries().find(|(key, _)| *key == name).map(|(_, value)| value)
    }

    /// The encoding of a copy in which `name` has this text, or null.
    pub fn with_text(self, name: &str, text: Option<&str>) -> Vec<u8> {
        let (others, mut out) = (|| self.entries().filter(|(key, _)| *key != name), Vec::new());
        put_map_header(&mut out, others().count() + 1);
        for (key, value) in others() {
            put_text(&mut out, key);
            out.extend_from_slice(value);
        }
        put_text(&mut out, name);
        match text {
            Some(text) => put_text(&mut out, text),
            None => out.extend_from_slice(NIL),
        }
        out
    }

    /// Whether there are no variables.
    pub fn is_empty(self) -> bool {
        Reader::new(self.0).map_length() == Some(0)
    }
}

/// Whether a value is an object.
pub fn is_object(value: &[u8]) -> bool {
    Reader::new(value).map_length().is_some()
}

/// The items of a list; `None` for any other value.
pub fn items(value: &[u8]) -> Option<impl ExactSizeIterator<Item = &[u8]>> {
    let mut reader = Reader::new(value);
    let Token::Array(length) = reader.token()? else { return None };
    Some((0..length).map(move |_| reader.value().unwrap_or(NIL)))
}

/// A cursor over MessagePack. Its functions return `None` on malformed or missing bytes.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    bytes: &'a [u8],
    offset: usize,
}

/// A scalar MessagePack value, or the length of an array or map.
#[derive(Clone, Copy, Debug, PartialEq)]
#[allow(missing_docs, reason = "the variants are the format's own")]
pub enum Token<'a> {
    Nil,
    Bool(bool),
    Signed(i64),
    Unsigned(u64),
    Float(f64),
    Text(&'a str),
    Binary(&'a [u8]),
    Array(usize),
    Map(usize),
}

impl<'a> Reader<'a> {
    /// A cursor at the start of `bytes`.
    #[inline]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, offset: 0 }
    }

    /// The current offset.
    #[inline]
    pub fn offset(&self) -> usize {
        self.offset
    }

    #[inline]
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let taken = self.bytes.get(self.offset..self.offset.checked_add(length)?)?;
        self.offset += length;
        Some(taken)
    }

    #[inline]
    fn number<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    #[inline]
    fn length(&mut self, width: usize) -> Option<usize> {
        Some(match width {
            1 => usize::from(self.number::<1>()?[0]),
            2 => usize::from(u16::from_be_bytes(self.number()?)),
            _ => u32::from_be_bytes(self.number()?) as usize,
        })
    }

    /// Reads the next token. The items of an array or map follow it.
    #[inline(always)]
    pub fn token(&mut self) -> Option<Token<'a>> {
        let header = self.number::<1>()?[0];
        Some(match header {
            0x00..=0x7f => Token::Signed(i64::from(header)),
            0x80..=0x8f => Token::Map(usize::from(header & 0x0f)),
            0x90..=0x9f => Token::Array(usize::from(header & 0x0f)),
            0xa0..=0xbf => self.text_of(usize::from(header & 0x1f))?,
            0xc0 => Token::Nil,
            0xc2 => Token::Bool(false),
            0xc3 => Token::Bool(true),
            0xc4..=0xc6 => {
                let length = self.length(1 << (header - 0xc4))?;
                Token::Binary(self.take(length)?)
            }
            0xca => Token::Float(f64::from(f32::from_be_bytes(self.number()?))),
            0xcb => Token::Float(f64::from_be_bytes(self.number()?)),
            0xcc => Token::Signed(i64::from(self.number::<1>()?[0])),
            0xcd => Token::Signed(i64::from(u16::from_be_bytes(self.number()?))),
            0xce => Token::Signed(i64::from(u32::from_be_bytes(self.number()?))),
            0xcf => {
                let number = u64::from_be_bytes(self.number()?);
                i64::try_from(number).map_or(Token::Unsigned(number), Token::Signed)
            }
            0xd0 => Token::Signed(i64::from(i8::from_be_bytes(self.number()?))),
            0xd1 => Token::Signed(i64::from(i16::from_be_bytes(self.number()?))),
            0xd2 => Token::Signed(i64::from(i32::from_be_bytes(self.number()?))),
            0xd3 => Token::Signed(i64::from_be_bytes(self.number()?)),
            0xd9..=0xdb => {
                let length = self.length(1 << (header - 0xd9))?;
                self.text_of(length)?
            }
            0xdc => Token::Array(self.length(2)?),
            0xdd => Token::Array(self.length(4)?),
            0xde => Token::Map(self.length(2)?),
            0xdf => Token::Map(self.length(4)?),
            0xe0..=0xff => Token::Signed(i64::from(header as i8)),
            _ => return None,
        })
    }

    #[inline]
    fn text_of(&mut self, length: usize) -> Option<Token<'a>> {
        crate::codec::text(self.take(length)?).map(Token::Text)
    }

    /// Reads the length of a map.
    pub fn map_length(&mut self) -> Option<usize> {
        match self.token()? {
            Token::Map(length) => Some(length),
            _ => None,
        }
    }

    /// Reads a string.
    pub fn text(&mut self) -> Option<&'a str> {
        match self.token()? {
            Token::Text(text) => Some(text),
            _ => None,
        }
    }

    /// Skips one whole value and returns its encoding. Its strings are not validated.
    pub fn value(&mut self) -> Option<&'a [u8]> {
        let (mut reader, mut open) = (*self, 1u64);
        while open > 0 {
            let header = reader.number::<1>()?[0];
            let (bytes, items) = match header {
                0xa0..=0xbf => (usize::from(header & 0x1f), 0),
                0x80..=0x8f => (0, 2 * usize::from(header & 0x0f)),
                0x90..=0x9f => (0, usize::from(header & 0x0f)),
                0xc4..=0xc6 => (reader.length(1 << (header - 0xc4))?, 0),
                0xd9..=0xdb => (reader.length(1 << (header - 0xd9))?, 0),
                0xdc..=0xdd => (0, reader.length(2 << (header & 1))?),
                0xde..=0xdf => (0, 2 * reader.length(2 << (header & 1))?),
                _ => (scalar_bytes(header)?, 0),
            };
            reader.offset += bytes;
            open = (open - 1).checked_add(items as u64)?;
        }
        self.take(reader.offset - self.offset)
    }
}

/// The number of bytes that follow the header of null, a boolean or a number.
#[inline(always)]
fn scalar_bytes(header: u8) -> Option<usize> {
    match header {
        0x00..=0x7f | 0xc0 | 0xc2 | 0xc3 | 0xe0..=0xff => Some(0),
        0xca..=0xd3 => Some(1 << (header & 3)),
        _ => None,
    }
}

/// The length of the string at `offset` and the chunk that begins with its bytes, if it has a one-byte header and is not
/// near the end.
#[inline(always)]
pub(crate) fn short_text(bytes: &[u8], offset: usize) -> Option<(usize, &Chunk)> {
    match bytes.get(offset..)?.first_chunk::<{ 1 + CHUNK_BYTES }>()? {
        [header @ 0xa0..=0xbf, chunk @ ..] => Some((usize::from(header & 0x1f), chunk)),
        _ => None,
    }
}

/// The end of the short ASCII string at `offset`.
#[inline(always)]
fn skip_ascii(bytes: &[u8], offset: usize) -> Option<usize> {
    let (length, chunk) = short_text(bytes, offset)?;
    (json_scan::non_ascii(chunk).trailing_zeros() as usize >= length).then(|| offset + 1 + length)
}

/// Validates the value at `offset` and returns its end.
fn validate(bytes: &[u8], offset: usize, depth: usize) -> Option<usize> {
    let mut reader = Reader { bytes, offset };
    let (count, is_map) = match reader.token()? {
        Token::Array(count) => (count, false),
        Token::Map(count) => (count, true),
        _ => (0, false),
    };
    let mut offset = reader.offset;
    for _ in 0..count {
        let depth = depth.checked_sub(1)?;
        if is_map {
            offset = skip_ascii(bytes, offset).or_else(|| {
                let mut reader = Reader { bytes, offset };
                reader.text().map(|_| reader.offset)
            })?;
        }
        offset = skip_ascii(bytes, offset)
            .or_else(|| Some(offset + 1 + scalar_bytes(*bytes.get(offset)?)?))
            .or_else(|| validate(bytes, offset, depth))?;
    }
    Some(offset)
}

/// Whether `bytes` are exactly one valid value with string keys in maps and a depth of at most [`DEPTH_MAX`].
pub fn is_well_formed(bytes: &[u8]) -> bool {
    validate(bytes, 0, DEPTH_MAX) == Some(bytes.len())
}

/// Whether `bytes` are a valid [`Document`].
pub fn is_document(bytes: &[u8]) -> bool {
    is_well_formed(bytes) && Reader::new(bytes).map_length().is_some()
}

macro_rules! packed_field {
    ($name:ident, $expected:literal, $check:path, $print:expr, $put_json:expr) => {
        impl<'a> Field<'a> for $name<'a> {
            const EXPECTED: &'static str = $expected;
            const SHAPE: crate::Shape = crate::Shape::Opaque;
            fn put<O: Out>(&self, out: &mut O) {
                out.put_bytes(self.0);
            }
            fn take(input: &mut Input<'a>) -> Result<Self, Malformed> {
                Ok(Self(input.take_bytes()?))
            }
            fn print(&self, out: &mut String) {
                $print(self.0, out);
            }
            fn put_json(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
                $put_json(json, out)
            }
        }
        impl $name<'_> {
            /// Whether the encoding is valid. The gateway checks this for all values from clients.
            pub fn is_well_formed(&self) -> bool {
                $check(self.0)
            }
        }
    };
}

fn print_as_text(bytes: &[u8], out: &mut String) {
    crate::escape_json(&crate::packed_to_json(bytes), out);
}

/// Accepts an object, or its JSON text in a string, which preserves the order of the members.
fn put_json_object(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
    if json.as_str().is_some_and(|text| text.starts_with('{')) {
        return put_json_text(json, out);
    }
    let mut bytes = Vec::new();
    let object = json.is_object() && crate::json::put_json_value(json, &mut bytes);
    if object {
        out.put_bytes(&bytes);
    }
    object
}

fn put_json_text(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
    let mut bytes = Vec::new();
    let packed = json.as_str().is_some_and(|text| crate::json_to_message_pack(text, &mut bytes).is_ok());
    if packed {
        out.put_bytes(&bytes);
    }
    packed
}

packed_field!(Document, "an object", is_document, crate::message_pack_to_json, put_json_object);
packed_field!(PackedValue, "JSON text in a string", is_well_formed, print_as_text, put_json_text);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decoded_integers_equal_the_encoded_ones() {
        for number in
            [0, 127, 128, 255, 256, 65_535, 65_536, i64::MAX, -1, -32, -33, -128, -129, -40_000, i64::MIN]
        {
            let mut bytes = Vec::new();
            put_integer(&mut bytes, number);
            assert_eq!(Reader::new(&bytes).token(), Some(Token::Signed(number)), "{number}");
        }
    }

    #[test]
    fn malformed_bytes_are_recognized() {
        assert!(is_document(&[0x81, 0xa1, b'a', 0x01]));
        for bytes in
            [&[0x81u8][..], &[0x81, 0x01, 0x01], &[0xc1], &[0x80, 0x80], &[0x91], &[0xdf, 255, 255, 255, 255]]
        {
            assert!(!is_document(bytes), "{bytes:?}");
        }
        assert!(!is_well_formed(&[0x91; DEPTH_MAX + 1]), "too deep");
    }

    #[test]
    fn variables_are_found_by_name() {
        let document = Document(&[0x82, 0xa1, b'a', 0x93, 1, 2, 3, 0xa1, b'b', 0xc0]);
        assert_eq!(document.get("b"), Some(NIL));
        assert_eq!(document.get("a"), Some(&[0x93, 1, 2, 3][..]));
        assert_eq!(document.get("c"), None);
    }
}
