//! Responses to the sender of a webhook.

use bytes::Bytes;
use http::header::{CONTENT_TYPE, RETRY_AFTER, X_CONTENT_TYPE_OPTIONS};
use http::{HeaderName, HeaderValue, Response, StatusCode};
use serde_json::{Value, json};

use crate::BrokerError;
use crate::expression::type_name;

/// Headers that control the connection, which only the server may set.
const RESERVED_HEADERS: [&str; 5] =
    ["content-length", "transfer-encoding", "connection", "upgrade", "trailer"];
const MESSAGE_CHARS_MAX: usize = 2_000;

/// The reason why a request does not succeed.
#[derive(Clone, Debug)]
pub struct Refusal {
    pub status: StatusCode,
    /// The explanation for the sender.
    pub message: String,
    /// A problem that the operator has to fix. It is logged, and not sent.
    pub cause: Option<String>,
    header: Option<(HeaderName, String)>,
}

impl Refusal {
    pub fn new(status: StatusCode, message: impl Into<String>) -> Self {
        Self { status, message: message.into(), cause: None, header: None }
    }

    pub fn with_header(self, name: HeaderName, value: impl Into<String>) -> Self {
        Self { header: Some((name, value.into())), ..self }
    }

    pub fn not_found() -> Self {
        let message =
            "There is no webhook at this address; use /inbound/CONTEXT or /topics/TOPIC/inbound/CONTEXT";
        Self::new(StatusCode::NOT_FOUND, message)
    }

    pub fn bad_request(message: impl Into<String>) -> Self {
        Self::new(StatusCode::BAD_REQUEST, message)
    }

    pub fn unauthorized(message: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, message)
    }

    pub fn unprocessable(message: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, message)
    }

    pub fn overloaded(message: &str) -> Self {
        Self::new(StatusCode::TOO_MANY_REQUESTS, message).with_header(RETRY_AFTER, "1")
    }

    /// The model or the connector is not configured correctly.
    pub fn misconfigured(cause: impl ToString) -> Self {
        let message = "The webhook is not configured correctly; see the log of the connector";
        Self { cause: Some(cause.to_string()), ..Self::new(StatusCode::INTERNAL_SERVER_ERROR, message) }
    }

    /// A service that the connector needs has failed.
    pub fn unavailable(cause: impl ToString) -> Self {
        let refusal = Self::new(StatusCode::SERVICE_UNAVAILABLE, "The webhook is temporarily unavailable");
        Self { cause: Some(cause.to_string()), ..refusal.with_header(RETRY_AFTER, "1") }
    }

    pub fn into_response(self) -> Response<Bytes> {
        let detail: String = self.message.chars().take(MESSAGE_CHARS_MAX).collect();
        let title = self.status.canonical_reason().unwrap_or_default();
        let problem =
            json!({"type": "about:blank", "title": title, "status": self.status.as_u16(), "detail": detail});
        let mut response = with_body(problem.to_string(), "application/problem+json");
        *response.status_mut() = self.status;
        if let Some((name, Ok(value))) = self.header.map(|(name, value)| (name, HeaderValue::try_from(value)))
        {
            response.headers_mut().insert(name, value);
        }
        response
    }
}

impl From<BrokerError> for Refusal {
    fn from(error: BrokerError) -> Self {
        match error.status {
            _ if error.title == "RESOURCE_EXHAUSTED" => Self::overloaded("The broker is overloaded"),
            Some(400 | 409) => Self::unprocessable(error.detail),
            Some(413) => Self::new(StatusCode::PAYLOAD_TOO_LARGE, error.detail),
            _ if error.is_transient() => Self::unavailable(format_args!("the broker has failed: {error}")),
            _ => Self::misconfigured(format_args!("the broker has refused a request: {error}")),
        }
    }
}

fn with_body(body: String, content_type: &'static str) -> Response<Bytes> {
    let mut response = Response::new(Bytes::from(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response.headers_mut().insert(X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

/// Builds the response that an expression describes with `statusCode`, `headers` and `body`. Null is an empty 200.
pub(crate) fn from_value(value: &Value) -> Result<Response<Bytes>, String> {
    if !value.is_object() && !value.is_null() {
        return Err(format!("it must return a context, but returned {}", type_name(value)));
    }
    let mut response = match &value["body"] {
        Value::Null => Response::default(),
        Value::String(text) => with_body(text.clone(), "text/plain; charset=utf-8"),
        other => with_body(other.to_string(), "application/json"),
    };
    if !value["statusCode"].is_null() {
        let code = scalar_text(&value["statusCode"]).and_then(|text| text.parse::<u16>().ok());
        let status =
            code.filter(|code| (200..600).contains(code)).and_then(|code| StatusCode::from_u16(code).ok());
        *response.status_mut() = status.ok_or("'statusCode' must be a number from 200 to 599")?;
    }
    let headers = match &value["headers"] {
        Value::Null => return Ok(response),
        Value::Object(headers) => headers,
        other => return Err(format!("'headers' must be a context, but is {}", type_name(other))),
    };
    for (text, values) in headers.iter().filter(|(_, values)| !values.is_null()) {
        let name = HeaderName::try_from(text.as_str())
            .ok()
            .filter(|name| !RESERVED_HEADERS.contains(&name.as_str()));
        let name = name.ok_or_else(|| format!("a response cannot have the header '{text}'"))?;
        response.headers_mut().remove(&name);
        for value in values.as_array().map_or(std::slice::from_ref(values), Vec::as_slice) {
            let value = scalar_text(value).and_then(|text| HeaderValue::try_from(text).ok());
            let value =
                value.ok_or_else(|| format!("the header '{text}' must be a text without line breaks"))?;
            response.headers_mut().try_append(&name, value).map_err(|_| "there are too many headers")?;
        }
    }
    Ok(response)
}

/// The text of a string, number or boolean.
pub fn scalar_text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Number(_) | Value::Bool(_) => Some(value.to_string()),
        _ => None,
    }
}
