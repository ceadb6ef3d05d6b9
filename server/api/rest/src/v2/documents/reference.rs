//! Document references and metadata, as clients see them.

use serde::Deserialize;
use serde_json::Value;
use tidemill_api::workflow::{DocumentMetadataResponse, DocumentReference};
use tidemill_documents::limits::METADATA_BYTES_MAX;
use tidemill_documents::{Document, Metadata};
use utoipa::ToSchema;

use crate::fields::{Variables, shown};
use crate::key::Key;
use crate::problem::{ApiResult, Problem};
use crate::v2::raw;

/// The media type of a document that specifies none.
pub(super) const BINARY: &str = "application/octet-stream";
/// The nesting depth of custom properties.
const PROPERTY_DEPTH_MAX: usize = 64;

/// The id of a tenant's store.
pub(super) fn store_id(tenant: &str) -> String {
    if tenant.is_empty() { "default".to_owned() } else { format!("tenant-{tenant}") }
}

/// Formats epoch milliseconds.
pub(super) fn date(ms: i64) -> String {
    format!("{:.3}", jiff::Timestamp::from_millisecond(ms).unwrap_or(jiff::Timestamp::MAX))
}

/// Refuses custom properties that common JSON parsers cannot read, because they would break every listing.
fn check_properties(json: &str) -> ApiResult<()> {
    // Larger metadata is refused later, and would take too much memory to parse.
    if json.is_empty() || json.len() > METADATA_BYTES_MAX {
        return Ok(());
    }
    let properties: Value = serde_json::from_str(json)
        .map_err(|error| Problem::invalid(format!("The customProperties cannot be parsed: {error}.")))?;
    if depth(&properties) > PROPERTY_DEPTH_MAX {
        let detail = format!("The customProperties are nested deeper than {PROPERTY_DEPTH_MAX} levels.");
        return Err(Problem::invalid(detail));
    }
    Ok(())
}

/// The number of nested arrays and objects. The parser limits it to 128.
fn depth(json: &Value) -> usize {
    match json {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(members) => 1 + members.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}

/// The metadata of a new document.
#[derive(Default, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct DocumentMetadata {
    /// The default is the media type of the file's part.
    content_type: Option<String>,
    /// The default is the file name of the file's part.
    file_name: Option<String>,
    #[schema(format = DateTime)]
    expires_at: Option<String>,
    /// The reference always has the actual size.
    #[serde(rename = "size")]
    _size: Option<i64>,
    process_definition_id: Option<String>,
    process_instance_key: Option<Key>,
    #[serde(default)]
    custom_properties: Variables,
}

impl DocumentMetadata {
    /// Completes the metadata with the headers of the file's part.
    pub(super) fn resolve(
        self,
        content_type: Option<String>,
        file_name: Option<String>,
    ) -> ApiResult<Metadata> {
        let first = |given: Option<String>, of_part: Option<String>| {
            given.into_iter().chain(of_part).find(|it| !it.is_empty())
        };
        let expires_text = first(self.expires_at, None);
        let expires = expires_text.as_deref().map(|text| {
            tidemill_search::parse_date(text).ok_or_else(|| {
                Problem::invalid(format!(
                    "The provided expiresAt '{}' cannot be parsed as a date according to RFC 3339, section 5.6.",
                    shown(text)
                ))
            })
        });
        check_properties(&self.custom_properties.0)?;
        Ok(Metadata {
            content_type: first(self.content_type, content_type).unwrap_or_else(|| BINARY.to_owned()),
            file_name: first(self.file_name, file_name).unwrap_or_default(),
            expires_ms: expires.transpose()?,
            expires_text,
            process_definition_id: self.process_definition_id,
            process_instance_key: self.process_instance_key.map(|key| key.0),
            custom_properties: self.custom_properties.0,
        })
    }
}

pub(super) fn reference_to(document: Document) -> ApiResult<DocumentReference> {
    let metadata = document.metadata;
    let properties =
        if metadata.custom_properties.is_empty() { "{}".to_owned() } else { metadata.custom_properties };
    Ok(DocumentReference {
        document_type: "camunda".to_owned(),
        store_id: store_id(&document.tenant),
        document_id: document.id,
        content_hash: document.content_hash,
        metadata: DocumentMetadataResponse {
            content_type: metadata.content_type,
            file_name: metadata.file_name,
            expires_at: metadata.expires_text.or(metadata.expires_ms.map(date)),
            size: document.bytes,
            process_definition_id: metadata.process_definition_id,
            process_instance_key: metadata.process_instance_key.map(Key),
            custom_properties: raw(properties)?,
        },
    })
}
