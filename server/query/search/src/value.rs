//! Values of fields, and their text forms.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::SignedDuration;
use jiff::civil::{DateTime, date};
use jiff::fmt::temporal::Pieces;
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

impl Value {
    /// The integer, if it is one.
    pub fn as_integer(&self) -> Option<i64> {
        if let Self::Integer(number) = self { Some(*number) } else { None }
    }

    /// The text, if it is one.
    pub fn as_text(&self) -> Option<&str> {
        if let Self::Text(text) = self { Some(text) } else { None }
    }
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

/// Dates are computed from here, because `jiff::Timestamp` ends before 9999-12-31, which many systems use for "never".
const EPOCH: DateTime = date(1970, 1, 1).at(0, 0, 0, 0);

/// Formats epoch milliseconds in UTC.
pub fn rfc3339(time_ms: i64) -> String {
    format!("{:.3}Z", EPOCH.saturating_add(SignedDuration::from_millis(time_ms)))
}

/// Parses a date with an offset into epoch milliseconds.
pub fn parse_date(text: &str) -> Option<i64> {
    let pieces = Pieces::parse(text).ok()?;
    let local = pieces.date().to_datetime(pieces.time()?).duration_since(EPOCH);
    i64::try_from(local.as_millis() - i128::from(pieces.to_numeric_offset()?.seconds()) * 1000).ok()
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
        assert_eq!(["2026-12-31", "2026-12-31T00:00:00"].map(parse_date), [None, None]);
        assert_eq!(
            parse_date("9999-12-31T23:59:59Z").map(rfc3339).as_deref(),
            Some("9999-12-31T23:59:59.000Z")
        );
        assert_eq!(rfc3339(i64::MAX), "9999-12-31T23:59:59.999Z");
    }
}
