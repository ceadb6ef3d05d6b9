//! Chooses a relay for each broker that this one cannot reach directly.

use std::collections::BTreeMap;

use tidemill_core::ids::BrokerId;
use tidemill_net::Relay;

/// How long another broker must have had a connection that this one lacks. A restart or a crash causes a shorter difference.
const DETOUR_AFTER_NS: u64 = 2_000_000_000;
/// A list of links is outdated after this time.
const LINKS_NS_MAX: u64 = 3_000_000_000;

/// The direct connections of a broker, each with a number that changes when it may have lost frames.
pub(super) type Links = BTreeMap<BrokerId, u64>;

/// The links of this broker and of its peers.
#[derive(Debug, Default)]
pub(super) struct Relays {
    pub own: Links,
    /// The last list of each peer, and when it arrived.
    peers: BTreeMap<BrokerId, (Links, u64)>,
    /// For each broker that only others reach: one of them, and since when any does.
    detours: BTreeMap<BrokerId, (BrokerId, u64)>,
}

impl Relays {
    pub fn record(&mut self, broker: BrokerId, links: Links, now_ns: u64) {
        self.peers.insert(broker, (links, now_ns));
    }

    /// The relay for each broker that needs one. A relay is kept for as long as it works.
    pub fn choose(&mut self, me: BrokerId, now_ns: u64) -> BTreeMap<BrokerId, Relay> {
        self.peers.retain(|_, (_, heard_ns)| now_ns.saturating_sub(*heard_ns) < LINKS_NS_MAX);
        let before = std::mem::take(&mut self.detours);
        let mut relays = BTreeMap::new();
        for (via, (links, heard_ns)) in self.peers.iter().filter(|(via, _)| self.own.contains_key(via)) {
            for (target, failures) in links.iter().filter(|(it, _)| **it != me && !self.own.contains_key(it))
            {
                let (previous, since_ns) = before.get(target).copied().unwrap_or((*via, now_ns));
                if self.detours.contains_key(target) && previous != *via {
                    continue;
                }
                self.detours.insert(*target, (*via, since_ns));
                // The last list of a broker that has stopped proves nothing.
                if heard_ns.saturating_sub(since_ns) >= DETOUR_AFTER_NS {
                    let failures = failures.wrapping_add(links.get(&me).copied().unwrap_or(0));
                    relays.insert(*target, Relay { node: via.node(), failures });
                }
            }
        }
        relays
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relay_is_chosen_after_a_lasting_difference_and_kept_while_it_works() {
        let links = |brokers: &[u32]| Links::from_iter(brokers.iter().map(|it| (BrokerId(*it), 0)));
        let mut relays = Relays { own: links(&[2, 3]), ..Relays::default() };
        let mut choose = |second: u64, of_two: &[u32], of_three: &[u32]| {
            let now_ns = second * 1_000_000_000;
            relays.record(BrokerId(2), links(of_two), now_ns);
            relays.record(BrokerId(3), links(of_three), now_ns);
            let chosen = relays.choose(BrokerId(0), now_ns);
            Vec::from_iter(chosen.iter().map(|(target, it)| (target.get(), it.node - 1)))
        };
        assert_eq!(choose(0, &[0, 3], &[0, 1, 2]), []);
        assert_eq!(choose(2, &[0, 3], &[0, 1, 2]), [(1, 3)]);
        assert_eq!(choose(3, &[0, 1, 3], &[0, 1, 2]), [(1, 3)]);
        assert_eq!(choose(4, &[0, 1, 3], &[0, 2]), [(1, 2)]);
        assert_eq!(choose(5, &[0, 3], &[0, 2]), []);
        assert_eq!(choose(6, &[0, 1], &[0]), []);
        assert!(relays.choose(BrokerId(0), 8_500_000_000).is_empty(), "no later list has confirmed the link");
    }
}
