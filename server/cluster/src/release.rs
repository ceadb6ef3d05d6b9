//! The releases of brokers, which they tell by gossip: `0.2.0`, and `0.2.0+0.2.0` once the broker uses the formats of
//! 0.2.0. A broker with a zone appends it, as in `0.3.0+0.3.0+west`. A broker that has stored a change of the
//! cluster then appends `+changed`, after an empty zone if it has none, and a candidate appends `+new=TOKEN-PROPOSAL`.

use tidemill_core::level::{Capability, Level};
use tidemill_net::gossip::Member;
use tidemill_record::value::is_zone_name;

use crate::bootstrap::Announcement;

/// What a broker runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// Its version.
    pub version: String,
    /// The newest formats that it knows.
    pub known: Level,
    /// The formats that it uses.
    pub agreed: Level,
    /// Its zone.
    pub zone: Option<String>,
    /// Whether it has stored a change of the cluster.
    pub has_changes: bool,
    /// Its announcement, while it belongs to no cluster.
    pub candidate: Option<Announcement>,
}

impl crate::ClusterView {
    /// The version string that this broker announces.
    pub fn announced_release(&self) -> String {
        let agreed = self.level().get();
        if let Some(Announcement { token, proposal }) = self.candidate() {
            let release = Release::own(agreed, Some(self.zone().unwrap_or_default()));
            return format!("{release}+new={token:x}-{proposal:x}");
        }
        if self.map().placement_change() == 0 || !agreed.has(Capability::Layouts) {
            return Release::own(agreed, self.zone());
        }
        Release::own(agreed, Some(self.zone().unwrap_or_default())) + "+changed"
    }
}

impl Release {
    /// What this broker tells of itself.
    pub fn own(agreed: Level, zone: Option<&str>) -> String {
        let version = env!("CARGO_PKG_VERSION");
        match zone {
            Some(zone) => format!("{version}+{agreed}+{zone}"),
            None if agreed == Level::RELEASE_0_1 => version.to_owned(),
            None => format!("{version}+{agreed}"),
        }
    }

    /// What another broker has told.
    pub fn of(member: &Member) -> Self {
        let (version, agreed) = member.version.split_once('+').unwrap_or((&member.version, ""));
        let (agreed, zone) = agreed.split_once('+').unwrap_or((agreed, ""));
        let (zone, flags) = zone.split_once('+').unwrap_or((zone, ""));
        let candidate = flags.split('+').find_map(|flag| {
            let (token, proposal) = flag.strip_prefix("new=")?.split_once('-')?;
            let number = |text| u64::from_str_radix(text, 16).ok();
            Some(Announcement { token: number(token)?, proposal: number(proposal)? })
        });
        Self {
            candidate,
            has_changes: flags.split('+').any(|flag| flag == "changed"),
            zone: is_zone_name(zone).then(|| zone.to_owned()),
            version: version.to_owned(),
            known: Level::of_release(version),
            agreed: Level::of_release(agreed),
        }
    }
}

#[cfg(test)]
mod tests {
    use tidemill_net::gossip::MemberState;

    use super::*;
    use crate::test_peer;

    #[test]
    fn brokers_tell_what_they_know_and_use() {
        let of = |version: &str| {
            let member = test_peer(1, MemberState::Alive, Vec::new()).member;
            let Release { known, agreed, .. } =
                Release::of(&Member { version: version.to_owned(), ..member });
            (known, agreed)
        };
        assert_eq!(of("0.1.0"), (Level::RELEASE_0_1, Level::RELEASE_0_1));
        assert_eq!(of(&Release::own(Level::RELEASE_0_1, None)), (Level::LATEST, Level::RELEASE_0_1));
        assert_eq!(of(&Release::own(Level::LATEST, Some("west"))), (Level::LATEST, Level::LATEST));
    }
}
