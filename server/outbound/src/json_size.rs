//! Counts the values of a JSON text without parsing it. Parsed, a small object takes a hundred times the size of its text.

use tidemill_core::InvalidValue;
use tidemill_core::limits::{MESSAGE_BYTES_MAX, SMALL_REQUEST_BYTES};

/// The objects and arrays that a text may have.
pub const CONTAINER_COUNT_MAX: usize = 50_000;
/// The values that a text may have, including objects and arrays.
pub const VALUE_COUNT_MAX: usize = 200_000;

/// The counts of a text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct JsonSize {
    /// Objects and arrays.
    pub container_count: usize,
    /// All values.
    pub value_count: usize,
}

impl JsonSize {
    /// Counts a text, except for the contents of the members named in `uncounted`, which the caller keeps as text. The counts
    /// are 0 if the text is small, or is no object or array. Invalid JSON counts at least as much as its valid beginning.
    pub fn of(json: &[u8], uncounted: &[&str]) -> Self {
        let mut size = Self::default();
        // Byte-order marks, and the zeros of UTF-16.
        let is_padding = |byte: &&u8| matches!(byte, 0..=b' ' | 0xbb | 0xbf | 0xef | 0xfe | 0xff);
        if json.len() <= SMALL_REQUEST_BYTES
            || !matches!(json.iter().find(|it| !is_padding(it)), Some(b'{' | b'['))
        {
            return size;
        }
        let (mut at, mut name, mut is_uncounted, mut skipped_depth) = (0, &json[..0], false, 0usize);
        while let Some(byte) = json.get(at) {
            at += 1;
            match byte {
                b'"' => {
                    let end = string_end(json, at);
                    (name, at) = (&json[at..end], end + 1);
                }
                b'{' | b'[' if skipped_depth > 0 || is_uncounted => {
                    (skipped_depth, is_uncounted) = (skipped_depth + 1, false);
                }
                b'}' | b']' => (skipped_depth, is_uncounted) = (skipped_depth.saturating_sub(1), false),
                _ if skipped_depth > 0 => {}
                b':' => is_uncounted = uncounted.iter().any(|it| it.as_bytes() == name),
                b'{' | b'[' => {
                    size.container_count += 1;
                    size.value_count += 1;
                }
                b',' => (size.value_count, is_uncounted) = (size.value_count + 1, false),
                _ => {}
            }
        }
        size
    }

    /// Checks the limits.
    ///
    /// # Errors
    /// The exceeded limit, such as `more than 200000 JSON values`.
    pub fn check(self) -> Result<(), InvalidValue> {
        if self.container_count > CONTAINER_COUNT_MAX {
            return Err(InvalidValue(format!("more than {CONTAINER_COUNT_MAX} JSON objects and arrays")));
        }
        if self.value_count > VALUE_COUNT_MAX {
            return Err(InvalidValue(format!("more than {VALUE_COUNT_MAX} JSON values")));
        }
        Ok(())
    }

    /// The size that the text counts as in a budget for bodies. At either limit, it is nearly that of the largest request.
    pub fn weight_bytes(self) -> usize {
        let of_containers = self.container_count * (MESSAGE_BYTES_MAX / CONTAINER_COUNT_MAX);
        of_containers.max(self.value_count * (MESSAGE_BYTES_MAX / VALUE_COUNT_MAX))
    }
}

/// The offset of the quote that ends the string whose content starts at `at`, or the length of the text.
fn string_end(json: &[u8], mut at: usize) -> usize {
    while let Some(found) =
        json.get(at..).and_then(|rest| rest.iter().position(|it| matches!(it, b'"' | b'\\')))
    {
        if json[at + found] == b'"' {
            return at + found;
        }
        at += found + 2;
    }
    json.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(json: &str) -> (usize, usize) {
        let size = JsonSize::of((" ".repeat(SMALL_REQUEST_BYTES) + json).as_bytes(), &["variables"]);
        (size.container_count, size.value_count)
    }

    #[test]
    fn values_are_counted_outside_of_strings_and_uncounted_members() {
        assert_eq!(counts(r#"{"a": [1, 2, {"b": 3}]}"#), (3, 5));
        assert_eq!(counts("\u{feff}[\"[,{\\\",\\\\\", [0]]"), (2, 3));
        assert_eq!(counts(r#"{"variables": {"a": [[1, 2], "]}"]}, "b": [1, 2]}"#), (2, 4));
        assert_eq!(counts(r#"{"variables": null, "a": ["variables", [1]]}"#), (3, 5));
        assert_eq!(counts(r#"[{"variables": 1}, [1]]"#), (3, 4));
        assert_eq!(counts("--boundary [1, 2]"), (0, 0));
        for broken in ["[\"", "[\"\\", "[]]]"] {
            assert_eq!(counts(broken), (1, 1));
        }
    }

    #[test]
    fn a_text_within_the_limits_weighs_no_more_than_the_largest_request() {
        let largest = JsonSize { container_count: CONTAINER_COUNT_MAX, value_count: VALUE_COUNT_MAX };
        assert!(largest.check().is_ok() && largest.weight_bytes() <= MESSAGE_BYTES_MAX);
        assert!(JsonSize { container_count: CONTAINER_COUNT_MAX + 1, ..largest }.check().is_err());
        assert!(JsonSize { value_count: VALUE_COUNT_MAX + 1, ..largest }.check().is_err());
    }
}
