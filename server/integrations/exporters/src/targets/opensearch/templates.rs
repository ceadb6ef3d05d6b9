//! Names the indices, and keeps their templates installed.

use std::collections::BTreeSet;
use std::num::NonZeroU16;
use std::sync::Mutex;

use serde_json::{Value, json};
use tidemill_core::background::locked;
use tidemill_core::time::Clock;
use tidemill_record::{RECORD_FORMAT_VERSION, ValueType};
use tidemill_sinks::Failure;

use super::api::Api;
use super::mappings;
use super::retention::Retention;
use crate::documents::Header;

/// A write checks that the templates still exist if the last check is older than this, in nanoseconds.
const CHECK_INTERVAL_NS: u64 = 1_000_000_000;

/// The settings of the indices.
#[derive(Clone)]
pub struct Indices {
    pub prefix: String,
    /// `None` for Zeebe's defaults, which depend on the value type.
    pub shards: Option<NonZeroU16>,
    /// `None` for one replica if the search cluster has several nodes.
    pub replicas: Option<u16>,
}

fn type_name(value_type: ValueType) -> String {
    value_type.name().to_ascii_lowercase().replace('_', "-")
}

impl Indices {
    /// The name of the index for a record, such as `zeebe-record_process-instance_8.6.0_2024-07-02`.
    pub fn index(&self, header: Header) -> String {
        let time = jiff::Timestamp::from_millisecond(header.timestamp).unwrap_or(jiff::Timestamp::MAX);
        format!("{}_{}", self.template_name(header.value_type), time.strftime("%Y-%m-%d"))
    }

    /// Matches the indices of this format, and not those of other versions of Zeebe.
    pub fn pattern(&self) -> String {
        format!("{}_*_{RECORD_FORMAT_VERSION}_*", self.prefix)
    }

    /// Other exporters have a component template with the name of the prefix, whose fields differ.
    fn component_name(&self) -> String {
        format!("{}_tidemill_{RECORD_FORMAT_VERSION}", self.prefix)
    }

    fn template_name(&self, value_type: ValueType) -> String {
        format!("{}_{}_{RECORD_FORMAT_VERSION}", self.prefix, type_name(value_type))
    }
}

/// The templates of a sink. All partitions share them.
pub struct Templates {
    indices: Indices,
    retention: Option<Retention>,
    clock: Clock,
    /// The monotonic time of the last successful check, in nanoseconds.
    checked_ns: Mutex<Option<u64>>,
}

impl Templates {
    pub fn new(indices: Indices, retention: Option<Retention>, clock: Clock) -> Self {
        Self { indices, retention, clock, checked_ns: Mutex::default() }
    }

    /// Checks that the cluster supports the retention policy, and lets the sink read templates. It changes nothing.
    pub fn test(&self, api: &Api) -> Result<(), Failure> {
        self.retention.iter().try_for_each(|retention| retention.test(api))?;
        self.installed(api).map(drop)
    }

    /// The names of the cluster's index templates that have the sink's prefix.
    fn installed(&self, api: &Api) -> Result<BTreeSet<String>, Failure> {
        let path = format!("/_index_template/{}_*?filter_path=index_templates.name", self.indices.prefix);
        let response = api.call_unless(&[404], "GET", &path, None)?.unwrap_or_default();
        let templates = response["index_templates"].as_array().into_iter().flatten();
        Ok(templates.filter_map(|template| Some(template["name"].as_str()?.to_owned())).collect())
    }

    /// Installs the templates for the given types. Without one, the cluster would create an index with a dynamic mapping
    /// and no alias.
    ///
    /// The first call replaces all templates, because the settings or the release may have changed. Later calls only restore
    /// missing ones, so that brokers of different releases do not keep overwriting each other's templates.
    pub fn ensure(&self, api: &Api, value_types: &[ValueType]) -> Result<(), Failure> {
        let checked_ns = *locked(&self.checked_ns);
        let installed = match checked_ns {
            Some(checked_ns) if self.clock.monotonic_ns().saturating_sub(checked_ns) < CHECK_INTERVAL_NS => {
                return Ok(());
            }
            Some(_) => self.installed(api)?,
            None => BTreeSet::new(),
        };
        let templates =
            value_types.iter().map(|value_type| (self.indices.template_name(*value_type), *value_type));
        let missing: Vec<_> = templates.filter(|(name, _)| !installed.contains(name)).collect();
        if !missing.is_empty() {
            let prefix = &self.indices.prefix;
            if checked_ns.is_some() {
                tracing::warn!(
                    prefix,
                    count = missing.len(),
                    "index templates were deleted; creating them again"
                );
            }
            if let Some(retention) = &self.retention {
                retention.install(api, &self.indices.pattern())?;
            }
            put(
                api,
                &format!("/_component_template/{}", self.indices.component_name()),
                &self.component_template(),
            )?;
            for (name, value_type) in missing {
                put(api, &format!("/_index_template/{name}"), &self.index_template(value_type))?;
            }
        }
        *locked(&self.checked_ns) = Some(self.clock.monotonic_ns());
        Ok(())
    }

    fn settings(&self, default_shards: u16) -> Value {
        let mut settings = json!({
            "index.number_of_shards": self.indices.shards.map_or(default_shards, NonZeroU16::get),
            "index.queries.cache.enabled": false,
        });
        match self.indices.replicas {
            Some(count) => settings["index.number_of_replicas"] = count.into(),
            None => settings["index.auto_expand_replicas"] = "0-1".into(),
        }
        settings
    }

    fn component_template(&self) -> Value {
        json!({ "template": { "settings": self.settings(1), "mappings": mappings::of_header() } })
    }

    fn index_template(&self, value_type: ValueType) -> Value {
        let is_large =
            matches!(value_type, ValueType::ProcessInstance | ValueType::Job | ValueType::UserTask);
        let (prefix, mut settings) = (&self.indices.prefix, self.settings(if is_large { 3 } else { 1 }));
        if let Some(policy) = self.retention.as_ref().and_then(Retention::lifecycle_name) {
            settings["index.lifecycle.name"] = policy.into();
        }
        let alias = format!("{prefix}-{}", type_name(value_type));
        json!({
            "index_patterns": [format!("{}_*", self.indices.template_name(value_type))],
            "composed_of": [self.indices.component_name()],
            "priority": 20,
            "version": 1,
            "template": { "settings": settings, "aliases": { alias: {} }, "mappings": mappings::of_value(value_type) },
        })
    }
}

fn put(api: &Api, path: &str, template: &Value) -> Result<(), Failure> {
    if api.call("PUT", path, Some(template))?["acknowledged"] == true {
        return Ok(());
    }
    Err(Failure::from(format!("{} did not acknowledge the template {path}", api.origin())))
}
