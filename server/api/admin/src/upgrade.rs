//! `/cluster/upgrade`: switches to the newest formats once no broker runs an earlier release. `/cluster` lists each broker's
//! release.

use std::time::Duration;

use tidemill_api::cluster::Formats;
use tidemill_cluster::Release;
use tidemill_core::ids::BrokerId;
use tidemill_core::level::Level;
use tidemill_core::time::Clock;

use super::ClusterRoutes;

/// Timeout for the brokers to persist the new feature level.
const AGREEMENT_TIME: Duration = Duration::from_secs(20);
/// How long an obstacle must last. Gossip takes a moment to settle after the last broker has restarted.
const GOSSIP_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl ClusterRoutes {
    /// The release of a broker; `None` if it was never seen.
    pub(super) fn release(&self, node_id: BrokerId) -> Option<Release> {
        let view = self.view();
        if node_id == view.broker_id() {
            let (version, agreed) = (env!("CARGO_PKG_VERSION").to_owned(), view.level().get());
            return Some(Release {
                candidate: view.candidate(),
                version,
                known: Level::LATEST,
                agreed,
                zone: self.view().zone().map(str::to_owned),
            });
        }
        let peers = view.peers();
        peers.iter().find(|peer| peer.broker == node_id).map(|peer| Release::of(&peer.member))
    }

    /// The current and newest formats, and what blocks the upgrade.
    pub(super) fn formats(&self) -> Formats {
        let agreed = self.view().level().get();
        let obstacles = if agreed < Level::LATEST { self.obstacles() } else { Vec::new() };
        Formats {
            in_use: agreed.release().to_string(),
            newest: Level::LATEST.release().to_string(),
            obstacles,
        }
    }

    /// Every broker in use must be reachable. It and every running spare must know the newest formats, or it could never
    /// rejoin.
    fn obstacles(&self) -> Vec<String> {
        let view = self.view();
        let mut brokers = std::collections::BTreeSet::from_iter(
            view.map().placement().brokers_in_use(view.map().factors()),
        );
        brokers.extend(view.peers().iter().map(|peer| peer.broker).filter(|broker| view.is_alive(*broker)));
        let obstacle = |node_id: BrokerId| match self.release(node_id).filter(|_| view.is_alive(node_id)) {
            None => Some(format!("broker {node_id} is not reachable")),
            Some(release) if release.known < Level::LATEST => {
                Some(format!("broker {node_id} runs Tidemill {}", release.version))
            }
            Some(_) => None,
        };
        brokers.into_iter().filter_map(obstacle).collect()
    }

    /// Switches all brokers to the newest formats, and waits until they have.
    pub(super) fn finish_upgrade(&self) -> Result<Formats, String> {
        let (view, newest) = (self.view(), Level::LATEST);
        let clock = Clock::system();
        let began_ns = clock.monotonic_ns();
        if view.level().get() < newest {
            let mut obstacles = self.obstacles();
            while !obstacles.is_empty() && Duration::from_nanos(clock.monotonic_ns() - began_ns) < GOSSIP_TIME
            {
                std::thread::sleep(POLL_INTERVAL);
                obstacles = self.obstacles();
            }
            if !obstacles.is_empty() {
                return Err(format!(
                    "cannot finish the upgrade: {}; all brokers must run Tidemill {newest} or later",
                    obstacles.join(", ")
                ));
            }
            view.catalog().raise_level(newest);
        }
        loop {
            let brokers = view.map().placement().brokers_in_use(view.map().factors());
            let is_behind =
                |node_id: &BrokerId| self.release(*node_id).is_none_or(|release| release.agreed < newest);
            let behind: Vec<String> =
                brokers.into_iter().filter(is_behind).map(|node_id| node_id.to_string()).collect();
            if behind.is_empty() {
                return Ok(self.formats());
            }
            if Duration::from_nanos(clock.monotonic_ns() - began_ns) >= AGREEMENT_TIME {
                return Err(format!(
                    "the cluster has switched to the formats of release {newest}, but these brokers have not confirmed \
                     the switch: {}; run the same command again to wait for them",
                    behind.join(", ")
                ));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use std::sync::Arc;

    use tidemill_cluster::{ClusterView, Distribution, PartitionMap, Peer};
    use tidemill_net::gossip::{Member, MemberState};

    use super::*;

    pub(crate) fn peer(broker: u32, state: MemberState, version: &str) -> Peer {
        let member = Member {
            node: BrokerId(broker).node(),
            incarnation: 1,
            state,
            peer_address: String::new(),
            gateway_address: String::new(),
            shard_count: 1,
            version: version.to_owned(),
        };
        Peer { broker: BrokerId(broker), member, status: None, addresses: Vec::new() }
    }

    /// A broker of an earlier release could never rejoin.
    #[test]
    fn an_upgrade_needs_all_brokers_reachable_and_upgraded() {
        let map = PartitionMap::new(Distribution::new(3, 3, 3).unwrap(), BrokerId(0), 1);
        let view = Arc::new(ClusterView::new("h0:26500".into(), map));
        let routes = ClusterRoutes::new(view.clone(), Vec::new());
        let (alive, own) = (MemberState::Alive, env!("CARGO_PKG_VERSION"));
        let refused = |peers: Vec<Peer>| {
            view.set_peers(peers);
            routes.finish_upgrade().unwrap_err()
        };
        let error = refused(vec![peer(1, alive, "0.5.0")]);
        assert!(error.contains("broker 1 runs Tidemill 0.5.0, broker 2 is not reachable"), "{error}");
        let error = refused(vec![peer(1, alive, own), peer(2, alive, own), peer(4, alive, "0.5.0")]);
        assert!(error.contains("broker 4 runs Tidemill 0.5.0"), "{error}");
        let error = refused(vec![peer(1, alive, own), peer(2, MemberState::Dead, own)]);
        assert!(error.contains("broker 2 is not reachable"), "{error}");
        assert!(view.catalog().placement().level() < Level::LATEST, "nothing was agreed on");
        // The thread that writes the data directory.
        view.level().raise(Level::LATEST);
        let agreed = Release::own(Level::LATEST, None);
        view.set_peers(vec![peer(1, alive, &agreed), peer(2, alive, &agreed)]);
        assert_eq!(routes.finish_upgrade().unwrap().in_use, Level::LATEST.release());
    }
}
