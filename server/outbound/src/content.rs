//! Media types, header parameters and character sets (RFC 9110, 8.3). Nothing here replaces a character that it cannot
//! convert.

use std::borrow::Cow;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use http::HeaderValue;

/// The value of a header: UTF-8 if it is valid, and otherwise ISO 8859-1, which HTTP once specified.
pub fn header_text(value: &HeaderValue) -> Cow<'_, str> {
    std::str::from_utf8(value.as_bytes())
        .map_or_else(|_| encoding_rs::mem::decode_latin1(value.as_bytes()), Cow::Borrowed)
}

/// The media type of a `Content-Type` in lower case, without its parameters.
pub fn media_type(content_type: &str) -> String {
    content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase()
}

/// Whether a `Content-Type` declares JSON.
pub fn is_json(content_type: &str) -> bool {
    let media_type = media_type(content_type);
    media_type.ends_with("/json") || media_type.ends_with("+json")
}

/// A parameter of `Content-Type` or `Content-Disposition`, without its quotes. Malformed parameters are skipped.
pub fn parameter(header: &str, name: &str) -> Option<String> {
    let mut rest = header.split_once(';')?.1;
    loop {
        let (key, text) = rest.split_once('=')?;
        let (text, mut value) = (text.trim_start(), String::new());
        if let Some(quoted) = text.strip_prefix('"') {
            let mut characters = quoted.chars();
            while let Some(character) = characters.next().filter(|it| *it != '"') {
                // Other backslashes are kept, because Windows paths are sent without escapes.
                let is_escape = character == '\\' && characters.as_str().starts_with(['"', '\\']);
                value.extend(if is_escape { characters.next() } else { Some(character) });
            }
            rest = characters.as_str();
        } else {
            let (token, after) = text.split_once(';').unwrap_or((text, ""));
            (value, rest) = (token.trim().to_owned(), after);
        }
        if key.rsplit(';').next()?.trim().eq_ignore_ascii_case(name) {
            return Some(value);
        }
    }
}

/// A character set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Charset {
    encoding: &'static Encoding,
    /// The highest character that may be sent. Browsers read ISO 8859-1 as Windows-1252, but most servers do not.
    last: char,
    /// Whether the label leaves the byte order open.
    needs_bom: bool,
}

impl Charset {
    /// The default.
    pub const UTF_8: Self = Self { encoding: UTF_8, last: char::MAX, needs_bom: false };

    /// Returns `None` unless the WHATWG Encoding Standard has the label.
    pub fn named(label: &str) -> Option<Self> {
        let label = label.trim().trim_matches('\'').to_ascii_lowercase().replace("latin-1", "latin1");
        let label = if label.starts_with("utf-8") || label == "utf_8" { "utf-8".to_owned() } else { label };
        let encoding = Encoding::for_label_no_replacement(label.as_bytes())?;
        Some(match label.as_str() {
            // Many senders write UTF-8 under this label, which is the same for ASCII text.
            "us-ascii" | "ascii" => Self { last: '\x7f', ..Self::UTF_8 },
            "utf-16" => Self { encoding, last: char::MAX, needs_bom: true },
            _ if encoding == WINDOWS_1252 && !label.contains("1252") => {
                Self { encoding, last: '\u{ff}', needs_bom: false }
            }
            _ => Self { encoding, ..Self::UTF_8 },
        })
    }

    /// The character set in a `Content-Type`, and UTF-8 if it names none. Returns `None` for an unknown one.
    pub fn of(content_type: &str) -> Option<Self> {
        parameter(content_type, "charset")
            .filter(|it| !it.is_empty())
            .map_or(Some(Self::UTF_8), |it| Self::named(&it))
    }

    /// Like [`Self::of`]. XML may also name its character set itself (RFC 7303, 3.2).
    pub fn of_body(content_type: &str, body: &[u8]) -> Option<Self> {
        let declared = || {
            let start = String::from_utf8_lossy(&body.strip_prefix(b"<?xml")?[..(body.len() - 5).min(200)]);
            let (_, rest) = start.split_once("?>")?.0.split_once("encoding")?;
            // A declaration that is readable as ASCII is not in UTF-16, whatever it says.
            Self::named(rest.split(['"', '\'']).nth(1)?)
                .filter(|it| it.encoding.output_encoding() == it.encoding)
        };
        match parameter(content_type, "charset") {
            None => declared().or(Some(Self::UTF_8)),
            Some(_) => Self::of(content_type),
        }
    }

    /// Returns `None` if the bytes are not valid in this character set. A byte-order mark overrides it, and is removed.
    pub fn decode(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        match Encoding::for_bom(bytes) {
            // UTF-32 starts with the mark of UTF-16.
            Some(_) if bytes.starts_with(b"\xff\xfe\0\0") => None,
            Some((encoding, length)) => {
                encoding.decode_without_bom_handling_and_without_replacement(&bytes[length..])
            }
            None if self.needs_bom && bytes.first() == Some(&0) => {
                Self { encoding: UTF_16BE, ..self }.decode_part(bytes)
            }
            None => self.decode_part(bytes),
        }
    }

    /// Like [`Self::decode`], for a part of a message, which has no byte-order mark.
    pub fn decode_part(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        self.encoding.decode_without_bom_handling_and_without_replacement(bytes)
    }

    /// Returns `None` if the character set lacks a character of the text.
    pub fn encode(self, text: &str) -> Option<Cow<'_, [u8]>> {
        if self.last < char::MAX && text.chars().any(|character| character > self.last) {
            return None;
        }
        if self.last == '\u{ff}' {
            return Some(text.chars().map(|character| character as u8).collect());
        }
        if [UTF_16BE, UTF_16LE].contains(&self.encoding) {
            let to_bytes = if self.encoding == UTF_16BE { u16::to_be_bytes } else { u16::to_le_bytes };
            return Some(
                self.needs_bom
                    .then_some(0xfeff)
                    .into_iter()
                    .chain(text.encode_utf16())
                    .flat_map(to_bytes)
                    .collect(),
            );
        }
        // A few characters are encoded as similar ones, which only decoding reveals.
        let (bytes, ..) = self.encoding.encode(text);
        (self.encoding == UTF_8 || self.decode_part(&bytes)? == text).then_some(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parameters_may_be_quoted() {
        for (header, expected) in [
            (r#"attachment; filename="a; b.pdf""#, Some("a; b.pdf")),
            (r#"attachment;x="; filename=no";FILENAME = yes ; y=1"#, Some("yes")),
            (r#"attachment; flag; filename="say \"hi\" C:\d""#, Some(r#"say "hi" C:\d"#)),
            ("attachment; filename*=x", None),
            ("filename=x", None),
        ] {
            assert_eq!(parameter(header, "filename").as_deref(), expected, "{header}");
        }
    }

    #[test]
    fn text_is_converted_exactly_or_not_at_all() {
        let decode =
            |content_type, body| Some(Charset::of_body(content_type, body)?.decode(body)?.into_owned());
        assert_eq!(decode("text/plain; charset=ISO-8859-1", b"K\xf6ln").as_deref(), Some("Köln"));
        assert_eq!(decode("text/plain; charset=latin1", b"\xef\xbb\xbfK\xc3\xb6ln").as_deref(), Some("Köln"));
        assert_eq!(decode("text/plain; charset=utf-16", b"\0K\0\xf6").as_deref(), Some("Kö"));
        assert!(decode("text/xml", b"<?xml version='1.0' encoding='koi8-r'?>\xc4").unwrap().ends_with('д'));
        assert_eq!(decode("text/plain", b"K\xf6ln"), None);
        assert_eq!(decode("text/plain; charset=ebcdic", b"K"), None);
        assert_eq!(decode("text/plain", b"\xff\xfe\0\0K\0\0\0"), None);

        let encode = |label, text| Charset::named(label).unwrap().encode(text).map(Cow::into_owned);
        assert_eq!(encode("windows-1252", "ö€"), Some(b"\xf6\x80".to_vec()));
        assert_eq!(encode("utf-16", "ö"), Some(b"\xff\xfe\xf6\0".to_vec()));
        for (label, text) in [("iso-8859-1", "€"), ("us-ascii", "ö"), ("koi8-r", "ö"), ("shift_jis", "¥")]
        {
            assert_eq!(encode(label, text), None, "{label}");
        }
    }
}
