//! A received request, and the form in which expressions see it.

use std::convert::Infallible;

use bytes::Bytes;
use http::StatusCode;
use http::request::Parts;
use percent_encoding::percent_decode;
use serde_json::{Map, Value, json};
use tidemill_outbound::content::{self, Charset, header_text};
use tokio::sync::OnceCell;

use super::response::Refusal;
use crate::json;
use crate::limits::{WEBHOOK_FIELD_COUNT_MAX, WEBHOOK_FILE_COUNT_MAX};

/// A request whose body has been read.
pub struct Received {
    pub parts: Parts,
    /// The body as it was received.
    pub body: Bytes,
    /// The body is parsed only when an expression needs it, which is normally after the signature was verified.
    parsed: OnceCell<Parsed>,
}

/// The content of a request.
pub struct Parsed {
    /// The `request` variable: `body`, `headers` and `params`.
    pub value: Value,
    /// The files of a multipart body.
    pub files: Vec<File>,
}

/// A file in a multipart body.
pub struct File {
    pub name: String,
    pub content_type: Option<String>,
    pub content: Bytes,
}

impl Received {
    pub fn new(parts: Parts, body: Bytes) -> Self {
        Self { parts, body, parsed: OnceCell::new() }
    }

    /// The first value of a header, if it is ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.parts.headers.get(name)?.to_str().ok()
    }

    fn content_type(&self) -> &str {
        self.header("content-type").unwrap_or_default()
    }

    pub fn is_form(&self) -> bool {
        content::media_type(self.content_type()) == "application/x-www-form-urlencoded"
    }

    pub async fn parsed(&self) -> Result<&Parsed, Refusal> {
        self.parsed.get_or_try_init(|| self.parse()).await
    }

    async fn parse(&self) -> Result<Parsed, Refusal> {
        let mut headers = Map::new();
        for name in self.parts.headers.keys() {
            let values = self.parts.headers.get_all(name).iter().map(header_text);
            headers.insert(name.as_str().to_owned(), values.collect::<Vec<_>>().join(", ").into());
        }
        let query = self.parts.uri.query().unwrap_or_default().as_bytes();
        let params =
            parse_form(query, Charset::UTF_8, || Refusal::bad_request("The query is not text in UTF-8"))?;
        let mut files = Vec::new();
        let body = self.parse_body(&mut files).await?;
        let mut value = json!({"headers": headers, "params": params});
        value["body"] = body;
        Ok(Parsed { value, files })
    }

    async fn parse_body(&self, files: &mut Vec<File>) -> Result<Value, Refusal> {
        let media_type = content::media_type(self.content_type());
        if self.body.is_empty() {
            return Ok(json!({}));
        }
        if self.header("content-encoding").is_some_and(|encoding| !encoding.eq_ignore_ascii_case("identity"))
        {
            return Err(Refusal::new(
                StatusCode::UNSUPPORTED_MEDIA_TYPE,
                "Compressed bodies are not supported",
            ));
        }
        if self.is_form() {
            return parse_form(&self.body, Charset::of(self.content_type()).ok_or_else(not_text)?, not_text);
        }
        if media_type == "multipart/form-data" {
            return self.parse_multipart(files).await;
        }
        let charset = Charset::of_body(self.content_type(), &self.body);
        let text = charset.and_then(|charset| charset.decode(&self.body)).ok_or_else(not_text)?;
        if content::is_json(self.content_type()) {
            return json::parse(&text)
                .map_err(|error| Refusal::bad_request(format!("Invalid JSON: {error}")));
        }
        // Some services send JSON as plain text.
        let json = text.trim_start().starts_with(['{', '[']).then(|| json::parse(&text).ok());
        Ok(json.flatten().unwrap_or_else(|| text.into()))
    }

    async fn parse_multipart(&self, files: &mut Vec<File>) -> Result<Value, Refusal> {
        let invalid = |error: multer::Error| Refusal::bad_request(format!("Invalid multipart body: {error}"));
        let boundary = multer::parse_boundary(self.content_type()).map_err(invalid)?;
        let chunks = futures_util::stream::iter([Ok::<_, Infallible>(self.body.clone())]);
        let mut form = multer::Multipart::new(chunks, boundary);
        let mut fields = Fields::default();
        while let Some(part) = form.next_field().await.map_err(invalid)? {
            let Some(name) = part.file_name().map(str::to_owned) else {
                let name = part.name().unwrap_or_default().to_owned();
                let content_type =
                    part.content_type().map(ToString::to_string).filter(|it| it.contains("charset"));
                let charset = Charset::of(content_type.as_deref().unwrap_or(self.content_type()));
                let bytes = part.bytes().await.map_err(invalid)?;
                fields
                    .add(name, charset.and_then(|it| it.decode(&bytes)).ok_or_else(not_text)?.into_owned())?;
                continue;
            };
            if files.len() == WEBHOOK_FILE_COUNT_MAX {
                return Err(Refusal::bad_request(format!(
                    "A request can have at most {WEBHOOK_FILE_COUNT_MAX} files"
                )));
            }
            let content_type = part.content_type().map(ToString::to_string);
            let content = part.bytes().await.map_err(invalid)?;
            // A browser sends a file input without a file in this way.
            if !(name.is_empty() && content.is_empty()) {
                files.push(File { name, content_type, content });
            }
        }
        Ok(Value::Object(fields.values))
    }
}

/// The fields of a form or a query. A field that occurs once is a string, and a repeated one is a list.
#[derive(Default)]
struct Fields {
    values: Map<String, Value>,
    count: usize,
}

impl Fields {
    fn add(&mut self, name: String, value: String) -> Result<(), Refusal> {
        self.count += 1;
        if self.count > WEBHOOK_FIELD_COUNT_MAX {
            return Err(Refusal::bad_request(format!(
                "A form can have at most {WEBHOOK_FIELD_COUNT_MAX} fields"
            )));
        }
        match self.values.entry(name).or_insert(Value::Null) {
            empty @ Value::Null => *empty = value.into(),
            Value::Array(all) => all.push(value.into()),
            first => *first = Value::Array(vec![first.take(), value.into()]),
        }
        Ok(())
    }
}

fn not_text() -> Refusal {
    let message = "The body is not text in the declared character set; send files as multipart/form-data";
    Refusal::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, message)
}

fn parse_form(bytes: &[u8], charset: Charset, invalid: fn() -> Refusal) -> Result<Value, Refusal> {
    let decode = |part: Option<&[u8]>| {
        let spaced: Vec<u8> =
            part.unwrap_or_default().iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }).collect();
        let bytes: Vec<u8> = percent_decode(&spaced).collect();
        charset.decode_part(&bytes).map(String::from).ok_or_else(invalid)
    };
    let mut fields = Fields::default();
    for pair in bytes.split(|byte| *byte == b'&').filter(|pair| !pair.is_empty()) {
        let mut parts = pair.splitn(2, |byte| *byte == b'=');
        fields.add(decode(parts.next())?, decode(parts.next())?)?;
    }
    Ok(Value::Object(fields.values))
}
