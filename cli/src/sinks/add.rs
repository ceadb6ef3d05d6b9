//! The options of `tidemill sinks add` and `change`, and their conversion to the settings of a sink. The broker validates these.

use clap::Args;
use serde_json::{Map, Value, json};

use crate::CliError;

const FILTERS: &str = "Filters";

/// Command-line options.
#[derive(Args, Debug)]
pub struct Arguments {
    /// Name of the sink
    pub name: String,
    /// Type of the sink: opensearch, elasticsearch, kafka, postgres, webhook, file or otlp
    #[arg(long = "type", value_name = "TYPE")]
    kind: String,
    #[command(flatten)]
    settings: Settings,
}

/// Command-line options.
#[derive(Args, Debug)]
pub struct ChangeArguments {
    /// Name of the sink
    pub name: String,
    /// Reset a setting to its default, such as `processes` or `headers.authorization`
    #[arg(long, value_name = "KEY")]
    unset: Vec<String>,
    #[command(flatten)]
    settings: Settings,
}

#[derive(Args, Debug)]
#[command(about = None, long_about = None)]
struct Settings {
    /// URL of the target
    #[arg(long)]
    url: Option<String>,
    /// Directory of a file sink on the broker, relative to `sinks/files` in its data directory or inside its --sink-dir
    #[arg(long, value_name = "DIR")]
    path: Option<String>,
    /// Another setting, such as `batch-records=100` or `password.env=SINK_PASSWORD`. VALUE is TOML or plain text
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Where to start [default: oldest]
    #[arg(long, value_parser = ["oldest", "now"])]
    from: Option<String>,
    /// What happens when the sink falls too far behind [default: backpressure]
    #[arg(long, value_name = "POLICY", value_parser = ["skip", "backpressure"])]
    on_lag: Option<String>,
    /// Maximum amount of log data that each partition retains for the sink
    #[arg(long, value_name = "BYTES")]
    log_bytes: Option<String>,
    /// Export only these record types: event, command or rejection [default: event]
    #[arg(long, value_name = "TYPES", value_delimiter = ',', help_heading = FILTERS)]
    record_types: Option<Vec<String>>,
    /// Export only these value types, such as process-instance or job
    #[arg(long, value_name = "TYPES", value_delimiter = ',', help_heading = FILTERS)]
    value_types: Option<Vec<String>>,
    /// Export only these intents, such as ELEMENT_COMPLETED or JOB.CREATED
    #[arg(long, value_name = "INTENTS", value_delimiter = ',', help_heading = FILTERS)]
    intents: Option<Vec<String>>,
    /// Export only the records of these processes
    #[arg(long, value_name = "IDS", value_delimiter = ',', help_heading = FILTERS)]
    processes: Option<Vec<String>>,
    /// Export only these topics
    #[arg(long, value_name = "NAMES", value_delimiter = ',', help_heading = FILTERS)]
    topics: Option<Vec<String>>,
    /// Export only the topics of these tenants
    #[arg(long, value_name = "IDS", value_delimiter = ',', help_heading = FILTERS)]
    tenants: Option<Vec<String>>,
}

impl Arguments {
    /// The same settings as in a `[sinks.NAME]` table.
    pub fn settings(&self) -> Result<Value, CliError> {
        self.settings.with([("type", json!(self.kind))])
    }
}

impl ChangeArguments {
    /// The settings to change, with null for those to remove.
    pub fn patch(&self) -> Result<Value, CliError> {
        let patch = self.settings.with(self.unset.iter().map(|key| (key.as_str(), Value::Null)))?;
        if patch == json!({}) {
            return Err(CliError::other("there is nothing to change; specify a setting or --unset"));
        }
        Ok(patch)
    }
}

impl Settings {
    fn with<'a>(&'a self, more: impl IntoIterator<Item = (&'a str, Value)>) -> Result<Value, CliError> {
        let flags = [
            ("url", json!(self.url)),
            ("path", json!(self.path)),
            ("from", json!(self.from)),
            ("on-lag", json!(self.on_lag)),
            ("log-bytes", json!(self.log_bytes)),
            ("record-types", json!(self.record_types)),
            ("value-types", json!(self.value_types)),
            ("intents", json!(self.intents)),
            ("processes", json!(self.processes)),
            ("topics", json!(self.topics)),
            ("tenants", json!(self.tenants)),
        ];
        let mut all: Vec<(&str, Value)> = flags.into_iter().filter(|(_, value)| !value.is_null()).collect();
        all.extend(more);
        for assignment in &self.set {
            let (key, text) = assignment.split_once('=').ok_or(CliError::other("--set expects KEY=VALUE"))?;
            all.push((key, parse_value(text)));
        }
        let mut settings = Map::new();
        for (key, value) in all {
            set(&mut settings, key, value).ok_or_else(|| CliError::Other(format!("{key} is set twice")))?;
        }
        Ok(Value::Object(settings))
    }
}

fn parse_value(text: &str) -> Value {
    let parsed = text.parse::<toml::Value>().ok().filter(|value| !value.is_datetime());
    parsed.and_then(|value| serde_json::to_value(value).ok()).unwrap_or_else(|| text.into())
}

/// Sets a dotted key. Returns `None` if it already has a value.
fn set(table: &mut Map<String, Value>, key: &str, value: Value) -> Option<()> {
    match key.split_once('.') {
        Some((first, rest)) => {
            set(table.entry(first).or_insert_with(|| json!({})).as_object_mut()?, rest, value)
        }
        None => table.insert(key.to_owned(), value).is_none().then_some(()),
    }
}
