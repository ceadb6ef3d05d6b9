//! Converts variables between JSON objects and MessagePack.

use std::cell::RefCell;

use crate::ApiError;
use tidemill_core::limits::VARIABLES_BYTES_MAX;
use tidemill_record::message_pack::EMPTY_DOCUMENT;
use tidemill_record::value::JobValue;
use tidemill_record::{
    JsonCache, JsonError, TRACEPARENT, TraceContext, document_to_json, json_length, json_to_message_pack,
};

use crate::error::invalid;

/// The maximum growth factor of re-serialized JSON: `1e6` becomes `1000000.0`, and four-byte characters are escaped.
const GROWTH_MAX: usize = 3;
/// The variables of one command. The engine needs about 200 bytes for each, even if it then rejects the command.
const VARIABLE_COUNT_MAX: u32 = u16::MAX as u32;
/// How much invalid input an error quotes.
const QUOTED_CHAR_COUNT_MAX: usize = 1_000;
/// The caches of all threads take at most the memory budget divided by this, and one of them at most this many bytes.
const CACHE_MEMORY_DIVISOR: u64 = 128;
const CACHE_BYTES_MAX: u64 = 4 << 20;

thread_local! {
    static CACHE: RefCell<JsonCache> = RefCell::default();
}

/// Enables the cache of [`put_document_text`] on this thread, whose share of the memory budget is `memory_bytes`.
pub fn enable_cache(memory_bytes: u64) {
    CACHE.set(JsonCache::new((memory_bytes / CACHE_MEMORY_DIVISOR).min(CACHE_BYTES_MAX) as usize));
}

/// Replaces `out` with the MessagePack of `text`, which must be a JSON object. Empty text and `null` mean `{}`.
///
/// # Errors
/// INVALID_ARGUMENT with Zeebe's messages. Oversized input gets it too, because a retry cannot help.
pub fn read_document(text: &str, out: &mut Vec<u8>) -> Result<(), ApiError> {
    out.clear();
    if text.trim_ascii().is_empty() || text == "{}" {
        out.extend_from_slice(EMPTY_DOCUMENT);
        return Ok(());
    }
    json_to_message_pack(text, out).map_err(|error| unreadable(text, error))?;
    match kind(out) {
        "MAP" => {}
        "NIL" => {
            out.clear();
            out.extend_from_slice(EMPTY_DOCUMENT);
        }
        other => return Err(not_an_object(other)),
    }
    if let [0xdf, a, b, c, d, ..] = out[..]
        && let count = u32::from_be_bytes([a, b, c, d])
        && count > VARIABLE_COUNT_MAX
    {
        return Err(invalid(format!(
            "There are {count} variables; at most {VARIABLE_COUNT_MAX} are allowed. Put many values into one object or list"
        )));
    }
    // Some numbers grow in MessagePack, and some characters grow in the JSON that clients receive.
    let may_grow = text.len() > VARIABLES_BYTES_MAX / GROWTH_MAX;
    let byte_count = if may_grow { out.len().max(json_length(out)) } else { out.len() };
    if byte_count > VARIABLES_BYTES_MAX {
        let text = format!(
            "The variables are {byte_count} bytes in size; at most {VARIABLES_BYTES_MAX} are allowed"
        );
        return Err(invalid(text));
    }
    Ok(())
}

/// The JSON text of a document.
pub fn document_text(document: &[u8]) -> String {
    let mut text = String::with_capacity(document.len() + document.len() / 2 + 2);
    put_document_text(document, &mut text);
    text
}

/// Appends the JSON text of a document. Large values that this thread has converted recently are copied from its cache.
pub fn put_document_text(document: &[u8], out: &mut String) {
    CACHE.with_borrow_mut(|cache| document_to_json(document, cache, out));
}

/// The custom headers of an activated job, as JSON text. If its instance has a trace context, they include a `traceparent`
/// whose parent is the span of the job's element. A task header with that name takes precedence.
pub fn job_headers_text(job: &JobValue<'_>) -> String {
    let mut text = document_text(job.custom_headers.0);
    if !job.traceparent.is_empty()
        && job.custom_headers.get(TRACEPARENT).is_none()
        && let Some(trace) = TraceContext::parse(job.traceparent.as_bytes())
        && let Some(members) = text.strip_suffix('}')
    {
        let separator = if job.custom_headers.is_empty() { "" } else { "," };
        text =
            format!(r#"{members}{separator}"{TRACEPARENT}":"{}"}}"#, trace.within(job.element_instance_key));
    }
    text
}

fn unreadable(text: &str, error: JsonError) -> ApiError {
    let (line, column) = match error {
        JsonError::Malformed { line, column } => (line, column),
        JsonError::IntegerTooLarge => {
            return invalid("MessagePack cannot serialize BigInteger larger than 2^64-1");
        }
        JsonError::TooDeep | JsonError::NameTooLong => return invalid(format!("The variables have {error}")),
    };
    let quoted: String = text.chars().take(QUOTED_CHAR_COUNT_MAX).collect();
    invalid(format!(
        "Invalid JSON value: {quoted}\n at [Source: REDACTED \
         (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled); line: {line}, column: {column}]"
    ))
}

#[cold]
fn not_an_object(kind: &str) -> ApiError {
    invalid(format!(
        "Property 'variables' is invalid: Expected document to be a root level object, but was '{kind}'"
    ))
}

/// Zeebe's name for the type of a MessagePack value.
fn kind(value: &[u8]) -> &'static str {
    match value.first() {
        Some(0x80..=0x8f | 0xde | 0xdf) => "MAP",
        Some(0x90..=0x9f | 0xdc | 0xdd) => "ARRAY",
        Some(0xc0) | None => "NIL",
        Some(0xc2 | 0xc3) => "BOOLEAN",
        Some(0xca | 0xcb) => "FLOAT",
        Some(0xa0..=0xbf | 0xd9..=0xdb) => "STRING",
        Some(0xc4..=0xc6) => "BINARY",
        Some(0x00..=0x7f | 0xcc..=0xd3 | 0xe0..=0xff) => "INTEGER",
        Some(_) => "EXTENSION",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ErrorCode;

    fn check(text: &str, expected: Result<&str, &str>) {
        let mut out = vec![1, 2, 3];
        let result = read_document(text, &mut out).map(|()| document_text(&out));
        match (result, expected) {
            (Ok(json), Ok(expected)) => assert_eq!(json, expected),
            (Err(error), Err(expected)) => {
                assert_eq!(error.code, ErrorCode::InvalidArgument);
                assert_eq!(error.message.as_str(), expected);
            }
            (other, _) => panic!("{text}: {other:?}"),
        }
    }

    #[test]
    fn objects_pass_and_everything_else_is_named() {
        check("", Ok("{}"));
        check(" \n", Ok("{}"));
        check("null", Ok("{}"));
        check(" { } ", Ok("{}"));
        check(r#"{"a":1,"e":1e3}"#, Ok(r#"{"a":1,"e":1000.0}"#));
        let root = "Property 'variables' is invalid: Expected document to be a root level object, but was";
        for (text, kind) in [
            ("[1]", "ARRAY"),
            ("3", "INTEGER"),
            ("-3", "INTEGER"),
            ("1.5", "FLOAT"),
            ("true", "BOOLEAN"),
            ("\"x\"", "STRING"),
        ] {
            check(text, Err(&format!("{root} '{kind}'")));
        }
    }

    #[test]
    fn variables_that_cannot_be_returned_are_refused() {
        let check = |item: &str, count: usize, expected: bool| {
            let text = format!("{{\"a\":[{}]}}", vec![item; count].join(","));
            assert!(text.len() < 4 << 20, "no message brings more");
            let read = read_document(&text, &mut Vec::new());
            assert_eq!(read.is_ok(), expected, "{item}: {read:?}");
        };
        check("false", 690_000, true);
        check("1.5", 460_000, true);
        check("1.5", 470_000, false);
        check("1e6", 400_000, true);
        check("1e6", 420_000, false);
        check("\"😀\"", 270_000, true);
        check("\"😀\"", 290_000, false);
    }

    #[test]
    fn the_number_of_variables_is_limited() {
        let read = |count: u32| {
            let members = Vec::from_iter((0..count).map(|it| format!("\"v{it}\":1")));
            read_document(&format!("{{{}}}", members.join(",")), &mut Vec::new())
        };
        assert!(read(VARIABLE_COUNT_MAX).is_ok() && read(VARIABLE_COUNT_MAX + 1).is_err());
    }

    #[test]
    fn parse_errors_include_the_position() {
        check(
            "{bad",
            Err("Invalid JSON value: {bad\n at [Source: REDACTED \
                 (`StreamReadFeature.INCLUDE_SOURCE_IN_LOCATION` disabled); line: 1, column: 2]"),
        );
    }
}
