//! Encodes the request body as JSON, text, a URL-encoded form or a multipart form.

use std::borrow::Cow;
use std::collections::HashMap;

use aws_lc_rs::digest::{SHA256, digest};
use aws_lc_rs::rand::{SystemRandom, generate};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue};
use serde_json::{Map, Value};
use tidemill_outbound::content::{self, Charset, header_text, parameter};

use super::documents::Contents;
use super::failure::Failure;
use super::input::{as_text, items};
use super::job::Job;

/// A `multipart/form-data` body.
pub(super) struct Multipart {
    boundary: String,
    bytes: Vec<u8>,
    /// Whether the content of a part contains the boundary, so that it could add a part.
    is_ambiguous: bool,
}

impl Multipart {
    /// Without a boundary, it uses a random one.
    pub(super) fn new(boundary: Option<&str>) -> Self {
        let random = || {
            let bytes: [u8; 24] =
                generate(&SystemRandom::new()).expect("the system has random numbers").expose();
            URL_SAFE_NO_PAD.encode(bytes)
        };
        Self { boundary: boundary.map_or_else(random, str::to_owned), bytes: Vec::new(), is_ambiguous: false }
    }

    pub(super) fn content_type(&self) -> String {
        format!("multipart/form-data; boundary={}", self.boundary)
    }

    pub(super) fn add(
        &mut self,
        name: &str,
        file_name: Option<&str>,
        content_type: Option<&str>,
        content: &[u8],
    ) {
        let quoted = |text: &str| {
            text.replace('"', "%22").replace('\\', "%5C").replace('\r', "%0D").replace('\n', "%0A")
        };
        let delimiter = format!("--{}", self.boundary);
        self.is_ambiguous |=
            content.split(|byte| *byte == b'\n').any(|line| line.starts_with(delimiter.as_bytes()));
        let mut headers = format!("{delimiter}\r\nContent-Disposition: form-data; name=\"{}\"", quoted(name));
        if let Some(file_name) = file_name {
            headers += &format!("; filename=\"{}\"", quoted(file_name));
        }
        if let Some(content_type) = content_type {
            headers += &format!("\r\nContent-Type: {content_type}");
        }
        for part in [headers.as_bytes(), b"\r\n\r\n", content, b"\r\n"] {
            self.bytes.extend_from_slice(part);
        }
    }

    pub(super) fn finish(mut self) -> Bytes {
        self.bytes.extend_from_slice(format!("--{}--\r\n", self.boundary).as_bytes());
        self.bytes.into()
    }
}

/// The media type of a document, if it is valid in a header.
fn media_type(reference: &Value) -> &str {
    let text = reference["metadata"]["contentType"].as_str();
    text.filter(|text| HeaderValue::from_str(text).is_ok()).unwrap_or("application/octet-stream")
}

/// Converts text to the character set that the `Content-Type` names.
fn encoded<'a>(text: &'a str, content_type: &str) -> Result<Cow<'a, [u8]>, Failure> {
    match Charset::of(content_type) {
        Some(charset) => charset.encode(text).ok_or_else(|| {
            Failure::input(
                "body",
                "has a character that the charset of the Content-Type header does not have",
            )
        }),
        None if text.is_ascii() && !content_type.contains("32") => Ok(text.as_bytes().into()),
        None => Err(Failure::input("headers.Content-Type", "has an unknown charset")),
    }
}

/// The entries of a form in the order of the model.
fn in_order<'a>(entries: &'a Map<String, Value>, job: &Job) -> Vec<(&'a String, &'a Value)> {
    let ranks: HashMap<String, usize> = job.body_order().into_iter().zip(0..).collect();
    let mut entries = Vec::from_iter(entries);
    entries.sort_by_key(|(name, _)| ranks.get(*name));
    entries
}

/// Encodes the body according to the `Content-Type` in `headers`, and completes that header. All attempts with the same
/// idempotency key give the same bytes.
pub(super) fn encode(
    job: &Job,
    mut body: Value,
    documents: &Contents,
    ignores_nulls: bool,
    headers: &mut HeaderMap,
    idempotency_key: &str,
) -> Result<Bytes, Failure> {
    let given = headers.get(CONTENT_TYPE).map(|value| header_text(value).into_owned());
    let mut set_type =
        |text: &str| headers.insert(CONTENT_TYPE, HeaderValue::from_str(text).expect("it was checked"));
    if body.is_null() {
        return Ok(Bytes::new());
    }
    if let Some(content) = documents.of(&body) {
        if given.is_none() {
            set_type(media_type(&body));
        }
        return Ok(content.clone());
    }
    if given.is_none() {
        set_type("application/json");
    }
    let given = given.unwrap_or_default();
    let essence = content::media_type(&given);
    if let Some(entries) = body.as_object().filter(|_| essence.starts_with("multipart/")) {
        let boundary = parameter(&given, "boundary").unwrap_or_else(|| {
            // The content is hashed too, so that it cannot contain the boundary.
            let hash = digest(&SHA256, format!("{idempotency_key}{body}").as_bytes());
            let boundary = URL_SAFE_NO_PAD.encode(&hash.as_ref()[..24]);
            set_type(&format!("{}; boundary={boundary}", given.trim_end_matches([';', ' '])));
            boundary
        });
        return Ok(multipart(in_order(entries, job), &boundary, &given, documents)?.finish());
    }
    inline_documents(&mut body, documents, ignores_nulls);
    let text = match (body, essence.as_str()) {
        (Value::String(text), _) => text,
        (Value::Object(entries), "application/x-www-form-urlencoded") => {
            let escaped = |text: &str| {
                Ok::<String, Failure>(form_urlencoded::byte_serialize(&encoded(text, &given)?).collect())
            };
            let mut pairs = Vec::new();
            for (name, item) in
                entries.iter().flat_map(|(name, value)| items(value).map(move |item| (name, item)))
            {
                pairs.push(format!("{}={}", escaped(name)?, escaped(&as_text(item))?));
            }
            return Ok(pairs.join("&").into());
        }
        (value, _) => value.to_string(),
    };
    Ok(encoded(&text, &given)?.into_owned().into())
}

fn multipart(
    entries: Vec<(&String, &Value)>,
    boundary: &str,
    content_type: &str,
    documents: &Contents,
) -> Result<Multipart, Failure> {
    let mut form = Multipart::new(Some(boundary));
    for (name, value) in entries {
        for item in items(value) {
            if let Some(content) = documents.of(item) {
                let file_name = item["metadata"]["fileName"].as_str().filter(|text| !text.is_empty());
                form.add(name, file_name.or(item["documentId"].as_str()), Some(media_type(item)), content);
            } else {
                let mut item = item.clone();
                inline_documents(&mut item, documents, false);
                match item.is_object() {
                    true => form.add(name, None, Some("application/json"), item.to_string().as_bytes()),
                    false => form.add(name, None, None, &encoded(&as_text(&item), content_type)?),
                }
            }
        }
    }
    match form.is_ambiguous {
        true => Err(Failure::input(
            "body",
            "contains the boundary of the Content-Type header; leave the boundary out",
        )),
        false => Ok(form),
    }
}

/// Replaces document references with their content in Base64, and removes null entries if requested.
fn inline_documents(value: &mut Value, documents: &Contents, ignores_nulls: bool) {
    if let Some(content) = documents.of(value) {
        *value = STANDARD.encode(content).into();
    }
    match value {
        Value::Object(entries) => entries.retain(|_, entry| {
            inline_documents(entry, documents, ignores_nulls);
            !(ignores_nulls && entry.is_null())
        }),
        Value::Array(items) => {
            items.iter_mut().for_each(|item| inline_documents(item, documents, ignores_nulls))
        }
        _ => {}
    }
}
