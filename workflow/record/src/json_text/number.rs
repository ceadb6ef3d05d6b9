//! Parsing of numbers.

use super::Parser;
use super::error::{ParseError, ParseResult};
use crate::message_pack;

/// The powers of ten for numbers of up to 15 digits. Both are exact as floats, so their quotient is correctly rounded.
const POWERS_OF_TEN: [f64; 15] =
    [1e0, 1e1, 1e2, 1e3, 1e4, 1e5, 1e6, 1e7, 1e8, 1e9, 1e10, 1e11, 1e12, 1e13, 1e14];

impl Parser<'_, '_> {
    #[inline]
    pub(super) fn number(&mut self) -> ParseResult {
        self.short_number().map_or_else(|| self.any_number(), Ok)
    }

    /// Converts a number of up to 15 digits that has neither a sign nor an exponent.
    #[inline]
    fn short_number(&mut self) -> Option<()> {
        let bytes = self.text.as_bytes()[self.at..].first_chunk::<16>()?;
        let mut mantissa = 0i64;
        let mut digits = |start: usize| {
            let mut end = start;
            while let digit @ b'0'..=b'9' = *bytes.get(end)? {
                mantissa = mantissa * 10 + i64::from(digit - b'0');
                end += 1;
            }
            (end > start).then_some(end)
        };
        let point = digits(0).filter(|end| *end == 1 || bytes[0] != b'0')?;
        let end = if bytes[point] == b'.' { digits(point + 1)? } else { point };
        match bytes[end] {
            b'e' | b'E' => return None,
            _ if end == point => message_pack::put_integer(self.out, mantissa),
            _ => message_pack::put_float(self.out, mantissa as f64 / POWERS_OF_TEN[end - point - 1]),
        }
        self.at += end;
        Some(())
    }

    #[inline(never)]
    fn any_number(&mut self) -> ParseResult {
        let start = self.at;
        let is_negative = self.byte() == Some(b'-');
        self.at += usize::from(is_negative);
        let first = self.at;
        let magnitude = self.integer()?;
        if self.byte() == Some(b'.') {
            self.at += 1;
            self.digits()?;
        }
        if matches!(self.byte(), Some(b'e' | b'E')) {
            self.at += 1;
            self.at += usize::from(matches!(self.byte(), Some(b'+' | b'-')));
            self.digits()?;
        }
        if self.text.as_bytes()[first..self.at].iter().all(u8::is_ascii_digit) {
            let magnitude = magnitude.ok_or(ParseError::IntegerTooLarge)?;
            if is_negative {
                let number = 0i64.checked_sub_unsigned(magnitude).ok_or(ParseError::IntegerTooLarge)?;
                message_pack::put_integer(self.out, number);
            } else {
                message_pack::put_unsigned(self.out, magnitude);
            }
            return Ok(());
        }
        let number: f64 = self.text[start..self.at].parse().map_err(|_| ParseError::Malformed(start))?;
        message_pack::put_float(self.out, number);
        Ok(())
    }

    /// Reads an integer without leading zeros. Returns `None` if it has more than 64 bits.
    fn integer(&mut self) -> ParseResult<Option<u64>> {
        let start = self.at;
        self.digits()?;
        let digits = &self.text.as_bytes()[start..self.at];
        if digits.len() > 1 && digits[0] == b'0' {
            return Err(ParseError::Malformed(start + 1));
        }
        let add = |sum: u64, digit: &u8| sum.checked_mul(10)?.checked_add(u64::from(digit - b'0'));
        Ok(digits.iter().try_fold(0, add))
    }

    fn digits(&mut self) -> ParseResult {
        let start = self.at;
        while self.byte().is_some_and(|byte| byte.is_ascii_digit()) {
            self.at += 1;
        }
        if self.at == start { self.unexpected() } else { Ok(()) }
    }
}
