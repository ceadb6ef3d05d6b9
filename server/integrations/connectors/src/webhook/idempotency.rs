//! Makes the broker ignore a repeated request, by its message ID or its header `Idempotency-Key`.

use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::Method;
use serde_json::{Map, Value};
use tidemill_record::RejectionCause;

use super::endpoint::Endpoint;
use super::request::Parsed;
use crate::BrokerError;
use crate::broker::TOPIC_HEADER;

const KEY_HEADER: &str = "idempotency-key";
const DIGEST_HEADER: &str = "tidemill-idempotency-digest";

/// The idempotency key of the command for a request.
pub struct Idempotency {
    key: String,
    /// It covers the body and the query. The variables differ between repetitions if they contain headers or documents.
    digest: String,
    /// A repeated message ID is a success even if the content has changed.
    is_message_id: bool,
}

fn hash<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> String {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&(part.len() as u64).to_be_bytes());
        context.update(part);
    }
    URL_SAFE_NO_PAD.encode(context.finish())
}

impl Idempotency {
    /// `message_id` is the ID of a request whose command cannot have one. `request` is its masked value.
    pub fn of(
        endpoint: &Endpoint<'_>,
        parsed: &Parsed,
        request: &Value,
        message_id: Option<&str>,
    ) -> Option<Self> {
        let header =
            || parsed.value["headers"][KEY_HEADER].as_str().map(|text| text.trim().trim_matches('"'));
        let (kind, id) = message_id.map(|id| ("message", id)).or_else(|| Some(("header", header()?)))?;
        if id.is_empty() {
            return None;
        }
        let data = ["body", "params"].map(|part| request[part].to_string());
        let files = parsed.files.iter().flat_map(|file| [file.name.as_bytes(), &file.content[..]]);
        Some(Self {
            key: hash([endpoint.element.context.as_str(), kind, id].map(str::as_bytes)),
            digest: hash(data.iter().map(String::as_bytes).chain(files)),
            is_message_id: message_id.is_some(),
        })
    }
}

/// Sends a command to the broker. The response is empty for a repeated message ID whose first request was different.
pub async fn post(
    endpoint: &Endpoint<'_>,
    (topic, path): (&str, &str),
    command: &Value,
    idempotency: Option<&Idempotency>,
) -> Result<Map<String, Value>, BrokerError> {
    let mut headers = vec![(TOPIC_HEADER, topic)];
    if let Some(Idempotency { key, digest, .. }) = idempotency {
        headers.extend([(KEY_HEADER, key.as_str()), (DIGEST_HEADER, digest.as_str())]);
    }
    match endpoint.context.broker.json_with_headers(Method::POST, path, &headers, Some(command)).await {
        Err(error)
            if error.reason == RejectionCause::IdempotencyKeyReused.name()
                && idempotency.is_some_and(|it| it.is_message_id) =>
        {
            Ok(Map::new())
        }
        result => result,
    }
}
