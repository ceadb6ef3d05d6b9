//! Parsing of strings.

use super::Parser;
use super::error::{ParseError, ParseResult};
use crate::json_scan::{self, CHUNK_BYTES};
use crate::message_pack;

impl Parser<'_, '_> {
    /// Converts the string at `at` if it is short, has double quotes and has no escapes. Returns its end.
    #[inline(always)]
    pub(super) fn short_string(&mut self, at: usize) -> Option<usize> {
        let quoted = self.text.as_bytes().get(at..)?.first_chunk::<{ 1 + CHUNK_BYTES }>()?;
        let [b'"', chunk @ ..] = quoted else { return None };
        let length = json_scan::delimiters(chunk, b'"').trailing_zeros() as usize;
        if chunk.get(length) != Some(&b'"') {
            return None;
        }
        // A copy of constant length needs no call to `memcpy`. The header replaces the opening quote.
        let start = self.out.len();
        self.out.extend_from_slice(&quoted[..CHUNK_BYTES]);
        self.out.truncate(start + 1 + length);
        self.out[start] = 0xa0 | length as u8;
        Some(at + length + 2)
    }

    #[inline(never)]
    pub(super) fn string(&mut self, quote: u8) -> ParseResult {
        if let Some(end) = self.short_string(self.at) {
            self.at = end;
            return Ok(());
        }
        self.at += 1;
        let start = self.at;
        self.plain(quote)?;
        if self.byte() == Some(quote) {
            message_pack::put_text(self.out, &self.text[start..self.at]);
            self.at += 1;
            return Ok(());
        }
        self.unescaped.clear();
        self.unescaped.push_str(&self.text[start..self.at]);
        while self.byte() != Some(quote) {
            self.at += 1;
            let escaped = self.escaped()?;
            self.unescaped.push(escaped);
            let start = self.at;
            self.plain(quote)?;
            self.unescaped.push_str(&self.text[start..self.at]);
        }
        self.at += 1;
        message_pack::put_text(self.out, &self.unescaped);
        Ok(())
    }

    /// Skips to the next quote or backslash.
    fn plain(&mut self, quote: u8) -> ParseResult {
        let rest = &self.text.as_bytes()[self.at..];
        self.at += json_scan::find(rest, |chunk| json_scan::delimiters(chunk, quote));
        if self.byte().is_some_and(|byte| byte >= b' ') { Ok(()) } else { self.unexpected() }
    }

    /// Reads an escape sequence behind its backslash.
    fn escaped(&mut self) -> ParseResult<char> {
        let escaped = match self.byte() {
            Some(byte @ (b'"' | b'\'' | b'\\' | b'/')) => char::from(byte),
            Some(b'b') => '\u{8}',
            Some(b'f') => '\u{c}',
            Some(b'n') => '\n',
            Some(b'r') => '\r',
            Some(b't') => '\t',
            Some(b'u') => return self.unicode(),
            _ => return self.unexpected(),
        };
        self.at += 1;
        Ok(escaped)
    }

    /// Reads the rest of a `\u` escape and of the low surrogate behind it. An unpaired surrogate becomes `?`.
    fn unicode(&mut self) -> ParseResult<char> {
        let first = self.unit(self.at + 1)?;
        self.at += 5;
        let is_high = (0xd800..0xdc00).contains(&first);
        if is_high && self.text[self.at..].starts_with("\\u") {
            let second = self.unit(self.at + 2)?;
            if let Some(Ok(pair)) = char::decode_utf16([first, second]).next() {
                self.at += 6;
                return Ok(pair);
            }
        }
        Ok(char::from_u32(u32::from(first)).unwrap_or('?'))
    }

    /// Parses four hexadecimal digits.
    fn unit(&self, start: usize) -> ParseResult<u16> {
        let digits = start..start + 4;
        digits.into_iter().try_fold(0, |unit, at| {
            let digit = self.text.as_bytes().get(at).and_then(|byte| char::from(*byte).to_digit(16));
            digit.map(|digit| unit << 4 | digit as u16).ok_or(ParseError::Malformed(at))
        })
    }
}
