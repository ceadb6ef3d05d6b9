//! JSON request bodies, with errors that name the field.

use axum::extract::{FromRequest, Request};
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE, HeaderMap};
use bytes::Bytes;
use serde::de::DeserializeOwned;

use crate::extract::body_bytes;
use crate::fields::FIELD;
use crate::problem::{ApiResult, Problem};

/// Limit for an error's detail.
const DETAIL_CHARACTERS_MAX: usize = 1_000;

/// A required body.
pub(crate) struct Body<T>(pub(crate) T);

/// An optional body.
pub(crate) struct Optional<T>(pub(crate) T);

/// The JSON text of a search, which `tidemill_search` parses; empty if there is none.
pub(crate) struct SearchBody(pub(crate) Bytes);

impl<S: Send + Sync> FromRequest<S> for SearchBody {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> ApiResult<Self> {
        Ok(Self(read(request).await?.unwrap_or_default()))
    }
}

impl<S: Send + Sync, T: DeserializeOwned> FromRequest<S> for Body<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> ApiResult<Self> {
        match read(request).await? {
            Some(bytes) => parse(&bytes).map(Self),
            None => Err(Problem::bad_request("Required request body is missing")),
        }
    }
}

impl<S: Send + Sync, T: DeserializeOwned + Default> FromRequest<S> for Optional<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, _: &S) -> ApiResult<Self> {
        read(request).await?.map_or_else(|| Ok(T::default()), |bytes| parse(&bytes)).map(Self)
    }
}

/// Reads a body with a JSON media type and strips the byte-order mark that editors and shells add; `None` for no body.
async fn read(request: Request) -> ApiResult<Option<Bytes>> {
    let (head, body) = request.into_parts();
    let bytes = body_bytes(body).await;
    if bytes.trim_ascii().is_empty() {
        return Ok(None);
    }
    check_media_type(&head.headers)?;
    let bytes = if bytes.starts_with(b"\xef\xbb\xbf") { bytes.slice(3..) } else { bytes };
    check_encoding(&bytes)?;
    Ok(Some(bytes))
}

fn check_media_type(headers: &HeaderMap) -> ApiResult<()> {
    if headers.get(CONTENT_TYPE).is_some_and(|it| it == "application/json")
        && !headers.contains_key(CONTENT_ENCODING)
    {
        return Ok(());
    }
    let unsupported = |name: &str, value: &str| {
        let detail = format!("{name} '{value}' is not supported.");
        Err(Problem::new(415, "Unsupported Media Type", detail))
    };
    let text = |value: &axum::http::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let media_type = headers.get(CONTENT_TYPE).map_or_else(|| "null".to_owned(), text);
    let essence = media_type.split(';').next().unwrap_or_default().trim();
    if !essence.eq_ignore_ascii_case("application/json") {
        return unsupported("Content-Type", &media_type);
    }
    match headers.get(CONTENT_ENCODING).map(text) {
        Some(coding) if !coding.eq_ignore_ascii_case("identity") => unsupported("Content-Encoding", &coding),
        _ => Ok(()),
    }
}

fn check_encoding(bytes: &[u8]) -> ApiResult<()> {
    let cause = if let [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [0, _, ..] | [_, 0, ..] = bytes {
        "the body is encoded as UTF-16, but JSON must be UTF-8".to_owned()
    } else if let Err(error) = std::str::from_utf8(bytes) {
        format!("the body is not valid UTF-8 at byte {}", error.valid_up_to())
    } else {
        return Ok(());
    };
    Err(Problem::bad_request(format!("Failed to read request: {cause}")))
}

/// Parses a JSON object.
pub(crate) fn parse<T: DeserializeOwned>(bytes: &[u8]) -> ApiResult<T> {
    if let Some(b'[' | b'"' | b'-' | b'0'..=b'9' | b't' | b'f' | b'n') = bytes.trim_ascii_start().first() {
        return Err(Problem::bad_request("Failed to read request: expected a JSON object"));
    }
    // Tracking the path of each field costs allocations, and only an error needs it.
    if let Ok(value) = serde_json::from_slice(bytes) {
        return Ok(value);
    }
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let value = serde_path_to_error::deserialize(&mut reader)
        .map_err(|error| unreadable(&error.path().to_string(), error.inner()))?;
    reader.end().map_err(|error| unreadable(".", &error))?;
    Ok(value)
}

/// Converts a parse error to Camunda's message.
fn unreadable(path: &str, error: &serde_json::Error) -> Problem {
    let text = error.to_string();
    // The field name makes the position redundant.
    let reason = text.rsplit_once(" at line ").map_or(text.as_str(), |(reason, _)| reason);
    let missing = reason.strip_prefix("missing field `").and_then(|name| name.strip_suffix('`'));
    let mut problem = match missing {
        _ if !error.is_data() => Problem::bad_request(format!("Failed to read request: {text}")),
        Some(name) if path == "." => Problem::invalid(format!("No {name} provided.")),
        Some(name) => Problem::invalid(format!("No {path}.{name} provided.")),
        None if reason.contains(FIELD) => {
            let detail = reason.replacen(FIELD, path, 1);
            // A bad key is an invalid argument; an unknown enumeration value is a parse error.
            if detail.starts_with("The provided ") {
                Problem::invalid(detail)
            } else {
                Problem::bad_request(detail)
            }
        }
        None => {
            let reason = match reason.split_once("expected struct ") {
                Some((found, _)) => format!("{found}expected an object"),
                None => reason.to_owned(),
            };
            Problem::bad_request(format!("Request property [{path}] cannot be parsed: {reason}"))
        }
    };
    if let Some((end, _)) = problem.detail.char_indices().nth(DETAIL_CHARACTERS_MAX) {
        problem.detail.truncate(end);
    }
    problem
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fields::{Variables, words};
    use crate::key::Key;
    use serde::Deserialize;

    #[derive(Debug, Default, Deserialize)]
    #[serde(deny_unknown_fields, default)]
    #[allow(dead_code, reason = "only errors are looked at")]
    struct Outer {
        filter: Option<Inner>,
        variables: Variables,
        items: Vec<Item>,
    }

    #[derive(Debug, Deserialize)]
    #[serde(deny_unknown_fields)]
    #[allow(dead_code, reason = "only errors are looked at")]
    struct Inner {
        count: Option<i32>,
        key: Option<Key>,
        kind: Option<Kind>,
    }

    #[derive(Debug, Deserialize)]
    #[allow(dead_code, reason = "only errors are looked at")]
    struct Item {
        id: String,
    }

    words! {
        /// A test enumeration.
        Kind { Large = "LARGE", Small = "small" }
    }

    #[test]
    fn errors_name_the_field() {
        let check = |json: &[u8], status: u16, told: &str| {
            let problem = check_encoding(json).and_then(|()| parse::<Outer>(json)).unwrap_err();
            let json = String::from_utf8_lossy(json);
            assert!(problem.status == status && problem.detail.starts_with(told), "{json}: {problem:?}");
        };
        check(br#"{"filter": {"meow": 1}}"#, 400, "Request property [filter.meow] cannot be parsed");
        check(br#"{"filter": {"count": "1"}}"#, 400, "Request property [filter.count] cannot be parsed");
        check(
            br#"{"filter": 7}"#,
            400,
            "Request property [filter] cannot be parsed: invalid type: integer `7`",
        );
        check(br#"{"filter": {"key": "order"}}"#, 400, "The provided filter.key 'order' is not a valid key.");
        let words = "Unexpected value 'x' for enum field 'filter.kind'. Use any of the following values: [LARGE, small]";
        check(br#"{"filter": {"kind": "x"}}"#, 400, words);
        check(
            br#"{"variables": [1]}"#,
            400,
            "Request property [variables] cannot be parsed: expected an object",
        );
        check(br#"{"items": [{"id": "a"}, {}]}"#, 400, "No items[1].id provided.");
        for broken in [&b"{"[..], b"{} x", b"[]", b"7", b"{\"\xe4\": 1}", b"\xff\xfe{\0}\0", b"{\0}\0"] {
            check(broken, 400, "Failed to read request: ");
        }
    }

    #[test]
    fn equivalent_forms_are_accepted() {
        let check = |json: &str| parse::<Outer>(json.as_bytes()).map(drop).expect("it can be read");
        check("{}");
        check(r#" {"filter": {"kind": "SMALL"}, "variables": null}"#);
    }
}
