//! The releases of brokers, which they tell by gossip: `0.6.0+0.5.0` for a broker of 0.6.0 that uses the formats of 0.5.0. A
//! broker with a zone appends it, as in `0.5.0+0.5.0+west`. A candidate then appends `+new=TOKEN-PROPOSAL`,
//! after an empty zone if it has none. Other flags are ignored.

use tidemill_core::level::Level;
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
    /// Its announcement, while it belongs to no cluster.
    pub candidate: Option<Announcement>,
}

impl crate::ClusterView {
    /// The version string that this broker announces.
    pub fn announced_release(&self) -> String {
        if let Some(Announcement { token, proposal }) = self.candidate() {
            // Peers raise their level to the announced one, and it is not known yet whether they can.
            let release = Release::own(Level::FIRST, Some(self.zone().unwrap_or_default()));
            return format!("{release}+new={token:x}-{proposal:x}");
        }
        Release::own(self.level().get(), self.zone())
    }
}

impl Release {
    /// What this broker tells of itself.
    pub fn own(agreed: Level, zone: Option<&str>) -> String {
        let version = env!("CARGO_PKG_VERSION");
        match zone {
            Some(zone) => format!("{version}+{agreed}+{zone}"),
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
        assert!(of("0.4.0+0.4.0").0 < Level::OLDEST);
        assert_eq!(of(&Release::own(Level::OLDEST, None)), (Level::LATEST, Level::OLDEST));
        assert_eq!(of(&Release::own(Level::LATEST, Some("west"))), (Level::LATEST, Level::LATEST));
    }
}
