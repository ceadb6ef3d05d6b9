//! The description of a document. Its JSON is a stored format, in the store and in backups.

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::DocumentError;
use crate::limits::{ID_BYTES_MAX, METADATA_BYTES_MAX};

/// The properties that a client attaches to a document.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Metadata {
    /// The media type.
    pub content_type: String,
    /// The name of the file.
    pub file_name: String,
    /// When the document expires, in epoch milliseconds.
    pub expires_ms: Option<i64>,
    /// The expiry as the client wrote it; `None` if it is the default.
    pub expires_text: Option<String>,
    /// The process that created it.
    pub process_definition_id: Option<String>,
    /// The instance that created it.
    pub process_instance_key: Option<i64>,
    /// A JSON object; empty for none.
    pub custom_properties: String,
}

/// A document to store.
#[derive(Clone, Debug)]
pub struct NewDocument {
    /// Its owner; empty for the default tenant.
    pub tenant: String,
    /// `None` for a random id.
    pub id: Option<String>,
    /// Its metadata. An empty file name is replaced by the id.
    pub metadata: Metadata,
    /// Its content.
    pub content: Bytes,
}

/// A stored document.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Document {
    /// Its owner; empty for the default tenant.
    pub tenant: String,
    /// Its id, which is unique within the tenant.
    pub id: String,
    /// The SHA-256 hash of the content, in hexadecimal.
    pub content_hash: String,
    /// The size of the content.
    pub bytes: u64,
    /// Distinguishes uploads that have the same id.
    pub(crate) nonce: u64,
    /// Its metadata.
    pub metadata: Metadata,
}

impl Document {
    pub(crate) fn is_expired(&self, now_ms: i64) -> bool {
        self.metadata.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("it is plain data")
    }
}

impl NewDocument {
    pub(crate) fn validate(&self, now_ms: i64) -> Result<(), DocumentError> {
        let invalid = |text: String| Err(DocumentError::Invalid(text));
        if let Some(id) = &self.id {
            if id.trim().is_empty() || id.len() > ID_BYTES_MAX || id.contains(char::is_control) {
                return invalid(format!(
                    "The documentId must have 1 to {ID_BYTES_MAX} bytes and no control characters"
                ));
            }
            // The URL of such a document would mean something else.
            if [".", "..", "batch"].contains(&id.as_str()) {
                return invalid(format!("The documentId '{id}' is reserved"));
            }
        }
        let bytes = serde_json::to_vec(&self.metadata).expect("it is plain data").len();
        if bytes > METADATA_BYTES_MAX {
            return invalid(format!(
                "The metadata has {bytes} bytes, but at most {METADATA_BYTES_MAX} are allowed"
            ));
        }
        if self.metadata.expires_ms.is_some_and(|expires_ms| expires_ms <= now_ms) {
            return invalid("The expiresAt of the document is in the past".to_owned());
        }
        Ok(())
    }
}
