//! A broker's settings as text, for `tidemill config` and for the comparison with other brokers.

use std::collections::BTreeMap;

use serde_json::Value;
use tidemill_cluster::{DAYS_MAX, INHERITS_KEY, Setting};
use tidemill_core::settings::{Declaration, Scope};

use super::{Config, HistoryChoice, Settings};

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
    /// The values that this broker registers for its settings with the scope `cluster`. `mode` is that of the data directory.
    pub(crate) fn shared(&self, mode: HistoryChoice) -> BTreeMap<String, String> {
        let (given, has_store) = (given(&self.settings), self.backup.is_some());
        let value = |Declaration { name, default, .. }| {
            let text = given.get(&name).map(String::as_str);
            let value = match name.as_str() {
                // Brokers that differ in these do not connect to each other.
                "cluster-name" | "cluster-size" | "partitions" | "replication-factor" => return None,
                "default-tenant-fallback" => text?.to_owned(),
                // A shared directory may be mounted at different paths.
                "backup-store" | "document-store" => text.map_or("not set", |_| "set").to_owned(),
                "backup-log" => text.unwrap_or(if has_store { "true" } else { "false" }).to_owned(),
                "backup-interval-seconds" => text.unwrap_or(if has_store { "3600" } else { "0" }).to_owned(),
                "backup-retention-seconds" => text.unwrap_or("0").to_owned(),
                "history-days" => text.map_or_else(|| DAYS_MAX.to_string(), str::to_owned),
                "global-task-listeners" => {
                    format!("checksum {:016x}", twox_hash::XxHash3_64::oneshot(&self.global_listeners))
                }
                "auth" => self.security.method().name().to_owned(),
                "history" => mode.to_string(),
                "time-zone" => self.time_zone.zone.to_string(),
                "tls-client-auth" => self.security.client_auth().to_string(),
                _ => text.unwrap_or(default).to_owned(),
            };
            let canonical = Setting::named(&name).and_then(|it| it.canonical(&value).ok());
            Some((name, canonical.unwrap_or(value)))
        };
        let stored = Setting::ALL.iter().filter(|it| it.is_stored()).map(Setting::name);
        let inherits = Vec::from_iter(stored.filter(|it| !given.contains_key(it))).join(",");
        let declarations = Settings::declarations().into_iter().filter(|it| it.scope == Scope::Cluster);
        declarations
            .filter_map(value)
            .chain([(INHERITS_KEY.to_owned(), inherits), self.host.resources().entry()])
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use tidemill_cluster::{ClusterSettings, SharedSettings};

    use super::*;

    fn shared(file: &str) -> BTreeMap<String, String> {
        toml::from_str::<Settings>(file).unwrap().resolve().unwrap().shared(HistoryChoice::Full)
    }

    /// A different spelling would be reported as a difference during a rolling upgrade.
    #[test]
    fn the_values_that_release_0_5_compares_keep_their_spelling() {
        let values = shared("time-zone = '+01:00'");
        let expected = [
            ("auth", "none"),
            ("backup-interval-seconds", "0"),
            ("backup-log", "false"),
            ("backup-retention-seconds", "0"),
            ("backup-store", "not set"),
            ("document-store", "not set"),
            ("idempotency-seconds", "86400"),
            ("log-job-variables", "false"),
            ("sinks", ""),
            ("unique-business-ids", "false"),
        ];
        assert_eq!(expected.map(|(name, _)| (name, values[name].as_str())), expected);
        assert!(!values.contains_key("data-dir") && !values.contains_key("secrets-dir"));
    }

    #[test]
    fn the_flags_have_the_defaults_of_the_cluster() {
        let settings = SharedSettings::default();
        settings.set_own(shared("time-zone = 'UTC'"));
        assert_eq!(*settings.current(), ClusterSettings::default());
        let values = shared("history-mask = ['b, a', 'a']\nhistory-days = 30");
        assert_eq!(values["history-mask"], "a,b");
        assert_eq!(
            values[INHERITS_KEY],
            "auth,tls-client-auth,default-tenant-fallback,history,history-leave-out,time-zone"
        );
    }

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
