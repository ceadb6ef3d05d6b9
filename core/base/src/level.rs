//! The formats that the brokers of a cluster have agreed on: wire frames, records, snapshots and log entries.
//!
//! A release reads the stored formats of all earlier ones. It writes only what every broker of its cluster can read: the
//! formats of the agreed level. The level of a cluster never falls, so an older release can come back until it rises.
//!
//! A broker never writes formats below [`Level::OLDEST`]. To add a level, add its release to [`RELEASES`], and write its
//! formats only once the [`AgreedLevel`] has reached it.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

/// The first release that knows each level.
const RELEASES: [&str; 6] = ["0.1.0", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0"];

/// A set of formats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(u8);

impl Level {
    /// The formats of the first release.
    pub const FIRST: Self = Self(0);
    /// The lowest level whose formats a broker writes. A cluster with a lower one reaches it when all brokers are upgraded.
    pub const OLDEST: Self = Self(4);
    /// The formats of release 0.6.
    pub const V0_6: Self = Self(5);
    /// The newest formats that this release knows.
    pub const LATEST: Self = Self(RELEASES.len() as u8 - 1);

    /// Its number, for storage and protocols.
    pub const fn number(self) -> u8 {
        self.0
    }

    /// The level that a peer must know when this one is agreed. Below the lowest level, a peer that knows no more than that
    /// one may still serve older brokers, which could not read what it receives.
    pub fn needed_of_peers(self) -> Self {
        if self < Self::OLDEST { Self(Self::OLDEST.0 + 1) } else { self }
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

    /// Raises the level; a lower one changes nothing.
    pub fn raise(&self, level: Level) {
        self.0.fetch_max(level.0, Ordering::AcqRel);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_know_the_levels_up_to_their_own() {
        for (version, release) in
            [("0.1.9", "0.1.0"), ("", "0.1.0"), ("0.2.0-rc1", "0.2.0"), ("0.5.0", "0.5.0")]
        {
            assert_eq!(Level::of_release(version).release(), release, "{version}");
        }
        assert_eq!(["0.10.0", "1.0.0"].map(Level::of_release), [Level::LATEST; 2]);
        assert_eq!(Level::of_release(env!("CARGO_PKG_VERSION")), Level::LATEST);
    }

    #[test]
    fn the_level_never_falls() {
        let earlier = Level::of_release("0.4.0");
        let agreed = AgreedLevel::new(earlier);
        let shared = agreed.clone();
        agreed.raise(Level::OLDEST);
        agreed.raise(earlier);
        assert_eq!(shared.get(), Level::OLDEST);
    }
}
