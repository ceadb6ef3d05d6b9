//! Keeps a congested connection from being mistaken for a failed broker.
//!
//! Heartbeats and gossip share their connection with log entries, so a large entry on a slow link delays them. The
//! receiver sees that data is still arriving. It extends its own timeouts, and notifies the sender, which is waiting
//! for responses to the delayed messages.

use tidemill_cluster::peer_frames::{CONGESTION, PeerFrameKind};
use tidemill_raft::NodeId;

use super::BrokerShard;

impl BrokerShard {
    /// Handles the congestion that this shard's connections have detected.
    pub(super) fn report_congestion(&mut self) {
        while let Some(remote) = self.outbound.remote()
            && let Some(node) = remote.hub.take_congested()
        {
            let leader = NodeId::new(u64::from(node));
            let followers = self.partitions.iter().filter(|it| it.leadership().leader == leader);
            // Partition 0 is the address of gossip. A lost notification is followed by the next one.
            for partition in followers.map(|it| it.id()).chain([0]) {
                let _ = remote.hub.send(node, partition, PeerFrameKind::Ping.number(), &[CONGESTION]);
            }
            self.on_congestion(node);
        }
    }

    /// A connection to or from this broker is congested.
    pub(super) fn on_congestion(&mut self, node: u32) {
        for partition in &mut self.partitions {
            partition.note_congestion(NodeId::new(u64::from(node)));
        }
        if let Some(gossip) = self.cluster.as_mut().and_then(|cluster| cluster.gossip.as_mut()) {
            gossip.note_congestion(node);
        }
    }
}
