//! Stores the files of a multipart request as documents.

use http::Request;
use http::header::CONTENT_TYPE;
use serde_json::{Value, json};

use super::endpoint::Endpoint;
use super::request::File;
use super::response::Refusal;
use crate::broker::TOPIC_HEADER;
use crate::rest::Multipart;

/// Uploads a file and returns the reference to its document.
pub async fn store(endpoint: &Endpoint<'_>, topic: &str, file: &File) -> Result<Value, Refusal> {
    let metadata = json!({
        "fileName": Some(&file.name).filter(|name| !name.is_empty()),
        "contentType": file.content_type,
        "processDefinitionId": endpoint.element.process_definition_id,
    });
    let mut form = Multipart::new(None);
    form.add("metadata", None, Some("application/json"), metadata.to_string().as_bytes());
    form.add("file", Some("file"), None, &file.content);
    let request = Request::post("/v2/documents")
        .header(TOPIC_HEADER, topic)
        .header(CONTENT_TYPE, form.content_type())
        .body(form.finish());
    let response = endpoint.context.broker.send(request.map_err(Refusal::misconfigured)?).await?;
    serde_json::from_slice(response.body()).map_err(Refusal::unavailable)
}
