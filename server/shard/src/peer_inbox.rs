//! Dispatches the frames that arrive from other brokers.

use tidemill_core::exit::Fatal;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::io::Completion;
use tidemill_core::shard::Context;
use tidemill_core::time::Now;
use tidemill_raft::message::batch;
use tidemill_raft::message::codec::{self, FRAME_HEADER_BYTES};
use tidemill_record::Input;
use tidemill_record::frame::FrameKind;

use super::peer_routing::replica_frame;
use super::{BrokerShard, RequestOrigin};
use tidemill_cluster::peer_frames::{CONGESTION, PeerFrameKind, open_envelope};
use tidemill_partition::Partition;
use tidemill_raft::NodeId;

/// Copies of received frames, which are handled once the hub is no longer borrowed.
#[derive(Default)]
pub struct PeerInbox {
    bytes: Vec<u8>,
    frames: Vec<(BrokerId, u32, PeerFrameKind, usize)>,
}

impl PeerInbox {
    fn add(&mut self, (from, partition, kind): (BrokerId, u32, PeerFrameKind), body: &[u8]) {
        self.bytes.extend_from_slice(body);
        self.frames.push((from, partition, kind, body.len()));
    }
}

/// Whether a frame can make a replica vote, campaign or acknowledge entries.
fn is_for_consensus(kind: PeerFrameKind) -> bool {
    use PeerFrameKind::{Consensus, Failover, Heartbeats, TakeOver};
    matches!(kind, Consensus | Heartbeats | Failover | TakeOver)
}

/// Delivers a batch of heartbeats or heartbeat responses. Those for partitions of other shards go to the inbox.
fn on_heartbeats(partitions: &mut [Partition], inbox: &mut PeerInbox, from: BrokerId, body: &[u8], now: Now) {
    let read = batch::decode(body, |id, message| {
        match partitions.iter_mut().find(|partition| partition.id() == id) {
            Some(partition) => partition.on_heartbeat(NodeId::of(from), &message, now),
            None => {
                let mut body = [0; FRAME_HEADER_BYTES];
                codec::encode(id, &message, &mut body);
                inbox.add((from, id.get(), PeerFrameKind::Consensus), &body);
            }
        }
    });
    if let Err(error) = read {
        tracing::warn!(broker = from.get(), "cannot decode heartbeats from another broker: {error}");
    }
}

impl BrokerShard {
    /// Handles an I/O completion of a peer connection. Replicas read their messages in place. Other frames are copied,
    /// because their handlers may respond immediately, which is impossible while the hub is borrowed.
    pub(super) fn on_peer_completion(
        &mut self,
        context: &mut Context<'_>,
        completion: Completion,
    ) -> Result<(), Fatal> {
        let Some(cluster) = &mut self.cluster else { return Ok(()) };
        let mut inbox = std::mem::take(&mut cluster.inbox);
        let remote = self.outbound.remote().expect("its hub owns the completion");
        let (partitions, now) = (&mut self.partitions, context.clock.now());
        let reports = self.view.reports();
        remote.hub.on_completion(context.io, completion, &mut |frame| {
            let Some(from) = BrokerId::of_node(frame.from) else { return };
            let Some(kind) = PeerFrameKind::of_number(frame.kind) else {
                let (broker, partition, kind) = (from.get(), frame.partition, frame.kind);
                return tracing::warn!(broker, partition, kind, "ignoring a frame of an unknown kind");
            };
            if reports.holds_replicas(now.monotonic_ns) && is_for_consensus(kind) {
                return;
            }
            if kind == PeerFrameKind::Heartbeats {
                return on_heartbeats(partitions, &mut inbox, from, frame.body, now);
            }
            if let Some(replica_frame) = replica_frame(kind) {
                let here = partitions.iter_mut().find(|partition| partition.id().get() == frame.partition);
                if let Some(partition) = here {
                    return partition.on_peer(NodeId::of(from), replica_frame, frame.body, now);
                }
            }
            inbox.add((from, frame.partition, kind), frame.body);
        });
        let mut start = 0;
        for (from, partition, kind, length) in inbox.frames.drain(..) {
            let body = &inbox.bytes[start..start + length];
            if !self.pass_on(from, partition, kind, body) {
                self.on_broker_frame(context, (from, partition, kind), body);
                if kind == PeerFrameKind::ForwardedRequest {
                    self.submit_ahead(context)?;
                }
            }
            start += length;
        }
        inbox.bytes.clear();
        self.cluster.as_mut().expect("checked above").inbox = inbox;
        Ok(())
    }

    /// Passes a frame to the shard that serves its partition. Returns `false` if this shard should handle it. A frame
    /// can arrive at the wrong shard if its connection was established before this broker knew of the partition.
    fn pass_on(&mut self, from: BrokerId, partition: u32, kind: PeerFrameKind, body: &[u8]) -> bool {
        if partition == 0 || kind == PeerFrameKind::Answer || self.index_of(partition).is_some() {
            return false;
        }
        let Some(remote) = self.outbound.remote() else { return false };
        let shard = PartitionId::new(partition).map_or(0, |id| remote.view.map().shard_of(id));
        if shard == usize::from(remote.hub.settings().shard) {
            return false;
        }
        // If the ring is full, the frame is dropped, as if the network had lost it.
        self.outbound.pass_to_shard(shard, (from, partition, kind), body);
        true
    }

    /// Handles a peer frame that another shard has passed on.
    pub(super) fn on_passed(&mut self, context: &mut Context<'_>, bytes: &[u8]) {
        let (header, body) = bytes.split_first_chunk::<12>().expect("a passed frame has a header");
        let number = |at: usize| u32::from_le_bytes(header[at..at + 4].try_into().expect("four bytes"));
        let kind = PeerFrameKind::of_number(number(8) as u16).expect("the other shard knew the kind");
        self.on_broker_frame(context, (BrokerId(number(0)), number(4), kind), body);
    }

    fn on_broker_frame(
        &mut self,
        context: &mut Context<'_>,
        (from, partition, kind): (BrokerId, u32, PeerFrameKind),
        body: &[u8],
    ) {
        if let Some(replica_frame) = replica_frame(kind) {
            // The partition may not be open yet, or may have moved away. The sender retransmits if necessary.
            if let Some(index) = self.index_of(partition) {
                let now = context.clock.now();
                self.partitions[index].on_peer(NodeId::of(from), replica_frame, body, now);
            }
            return;
        }
        match kind {
            PeerFrameKind::PartitionCommand => self.on_sent_record(context, partition, body),
            PeerFrameKind::ForwardedRequest => {
                if !self.enqueue_overflow(from, partition, body) {
                    self.on_forwarded(context, from, partition, body);
                }
            }
            PeerFrameKind::Answer => self.on_response_frame(partition, body),
            PeerFrameKind::Gossip => {
                let now_ms = context.now.monotonic_ns / 1_000_000;
                if let Some(gossip) = self.cluster.as_mut().and_then(|cluster| cluster.gossip.as_mut()) {
                    gossip.on_frame(body, now_ms);
                }
            }
            PeerFrameKind::TakeOver => {
                if let Some(partition) = PartitionId::new(partition) {
                    self.take_over(partition, context.now.monotonic_ns);
                }
            }
            PeerFrameKind::Ping if body == CONGESTION => self.on_congestion(from),
            PeerFrameKind::Ping => {}
            PeerFrameKind::Topics => self.on_topics(from, partition, body),
            PeerFrameKind::ClusterChange | PeerFrameKind::MetadataPut => {
                self.on_catalog_command(context, (from, kind), body);
            }
            PeerFrameKind::Failover => self.on_failover_message(context, from, partition, body),
            PeerFrameKind::Question | PeerFrameKind::Reply => {
                let cluster = self.cluster.as_ref();
                // Other shards and simulated brokers have no port.
                let Some(port) = cluster.and_then(|cluster| cluster.rpc_port.as_ref()) else { return };
                match kind {
                    PeerFrameKind::Question => port.on_request(from, body),
                    _ => port.on_response(body),
                }
            }
            PeerFrameKind::Heartbeats
            | PeerFrameKind::Consensus
            | PeerFrameKind::StateDigests
            | PeerFrameKind::Bootstrap
            | PeerFrameKind::LagNotice => unreachable!("replica frames are handled above"),
        }
    }

    /// Handles a request that another broker has forwarded to a local partition.
    pub(super) fn on_forwarded(
        &mut self,
        context: &mut Context<'_>,
        broker: BrokerId,
        partition: u32,
        body: &[u8],
    ) {
        let Some((gateway, tag, frame)) = open_envelope(body) else { return };
        let origin = RequestOrigin { broker, gateway };
        match FrameKind::from_tag(tag) {
            Some(FrameKind::Command) => self.on_command(context, origin, frame),
            Some(FrameKind::Query) => self.on_query(context, origin, frame),
            Some(kind @ (FrameKind::StreamOpen | FrameKind::StreamCredit | FrameKind::StreamClose)) => {
                self.on_peer_stream(partition, kind, frame, context.now.monotonic_ns);
            }
            _ => tracing::warn!(
                broker = broker.get(),
                partition,
                tag,
                "ignoring a forwarded frame of an unknown kind"
            ),
        }
    }

    /// Passes another broker's response to a local gateway thread.
    fn on_response_frame(&mut self, partition: u32, body: &[u8]) {
        let Some((gateway, tag, frame)) = open_envelope(body) else { return };
        let is_kind = |kind: FrameKind| tag == kind as u32;
        let is_request =
            is_kind(FrameKind::Answer) || is_kind(FrameKind::Refusal) || is_kind(FrameKind::QueryAnswer);
        let id = Input::new(frame).take_signed();
        if let (true, Ok(id)) = (is_request, &id)
            && let Some(remote) = self.outbound.remote()
        {
            remote.on_response(gateway, *id);
        }
        if let (true, Ok(id), Some(partition)) = (is_kind(FrameKind::Push), &id, PartitionId::new(partition))
        {
            let origin = RequestOrigin { broker: self.outbound.broker_id(), gateway };
            self.credits.pushed(origin.global_id(*id), partition);
        }
        self.outbound.pass_to_gateway(gateway, tag, frame);
    }
}
