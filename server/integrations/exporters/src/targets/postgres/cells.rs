//! Converts the history's values to PostgreSQL's binary format.
//!
//! Some values do not survive the conversion: PostgreSQL rejects NUL characters, and `jsonb` reorders the members of
//! objects. The column then gets the closest value that it can hold, and the original is kept in the row's `verbatim`.

use std::borrow::Cow;

use tidemill_history::external::ValueRef;

/// PostgreSQL counts time from 2000-01-01. This is that time in epoch milliseconds.
pub const EPOCH_MS: i64 = 946_684_800_000;
/// The first millisecond of the year 1 and the last one of the year 9999, which all client libraries can represent.
pub const TIME_MS: (i64, i64) = (-62_135_596_800_000, 253_402_300_799_999);
/// The version byte of `jsonb` in the binary format.
const JSONB_VERSION: &[u8] = &[1];

/// The representation of a column in PostgreSQL.
#[derive(Clone, Copy, Debug)]
pub enum Format {
    Integer,
    /// An integer, with NULL for 0.
    Key,
    /// A timestamp, with NULL for 0.
    Time,
    /// A timestamp that is never NULL, so that its index can serve any sort order.
    RequiredTime,
    /// The name of a number, or its digits if it has no name.
    Name(&'static [(i64, &'static str)]),
    /// Text, with NULL for the empty text.
    Text,
    /// JSON, with NULL for the empty text.
    Json,
    /// JSON that clients receive as a string, so its spelling must be preserved.
    ExactJson,
    /// An integer without a column, because it is 0 for almost all finished instances.
    Hidden,
}

/// Appends a field of a row: its length, and its bytes.
pub fn put_field(parts: &[&[u8]], out: &mut Vec<u8>) {
    let length: usize = parts.iter().map(|part| part.len()).sum();
    out.extend_from_slice(&i32::try_from(length).expect("a value is smaller than 2 GiB").to_be_bytes());
    parts.iter().for_each(|part| out.extend_from_slice(part));
}

/// Appends a field that is NULL.
pub fn put_null(out: &mut Vec<u8>) {
    out.extend_from_slice(&(-1_i32).to_be_bytes());
}

/// Replaces the characters that PostgreSQL does not accept in text.
pub fn storable(text: &str) -> Cow<'_, str> {
    if text.contains('\0') { text.replace('\0', "\u{fffd}").into() } else { text.into() }
}

/// Whether `jsonb` prints a value exactly as it is spelled. If in doubt, the result is false.
fn is_stable(json: &str) -> bool {
    let is_digits = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    match json.as_bytes() {
        [b'"', inner @ .., b'"'] => inner.iter().all(|byte| *byte >= b' ' && !matches!(byte, b'\\' | b'"')),
        b"true" | b"false" | b"null" | b"0" => true,
        [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..] | [b'0', b'.', ..] => {
            json.len() < 100 && json.trim_start_matches('-').splitn(2, '.').all(is_digits)
        }
        _ => false,
    }
}

/// Returns JSON that `jsonb` accepts, or `None` if the text is invalid or too deeply nested.
fn acceptable(json: &str) -> Option<Cow<'_, str>> {
    serde_json::from_str::<serde_json::Value>(json).ok()?;
    if !json.contains("\\u0000") {
        return Some(json.into());
    }
    // Splitting at escaped backslashes keeps the text `\\u0000` intact.
    let parts: Vec<String> = json.split("\\\\").map(|part| part.replace("\\u0000", "\\ufffd")).collect();
    Some(parts.join("\\\\").into())
}

impl Format {
    /// The type and the constraints of the column.
    pub fn sql_type(self) -> &'static str {
        match self {
            Self::Integer | Self::Hidden => "bigint NOT NULL",
            Self::Key => "bigint",
            Self::Time => "timestamptz",
            Self::RequiredTime => "timestamptz NOT NULL",
            Self::Name(_) => "text NOT NULL",
            Self::Text => "text",
            Self::Json | Self::ExactJson => "jsonb",
        }
    }

    /// The value of rows that are older than the column. It is read as 0 or as the empty text.
    pub fn sql_default(self) -> String {
        match self {
            Self::Integer | Self::Hidden => "0".to_owned(),
            Self::RequiredTime => "'epoch'".to_owned(),
            Self::Name(_) => format!("'{}'", self.name_of(0)),
            Self::Key | Self::Time | Self::Text | Self::Json | Self::ExactJson => "NULL".to_owned(),
        }
    }

    /// Whether the column is a timestamp.
    pub fn is_time(self) -> bool {
        matches!(self, Self::Time | Self::RequiredTime)
    }

    /// The text that stands for a number in a column of names.
    pub fn name_of(self, number: i64) -> Cow<'static, str> {
        let names: &'static [(i64, &'static str)] = if let Self::Name(names) = self { names } else { &[] };
        names
            .iter()
            .find(|(known, _)| *known == number)
            .map_or_else(|| number.to_string().into(), |(_, name)| (*name).into())
    }

    /// Reads a field that is not NULL. Returns `None` if it does not have this format.
    pub fn take(self, bytes: &[u8]) -> Option<ValueRef<'_>> {
        let integer = || <[u8; 8]>::try_from(bytes).ok().map(i64::from_be_bytes);
        Some(match self {
            Self::Integer | Self::Key | Self::Hidden => ValueRef::Integer(integer()?),
            Self::Time | Self::RequiredTime => ValueRef::Integer(integer()? / 1000 + EPOCH_MS),
            Self::Name(names) => {
                let text = std::str::from_utf8(bytes).ok()?;
                let named = names.iter().find(|(_, name)| *name == text).map(|(number, _)| *number);
                ValueRef::Integer(named.or_else(|| text.parse().ok())?)
            }
            Self::Text => ValueRef::Text(bytes),
            Self::Json | Self::ExactJson => ValueRef::Text(bytes.strip_prefix(JSONB_VERSION)?),
        })
    }

    /// Appends the field for a value. Returns whether the value can be restored from the field.
    pub fn put(self, value: ValueRef<'_>, out: &mut Vec<u8>) -> bool {
        match (self, value) {
            (Self::Hidden, _) => return value == ValueRef::Integer(0),
            (Self::Key | Self::Time, ValueRef::Integer(0)) | (_, ValueRef::Text([])) => put_null(out),
            (Self::Integer | Self::Key, ValueRef::Integer(number)) => {
                put_field(&[&number.to_be_bytes()], out)
            }
            (Self::Time | Self::RequiredTime, ValueRef::Integer(time_ms)) => {
                let clamped = time_ms.clamp(TIME_MS.0, TIME_MS.1);
                put_field(&[&((clamped - EPOCH_MS) * 1000).to_be_bytes()], out);
                return clamped == time_ms;
            }
            (Self::Name(_), ValueRef::Integer(number)) => put_field(&[self.name_of(number).as_bytes()], out),
            (Self::Text, ValueRef::Text(bytes)) => {
                let text = String::from_utf8_lossy(bytes);
                put_field(&[storable(&text).as_bytes()], out);
                return !bytes.contains(&0);
            }
            (Self::Json | Self::ExactJson, ValueRef::Text(bytes)) => {
                let json = String::from_utf8_lossy(bytes);
                let is_stable = is_stable(&json);
                let Some(stored) = (if is_stable { Some(Cow::Borrowed(&*json)) } else { acceptable(&json) })
                else {
                    put_null(out);
                    return false;
                };
                put_field(&[JSONB_VERSION, stored.as_bytes()], out);
                return is_stable || (matches!(self, Self::Json) && stored == json);
            }
            _ => panic!("a value does not have the format {self:?}"),
        }
        true
    }
}

/// A value as JSON, for `verbatim` and for dead letters.
pub fn to_json(value: ValueRef<'_>) -> serde_json::Value {
    match value {
        ValueRef::Integer(number) => number.into(),
        ValueRef::Text(bytes) => String::from_utf8_lossy(bytes).into(),
        _ => serde_json::Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_made_acceptable() {
        assert_eq!(
            acceptable(r#"["\u0000","\\u0000","\\\u0000"]"#).unwrap(),
            r#"["\ufffd","\\u0000","\\\ufffd"]"#
        );
        for invalid in ["{\"a\":", r#""\ud800""#, "1e999999", &("[".repeat(9_999) + &"]".repeat(9_999))] {
            assert_eq!(acceptable(invalid), None);
        }
    }

    #[test]
    fn only_simple_values_keep_their_spelling() {
        assert!(["0", "-12", "356.0", "0.5", "null", "\"ä\"", "\"\""].into_iter().all(is_stable));
        assert!(
            !["-0", "-0.0", "1.0E7", "1.", "[1,2]", r#""\/""#, "\"", "\"a\"b\""].into_iter().any(is_stable)
        );
    }
}
