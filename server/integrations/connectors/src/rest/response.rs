//! Converts an HTTP response to the values that expressions see.

use std::borrow::Cow;

use http::header::CONTENT_DISPOSITION;
use percent_encoding::percent_decode_str;
use serde_json::{Map, Value, json};
use tidemill_outbound::HttpResponse;
use tidemill_outbound::content::{Charset, header_text, is_json, parameter};
use tidemill_secrets::Resolver;

use super::failure::Failure;
use super::input::Format;
use crate::json;

const NOT_TEXT: &str = "the body is not valid text in its character set; set 'documentReturnFormat.choice' to DOCUMENT, \
                        or to TEXT with an encoding";
const HAS_CREDENTIAL: &str = "it contains the value of a secret or an access token of this task; use \
                              'resultExpression' to select other parts of it";

/// The result of a successful call.
pub(super) struct CallResult {
    /// The variables of expressions. Credentials and invalid characters have been replaced.
    pub(super) scope: Value,
    /// Other values for `body` or `headers`, each with that name and a reason. They differ only where `scope` has a
    /// replacement. If one of them gives another outcome, the outcome depends on data that was replaced.
    pub(super) alternatives: Vec<(&'static str, Value, &'static str)>,
}

impl CallResult {
    /// `document` is the reference to the stored body, or null. A field that only repeats `authentication`, the text with
    /// which the request has authenticated, is not data.
    pub(super) fn new(
        response: &HttpResponse,
        format: Format,
        document: Value,
        authentication: Option<&[u8]>,
        secrets: &Resolver,
    ) -> Result<Self, Failure> {
        let ((body, other), mut alternatives) = (body(response, format)?, Vec::new());
        let mut scope = json!({"status": response.status.as_u16(), "reason": secrets.mask(&response.reason)});
        for (name, mut value) in [("headers", headers(response)), ("body", body)] {
            secrets.mask_values(&mut value, &|text| Some(text.as_bytes()) == authentication);
            if let Some(masked) = secrets.masked_json(&value) {
                alternatives.push((name, std::mem::replace(&mut value, masked), HAS_CREDENTIAL));
            }
            scope[name] = value;
        }
        alternatives
            .extend(other.map(|other| ("body", secrets.masked_json(&other).unwrap_or(other), NOT_TEXT)));
        scope["document"] = document;
        Ok(Self { scope, alternatives })
    }
}

/// The headers, in the server's spelling. A repeated header is a list.
fn headers(response: &HttpResponse) -> Value {
    let mut entries = Map::new();
    for name in response.headers.keys() {
        let spelled =
            response.header_names.iter().find(|spelled| spelled.eq_ignore_ascii_case(name.as_str()));
        let mut values: Vec<Value> =
            response.headers.get_all(name).iter().map(|it| header_text(it).into()).collect();
        let value = if values.len() == 1 { values.remove(0) } else { values.into() };
        entries.insert(spelled.map_or(name.as_str(), String::as_str).to_owned(), value);
    }
    entries.into()
}

fn is_plain_ascii(bytes: &[u8]) -> bool {
    bytes.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace())
}

/// The value of `body`. If it has invalid characters, there is a second value in which they are replaced differently.
fn body(response: &HttpResponse, format: Format) -> Result<(Value, Option<Value>), Failure> {
    let (bytes, content_type) = (&response.body[..], response.content_type());
    let charset = match format {
        Format::Document => return Ok((Value::Null, None)),
        Format::Text(Some(charset)) => Some(charset),
        // An unknown label hardly matters for plain ASCII. UTF-32 and ISO 2022 have control characters.
        _ => {
            Charset::of_body(content_type, bytes).or_else(|| is_plain_ascii(bytes).then_some(Charset::UTF_8))
        }
    };
    let decoded = charset.and_then(|charset| charset.decode(bytes));
    let read = |replacement: &str| {
        let lossy = || {
            let (text, is_utf8) = (String::from_utf8_lossy(bytes), charset == Some(Charset::UTF_8));
            let is_unreadable = |it: char| {
                if is_utf8 { it == '\u{fffd}' } else { !it.is_ascii() || !is_plain_ascii(&[it as u8]) }
            };
            text.replace(is_unreadable, replacement).into()
        };
        let text: Cow<'_, str> = decoded.as_deref().map_or_else(lossy, Cow::Borrowed);
        value_of(&text, format, is_json(content_type), replacement)
    };
    let (value, has_replacements) = read("\u{fffd}")?;
    let other = (has_replacements || decoded.is_none()).then(|| read("\u{fffc}")).transpose()?;
    Ok((value, other.map(|(value, _)| value)))
}

/// Also returns whether half of a surrogate pair was replaced.
fn value_of(text: &str, format: Format, is_json: bool, replacement: &str) -> Result<(Value, bool), Failure> {
    if matches!(format, Format::Text(_)) {
        return Ok((text.into(), false));
    }
    if text.trim_ascii().is_empty() {
        return Ok((Value::Null, false));
    }
    let exact = json::parse(text).map(|value| (value, false));
    match (exact.or_else(|_| json::parse_lossy(text, replacement).map(|value| (value, true))), format) {
        (Ok(parsed), Format::Json) => Ok(parsed),
        (Err(error), Format::Json) => Err(Failure::input(
            "documentReturnFormat.choice",
            format_args!("is JSON, but the response is not valid JSON: {error}"),
        )),
        // Many servers send JSON under another media type. A single value is taken only if that loses no character.
        (Ok((value, is_lossy)), _) if is_json || value.is_object() || value.is_array() => {
            Ok((value, is_lossy))
        }
        (Ok((value, _)), _) if !value.is_string() && value.to_string().as_str() == text.trim_ascii() => {
            Ok((value, false))
        }
        _ => Ok((text.into(), false)),
    }
}

/// The failure for an error status. `server` starts the message.
pub(super) fn failure(server: &str, response: &HttpResponse, now_ms: i64) -> Failure {
    let (status, (body, _)) =
        (response.status.as_str(), body(response, Format::Automatic).unwrap_or_default());
    let message = format!("{server} responded with status {status} {}", response.reason);
    Failure {
        reason: Some(response.reason.clone()).filter(|reason| !reason.is_empty()),
        response: Some(json!({"headers": headers(response), "body": body}).into()),
        retry_after: response.retry_after(now_ms).unwrap_or_default(),
        ..Failure::transient(status, message.trim_end().to_owned())
    }
}

/// The file name in `Content-Disposition`, without directories (RFC 6266).
pub(super) fn file_name(response: &HttpResponse) -> Option<String> {
    let header = header_text(response.headers.get(CONTENT_DISPOSITION)?);
    let extended = parameter(&header, "filename*").and_then(|value| {
        let (label, rest) = value.split_once('\'')?;
        let bytes: Vec<u8> = percent_decode_str(rest.split_once('\'')?.1).collect();
        Some(Charset::named(label)?.decode(&bytes)?.into_owned())
    });
    let name = extended.or_else(|| parameter(&header, "filename"))?;
    name.rsplit(['/', '\\']).next().filter(|name| !name.is_empty()).map(str::to_owned)
}
