//! A shard's part in a cluster: what it does once a turn beside its partitions.

use std::sync::mpsc::Receiver;

use tidemill_core::level::Level;
use tidemill_core::shard::Context;
use tidemill_core::time::Now;
use tidemill_net::gossip::RoleKind;
use tidemill_net::{Adoption, PeerHub};
use tidemill_raft::NodeId;
use tidemill_record::frame::{FrameKind, RefusalFrame};
use tidemill_record::value::Value;

use super::job_streams::PeerJobStreams;
use super::overflow_queue::OverflowQueue;
use super::peer_inbox::PeerInbox;
use super::{BrokerShard, Workload};
use crate::memory::MemoryWatch;
use tidemill_cluster::peer_frames::PeerFrameKind;
use tidemill_cluster::peer_rpc::PeerRpcPort;
use tidemill_cluster::{Condition, GossipDriver, GossipSettings, HostNames, HubMetrics, LaggingReplica};

/// How long connections have to close when the broker stops.
const CLOSING_NS: u64 = 500_000_000;

/// The same with the broker's number, which counts from 0.
fn with_broker_number(replica: tidemill_partition::LaggingReplica) -> LaggingReplica {
    let tidemill_partition::LaggingReplica { node, missing_entries, is_reachable } = replica;
    let broker = u32::try_from(node.get() - 1).expect("brokers have small numbers");
    LaggingReplica { broker, missing_entries, is_reachable }
}

/// What one shard needs beside its connections.
pub struct ShardClusterState {
    /// Sockets from the peer port.
    adoptions: Receiver<Adoption>,
    /// Partitions that an operator wants led by a broker (from 1).
    transfers: Receiver<(u32, u32)>,
    /// On the first shard until it starts.
    gossip_settings: Option<(GossipSettings, HostNames)>,
    pub(super) gossip: Option<GossipDriver>,
    metrics: HubMetrics,
    pub(super) streams: PeerJobStreams,
    pub(super) inbox: PeerInbox,
    pub(super) waiting: OverflowQueue,
    peers_version: u64,
    lost: Vec<(u8, i64)>,
    closing_since_ns: Option<u64>,
    /// Only the first shard has one.
    pub(super) rpc_port: Option<PeerRpcPort>,
}

impl ShardClusterState {
    /// The first shard gets what gossip is started with.
    pub fn new(
        adoptions: Receiver<Adoption>,
        transfers: Receiver<(u32, u32)>,
        gossip: Option<(GossipSettings, HostNames)>,
        metrics: HubMetrics,
    ) -> Self {
        Self {
            adoptions,
            transfers,
            gossip_settings: gossip,
            gossip: None,
            metrics,
            streams: PeerJobStreams::default(),
            inbox: PeerInbox::default(),
            waiting: OverflowQueue::default(),
            peers_version: 0,
            lost: Vec::new(),
            closing_since_ns: None,
            rpc_port: None,
        }
    }

    /// Makes this the shard that carries peer requests.
    pub fn with_rpc_port(mut self, port: PeerRpcPort) -> Self {
        self.rpc_port = Some(port);
        self
    }
}

impl BrokerShard {
    /// The same for one broker of several.
    pub fn with_cluster(mut self, part: ShardClusterState) -> Self {
        self.cluster = Some(part);
        self
    }

    pub(super) fn start_cluster(&mut self, now: Now) {
        let Some(part) = &mut self.cluster else { return };
        let Some((settings, host_names)) = part.gossip_settings.take() else { return };
        let remote = self.outbound.remote().expect("a shard of a cluster has connections");
        let now_ms = now.monotonic_ns / 1_000_000;
        part.gossip = Some(GossipDriver::new(settings, remote.view.clone(), host_names, now_ms));
    }

    /// Tells gateway and gossip what the partitions here do; also of a broker alone.
    pub(super) fn publish_roles(&mut self) {
        let view = &self.view;
        for partition in &mut self.partitions {
            if let Some(lagging) = partition.take_lag_change() {
                let lagging = lagging.into_iter().map(with_broker_number).collect();
                view.set_lagging_replicas(partition.id(), lagging);
            }
            // A replica that is opened at startup precedes any news of partition 1.
            if partition.engine().next_position() == 1 && crate::reconciler::is_recovered(view) == Some(true)
            {
                partition.mark_restored();
            }
            let leadership = partition.leadership();
            // A recovering replica is not announced as the leader before it accepts commands.
            let has_leader = leadership.leader.is_some() && !partition.is_recovering();
            if has_leader {
                view.leaders().note(partition.id(), leadership.leader.get() as u32, leadership.term.get());
            }
            let role = match (partition.is_serving(), has_leader) {
                (true, true) => RoleKind::Leader,
                (false, true) => RoleKind::Follower,
                (_, false) => RoleKind::Inactive,
            };
            // A replica whose tables differ from another one's is not to be trusted before it is known which is wrong.
            let is_trusted = partition.differs_at().is_none() && partition.is_in_sync();
            // An operator must not replace the next disk before this replica has copied its history.
            let is_copying = self.cluster.is_some() && partition.journal().has_recovering_consumer();
            let is_well = role != RoleKind::Inactive && is_trusted && !is_copying;
            let condition = match (partition.is_disk_slow(), is_well) {
                (true, _) => Condition::SlowDisk,
                (false, true) => Condition::Healthy,
                (false, false) => Condition::Unhealthy,
            };
            view.set_role(partition.id(), role, condition);
            view.topic_directory().set_load(partition.id(), partition.waiting_entries());
        }
    }

    pub(super) fn cluster_turn(&mut self, context: &mut Context<'_>) {
        let Some(part) = &mut self.cluster else { return };
        let remote = self.outbound.remote().expect("a shard of a cluster has connections");
        let now_ns = context.now.monotonic_ns;
        remote.hub.set_cluster_id(remote.view.cluster_id());
        remote.hub.adopt_all(&part.adoptions);
        let version = remote.view.peers_version();
        if version != part.peers_version {
            part.peers_version = version;
            remote.reachable.clear();
            let full = remote.view.brokers_with_full_disk().into_iter();
            let full: Vec<NodeId> = full.map(|broker| NodeId::new(u64::from(broker) + 1)).collect();
            self.partitions.iter_mut().for_each(|partition| partition.set_full_peers(&full));
            let mut receivers = Vec::new();
            for peer in remote.view.peers() {
                remote.hub.set_peer(peer.member.node, &peer.addresses);
                if peer.member.state.is_reachable() {
                    remote.reachable.push(peer.member.node);
                    receivers.push((peer.member.node, peer.member.incarnation));
                }
            }
            self.catalog_watch.set_receivers(receivers);
        }
        if let Some(gossip) = &mut part.gossip
            && !context.stopping
        {
            gossip.on_turn(&mut remote.hub, now_ns / 1_000_000);
        }
        if let Some(port) = &part.rpc_port {
            for frame in port.outbound() {
                // Release 0.1 has no history.
                let is_known = remote.view.known_level(frame.broker.node()) >= Level::RELEASE_0_2;
                let send = |hub: &mut PeerHub| {
                    hub.send(frame.broker.node(), 0, frame.kind.number(), &[&frame.bytes])
                };
                if !is_known || send(&mut remote.hub).is_err() {
                    port.on_send_failure(&frame);
                }
            }
        }
        part.metrics.look(&remote.hub, now_ns);
        remote.preconnect();
        remote.take_lost(now_ns, &mut part.lost);
        self.report_congestion();
        self.refuse_lost_requests();
        self.start_transfers(now_ns);
        self.refresh_streams(now_ns);
        self.broadcast_topics(now_ns);
    }

    /// Requests whose broker is gone: their outcome is unknown.
    fn refuse_lost_requests(&mut self) {
        let Some(part) = &mut self.cluster else { return };
        for (gateway, request_id) in part.lost.drain(..) {
            let message = "The partition's leader was lost after the command was forwarded to it, so its outcome is unknown";
            self.encoded.clear();
            RefusalFrame {
                request_id,
                code: tidemill_partition::aborted(),
                message,
                transient: false,
                moved_to: 0,
            }
            .put(&mut self.encoded);
            self.outbound.pass_to_gateway(gateway, FrameKind::Refusal as u32, &self.encoded);
        }
    }

    /// The partitions that live here, to have something done by them.
    pub fn partitions_mut(&mut self) -> &mut [tidemill_partition::Partition] {
        &mut self.partitions
    }

    fn start_transfers(&mut self, now_ns: u64) {
        let Some(part) = &self.cluster else { return };
        let wanted: Vec<(u32, u32)> = part.transfers.try_iter().collect();
        for (partition, to) in wanted {
            let own = self.outbound.node();
            let remote = self.outbound.remote().expect("a shard of a cluster has connections");
            if to == own {
                self.take_over(partition, now_ns);
            } else if let Err(error) = remote.hub.send(to, partition, PeerFrameKind::TakeOver.number(), &[]) {
                tracing::warn!(
                    partition,
                    broker = to - 1,
                    "cannot send a leadership transfer request: {error}"
                );
            }
        }
    }

    /// Asks for the leadership of a partition.
    pub(super) fn take_over(&mut self, partition: u32, now_ns: u64) {
        let own = NodeId::new(u64::from(self.outbound.node()));
        if let Some(place) = self.place_of(i64::from(partition)) {
            self.partitions[place].transfer_leadership(own, now_ns);
        }
    }

    /// When a turn has something to do, also if no message comes in.
    pub(super) fn next_deadline_ns(&mut self, context: &Context<'_>) -> Option<u64> {
        let (cluster, moves) = (self.cluster_deadline_ns(), self.moves_deadline_ns());
        let of_partitions = self.partitions.iter().filter_map(|partition| partition.next_work_ns(context));
        let workload = self.workload.as_ref().map(Workload::next_look_ns);
        let memory = self.memory.as_ref().map(MemoryWatch::next_look_ns);
        let looks = workload.into_iter().chain(memory).chain([self.disk_space.next_look_ns()]);
        let looks = looks.chain(self.held.deadline_ns());
        of_partitions.chain(cluster).chain(moves).chain(looks).min()
    }

    pub(super) fn cluster_deadline_ns(&mut self) -> Option<u64> {
        let part = self.cluster.as_ref()?;
        let gossip = part.gossip.as_ref().map(|gossip| gossip.next_deadline_ms().saturating_mul(1_000_000));
        let streams = part.streams.next_deadline_ns(!self.own_streams.is_empty());
        let hub = self.outbound.remote().and_then(|remote| remote.next_deadline_ns());
        gossip.into_iter().chain(streams).chain(hub).min()
    }

    /// Hands over what this broker leads before it stops. `true` when that is done, or takes too long.
    pub(super) fn hand_over(&mut self, now: Now) -> bool {
        let mut done = true;
        for partition in &mut self.partitions {
            done &= partition.hand_over(now.monotonic_ns);
        }
        done
    }

    /// Says good-bye and closes all connections; `true` when that is done, or takes too long.
    pub(super) fn has_left_cluster(&mut self, now: Now) -> bool {
        let Some(part) = &mut self.cluster else { return true };
        let remote = self.outbound.remote().expect("a shard of a cluster has connections");
        let now_ns = now.monotonic_ns;
        let since_ns = match part.closing_since_ns {
            Some(since_ns) => since_ns,
            None => {
                part.closing_since_ns = Some(now_ns);
                if let Some(gossip) = &mut part.gossip {
                    gossip.leave(&mut remote.hub, now_ns / 1_000_000);
                }
                return false;
            }
        };
        // One turn for the good-bye to leave.
        remote.hub.close_all();
        remote.hub.link_count() == 0 || now_ns >= since_ns + CLOSING_NS
    }
}
