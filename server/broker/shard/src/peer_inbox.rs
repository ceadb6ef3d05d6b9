//! Frames of other brokers.

use tidemill_core::exit::Fatal;
use tidemill_core::io::Completion;
use tidemill_core::shard::Context;
use tidemill_core::time::Now;
use tidemill_net::PeerFrame;
use tidemill_raft::message::batch;
use tidemill_raft::message::codec::{self, FRAME_HEADER_BYTES};
use tidemill_record::Input;
use tidemill_record::frame::FrameKind;

use super::peer_routing::replica_frame;
use super::{BrokerShard, RequestOrigin};
use tidemill_cluster::peer_frames::{CONGESTION, PeerFrameKind, open_envelope};
use tidemill_partition::Partition;
use tidemill_raft::NodeId;

/// Frames that are looked at when the hub is free again.
#[derive(Default)]
pub struct PeerInbox {
    bytes: Vec<u8>,
    frames: Vec<(u32, u32, PeerFrameKind, usize)>,
}

impl PeerInbox {
    fn add(&mut self, (from, partition, kind): (u32, u32, PeerFrameKind), body: &[u8]) {
        self.bytes.extend_from_slice(body);
        self.frames.push((from, partition, kind, body.len()));
    }
}

/// Heartbeats, or answers to them, of several partitions. One that is not here is passed on by itself.
fn on_heartbeats(partitions: &mut [Partition], inbox: &mut PeerInbox, frame: &PeerFrame<'_>, now: Now) {
    let from = NodeId::new(u64::from(frame.from));
    let read = batch::decode(frame.body, |id, message| {
        match partitions.iter_mut().find(|partition| partition.id() == id.get()) {
            Some(partition) => partition.on_heartbeat(from, &message, now),
            None => {
                let mut body = [0; FRAME_HEADER_BYTES];
                codec::encode(id, &message, &mut body);
                inbox.add((frame.from, id.get(), PeerFrameKind::Consensus), &body);
            }
        }
    });
    if let Err(error) = read {
        tracing::warn!(broker = frame.from - 1, "cannot decode heartbeats from another broker: {error}");
    }
}

impl BrokerShard {
    /// Takes a completion of a peer connection. Consensus reads its messages in place; what may be answered at once is
    /// copied, because the connections are busy meanwhile.
    pub(super) fn on_peer_completion(
        &mut self,
        context: &mut Context<'_>,
        completion: Completion,
    ) -> Result<(), Fatal> {
        let Some(part) = &mut self.cluster else { return Ok(()) };
        let mut inbox = std::mem::take(&mut part.inbox);
        let remote = self.outbound.remote().expect("its hub owns the completion");
        let (partitions, now) = (&mut self.partitions, context.clock.now());
        remote.hub.on_completion(context.io, completion, &mut |frame| {
            let Some(kind) = PeerFrameKind::of_number(frame.kind) else {
                let (broker, partition, kind) = (frame.from - 1, frame.partition, frame.kind);
                return tracing::warn!(broker, partition, kind, "ignoring a frame of an unknown kind");
            };
            if kind == PeerFrameKind::Heartbeats {
                return on_heartbeats(partitions, &mut inbox, &frame, now);
            }
            if let Some(replica_frame) = replica_frame(kind) {
                let here = partitions.iter_mut().find(|partition| partition.id() == frame.partition);
                if let Some(partition) = here {
                    let from = NodeId::new(u64::from(frame.from));
                    return partition.on_peer(from, replica_frame, frame.body, now);
                }
            }
            inbox.add((frame.from, frame.partition, kind), frame.body);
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
        self.cluster.as_mut().expect("it was there just now").inbox = inbox;
        Ok(())
    }

    /// Connections are made to the shard that is in charge of a partition; one that was made before this broker knew of
    /// the partition came to another shard, which passes its frames on.
    fn pass_on(&mut self, from: u32, partition: u32, kind: PeerFrameKind, body: &[u8]) -> bool {
        if partition == 0 || kind == PeerFrameKind::Answer || self.place_of(i64::from(partition)).is_some() {
            return false;
        }
        let Some(remote) = self.outbound.remote() else { return false };
        let shard = remote.view.map().shard_of(partition);
        if shard == usize::from(remote.hub.settings().shard) {
            return false;
        }
        // What finds no room is lost, as on the way between brokers.
        self.outbound.pass_to_shard(shard, [from, partition, u32::from(kind.number())], body);
        true
    }

    /// A frame of another broker that came to another shard.
    pub(super) fn on_passed(&mut self, context: &mut Context<'_>, bytes: &[u8]) {
        let (head, body) = bytes.split_first_chunk::<12>().expect("shards pass whole frames on");
        let number = |at: usize| u32::from_le_bytes(head[at..at + 4].try_into().expect("four bytes"));
        let kind = PeerFrameKind::of_number(number(8) as u16).expect("the other shard knew the kind");
        self.on_broker_frame(context, (number(0), number(4), kind), body);
    }

    fn on_broker_frame(
        &mut self,
        context: &mut Context<'_>,
        (from, partition, kind): (u32, u32, PeerFrameKind),
        body: &[u8],
    ) {
        if let Some(replica_frame) = replica_frame(kind) {
            // The partition may not be here yet, or not any more: the other replica repeats what matters.
            if let Some(place) = self.place_of(i64::from(partition)) {
                let now = context.clock.now();
                self.partitions[place].on_peer(NodeId::new(u64::from(from)), replica_frame, body, now);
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
            PeerFrameKind::Answer => self.on_answer(partition, body),
            PeerFrameKind::Gossip => {
                let now_ms = context.now.monotonic_ns / 1_000_000;
                if let Some(gossip) = self.cluster.as_mut().and_then(|part| part.gossip.as_mut()) {
                    gossip.on_frame(body, now_ms);
                }
            }
            PeerFrameKind::TakeOver => self.take_over(partition, context.now.monotonic_ns),
            PeerFrameKind::Ping if body == CONGESTION => self.on_congestion(from),
            PeerFrameKind::Ping => {}
            PeerFrameKind::Topics => self.on_topics(from, partition, body),
            PeerFrameKind::ClusterChange | PeerFrameKind::MetadataPut => {
                self.on_catalog_command(context, (from, kind), body);
            }
            PeerFrameKind::Failover => self.on_failover_message(context, from, partition, body),
            PeerFrameKind::Question | PeerFrameKind::Reply => {
                let part = self.cluster.as_ref();
                // Other shards and simulated brokers have no port.
                let Some(port) = part.and_then(|part| part.rpc_port.as_ref()) else { return };
                match kind {
                    PeerFrameKind::Question => {
                        port.on_request(tidemill_cluster::BrokerId::of_node(from), body)
                    }
                    _ => port.on_response(body),
                }
            }
            PeerFrameKind::Heartbeats
            | PeerFrameKind::Consensus
            | PeerFrameKind::StateDigests
            | PeerFrameKind::Bootstrap
            | PeerFrameKind::LagNotice => unreachable!("replicas have taken it"),
        }
    }

    /// A gateway thread of another broker wants something of a partition here.
    pub(super) fn on_forwarded(&mut self, context: &mut Context<'_>, node: u32, partition: u32, body: &[u8]) {
        let Some((gateway, tag, frame)) = open_envelope(body) else { return };
        let origin = RequestOrigin { node, gateway };
        match FrameKind::from_tag(tag) {
            Some(FrameKind::Command) => self.on_command(context, origin, frame),
            Some(FrameKind::Query) => self.on_query(context, origin, frame),
            Some(kind @ (FrameKind::StreamOpen | FrameKind::StreamCredit | FrameKind::StreamClose)) => {
                self.on_peer_stream(partition, kind, frame, context.now.monotonic_ns);
            }
            _ => tracing::warn!(
                broker = node - 1,
                partition,
                tag,
                "ignoring a forwarded frame of an unknown kind"
            ),
        }
    }

    /// Another broker answers one of this broker's gateway threads.
    fn on_answer(&mut self, partition: u32, body: &[u8]) {
        let Some((gateway, tag, frame)) = open_envelope(body) else { return };
        let answers = |kind: FrameKind| tag == kind as u32;
        let is_request =
            answers(FrameKind::Answer) || answers(FrameKind::Refusal) || answers(FrameKind::QueryAnswer);
        let id = Input::new(frame).take_signed();
        if let (true, Ok(id)) = (is_request, &id)
            && let Some(remote) = self.outbound.remote()
        {
            remote.answered(gateway, *id);
        }
        if let (true, Ok(id)) = (answers(FrameKind::Push), &id) {
            let origin = RequestOrigin { node: self.outbound.node(), gateway };
            self.credits.pushed(origin.global_id(*id), partition);
        }
        self.outbound.pass_to_gateway(gateway, tag, frame);
    }
}
