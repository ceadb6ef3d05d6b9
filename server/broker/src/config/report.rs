//! A broker's settings as text, for `tidemill config` and for the comparison with other brokers.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Config, Settings};

/// The settings from flags, the environment and the file. Tables contribute only their names, because a URL in them can
/// contain a token.
pub(crate) fn given(settings: &Settings) -> BTreeMap<String, String> {
    // Serialization fails only if a path is not UTF-8.
    let Ok(Value::Object(entries)) = serde_json::to_value(settings) else { return BTreeMap::new() };
    let entries = entries
        .into_iter()
        .filter(|(_, value)| !value.is_null() && value.as_object().is_none_or(|it| !it.is_empty()));
    entries.map(|(name, value)| (name, text_of(&value))).collect()
}

fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => without_credentials(text),
        Value::Array(items) => Vec::from_iter(items.iter().map(text_of)).join(","),
        Value::Object(tables) => Vec::from_iter(tables.keys().map(String::as_str)).join(","),
        other => other.to_string(),
    }
}

fn without_credentials(text: &str) -> String {
    match text.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?.1))) {
        Some((scheme, rest)) if scheme != "file" => format!("{scheme}://***@{rest}"),
        _ => text.to_owned(),
    }
}

impl Config {
    /// The settings that must be the same on all brokers. Only the presence of a store counts, because a shared directory
    /// may be mounted at different paths.
    pub(crate) fn shared(&self) -> BTreeMap<String, String> {
        let settings = &self.settings;
        let presence = |is_set: bool| if is_set { "set" } else { "not set" }.to_owned();
        let listeners = twox_hash::XxHash3_64::oneshot(&self.global_listeners);
        let values = [
            ("auth", self.security.method().name().to_owned()),
            ("backup-interval-seconds", settings.backup_interval_seconds.map_or(0, u32::from).to_string()),
            ("backup-retention-seconds", settings.backup_retention_seconds.map_or(0, u32::from).to_string()),
            ("backup-log", settings.backup_log().to_string()),
            ("backup-store", presence(self.backup.is_some())),
            ("document-store", presence(settings.document_store.is_some())),
            ("global-task-listeners", format!("checksum {listeners:016x}")),
            ("idempotency-seconds", settings.idempotency_seconds().to_string()),
            ("log-job-variables", settings.log_job_variables().to_string()),
            (
                "sinks",
                Vec::from_iter(settings.sinks.iter().flat_map(BTreeMap::keys).map(String::as_str)).join(","),
            ),
            ("time-zone", self.time_zone.zone.to_string()),
            ("unique-business-ids", self.placement.has_unique_business_ids.to_string()),
        ];
        values.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_override_the_file_and_credentials_are_hidden() {
        let file: Settings = toml::from_str(
            "partitions = 2\nshards = 3\noidc-issuer = 'https://ann:secret@host/a'\n[sinks.hook]\nurl = 'https://h/secret'",
        )
        .unwrap();
        let given = given(&Settings { partitions: Some(5), ..Settings::default() }.or(file));
        let expected =
            [("oidc-issuer", "https://***@host/a"), ("partitions", "5"), ("shards", "3"), ("sinks", "hook")];
        assert_eq!(given, expected.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    }
}
