//! Stores the files of a multipart request as documents.

use serde_json::{Value, json};

use super::endpoint::Endpoint;
use super::request::File;
use super::response::Refusal;
use crate::rest::upload_request;

/// Uploads a file and returns the reference to its document.
pub async fn store(endpoint: &Endpoint<'_>, topic: &str, file: &File) -> Result<Value, Refusal> {
    let metadata = json!({
        "fileName": Some(&file.name).filter(|name| !name.is_empty()),
        "contentType": file.content_type,
        "processDefinitionId": endpoint.element.process_definition_id,
    });
    let request = upload_request(topic, &metadata, "file", &file.content);
    let response = endpoint.context.broker.send(request.map_err(Refusal::misconfigured)?).await?;
    serde_json::from_slice(response.body()).map_err(Refusal::unavailable)
}
