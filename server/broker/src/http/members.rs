//! `/cluster/add-node` and `/cluster/remove-node`. The change is sent to the catalog, and the response follows its commit.
//! Partitions then move in the background. Repeating a request changes nothing and reports the remaining moves.

use std::time::Duration;

use serde_json::{Value, json};
use tidemill_core::time::Clock;
use tidemill_net::gossip::MemberState;
use tidemill_record::ClusterIntent;
use tidemill_record::value::{ClusterValue, Value as _};

use tidemill_cluster::{BROKER_COUNT_MAX, ReplicaPlacement, joined};

use super::ClusterRoutes;

/// Timeout for the catalog to commit a change.
const CHANGE_TIME: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// A change that is not committed is sent again, because it may have been lost or have raced with another one.
const RESEND_INTERVAL: Duration = Duration::from_millis(300);
/// The partition that stores the catalog.
const CATALOG_PARTITION: u32 = 1;

/// A change of the membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MemberChange {
    Add,
    Remove,
}

impl ClusterRoutes {
    /// The remaining moves as far as this broker knows, and what blocks each: a missing leader or target broker.
    pub(super) fn moves_left(&self, placement: &ReplicaPlacement) -> Value {
        let view = self.view();
        let led = view.live_leaders();
        let left = placement.moves_left(view.map().factors()).into_iter();
        let told = left.map(|(partition, to, from)| {
            let absent =
                to.iter().find(|broker| !from.contains(broker) && !view.is_reachable_broker(*broker + 1));
            let lacks = match absent {
                _ if !led.contains_key(&partition) => Some("a leader".to_owned()),
                absent => absent.map(|broker| format!("broker {broker}")),
            };
            json!({"partition": partition, "from": from, "to": to, "lacks": lacks})
        });
        told.collect()
    }

    /// Adds a broker (from 0) or removes it.
    pub(super) fn change_members(&self, node_id: u32, requested: MemberChange) -> Result<Value, String> {
        if self.is_alone() {
            return Err(
                "cannot add or remove brokers: this broker was created as a standalone broker (--cluster-size 1) and has \
                 no peer port"
                    .to_owned(),
            );
        }
        let clock = Clock::system();
        let began_ns = clock.monotonic_ns();
        let passed = |since_ns: u64| Duration::from_nanos(clock.monotonic_ns() - since_ns);
        let mut sent_ns: Option<u64> = None;
        loop {
            let placement = self.view().catalog().placement();
            // Repeating a removal is allowed, and reports the remaining moves.
            if requested == MemberChange::Remove && !placement.has_had(node_id) {
                let brokers = joined(placement.brokers());
                return Err(format!(
                    "broker {node_id} is not a member of the cluster; the members are: {brokers}"
                ));
            }
            let is_member = placement.brokers().contains(&node_id);
            if is_member == (requested == MemberChange::Add) {
                return Ok(json!({
                    "node": node_id, "brokers": placement.brokers(), "change": placement.change(),
                    "moves": self.moves_left(&placement),
                }));
            }
            if sent_ns.is_none() {
                self.check(node_id, requested, &placement)?;
            }
            if passed(began_ns) >= CHANGE_TIME {
                return Err(format!(
                    "partition {CATALOG_PARTITION}, which stores the cluster membership, did not commit the change \
                     within {} s; run the same command again to continue",
                    CHANGE_TIME.as_secs()
                ));
            }
            if sent_ns.is_none_or(|sent_ns| passed(sent_ns) >= RESEND_INTERVAL) {
                self.request_change(node_id, requested, &placement)?;
                sent_ns = Some(clock.monotonic_ns());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn check(
        &self,
        node_id: u32,
        requested: MemberChange,
        placement: &ReplicaPlacement,
    ) -> Result<(), String> {
        let map = self.view().map();
        if requested == MemberChange::Add {
            let peers = self.view().peers();
            let peer = peers.iter().find(|peer| peer.member.node == node_id.saturating_add(1));
            let is_reachable_broker = node_id == self.view().node() - 1
                || peer.is_some_and(|peer| peer.member.state == MemberState::Alive);
            if node_id >= BROKER_COUNT_MAX || !is_reachable_broker {
                return Err(format!(
                    "broker {node_id} is not reachable; start it with --join, --node-id {node_id} and --contact-points, \
                     and with the same --cluster-size, --partitions, --replication-factor and --cluster-name as the \
                     other brokers"
                ));
            }
            return Ok(());
        }
        let left = placement.brokers().len() as u32 - 1;
        let largest = map.factors().max_by_key(|(_, factor)| *factor);
        match largest.filter(|(_, factor)| *factor > left) {
            Some((partition, factor)) => Err(format!(
                "removing broker {node_id} would leave {left} broker(s), fewer than the replication factor of partition \
                 {partition} ({factor}); add another broker first"
            )),
            None => Ok(()),
        }
    }

    fn request_change(
        &self,
        node_id: u32,
        requested: MemberChange,
        placement: &ReplicaPlacement,
    ) -> Result<(), String> {
        let mut brokers = placement.brokers().to_vec();
        brokers.retain(|broker| *broker != node_id);
        if requested == MemberChange::Add {
            brokers.push(node_id);
            brokers.sort_unstable();
        }
        let (brokers, change) = (joined(&brokers), placement.change() as i64);
        let mut value = Vec::new();
        ClusterValue { change, brokers: &brokers, ..ClusterValue::default() }.put(&mut value);
        self.send_change(CATALOG_PARTITION, ClusterIntent::Change, value)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::mpsc::sync_channel;

    use tidemill_core::wake::waker;

    use super::*;
    use tidemill_cluster::{ClusterRow, ClusterView, Distribution, PartitionMap};

    use crate::http::ShardControl;

    /// Removing an unknown broker must fail, not report success and wait for unrelated moves.
    #[test]
    fn removal_fails_for_unknown_brokers_and_is_idempotent() {
        let map = PartitionMap::new(Distribution::new(3, 3, 2).unwrap(), 0, 1);
        let view = Arc::new(ClusterView::new(1, "h0:26500".into(), map));
        let row = ClusterRow { change: 1, brokers: vec![0, 1], first_partition: 4, ..ClusterRow::default() };
        view.catalog().learn_changes(vec![row]);
        let (transfers, changes) = (sync_channel(1).0, sync_channel(1).0);
        let way = ShardControl { transfers, changes, waker: waker().unwrap().1 };
        let routes = ClusterRoutes::new(view, vec![way]);
        let remove = |node_id| routes.change_members(node_id, MemberChange::Remove);
        assert_eq!(remove(9).unwrap_err(), "broker 9 is not a member of the cluster; the members are: 0,1");
        assert_eq!(remove(2).unwrap()["brokers"], json!([0, 1]));
    }
}
