//! Reports the settings of all brokers, and changes the overrides in the metadata store.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tidemill_cluster::peer_rpc::{PeerRequest, PeerRpc, ServiceId};
use tidemill_cluster::{ClusterView, MetadataError, MetadataWriter, OnlineSetting, SettingValues};
use tidemill_core::ids::BrokerId;
use tidemill_core::level::Level;
use tidemill_feel::Zone;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// The settings of one broker.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BrokerSettings {
    node_id: BrokerId,
    /// The settings that are not at their defaults.
    settings: SettingValues,
    /// The effective values that must be the same on all brokers.
    shared: SettingValues,
}

/// The response of `GET /config`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    /// The overrides in the metadata store.
    cluster: Map<String, Value>,
    brokers: Vec<BrokerSettings>,
    /// The members that are down, or run a release before 0.4.
    unreachable: Vec<BrokerId>,
    /// The shared settings on which the brokers disagree.
    differences: BTreeSet<String>,
}

#[derive(Serialize, Deserialize)]
struct SettingsRequest;

impl PeerRequest for SettingsRequest {
    const SERVICE: ServiceId = ServiceId::Settings;
    type Response = BrokerSettings;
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
}

/// Validates the value of an override. Returns it as it is stored, and whether it needs a backup store.
fn parse(setting: OnlineSetting, text: &str) -> Result<(String, bool), String> {
    let (name, text) = (setting.name(), text.trim());
    match setting {
        OnlineSetting::BackupIntervalSeconds | OnlineSetting::BackupRetentionSeconds => {
            let seconds: u32 = text.parse().map_err(|_| format!("{name} must be a number of seconds"))?;
            Ok((seconds.to_string(), seconds > 0))
        }
        OnlineSetting::BackupLog | OnlineSetting::LogJobVariables | OnlineSetting::UniqueBusinessIds => {
            let is_on: bool =
                text.to_lowercase().parse().map_err(|_| format!("{name} must be true or false"))?;
            Ok((is_on.to_string(), is_on && setting == OnlineSetting::BackupLog))
        }
        OnlineSetting::IdempotencySeconds => match text.parse::<std::num::NonZeroU32>() {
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
    ) -> std::io::Result<Arc<Self>> {
        let settings = Arc::new(Self { given, needs_catalog, view, rpc, metadata });
        if let Some(rpc) = &settings.rpc {
            let weak = Arc::downgrade(&settings);
            rpc.serve(1, move |SettingsRequest| Some(weak.upgrade()?.own()))?;
        }
        Ok(settings)
    }

    /// Whether the broker knows the overrides, at least as of its last stop.
    pub(crate) fn has_overrides(&self) -> bool {
        !self.needs_catalog || self.view.topic_directory().is_complete()
    }

    /// Stores a value for all brokers. Without one, their flags apply again.
    pub(crate) fn set(&self, name: &str, value: Option<&str>) -> Result<(), MetadataError> {
        let setting = OnlineSetting::ALL.into_iter().find(|it| it.name() == name).ok_or_else(|| {
            let names = OnlineSetting::ALL.map(OnlineSetting::name).join(", ");
            format!("'{name}' cannot be changed while the cluster runs; the settings that can are: {names}")
        })?;
        let (value, needs_store) = value.map(|text| parse(setting, text)).transpose()?.unwrap_or_default();
        if needs_store && !self.given.contains_key("backup-store") {
            return Err(format!("{name} needs a backup store; start the brokers with --backup-store").into());
        }
        self.metadata.update(&setting.entry(), |_| Ok(value.clone()))
    }

    fn own(&self) -> BrokerSettings {
        let (mut settings, mut shared) = (self.given.clone(), self.view.settings().own());
        settings.extend(self.view.settings().overrides());
        shared.extend(self.view.settings().overrides());
        BrokerSettings { node_id: self.view.broker_id(), settings, shared }
    }

    /// Requests the settings of all members.
    pub(crate) fn report(&self) -> Report {
        let (view, own) = (&self.view, self.own());
        let members = view.map().placement().brokers().to_vec();
        let call = |broker: BrokerId| {
            let is_able = view.is_reachable_broker(broker) && view.known_level(broker) >= Level::RELEASE_0_4;
            Some(self.rpc.as_ref().filter(|_| is_able)?.call(broker, &SettingsRequest))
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
        // Numbers and switches keep their types.
        let typed = |(name, text): (String, String)| (name, text.parse().unwrap_or(Value::String(text)));
        let cluster = view.settings().overrides().into_iter().map(typed).collect();
        Report { cluster, brokers, unreachable, differences: view.differing_settings() }
    }
}
