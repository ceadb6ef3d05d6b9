//! Parses the definition of a sink: a `[sinks.NAME]` table, or the same as JSON.

use std::sync::Arc;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tidemill_core::size::ByteCount;
use tidemill_sinks::{Failure, OnLag};

use crate::access::SecretSource;
use crate::exporter::{Context, Exporter, HISTORY, Target};
use crate::filter::Filter;
use crate::limits::{DEFINITION_BYTES_MAX, LOG_BYTES_MIN, NAME_LENGTH_MAX};
use crate::targets;

/// The names of the broker's own sinks.
pub const BUILT_IN_NAMES: [&str; 2] = [HISTORY, "backup-log"];

/// The type of a sink whose section is no longer in the configuration file.
pub const MISSING: &str = "missing";

/// The settings that all types of sinks have.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Common {
    #[serde(rename = "type")]
    kind: String,
    #[serde(default)]
    from: Start,
    #[serde(default)]
    on_lag: LagPolicy,
    log_bytes: Option<ByteCount>,
    check_target: Option<bool>,
    #[serde(default = "events")]
    pub record_types: Vec<String>,
    #[serde(default)]
    pub value_types: Vec<String>,
    #[serde(default)]
    pub intents: Vec<String>,
    #[serde(default)]
    pub processes: Vec<String>,
    #[serde(default)]
    pub topics: Vec<String>,
    #[serde(default)]
    pub tenants: Vec<String>,
    /// The settings of the type.
    #[serde(flatten)]
    options: Map<String, Value>,
}

fn events() -> Vec<String> {
    vec!["event".to_owned()]
}

/// The first record that a new sink exports.
#[derive(Clone, Copy, Debug, Default, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Start {
    /// The oldest one that the log still has.
    #[default]
    Oldest,
    /// The first one after the sink was added.
    Now,
}

#[derive(Clone, Copy, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum LagPolicy {
    Skip,
    #[default]
    Backpressure,
}

/// A validated sink.
#[derive(Clone)]
pub struct Definition {
    /// The name of its type.
    pub kind: String,
    pub from: Start,
    pub on_lag: OnLag,
    /// The log that may be retained for it on each partition; `None` for the broker's default.
    pub log_bytes: Option<u64>,
    /// Whether a record becomes a dead letter only if the target accepts others.
    pub checks_target: bool,
    pub filter: Filter,
    pub target: Arc<dyn Target>,
}

impl Definition {
    /// The settings of the sink that stands in for one with these settings; `None` if it may skip records.
    pub(crate) fn stand_in(settings: &Value) -> Option<Value> {
        let kept = ["from", "log-bytes", "topics", "tenants"]
            .into_iter()
            .filter_map(|key| Some((key, settings.get(key)?.clone())));
        (settings["on-lag"] != "skip").then(|| Value::from_iter(kept.chain([("type", MISSING.into())])))
    }

    /// A sink whose section is missing. It fails, so that its records are retained.
    pub(crate) fn missing(name: &str, settings: &Value) -> Result<Self, String> {
        let common: Common = options(settings.clone())?;
        let reason = format!(
            "the configuration file no longer has [sinks.{name}]; put it back, or run `tidemill sinks remove {name}`"
        );
        Ok(Self {
            filter: Filter::new(&common)?,
            target: Arc::new(Unusable { reason, reads_history: false }),
            kind: common.kind,
            from: common.from,
            on_lag: OnLag::Refuse,
            log_bytes: common.log_bytes.map(|size| size.0),
            checks_target: true,
        })
    }

    /// Validates a definition. It neither connects to the target nor reads secrets.
    pub(crate) fn parse(
        name: &str,
        settings: &Value,
        environment: &targets::Environment,
    ) -> Result<Self, String> {
        check_name(name)?;
        let parse = || {
            if !settings.is_object() || settings.to_string().len() > DEFINITION_BYTES_MAX {
                return Err(format!("its settings must be a table of at most {DEFINITION_BYTES_MAX} bytes"));
            }
            let common: Common = options(settings.clone())?;
            let log_bytes = common.log_bytes.map(|size| size.0);
            if log_bytes.is_some_and(|bytes| bytes < LOG_BYTES_MIN) {
                return Err(format!("log-bytes must be at least {} MiB", LOG_BYTES_MIN >> 20));
            }
            let filter = Filter::new(&common)?;
            let target = targets::build(&common.kind, Value::Object(common.options), environment)?;
            if target.reads_history() && filter.selects_records() {
                return Err(
                    "record-types, value-types and intents do not apply, because it exports instances"
                        .to_owned(),
                );
            }
            Ok(Self {
                filter,
                target,
                kind: common.kind,
                from: common.from,
                on_lag: match common.on_lag {
                    LagPolicy::Skip => OnLag::Skip,
                    LagPolicy::Backpressure => OnLag::Refuse,
                },
                log_bytes,
                checks_target: common.check_target.unwrap_or(true),
            })
        };
        parse().map_err(|error| format!("sink '{name}': {error}"))
    }
}

/// The target of a sink whose new settings are invalid on this broker. It always fails, so the log is retained.
pub struct Unusable {
    pub reason: String,
    pub reads_history: bool,
}

impl Target for Unusable {
    fn test(&self, _filter: &Filter) -> Result<String, Failure> {
        Err(Failure::from(self.reason.clone()))
    }

    fn open(&self, _context: Context) -> Result<Box<dyn Exporter>, Failure> {
        Err(Failure::from(self.reason.clone()))
    }

    fn reads_history(&self) -> bool {
        self.reads_history
    }
}

/// Deserializes settings. The error names the setting.
pub(crate) fn options<T: DeserializeOwned>(settings: Value) -> Result<T, String> {
    serde_path_to_error::deserialize(settings).map_err(|error| error.to_string())
}

/// Names become parts of paths, thread names and metric labels.
pub(crate) fn check_name(name: &str) -> Result<(), String> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b"-_".contains(&byte);
    if !(1..=NAME_LENGTH_MAX).contains(&name.len()) || !name.bytes().all(is_allowed) {
        return Err(format!(
            "the name of a sink must have 1 to {NAME_LENGTH_MAX} lowercase letters, digits, '-' or '_'"
        ));
    }
    if BUILT_IN_NAMES.contains(&name) {
        Err(format!("the name '{name}' is reserved for a built-in sink"))
    } else {
        Ok(())
    }
}

/// Applies a JSON merge patch (RFC 7396) to the settings. A secret has only one source, so it is replaced as a whole.
pub fn merge(settings: &mut Value, patch: &Value) {
    let is_secret = |value: &Value| SecretSource::from_value(value).is_ok();
    let Some(changes) = patch.as_object().filter(|_| !is_secret(patch)) else {
        return *settings = patch.clone();
    };
    if !settings.is_object() {
        *settings = Map::new().into();
    }
    let entries = settings.as_object_mut().expect("it is an object");
    for (name, change) in changes {
        match change {
            Value::Null => drop(entries.remove(name)),
            change => merge(entries.entry(name).or_insert(Value::Null), change),
        }
    }
}
