//! Texts that Zeebe's gateway accepts or refuses, and its results.

use super::*;
use crate::message_pack_to_json;

fn check(json: &str, expected: &str) {
    let mut bytes = Vec::new();
    json_to_message_pack(json, &mut bytes).unwrap_or_else(|error| panic!("{json}: {error}"));
    assert!(message_pack::is_well_formed(&bytes), "{json}");
    let mut text = String::new();
    message_pack_to_json(&bytes, &mut text);
    assert_eq!(text, expected);
}

/// These results are those of Zeebe's gateway.
#[test]
fn values_are_printed_as_by_zeebe() {
    check(
        r#"{"a":1,"b":1.50,"c":{"z":1,"y":[1,null,true]},"e":1e3,"u":"ä\"\n"}"#,
        "{\"a\":1,\"b\":1.5,\"c\":{\"z\":1,\"y\":[1,null,true]},\"e\":1000.0,\"u\":\"ä\\\"\\n\"}",
    );
    check("[18446744073709551615, -9223372036854775808]", "[18446744073709551615,-9223372036854775808]");
    check("[1e7, 1.5e-4, -0.0, 123456.7, -0]", "[1.0E7,1.5E-4,-0.0,123456.7,0]");
    check("[1e999, -1e999, 1e-999]", "[\"Infinity\",\"-Infinity\",0.0]");
    check("\u{feff}{'a':'it\\'s \"x\"'}", r#"{"a":"it's \"x\""}"#);
    check(
        r#"["\ud800x", "\udc00", "\ud83d\ud83d\ude00", "\u0001\/"]"#,
        r#"["?x","?","?\uD83D\uDE00","\u0001/"]"#,
    );
}

#[test]
fn long_headers_are_inserted() {
    for length in [15, 16, 300, 65_535, 65_536] {
        let inner = format!("[{}]", vec!["7"; length].join(","));
        check(&inner, &inner);
        let entries: Vec<String> = (0..40).map(|number| format!("\"k{number}\":{number}")).collect();
        let outer = format!("{{\"a\":{inner},\"b\":{inner},{}}}", entries.join(","));
        check(&outer, &outer);
    }
}

#[test]
fn the_nesting_depth_is_limited() {
    let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    check(&nested(DEPTH_MAX), &nested(DEPTH_MAX));
    assert_eq!(json_to_message_pack(&nested(DEPTH_MAX + 1), &mut Vec::new()), Err(JsonError::TooDeep));
}

fn check_rejected(json: &str, line: usize, column: usize) {
    let mut bytes = vec![1];
    assert_eq!(json_to_message_pack(json, &mut bytes), Err(JsonError::Malformed { line, column }), "{json}");
    assert_eq!(bytes, [1]);
}

/// Zeebe ignores it, and so loses variables.
#[test]
fn text_after_the_value_is_rejected() {
    check_rejected("{\"a\":1} xyz", 1, 9);
    check_rejected("{\"a\":1}\n{\"b\":2}", 2, 1);
    check("{\"a\":1} \t\r\n", "{\"a\":1}");
}

/// The positions are those in the errors of Zeebe's gateway.
#[test]
fn malformed_text_is_rejected_and_appends_nothing() {
    check_rejected("{bad", 1, 2);
    check_rejected("", 1, 1);
    check_rejected("xyz", 1, 4);
    check_rejected(r#"{"a":1,}"#, 1, 8);
    check_rejected("{\"a\":1,\n}", 2, 1);
    check_rejected(r#"{"ä":1,}"#, 1, 9);
    check_rejected(r#"{"a":[1,]}"#, 1, 9);
    check_rejected(r#"{"a":tru}"#, 1, 10);
    check_rejected(r#"{"a":tru"#, 1, 9);
    check_rejected(r#"{"a":NaN}"#, 1, 9);
    check_rejected(r#"{"a":01}"#, 1, 7);
    check_rejected(r#"{"a":+1}"#, 1, 7);
    check_rejected(r#"{"a":-}"#, 1, 7);
    check_rejected(r#"{"a":1e+}"#, 1, 9);
    check_rejected("{\"a\":\"x\ty\"}", 1, 8);
    check_rejected(r#"{"a":"\x"}"#, 1, 8);
    check_rejected(r#"{"a":"\u12"}"#, 1, 11);
    check_rejected(r#"{"a":"abc"#, 1, 10);
    check_rejected("{'a\":1}", 1, 8);
    check_rejected(r#"{"a":1 "b":2}"#, 1, 8);
    check_rejected(&"x".repeat(600), 1, 257);
}

#[test]
fn integers_beyond_64_bits_are_rejected() {
    for number in ["18446744073709551616", "-9223372036854775809", &"1".repeat(2_000)] {
        assert_eq!(
            json_to_message_pack(number, &mut Vec::new()),
            Err(JsonError::IntegerTooLarge),
            "{number}"
        );
    }
}
