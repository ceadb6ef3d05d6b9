//! Compares the conversions with serde_json and with a naive printer, on random and on corrupted values.

use serde_json::Value;
use tidemill_base::random::Random;

use crate::json::{print_float, put_json_value};
use crate::message_pack::{Reader, Token, is_well_formed};
use crate::{Field, JsonCache, document_to_json, json_length, json_to_message_pack, message_pack_to_json};

fn random_text(random: &mut Random) -> String {
    let special = ['"', '\\', '\'', '\n', '\0', '\u{1f}', '\u{7f}', 'ä', '漢', '😀', ' ', ',', '}'];
    let length = [8, 40, 40, 300][random.below(4) as usize];
    (0..random.below(length)).map(|_| *special.get(random.below(400) as usize).unwrap_or(&'x')).collect()
}

fn random_value(random: &mut Random, depth: u64) -> Value {
    let number = random.next_u64() >> random.below(64);
    match random.below(if depth == 0 { 8 } else { 8 + 4 * depth }) {
        0 => [Value::Null, true.into(), false.into()][random.below(3) as usize].clone(),
        1 => number.into(),
        2 => number.cast_signed().wrapping_neg().into(),
        3 => (number as f64 / 10f64.powi(random.below(20) as i32)).into(),
        4 => (number as f64 / -(2f64.powi(random.below(40) as i32))).into(),
        5..8 => random_text(random).into(),
        8 | 9 => (0..random.below(20)).map(|_| random_value(random, depth - 1)).collect(),
        _ => (0..random.below(20)).map(|_| (random_text(random), random_value(random, depth - 1))).collect(),
    }
}

fn naive_text(text: &str) -> String {
    let escape = |character: char| match character {
        '"' | '\\' | '\n' | '\r' | '\t' => character.escape_default().to_string(),
        '\u{8}' => "\\b".to_owned(),
        '\u{c}' => "\\f".to_owned(),
        ' '..='\u{ffff}' => character.to_string(),
        _ => character
            .encode_utf16(&mut [0; 2])
            .iter()
            .fold(String::new(), |all, unit| format!("{all}\\u{unit:04X}")),
    };
    format!("\"{}\"", text.chars().map(escape).collect::<String>())
}

fn naive_json(reader: &mut Reader<'_>) -> Option<String> {
    let mut text = String::new();
    match reader.token()? {
        Token::Nil => text = "null".to_owned(),
        Token::Bool(flag) => text = flag.to_string(),
        Token::Signed(number) => text = number.to_string(),
        Token::Unsigned(number) => text = number.to_string(),
        Token::Float(number) => print_float(number, &mut text),
        Token::Text(value) => text = naive_text(value),
        Token::Binary(bytes) => bytes.print(&mut text),
        Token::Array(count) => {
            text = format!(
                "[{}]",
                (0..count).map(|_| naive_json(reader)).collect::<Option<Vec<_>>>()?.join(",")
            );
        }
        Token::Map(count) => {
            let members =
                (0..count).map(|_| Some(format!("{}:{}", naive_text(reader.text()?), naive_json(reader)?)));
            text = format!("{{{}}}", members.collect::<Option<Vec<_>>>()?.join(","));
        }
    }
    Some(text)
}

fn check_readers(bytes: &[u8], cache: &mut JsonCache) {
    let (mut reader, mut json) = (Reader::new(bytes), "prefix".to_owned());
    let expected = naive_json(&mut reader);
    message_pack_to_json(bytes, &mut json);
    assert_eq!(json.strip_prefix("prefix"), expected.as_deref().or(Some("null")));
    // The second conversion finds the large members in the cache.
    for _ in 0..2 {
        let mut cached = "prefix".to_owned();
        document_to_json(bytes, cache, &mut cached);
        assert_eq!(cached, json);
    }
    assert_eq!(json_length(bytes), json.len() - "prefix".len());
    assert_eq!(is_well_formed(bytes), expected.is_some() && reader.offset() == bytes.len());
    let skipped = Reader::new(bytes).value();
    assert!(expected.is_none() || skipped == Some(&bytes[..reader.offset()]));
}

#[test]
fn random_values_are_converted_in_both_directions() {
    let (mut random, cache) = (Random::new(1), &mut JsonCache::new(64 << 10));
    for _ in 0..1_000 {
        let (value, mut expected) = (random_value(&mut random, 2), Vec::new());
        assert!(put_json_value(&value, &mut expected));
        for text in [format!("{value}"), format!("{value:#}")] {
            let mut bytes = Vec::new();
            json_to_message_pack(&text, &mut bytes).unwrap();
            assert!(bytes == expected, "{text}");
        }
        check_readers(&expected, cache);
        let offset = random.below(expected.len() as u64) as usize;
        check_readers(&expected[..offset], cache);
        expected[offset] = random.next_u64() as u8;
        check_readers(&expected, cache);
    }
}

/// The fast paths are not taken near the end of the text.
#[test]
fn trailing_space_does_not_change_the_result() {
    let (mut random, alphabet) = (Random::new(2), b"00012359..eE-+,\"\"'\\\t]");
    for _ in 0..50_000 {
        let pick = |random: &mut Random| char::from(alphabet[random.below(alphabet.len() as u64) as usize]);
        let text = format!("[{}]\n!", (0..random.below(8)).map(|_| pick(&mut random)).collect::<String>());
        let [slow, fast] = [0, 40].map(|spaces| {
            let mut bytes = Vec::new();
            super::first_json_to_message_pack(&(text.clone() + &" ".repeat(spaces)), &mut bytes)
                .map(|()| bytes)
        });
        assert_eq!(slow, fast, "{text}");
    }
}
