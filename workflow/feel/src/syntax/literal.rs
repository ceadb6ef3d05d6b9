//! Numbers, strings and temporal literals.

use super::node::{Node, NodeId};
use super::parser::{ParseResult, Parser};
use crate::budget;
use crate::decimal::Decimal;
use crate::temporal::{
    Temporal, has_form_of_duration, parse_at_literal, parse_date, parse_days_time, parse_local_date_time,
    parse_local_time, parse_years_months, parse_zoned_date_time, parse_zoned_time,
};

impl Parser<'_> {
    pub(super) fn number_literal(&mut self) -> ParseResult<NodeId> {
        let bytes = self.source.as_bytes();
        let digits_from = |at: usize| bytes[at..].iter().take_while(|b| b.is_ascii_digit()).count();
        let start = self.at;
        let mut end = start + usize::from(bytes[start] == b'-');
        end += digits_from(end);
        if bytes.get(end) == Some(&b'.') && bytes.get(end + 1).is_some_and(u8::is_ascii_digit) {
            end += 1 + digits_from(end + 1);
        }
        if matches!(bytes.get(end), Some(b'e' | b'E')) {
            let sign = usize::from(matches!(bytes.get(end + 1), Some(b'+' | b'-')));
            let digits = bytes.get(end + 1 + sign).map_or(0, |_| digits_from(end + 1 + sign));
            if digits > 0 {
                end += 1 + sign + digits;
            }
        }
        let Some(number) = Decimal::parse(&self.source[start..end]) else {
            return Err(self.syntax_error("a number within the supported range"));
        };
        self.at = end;
        self.syntax.numbers.push(number);
        let index = self.syntax.numbers.len() as u32 - 1;
        Ok(self.push(Node::Number(index)))
    }

    pub(super) fn string_literal(&mut self) -> ParseResult<NodeId> {
        let raw = self.raw_string()?;
        let text = self.push_text(&unescape(raw));
        Ok(self.push(Node::Text(text)))
    }
}

impl<'s> Parser<'s> {
    /// Parses a string without replacing its escape sequences.
    pub(super) fn raw_string(&mut self) -> ParseResult<&'s str> {
        self.skip_blanks();
        let Some(body) = self.rest().strip_prefix('"') else { return Err(self.syntax_error("a string")) };
        let mut bytes = body.bytes().enumerate();
        while let Some((index, byte)) = bytes.next() {
            budget::charge(3);
            match byte {
                b'\\' => {
                    bytes.next();
                }
                b'"' => {
                    self.at += index + 2;
                    return Ok(&body[..index]);
                }
                _ => {}
            }
        }
        Err(self.syntax_error("a string that ends with a quote"))
    }

    pub(super) fn at_literal(&mut self) -> ParseResult<NodeId> {
        self.at += 1;
        let text = self.raw_string()?;
        Ok(self.push_temporal(parse_at_literal(text)))
    }

    /// Parses calls such as `date("…")` with one string literal as a constant. Consumes nothing for other calls.
    pub(super) fn temporal_literal(&mut self) -> ParseResult<Option<NodeId>> {
        const FUNCTIONS: [&str; 4] = ["duration", "date and time", "date", "time"];
        let start = self.at;
        for name in FUNCTIONS {
            if !self.rest().starts_with(name) {
                continue;
            }
            self.at += name.len();
            if self.take("(") && self.next_char_after_blanks(self.at) == Some('"') {
                let text = self.raw_string()?;
                if self.take(")") {
                    let value = read_temporal(name, text);
                    // The function reports a duration that is out of range.
                    if value.is_some() || !has_form_of_duration(text) {
                        return Ok(Some(self.push_temporal(value)));
                    }
                }
            }
            self.at = start;
        }
        Ok(None)
    }

    fn push_temporal(&mut self, value: Option<Temporal>) -> NodeId {
        budget::spend(10);
        let Some(value) = value else { return self.push(Node::Null) };
        self.syntax.temporals.push(value);
        let index = self.syntax.temporals.len() as u32 - 1;
        self.push(Node::Temporal(index))
    }
}

fn read_temporal(function: &str, text: &str) -> Option<Temporal> {
    match function {
        "date" => parse_date(text).map(Temporal::Date),
        "time" => parse_zoned_time(text)
            .map(Temporal::ZonedTime)
            .or_else(|| parse_local_time(text).map(Temporal::LocalTime)),
        "date and time" => read_date_time(text)
            .or_else(|| parse_local_date_time(&plain_date_time(text)?).map(Temporal::LocalDateTime)),
        _ => parse_years_months(text)
            .map(Temporal::YearsMonths)
            .or_else(|| parse_days_time(&plain_duration(text)).map(Temporal::DaysTime)),
    }
}

/// Normalizes a date-time literal. Unlike texts at run time, literals may have leading zeros in the year and a point
/// behind the seconds.
fn plain_date_time(text: &str) -> Option<String> {
    const YEAR_DIGITS: std::ops::RangeInclusive<usize> = 4..=9;
    let (sign, unsigned) = text.strip_prefix('-').map_or(("", text), |rest| ("-", rest));
    let (year, rest) = unsigned.split_once('-')?;
    let zeros = year.bytes().take_while(|byte| *byte == b'0').count();
    let spare = year.len().checked_sub(*YEAR_DIGITS.start())?;
    let year = YEAR_DIGITS.contains(&year.len()).then(|| &year[zeros.min(spare)..])?;
    Some(format!("{sign}{year}-{}", rest.strip_suffix('.').unwrap_or(rest)))
}

/// Normalizes a duration literal, which may have lower-case letters and plus signs.
fn plain_duration(text: &str) -> String {
    let mut plain = text.to_ascii_uppercase();
    while let Some(at) = plain.find('+') {
        budget::charge(plain.len() / 4);
        let is_sign = plain[at + 1..].starts_with(|next: char| next == 'P' || next.is_ascii_digit());
        plain.replace_range(at..=at, if is_sign { "" } else { "?" });
    }
    plain
}

/// Parses a date-time. A date on its own is its midnight.
pub(crate) fn read_date_time(text: &str) -> Option<Temporal> {
    if let Some(date) = parse_date(text) {
        let time = crate::temporal::LocalTime::MIDNIGHT;
        return Some(Temporal::LocalDateTime(crate::temporal::LocalDateTime { date, time }));
    }
    parse_zoned_date_time(text)
        .map(Temporal::ZonedDateTime)
        .or_else(|| parse_local_date_time(text).map(Temporal::LocalDateTime))
}

/// Replaces the escape sequences of the grammar and keeps other backslashes. In a row of backslashes each pair becomes
/// one, and the last one does not start an escape sequence, as in the reference implementation. Code points follow the
/// standard, as that implementation does not support them.
fn unescape(raw: &str) -> String {
    let mut text = String::with_capacity(raw.len());
    let mut rest = raw;
    while let Some(at) = rest.find('\\') {
        text.push_str(&rest[..at]);
        let count = rest[at..].bytes().take_while(|b| *b == b'\\').count();
        rest = &rest[at + count..];
        if count % 2 == 1
            && let Some((character, length)) = code_point(rest)
        {
            text.extend(std::iter::repeat_n('\\', count / 2));
            text.push(character);
            rest = &rest[length..];
            continue;
        }
        let escaped = match rest.chars().next() {
            Some('n') => Some('\n'),
            Some('r') => Some('\r'),
            Some('t') => Some('\t'),
            Some('b') => Some('\u{8}'),
            Some('f') => Some('\u{c}'),
            Some(quote @ ('\'' | '"')) => Some(quote),
            _ => None,
        };
        match escaped {
            Some(escaped) if count == 1 => {
                text.push(escaped);
                rest = &rest[1..];
            }
            _ => text.extend(std::iter::repeat_n('\\', count.div_ceil(2))),
        }
    }
    text.push_str(rest);
    text
}

/// Parses the rest of `\uXXXX`, of a surrogate pair of these, or of `\UXXXXXX`. Returns the character and its length in
/// the text; `None` for an unpaired surrogate.
fn code_point(text: &str) -> Option<(char, usize)> {
    const UNIT: usize = "uXXXX".len();
    let number = |text: &str, sign: char, digits: usize| {
        let digits = text.strip_prefix(sign)?.get(..digits)?;
        let is_number = digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        u32::from_str_radix(digits, 16).ok().filter(|_| is_number)
    };
    if let Some(point) = number(text, 'U', 6) {
        return char::from_u32(point).map(|character| (character, "UXXXXXX".len()));
    }
    let first = number(text, 'u', 4)?;
    if let Some(character) = char::from_u32(first) {
        return Some((character, UNIT));
    }
    let second = number(text[UNIT..].strip_prefix('\\')?, 'u', 4)?;
    let pair = char::decode_utf16([first as u16, second as u16]).next()?.ok()?;
    Some((pair, 2 * UNIT + 1))
}
