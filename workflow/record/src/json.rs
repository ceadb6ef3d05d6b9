//! Conversion of MessagePack to JSON text.
//!
//! Integers of up to 64 bits stay integers. All other numbers become 64-bit floats in the format of Java's
//! `Double.toString` (`1000.0`, `1.0E7`), because clients of Zeebe expect that.

use crate::json_cache::{JsonCache, VALUE_BYTES_MIN};
use crate::json_scan::{self, CHUNK_BYTES};
use crate::message_pack::{self, DEPTH_MAX, Reader, Token};

/// Appends `text` as a quoted JSON string. Characters outside of the basic multilingual plane become surrogate pairs,
/// as in Zeebe.
pub fn escape_json(text: &str, out: &mut String) {
    use std::fmt::Write;
    out.push('"');
    let mut start = 0;
    loop {
        let index = start + json_scan::find(&text.as_bytes()[start..], json_scan::escaped);
        let Some(&byte) = text.as_bytes().get(index) else { break };
        out.push_str(&text[start..index]);
        start = index + 1;
        match byte {
            b'"' => out.push_str("\\\""),
            b'\\' => out.push_str("\\\\"),
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            0x08 => out.push_str("\\b"),
            0x0c => out.push_str("\\f"),
            0xf0.. => {
                let character = text[index..].chars().next().expect("a character begins here");
                for unit in character.encode_utf16(&mut [0; 2]) {
                    write!(out, "\\u{unit:04X}").expect("writing to a String cannot fail");
                }
                start = index + character.len_utf8();
            }
            _ => write!(out, "\\u{byte:04X}").expect("writing to a String cannot fail"),
        }
    }
    out.push_str(&text[start..]);
    out.push('"');
}

/// Appends the JSON text of one MessagePack value; `null` for malformed bytes.
pub fn message_pack_to_json(bytes: &[u8], out: &mut String) {
    if bytes == message_pack::EMPTY_DOCUMENT {
        return out.push_str("{}");
    }
    print(bytes, out, |printer| printer.value(Cursor { read: 0, written: 0 }, DEPTH_MAX));
}

/// Like [`message_pack_to_json`], but returns a new string.
pub fn packed_to_json(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() + bytes.len() / 4 + 8);
    message_pack_to_json(bytes, &mut text);
    text
}

/// Like [`message_pack_to_json`], but the large members of a map are looked up in a cache, and added to it.
pub fn document_to_json(bytes: &[u8], cache: &mut JsonCache, out: &mut String) {
    let mut reader = Reader::new(bytes);
    match reader.map_length().filter(|count| *count > 0 && bytes.len() > VALUE_BYTES_MIN) {
        Some(count) => print(bytes, out, |printer| printer.cached_members(reader.offset(), count, cache)),
        None => message_pack_to_json(bytes, out),
    }
}

fn print(bytes: &[u8], out: &mut String, value: impl FnOnce(&mut Printer<'_>) -> Option<Cursor>) {
    let start = out.len();
    let mut printer = Printer { bytes, buffer: [0; BUFFER_BYTES], out };
    let end = value(&mut printer);
    // The last byte is the separator.
    if end.and_then(|end| printer.flush(end.written as usize - 1)).is_none() {
        out.truncate(start);
        out.push_str("null");
    }
}

const BUFFER_BYTES: usize = 1024;
/// The space that is reserved for a token and its punctuation.
const TOKEN_BYTES_MAX: usize = CHUNK_BYTES + 8;
/// A decimal number of at most this many characters is the only one of its length that parses to its float.
const UNIQUE_FLOAT_BYTES_MAX: usize = 16;

/// The offsets in a printer's input and buffer. It is passed by value, so that it stays in registers.
#[derive(Clone, Copy)]
struct Cursor {
    read: usize,
    written: u32,
}

/// Collects short tokens in a buffer, where they are copied with a constant length and validated together. Each value
/// is followed by a separator, which stays in the buffer until the next token so that a bracket can replace it.
struct Printer<'a> {
    bytes: &'a [u8],
    buffer: [u8; BUFFER_BYTES],
    out: &'a mut String,
}

impl Printer<'_> {
    #[inline(never)]
    fn flush(&mut self, length: usize) -> Option<()> {
        self.out.push_str(simdutf8::basic::from_utf8(&self.buffer[..length]).ok()?);
        Some(())
    }

    /// Appends a token. `write` returns its length.
    #[inline(always)]
    fn append(
        &mut self,
        at: Cursor,
        write: impl FnOnce(&mut [u8; TOKEN_BYTES_MAX]) -> usize,
    ) -> Option<Cursor> {
        let mut start = at.written as usize;
        if start > BUFFER_BYTES - TOKEN_BYTES_MAX {
            self.flush(start)?;
            start = 0;
        }
        let length = write(self.buffer[start..].first_chunk_mut()?);
        Some(Cursor { written: (start + length) as u32, ..at })
    }

    #[inline(always)]
    fn word(&mut self, at: Cursor, word: &str, separator: u8) -> Option<Cursor> {
        self.append(at, |space| {
            space[..word.len()].copy_from_slice(word.as_bytes());
            space[word.len()] = separator;
            word.len() + 1
        })
    }

    /// Appends a token that bypasses the buffer.
    fn unbuffered(&mut self, at: Cursor, separator: u8, write: impl FnOnce(&mut String)) -> Option<Cursor> {
        self.flush(at.written as usize)?;
        write(self.out);
        self.word(Cursor { written: 0, ..at }, "", separator)
    }

    #[inline(always)]
    fn text(&mut self, at: Cursor, separator: u8) -> Option<Cursor> {
        if let Some((length, chunk)) = message_pack::short_text(self.bytes, at.read)
            && json_scan::escaped(chunk).trailing_zeros() as usize >= length
        {
            return self.append(Cursor { read: at.read + 1 + length, ..at }, |space| {
                space[0] = b'"';
                space[1..=CHUNK_BYTES].copy_from_slice(chunk);
                space[length + 1..length + 3].copy_from_slice(&[b'"', separator]);
                length + 3
            });
        }
        self.any_text(at, separator)
    }

    /// Appends a string with a two-byte header, if it needs no escapes and fits into the buffer.
    #[inline(always)]
    fn medium_text(&mut self, at: Cursor, separator: u8) -> Option<Cursor> {
        let [0xd9, length, rest @ ..] = &self.bytes[at.read..] else { return None };
        let length = usize::from(*length);
        let source = rest.get(..length.next_multiple_of(CHUNK_BYTES))?;
        let space = self.buffer[at.written as usize..].get_mut(..source.len() + 3)?;
        let mut plain_bytes = 0;
        for (chunk, copy) in source.as_chunks().0.iter().zip(space[1..].as_chunks_mut().0) {
            *copy = *chunk;
            let escaped = json_scan::escaped(chunk);
            plain_bytes += escaped.trailing_zeros() as usize;
            if escaped != 0 {
                break;
            }
        }
        space[0] = b'"';
        space[length + 1..length + 3].copy_from_slice(&[b'"', separator]);
        (plain_bytes >= length)
            .then_some(Cursor { read: at.read + 2 + length, written: at.written + length as u32 + 3 })
    }

    #[inline(never)]
    fn any_text(&mut self, at: Cursor, separator: u8) -> Option<Cursor> {
        if let Some(end) = self.medium_text(at, separator) {
            return Some(end);
        }
        let mut reader = Reader::new(&self.bytes[at.read..]);
        let text = reader.text()?;
        self.unbuffered(Cursor { read: at.read + reader.offset(), ..at }, separator, |out| {
            escape_json(text, out)
        })
    }

    #[inline(always)]
    fn value(&mut self, at: Cursor, depth: usize) -> Option<Cursor> {
        let next = Cursor { read: at.read + 1, ..at };
        match *self.bytes.get(at.read)? {
            0xa0..=0xbf => self.text(at, b','),
            0xd9 => self.any_text(at, b','),
            header @ 0x80..=0x8f => self.items::<true>(next, usize::from(header & 0x0f), depth),
            digit @ 0..=9 => self.append(next, |space| {
                space[..2].copy_from_slice(&[b'0' + digit, b',']);
                2
            }),
            _ => self.any_value(at, depth),
        }
    }

    #[inline(never)]
    fn any_value(&mut self, at: Cursor, depth: usize) -> Option<Cursor> {
        let mut reader = Reader::new(&self.bytes[at.read..]);
        let token = reader.token()?;
        let at = Cursor { read: at.read + reader.offset(), ..at };
        match token {
            Token::Array(count) => self.items::<false>(at, count, depth),
            Token::Map(count) => self.items::<true>(at, count, depth),
            Token::Nil => self.word(at, "null", b','),
            Token::Bool(true) => self.word(at, "true", b','),
            Token::Bool(false) => self.word(at, "false", b','),
            Token::Signed(number) => self.word(at, itoa::Buffer::new().format(number), b','),
            Token::Unsigned(number) => self.word(at, itoa::Buffer::new().format(number), b','),
            Token::Float(number) => self.float(at, number),
            Token::Text(text) => self.unbuffered(at, b',', |out| escape_json(text, out)),
            Token::Binary(bytes) => self.unbuffered(at, b',', |out| crate::Field::print(&bytes, out)),
        }
    }

    fn float(&mut self, at: Cursor, number: f64) -> Option<Cursor> {
        // Most floats are amounts with two decimals. Division rounds as parsing does, so these digits parse to the same float.
        let hundredths = (number * 100.0 + 0.5) as u32;
        if (1..1_000_000_000).contains(&hundredths) && f64::from(hundredths) / 100.0 == number {
            return self.append(at, |space| {
                let (point, mut whole) = ((hundredths / 100).max(1).ilog10() as usize + 1, hundredths / 100);
                for digit in space[..point].iter_mut().rev() {
                    (*digit, whole) = (b'0' + (whole % 10) as u8, whole / 10);
                }
                let [first, second] = [hundredths / 10, hundredths].map(|it| b'0' + (it % 10) as u8);
                space[point..point + 3].copy_from_slice(&[b'.', first, second]);
                let end = point + 2 + usize::from(second != b'0');
                space[end] = b',';
                end + 1
            });
        }
        let mut digits = zmij::Buffer::new();
        match is_printed_without_exponent(number).then(|| digits.format_finite(number)) {
            Some(text) if text.len() <= UNIQUE_FLOAT_BYTES_MAX => self.word(at, text, b','),
            _ => self.unbuffered(at, b',', |out| print_float(number, out)),
        }
    }

    #[inline(never)]
    fn items<const IS_MAP: bool>(&mut self, at: Cursor, count: usize, depth: usize) -> Option<Cursor> {
        let brackets = if IS_MAP { "{}" } else { "[]" };
        if count == 0 {
            return self.word(at, brackets, b',');
        }
        let depth = depth.checked_sub(1)?;
        let mut at = self.word(at, "", brackets.as_bytes()[0])?;
        for _ in 0..count {
            if IS_MAP {
                at = self.text(at, b':')?;
            }
            at = self.value(at, depth)?;
        }
        self.word(Cursor { written: at.written - 1, ..at }, &brackets[1..], b',')
    }

    /// Like [`Self::items`], for the outermost map.
    fn cached_members(&mut self, read: usize, count: usize, cache: &mut JsonCache) -> Option<Cursor> {
        let mut at = self.word(Cursor { read, written: 0 }, "", b'{')?;
        for _ in 0..count {
            at = self.text(at, b':')?;
            let rest = &self.bytes[at.read..];
            // Lists, maps and strings with a long header.
            let may_be_large = matches!(rest.first()?, 0x80..=0x9f | 0xd9..=0xdf);
            if may_be_large && let Some((length, json)) = cache.get(rest) {
                at =
                    self.unbuffered(Cursor { read: at.read + length, ..at }, b',', |out| out.push_str(json))?;
                continue;
            }
            let (start, json_start) = (at.read, self.out.len() + at.written as usize);
            at = self.value(at, DEPTH_MAX - 1)?;
            if may_be_large && at.read - start >= VALUE_BYTES_MIN {
                let insert = |out: &mut String| cache.insert(&rest[..at.read - start], &out[json_start..]);
                at = self.unbuffered(Cursor { written: at.written - 1, ..at }, b',', insert)?;
            }
        }
        self.word(Cursor { written: at.written - 1, ..at }, "}", b',')
    }
}

fn is_printed_without_exponent(number: f64) -> bool {
    number == 0.0 || (1e-3..1e7).contains(&number.abs())
}

/// Appends the shortest decimal number that parses to the same float, in the format of Java's `Double.toString`.
pub(crate) fn print_float(number: f64, out: &mut String) {
    use std::fmt::Write;
    let written = if !number.is_finite() {
        write!(
            out,
            "\"{}\"",
            if number.is_nan() {
                "NaN"
            } else if number > 0.0 {
                "Infinity"
            } else {
                "-Infinity"
            }
        )
    } else if is_printed_without_exponent(number) {
        write!(out, "{number:?}")
    } else {
        let scientific = format!("{number:E}");
        let (digits, exponent) = scientific.split_once('E').expect("scientific notation has an exponent");
        let point = if digits.contains('.') { "" } else { ".0" };
        write!(out, "{digits}{point}E{exponent}")
    };
    written.expect("writing to a String cannot fail");
}

/// Appends the MessagePack encoding of a JSON value. Returns false when a length does not fit.
pub(crate) fn put_json_value(json: &serde_json::Value, out: &mut Vec<u8>) -> bool {
    use serde_json::Value;
    match json {
        Value::Null => out.extend_from_slice(message_pack::NIL),
        Value::Bool(flag) => message_pack::put_bool(out, *flag),
        Value::Number(number) => match (number.as_i64(), number.as_u64()) {
            (Some(number), _) => message_pack::put_integer(out, number),
            (_, Some(number)) => message_pack::put_unsigned(out, number),
            _ => message_pack::put_float(out, number.as_f64().unwrap_or(f64::NAN)),
        },
        Value::String(text) => message_pack::put_text(out, text),
        Value::Array(items) => {
            message_pack::put_array_header(out, items.len());
            return items.iter().all(|item| put_json_value(item, out));
        }
        Value::Object(entries) => {
            message_pack::put_map_header(out, entries.len());
            return entries.iter().all(|(name, value)| {
                message_pack::put_text(out, name);
                put_json_value(value, out)
            });
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, expected: &str) {
        let mut bytes = Vec::new();
        message_pack::put_text(&mut bytes, text);
        let mut json = String::new();
        message_pack_to_json(&bytes, &mut json);
        assert_eq!(json, expected);
    }

    #[test]
    fn amounts_and_their_neighbors_are_printed_like_other_floats() {
        for hundredths in (0..2_000).chain((0..u32::MAX).step_by(299_993)).chain(999_999_900..1_000_000_100) {
            let amount = f64::from(hundredths) / 100.0;
            for number in [amount, -amount, amount.next_up(), amount.next_down()] {
                let (mut bytes, mut json, mut expected) = (Vec::new(), String::new(), String::new());
                message_pack::put_float(&mut bytes, number);
                message_pack_to_json(&bytes, &mut json);
                print_float(number, &mut expected);
                assert_eq!(json, expected);
            }
        }
    }

    #[test]
    fn strings_are_escaped_as_in_zeebe() {
        check("ä\"\n\u{1}\u{8}\u{c}\u{7f}\u{2028}", "\"ä\\\"\\n\\u0001\\b\\f\u{7f}\u{2028}\"");
        check("a😀漢😀", "\"a\\uD83D\\uDE00漢\\uD83D\\uDE00\"");
    }
}
