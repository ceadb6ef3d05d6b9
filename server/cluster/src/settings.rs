//! Settings that must be the same on all brokers.
//!
//! Each broker registers its own values in the metadata store, so every broker can compare them, even with those of a broker
//! that is down. An [`OnlineSetting`] can also have an *override* there, which takes precedence on all brokers. The
//! settings of the history are also [inherited](crate::history_settings).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;
use tidemill_record::value::JOB_POLICY_ENTRIES;

use crate::capacity::RESOURCES_KEY;
use crate::history_settings::Inheritance;
use crate::{Catalog, ClusterView, HistorySettings, INHERITS_KEY, Metadata};

/// The metadata entry with the entries of all sinks. A single one makes the import from earlier releases atomic.
pub const SINKS_ENTRY: &str = "sinks";

/// Values by the names of their flags.
pub type SettingValues = BTreeMap<String, String>;

/// A setting that can be changed while the cluster runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "each variant is the flag with its name")]
pub enum OnlineSetting {
    BackupIntervalSeconds,
    BackupLog,
    BackupRetentionSeconds,
    DefaultTenantFallback,
    History,
    HistoryDays,
    HistoryLeaveOut,
    HistoryMask,
    IdempotencySeconds,
    LogJobVariables,
    TimeZone,
    UniqueBusinessIds,
}

impl OnlineSetting {
    /// All of them.
    pub const ALL: [Self; 12] = [
        Self::BackupIntervalSeconds,
        Self::BackupLog,
        Self::BackupRetentionSeconds,
        Self::DefaultTenantFallback,
        Self::History,
        Self::HistoryDays,
        Self::HistoryLeaveOut,
        Self::HistoryMask,
        Self::IdempotencySeconds,
        Self::LogJobVariables,
        Self::TimeZone,
        Self::UniqueBusinessIds,
    ];

    /// The name of its flag.
    pub fn name(self) -> &'static str {
        match self {
            Self::BackupIntervalSeconds => "backup-interval-seconds",
            Self::BackupLog => "backup-log",
            Self::BackupRetentionSeconds => "backup-retention-seconds",
            Self::DefaultTenantFallback => "default-tenant-fallback",
            Self::History => "history",
            Self::HistoryDays => "history-days",
            Self::HistoryLeaveOut => "history-leave-out",
            Self::HistoryMask => "history-mask",
            Self::IdempotencySeconds => "idempotency-seconds",
            Self::LogJobVariables => "log-job-variables",
            Self::TimeZone => "time-zone",
            Self::UniqueBusinessIds => "unique-business-ids",
        }
    }

    /// The metadata entry with its override.
    pub fn entry(self) -> String {
        format!("settings/{}", self.name())
    }
}

/// One broker's values and the cluster's overrides. All threads of the broker share them.
#[derive(Debug, Default)]
pub struct SharedSettings {
    pub(crate) own: Mutex<SettingValues>,
    pub(crate) inheritance: Mutex<Inheritance>,
    /// The effective settings of the history.
    pub(crate) history: Mutex<Arc<HistorySettings>>,
    overrides: Mutex<SettingValues>,
    version: AtomicU64,
    has_job_policies: AtomicBool,
    /// The effective value of [`OnlineSetting::LogJobVariables`].
    logs_job_variables: AtomicBool,
    /// The revision of [`SINKS_ENTRY`].
    sinks_revision: AtomicU64,
    /// The revision for which it is known that no sink exports activations; `u64::MAX` if one does.
    revision_without_activations: AtomicU64,
}

impl SharedSettings {
    /// The values from this broker's configuration.
    pub fn own(&self) -> SettingValues {
        locked(&self.own).clone()
    }

    /// Sets this broker's values, at its start.
    pub fn set_own(&self, values: SettingValues) {
        *locked(&self.own) = values;
        self.update_switches();
    }

    fn update_switches(&self) {
        let is_on = self.get(OnlineSetting::LogJobVariables).is_some_and(|value| value == "true");
        self.logs_job_variables.store(is_on, Ordering::Relaxed);
        self.update_history();
    }

    /// Records whether a sink exports job activations, as of a revision of [`SINKS_ENTRY`].
    pub fn set_exports_activations(&self, revision: u64, exports: bool) {
        self.revision_without_activations.store(if exports { u64::MAX } else { revision }, Ordering::Relaxed);
    }

    /// The overrides. Until the catalog is confirmed, they are those that the data directory has stored.
    pub fn overrides(&self) -> SettingValues {
        locked(&self.overrides).clone()
    }

    /// Replaces the overrides.
    pub fn set_overrides(&self, values: SettingValues) {
        let mut overrides = locked(&self.overrides);
        if *overrides != values {
            *overrides = values;
            self.version.fetch_add(1, Ordering::Release);
            drop(overrides);
            self.update_switches();
        }
    }

    pub(crate) fn learn(&self, metadata: &Metadata) {
        // An entry cannot be empty, so an empty list is stored as a comma.
        let value = |it: OnlineSetting| {
            Some((it.name().to_owned(), metadata.get(&it.entry())?.trim_end_matches(',').to_owned()))
        };
        self.set_overrides(OnlineSetting::ALL.into_iter().filter_map(value).collect());
        self.sinks_revision.store(metadata.revision_of(SINKS_ENTRY), Ordering::Relaxed);
        let has_job_policies = metadata.values().any(|entry| entry.name.starts_with(JOB_POLICY_ENTRIES));
        self.has_job_policies.store(has_job_policies, Ordering::Relaxed);
    }

    /// Whether any topic has a job policy, as far as this broker knows.
    pub fn has_job_policies(&self) -> bool {
        self.has_job_policies.load(Ordering::Relaxed)
    }

    /// A number that grows with each change of the overrides; 0 while there were none.
    pub fn version(&self) -> u64 {
        self.version.load(Ordering::Acquire)
    }

    /// The override of a setting.
    pub fn override_of(&self, setting: OnlineSetting) -> Option<String> {
        locked(&self.overrides).get(setting.name()).cloned()
    }

    /// The override of a setting that is `true` or `false`.
    pub fn switch_override(&self, setting: OnlineSetting) -> Option<bool> {
        self.override_of(setting).map(|value| value == "true")
    }

    /// The effective value of a setting.
    pub fn get(&self, setting: OnlineSetting) -> Option<String> {
        self.value_with(setting, self.override_of(setting))
    }

    /// The effective value that a setting would have with this override.
    pub fn value_with(&self, setting: OnlineSetting, forced: Option<String>) -> Option<String> {
        if setting.is_inherited() {
            let own = self.own();
            return locked(&self.inheritance).resolve(setting, &own, forced);
        }
        forced.or_else(|| locked(&self.own).get(setting.name()).cloned())
    }

    /// The effective values of all settings that this broker registers, and the overrides.
    pub fn effective(&self) -> SettingValues {
        let mut values = self.own();
        values.remove(INHERITS_KEY);
        values.remove(RESOURCES_KEY);
        values.extend(
            OnlineSetting::ALL.into_iter().filter_map(|it| Some((it.name().to_owned(), self.get(it)?))),
        );
        values
    }

    /// The effective value of a number of seconds; `None` for 0, which turns its feature off.
    pub fn seconds(&self, setting: OnlineSetting) -> Option<u32> {
        self.get(setting)?.parse().ok().filter(|seconds| *seconds > 0)
    }

    /// Whether the log is archived.
    pub fn archives_log(&self) -> bool {
        self.get(OnlineSetting::BackupLog).is_some_and(|value| value == "true")
    }
}

fn registration_entry(broker: BrokerId) -> String {
    format!("brokers/{broker}")
}

impl Catalog {
    pub(crate) fn registered_settings(&self, broker: BrokerId) -> Option<SettingValues> {
        serde_json::from_str(self.metadata().get(&registration_entry(broker))?).ok()
    }
}

impl ClusterView {
    /// Whether polls must write the variables of their jobs to the log. They do unless it is known that no reader needs them.
    pub fn logs_job_variables(&self) -> bool {
        let settings = self.settings();
        // Without a confirmed metadata store, this broker may not know all sinks.
        !self.catalog().is_confirmed()
            || settings.logs_job_variables.load(Ordering::Relaxed)
            || settings.sinks_revision.load(Ordering::Relaxed)
                != settings.revision_without_activations.load(Ordering::Relaxed)
    }

    /// The values that a broker was last started with; `None` if it has registered none.
    pub fn settings_of(&self, broker: BrokerId) -> Option<SettingValues> {
        if broker == self.broker_id() {
            return Some(self.settings().own());
        }
        self.catalog().registered_settings(broker)
    }

    /// The METADATA PUT command that registers this broker's values; `None` if the store has them.
    pub fn register_settings(&self, metadata: &Metadata) -> Option<Vec<u8>> {
        let (name, own) = (registration_entry(self.broker_id()), self.settings().own());
        let content = serde_json::to_string(&own).expect("texts are JSON");
        (!own.is_empty() && metadata.get(&name) != Some(&content))
            .then(|| metadata.put_command(&name, &content))
    }

    fn settings_of_members(&self) -> Vec<Option<SettingValues>> {
        self.catalog().placement().brokers().iter().map(|broker| self.settings_of(*broker)).collect()
    }

    /// The settings without an override in which a member differs from this broker, or from the inherited value.
    pub fn differing_settings(&self) -> BTreeSet<String> {
        if self.map().is_isolated() {
            return BTreeSet::new();
        }
        let (members, overrides) = (self.settings_of_members(), self.settings().overrides());
        let differs = |(name, value): &(String, String)| {
            !overrides.contains_key(name)
                && name != INHERITS_KEY
                && name != RESOURCES_KEY
                && OnlineSetting::INHERITED.iter().all(|it| it.name() != name)
                && members.iter().flatten().any(|other| other.get(name).is_some_and(|other| other != value))
        };
        let compared = self.settings().own().into_iter().filter(differs).map(|(name, _)| name);
        compared.chain(self.settings().disputed().map(str::to_owned)).collect()
    }

    /// Whether all members are known to use the same value.
    pub fn is_agreed(&self, setting: OnlineSetting) -> bool {
        self.settings().override_of(setting).is_some()
            || self.settings_of_members().iter().all(Option::is_some)
                && !self.differing_settings().contains(setting.name())
    }
}

#[cfg(test)]
mod tests {
    use tidemill_record::value::MetadataValue;

    use super::*;
    use crate::{CatalogContents, Distribution, PartitionMap};

    #[test]
    fn values_are_compared_until_they_have_an_override() {
        let setting = OnlineSetting::BackupRetentionSeconds;
        let view = ClusterView::new(
            String::new(),
            PartitionMap::new(Distribution::new(2, 1, 2).unwrap(), BrokerId(0), 1),
        );
        view.settings().set_own([(setting.name().to_owned(), "5".to_owned())].into());
        let commit = |revision, entries: &[(&str, &str)]| {
            let values = entries.iter().map(|(name, content)| MetadataValue { name, revision, content });
            let metadata = Metadata::new(revision, values);
            view.catalog().learn_contents(CatalogContents { metadata, ..CatalogContents::default() }, false);
            (view.is_agreed(setting), view.differing_settings().len(), view.settings().seconds(setting))
        };
        let [same, other] = [5, 7].map(|it| format!(r#"{{"backup-retention-seconds":"{it}"}}"#));
        assert_eq!(commit(1, &[]), (false, 0, Some(5)));
        assert!(view.register_settings(&view.catalog().metadata()).is_some());
        assert_eq!(commit(2, &[("brokers/0", &same), ("brokers/1", &same)]), (true, 0, Some(5)));
        assert_eq!(view.register_settings(&view.catalog().metadata()), None);
        let entries = [("brokers/1", other.as_str()), (&setting.entry(), "9")];
        assert_eq!(commit(3, &entries), (false, 1, Some(5)), "an unconfirmed override may be outdated");
        view.catalog().confirm();
        assert_eq!(commit(4, &entries), (true, 0, Some(9)));
    }
}
