//! Conversion of JSON text to MessagePack, as lenient as Zeebe's gateway. Strings may have single quotes and `\'` is an
//! escape. An unpaired surrogate becomes `?`. Text behind the value is ignored.
//!
//! Integers of up to 64 bits stay integers and larger ones are refused. All other numbers become 64-bit floats, which
//! may be infinite.

mod error;
mod long_header;
mod number;
mod string;

use crate::message_pack;
pub use error::JsonError;
use error::{ParseError, ParseResult};
use long_header::LongHeader;

/// The maximal nesting depth. Camunda's Java client parses 1,000 levels, including those of the response around a variable.
const DEPTH_MAX: usize = 900;
/// The maximal length of a name that it parses, bytes.
const ENTRY_NAME_BYTES_MAX: usize = 50_000;
/// The maximal length of an unknown word that error positions take into account, bytes.
const WORD_BYTES_MAX: usize = 256;

/// Appends the MessagePack of a JSON text.
///
/// # Errors
/// A syntax error, which includes text after the value, or an exceeded limit. Nothing is appended then.
pub fn json_to_message_pack(text: &str, out: &mut Vec<u8>) -> Result<(), JsonError> {
    convert(text, out, |parser| if parser.next().is_ok() { parser.unexpected() } else { Ok(()) })
}

/// Like [`json_to_message_pack`], but ignores any text after the first value.
///
/// # Errors
/// A syntax error or an exceeded limit.
pub fn first_json_to_message_pack(text: &str, out: &mut Vec<u8>) -> Result<(), JsonError> {
    convert(text, out, |_| Ok(()))
}

fn convert(
    text: &str,
    out: &mut Vec<u8>,
    check_rest: fn(&mut Parser<'_, '_>) -> ParseResult,
) -> Result<(), JsonError> {
    let start = out.len();
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let mut parser = Parser { text, at: 0, out, long: Vec::new(), unescaped: String::new() };
    match parser.value(DEPTH_MAX).and_then(|()| check_rest(&mut parser)) {
        Ok(()) => {
            let long = parser.long;
            if !long.is_empty() {
                long_header::write_all(out, long);
            }
            Ok(())
        }
        Err(error) => {
            out.truncate(start);
            Err(error.locate(text.as_bytes()))
        }
    }
}

struct Parser<'t, 'o> {
    text: &'t str,
    at: usize,
    out: &'o mut Vec<u8>,
    long: Vec<LongHeader>,
    unescaped: String,
}

impl Parser<'_, '_> {
    #[inline(always)]
    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    fn unexpected<T>(&self) -> ParseResult<T> {
        Err(ParseError::Malformed(self.at))
    }

    /// Skips whitespace and returns the next byte without consuming it.
    #[inline(always)]
    fn next(&mut self) -> ParseResult<u8> {
        while let Some(byte) = self.byte() {
            if byte > b' ' || !matches!(byte, b' ' | b'\t' | b'\n' | b'\r') {
                return Ok(byte);
            }
            self.at += 1;
        }
        self.unexpected()
    }

    #[inline(always)]
    fn value(&mut self, depth: usize) -> ParseResult {
        if let Some(end) = self.short_string(self.at) {
            self.at = end;
            return Ok(());
        }
        match self.next()? {
            b'{' => self.object(depth.checked_sub(1).ok_or(ParseError::TooDeep)?),
            b'[' => self.array(depth.checked_sub(1).ok_or(ParseError::TooDeep)?),
            quote @ (b'"' | b'\'') => self.string(quote),
            b'-' | b'0'..=b'9' => self.number(),
            _ => self.word(),
        }
    }

    fn object(&mut self, depth: usize) -> ParseResult {
        let (start, mut length) = (self.out.len(), 0);
        self.out.push(0);
        self.at += 1;
        if self.next()? == b'}' {
            self.at += 1;
            return self.close(start, length, true);
        }
        loop {
            match self.short_string(self.at) {
                Some(end) => self.at = end,
                None => self.long_name()?,
            }
            if self.next()? != b':' {
                return self.unexpected();
            }
            self.at += 1;
            self.value(depth)?;
            length += 1;
            if self.ends_with(b'}')? {
                return self.close(start, length, true);
            }
        }
    }

    fn long_name(&mut self) -> ParseResult {
        let quote @ (b'"' | b'\'') = self.next()? else { return self.unexpected() };
        let start = self.out.len();
        self.string(quote)?;
        // The header of such a string has three bytes.
        if self.out.len() - start > 3 + ENTRY_NAME_BYTES_MAX { Err(ParseError::NameTooLong) } else { Ok(()) }
    }

    fn array(&mut self, depth: usize) -> ParseResult {
        let (start, mut length) = (self.out.len(), 0);
        self.out.push(0);
        self.at += 1;
        if self.next()? == b']' {
            self.at += 1;
            return self.close(start, length, false);
        }
        loop {
            self.value(depth)?;
            length += 1;
            if self.ends_with(b']')? {
                return self.close(start, length, false);
            }
        }
    }

    /// Reads a comma or the closing bracket. Returns whether it was the bracket.
    #[inline(always)]
    fn ends_with(&mut self, end: u8) -> ParseResult<bool> {
        let byte = self.next()?;
        if byte != b',' && byte != end {
            return self.unexpected();
        }
        self.at += 1;
        Ok(byte == end)
    }

    #[inline(always)]
    fn close(&mut self, start: usize, length: usize, is_map: bool) -> ParseResult {
        long_header::write(self.out, &mut self.long, start, length, is_map);
        Ok(())
    }

    fn word(&mut self) -> ParseResult {
        let is_part = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..);
        let rest = &self.text.as_bytes()[self.at..];
        let length = rest.iter().take(WORD_BYTES_MAX).take_while(|byte| is_part(byte)).count();
        match &rest[..length] {
            b"null" => self.out.extend_from_slice(message_pack::NIL),
            b"true" => message_pack::put_bool(self.out, true),
            b"false" => message_pack::put_bool(self.out, false),
            b"" => return Err(ParseError::Malformed(self.at + usize::from(rest[0] == b'+'))),
            b"NaN" | b"Infinity" => return Err(ParseError::Malformed(self.at + length)),
            // Zeebe's error position is behind the character that ends the word.
            _ => return Err(ParseError::Malformed(self.at + length + usize::from(length < WORD_BYTES_MAX))),
        }
        self.at += length;
        Ok(())
    }
}

#[cfg(test)]
mod differential;
#[cfg(test)]
mod tests;
