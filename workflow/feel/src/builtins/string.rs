//! Functions on strings. Positions and lengths count characters, as in the standard. The reference implementation
//! counts UTF-16 code units.

use super::conversion::limited;
use super::string_pattern::{extract, matches, replace, split};
use super::{BuiltinError, BuiltinResult, Cost, Table, fail, fixed};
use crate::budget;
use crate::eval::Interpreter;
use crate::value::{Inner, Text, Value};

pub(super) const TABLE: Table = &[
    (
        "substring",
        Cost::SCAN,
        &[
            fixed(&["string", "start position"], substring),
            fixed(&["string", "start position", "length"], substring),
        ],
    ),
    ("string length", Cost::SCAN, &[fixed(&["string"], string_length)]),
    ("upper case", Cost::SEARCH, &[fixed(&["string"], upper_case)]),
    ("lower case", Cost::SEARCH, &[fixed(&["string"], lower_case)]),
    ("substring before", Cost::SEARCH, &[fixed(&["string", "match"], substring_before)]),
    ("substring after", Cost::SEARCH, &[fixed(&["string", "match"], substring_after)]),
    (
        "replace",
        Cost::SEARCH,
        &[
            fixed(&["input", "pattern", "replacement"], replace),
            fixed(&["input", "pattern", "replacement", "flags"], replace),
        ],
    ),
    ("contains", Cost::SEARCH, &[fixed(&["string", "match"], contains)]),
    ("starts with", Cost::SCAN, &[fixed(&["string", "match"], starts_with)]),
    ("ends with", Cost::SCAN, &[fixed(&["string", "match"], ends_with)]),
    (
        "matches",
        Cost::SEARCH,
        &[fixed(&["input", "pattern"], matches), fixed(&["input", "pattern", "flags"], matches)],
    ),
    ("split", Cost::SEARCH, &[fixed(&["string", "delimiter"], split)]),
    ("extract", Cost::SEARCH, &[fixed(&["input", "pattern"], extract)]),
    ("trim", Cost::SEARCH, &[fixed(&["string"], trim)]),
    ("uuid", Cost::CONVERT, &[fixed(&[], uuid)]),
    ("to base64", Cost::CONVERT, &[fixed(&["value"], to_base64)]),
    ("from base64", Cost::CONVERT, &[fixed(&["value"], from_base64)]),
    ("is blank", Cost::SEARCH, &[fixed(&["string"], is_blank)]),
    (
        "string join",
        Cost::COPY,
        &[
            fixed(&["list"], string_join),
            fixed(&["list", "delimiter"], string_join),
            fixed(&["list", "delimiter", "prefix", "suffix"], string_join),
        ],
    ),
];

fn characters(text: &str) -> i64 {
    if text.is_ascii() {
        text.len() as i64
    } else {
        budget::charge(text.len() / 8);
        text.chars().count() as i64
    }
}

/// The byte offset of the character at a position; the length of the text behind the last one.
fn byte_of(text: &str, position: usize) -> usize {
    if text.is_ascii() {
        return position;
    }
    budget::charge(2 * position);
    text.char_indices().nth(position).map_or(text.len(), |(at, _)| at)
}

fn substring<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let (text, start, length) = match arguments {
        [Value::String(text), Value::Number(start)] => (text, start, None),
        [Value::String(text), Value::Number(start), Value::Number(length)] => (text, start, Some(length)),
        _ => return Err(BuiltinError::IllegalArguments),
    };
    let count = characters(text);
    let start = i64::from(start.to_i32_saturating());
    let first = if start > 0 { start - 1 } else { count + start };
    let end = length.map_or(count, |length| (first + i64::from(length.to_i32_saturating())).min(count));
    if first < 0 || end < first || end > count {
        return fail(format!("begin {first}, end {end}, length {count}"));
    }
    let first = byte_of(text, first as usize);
    let end = if end == count { text.len() } else { byte_of(text, end as usize) };
    Ok(match text {
        Text::Borrowed(text) => Value::String(Text::Borrowed(&text[first..end])),
        Text::Shared(text) => Value::string(&text[first..end]),
    })
}

fn string_length<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    Ok(Value::number(characters(text)))
}

/// Characters beyond ASCII are looked up in tables.
fn charge_case_mapping(text: &str) {
    if !text.is_ascii() {
        budget::charge(20 * text.len());
    }
}

fn upper_case<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    charge_case_mapping(text);
    limited(text.to_uppercase())
}

fn lower_case<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    charge_case_mapping(text);
    limited(text.to_lowercase())
}

/// The offset of the first occurrence. This search is slower than that of `contains`.
fn find(text: &str, wanted: &str) -> Option<usize> {
    let found = text.find(wanted);
    budget::charge(2 * found.unwrap_or(text.len()));
    found
}

fn substring_before<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text), Value::String(wanted)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    let end = find(text, wanted).unwrap_or(0);
    limited(text[..end].to_string())
}

fn substring_after<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text), Value::String(wanted)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    let after = find(text, wanted).map_or("", |at| &text[at + wanted.len()..]);
    limited(after.to_string())
}

fn contains<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text), Value::String(wanted)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    Ok(Value::Boolean(text.contains(&**wanted)))
}

fn starts_with<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text), Value::String(wanted)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    Ok(Value::Boolean(text.starts_with(&**wanted)))
}

fn ends_with<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text), Value::String(wanted)] = arguments else {
        return Err(BuiltinError::IllegalArguments);
    };
    Ok(Value::Boolean(text.ends_with(&**wanted)))
}

/// Removes leading and trailing characters up to U+0020, like Java's `String.trim`.
fn trim<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    limited(text.trim_matches(|c| c <= ' ').to_string())
}

fn is_blank<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    Ok(Value::Boolean(text.chars().inspect(|_| budget::charge(3)).all(is_java_whitespace)))
}

/// The characters for which Java's `Character.isWhitespace` is true: whitespace except non-breaking spaces, and
/// separators.
fn is_java_whitespace(c: char) -> bool {
    const OTHERS: [char; 4] = ['\u{85}', '\u{a0}', '\u{2007}', '\u{202f}'];
    matches!(c, '\u{1c}'..='\u{1f}') || (c.is_whitespace() && !OTHERS.contains(&c))
}

/// A UUID of version 7, from the clock and the seed of the environment.
fn uuid<'a>(interpreter: &mut Interpreter<'a, '_>, _: &[Value<'a>]) -> BuiltinResult<'a> {
    let time = (interpreter.environment.now_ms as u64) & 0xffff_ffff_ffff;
    let (high, low) = (interpreter.random.next_u64(), interpreter.random.next_u64());
    let variant = 0x8000 | (high >> 12 & 0x3fff);
    Ok(Value::string(format!(
        "{:08x}-{:04x}-7{:03x}-{variant:04x}-{:012x}",
        time >> 16,
        time & 0xffff,
        high & 0xfff,
        low & 0xffff_ffff_ffff
    )))
}

const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

fn to_base64<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    let mut encoded = String::with_capacity(text.len().div_ceil(3) * 4);
    for chunk in text.as_bytes().chunks(3) {
        let padded = [chunk[0], *chunk.get(1).unwrap_or(&0), *chunk.get(2).unwrap_or(&0)];
        let bits = u32::from_be_bytes([0, padded[0], padded[1], padded[2]]);
        for index in 0..4 {
            let digit = BASE64[(bits >> (18 - 6 * index) & 63) as usize];
            encoded.push(if index <= chunk.len() { char::from(digit) } else { '=' });
        }
    }
    limited(encoded)
}

fn from_base64<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [Value::String(text)] = arguments else { return Err(BuiltinError::IllegalArguments) };
    match decode_base64(text) {
        Some(bytes) => limited(String::from_utf8_lossy(&bytes).into_owned()),
        None => fail(format!("Invalid Base64 value '{}'", &**text)),
    }
}

fn decode_base64(text: &str) -> Option<Vec<u8>> {
    let digits = text.trim_end_matches('=');
    let padding = text.len() - digits.len();
    if digits.len() % 4 == 1 || (padding > 0 && !text.len().is_multiple_of(4)) || padding > 2 {
        return None;
    }
    budget::charge(20 * digits.len());
    let (mut bytes, mut bits, mut count) = (Vec::with_capacity(digits.len()), 0_u32, 0_u32);
    for digit in digits.bytes() {
        let value = BASE64.iter().position(|known| *known == digit)? as u32;
        bits = bits << 6 | value;
        count += 6;
        if count >= 8 {
            count -= 8;
            bytes.push((bits >> count) as u8);
        }
    }
    Some(bytes)
}

fn string_join<'a>(_: &mut Interpreter<'a, '_>, arguments: &[Value<'a>]) -> BuiltinResult<'a> {
    let [list, options @ ..] = arguments else { return Err(BuiltinError::IllegalArguments) };
    let items = match list {
        Value::List(list) => list.items(),
        _ => return Err(BuiltinError::IllegalArguments),
    };
    let option = |index: usize| match options.get(index) {
        None | Some(Value::Null) => Ok(""),
        Some(Value::String(text)) => Ok(&**text),
        Some(_) => Err(BuiltinError::IllegalArguments),
    };
    let (delimiter, prefix, suffix) = (option(0)?, option(1)?, option(2)?);
    let mut texts = Vec::with_capacity(items.len());
    for item in items.iter() {
        match item {
            Value::Null => {}
            Value::String(text) => texts.push(&**text),
            _ => {
                let found: Vec<String> =
                    items.iter().take(100).map(|item| Inner(item, 0).to_string()).collect();
                return fail(format!("expected a list of strings but found 'Vector({})'", found.join(", ")));
            }
        }
    }
    let length =
        texts.iter().map(|text| text.len() + delimiter.len()).sum::<usize>().saturating_sub(delimiter.len());
    if budget::exceeds(length, crate::limits::STRING_BYTES_MAX, budget::Exceeded::Text) {
        return fail("the string is too long");
    }
    limited(format!("{prefix}{}{suffix}", texts.join(delimiter)))
}
