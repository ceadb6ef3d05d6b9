//! The settings of the history, which protect data and therefore apply to the whole cluster even if its brokers disagree.
//!
//! Each member votes for a value, and the safest vote applies: all masks, the longest retention and the highest mode. The
//! result is stored in the metadata store. A broker without the flag votes for that stored value, so it *inherits* it.
//!
//! A data directory that was once started with the flag votes for the default instead, if that is safer. An omitted flag
//! therefore never deletes or exposes data. The mode is always inherited, because omitting it has never changed it.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_record::masks::{Masks, RemovedMasks};

use crate::{
    ClusterView, LogEnds, Metadata, MetadataError, MetadataWriter, OnlineSetting, SettingValues,
    SharedSettings, removed_masks,
};

/// The longest retention of documents and the history: a hundred years.
pub const DAYS_MAX: usize = 36_500;
/// The modes of the history, from the one that stores least.
pub const HISTORY_MODES: [&str; 4] = ["off", "counts", "sampled", "full"];
/// The key in a broker's registration that lists the settings which it inherits.
pub const INHERITS_KEY: &str = "inherits";
/// The metadata entry with the result of the last vote. It omits settings that have always had their defaults.
const INHERITED_ENTRY: &str = "inherited-settings";

/// The effective settings of the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistorySettings {
    /// One of [`HISTORY_MODES`].
    pub mode: String,
    /// The retention in days.
    pub days: u32,
    /// The variables to hide.
    pub masks: Masks,
    /// The variables to hide when older records are stored or exported.
    pub removed_masks: RemovedMasks,
    /// Whether the cluster may have safer values. No variable may be shown or stored then, and nothing may expire.
    pub is_pending: bool,
}

impl Default for HistorySettings {
    fn default() -> Self {
        let (masks, removed_masks) = Default::default();
        Self { mode: "full".to_owned(), days: 30, masks, removed_masks, is_pending: false }
    }
}

impl HistorySettings {
    /// The time between two checks whether the settings are still pending.
    pub const POLL_INTERVAL: Duration = Duration::from_millis(5);
    /// The number of checks after which a request fails. They take longer than a broker waits before it uses its own copy.
    pub const POLL_COUNT_MAX: usize = 2_400;
    /// The error message of such a request.
    pub const PENDING: &str = "this broker has not received the cluster's masks from partition 1 yet";

    /// The masks for the record at a position.
    pub fn masks_at(&self, partition: PartitionId, position: i64) -> Cow<'_, Masks> {
        self.removed_masks.at(partition, position, &self.masks)
    }

    /// Whether a mask applies to any record.
    pub fn has_masks(&self) -> bool {
        !self.masks.is_empty() || !self.removed_masks.0.is_empty()
    }

    /// Whether the mode is `off`.
    pub fn is_off(&self) -> bool {
        self.mode == HISTORY_MODES[0]
    }
}

/// The facts about inherited settings that a data directory stores.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SettingsRecord {
    /// The settings that the directory no longer inherits.
    pub flags: BTreeSet<String>,
    /// A copy of the cluster's values.
    pub inherited: SettingValues,
}

/// The canonical form of a comma-separated list of patterns.
pub fn pattern_list(text: &str) -> String {
    Vec::from_iter(BTreeSet::from_iter(patterns(text))).join(",")
}

fn patterns(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|pattern| !pattern.is_empty())
}

impl OnlineSetting {
    /// The settings of the history.
    pub const INHERITED: [Self; 4] =
        [Self::History, Self::HistoryDays, Self::HistoryLeaveOut, Self::HistoryMask];

    /// Whether it is one of [`Self::INHERITED`].
    pub fn is_inherited(self) -> bool {
        Self::INHERITED.contains(&self)
    }

    /// Whether its value is a list of patterns.
    pub fn is_list(self) -> bool {
        matches!(self, Self::HistoryLeaveOut | Self::HistoryMask)
    }

    /// The value of an inherited setting that loses and exposes no more data than either of these.
    pub fn safer(self, one: String, other: String) -> String {
        match self {
            Self::History => {
                std::cmp::max_by_key(one, other, |it| HISTORY_MODES.iter().position(|mode| mode == it))
            }
            Self::HistoryDays => std::cmp::max_by_key(one, other, |it| it.parse::<u32>().ok()),
            _ => pattern_list(&format!("{one},{other}")),
        }
    }

    /// Whether the default would delete or expose data that this value protects.
    fn is_protective(self, value: &str) -> bool {
        self.safer(value.to_owned(), self.default_value()) != self.default_value()
    }

    fn default_value(self) -> String {
        match self {
            Self::History => HistorySettings::default().mode,
            Self::HistoryDays => HistorySettings::default().days.to_string(),
            _ => String::new(),
        }
    }
}

/// The value in a registration, unless its broker inherits the setting or runs release 0.4.
fn flag_of(setting: OnlineSetting, values: &SettingValues) -> Option<&String> {
    let inherits =
        values.get(INHERITS_KEY).is_some_and(|names| patterns(names).any(|it| it == setting.name()));
    values.get(setting.name()).filter(|_| !inherits)
}

/// A registration that release 0.4 has left omits the settings of the history. A broker that has none, as in the simulator,
/// has no vote.
fn registers_votes(registration: &SettingValues) -> bool {
    registration.contains_key(INHERITS_KEY) || !registration.contains_key("auth")
}

/// The cluster's stored values and the members' registrations, from which the effective settings are computed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Inheritance {
    inherited: SettingValues,
    /// The registrations of the other members; an empty one if it is unknown.
    peers: Vec<SettingValues>,
    is_pending: bool,
    /// Whether this process was started without a history.
    lacks_history: bool,
}

impl Inheritance {
    fn voters<'a>(&'a self, own: &'a SettingValues) -> impl Iterator<Item = &'a SettingValues> {
        self.peers.iter().chain([own])
    }

    /// An override replaces the votes. It does not remove the masks of flags, or inherited ones.
    pub(crate) fn resolve(
        &self,
        setting: OnlineSetting,
        own: &SettingValues,
        forced: Option<String>,
    ) -> Option<String> {
        let (name, safer) = (setting.name(), |one, other| setting.safer(one, other));
        if forced.is_some() && !setting.is_list() {
            return forced;
        }
        let votes = self
            .voters(own)
            .filter_map(|it| flag_of(setting, it).or(self.inherited.get(name)).or(it.get(name)));
        votes.cloned().chain(forced).reduce(safer)
    }

    /// The content that [`INHERITED_ENTRY`] should have.
    fn result(&self, own: &SettingValues) -> SettingValues {
        let mut result = self.inherited.clone();
        for setting in OnlineSetting::INHERITED {
            let (name, default) = (setting.name(), setting.default_value());
            let Some(mut value) = self.resolve(setting, own, None) else { continue };
            // An unknown member may turn out to vote for the default.
            if !result.contains_key(name) && self.voters(own).any(|it| !it.contains_key(name)) {
                value = setting.safer(value, default.clone());
                result.extend((value != default).then(|| (name.to_owned(), value)));
            } else if result.contains_key(name) || self.voters(own).any(|it| it.get(name) != Some(&default)) {
                result.insert(name.to_owned(), value);
            }
        }
        result
    }
}

impl SharedSettings {
    /// The effective settings of the history.
    pub fn history(&self) -> Arc<HistorySettings> {
        Arc::clone(&locked(&self.history))
    }

    pub(crate) fn update_history(&self) {
        // The lock keeps a thread with older inputs from storing its result last.
        let mut history = locked(&self.history);
        let value = |it: OnlineSetting| self.get(it).unwrap_or_else(|| it.default_value());
        let list = |it| patterns(&value(it)).map(str::to_owned).collect();
        let masks = Masks {
            masked: list(OnlineSetting::HistoryMask),
            left_out: list(OnlineSetting::HistoryLeaveOut),
        };
        let (mode, days) =
            (value(OnlineSetting::History), value(OnlineSetting::HistoryDays).parse().unwrap_or(u32::MAX));
        let inheritance = locked(&self.inheritance);
        let removed_masks = removed_masks::read(&inheritance.inherited, &masks);
        *history = Arc::new(HistorySettings {
            mode,
            days,
            masks,
            removed_masks,
            is_pending: inheritance.is_pending,
        });
    }

    fn change_inheritance(&self, change: impl FnOnce(&mut Inheritance)) {
        change(&mut locked(&self.inheritance));
        self.update_history();
    }

    /// Applies the record of the data directory, at the start. The settings are pending unless `is_current` is set.
    pub fn restore(&self, record: &SettingsRecord, has_peers: bool, is_current: bool) {
        let has_history = self.own().contains_key(OnlineSetting::History.name());
        // Until the votes are known, this broker's flag alone must not shorten the retention.
        let (days, mut peer) = (OnlineSetting::HistoryDays, SettingValues::new());
        if has_history && !is_current {
            peer.insert(days.name().to_owned(), days.default_value());
            peer.insert(INHERITS_KEY.to_owned(), days.name().to_owned());
        }
        let protects =
            |it: OnlineSetting| record.inherited.get(it.name()).is_some_and(|value| it.is_protective(value));
        self.stop_inheriting(|it| record.flags.contains(it.name()) && !protects(it));
        self.change_inheritance(|it| {
            (it.inherited, it.is_pending) = (record.inherited.clone(), has_history && !is_current);
            it.peers = Vec::from_iter(has_peers.then_some(peer));
        });
    }

    /// Makes this broker vote for the defaults of the selected settings if it has no flags for them.
    fn stop_inheriting(&self, is_selected: impl Fn(OnlineSetting) -> bool) {
        if let Some(names) = locked(&self.own).get_mut(INHERITS_KEY) {
            let kept = OnlineSetting::INHERITED
                .into_iter()
                .filter(|it| *it == OnlineSetting::History || !is_selected(*it));
            let kept = kept.map(OnlineSetting::name).filter(|name| patterns(names).any(|it| it == *name));
            *names = Vec::from_iter(kept).join(",");
        }
        self.update_history();
    }

    /// Ends [`HistorySettings::is_pending`].
    pub fn confirm_history(&self) {
        self.change_inheritance(|it| it.is_pending = false);
    }

    /// The record for the data directory; `None` while the settings are pending.
    pub fn record(&self) -> Option<SettingsRecord> {
        let (own, inheritance) = (self.own(), locked(&self.inheritance).clone());
        let flags = OnlineSetting::INHERITED.into_iter().filter(|it| flag_of(*it, &own).is_some());
        let flags = flags.map(|it| it.name().to_owned()).collect();
        (own.contains_key(OnlineSetting::History.name()) && !inheritance.is_pending)
            .then_some(SettingsRecord { flags, inherited: inheritance.inherited })
    }

    /// Records that this process has no history.
    pub fn set_lacks_history(&self) {
        locked(&self.inheritance).lacks_history = true;
    }

    /// Whether only a restart can give this broker the history that the cluster's mode requires.
    pub fn needs_restart(&self) -> bool {
        !self.history().is_off() && locked(&self.inheritance).lacks_history
    }

    /// The inherited settings without an override for which a member has voted for another value than the effective one.
    pub(crate) fn disputed(&self) -> impl Iterator<Item = &'static str> {
        let (own, inheritance) = (self.own(), locked(&self.inheritance).clone());
        let is_disputed = move |setting: &OnlineSetting| {
            let effective = inheritance.resolve(*setting, &own, None);
            self.override_of(*setting).is_none()
                && inheritance
                    .voters(&own)
                    .filter_map(|it| flag_of(*setting, it))
                    .any(|it| Some(it) != effective.as_ref())
        };
        OnlineSetting::INHERITED.into_iter().filter(is_disputed).map(OnlineSetting::name)
    }
}

fn inherited(metadata: &Metadata) -> SettingValues {
    metadata.get(INHERITED_ENTRY).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

impl ClusterView {
    /// Commits an override. An empty content deletes it.
    ///
    /// # Errors
    /// As for [`MetadataWriter::update`].
    pub fn put_override(
        &self,
        writer: &MetadataWriter,
        setting: OnlineSetting,
        content: &str,
    ) -> Result<(), MetadataError> {
        // A removed mask applies to older records only if it was stored before, and the reconciler may not have run yet.
        let with_masks = |metadata: &Metadata| {
            let (mut stored, keys) =
                (inherited(metadata), removed_masks::keys_of(&self.settings().history().masks));
            stored.extend(keys.into_iter().map(|key| (key, String::new())));
            stored
        };
        if setting.is_list() {
            writer.update(INHERITED_ENTRY, |it| {
                Ok(serde_json::to_string(&with_masks(it)).expect("texts are JSON"))
            })?;
        }
        writer.update(&setting.entry(), |it| match setting.is_list() && with_masks(it) != inherited(it) {
            true => Err("another request has just changed the masks; nothing was changed".to_owned().into()),
            false => Ok(content.to_owned()),
        })
    }

    /// Reads the members' votes from the confirmed metadata store. Returns whether all reachable members have registered.
    pub fn count_votes(&self) -> bool {
        let (metadata, placement) = (self.catalog().metadata(), self.catalog().placement());
        let others = Vec::from_iter(placement.brokers().iter().copied().filter(|it| *it != self.broker_id()));
        let votes = |id: &BrokerId| self.settings_of(*id).filter(registers_votes);
        let is_complete = others.iter().all(|id| votes(id).is_some() || !self.is_reachable_broker(*id));
        let peers = Vec::from_iter(others.iter().map(|id| votes(id).unwrap_or_default()));
        self.settings().change_inheritance(|it| (it.inherited, it.peers) = (inherited(&metadata), peers));
        is_complete
    }

    /// The METADATA PUT command that stores the result of [`Self::count_votes`]; `None` if the store has it. Without
    /// `has_heirs`, the entry is created only for a value that protects data.
    pub fn store_votes(&self, metadata: &Metadata, has_heirs: bool, ends: &LogEnds) -> Option<Vec<u8>> {
        let (own, inheritance) = (self.settings().own(), locked(&self.settings().inheritance).clone());
        let (mut result, masks) = (inheritance.result(&own), &self.settings().history().masks);
        if !inheritance.is_pending {
            let partition_count = self.map().last_partition() as usize;
            removed_masks::update(&mut result, masks, metadata.revision(), partition_count, ends);
        }
        let is_member = self.catalog().placement().brokers().contains(&self.broker_id());
        let protects =
            |it: &OnlineSetting| result.get(it.name()).is_some_and(|value| it.is_protective(value));
        let is_needed = has_heirs
            || !inheritance.inherited.is_empty()
            || !masks.is_empty()
            || OnlineSetting::INHERITED.iter().any(protects);
        (is_member && result != inheritance.inherited && is_needed).then(|| {
            metadata.put_command(INHERITED_ENTRY, &serde_json::to_string(&result).expect("texts are JSON"))
        })
    }

    /// Waits until the settings of the history are no longer pending. Returns `None` after a timeout, or if the broker stops.
    pub fn wait_for_history_settings(&self) -> Option<Arc<HistorySettings>> {
        for _ in 0..HistorySettings::POLL_COUNT_MAX {
            let settings = self.settings().history();
            if !settings.is_pending {
                return Some(settings);
            }
            if self.catalog().is_closed() {
                break;
            }
            std::thread::sleep(HistorySettings::POLL_INTERVAL);
        }
        None
    }
}

#[cfg(test)]
mod tests {

    use tidemill_core::time::Clock;
    use tidemill_net::gossip::RoleKind;
    use tidemill_record::masks::Shown;
    use tidemill_record::value::{MetadataValue, Value};

    use super::OnlineSetting::{History, HistoryDays, HistoryMask};
    use super::*;
    use crate::{CatalogContents, Condition, Distribution, PartitionMap};

    /// A broker without the flag.
    const INHERITS: &str = "inherits";
    /// A broker of release 0.4.
    const UNKNOWN: &str = "unknown";

    /// Asserts the effective value, the stored one, and whether a difference is reported.
    #[track_caller]
    fn check(
        setting: OnlineSetting,
        stored: Option<&str>,
        votes: &[&str],
        expected: (&str, Option<&str>, bool),
    ) {
        let name = setting.name().to_owned();
        let registration = |vote: &&str| match *vote {
            UNKNOWN => SettingValues::new(),
            INHERITS => {
                [(name.clone(), setting.default_value()), (INHERITS_KEY.to_owned(), name.clone())].into()
            }
            value => [(name.clone(), value.to_owned())].into(),
        };
        let settings = SharedSettings::default();
        settings.set_own(registration(&votes[0]));
        settings.change_inheritance(|it| {
            it.inherited = SettingValues::from_iter(stored.map(|value| (name.clone(), value.to_owned())));
            it.peers = votes[1..].iter().map(registration).collect();
        });
        let (effective, result) =
            (settings.get(setting).unwrap(), locked(&settings.inheritance).result(&settings.own()));
        assert_eq!(
            (&*effective, result.get(&name).map(String::as_str), settings.disputed().count() > 0),
            expected
        );
    }

    #[test]
    fn the_safest_vote_applies() {
        check(HistoryMask, None, &["", "card", "iban,pin"], ("card,iban,pin", Some("card,iban,pin"), true));
        check(HistoryDays, None, &["9", "100", "30"], ("100", Some("100"), true));
        check(HistoryDays, None, &["1", INHERITS, INHERITS], ("30", Some("30"), true));
        check(History, None, &["off", "sampled", "counts"], ("sampled", Some("sampled"), true));
        check(HistoryDays, None, &["30", INHERITS], ("30", None, false));
    }

    #[test]
    fn brokers_without_the_flag_keep_the_stored_value() {
        check(HistoryMask, Some("card"), &[INHERITS, INHERITS], ("card", Some("card"), false));
        check(History, Some("off"), &[INHERITS, "off"], ("off", Some("off"), false));
        check(HistoryDays, Some("365"), &["7", INHERITS], ("365", Some("365"), true));
        check(HistoryDays, Some("365"), &["7", "7"], ("7", Some("7"), false));
        check(HistoryMask, Some("card"), &["", ""], ("", Some(""), false));
    }

    #[test]
    fn unknown_members_cause_no_problem_and_prevent_a_stored_decrease() {
        check(HistoryDays, None, &["7", UNKNOWN], ("7", None, false));
        check(HistoryDays, Some("365"), &["7", UNKNOWN], ("365", Some("365"), true));
        check(HistoryMask, None, &["card", UNKNOWN], ("card", Some("card"), false));
    }

    #[test]
    fn a_broker_without_partition_1_does_not_shorten_the_retention() {
        let settings = SharedSettings::default();
        settings.set_own(
            [(History, "full"), (HistoryDays, "1")]
                .map(|(it, value)| (it.name().into(), value.into()))
                .into(),
        );
        settings.restore(&SettingsRecord::default(), true, false);
        assert!(settings.history().is_pending && settings.record().is_none());
        settings.confirm_history();
        assert_eq!(settings.history().days, 30);
    }

    #[test]
    fn a_removed_flag_returns_to_the_default_only_if_that_is_safer() {
        let after_removal = |setting: OnlineSetting, value: &str| {
            let (settings, name) = (SharedSettings::default(), setting.name().to_owned());
            settings.set_own(
                [(name.clone(), setting.default_value()), (INHERITS_KEY.to_owned(), name.clone())].into(),
            );
            let record =
                SettingsRecord { flags: [name.clone()].into(), inherited: [(name, value.to_owned())].into() };
            settings.restore(&record, false, true);
            settings.get(setting).unwrap()
        };
        assert_eq!([after_removal(HistoryDays, "90"), after_removal(HistoryDays, "7")], ["90", "30"]);
        assert_eq!(after_removal(HistoryMask, "card"), "card");
    }

    #[test]
    fn an_override_does_not_remove_the_masks_of_flags() {
        let settings = SharedSettings::default();
        let values = |mask: &str, days: &str| {
            [
                (HistoryMask.name().to_owned(), mask.to_owned()),
                (HistoryDays.name().to_owned(), days.to_owned()),
            ]
            .into()
        };
        settings.set_own(values("card", "365"));
        settings.set_overrides(values("iban", "7"));
        let history = settings.history();
        assert_eq!((history.masks.masked.join(","), history.days), ("card,iban".to_owned(), 7));

        settings.set_own([(INHERITS_KEY.to_owned(), HistoryMask.name().to_owned())].into());
        settings.change_inheritance(|it| it.inherited = values("pin", "365"));
        assert_eq!(settings.history().masks.masked, ["iban", "pin"]);
    }

    #[test]
    fn a_mask_that_is_removed_before_the_reconciler_runs_still_hides_older_records() {
        let map = PartitionMap::new(Distribution::new(1, 1, 1).unwrap(), BrokerId(0), 1);
        let view = Arc::new(ClusterView::new(String::new(), map));
        view.set_role(PartitionId::FIRST, RoleKind::Leader, Condition::Healthy);
        view.leaders().note(PartitionId::FIRST, BrokerId(0), 1);
        view.catalog().confirm();
        let committer = Arc::clone(&view);
        let commit = move |command: Vec<u8>| {
            let (old, put) = (committer.catalog().metadata(), MetadataValue::take(&command).unwrap());
            let revision = old.revision() as i64 + 1;
            let kept = old.values().filter(|it| it.name != put.name);
            let values = kept.chain((!put.content.is_empty()).then_some(MetadataValue { revision, ..put }));
            let metadata = Metadata::new(revision, values);
            committer.catalog().learn_contents(CatalogContents { metadata, ..Default::default() }, false);
        };
        let writer = MetadataWriter::new(Arc::clone(&view), commit, Clock::system());
        for content in ["card", "iban", ""] {
            view.put_override(&writer, HistoryMask, content).unwrap();
        }
        view.count_votes();
        let history = view.settings().history();
        assert!(history.masks.is_empty());
        let shown = ["card", "iban", "total"].map(|name| history.masks_at(PartitionId::FIRST, 1).of(name));
        assert_eq!(shown, [Shown::Masked, Shown::Masked, Shown::Whole]);
    }
}
