//! Parses JSON from other systems without changing its data.

use std::borrow::Cow;

use serde_json::Value;

/// The bytes to skip for the escape at the start of a text, and whether it is half of a surrogate pair on its own.
fn escape_at(bytes: &[u8]) -> (usize, bool) {
    let unit = |at: usize| {
        let digits = bytes.get(at..at + 6)?.strip_prefix(b"\\u")?;
        u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
    };
    match (unit(0), unit(6)) {
        (Some(0xd800..0xdc00), Some(0xdc00..0xe000)) => (12, false),
        (Some(0xd800..0xe000), _) => (6, true),
        _ => (2, false),
    }
}

/// Puts integers beyond 64 bits in quotes. With a `replacement`, it also replaces the escapes of lone surrogates.
fn prepared<'a>(text: &'a str, replacement: Option<&str>) -> Cow<'a, str> {
    let (bytes, mut out, mut done, mut at, mut is_in_string) = (text.as_bytes(), String::new(), 0, 0, false);
    while let Some(byte) = bytes.get(at) {
        let start = at;
        at += 1;
        match byte {
            b'"' => is_in_string = !is_in_string,
            b'\\' => {
                let (length, is_lone) = escape_at(&bytes[start..]);
                at = start + length;
                if let Some(replacement) = replacement.filter(|_| is_lone) {
                    out.extend([&text[done..start], replacement]);
                    done = at;
                }
            }
            b'-' | b'1'..=b'9' if !is_in_string => {
                at += bytes[at..]
                    .iter()
                    .take_while(|byte| matches!(byte, b'0'..=b'9' | b'.' | b'e' | b'E' | b'+' | b'-'))
                    .count();
                let number = &text[start..at];
                let is_integer = || number.bytes().skip(1).all(|byte| byte.is_ascii_digit());
                if number.len() >= 19 && is_integer() && number.parse::<i64>().is_err() {
                    out.extend([&text[done..start], "\"", number, "\""]);
                    done = at;
                }
            }
            // The digits after it belong to a fraction, or are invalid.
            b'0' if !is_in_string => {
                at += bytes[at..].iter().take_while(|it| it.is_ascii_digit() || **it == b'.').count()
            }
            _ => {}
        }
    }
    if done == 0 { text.into() } else { (out + &text[done..]).into() }
}

/// Parses JSON. An integer that does not fit into a variable becomes a string, so that it keeps its digits.
pub(crate) fn parse(text: &str) -> serde_json::Result<Value> {
    serde_json::from_str(&prepared(text, None))
}

/// Like [`parse`], and replaces each half of a surrogate pair that lacks the other half.
pub(crate) fn parse_lossy(text: &str, replacement: &str) -> serde_json::Result<Value> {
    serde_json::from_str(&prepared(text, Some(replacement)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn long_integers_keep_their_digits() {
        let text = r#"[9223372036854775807, -9223372036854775809, 0.12345678901234567890123, "\" 99999999999999999999", 1e20]"#;
        let expected = json!([
            i64::MAX,
            "-9223372036854775809",
            0.123_456_789_012_345_68,
            "\" 99999999999999999999",
            1e20
        ]);
        assert_eq!(parse(text).unwrap(), expected);
    }

    #[test]
    fn only_lone_surrogates_are_replaced() {
        let text = r#""\ud83d\ude00 \ud83d \ude00 \\ud83d""#;
        assert!(parse(text).is_err());
        assert_eq!(parse_lossy(text, "?").unwrap(), json!("😀 ? ? \\ud83d"));
        assert!(parse_lossy("\"\\ö\\", "?").is_err());
    }
}
