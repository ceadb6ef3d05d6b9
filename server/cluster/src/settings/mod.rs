//! The settings of the cluster. Each broker registers its own values in the metadata store, which also has the overrides and
//! the values that the cluster stores. [`resolution`] computes one [`ClusterSettings`] from them whenever they change.

mod declarations;
mod resolution;
mod values;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_record::masks::Masks;
use tidemill_record::value::JOB_POLICY_ENTRIES;

use crate::capacity::RESOURCES_KEY;
use crate::{Catalog, ClusterView, LogEnds, Metadata, MetadataError, MetadataWriter, removed_masks};
use declarations::Rule;
pub use declarations::{ClusterFlags, ClusterSettings, Setting};
pub use resolution::Knowledge;
use resolution::{Inputs, flag_of};
pub use values::{AuthChoice, ClientAuthChoice, DAYS_MAX, HistoryChoice, TenantFallback};

/// The metadata entry with the entries of all sinks. A single one makes the import from earlier releases atomic.
pub const SINKS_ENTRY: &str = "sinks";
/// The key in a broker's registration that lists the stored settings which it was not given.
pub const INHERITS_KEY: &str = "inherits";
const TENANT_FALLBACK: &str = "default-tenant-fallback";
/// Release 0.5 removes this from [`SettingsRecord::flags`].
const CURRENT_FLAG: &str = "stores-auth";
/// The metadata entry with the stored values.
const STORED_ENTRY: &str = "inherited-settings";

/// Values by the names of their flags.
pub type SettingValues = BTreeMap<String, String>;

/// A data directory's copy of the stored settings.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsRecord {
    /// The settings that the broker was given, and a mark of this release.
    pub flags: BTreeSet<String>,
    /// The cluster's values.
    pub inherited: SettingValues,
}

impl SettingsRecord {
    /// Whether release 0.5 has run on the directory since, which keeps the stored values without updating them.
    pub fn is_rolled_back(&self) -> bool {
        self.inherited.contains_key("auth") && !self.flags.contains(CURRENT_FLAG)
    }
}

/// Whether a broker's endpoints protect the data as well as the cluster requires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// They do.
    Allowed,
    /// Nobody has chosen a protection, so they must not serve other hosts through a proxy.
    Local,
    /// The broker may describe itself, but not serve data: it has no cluster yet, or is loading a restored one.
    Starting,
    /// The broker has not received the cluster's settings yet.
    Unknown,
    /// They do not, until the broker restarts.
    Outdated,
}

impl Access {
    const ALL: [Self; 5] = [Self::Allowed, Self::Local, Self::Starting, Self::Unknown, Self::Outdated];
    /// The explanation of [`Self::Outdated`].
    pub const OUTDATED: &str = "the cluster requires authentication that this broker was started without, so it serves \
                                no clients; restart it";
}

impl ClusterSettings {
    /// The time between two checks whether the settings are still pending.
    pub const POLL_INTERVAL: Duration = Duration::from_millis(5);
    /// The number of checks after which a request fails. They take longer than a broker waits before it uses its own copy.
    pub const POLL_COUNT_MAX: usize = 2_400;
    /// The error message of such a request.
    pub const PENDING: &str = "this broker has not received the cluster's settings from partition 1 yet";

    /// The masks for the record at a position.
    pub fn masks_at(&self, partition: PartitionId, position: i64) -> Cow<'_, Masks> {
        self.removed_masks.at(partition, position, &self.masks)
    }

    /// Whether a mask applies to any record.
    pub fn has_masks(&self) -> bool {
        !self.masks.is_empty() || !self.removed_masks.0.is_empty()
    }
}

/// A broker's settings. All its threads share them.
#[derive(Debug, Default)]
pub struct SharedSettings {
    inputs: Mutex<Inputs>,
    current: Mutex<Arc<ClusterSettings>>,
    /// These three follow from `inputs`, for readers that must not take a lock.
    engine_version: AtomicU64,
    access: AtomicU8,
    logs_job_variables: AtomicBool,
    /// Whether this process was started without a history.
    lacks_history: AtomicBool,
    has_job_policies: AtomicBool,
    /// The revision of [`SINKS_ENTRY`].
    sinks_revision: AtomicU64,
    /// The revision for which it is known that no sink exports activations; `u64::MAX` if one does.
    revision_without_activations: AtomicU64,
}

impl SharedSettings {
    /// The settings that are in effect.
    pub fn current(&self) -> Arc<ClusterSettings> {
        Arc::clone(&locked(&self.current))
    }

    fn change(&self, change: impl FnOnce(&mut Inputs)) {
        let mut inputs = locked(&self.inputs);
        let before = inputs.clone();
        change(&mut inputs);
        if *inputs == before {
            return;
        }
        let new = Arc::new(inputs.resolve());
        let old = std::mem::replace(&mut *locked(&self.current), Arc::clone(&new));
        let of_engine = |it: &ClusterSettings| (it.time_zone, it.unique_business_ids, it.idempotency_seconds);
        self.engine_version.fetch_add((of_engine(&old) != of_engine(&new)).into(), Ordering::Release);
        self.logs_job_variables.store(new.log_job_variables, Ordering::Relaxed);
        self.access.store(inputs.access() as u8, Ordering::Release);
    }

    /// A number that grows with each change of a setting that engines use; 0 while those have their defaults.
    pub fn engine_version(&self) -> u64 {
        self.engine_version.load(Ordering::Acquire)
    }

    /// Whether the broker may serve clients.
    pub fn access(&self) -> Access {
        Access::ALL[usize::from(self.access.load(Ordering::Acquire))]
    }

    /// This broker's registration.
    pub fn own(&self) -> SettingValues {
        locked(&self.inputs).own.clone()
    }

    /// Sets this broker's registration, at its start.
    pub fn set_own(&self, values: SettingValues) {
        self.change(|it| it.own = values);
    }

    /// Applies the data directory's copy, at the start.
    ///
    /// If a flag has been removed and its default is safer than the stored value, the broker votes for that default.
    pub fn restore(&self, record: &SettingsRecord, has_peers: bool, knowledge: Knowledge) {
        self.change(|it| {
            let returns = |setting: &&Setting| {
                let name = setting.name();
                let default = it.own.get(&name).map_or(setting.default, String::as_str);
                record.flags.contains(&name)
                    && flag_of(&name, &it.own).is_none()
                    && record.inherited.get(&name).is_some_and(|stored| setting.is_safer(default, stored))
            };
            for setting in Vec::from_iter(Setting::ALL.iter().filter(returns)) {
                it.own.entry(setting.name()).or_insert_with(|| setting.default.to_owned());
                let names = it.own.entry(INHERITS_KEY.to_owned()).or_default();
                *names = Vec::from_iter(names.split(',').filter(|name| *name != setting.name())).join(",");
            }
            it.stored.extend(record.inherited.clone());
            // Until the votes are known, this broker's flag alone must not shorten the retention.
            let days = Setting::named("history-days").expect("it is declared");
            let unknown = [(days.name(), days.default.to_owned()), (INHERITS_KEY.to_owned(), days.name())];
            it.peers = Vec::from_iter(has_peers.then(|| unknown.into()));
            it.knowledge = if it.own.contains_key(INHERITS_KEY) { knowledge } else { Knowledge::Enough };
        });
    }

    /// Whether the cluster has no value for the fallback to the default tenant. Only one from an earlier release has none.
    pub fn lacks_tenant_fallback(&self) -> bool {
        let inputs = locked(&self.inputs);
        matches!(inputs.knowledge, Knowledge::Copy | Knowledge::Enough)
            && inputs.vote(Setting::named(TENANT_FALLBACK).expect("it is declared")).is_none()
    }

    /// Stores this fallback, unless the cluster has one.
    pub fn choose_tenant_fallback(&self, value: TenantFallback) {
        self.change(|it| {
            _ = it.stored.entry(TENANT_FALLBACK.to_owned()).or_insert_with(|| value.to_string())
        });
    }

    /// Stores the retention that releases up to 0.4 had by default without storing it.
    pub fn keep_earlier_retention(&self) {
        self.change(|it| _ = it.stored.entry("history-days".to_owned()).or_insert_with(|| "30".to_owned()));
    }

    /// Lets proxies use this broker, even if nobody has chosen a protection.
    pub fn serve_proxies(&self) {
        self.change(|it| it.serves_proxies = true);
    }

    /// The values that a restored broker needs before it has the catalog: the overrides, and those that protect its endpoints.
    pub fn for_restore(&self) -> SettingValues {
        let mut values = self.current().texts();
        values.retain(|name, _| Setting::named(name).is_some_and(|it| !it.is_online));
        values.into_iter().chain(self.overrides()).collect()
    }

    /// Records that the broker knows more.
    pub fn set_knowledge(&self, knowledge: Knowledge) {
        self.change(|it| {
            if it.knowledge != Knowledge::Enough {
                it.knowledge = knowledge;
            }
        });
    }

    /// The record for the data directory; `None` while the settings are pending.
    pub fn record(&self) -> Option<SettingsRecord> {
        let inputs = locked(&self.inputs);
        let flags = Setting::ALL.iter().filter(|it| it.is_stored()).map(Setting::name);
        let flags = flags.filter(|name| flag_of(name, &inputs.own).is_some());
        let flags = flags.chain([CURRENT_FLAG.to_owned()]).collect();
        (inputs.own.contains_key(INHERITS_KEY) && inputs.knowledge == Knowledge::Enough)
            .then(|| SettingsRecord { flags, inherited: inputs.result() })
    }

    /// The overrides. Until the catalog is confirmed, they are those that the data directory has stored.
    pub fn overrides(&self) -> SettingValues {
        locked(&self.inputs).overrides.clone()
    }

    /// Replaces the overrides.
    pub fn set_overrides(&self, mut values: SettingValues) {
        values.retain(|name, _| Setting::named(name).is_some_and(|it| it.is_online));
        self.change(|it| it.overrides = values);
    }

    /// The settings that would be in effect with another override, or without one.
    pub fn preview(&self, setting: &Setting, value: Option<&str>) -> ClusterSettings {
        let mut inputs = locked(&self.inputs).clone();
        inputs.overrides.remove(&setting.name());
        inputs.overrides.extend(value.map(|it| (setting.name(), it.to_owned())));
        inputs.resolve()
    }

    /// The text of each value that this broker uses and compares.
    pub fn effective(&self) -> SettingValues {
        let (own, mut texts) = (self.own(), self.current().texts());
        texts.retain(|name, _| Setting::named(name).is_some_and(|it| it.is_online));
        own.into_iter()
            .filter(|(name, _)| name != INHERITS_KEY && name != RESOURCES_KEY)
            .chain(texts)
            .collect()
    }

    /// Whether all members are known to use the same retention of backups.
    pub fn is_retention_agreed(&self) -> bool {
        let (inputs, name) = (locked(&self.inputs), "backup-retention-seconds");
        inputs.overrides.contains_key(name)
            || inputs.peers.iter().all(|it| it.get(name) == inputs.own.get(name))
    }

    pub(crate) fn learn(&self, metadata: &Metadata) {
        // An entry cannot be empty, so an empty list is stored as a comma.
        let value =
            |it: &Setting| Some((it.name(), metadata.get(&it.entry())?.trim_end_matches(',').to_owned()));
        self.set_overrides(Setting::ALL.iter().filter_map(value).collect());
        self.sinks_revision.store(metadata.revision_of(SINKS_ENTRY), Ordering::Relaxed);
        let has_job_policies = metadata.values().any(|entry| entry.name.starts_with(JOB_POLICY_ENTRIES));
        self.has_job_policies.store(has_job_policies, Ordering::Relaxed);
    }

    /// Whether any topic has a job policy, as far as this broker knows.
    pub fn has_job_policies(&self) -> bool {
        self.has_job_policies.load(Ordering::Relaxed)
    }

    /// Records whether a sink exports job activations, as of a revision of [`SINKS_ENTRY`].
    pub fn set_exports_activations(&self, revision: u64, exports: bool) {
        self.revision_without_activations.store(if exports { u64::MAX } else { revision }, Ordering::Relaxed);
    }

    /// Records that this process has no history.
    pub fn set_lacks_history(&self) {
        self.lacks_history.store(true, Ordering::Relaxed);
    }

    /// What an operator has to do about the settings.
    pub fn problem(&self) -> Option<String> {
        let current = self.current();
        if self.access() == Access::Outdated {
            Some(Access::OUTDATED.to_owned())
        } else if !current.differences.is_empty() {
            let names = Vec::from_iter(current.differences.iter().map(String::as_str)).join(", ");
            Some(format!(
                "these settings must be the same on all brokers, but are not: {names}; see `tidemill config`"
            ))
        } else {
            (current.history != HistoryChoice::Off && self.lacks_history.load(Ordering::Relaxed)).then(|| {
                "the cluster's history is enabled, but this broker was started without one; restart it"
                    .to_owned()
            })
        }
    }
}

fn registration_entry(broker: BrokerId) -> String {
    format!("brokers/{broker}")
}

fn stored(metadata: &Metadata) -> SettingValues {
    metadata.get(STORED_ENTRY).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

fn json(values: &SettingValues) -> String {
    serde_json::to_string(values).expect("texts are JSON")
}

impl Catalog {
    pub(crate) fn registered_settings(&self, broker: BrokerId) -> Option<SettingValues> {
        let mut values: SettingValues =
            serde_json::from_str(self.metadata().get(&registration_entry(broker))?).ok()?;
        // Release 0.5 also registers its default for the fallback, which must not count as a vote.
        if !values.contains_key("tls-client-auth") {
            values.retain(|name, value| name != TENANT_FALLBACK || value != "true");
        }
        Some(values)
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
        let content = json(&own);
        (!own.is_empty() && metadata.get(&name) != Some(&content))
            .then(|| metadata.put_command(&name, &content))
    }

    /// Commits an override, or deletes it.
    ///
    /// # Errors
    /// As for [`MetadataWriter::update`].
    pub fn put_override(
        &self,
        writer: &MetadataWriter,
        setting: &Setting,
        value: Option<&str>,
    ) -> Result<(), MetadataError> {
        // A removed mask applies to older records only if it was stored before, and the reconciler may not have run yet.
        let with_masks = |metadata: &Metadata| {
            let keys = removed_masks::keys_of(&self.settings().current().masks);
            SettingValues::from_iter(
                stored(metadata).into_iter().chain(keys.into_iter().map(|it| (it, String::new()))),
            )
        };
        let is_mask = matches!(setting.rule, Rule::Union);
        if is_mask {
            writer.update(STORED_ENTRY, |it| Ok(json(&with_masks(it))))?;
        }
        writer.update(&setting.entry(), |it| match is_mask && with_masks(it) != stored(it) {
            true => Err("another request has just changed the masks; nothing was changed".to_owned().into()),
            false => Ok(value.map_or("", |it| if it.is_empty() { "," } else { it }).to_owned()),
        })
    }

    /// Reads the members' votes from the confirmed metadata store. Returns whether all reachable members have registered.
    pub fn count_votes(&self) -> bool {
        let (metadata, placement) = (self.catalog().metadata(), self.catalog().placement());
        let others = Vec::from_iter(placement.brokers().iter().copied().filter(|it| *it != self.broker_id()));
        let peers = Vec::from_iter(others.iter().map(|id| self.settings_of(*id).unwrap_or_default()));
        let is_known = |(id, peer): (&BrokerId, &SettingValues)| {
            peer.contains_key(INHERITS_KEY) || !self.is_reachable_broker(*id)
        };
        let is_complete = others.iter().zip(&peers).all(is_known);
        let spares = self
            .peers()
            .into_iter()
            .map(|it| it.broker)
            .filter(|it| !others.contains(it) && self.is_alive(*it));
        let spares = Vec::from_iter(spares.filter_map(|it| self.settings_of(it)));
        self.settings().change(|it| {
            // The data directory of a standalone broker can have values that its log does not need.
            it.stored.retain(|name, _| Setting::named(name).is_some());
            it.stored.extend(stored(&metadata));
            (it.peers, it.spares, it.is_isolated) = (peers, spares, self.map().is_isolated());
        });
        is_complete
    }

    /// The METADATA PUT command that stores the result of [`Self::count_votes`]; `None` if the store has it. Without
    /// `has_heirs`, the entry is created only for masks.
    pub fn store_votes(&self, metadata: &Metadata, has_heirs: bool, ends: &LogEnds) -> Option<Vec<u8>> {
        let (mut result, current) = (locked(&self.settings().inputs).result(), self.settings().current());
        if !current.is_pending {
            let partition_count = self.map().last_partition() as usize;
            removed_masks::update(&mut result, &current.masks, metadata.revision(), partition_count, ends);
        }
        let (is_member, stored) =
            (self.catalog().placement().brokers().contains(&self.broker_id()), stored(metadata));
        let is_needed = has_heirs || !stored.is_empty() || !current.masks.is_empty();
        (is_member && result != stored && is_needed)
            .then(|| metadata.put_command(STORED_ENTRY, &json(&result)))
    }

    /// Waits until the settings are no longer pending. Returns `None` after a timeout, or if the broker stops.
    pub fn wait_for_settings(&self) -> Option<Arc<ClusterSettings>> {
        for _ in 0..ClusterSettings::POLL_COUNT_MAX {
            let settings = self.settings().current();
            if !settings.is_pending {
                return Some(settings);
            }
            if self.catalog().is_closed() {
                break;
            }
            std::thread::sleep(ClusterSettings::POLL_INTERVAL);
        }
        None
    }
}

#[cfg(test)]
mod tests;
