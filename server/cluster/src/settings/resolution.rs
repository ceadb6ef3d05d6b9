//! Computes the settings that are in effect from the overrides, the members' registrations and the stored values.
//!
//! An override wins, except that its patterns are added to the others. Otherwise each member votes with its flag, or else with
//! the stored value, or else with its own default. The [`Rule`] of the setting picks the result, which is stored in turn. An
//! omitted flag therefore changes nothing, and a weaker value applies only when all members have it.

use std::collections::BTreeSet;

use tidemill_record::masks::Masks;

use super::declarations::{ClusterSettings, Rule, Setting};
use super::values::Patterns;
use super::{Access, INHERITS_KEY, SettingValues};
use crate::capacity::RESOURCES_KEY;
use crate::removed_masks;

/// Everything that determines a broker's settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Inputs {
    /// This broker's registration.
    pub own: SettingValues,
    /// The registrations of the other members; an empty one if it is unknown.
    pub peers: Vec<SettingValues>,
    /// The registrations of the running spare brokers. They have no vote, but they serve clients.
    pub spares: Vec<SettingValues>,
    pub overrides: SettingValues,
    /// The result of the last vote, and the [removed masks](removed_masks).
    pub stored: SettingValues,
    pub knowledge: Knowledge,
    /// Whether the other members are those of the original of an isolated copy.
    pub is_isolated: bool,
    pub serves_proxies: bool,
}

/// How much a broker knows of its cluster's settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Knowledge {
    /// It belongs to no cluster yet.
    NoCluster,
    /// It has never received them.
    Nothing,
    /// It has the copy from its last run.
    Copy,
    /// It uses what it has.
    #[default]
    Enough,
}

/// The value in a registration, unless its broker was not given one.
pub(super) fn flag_of<'a>(name: &str, registration: &'a SettingValues) -> Option<&'a String> {
    let inherits = registration.get(INHERITS_KEY).is_some_and(|names| names.split(',').any(|it| it == name));
    registration.get(name).filter(|_| !inherits)
}

impl Inputs {
    fn members(&self) -> impl Iterator<Item = &SettingValues> {
        self.peers.iter().chain([&self.own])
    }

    /// The value without an override; `None` if no member has one.
    pub fn vote(&self, setting: &Setting) -> Option<String> {
        let name = setting.name();
        let stored = self.stored.get(&name);
        let votes = self.members().filter_map(|it| match flag_of(&name, it) {
            Some(flag) => Some((flag, true)),
            None => Some((stored.or(it.get(&name))?, false)),
        });
        match setting.rule {
            Rule::Compared => self.own.get(&name).cloned(),
            Rule::Safest(rank) => votes
                .max_by_key(|(text, is_flag)| (rank(text), Some(*text) == stored, *is_flag, *text))
                .map(|(text, _)| text.clone()),
            Rule::Union => votes.map(|(text, _)| text.clone()).reduce(|one, other| union(&one, &other)),
        }
    }

    fn value(&self, setting: &Setting) -> Option<String> {
        match (self.overrides.get(&setting.name()), setting.rule) {
            (Some(forced), Rule::Union) => Some(union(forced, &self.vote(setting).unwrap_or_default())),
            (Some(forced), _) => Some(forced.clone()),
            (None, _) => self.vote(setting),
        }
    }

    /// The values to store. While a member is unknown, a first value is stored only if it protects more than the default.
    pub fn result(&self) -> SettingValues {
        let (mut result, is_complete) = (self.stored.clone(), self.is_complete());
        for setting in Setting::ALL.iter().filter(|it| it.is_stored()) {
            let is_settled = is_complete || result.contains_key(&setting.name());
            let value = self.vote(setting).filter(|it| is_settled || setting.is_safer(it, setting.default));
            result.extend(value.map(|it| (setting.name(), it)));
        }
        result
    }

    /// Whether all members have registered.
    pub fn is_complete(&self) -> bool {
        self.peers.iter().all(|it| it.contains_key(INHERITS_KEY))
    }

    /// The settings without an override for which a member was given another value than the one in effect. This includes
    /// those that brokers only compare, such as the names of their sinks.
    fn differences(&self) -> BTreeSet<String> {
        let names = BTreeSet::from_iter(self.members().flat_map(SettingValues::keys));
        let differs = |name: &&String| {
            let value = Setting::named(name).map_or_else(|| self.own.get(*name).cloned(), |it| self.vote(it));
            !self.is_isolated
                && !self.overrides.contains_key(*name)
                && ![INHERITS_KEY, RESOURCES_KEY].contains(&name.as_str())
                && value.is_some_and(|it| {
                    self.members().filter_map(|of| flag_of(name, of)).any(|flag| *flag != it)
                })
        };
        // What protects the endpoints counts as a broker runs it, whether it was given or inherited.
        let is_unequal = |setting: &&Setting| {
            let (name, value) = (setting.name(), self.vote(setting));
            let mut running = self.members().chain(&self.spares).filter_map(|it| it.get(&name));
            !self.is_isolated && running.any(|it| Some(it) != value.as_ref())
        };
        let unequal = Setting::ALL.iter().filter(|it| !it.is_online).filter(is_unequal).map(Setting::name);
        names.into_iter().filter(differs).cloned().chain(unequal).collect()
    }

    pub fn resolve(&self) -> ClusterSettings {
        let texts = Setting::ALL.iter().filter_map(|it| Some((it.name(), self.value(it)?))).collect();
        let settings = ClusterSettings::of(&texts);
        let masks = Masks {
            masked: Vec::from_iter(settings.history_mask.0.clone()),
            left_out: Vec::from_iter(settings.history_leave_out.0.clone()),
        };
        ClusterSettings {
            removed_masks: removed_masks::read(&self.stored, &masks),
            masks,
            is_pending: self.knowledge != Knowledge::Enough,
            differences: self.differences(),
            ..settings
        }
    }

    /// Compares the cluster's protection with that of this process, where it was not given explicitly.
    pub fn access(&self) -> Access {
        let running = |it: &'static Setting| {
            self.own.get(&it.name()).filter(|_| flag_of(&it.name(), &self.own).is_none()).map(|own| (it, own))
        };
        let inherited = Vec::from_iter(Setting::ALL.iter().filter(|it| !it.is_online).filter_map(running));
        let is_outdated = |(setting, own): &(&Setting, &String)| {
            self.vote(setting).is_some_and(|value| value != **own && !setting.is_safer(own, &value))
        };
        let is_open = |name: &str, value: &str| self.own.get(name).is_some_and(|it| it == value);
        match self.knowledge {
            _ if inherited.is_empty() => Access::Allowed,
            Knowledge::NoCluster => Access::Starting,
            // The log after a backup may have changed the method, but the backup's own is enough to describe the broker.
            Knowledge::Nothing if self.stored.contains_key("auth") && !inherited.iter().any(is_outdated) => {
                Access::Starting
            }
            Knowledge::Nothing => Access::Unknown,
            _ if inherited.iter().any(is_outdated) => Access::Outdated,
            _ if !self.serves_proxies
                && flag_of("auth", &self.own).is_none()
                && is_open("auth", "none")
                && is_open("tls-client-auth", "optional") =>
            {
                Access::Local
            }
            _ => Access::Allowed,
        }
    }
}

fn union(one: &str, other: &str) -> String {
    Patterns::of(&format!("{one},{other}")).to_string()
}
