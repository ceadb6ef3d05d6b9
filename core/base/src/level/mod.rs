//! The formats that the brokers of a cluster have agreed on: wire frames, records, snapshots and log entries.
//!
//! A release reads the formats of all earlier ones. It writes only what every broker of its cluster can read: the
//! formats of the agreed level. The level of a cluster never falls, so an older release can come back until it rises.
//!
//! Code never compares releases. Whatever writes something new asks for its [`Capability`] first. To add a level, add a
//! constant and its release in [`RELEASES`], and change `LATEST`.

mod capabilities;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

pub use capabilities::Capability;

/// The first release that knows each level.
const RELEASES: [&str; 5] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0"];

/// What a client is told whose request needs a later level.
pub const UPGRADE_UNFINISHED: &str = "Brokers of an earlier release could not read what follows from this request. Run \
     `tidemill cluster upgrade --finish` when all brokers run the new release, then try again";

/// A set of formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(u8);

impl Level {
    /// The formats of release 0.1.
    pub const RELEASE_0_1: Self = Self(0);
    /// The formats of release 0.2.
    pub const RELEASE_0_2: Self = Self(1);
    /// The formats of release 0.3.
    pub const RELEASE_0_3: Self = Self(2);
    /// The formats of release 0.4.
    pub const RELEASE_0_4: Self = Self(3);
    /// The formats of release 0.5.
    pub const RELEASE_0_5: Self = Self(4);
    /// The newest formats that this release knows.
    pub const LATEST: Self = Self::RELEASE_0_5;

    /// The oldest release whose brokers can run beside this one. The stored formats of all releases are read.
    pub const OLDEST_PEER: Self = Self(Self::LATEST.0 - 1);

    /// The level with this number; `None` when this release does not know it.
    pub const fn from_number(number: u8) -> Option<Self> {
        if number <= Self::LATEST.0 { Some(Self(number)) } else { None }
    }

    /// Whether all releases that know this level support a capability.
    #[inline]
    pub const fn has(self, capability: Capability) -> bool {
        self.0 >= capability.level().0
    }

    /// Its number, for storage and protocols.
    pub const fn number(self) -> u8 {
        self.0
    }

    /// The first release that knows it.
    pub const fn release(self) -> &'static str {
        RELEASES[self.0 as usize]
    }

    /// The newest level that a release knows, given its version such as `0.2.1`. An unreadable version counts as the
    /// first release.
    pub fn of_release(version: &str) -> Self {
        let key = |version: &str| {
            let mut numbers = version.split(['.', '-', '+']).map_while(|part| part.parse::<u32>().ok());
            (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0))
        };
        let known = RELEASES.iter().rposition(|release| key(release) <= key(version)).unwrap_or(0);
        Self(known as u8)
    }
}

impl fmt::Display for Level {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(self.release())
    }
}

const _: () = assert!(Level::LATEST.0 as usize + 1 == RELEASES.len(), "each level has its release");

/// The agreed level of a running broker. All clones share it.
#[derive(Clone, Debug)]
pub struct AgreedLevel(Arc<AtomicU8>);

impl AgreedLevel {
    /// Starts at `level`.
    pub fn new(level: Level) -> Self {
        Self(Arc::new(AtomicU8::new(level.0)))
    }

    /// The current level.
    pub fn get(&self) -> Level {
        Level(self.0.load(Ordering::Acquire))
    }

    /// Whether all brokers support a capability.
    pub fn has(&self, capability: Capability) -> bool {
        self.get().has(capability)
    }

    /// Raises the level; a lower one changes nothing.
    pub fn raise(&self, level: Level) {
        self.0.fetch_max(level.0, Ordering::AcqRel);
    }
}

impl Default for AgreedLevel {
    /// The newest formats.
    fn default() -> Self {
        Self::new(Level::LATEST)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_know_the_levels_up_to_their_own() {
        for (version, level) in [
            ("0.1.0", Level::RELEASE_0_1),
            ("0.1.9", Level::RELEASE_0_1),
            ("", Level::RELEASE_0_1),
            ("0.2.0", Level::RELEASE_0_2),
            ("0.2.0-rc1", Level::RELEASE_0_2),
            ("0.10.0", Level::LATEST),
            ("1.0.0", Level::LATEST),
        ] {
            assert_eq!(Level::of_release(version), level, "{version}");
        }
        assert_eq!(Level::of_release(env!("CARGO_PKG_VERSION")), Level::LATEST);
        assert_eq!(Level::from_number(Level::LATEST.number() + 1), None);
    }

    #[test]
    fn the_level_never_falls() {
        let agreed = AgreedLevel::new(Level::RELEASE_0_1);
        let shared = agreed.clone();
        agreed.raise(Level::RELEASE_0_2);
        agreed.raise(Level::RELEASE_0_1);
        assert_eq!(shared.get(), Level::RELEASE_0_2);
    }
}
