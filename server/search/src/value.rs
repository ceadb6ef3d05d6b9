//! Values of fields, and their text forms.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

/// The value of a field. Keys, dates, flags and enumerations are integers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Value {
    /// An integer.
    Integer(i64),
    /// Text, which is ordered by its bytes.
    Text(String),
}

/// The cursor of an item with this sort key.
pub(crate) fn encode_cursor(sort_key: &[Value]) -> String {
    STANDARD.encode(serde_json::to_vec(sort_key).expect("values are JSON"))
}

/// Returns `None` unless the cursor has a sort key of `count` values.
pub(crate) fn decode_cursor(cursor: &str, count: usize) -> Option<Vec<Value>> {
    serde_json::from_slice::<Vec<Value>>(&STANDARD.decode(cursor).ok()?)
        .ok()
        .filter(|values| values.len() == count)
}

/// Formats epoch milliseconds in UTC.
pub fn rfc3339(time_ms: i64) -> String {
    format!("{:.3}", Timestamp::from_millisecond(time_ms).unwrap_or(Timestamp::UNIX_EPOCH))
}

/// Parses a date with an offset into epoch milliseconds.
pub(crate) fn parse_date(text: &str) -> Option<i64> {
    text.parse::<Timestamp>().ok().map(Timestamp::as_millisecond)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_round_trip_and_invalid_ones_are_refused() {
        let values = vec![Value::Text("a\"ä".into()), Value::Integer(i64::MAX)];
        assert_eq!(decode_cursor(&encode_cursor(&values), 2), Some(values.clone()));
        assert_eq!(decode_cursor(&encode_cursor(&values), 3), None);
        assert_eq!((decode_cursor("?", 1), decode_cursor("W251bGxd", 1)), (None, None));
    }

    #[test]
    fn dates_have_milliseconds_and_need_an_offset() {
        assert_eq!(rfc3339(1_798_761_599_000), "2026-12-31T23:59:59.000Z");
        assert_eq!(parse_date("2027-01-01T00:59:59.5+01:00"), Some(1_798_761_599_500));
        assert_eq!(parse_date("2026-12-31"), None);
    }
}
