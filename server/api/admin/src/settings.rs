//! Reports the settings of all brokers, and changes the overrides in the metadata store.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidemill_api::operations::{BrokerSettings, SettingsReport};
use tidemill_cluster::peer_rpc::{PeerRequest, PeerRpc, ServiceId};
use tidemill_cluster::{
    ClusterSettings, ClusterView, HistoryChoice, MetadataError, MetadataWriter, Setting, SettingValues,
    TenantFallback,
};
use tidemill_core::ids::BrokerId;

use crate::DeletionPreview;
use crate::deletion_preview::{HistoryCounts, HistoryLoss};

const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings of one broker, as it sends them to another.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PeerSettings {
    node_id: BrokerId,
    settings: SettingValues,
    shared: SettingValues,
    /// The response to a request with a [`HistoryLoss`].
    #[serde(default, skip_serializing_if = "HistoryCounts::is_empty")]
    history_counts: HistoryCounts,
}

/// A validated change of an override.
pub(crate) struct Change {
    setting: &'static Setting,
    /// `None` removes the override.
    value: Option<String>,
    old: Arc<ClusterSettings>,
    new: ClusterSettings,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SettingsRequest(pub(crate) Option<HistoryLoss>);

impl PeerRequest for SettingsRequest {
    const SERVICE: ServiceId = ServiceId::Settings;
    type Response = PeerSettings;
}

/// The settings of this broker and of its cluster.
pub struct SettingsService {
    /// The settings that the operator has given this broker.
    given: SettingValues,
    /// Whether the broker has started with an empty data directory, and so without a copy of the overrides.
    needs_catalog: bool,
    view: Arc<ClusterView>,
    rpc: Option<Arc<PeerRpc>>,
    metadata: MetadataWriter,
    preview: DeletionPreview,
}

impl SettingsService {
    /// Starts to serve the other brokers.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(
        (given, needs_catalog): (SettingValues, bool),
        (view, rpc): (Arc<ClusterView>, Option<Arc<PeerRpc>>),
        metadata: MetadataWriter,
        preview: DeletionPreview,
    ) -> std::io::Result<Arc<Self>> {
        let settings = Arc::new(Self { given, needs_catalog, view, rpc, metadata, preview });
        if let Some(rpc) = &settings.rpc {
            let weak = Arc::downgrade(&settings);
            rpc.serve(1, move |SettingsRequest(loss)| Some(weak.upgrade()?.own(loss)))?;
        }
        Ok(settings)
    }

    /// Whether the broker knows the overrides, at least as of its last stop.
    pub(crate) fn has_overrides(&self) -> bool {
        !self.needs_catalog || self.view.topic_directory().is_complete()
    }

    /// Validates a value for all brokers. Without one, their flags apply again.
    pub(crate) fn validate(&self, name: &str, value: Option<&str>) -> Result<Change, MetadataError> {
        let setting = Setting::named(name).filter(|it| it.is_online).ok_or_else(|| {
            let names = BTreeSet::from_iter(Setting::ALL.iter().filter(|it| it.is_online).map(Setting::name));
            let names = Vec::from_iter(names).join(", ");
            format!("'{name}' cannot be changed while the cluster runs; the settings that can are: {names}")
        })?;
        let value = value.map(|text| setting.canonical(text)).transpose();
        let value = value.map_err(|valid| format!("{name} must be {valid}"))?;
        let settings = self.view.settings();
        let (old, new) = (settings.current(), settings.preview(setting, value.as_deref()));
        let is_on = !matches!(value.as_deref(), None | Some("0" | "false"));
        if is_on && name.starts_with("backup-") && !self.given.contains_key("backup-store") {
            return Err(format!("{name} needs a backup store; start the brokers with --backup-store").into());
        }
        Ok(Change { setting, value, old, new })
    }

    /// Commits a change.
    pub(crate) fn apply(&self, Change { setting, value, .. }: &Change) -> Result<(), MetadataError> {
        self.view.put_override(&self.metadata, setting, value.as_deref())
    }

    /// Describes the data that a change would delete now.
    pub(crate) fn deletions(&self, Change { setting, old, new, .. }: &Change) -> Option<String> {
        if setting.name() == "backup-retention-seconds" {
            // Nothing is deleted while the brokers disagree.
            let (old, new) = (old.backup_retention_seconds, new.backup_retention_seconds);
            let was_applied = old > 0 && self.view.settings().is_retention_agreed();
            return (new > 0 && (!was_applied || new < old)).then(|| self.preview.describe_backups(new))?;
        }
        let days = Some(new.history_days).filter(|days| *days < old.history_days);
        if old.history == HistoryChoice::Off || days.is_none() && new.history >= old.history {
            return None;
        }
        let loss = HistoryLoss { days };
        let counts = Vec::from_iter(self.gather(Some(loss)).0.into_iter().map(|it| it.history_counts));
        loss.describe(&Vec::from_iter(self.view.map().partitions()), &counts)
    }

    /// Describes the side effects of a change, and the parts that do not take effect at once.
    pub(crate) fn notes(&self, Change { setting, value, old, new }: &Change) -> Vec<String> {
        let lists =
            [(&old.history_mask, &new.history_mask), (&old.history_leave_out, &new.history_leave_out)];
        let removed =
            Vec::from_iter(lists.iter().flat_map(|(old, new)| old.0.difference(&new.0)).map(String::as_str));
        let (name, is_full) = (setting.name(), |it: &ClusterSettings| it.history == HistoryChoice::Full);
        let (effective, has_history) =
            (&new.texts()[&name], name == "history" && new.history != HistoryChoice::Off);
        let note = if old.default_tenant_fallback != new.default_tenant_fallback
            && new.default_tenant_fallback != TenantFallback::True
        {
            "callers without an assigned tenant can lose the default tenant; assign <default> to those who need it".to_owned()
        } else if !removed.is_empty() {
            format!("these patterns no longer apply: {}", removed.join(", "))
        } else if has_history && (old.history == HistoryChoice::Off || self.preview.history.is_none()) {
            "brokers that were started without a history get one at their next restart".to_owned()
        } else if has_history && is_full(old) != is_full(new) {
            "the mode applies now, but its backpressure policy only after a restart of each broker".to_owned()
        } else if value.as_ref().is_some_and(|value| value != effective) {
            format!(
                "the patterns in the brokers' own settings still apply, so the effective value is {effective}"
            )
        } else if old.masks != new.masks {
            "values that are already stored do not change".to_owned()
        } else {
            return Vec::new();
        };
        vec![note]
    }

    fn own(&self, loss: Option<HistoryLoss>) -> PeerSettings {
        let (mut settings, shared) = (self.given.clone(), self.view.settings().effective());
        let overridden = self.view.settings().overrides().into_keys();
        settings.extend(overridden.filter_map(|name| Some((name.clone(), shared.get(&name)?.clone()))));
        let history_counts = loss.map(|loss| self.preview.count(loss)).unwrap_or_default();
        PeerSettings { node_id: self.view.broker_id(), settings, shared, history_counts }
    }

    /// Sends a request to all members. Returns the responses, and the members without one.
    fn gather(&self, loss: Option<HistoryLoss>) -> (Vec<PeerSettings>, Vec<BrokerId>) {
        let (view, own) = (&self.view, self.own(loss));
        let members = view.map().placement().brokers().to_vec();
        let call = |broker: BrokerId| {
            Some(
                self.rpc
                    .as_ref()
                    .filter(|_| view.is_reachable_broker(broker))?
                    .call(broker, &SettingsRequest(loss)),
            )
        };
        let calls =
            Vec::from_iter(members.into_iter().filter(|it| *it != own.node_id).map(|it| (it, call(it))));
        let (mut brokers, mut unreachable) = (vec![own], Vec::new());
        for (broker, call) in calls {
            match call.and_then(|call| call.wait(PEER_TIMEOUT).ok()) {
                Some(settings) => brokers.push(settings),
                None => unreachable.push(broker),
            }
        }
        brokers.sort_by_key(|broker| broker.node_id);
        (brokers, unreachable)
    }

    /// Requests the settings of all members.
    pub(crate) fn report(&self) -> SettingsReport {
        let (view, (brokers, unreachable)) = (&self.view, self.gather(None));
        // Numbers and switches keep their types.
        let typed = |(name, text): (String, String)| (name, text.parse().unwrap_or(Value::String(text)));
        let cluster = view.settings().overrides().into_iter().map(typed).collect();
        SettingsReport {
            cluster,
            brokers: brokers
                .into_iter()
                .map(|PeerSettings { node_id, settings, shared, .. }| BrokerSettings {
                    node_id,
                    settings,
                    shared,
                })
                .collect(),
            unreachable,
            differences: view.settings().current().differences.clone(),
            deletes: None,
            notes: Vec::new(),
        }
    }
}
