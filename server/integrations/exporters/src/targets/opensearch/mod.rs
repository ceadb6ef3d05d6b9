//! Indexes records in OpenSearch or Elasticsearch, in the format of Zeebe 8.6's exporter.
//!
//! The two products differ only in their retention policies. The id of a document consists of the record's partition and
//! position, so a record that is exported again overwrites itself.

mod api;
mod bulk;
mod mappings;
mod owner;
mod retention;
mod templates;

use std::num::NonZeroU16;
use std::path::PathBuf;
use std::sync::Arc;

use serde::Deserialize;
use serde_json::Value;
use tidemill_core::ids::PartitionId;
use tidemill_core::size::{ByteCount, Size};
use tidemill_record::ValueType;
use tidemill_sinks::Failure;

use self::api::{Api, Aws, Credentials};
use self::bulk::BulkWriter;
use self::retention::Retention;
use self::templates::{Indices, Templates};
use super::Environment;
use crate::access::{Access, SecretSource};
use crate::definition::options;
use crate::documents::{self, BatchSize, DocumentExporter};
use crate::exporter::{Context, Exporter, Replay, Target};
use crate::filter::Filter;
use crate::http::Endpoint;

/// The largest value of `batch-records`. It keeps the response small enough to read, even if every item fails.
const BULK_ITEM_COUNT_MAX: usize = 10_000;
/// The maximum length of `prefix` and `retention-policy`. The name of an index may have 255 bytes.
const INDEX_PREFIX_LENGTH_MAX: usize = 128;

/// Zeebe does not export these types by default. Here, they are exported only if `value-types` names them.
const EXCLUDED_BY_DEFAULT: [ValueType; 5] = [
    ValueType::JobBatch,
    ValueType::MessageBatch,
    ValueType::ProcessEvent,
    ValueType::ProcessInstanceBatch,
    ValueType::ProcessInstanceResult,
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Product {
    OpenSearch,
    Elasticsearch,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Options {
    url: Value,
    ca_file: Option<PathBuf>,
    username: Option<String>,
    password: Option<SecretSource>,
    api_key: Option<SecretSource>,
    aws_region: Option<String>,
    aws_access_key_id: Option<SecretSource>,
    aws_secret_access_key: Option<SecretSource>,
    aws_session_token: Option<SecretSource>,
    prefix: Option<String>,
    shards: Option<NonZeroU16>,
    replicas: Option<u16>,
    create_templates: Option<bool>,
    retention: Option<String>,
    retention_policy: Option<String>,
    batch_records: Option<usize>,
    batch_bytes: Option<ByteCount>,
}

impl Options {
    fn credentials(&self, access: &Access) -> Result<Credentials, String> {
        let secret = |source: &Option<SecretSource>| access.optional_secret(source.as_ref());
        let others =
            Credentials::new(self.username.clone(), secret(&self.password)?, secret(&self.api_key)?)?;
        let keys = match (
            secret(&self.aws_access_key_id)?,
            secret(&self.aws_secret_access_key)?,
            secret(&self.aws_session_token)?,
        ) {
            (Some(id), Some(key), token) => Some((id, key, token)),
            (None, None, None) => None,
            _ => return Err("aws-access-key-id and aws-secret-access-key must be set together".to_owned()),
        };
        let Some(region) = self.aws_region.clone() else {
            return keys.map_or(Ok(others), |_| Err("aws-access-key-id requires aws-region".to_owned()));
        };
        check_name("aws-region", &region, "-")?;
        if !matches!(others, Credentials::None) {
            return Err("aws-region cannot be combined with username, password or api-key".to_owned());
        }
        if keys.is_none() && access.allowed.is_some() {
            return Err("a sink that is added through the API cannot use the broker's AWS credentials; set aws-access-key-id \
                        and aws-secret-access-key, or define the sink in the configuration file"
                .to_owned());
        }
        Ok(Credentials::Aws(Aws { region, keys }))
    }
}

struct SearchCluster {
    product: Product,
    endpoint: Endpoint,
    credentials: Credentials,
    indices: Indices,
    /// `None` if the operator manages the templates.
    templates: Option<Arc<Templates>>,
    size: BatchSize,
}

pub(crate) fn build(
    product: Product,
    settings: Value,
    environment: &Environment,
) -> Result<Arc<dyn Target>, String> {
    let options: Options = options(settings)?;
    let access = &environment.access;
    let credentials = options.credentials(access)?;
    let prefix = options.prefix.unwrap_or_else(|| "zeebe-record".to_owned());
    // With an underscore, the pattern `PREFIX_*` could match the indices of another prefix.
    check_name("prefix", &prefix, "-.")?;
    if let Some(policy) = &options.retention_policy {
        check_name("retention-policy", policy, "-._")?;
    }
    let retention = match (options.retention, options.retention_policy) {
        (None, None) => None,
        (None, Some(_)) => return Err("retention-policy requires retention".to_owned()),
        (Some(age), policy) => Some(Retention::new(
            product,
            age,
            policy.unwrap_or_else(|| format!("{prefix}-retention-policy")),
        )?),
    };
    let creates_templates = options.create_templates.unwrap_or(true);
    if !creates_templates
        && (retention.is_some()
            || options.shards.is_some()
            || options.replicas.is_some_and(|count| count > 0))
    {
        return Err(
            "shards, replicas and retention cannot be combined with create-templates = false".to_owned()
        );
    }
    let batch_records = options.batch_records.unwrap_or(1000);
    if batch_records > BULK_ITEM_COUNT_MAX {
        return Err(format!("batch-records must be at most {BULK_ITEM_COUNT_MAX}"));
    }
    let indices = Indices { prefix, shards: options.shards, replicas: options.replicas };
    Ok(Arc::new(SearchCluster {
        product,
        endpoint: Endpoint::new(&options.url, options.ca_file.as_deref(), access)?,
        credentials,
        templates: creates_templates
            .then(|| Arc::new(Templates::new(indices.clone(), retention, environment.clock.clone()))),
        indices,
        size: BatchSize::new(batch_records, options.batch_bytes.unwrap_or(Size(10 << 20)))?,
    }))
}

/// Accepts only names that need no escaping in URLs, JSON and index patterns.
fn check_name(setting: &str, name: &str, punctuation: &str) -> Result<(), String> {
    let is_plain = |character: char| character.is_ascii_lowercase() || character.is_ascii_digit();
    if name.len() <= INDEX_PREFIX_LENGTH_MAX
        && name.starts_with(is_plain)
        && name.chars().all(|character| is_plain(character) || punctuation.contains(character))
    {
        return Ok(());
    }
    Err(format!(
        "{setting} must start with a lowercase letter or a digit, and consist of at most {INDEX_PREFIX_LENGTH_MAX} lowercase \
         letters, digits and the characters '{punctuation}'"
    ))
}

impl Target for SearchCluster {
    fn exports_activations(&self, filter: &Filter) -> bool {
        filter.matches_activations() && !filter.clone().value_types_or(std::iter::empty()).is_empty()
    }

    fn test(&self, _filter: &Filter) -> Result<String, Failure> {
        let api = Api::connect(&self.endpoint, &self.credentials)?;
        let (version, origin) = (&api.call("GET", "/", None)?["version"], api.origin());
        let Some(number) = version["number"].as_str() else {
            return Err(Failure::from(format!("{origin} is neither OpenSearch nor Elasticsearch")));
        };
        let is_opensearch = version["distribution"] == "opensearch";
        if is_opensearch && self.product == Product::Elasticsearch {
            return Err(Failure::from(format!("{origin} is OpenSearch; use the type opensearch")));
        }
        // In its compatibility mode, OpenSearch reports no distribution. Only Elasticsearch reports a build flavor.
        if !is_opensearch && version["build_flavor"].is_string() && self.product == Product::OpenSearch {
            return Err(Failure::from(format!("{origin} is Elasticsearch; use the type elasticsearch")));
        }
        if let Some(templates) = &self.templates {
            templates.test(&api)?;
        }
        let product = if self.product == Product::OpenSearch { "OpenSearch" } else { "Elasticsearch" };
        Ok(format!("connected to {product} {number} at {origin}"))
    }

    fn open(&self, mut context: Context) -> Result<Box<dyn Exporter>, Failure> {
        let writer = self.writer(context.partition, &mut context.filter)?;
        let has_exported = context.state.as_object().is_some_and(|counts| !counts.is_empty());
        owner::claim(&writer.api, &self.indices, &context.lineage, has_exported)?;
        DocumentExporter::open(context, writer, self.size)
    }

    fn replay(&self, mut replay: Replay<'_>) -> Result<(), Failure> {
        let writer = self.writer(replay.partition, &mut replay.filter)?;
        owner::claim(&writer.api, &self.indices, &replay.lineage, false)?;
        documents::replay(writer, replay)
    }
}

impl SearchCluster {
    /// Restricts the filter to the default types, unless it names some.
    fn writer(&self, partition: PartitionId, filter: &mut Filter) -> Result<BulkWriter, Failure> {
        let defaults = mappings::value_types().filter(|value_type| !EXCLUDED_BY_DEFAULT.contains(value_type));
        Ok(BulkWriter {
            api: Api::connect(&self.endpoint, &self.credentials)?,
            indices: self.indices.clone(),
            templates: self.templates.clone(),
            value_types: filter.value_types_or(defaults).to_vec(),
            partition,
        })
    }
}
