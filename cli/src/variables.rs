//! The `--variables` option: a JSON object, `@FILE` to read it from a file, or `-` for stdin.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};

use tidemill_core::limits::MESSAGE_BYTES_MAX;
use tidemill_model::encoding;
use tidemill_record::message_pack::{EMPTY_DOCUMENT, NIL, is_document};

use super::CliError;

/// Reads the JSON object of --variables. An empty argument and `null` are an empty object, as for a broker. An empty file
/// or stdin is an error, because it usually means that the program which should have written it has failed.
///
/// # Errors
/// The source cannot be read, or it is not a JSON object; the error names the position.
pub fn read(given: &str) -> Result<String, CliError> {
    let (text, _) = read_checked(given)?;
    Ok(text)
}

/// Reads the variables as MessagePack.
///
/// # Errors
/// As [`read`].
pub fn document_of(given: &str) -> Result<Vec<u8>, CliError> {
    let (_, document) = read_checked(given)?;
    Ok(document)
}

fn read_checked(given: &str) -> Result<(String, Vec<u8>), CliError> {
    let (source, text) = match (given, given.strip_prefix('@')) {
        ("-", _) => ("--variables from stdin".to_owned(), bounded(io::stdin().lock())),
        (_, Some(path)) => (
            format!("--variables from {path}"),
            File::open(path).map_err(|error| error.to_string()).and_then(bounded),
        ),
        (text, None) => ("--variables".to_owned(), Ok(text.to_owned())),
    };
    let parsed = text.and_then(parse);
    parsed.map_err(|problem| CliError::invalid(format!("{source}: {problem}")))
}

/// Reads the output of a program. Blank output is an empty object.
///
/// # Errors
/// The output is not a JSON object.
pub fn from_output(bytes: &[u8]) -> Result<String, String> {
    let text = encoding::decode(bytes).map_err(|error| error.to_string())?;
    parse(text.into_owned()).map(|(text, _)| text)
}

/// Validates a JSON object, and returns it as text and as MessagePack.
fn parse(text: String) -> Result<(String, Vec<u8>), String> {
    let text = if text.trim().is_empty() { "{}".to_owned() } else { text };
    let mut document = Vec::new();
    tidemill_record::json_to_message_pack(&text, &mut document).map_err(|error| error.to_string())?;
    if document == NIL {
        return Ok(("{}".to_owned(), EMPTY_DOCUMENT.to_vec()));
    }
    if !is_document(&document) {
        return Err("expected a JSON object, such as {\"name\": 1}".to_owned());
    }
    // The parser follows Zeebe, which stores such a number as infinite and returns it as a text.
    let is_infinite =
        |bytes: &[u8; 9]| matches!(*bytes, [0xcb, number @ ..] if f64::from_be_bytes(number).is_infinite());
    if document.array_windows().any(is_infinite) {
        return Err("a number is too large; the limit is about 1.8e308".to_owned());
    }
    Ok((text, document))
}

/// Reads a text that is not blank, up to the maximum size that a broker accepts.
fn bounded(from: impl Read) -> Result<String, String> {
    let mut bytes = Vec::new();
    let read = from.take(MESSAGE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes);
    read.map_err(|error| error.to_string())?;
    if bytes.len() > MESSAGE_BYTES_MAX {
        return Err(format!("it exceeds the limit of {MESSAGE_BYTES_MAX} bytes"));
    }
    let text = encoding::decode(&bytes).map(Cow::into_owned).map_err(|error| error.to_string())?;
    if text.trim().is_empty() {
        return Err("it is empty; use {} for no variables".to_owned());
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_file(bytes: &[u8]) -> Result<String, String> {
        static COUNT: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
        let number = COUNT.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let name = format!("tidemill-given-{}-{number}.json", std::process::id());
        let path = std::env::temp_dir().join(name);
        std::fs::write(&path, bytes).unwrap();
        let text = read(&format!("@{}", path.display())).map_err(|error| error.to_string());
        std::fs::remove_file(&path).unwrap();
        text
    }

    #[test]
    fn objects_are_taken_from_files_as_programs_save_them() {
        let text = "{\r\n \"city\": \"Zürich\"\r\n}\r\n";
        let utf_16: Vec<u8> =
            "\u{feff}".encode_utf16().chain(text.encode_utf16()).flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &[b"\xef\xbb\xbf", text.as_bytes()].concat(), &utf_16] {
            assert_eq!(in_file(bytes).as_deref(), Ok(text));
        }
        for empty in ["", " ", "null"] {
            assert_eq!(read(empty).unwrap(), "{}", "{empty:?}");
        }
        assert_eq!(document_of("{\"a\": 1}").unwrap(), [0x81, 0xa1, b'a', 1]);
    }

    #[test]
    fn what_cannot_be_used_is_explained() {
        let check = |error: String, words: &[&str]| {
            words.iter().for_each(|word| assert!(error.contains(word), "{word} is not in: {error}"));
        };
        check(in_file(b"{\"city\": \"Z\xfcrich\"}").unwrap_err(), &["not UTF-8: save it as UTF-8", "line 1"]);
        check(in_file(b"{\n\"a\": }").unwrap_err(), &["--variables from ", "line 2"]);
        check(in_file(&vec![b' '; MESSAGE_BYTES_MAX + 1]).unwrap_err(), &["4194304 bytes"]);
        for blank in [&b""[..], b" \r\n", b"\xef\xbb\xbf", b"\xff\xfe"] {
            check(in_file(blank).unwrap_err(), &["--variables from ", "it is empty"]);
        }
        check(read("@/not/there.json").unwrap_err().to_string(), &["/not/there.json", "No such file"]);
        check(in_file(b"{\"a\": 1}\n{\"b\": 2}\n").unwrap_err(), &["line 2"]);
        check(read("[1]").unwrap_err().to_string(), &["--variables: expected a JSON object"]);
    }
}
