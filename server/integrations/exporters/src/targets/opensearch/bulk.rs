//! Writes documents with the bulk API, and decides for each failed item whether to retry or reject it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;
use tidemill_core::ids::PartitionId;
use tidemill_record::ValueType;
use tidemill_sinks::Failure;

use super::api::{Api, describe};
use super::mappings;
use super::templates::{Indices, Templates};
use crate::documents::{Document, Header, Writer};
use crate::http::excerpt;
use crate::rejections::{Rejection, WriteError};

/// The filter reduces the response to the status and the error of each item.
const PATH: &str = "/_bulk?filter_path=items.*.status,items.*.error";
/// The delays before the items of an overloaded shard are sent again. After the last one, the whole write fails.
const ITEM_RETRY_DELAYS: [Duration; 3] =
    [Duration::from_millis(50), Duration::from_millis(200), Duration::from_millis(800)];
/// The typical size of the line that precedes each document, in bytes.
const ACTION_BYTES: usize = 128;
const DAY_MS: i64 = 24 * 3600 * 1000;

/// The errors with status 400 that concern the index or the cluster. They would affect every document.
const INDEX_ERRORS: [&str; 7] = [
    "action_request_validation_exception",
    "index_closed_exception",
    "index_creation_exception",
    "invalid_alias_name_exception",
    "invalid_index_name_exception",
    "settings_exception",
    "validation_exception",
];

#[derive(Deserialize)]
struct BulkResponse {
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    index: ItemResult,
}

#[derive(Deserialize)]
struct ItemResult {
    status: u16,
    #[serde(default)]
    error: Value,
}

#[derive(Debug, PartialEq, Eq)]
enum Outcome {
    Stored,
    /// The cluster is overloaded, or a shard is unavailable.
    Transient,
    /// The mapping of the index does not have one of the document's fields.
    Unmapped,
    /// The document itself is the cause.
    Rejected,
    /// An operator must intervene, for example to grant a permission or to raise the shard limit.
    Blocked,
}

impl ItemResult {
    fn outcome(&self) -> Outcome {
        let text = |name: &str| self.error[name].as_str().unwrap_or_default();
        match (self.status, text("type")) {
            (200..300, _) => Outcome::Stored,
            (409 | 429 | 500.., _) => Outcome::Transient,
            (400, "strict_dynamic_mapping_exception") => Outcome::Unmapped,
            (400, kind) if INDEX_ERRORS.contains(&kind) => Outcome::Blocked,
            // This type also reports a missing ingest pipeline, an invalid template and, in some versions, the shard limit.
            (400, "illegal_argument_exception") if !text("reason").contains("immense term") => {
                Outcome::Blocked
            }
            (400 | 413, _) => Outcome::Rejected,
            _ => Outcome::Blocked,
        }
    }

    /// The reasons of transient errors can quote the documents, which must not reach the log.
    fn describe(&self) -> String {
        let explains =
            self.outcome() != Outcome::Transient || self.error["type"] == "cluster_block_exception";
        format!("status {}: {}", self.status, describe(&self.error, explains))
    }
}

/// Writes the documents of one partition.
pub struct BulkWriter {
    pub api: Api,
    pub indices: Indices,
    /// `None` if the operator manages the templates.
    pub templates: Option<Arc<Templates>>,
    /// The types that the sink exports.
    pub value_types: Vec<ValueType>,
    pub partition: PartitionId,
}

impl BulkWriter {
    /// Sends the documents at the `pending` offsets in one request, and returns a result for each of them.
    fn send(&self, documents: &[Document<'_>], pending: &[usize]) -> Result<Vec<ItemResult>, WriteError> {
        let documents = pending.iter().map(|offset| &documents[*offset]);
        let mut body = String::with_capacity(documents.clone().map(|it| it.json.len() + ACTION_BYTES).sum());
        let (mut names, partition) = (BTreeMap::new(), self.partition);
        for Document { header, json } in documents {
            let (key, position) = ((header.value_type, header.timestamp.div_euclid(DAY_MS)), header.position);
            let index = names.entry(key).or_insert_with(|| self.indices.index(*header));
            writeln!(
                body,
                r#"{{"index":{{"_index":"{index}","_id":"{partition}-{position}","routing":"{partition}"}}}}"#
            )
            .and_then(|()| writeln!(body, "{json}"))
            .expect("a string has no limit");
        }
        let response = self.api.send("POST", PATH, Some(("application/x-ndjson", body)))?;
        match response.status.as_u16() {
            200 => {}
            413 => return Err(WriteError::Rejected(excerpt(&response))),
            // An invalid document fails only its own item, so even status 400 is not caused by a document here.
            status => return Err(self.api.failure(PATH, &response, status == 403).into()),
        }
        match serde_json::from_slice(&response.body) {
            Ok(BulkResponse { items }) if items.len() == pending.len() => {
                Ok(items.into_iter().map(|item| item.index).collect())
            }
            _ => Err(self.api.unexpected(PATH).into()),
        }
    }

    fn item_failure(&self, header: Header, result: &ItemResult) -> Failure {
        let (origin, index) = (self.api.origin(), self.indices.index(header));
        Failure::from(format!("{origin} cannot write to the index {index}: {}", result.describe()))
    }

    /// Adds the fields that an index lacks because it was created before an upgrade. If the mappings conflict, the index
    /// is left unchanged and rejects the document again.
    fn extend_mapping(&self, header: Header) -> Result<(), Failure> {
        let path = format!("/{}/_mapping", self.indices.index(header));
        self.api.call_unless(&[400], "PUT", &path, Some(&mappings::of_value(header.value_type))).map(drop)
    }
}

impl Writer for BulkWriter {
    fn write(&mut self, documents: &[Document<'_>]) -> Result<Vec<Rejection>, WriteError> {
        if let Some(templates) = &self.templates {
            templates.ensure(&self.api, &self.value_types)?;
        }
        let mut pending: Vec<usize> = (0..documents.len()).collect();
        let (mut rejections, mut delays) = (Vec::new(), ITEM_RETRY_DELAYS.iter());
        let mut may_extend = self.templates.is_some();
        while !pending.is_empty() {
            let results = self.send(documents, &pending)?;
            let (mut outdated, mut transient) = (BTreeMap::new(), None);
            for (offset, result) in std::mem::take(&mut pending).into_iter().zip(results) {
                let header = documents[offset].header;
                match result.outcome() {
                    Outcome::Stored => {}
                    Outcome::Transient => {
                        transient.get_or_insert_with(|| self.item_failure(header, &result));
                        pending.push(offset);
                    }
                    Outcome::Unmapped if may_extend => {
                        outdated.insert(self.indices.index(header), header);
                        pending.push(offset);
                    }
                    Outcome::Unmapped | Outcome::Rejected => rejections.push((offset, result.describe())),
                    Outcome::Blocked => return Err(self.item_failure(header, &result).into()),
                }
            }
            outdated.values().try_for_each(|header| self.extend_mapping(*header))?;
            match transient {
                Some(failure) => std::thread::sleep(*delays.next().ok_or(failure)?),
                // Every index has now responded, so all outdated mappings have been found.
                None => may_extend = false,
            }
        }
        rejections.sort_unstable();
        Ok(rejections)
    }
}
