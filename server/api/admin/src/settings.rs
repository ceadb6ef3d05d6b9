//! Reports the settings of all brokers, and changes the overrides in the metadata store.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidemill_api::operations::{BrokerSettings, SettingsReport};
use tidemill_cluster::peer_rpc::{PeerRequest, PeerRpc, ServiceId};
use tidemill_cluster::{
    ClusterView, DAYS_MAX, HISTORY_MODES, MetadataError, MetadataWriter, OnlineSetting, SettingValues,
    pattern_list,
};
use tidemill_core::ids::BrokerId;
use tidemill_feel::Zone;
use tidemill_model::timer::units::{Days, Seconds};

use crate::DeletionPreview;
use crate::deletion_preview::{HistoryCounts, HistoryLoss};

const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// The size limit of a list of masks.
const PATTERN_BYTES_MAX: usize = 16 << 10;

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
    setting: OnlineSetting,
    /// `None` removes the override.
    value: Option<String>,
}

impl Change {
    /// Whether it must be confirmed if it deletes data.
    pub(crate) fn needs_confirmation(&self) -> bool {
        self.setting != OnlineSetting::BackupRetentionSeconds
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct SettingsRequest(pub(crate) Option<HistoryLoss>);

impl PeerRequest for SettingsRequest {
    const SERVICE: ServiceId = ServiceId::Settings;
    type Response = PeerSettings;
}

/// The settings of this broker and of its cluster.
pub struct ClusterSettings {
    /// The settings that the operator has given this broker.
    given: SettingValues,
    /// Whether the broker has started with an empty data directory, and so without a copy of the overrides.
    needs_catalog: bool,
    view: Arc<ClusterView>,
    rpc: Option<Arc<PeerRpc>>,
    metadata: MetadataWriter,
    preview: DeletionPreview,
}

/// Validates the value of an override. Returns it as it is stored, and whether it needs a backup store.
fn parse(setting: OnlineSetting, text: &str) -> Result<(String, bool), String> {
    let (name, text) = (setting.name(), text.trim());
    match setting {
        OnlineSetting::BackupIntervalSeconds | OnlineSetting::BackupRetentionSeconds => {
            let seconds: u32 = Seconds::parse(text)
                .map_err(|_| format!("{name} must be a number of seconds, or a duration such as 7d"))?;
            Ok((seconds.to_string(), seconds > 0))
        }
        OnlineSetting::BackupLog
        | OnlineSetting::DefaultTenantFallback
        | OnlineSetting::LogJobVariables
        | OnlineSetting::UniqueBusinessIds => {
            let is_on: bool =
                text.to_lowercase().parse().map_err(|_| format!("{name} must be true or false"))?;
            Ok((is_on.to_string(), is_on && setting == OnlineSetting::BackupLog))
        }
        OnlineSetting::History => match HISTORY_MODES.contains(&text) {
            true => Ok((text.to_owned(), false)),
            false => Err(format!("{name} must be one of: {}", HISTORY_MODES.join(", "))),
        },
        OnlineSetting::HistoryDays => match Days::parse::<usize>(text) {
            Ok(days @ 1..=DAYS_MAX) => Ok((days.to_string(), false)),
            _ => Err(format!("{name} must be a number of days between 1 and {DAYS_MAX}")),
        },
        OnlineSetting::HistoryLeaveOut | OnlineSetting::HistoryMask
            if text.trim_start().starts_with(['[', '"']) =>
        {
            Err(format!("{name} takes names that are separated by commas, without brackets or quotes"))
        }
        OnlineSetting::HistoryLeaveOut | OnlineSetting::HistoryMask => {
            match text.len() <= PATTERN_BYTES_MAX {
                true => Ok((pattern_list(text), false)),
                false => Err(format!("{name} can have at most {PATTERN_BYTES_MAX} bytes")),
            }
        }
        OnlineSetting::IdempotencySeconds => match Seconds::parse::<std::num::NonZeroU32>(text) {
            Ok(seconds) => Ok((seconds.to_string(), false)),
            Err(_) => Err(format!("{name} must be a positive number of seconds")),
        },
        OnlineSetting::TimeZone => match Zone::from_setting(text) {
            Some(_) => Ok((text.to_owned(), false)),
            None => {
                Err(format!("{name} must be a region such as Europe/Berlin, or an offset such as +01:00"))
            }
        },
    }
}

impl ClusterSettings {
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
        let setting = OnlineSetting::ALL.into_iter().find(|it| it.name() == name).ok_or_else(|| {
            let names = OnlineSetting::ALL.map(OnlineSetting::name).join(", ");
            format!("'{name}' cannot be changed while the cluster runs; the settings that can are: {names}")
        })?;
        let (value, needs_store) = value.map(|text| parse(setting, text)).transpose()?.unzip();
        if needs_store == Some(true) && !self.given.contains_key("backup-store") {
            return Err(format!("{name} needs a backup store; start the brokers with --backup-store").into());
        }
        Ok(Change { setting, value })
    }

    /// Commits a change.
    pub(crate) fn apply(&self, Change { setting, value }: &Change) -> Result<(), MetadataError> {
        // An empty content would delete the entry.
        let content = value.as_deref().map_or("", |value| if value.is_empty() { "," } else { value });
        self.view.put_override(&self.metadata, *setting, content)
    }

    /// The effective values before and after a change.
    fn values(&self, Change { setting, value }: &Change) -> [String; 2] {
        let settings = self.view.settings();
        [settings.get(*setting), settings.value_with(*setting, value.clone())].map(Option::unwrap_or_default)
    }

    /// Describes the data that a change would delete now.
    pub(crate) fn deletions(&self, change: &Change) -> Option<String> {
        let (setting, [old, new]) = (change.setting, self.values(change));
        let number = |text: &str| text.parse::<u32>().ok().filter(|number| *number > 0);
        match setting {
            OnlineSetting::BackupRetentionSeconds => {
                // Nothing is deleted while the brokers disagree.
                let (old, new) = (number(&old).filter(|_| self.view.is_agreed(setting)), number(&new)?);
                old.is_none_or(|old| new < old).then(|| self.preview.describe_backups(new))?
            }
            OnlineSetting::History | OnlineSetting::HistoryDays => {
                let loss = HistoryLoss { days: number(&new) };
                if self.view.settings().history().is_off() || setting.safer(old, new.clone()) == new {
                    return None;
                }
                let counts =
                    Vec::from_iter(self.gather(Some(loss)).0.into_iter().map(|it| it.history_counts));
                loss.describe(&Vec::from_iter(self.view.map().partitions()), &counts)
            }
            _ => None,
        }
    }

    /// Describes the side effects of a change, and the parts that do not take effect at once.
    pub(crate) fn notes(&self, change: &Change) -> Vec<String> {
        let [old, new] = self.values(change);
        let removed = Vec::from_iter(
            old.split(',').filter(|it| !it.is_empty() && new.split(',').all(|kept| kept != *it)),
        );
        let note = match change.setting {
            OnlineSetting::DefaultTenantFallback if old != new && new == "false" => {
                "callers without an assigned tenant lose the default tenant; assign <default> to those who need it".to_owned()
            }
            setting if setting.is_list() && !removed.is_empty() => {
                format!("these patterns no longer apply: {}", removed.join(", "))
            }
            OnlineSetting::History if new != "off" && (old == "off" || self.preview.history.is_none()) => {
                "brokers that were started without a history get one at their next restart".to_owned()
            }
            OnlineSetting::History if new != "off" && (old == "full") != (new == "full") => {
                "the mode applies now, but its backpressure policy only after a restart of each broker"
                    .to_owned()
            }
            setting if setting.is_list() && change.value.as_ref().is_some_and(|value| *value != new) => {
                format!(
                    "the patterns in the brokers' own settings still apply, so the effective value is {new}"
                )
            }
            setting if setting.is_list() && old != new => {
                "values that are already stored do not change".to_owned()
            }
            _ => return Vec::new(),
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
            differences: view.differing_settings(),
            deletes: None,
            notes: Vec::new(),
        }
    }
}
