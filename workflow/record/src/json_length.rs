//! The length of a value's JSON text, without writing the text. Messages to clients have a limit, and a value can be six
//! times as long in JSON as in MessagePack.

use crate::json::print_float;
use crate::json_scan;
use crate::message_pack::{DEPTH_MAX, Reader, Token};

/// The most bytes of JSON text for one byte of MessagePack: a control character, or nearly `false`.
pub const JSON_BYTES_PER_BYTE_MAX: usize = 6;

/// Bytes that [`crate::message_pack_to_json`] appends for this value.
pub fn json_length(bytes: &[u8]) -> usize {
    let mut number = String::new();
    length(&mut Reader::new(bytes), &mut number, DEPTH_MAX).unwrap_or("null".len())
}

fn length(reader: &mut Reader<'_>, number: &mut String, depth: usize) -> Option<usize> {
    Some(match reader.token()? {
        Token::Nil | Token::Bool(true) => 4,
        Token::Bool(false) => 5,
        Token::Signed(value) => usize::from(value < 0) + digits(value.unsigned_abs()),
        Token::Unsigned(value) => digits(value),
        Token::Float(value) => {
            number.clear();
            print_float(value, number);
            number.len()
        }
        Token::Text(text) => escaped_length(text),
        Token::Binary(bytes) => 2 + bytes.len().div_ceil(3) * 4,
        Token::Array(count) => {
            let mut sum = brackets_and_commas(count);
            for _ in 0..count {
                sum += length(reader, number, depth.checked_sub(1)?)?;
            }
            sum
        }
        Token::Map(count) => {
            let mut sum = brackets_and_commas(count);
            for _ in 0..count {
                sum += escaped_length(reader.text()?) + 1;
                sum += length(reader, number, depth.checked_sub(1)?)?;
            }
            sum
        }
    })
}

fn brackets_and_commas(count: usize) -> usize {
    2 + count.saturating_sub(1)
}

fn digits(value: u64) -> usize {
    value.checked_ilog10().map_or(1, |power| power as usize + 1)
}

/// As [`crate::escape_json`] writes it, quotes included.
fn escaped_length(text: &str) -> usize {
    let more = |byte: u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' | 0x08 | 0x0c => 1,
        0x00..0x20 => 5,
        // The first of four bytes that become two escapes of six bytes.
        0xf0.. => 8,
        _ => 0,
    };
    let plain_count = json_scan::find(text.as_bytes(), json_scan::escaped);
    2 + text.len() + text.bytes().skip(plain_count).map(more).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{json_to_message_pack, message_pack_to_json};

    #[test]
    fn it_equals_the_length_of_the_text() {
        let texts = [
            "null",
            "[]",
            "{}",
            "[true,false,null,0,9,10,-1,-128,18446744073709551615,-9223372036854775808]",
            "[1.5,0.0,-0.001,1e300,1e6,1e7,1.7976931348623157e308]",
            r#"{"a":{"b":[1,2,{"c":"d"}]},"ä\"\\":"\u0001\u0008\n\r\t\f\u001f\u007f ä漢😀"}"#,
        ];
        for text in texts {
            let (mut bytes, mut json) = (Vec::new(), String::new());
            json_to_message_pack(text, &mut bytes).unwrap();
            message_pack_to_json(&bytes, &mut json);
            assert_eq!(json_length(&bytes), json.len(), "{json}");
            assert!(json.len() <= JSON_BYTES_PER_BYTE_MAX * bytes.len(), "{json}");
        }
    }

    #[test]
    fn binary_and_unreadable_bytes_have_a_length_as_well() {
        for bytes in [&[0xc4, 4, 1, 2, 3, 4][..], &[0xc4, 0], &[], &[0xc1], &[0x92, 1], &[0x81, 1, 1]] {
            let mut json = String::new();
            message_pack_to_json(bytes, &mut json);
            assert_eq!(json_length(bytes), json.len(), "{bytes:?}");
        }
    }
}
