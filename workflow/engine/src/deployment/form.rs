//! Reads forms. They are JSON objects, of which the engine only uses the id and the version tag.

use std::borrow::Cow;

use tidemill_model::encoding;
use tidemill_record::serde_json::{self, Deserializer};

/// The properties of a form.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Form {
    /// The id.
    pub id: String,
    /// The version tag; empty for none.
    pub version_tag: String,
}

/// Parses a form. Text behind the object is ignored. The last of several equal names counts.
///
/// # Errors
/// The reason why the form is invalid.
pub(crate) fn read_form(name: &str, resource: &[u8]) -> Result<Form, String> {
    let text = encoding::decode(resource).map_err(|error| format!("'{name}': {error}"))?;
    let mut rest = Rest { source: text.as_bytes(), text: text.as_bytes() };
    let invalid = |error: String| format!("'{name}': Expected a form in JSON, but {error}");
    let (mut id, mut version_tag) = (None, None);
    let mut next = rest.take(b'{').map_err(invalid)?;
    while next != b'}' {
        let key = rest.key().map_err(invalid)?;
        rest.take(b':').map_err(invalid)?;
        let value = rest.value().map_err(invalid)?;
        match &*key {
            "id" => id = scalar(value).map_err(|found| invalid(format!("its id is {found}")))?,
            "versionTag" => {
                version_tag =
                    scalar(value).map_err(|found| invalid(format!("its version tag is {found}")))?;
            }
            _ => {}
        }
        next = rest.separator().map_err(invalid)?;
    }
    match id {
        None => Err("Expected the form id to be present, but none given".to_owned()),
        Some(id) if id.trim().is_empty() => {
            Err("Expected the form id to be filled, but it is blank".to_owned())
        }
        Some(id) => Ok(Form { id, version_tag: version_tag.unwrap_or_default() }),
    }
}

/// The content of a string, or the text of a number or boolean; `None` for null.
fn scalar(value: &[u8]) -> Result<Option<String>, &'static str> {
    match value[0] {
        b'"' => serde_json::from_slice(value).map(Some).map_err(|_| "no text"),
        b'{' => Err("an object"),
        b'[' => Err("a list"),
        b'n' => Ok(None),
        _ => Ok(Some(String::from_utf8_lossy(value).into_owned())),
    }
}

/// The remaining text.
struct Rest<'t> {
    /// The whole text, which ends with `text`.
    source: &'t [u8],
    text: &'t [u8],
}

impl<'t> Rest<'t> {
    /// Adds the line and column, in characters, of the byte at `offset` in the remaining text to a message.
    fn located(&self, message: &str, offset: usize) -> String {
        let before = &self.source[..self.source.len() - self.text.len().saturating_sub(offset)];
        let lines = || before.split(|byte| *byte == b'\n');
        let column = lines().next_back().map_or(0, |line| String::from_utf8_lossy(line).chars().count());
        format!("{message} at line {} column {}", lines().count(), column + 1)
    }

    /// Describes an error of the JSON parser, whose position is relative to the remaining text.
    fn json_error(&self, error: &serde_json::Error) -> String {
        let (line, column) = (error.line(), error.column());
        let lines = self.text.split_inclusive(|byte| *byte == b'\n');
        let line_offset: usize = lines.take(line.saturating_sub(1)).map(<[u8]>::len).sum();
        let message = error.to_string();
        let message = message.strip_suffix(&format!(" at line {line} column {column}")).unwrap_or(&message);
        self.located(message, (line_offset + column).saturating_sub(1))
    }

    /// Consumes the name of a property.
    fn key(&mut self) -> Result<Cow<'t, str>, String> {
        let start = Self { ..*self };
        serde_json::from_slice(self.value()?).map_err(|error| start.json_error(&error))
    }

    /// Consumes a character. Returns the next one, or 0 at the end.
    fn take(&mut self, expected: u8) -> Result<u8, String> {
        self.text = self.text.trim_ascii_start();
        match self.text.split_first() {
            Some((first, rest)) if *first == expected => self.text = rest.trim_ascii_start(),
            _ => {
                return Err(
                    self.located(&format!("there is no '{}' where it should be", char::from(expected)), 0)
                );
            }
        }
        Ok(self.text.first().copied().unwrap_or_default())
    }

    /// Consumes a value and returns its text.
    fn value(&mut self) -> Result<&'t [u8], String> {
        let mut values = Deserializer::from_slice(self.text).into_iter::<serde_json::Value>();
        match values.next() {
            Some(Ok(_)) => {
                let (value, rest) = self.text.split_at(values.byte_offset());
                self.text = rest;
                Ok(value.trim_ascii())
            }
            Some(Err(error)) => Err(self.json_error(&error)),
            None => Err("it breaks off".to_owned()),
        }
    }

    /// Consumes the comma behind a value if another name follows. Does not consume the closing bracket.
    fn separator(&mut self) -> Result<u8, String> {
        self.text = self.text.trim_ascii_start();
        if self.text.first() == Some(&b'}') {
            return Ok(b'}');
        }
        match self.take(b',')? {
            b'"' => Ok(b'"'),
            _ => Err(self.located("there is no name behind a comma", 0)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(text: &str, id: &str, version_tag: &str) {
        let expected = Form { id: id.to_owned(), version_tag: version_tag.to_owned() };
        assert_eq!(read_form("f.form", text.as_bytes()), Ok(expected), "{text}");
    }

    fn check_rejected(text: &str, reason: &str) {
        let error = read_form("f.form", text.as_bytes()).expect_err(text);
        assert!(error.contains(reason), "expected {reason:?} of {text} but found {error:?}");
    }

    #[test]
    fn ids_are_read() {
        check(r#" {"id": "a", "components": [{"id": "b"}], "versionTag": "v1"} more"#, "a", "v1");
        check(r#"{"id": 1.50, "versionTag": null}"#, "1.50", "");
        check(r#"{"id": "a", "id": "\u0041{", "versionTag":7}"#, "A{", "7");
    }

    #[test]
    fn byte_order_marks_and_utf16_are_supported() {
        let text = r#"{"id": "prüfen"}"#;
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [[b"\xEF\xBB\xBF", text.as_bytes()].concat(), [&b"\xFF\xFE"[..], &utf16].concat(), utf16]
        {
            assert_eq!(
                read_form("f.form", &bytes).map(|form| form.id).as_deref(),
                Ok("prüfen"),
                "{bytes:x?}"
            );
        }
        let error = read_form("f.form", b"{\"id\": \"pr\xFCfen\"}").unwrap_err();
        assert!(error.starts_with("'f.form': The text is not UTF-8"), "{error}");
    }

    #[test]
    fn syntax_errors_name_their_position_in_the_file() {
        let form = "\r\n{\n  \"id\": \"a\",\n  \"components\": [\n    {\"key\": \"b\"},\
                    \n    {\"size\": 2}\n  ],\n  \"x\": null\n}";
        // Inserts a stray character at every offset, and compares with a parser that reads the whole file.
        for offset in 0..form.len() {
            let text = format!("{}?{}", &form[..offset], &form[offset..]);
            if let Err(expected) = serde_json::from_str::<serde_json::Value>(&text) {
                check_rejected(&text, &format!(" at line {} column {}", expected.line(), expected.column()));
            }
        }
        check_rejected("{\n\"größe\": ?}", "expected value at line 2 column 10");
        check_rejected("{\n\n5: 6}", "at line 3 column 1");
    }

    #[test]
    fn invalid_forms_have_a_reason() {
        check_rejected("{}", "Expected the form id to be present, but none given");
        check_rejected(r#"{"id": " "}"#, "Expected the form id to be filled, but it is blank");
        check_rejected("", "'f.form': Expected a form in JSON, but there is no '{' where it should be");
        check_rejected("null", "there is no '{'");
        check_rejected(r#"{"id": "a""#, "there is no ','");
        check_rejected(r#"{"id": "a",}"#, "there is no name behind a comma");
        check_rejected(r#"{"id": "#, "it breaks off");
        check_rejected(r#"{"id": []}"#, "its id is a list");
        check_rejected(r#"{5: 6}"#, "invalid type");
        for text in [r#"{"id": 'a'}"#, r#"{"id" "a"}"#, "{", "{\"id\": \"a\\", "{\"id\": \"\u{1}\"}"] {
            assert!(read_form("f.form", text.as_bytes()).is_err(), "{text}");
        }
    }
}
