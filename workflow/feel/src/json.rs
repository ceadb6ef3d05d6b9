//! JSON, as read by `from json` and written by `to json`.

use crate::budget;
use crate::decimal::Decimal;
use crate::limits::DOCUMENT_DEPTH_MAX;
use crate::temporal::{JavaText, LocalDateTime, LocalTime, Temporal};
use crate::value::{Entries, Inner, TEMPORAL_TEXT_COST, Text, Value};
use std::fmt::Write;

impl<'a> Value<'a> {
    /// Parses the first JSON value of a text. Returns `None` for a syntax error or too deep nesting.
    pub fn from_json(text: &str) -> Option<Value<'a>> {
        Reader { rest: text }.value(0)
    }

    /// Formats the value as JSON, like `to json`. Temporal values are ISO 8601 strings.
    pub fn to_json(&self) -> String {
        let mut out = String::new();
        write_value(&mut out, self, 0);
        out
    }
}

struct Reader<'t> {
    rest: &'t str,
}

impl Reader<'_> {
    fn skip_blanks(&mut self) {
        self.rest = self.rest.trim_start_matches([' ', '\t', '\n', '\r']);
    }

    fn take(&mut self, expected: &str) -> bool {
        self.skip_blanks();
        match self.rest.strip_prefix(expected) {
            Some(rest) => {
                self.rest = rest;
                true
            }
            None => false,
        }
    }

    fn value<'a>(&mut self, depth: u32) -> Option<Value<'a>> {
        if budget::exceeds(depth, DOCUMENT_DEPTH_MAX, budget::Exceeded::DocumentNesting) {
            return None;
        }
        budget::spend(3);
        self.skip_blanks();
        match self.rest.as_bytes().first()? {
            b'{' => self.object(depth),
            b'[' => self.array(depth),
            b'"' => self.string().map(Value::string),
            b'-' | b'0'..=b'9' => self.number(depth == 0),
            _ => self.word(),
        }
    }

    fn word<'a>(&mut self) -> Option<Value<'a>> {
        let value = if self.take("null") {
            Value::Null
        } else if self.take("true") {
            Value::Boolean(true)
        } else if self.take("false") {
            Value::Boolean(false)
        } else {
            return None;
        };
        (!self.rest.starts_with(|c: char| c.is_alphanumeric() || c == '_')).then_some(value)
    }

    fn object<'a>(&mut self, depth: u32) -> Option<Value<'a>> {
        self.rest = &self.rest[1..];
        let mut entries = Entries::default();
        if !self.take("}") {
            loop {
                self.skip_blanks();
                let key = Text::new(&self.string()?);
                if !self.take(":") {
                    return None;
                }
                entries.insert(key, self.value(depth + 1)?);
                if !self.take(",") {
                    break;
                }
            }
            if !self.take("}") {
                return None;
            }
        }
        Some(Value::Context(entries.into()))
    }

    fn array<'a>(&mut self, depth: u32) -> Option<Value<'a>> {
        self.rest = &self.rest[1..];
        let mut items = Vec::new();
        if !self.take("]") {
            loop {
                items.push(self.value(depth + 1)?);
                if !self.take(",") {
                    break;
                }
            }
            if !self.take("]") {
                return None;
            }
        }
        Some(Value::list(items))
    }

    /// Integers are exact. Other numbers are rounded to 64-bit floats.
    fn number<'a>(&mut self, is_root: bool) -> Option<Value<'a>> {
        let end = self.rest.find(|c: char| !matches!(c, '0'..='9' | '-' | '+' | '.' | 'e' | 'E'));
        let (text, rest) = self.rest.split_at(end.unwrap_or(self.rest.len()));
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let leading_zero =
            unsigned.len() > 1 && unsigned.starts_with('0') && unsigned.as_bytes()[1].is_ascii_digit();
        if leading_zero || !unsigned.starts_with(|c: char| c.is_ascii_digit()) {
            return None;
        }
        let point_ends = text
            .split_once('.')
            .is_some_and(|(_, fraction)| !fraction.starts_with(|c: char| c.is_ascii_digit()));
        // Only a blank may follow a number at the top level.
        if point_ends || (is_root && rest.starts_with(|c: char| !c.is_ascii_whitespace())) {
            return None;
        }
        let number = Decimal::parse_within_limits(text)?;
        self.rest = rest;
        if text.contains(['.', 'e', 'E']) {
            return budget::within(Decimal::from_f64(number.to_f64()), budget::Exceeded::Float)
                .map(Value::Number);
        }
        Some(Value::Number(number))
    }

    fn string(&mut self) -> Option<String> {
        let mut rest = self.rest.strip_prefix('"')?;
        let mut text = String::new();
        loop {
            let at = rest.find(['"', '\\'])?;
            let (plain, tail) = rest.split_at(at);
            if plain.bytes().any(|b| b < 0x20) {
                return None;
            }
            text.push_str(plain);
            if let Some(after) = tail.strip_prefix('"') {
                self.rest = after;
                return Some(text);
            }
            rest = escape(&tail[1..], &mut text)?;
        }
    }
}

fn escape<'t>(rest: &'t str, text: &mut String) -> Option<&'t str> {
    let c = rest.chars().next()?;
    let after = &rest[c.len_utf8()..];
    text.push(match c {
        '"' | '\\' | '/' => c,
        'b' => '\u{8}',
        'f' => '\u{c}',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'u' => return unicode(after, text),
        _ => return None,
    });
    Some(after)
}

/// Parses the rest of a `\u` escape or of a surrogate pair. An unpaired surrogate becomes the replacement character.
fn unicode<'t>(rest: &'t str, text: &mut String) -> Option<&'t str> {
    let unit = |text: &str| u16::from_str_radix(text.get(..4)?, 16).ok();
    let first = unit(rest)?;
    let rest = &rest[4..];
    let second = rest.strip_prefix("\\u").and_then(unit).filter(|s| (0xdc00..0xe000).contains(s));
    if let (0xd800..0xdc00, Some(second)) = (first, second) {
        text.push_str(&String::from_utf16_lossy(&[first, second]));
        return Some(&rest[6..]);
    }
    text.push_str(&String::from_utf16_lossy(&[first]));
    Some(rest)
}

fn write_value(out: &mut String, value: &Value<'_>, depth: u32) {
    budget::spend(1);
    if budget::exceeds(depth, DOCUMENT_DEPTH_MAX, budget::Exceeded::DocumentNesting) {
        return out.push_str("null");
    }
    match value {
        Value::Null => out.push_str("null"),
        Value::Boolean(value) => out.push_str(if *value { "true" } else { "false" }),
        Value::Number(number) => out.push_str(&number.to_string()),
        Value::String(text) => write_string(out, text),
        Value::Temporal(temporal) => write_string(out, &iso(*temporal)),
        Value::List(list) => {
            out.push('[');
            for (index, item) in list.items().iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                write_value(out, item, depth + 1);
            }
            out.push(']');
        }
        Value::Context(context) => {
            out.push('{');
            let is_variable = context.encoded().is_some();
            let entries = if is_variable { context.entries_as_given() } else { context.entries() };
            for (index, (key, value)) in entries.iter().enumerate() {
                out.push_str(if index == 0 { "" } else { "," });
                write_string(out, key);
                out.push(':');
                write_value(out, value, depth + 1);
            }
            out.push('}');
        }
        other => write_string(out, &Inner(other, depth).to_string()),
    }
}

pub(crate) fn write_string(out: &mut String, text: &str) {
    budget::charge(4 * text.len());
    budget::allocate(text.len());
    out.push('"');
    for c in text.chars() {
        match c {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            control if control < ' ' => {
                budget::spend(2);
                // Writing to a string cannot fail.
                let _ = write!(out, "\\u{:04X}", control as u32);
            }
            plain => out.push(plain),
        }
    }
    out.push('"');
}

/// The format of `java.time`, which does not split durations into days.
fn iso(value: Temporal) -> String {
    budget::charge(TEMPORAL_TEXT_COST);
    match value {
        Temporal::DaysTime(_) | Temporal::YearsMonths(_) => JavaText(value).to_string(),
        Temporal::ZonedDateTime(zoned) => {
            let offset = crate::temporal::Zone::Offset(zoned.offset);
            match zoned.region {
                Some(region) => format!("{}{offset}[{}]", signed(zoned.local), region.name()),
                None => format!("{}{offset}", signed(zoned.local)),
            }
        }
        Temporal::ZonedTime(time) => {
            let local: LocalTime = time.time;
            format!("{local}{}", crate::temporal::Zone::Offset(time.offset))
        }
        Temporal::LocalDateTime(local) => signed(local),
        other => other.to_string(),
    }
}

/// Years beyond 9999 have a sign.
fn signed(local: LocalDateTime) -> String {
    format!("{:+}T{}", local.date, local.time)
}
