//! The way of a shard's frames to other brokers: commands for partitions, frames of clients for leaders, answers for
//! gateway threads. What cannot leave is dropped; its sender hears of it, or asks again.

use std::sync::Arc;

use tidemill_net::{PeerHub, SendError};
use tidemill_raft::NodeId;
use tidemill_raft::message::Message;

use super::coalesced_heartbeats::CoalescedHeartbeats;
use super::forwarded_requests::{Asked, ForwardedRequests};
use tidemill_cluster::ClusterView;
use tidemill_cluster::peer_frames::{ALL_GATEWAYS, PeerFrameKind, envelope};
use tidemill_partition::{Peers, ReplicaFrame};

fn kind_of(frame: ReplicaFrame) -> PeerFrameKind {
    match frame {
        ReplicaFrame::Consensus => PeerFrameKind::Consensus,
        ReplicaFrame::StateDigests => PeerFrameKind::StateDigests,
        ReplicaFrame::Bootstrap => PeerFrameKind::Bootstrap,
        ReplicaFrame::LagNotice => PeerFrameKind::LagNotice,
    }
}

/// What a frame is to a replica of its partition; `None` for frames that are not for replicas.
pub(super) fn replica_frame(kind: PeerFrameKind) -> Option<ReplicaFrame> {
    let all = [
        ReplicaFrame::Consensus,
        ReplicaFrame::StateDigests,
        ReplicaFrame::Bootstrap,
        ReplicaFrame::LagNotice,
    ];
    all.into_iter().find(|frame| kind_of(*frame) == kind)
}

/// A shard's connections to other brokers, and what is under way on them.
pub struct PeerRouting {
    /// The connections.
    pub hub: PeerHub,
    /// What is known of the cluster.
    pub view: Arc<ClusterView>,
    /// Brokers that notices are for.
    pub reachable: Vec<u32>,
    forwarded: ForwardedRequests,
    heartbeats: CoalescedHeartbeats,
}

/// Why a frame was not sent to another broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ForwardError {
    /// There is no leader, or no connection to it.
    Unreachable,
    /// As many frames wait for that broker as may wait.
    Busy,
}

impl PeerRouting {
    /// No leader is known yet.
    pub fn new(hub: PeerHub, view: Arc<ClusterView>) -> Self {
        Self {
            hub,
            view,
            reachable: Vec::new(),
            forwarded: ForwardedRequests::default(),
            heartbeats: CoalescedHeartbeats::default(),
        }
    }

    /// Hands a gateway thread's frame to a partition's leader. With a request, its answer is awaited.
    ///
    /// # Errors
    /// Nothing was sent.
    pub fn forward(
        &mut self,
        node: u32,
        partition: u32,
        (gateway, request_id): (u8, Option<i64>),
        tag: u32,
        frame: &[u8],
    ) -> Result<(), ForwardError> {
        if request_id.is_some() && self.forwarded.is_full() {
            return Err(ForwardError::Busy);
        }
        // What waited for a connection would be lost without a word when the broker is gone for long.
        let losses = self.hub.losses(node).ok_or(ForwardError::Unreachable)?;
        let parts: [&[u8]; 2] = [&envelope(gateway, tag), frame];
        self.hub.send(node, partition, PeerFrameKind::ForwardedRequest.number(), &parts).map_err(
            |error| match error {
                SendError::Full => ForwardError::Busy,
                SendError::Unknown | SendError::TooLarge => ForwardError::Unreachable,
            },
        )?;
        if let Some(request_id) = request_id {
            self.forwarded.add((gateway, request_id), Asked { node, losses }, partition);
        }
        Ok(())
    }

    /// The answer to a forwarded request is here.
    pub fn answered(&mut self, gateway: u8, request_id: i64) {
        self.forwarded.remove((gateway, request_id));
    }

    /// Hands a frame to a gateway thread of another broker.
    pub fn answer(&mut self, node: u32, partition: u32, gateway: u8, tag: u32, parts: [&[u8]; 2]) -> bool {
        let parts: [&[u8]; 3] = [&envelope(gateway, tag), parts[0], parts[1]];
        self.hub.send(node, partition, PeerFrameKind::Answer.number(), &parts).is_ok()
    }

    /// Hands a notice to all gateway threads of all other brokers.
    pub fn tell_all(&mut self, tag: u32, frame: &[u8]) {
        let head = envelope(ALL_GATEWAYS, tag);
        for node in &self.reachable {
            // Pollers look again by themselves.
            let _ = self.hub.send(*node, 0, PeerFrameKind::Answer.number(), &[&head, frame]);
        }
    }

    /// Hands a partition's command to another partition's leader. Lost, it is sent again from the log.
    pub fn send_command(&mut self, node: u32, partition: u32, record: &[u8]) {
        let _ = self.hub.send(node, partition, PeerFrameKind::PartitionCommand.number(), &[record]);
    }

    /// Requests whose broker is gone, or leads no more and does not answer: what became of them is unknown.
    pub fn take_lost(&mut self, now_ns: u64, lost: &mut Vec<(u8, i64)>) {
        let (hub, leaders) = (&self.hub, self.view.leaders());
        self.forwarded.take_lost(now_ns, leaders, |node| hub.losses(node), lost);
    }

    /// When [`PeerRouting::take_lost`] has something to do.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        self.hub.next_deadline_ns().into_iter().chain(self.forwarded.next_deadline_ns()).min()
    }

    /// Makes connections to all brokers, so that commands find them.
    pub fn preconnect(&mut self) {
        for node in &self.reachable {
            if !self.hub.is_connected(*node) && self.hub.waiting_bytes(*node) == 0 {
                let _ = self.hub.send(*node, 0, PeerFrameKind::Ping.number(), &[]);
            }
        }
    }
}

impl Peers for PeerRouting {
    fn send(&mut self, to: NodeId, partition: u32, frame: ReplicaFrame, parts: &[&[u8]]) -> bool {
        let Ok(node) = u32::try_from(to.get()) else { return false };
        self.hub.send(node, partition, kind_of(frame).number(), parts).is_ok()
    }

    fn gather(&mut self, partition: u32, message: &Message) -> bool {
        self.heartbeats.take(&self.hub, partition, message)
    }

    fn send_gathered(&mut self) {
        self.heartbeats.send(&mut self.hub);
    }
}
