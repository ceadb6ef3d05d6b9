//! Heartbeats of many partitions to one shard of a broker, and the answers to them, in one frame a turn.

use tidemill_core::ids::PartitionId;
use tidemill_net::PeerHub;
use tidemill_raft::NodeId;
use tidemill_raft::message::Message;
use tidemill_raft::message::batch::Batch;

use tidemill_cluster::peer_frames::PeerFrameKind;

/// What gathers for one shard of one broker.
struct Gathering {
    node: u32,
    /// The hub's number for that shard; another one may come when this is empty.
    lane: u16,
    /// Whose shard it is: the first partition in it.
    partition: u32,
    batch: Batch,
}

/// What gathers in a turn.
#[derive(Default)]
pub struct CoalescedHeartbeats {
    gatherings: Vec<Gathering>,
}

impl CoalescedHeartbeats {
    /// Takes a heartbeat or an answer to one; `false` for anything else, and as long as the hub does not know which
    /// shard is behind the partition: it goes by itself then.
    pub fn take(&mut self, hub: &PeerHub, partition: u32, message: &Message) -> bool {
        let Ok(node) = u32::try_from(message.to.get()) else { return false };
        let (Some(lane), Some(id)) = (hub.lane(node, partition), PartitionId::new(partition)) else {
            return false;
        };
        let mut to_node = self.gatherings.iter().enumerate().filter(|(_, it)| it.node == node);
        let begun = to_node.clone().find(|(_, it)| it.lane == lane && !it.batch.is_empty());
        let usable = begun.or_else(|| to_node.find(|(_, it)| it.batch.is_empty()));
        let at = usable.map(|(at, _)| at).unwrap_or_else(|| {
            let batch = Batch::new(message.from, NodeId::new(u64::from(node)));
            self.gatherings.push(Gathering { node, lane, partition, batch });
            self.gatherings.len() - 1
        });
        let gathering = &mut self.gatherings[at];
        if gathering.batch.is_empty() {
            (gathering.lane, gathering.partition) = (lane, partition);
        }
        gathering.batch.push(id, message)
    }

    /// Hands over what has gathered. What the hub refuses is as good as lost: consensus repeats it.
    pub fn send(&mut self, hub: &mut PeerHub) {
        for gathering in self.gatherings.iter_mut().filter(|it| !it.batch.is_empty()) {
            let (node, partition) = (gathering.node, gathering.partition);
            let _ =
                hub.send(node, partition, PeerFrameKind::Heartbeats.number(), &[gathering.batch.finish()]);
            gathering.batch.clear();
        }
    }
}
