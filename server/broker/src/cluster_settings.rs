//! Settings that must be the same on all brokers.
//!
//! An [`OnlineSetting`] can be stored in the metadata store, where it overrides the flags of all brokers. The others are
//! fixed when a broker starts, so the brokers compare them and report differences.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemill_cluster::peer_rpc::{PeerRequest, PeerRpc, ServiceId};
use tidemill_cluster::{BrokerId, ClusterView, MetadataError, MetadataWriter, Problem};
use tidemill_core::background;
use tidemill_core::level::Level;

use crate::config::Config;

const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// The time between two comparisons.
const COMPARE_INTERVAL: Duration = Duration::from_secs(5);

/// A setting that can be changed while the cluster runs. Its value is a number, and 0 turns its feature off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnlineSetting {
    BackupIntervalSeconds,
    BackupRetentionSeconds,
}

impl OnlineSetting {
    const ALL: [Self; 2] = [Self::BackupIntervalSeconds, Self::BackupRetentionSeconds];

    fn name(self) -> &'static str {
        match self {
            Self::BackupIntervalSeconds => "backup-interval-seconds",
            Self::BackupRetentionSeconds => "backup-retention-seconds",
        }
    }

    fn entry(self) -> String {
        format!("settings/{}", self.name())
    }

    fn named(name: &str) -> Result<Self, String> {
        Self::ALL.into_iter().find(|it| it.name() == name).ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            format!("'{name}' cannot be changed while the cluster runs; the settings that can are: {names}")
        })
    }
}

/// The settings of one broker.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct BrokerSettings {
    node_id: u32,
    /// The settings that are not at their defaults.
    settings: BTreeMap<String, String>,
    /// The effective values that must be the same on all brokers.
    shared: BTreeMap<String, String>,
}

/// The response of `GET /config`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Report {
    /// The overrides in the metadata store.
    cluster: BTreeMap<&'static str, u32>,
    brokers: Vec<BrokerSettings>,
    /// The members that are down, or run a release before 0.4.
    unreachable: Vec<u32>,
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
pub(crate) struct ClusterSettings {
    config: Config,
    view: Arc<ClusterView>,
    rpc: Option<Arc<PeerRpc>>,
    metadata: MetadataWriter,
}

impl ClusterSettings {
    /// Starts to serve the other brokers, and to compare their settings.
    pub(crate) fn start(
        config: &Config,
        (view, rpc): (Arc<ClusterView>, Option<Arc<PeerRpc>>),
        metadata: MetadataWriter,
    ) -> std::io::Result<Arc<Self>> {
        let settings = Arc::new(Self { config: config.clone(), view, rpc, metadata });
        if let Some(rpc) = &settings.rpc {
            let weak = Arc::downgrade(&settings);
            rpc.serve(1, move |SettingsRequest| Some(weak.upgrade()?.own()))?;
            let weak = Arc::downgrade(&settings);
            background::spawn("settings", move || {
                while weak.upgrade().map(|settings| settings.report()).is_some() {
                    std::thread::sleep(COMPARE_INTERVAL);
                }
            })?;
        }
        Ok(settings)
    }

    fn stored(&self, setting: OnlineSetting) -> Option<u32> {
        self.view.catalog().metadata().get(&setting.entry())?.parse().ok()
    }

    /// The effective value; `None` if the feature is off.
    pub(crate) fn get(&self, setting: OnlineSetting) -> Option<u32> {
        let flag = match setting {
            OnlineSetting::BackupIntervalSeconds => self.config.backup_interval_seconds,
            OnlineSetting::BackupRetentionSeconds => self.config.backup_retention_seconds,
        };
        self.stored(setting).or(flag.map(u32::from)).filter(|value| *value > 0)
    }

    /// As [`Self::get`], but a flag counts only if a majority of the brokers responds, and they all have the same one.
    pub(crate) fn agreed(&self, setting: OnlineSetting) -> Option<u32> {
        let is_agreed = |report: Report| {
            report.brokers.len() > report.unreachable.len() && !report.differences.contains(setting.name())
        };
        self.get(setting).filter(|_| self.stored(setting).is_some() || is_agreed(self.report()))
    }

    /// The brokers that have no document store, if any other broker has one.
    pub(crate) fn without_document_store(&self) -> Vec<u32> {
        let Report { brokers, differences, .. } = self.report();
        let lacks = |it: &BrokerSettings| {
            differences.contains("document-store") && !it.settings.contains_key("document-store")
        };
        brokers.into_iter().filter(lacks).map(|it| it.node_id).collect()
    }

    /// Stores a value for all brokers. Without one, their flags apply again.
    pub(crate) fn set(&self, name: &str, value: Option<&str>) -> Result<(), MetadataError> {
        let setting = OnlineSetting::named(name)?;
        let parse = |text: &str| {
            text.trim().parse::<u32>().map_err(|_| format!("{name} must be a number of seconds"))
        };
        let value = value.map(parse).transpose()?;
        if value > Some(0) && self.config.backup.is_none() {
            return Err(format!("{name} needs a backup store; start the brokers with --backup-store").into());
        }
        self.metadata.update(&setting.entry(), |_| Ok(value.map(|it| it.to_string()).unwrap_or_default()))
    }

    fn own(&self) -> BrokerSettings {
        let (mut settings, mut shared) = (self.config.given.clone(), self.config.shared());
        for setting in OnlineSetting::ALL {
            let (name, value) = (setting.name().to_owned(), self.get(setting).unwrap_or(0).to_string());
            settings.extend(self.stored(setting).map(|_| (name.clone(), value.clone())));
            shared.insert(name, value);
        }
        BrokerSettings { node_id: self.view.node() - 1, settings, shared }
    }

    /// Requests the settings of all members, and updates the problem about their differences.
    pub(crate) fn report(&self) -> Report {
        let (view, own) = (&self.view, self.own());
        let members = view.map().placement().brokers().to_vec();
        let call = |broker: u32| {
            let node = BrokerId(broker).node();
            let is_able = view.is_reachable_broker(node) && view.known_level(node) >= Level::RELEASE_0_4;
            Some(self.rpc.as_ref().filter(|_| is_able)?.call(BrokerId(broker), &SettingsRequest))
        };
        let calls =
            Vec::from_iter(members.into_iter().filter(|it| *it != own.node_id).map(|it| (it, call(it))));
        let (mut brokers, mut unreachable) = (vec![own.clone()], Vec::new());
        for (broker, call) in calls {
            match call.and_then(|call| call.wait(PEER_TIMEOUT).ok()) {
                Some(settings) => brokers.push(settings),
                None => unreachable.push(broker),
            }
        }
        brokers.sort_by_key(|broker| broker.node_id);
        let differs = |(name, value): &(&String, &String)| {
            brokers.iter().any(|broker| broker.shared.get(*name).is_some_and(|other| other != *value))
        };
        let differences =
            BTreeSet::from_iter(own.shared.iter().filter(differs).map(|(name, _)| name.clone()));
        let message = (!differences.is_empty()).then(|| {
            let names = Vec::from_iter(differences.iter().map(String::as_str)).join(", ");
            format!(
                "these settings must be the same on all brokers, but are not: {names}; see `tidemill config`"
            )
        });
        view.problems().set(Problem::Settings, message);
        let cluster =
            OnlineSetting::ALL.into_iter().filter_map(|it| Some((it.name(), self.stored(it)?))).collect();
        Report { cluster, brokers, unreachable, differences }
    }
}
