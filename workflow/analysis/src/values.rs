//! Compares and shows the values of variables.

use serde_json::Value;
use tidemill_record::packed_to_json;

/// The length above which a value is abbreviated in messages, characters.
const SHOWN_CHARS_MAX: usize = 200;

/// A JSON text that is equal for equal values, whatever the order of their members and the notation of their numbers.
pub(crate) fn canonical(packed: &[u8]) -> String {
    fn normalize(value: &mut Value) {
        match value {
            Value::Array(items) => items.iter_mut().for_each(normalize),
            Value::Object(members) => members.values_mut().for_each(normalize),
            Value::Number(number) if number.is_f64() => {
                let whole = number.as_f64().filter(|it| it.fract() == 0.0 && it.abs() < 9e18);
                whole.inspect(|whole| *number = (*whole as i64).into());
            }
            _ => {}
        }
    }
    let text = packed_to_json(packed);
    // A value that is too deep for the parser stays as it is.
    serde_json::from_str(&text).map_or(text, |mut value| {
        normalize(&mut value);
        value.to_string()
    })
}

/// Abbreviates a text. `from` is a byte offset that has to remain visible.
pub(crate) fn excerpt(text: &str, from: usize) -> String {
    let start = if text.len() > SHOWN_CHARS_MAX { from.saturating_sub(SHOWN_CHARS_MAX / 2) } else { 0 };
    let mut rest = text[text.floor_char_boundary(start)..].chars();
    let shown: String = rest.by_ref().take(SHOWN_CHARS_MAX).collect();
    format!("{}{shown}{}", if start > 0 { "..." } else { "" }, if rest.next().is_some() { "..." } else { "" })
}

/// Abbreviates two texts around their first difference.
pub(crate) fn excerpts(one: &str, other: &str) -> [String; 2] {
    let common = one.bytes().zip(other.bytes()).take_while(|(one, other)| one == other).count();
    [excerpt(one, common), excerpt(other, common)]
}
