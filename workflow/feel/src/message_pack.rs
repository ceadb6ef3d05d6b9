//! MessagePack: reading values without copies, and writing results.

pub(crate) use tidemill_base::message_pack::*;

use crate::budget;

/// The cost of skipping a value, units of work.
const SKIP_COST: usize = 4;
/// The cost of looking at a map entry.
pub(crate) const ENTRY_COST: usize = 8;

/// A decoded scalar, or an encoded array or map.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Token<'a> {
    Nil,
    Boolean(bool),
    Integer(i128),
    Float(f64),
    String(&'a str),
    /// Binary or extension data, which FEEL has no type for.
    Opaque,
    Array(Packed<'a>),
    Map(Packed<'a>),
}

/// An encoded array or map.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Packed<'a> {
    /// The number of items or map entries.
    pub count: u32,
    /// The whole encoding, including the header.
    pub bytes: &'a [u8],
    /// The items only.
    pub body: &'a [u8],
}

/// Reads one value. Returns it with the remaining bytes; `None` for malformed bytes.
pub(crate) fn read(bytes: &[u8]) -> Option<(Token<'_>, &[u8])> {
    let (head, rest) = read_header(bytes)?;
    let (count, is_map) = match head {
        Token::Array(packed) => (packed.count, false),
        Token::Map(packed) => (packed.count, true),
        scalar => return Some((scalar, rest)),
    };
    let values = u64::from(count) * if is_map { 2 } else { 1 };
    let after = skip(rest, values)?;
    let body = &rest[..rest.len() - after.len()];
    let packed = Packed { count, bytes: &bytes[..bytes.len() - after.len()], body };
    Some((if is_map { Token::Map(packed) } else { Token::Array(packed) }, after))
}

/// Skips `values` values without recursion.
fn skip(mut bytes: &[u8], values: u64) -> Option<&[u8]> {
    let (mut left, mut skipped) = (values, 0);
    while left > 0 {
        skipped += 1;
        let (length, inner) = extent(bytes)?;
        left = (left - 1).checked_add(inner)?;
        bytes = bytes.get(length..)?;
    }
    budget::charge(skipped * SKIP_COST);
    Some(bytes)
}

/// Whether the arrays and maps of a value are nested deeper than `levels`.
pub(crate) fn is_deeper_than(mut bytes: &[u8], levels: usize) -> bool {
    if bytes.len() <= levels {
        return false;
    }
    // The number of values that remain at this level, and at each one around it.
    let (mut left, mut outer) = (1, Vec::new());
    while let Some((length, inner)) = extent(bytes) {
        left -= 1;
        if matches!(bytes[0], 0x80..=0x9f | 0xdc..=0xdf) {
            if outer.len() == levels {
                return true;
            }
            outer.push(std::mem::replace(&mut left, inner));
        }
        while left == 0 {
            let Some(around) = outer.pop() else { return false };
            left = around;
        }
        bytes = bytes.get(length..).unwrap_or_default();
    }
    false
}

/// The length of a scalar or header, and the number of values inside of an array or map.
fn extent(bytes: &[u8]) -> Option<(usize, u64)> {
    let marker = *bytes.first()?;
    let sized = |width: usize| -> Option<usize> {
        let (length, _) = unsigned(width, &bytes[1..])?;
        usize::try_from(length).ok()?.checked_add(1 + width)
    };
    let count = |width: usize| unsigned(width, &bytes[1..]).map(|(count, _)| count);
    Some(match marker {
        0x00..=0x7f | 0xc0 | 0xc2 | 0xc3 | 0xe0..=0xff => (1, 0),
        0xa0..=0xbf => (1 + usize::from(marker & 0x1f), 0),
        0x80..=0x8f => (1, 2 * u64::from(marker & 0x0f)),
        0x90..=0x9f => (1, u64::from(marker & 0x0f)),
        0xcc | 0xd0 => (2, 0),
        0xcd | 0xd1 => (3, 0),
        0xca | 0xce | 0xd2 => (5, 0),
        0xcb | 0xcf | 0xd3 => (9, 0),
        0xd9 | 0xc4 => (sized(1)?, 0),
        0xda | 0xc5 => (sized(2)?, 0),
        0xdb | 0xc6 => (sized(4)?, 0),
        0xc7 => (sized(1)?.checked_add(1)?, 0),
        0xc8 => (sized(2)?.checked_add(1)?, 0),
        0xc9 => (sized(4)?.checked_add(1)?, 0),
        0xd4..=0xd8 => (2 + (1 << (marker - 0xd4)), 0),
        0xdc => (3, count(2)?),
        0xdd => (5, count(4)?),
        0xde => (3, 2 * count(2)?),
        0xdf => (5, 2 * count(4)?),
        0xc1 => return None,
    })
}

/// Reads a scalar, or the header of an array or map.
fn read_header(bytes: &[u8]) -> Option<(Token<'_>, &[u8])> {
    let (&marker, rest) = bytes.split_first()?;
    let packed = |count| Packed { count, bytes: &[], body: &[] };
    Some(match marker {
        0x00..=0x7f => (Token::Integer(i128::from(marker)), rest),
        0x80..=0x8f => (Token::Map(packed(u32::from(marker & 0x0f))), rest),
        0x90..=0x9f => (Token::Array(packed(u32::from(marker & 0x0f))), rest),
        0xa0..=0xbf => string(usize::from(marker & 0x1f), rest)?,
        0xc0 => (Token::Nil, rest),
        0xc2 => (Token::Boolean(false), rest),
        0xc3 => (Token::Boolean(true), rest),
        0xc4..=0xc6 => {
            let (length, rest) = unsigned(1 << (marker - 0xc4), rest)?;
            (Token::Opaque, rest.get(usize::try_from(length).ok()?..)?)
        }
        0xc7..=0xc9 => {
            let (length, rest) = unsigned(1 << (marker - 0xc7), rest)?;
            (Token::Opaque, rest.get(usize::try_from(length).ok()? + 1..)?)
        }
        0xca => {
            let (head, rest) = rest.split_first_chunk::<4>()?;
            (Token::Float(f64::from(f32::from_be_bytes(*head))), rest)
        }
        0xcb => {
            let (head, rest) = rest.split_first_chunk::<8>()?;
            (Token::Float(f64::from_be_bytes(*head)), rest)
        }
        0xcc..=0xcf => {
            let (value, rest) = unsigned(1 << (marker - 0xcc), rest)?;
            (Token::Integer(i128::from(value)), rest)
        }
        0xd0..=0xd3 => {
            let width = 1 << (marker - 0xd0);
            let (value, rest) = unsigned(width, rest)?;
            let unused = 64 - 8 * width as u32;
            (Token::Integer(i128::from(((value << unused) as i64) >> unused)), rest)
        }
        0xd4..=0xd8 => (Token::Opaque, rest.get((1 << (marker - 0xd4)) + 1..)?),
        0xd9..=0xdb => {
            let (length, rest) = unsigned(1 << (marker - 0xd9), rest)?;
            string(usize::try_from(length).ok()?, rest)?
        }
        0xdc | 0xdd => {
            let (count, rest) = unsigned(2 << (marker - 0xdc), rest)?;
            (Token::Array(packed(count as u32)), rest)
        }
        0xde | 0xdf => {
            let (count, rest) = unsigned(2 << (marker - 0xde), rest)?;
            (Token::Map(packed(count as u32)), rest)
        }
        0xe0..=0xff => (Token::Integer(i128::from(marker as i8)), rest),
        0xc1 => return None,
    })
}

#[inline]
fn unsigned(width: usize, bytes: &[u8]) -> Option<(u64, &[u8])> {
    let (head, rest) = bytes.split_at_checked(width)?;
    Some((head.iter().fold(0, |value, byte| value << 8 | u64::from(*byte)), rest))
}

fn string(length: usize, bytes: &[u8]) -> Option<(Token<'_>, &[u8])> {
    let (head, rest) = bytes.split_at_checked(length)?;
    budget::charge(12 + if length <= 16 || head.is_ascii() { length / 8 } else { 2 * length });
    Some((Token::String(std::str::from_utf8(head).ok()?), rest))
}

/// The encoded value of a key; the first one if there are several.
pub(crate) fn find<'a>(map: Packed<'a>, key: &str) -> Option<&'a [u8]> {
    find_in(map.count, map.body, key)
}

/// The encoded value of a key in an encoded map. Reads only as far as needed.
pub(crate) fn find_entry<'a>(bytes: &'a [u8], key: &str) -> Option<&'a [u8]> {
    let (count, body) = read_map_header(bytes)?;
    find_in(count, body, key)
}

/// The number of entries of a map, and the encoded entries.
#[inline]
pub(crate) fn read_map_header(bytes: &[u8]) -> Option<(u32, &[u8])> {
    let (&marker, rest) = bytes.split_first()?;
    if marker & 0xf0 == 0x80 {
        return Some((u32::from(marker & 0x0f), rest));
    }
    match read_header(bytes)? {
        (Token::Map(map), body) => Some((map.count, body)),
        _ => None,
    }
}

/// The bytes of a key and the remaining bytes. The key is `None` if it is no string.
#[inline]
pub(crate) fn split_key(bytes: &[u8]) -> Option<(Option<&[u8]>, &[u8])> {
    // Most keys are short strings with a header of one byte.
    let (&marker, rest) = bytes.split_first()?;
    if marker & 0xe0 == 0xa0 {
        let (name, value) = rest.split_at_checked(usize::from(marker & 0x1f))?;
        return Some((Some(name), value));
    }
    let name = match read_header(bytes)?.0 {
        Token::String(name) => Some(name.as_bytes()),
        _ => None,
    };
    Some((name, skip(bytes, 1)?))
}

/// Skips one value and returns the remaining bytes.
#[inline]
pub(crate) fn skip_value(bytes: &[u8]) -> Option<&[u8]> {
    match *bytes.first()? {
        0x00..=0x7f | 0xc0 | 0xc2 | 0xc3 | 0xe0..=0xff => Some(&bytes[1..]),
        marker @ 0xa0..=0xbf => bytes.get(1 + usize::from(marker & 0x1f)..),
        _ => skip(bytes, 1),
    }
}

fn find_in<'a>(count: u32, mut rest: &'a [u8], key: &str) -> Option<&'a [u8]> {
    for _ in 0..count {
        budget::charge(ENTRY_COST + key.len() / 16);
        let (name, value) = split_key(rest)?;
        let after = skip_value(value)?;
        if name == Some(key.as_bytes()) {
            return Some(&value[..value.len() - after.len()]);
        }
        rest = after;
    }
    None
}

/// An integer as mantissa and scale, a boolean, or the bytes of a string.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Scalar<'a> {
    Number(i64, i32),
    Boolean(bool),
    Text(&'a [u8]),
}

/// Reads a boolean, a 64-bit integer or a short string; `None` for other values.
#[inline]
pub(crate) fn read_scalar(bytes: &[u8]) -> Option<Scalar<'_>> {
    let (&marker, rest) = bytes.split_first()?;
    match marker {
        0x00..=0x7f => Some(Scalar::Number(i64::from(marker), 0)),
        0xe0..=0xff => Some(Scalar::Number(i64::from(marker as i8), 0)),
        0xa0..=0xbf => {
            let text = rest.get(..usize::from(marker & 0x1f))?;
            (text.is_ascii() || std::str::from_utf8(text).is_ok()).then_some(Scalar::Text(text))
        }
        0xc2 | 0xc3 => Some(Scalar::Boolean(marker == 0xc3)),
        0xcc..=0xd3 => match read_header(bytes)?.0 {
            Token::Integer(value) => i64::try_from(value).ok().map(|value| Scalar::Number(value, 0)),
            _ => None,
        },
        _ => None,
    }
}

pub(crate) fn write_nil(out: &mut Vec<u8>) {
    out.push(0xc0);
}

pub(crate) fn write_string(out: &mut Vec<u8>, value: &str) {
    budget::allocate(value.len());
    put_text(out, value);
}
