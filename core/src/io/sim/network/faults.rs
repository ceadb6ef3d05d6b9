//! Network faults that a scenario injects explicitly.

use std::net::IpAddr;

use super::SimNetwork;

/// Maximum delay between healing a link and the next retransmission.
const RETRANSMISSION_NS_MAX: u64 = 400_000_000;

impl SimNetwork {
    /// Blocks one direction between two nodes.
    pub fn cut_one_way(&self, from: IpAddr, to: IpAddr) {
        let mut state = self.lock();
        if state.cuts.insert((from, to)) {
            state.counts.cuts += 1;
        }
    }

    /// Blocks both directions between two nodes.
    pub fn cut(&self, one: IpAddr, other: IpAddr) {
        self.cut_one_way(one, other);
        self.cut_one_way(other, one);
    }

    /// Blocks all traffic between a node and `others`.
    pub fn isolate(&self, node: IpAddr, others: &[IpAddr]) {
        others.iter().filter(|other| **other != node).for_each(|other| self.cut(node, *other));
    }

    /// Unblocks both directions between two nodes. Waiting segments continue after a retransmission delay.
    pub fn heal(&self, one: IpAddr, other: IpAddr) {
        let mut state = self.lock();
        for (from, to) in [(one, other), (other, one)] {
            if state.cuts.remove(&(from, to)) {
                let until_ns = state.time.now_ns() + state.random.below(RETRANSMISSION_NS_MAX);
                state.clogged_until_ns.insert((from, to), until_ns);
            }
        }
    }

    /// Heals all links.
    pub fn heal_all(&self) {
        let cuts: Vec<_> = self.lock().cuts.iter().copied().collect();
        cuts.into_iter().for_each(|(from, to)| self.heal(from, to));
    }

    /// Resets all connections between two nodes. Returns their number.
    pub fn reset(&self, one: IpAddr, other: IpAddr) -> usize {
        let mut state = self.lock();
        let between = |ends: [IpAddr; 2]| ends == [one, other] || ends == [other, one];
        let broken: Vec<u64> = state
            .connections
            .iter()
            .filter(|(_, connection)| between(connection.ends.each_ref().map(|end| end.address.ip())))
            .map(|(id, _)| *id)
            .collect();
        broken.iter().for_each(|id| state.break_connection(*id));
        broken.len()
    }

    /// Ends a node's process or machine. Call this before dropping the node's `Io` and sockets. With `is_silent` (a
    /// power loss) peers notice nothing until they send to the restarted node. Otherwise (a killed process) their
    /// connections are reset.
    pub fn crash(&self, node: IpAddr, is_silent: bool) {
        let mut state = self.lock();
        let ids: Vec<u64> = state.connections.keys().copied().collect();
        for id in ids {
            let connection = state.connections.get_mut(&id).expect("just listed");
            let Some(end) = connection.ends.iter().position(|end| end.address.ip() == node) else { continue };
            if !is_silent {
                state.break_connection(id);
                continue;
            }
            connection.ends[end].is_forgotten = true;
            // The peer is not notified, and segments in transit to the node are lost.
            connection.ends[end].is_closed = true;
            connection.pipes[1 - end].segments.clear();
            if connection.ends[1 - end].is_closed {
                state.connections.remove(&id);
            }
        }
        state.listeners.retain(|address, _| address.ip() != node);
    }
}
