//! Decodes the bytes of an XML or JSON resource. Supports byte order marks, UTF-16 and UTF-32 with or without one, and
//! the encoding in an XML declaration. Everything else is UTF-8; code pages are never guessed.

use std::borrow::Cow;

use encoding_rs::{Encoding, REPLACEMENT, UTF_8, X_USER_DEFINED};

/// Names that tools use although the Encoding Standard does not list them.
const ALIASES: [(&str, &str); 10] = [
    ("latin-1", "iso-8859-1"),
    ("iso8859_1", "iso-8859-1"),
    ("cp932", "shift_jis"),
    ("ms932", "shift_jis"),
    ("cp936", "gbk"),
    ("ms936", "gbk"),
    ("cp949", "euc-kr"),
    ("ms949", "euc-kr"),
    ("cp950", "big5"),
    ("ms950", "big5"),
];
/// The number of bytes in which an XML declaration has to end.
const DECLARATION_BYTES_MAX: usize = 256;

/// A resource that cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} (line {line})")]
pub struct EncodingError {
    /// The line of the first invalid byte, from 1.
    pub line: u32,
    /// The cause, and how to correct it.
    pub message: String,
}

/// How the characters after the byte order mark are stored. The flags are set for little-endian order.
#[derive(Clone, Copy)]
enum Scheme {
    Utf8,
    Utf16(bool),
    Utf32(bool),
    /// The encoding in the XML declaration, or UTF-8.
    Declared,
}

/// Returns the length of the byte order mark, and the scheme.
fn detect(bytes: &[u8]) -> (usize, Scheme) {
    // The little-endian byte order mark of UTF-32 starts like that of UTF-16.
    match bytes {
        [0xFF, 0xFE, 0, 0, ..] => (4, Scheme::Utf32(true)),
        [0, 0, 0xFE, 0xFF, ..] => (4, Scheme::Utf32(false)),
        [0xEF, 0xBB, 0xBF, ..] => (3, Scheme::Utf8),
        [0xFF, 0xFE, ..] => (2, Scheme::Utf16(true)),
        [0xFE, 0xFF, ..] => (2, Scheme::Utf16(false)),
        // Without a mark the zeros around the first character show the encoding, as a resource starts in ASCII.
        [first, 0, 0, 0, ..] if *first != 0 => (0, Scheme::Utf32(true)),
        [0, 0, 0, last, ..] if *last != 0 => (0, Scheme::Utf32(false)),
        [first, 0, ..] if *first != 0 => (0, Scheme::Utf16(true)),
        [0, second, ..] if *second != 0 => (0, Scheme::Utf16(false)),
        _ => (0, Scheme::Declared),
    }
}

/// Decodes a resource.
///
/// # Errors
/// An unsupported encoding, or bytes that are invalid in it.
pub fn decode(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    let (mark_length, scheme) = detect(bytes);
    let rest = &bytes[mark_length..];
    match scheme {
        Scheme::Utf8 => utf8(rest),
        Scheme::Utf16(is_little) => {
            utf16(rest, if is_little { u16::from_le_bytes } else { u16::from_be_bytes })
        }
        Scheme::Utf32(is_little) => {
            utf32(rest, if is_little { u32::from_le_bytes } else { u32::from_be_bytes })
        }
        Scheme::Declared => named(rest, &declared(rest).unwrap_or_default()),
    }
}

/// Encodes a text with the encoding and the byte order mark of `original`. `None` if that lacks one of its characters.
pub fn encode_like(original: &[u8], text: &str) -> Option<Vec<u8>> {
    let (mark_length, scheme) = detect(original);
    let mut bytes = original[..mark_length].to_vec();
    match scheme {
        Scheme::Utf8 => bytes.extend(text.bytes()),
        Scheme::Utf16(is_little) => {
            bytes.extend(text.encode_utf16().flat_map(if is_little {
                u16::to_le_bytes
            } else {
                u16::to_be_bytes
            }));
        }
        Scheme::Utf32(is_little) => {
            let units = text.chars().map(u32::from);
            bytes.extend(units.flat_map(if is_little { u32::to_le_bytes } else { u32::to_be_bytes }));
        }
        Scheme::Declared => {
            let (encoded, _, has_errors) =
                encoding_named(&declared(original).unwrap_or_default())?.encode(text);
            return (!has_errors).then(|| encoded.into_owned());
        }
    }
    Some(bytes)
}

fn error(line: usize, message: impl Into<String>) -> EncodingError {
    EncodingError { line: u32::try_from(line).unwrap_or(u32::MAX), message: message.into() }
}

fn utf8(bytes: &[u8]) -> Result<Cow<'_, str>, EncodingError> {
    std::str::from_utf8(bytes).map(Cow::Borrowed).map_err(|problem| {
        let line = 1 + bytes[..problem.valid_up_to()].iter().filter(|byte| **byte == b'\n').count();
        error(line, "The text is not UTF-8: save it as UTF-8, or have its XML declaration name the encoding")
    })
}

fn utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Cow<'static, str>, EncodingError> {
    let (pairs, rest) = bytes.as_chunks::<2>();
    let characters = char::decode_utf16(pairs.iter().map(|pair| unit(*pair)));
    collect(characters.map(Result::ok), rest, "UTF-16")
}

fn utf32(bytes: &[u8], unit: fn([u8; 4]) -> u32) -> Result<Cow<'static, str>, EncodingError> {
    let (quads, rest) = bytes.as_chunks::<4>();
    collect(quads.iter().map(|quad| char::from_u32(unit(*quad))), rest, "UTF-32")
}

/// Collects characters. `rest` contains trailing bytes that are no whole character.
fn collect(
    characters: impl Iterator<Item = Option<char>>,
    rest: &[u8],
    encoding: &str,
) -> Result<Cow<'static, str>, EncodingError> {
    let mut text = String::new();
    let mut broken = !rest.is_empty();
    for character in characters {
        let Some(character) = character else {
            broken = true;
            break;
        };
        text.push(character);
    }
    if broken {
        let line = 1 + text.matches('\n').count();
        return Err(error(line, format!("The text is {encoding}, but a character in it is broken")));
    }
    Ok(Cow::Owned(text))
}

/// The lower-case encoding name of `<?xml ... encoding="..."?>`, if there is one.
fn declared(bytes: &[u8]) -> Option<String> {
    let head = &bytes[..bytes.len().min(DECLARATION_BYTES_MAX)];
    if !head.starts_with(b"<?xml") {
        return None;
    }
    let end = head.windows(2).position(|pair| pair == b"?>")?;
    let head = std::str::from_utf8(&head[..end]).ok()?;
    let rest = head[head.find("encoding")? + "encoding".len()..].trim_start().strip_prefix('=')?.trim_start();
    let quote = rest.chars().next().filter(|c| matches!(c, '"' | '\''))?;
    let value = &rest[1..];
    Some(value[..value.find(quote)?].trim().to_ascii_lowercase())
}

fn encoding_named(name: &str) -> Option<&'static Encoding> {
    // Many tools declare UTF-16, which they use in memory, and then save the file as UTF-8.
    if matches!(name, "" | "us-ascii" | "ascii") || name.starts_with("utf") || name.starts_with("iso-10646") {
        return Some(UTF_8);
    }
    let known = ALIASES.iter().find(|(alias, _)| *alias == name).map_or(name, |(_, known)| known);
    Encoding::for_label(known.as_bytes()).filter(|found| *found != REPLACEMENT && *found != X_USER_DEFINED)
}

fn named<'b>(bytes: &'b [u8], name: &str) -> Result<Cow<'b, str>, EncodingError> {
    let Some(encoding) = encoding_named(name) else {
        return Err(error(1, format!("The encoding '{name}' is not supported: save the file as UTF-8")));
    };
    if encoding == UTF_8 {
        return utf8(bytes);
    }
    match encoding.decode_without_bom_handling_and_without_replacement(bytes) {
        Some(text) => Ok(text),
        None => {
            let (text, _) = encoding.decode_without_bom_handling(bytes);
            let line = 1 + text.split('\u{FFFD}').next().unwrap_or_default().matches('\n').count();
            Err(error(line, format!("The text is not in the encoding '{name}' that it declares")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three lines with an XML declaration in the given encoding.
    fn declaring(name: &str, word: &[u8]) -> Vec<u8> {
        [format!("<?xml version='1.0' encoding=\"{name}\"?>\n<a>\n").as_bytes(), word, b"</a>"].concat()
    }

    #[test]
    fn the_declared_encoding_is_used() {
        for (name, word, expected) in [
            ("windows-1252", &b"50 \x80 \x96 \x8Akoda"[..], "50 € – Škoda"),
            ("Windows-1250", b"\x8E\xE1dost", "Žádost"),
            ("windows-1251", b"\xC7\xE0\xFF\xE2\xEA\xE0", "Заявка"),
            ("ISO-8859-15", b"\xA4", "€"),
            ("latin-1", b"\xFC", "ü"),
            ("GBK", b"\xC7\xEB\xBC\xD9", "请假"),
            ("GB18030", b"\xC7\xEB", "请"),
            ("Big5", b"\xBD\xD0", "請"),
            ("Shift_JIS", b"\x95\x5C", "表"),
            ("cp932", b"\x95\x5C", "表"),
            ("EUC-KR", b"\xC7\xD1", "한"),
            ("UTF-8", "é".as_bytes(), "é"),
            ("utf-16", "é".as_bytes(), "é"),
        ] {
            let bytes = declaring(name, word);
            let text = decode(&bytes).unwrap_or_else(|error| panic!("{name}: {error}"));
            assert!(text.ends_with(&format!("<a>\n{expected}</a>")), "{name}: {text}");
            assert_eq!(encode_like(&bytes, &text).as_ref(), Some(&bytes), "{name}");
        }
    }

    #[test]
    fn unicode_encodings_are_detected() {
        let text = "{\"id\":\"é😀\"}";
        let utf16: Vec<u16> = text.encode_utf16().collect();
        let utf32: Vec<u32> = text.chars().map(u32::from).collect();
        let little: Vec<u8> = utf16.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let big: Vec<u8> = utf16.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        let wide_little: Vec<u8> = utf32.iter().flat_map(|unit| unit.to_le_bytes()).collect();
        let wide_big: Vec<u8> = utf32.iter().flat_map(|unit| unit.to_be_bytes()).collect();
        for (mark, bytes) in [
            (&b"\xEF\xBB\xBF"[..], text.as_bytes().to_vec()),
            (b"\xFF\xFE", little),
            (b"\xFE\xFF", big),
            (b"\xFF\xFE\0\0", wide_little),
            (b"\0\0\xFE\xFF", wide_big),
        ] {
            assert_eq!(decode(&[mark, &bytes].concat()).as_deref(), Ok(text), "with {mark:x?}");
            assert_eq!(decode(&bytes).as_deref(), Ok(text), "without {mark:x?}");
            for original in [[mark, &bytes].concat(), bytes] {
                assert_eq!(encode_like(&original, text), Some(original));
            }
        }
        assert_eq!(decode(b"").as_deref(), Ok(""));
    }

    #[test]
    fn errors_have_a_cause_and_a_line() {
        let check = |bytes: &[u8], line: u32, part: &str| {
            let error = decode(bytes).expect_err(part);
            assert!(error.message.contains(part) && error.line == line, "{error:?}");
        };
        check(b"{\n\"id\": \"Pr\xFCfung\"}", 2, "not UTF-8");
        check(&declaring("UTF-8", b"\xFC"), 3, "not UTF-8");
        check(&declaring("EBCDIC-CP-US", b""), 1, "'ebcdic-cp-us' is not supported");
        check(&declaring("iso-2022-kr", b""), 1, "is not supported");
        check(&declaring("Shift_JIS", b"\xFF"), 3, "'shift_jis' that it declares");
        check(b"\xFF\xFEa\0\n\0\0\xD8b\0", 2, "UTF-16, but a character in it is broken");
        check(b"\xFF\xFEa\0b", 1, "UTF-16, but");
        check(b"\xFF\xFE\0\0a\0\0\0\0\0\x11\0", 1, "UTF-32, but");
    }
}
