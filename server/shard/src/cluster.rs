//! A shard's cluster work in each turn of its event loop: peer connections, gossip and leadership transfers.

use std::sync::mpsc::Receiver;

use tidemill_core::ids::{BrokerId, PartitionId};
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
use super::{BrokerShard, PartitionMetrics};
use crate::memory::MemoryWatch;
use tidemill_cluster::peer_frames::PeerFrameKind;
use tidemill_cluster::peer_rpc::{Link, PeerRpcPort};
use tidemill_cluster::{Condition, GossipDriver, GossipSettings, HostNames, HubMetrics, LaggingReplica};

/// How long shutdown waits for the peer connections to close.
const CLOSING_NS: u64 = 500_000_000;

fn with_broker_id(replica: tidemill_partition::LaggingReplica) -> Option<LaggingReplica> {
    let tidemill_partition::LaggingReplica { node, missing_entries, is_reachable } = replica;
    Some(LaggingReplica { broker: node.broker()?, missing_entries, is_reachable })
}

fn link_to(hub: &PeerHub, broker: BrokerId) -> Link {
    hub.losses(broker.node()).map_or_else(|| Link::Connecting(hub.send_failures(broker.node())), Link::Open)
}

/// The cluster state of one shard, except for its connections.
pub struct ShardClusterState {
    /// Sockets that the peer listener has accepted for this shard.
    adoptions: Receiver<Adoption>,
    /// Requested leadership transfers: the partition and the target broker.
    transfers: Receiver<(PartitionId, BrokerId)>,
    /// Only the first shard has these, until it starts gossip.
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
    /// Only the first shard is given `gossip`.
    pub fn new(
        adoptions: Receiver<Adoption>,
        transfers: Receiver<(PartitionId, BrokerId)>,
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
    /// Makes the shard part of a cluster.
    pub fn with_cluster(mut self, cluster: ShardClusterState) -> Self {
        self.cluster = Some(cluster);
        self
    }

    pub(super) fn start_cluster(&mut self, now: Now) {
        let Some(cluster) = &mut self.cluster else { return };
        let Some((settings, host_names)) = cluster.gossip_settings.take() else { return };
        let remote = self.outbound.remote().expect("a shard of a cluster has connections");
        let now_ms = now.monotonic_ns / 1_000_000;
        cluster.gossip = Some(GossipDriver::new(settings, remote.view.clone(), host_names, now_ms));
    }

    /// Publishes the role and health of each local replica to the gateway and to gossip, even in a standalone broker.
    pub(super) fn publish_roles(&mut self) {
        let view = &self.view;
        for partition in &mut self.partitions {
            if let Some(lagging) = partition.take_lag_change() {
                let lagging = lagging.into_iter().filter_map(with_broker_id).collect();
                view.set_lagging_replicas(partition.id(), lagging);
            }
            // A replica may be opened at startup before the broker knows whether partition 1 was recovered.
            if partition.engine().next_position() == 1 && crate::reconciler::is_recovered(view) == Some(true)
            {
                partition.mark_restored();
            }
            let leadership = partition.leadership();
            // A recovering replica is not announced as the leader before it accepts commands.
            let has_leader = leadership.leader.is_some() && !partition.is_recovering();
            if let Some(leader) = leadership.leader.broker().filter(|_| has_leader) {
                view.leaders().note(partition.id(), leader, leadership.term.get());
            }
            let role = match (partition.is_serving(), has_leader) {
                (true, true) => RoleKind::Leader,
                (false, true) => RoleKind::Follower,
                (_, false) => RoleKind::Inactive,
            };
            // If the states of two replicas have diverged, neither is trusted until it is known which one is wrong.
            let is_trusted = partition.differs_at().is_none() && partition.is_in_sync();
            // An operator must not replace the next disk before this replica has copied its history.
            let is_copying = self.cluster.is_some() && partition.journal().has_recovering_consumer();
            let is_healthy = role != RoleKind::Inactive && is_trusted && !is_copying;
            let condition = match (partition.is_disk_slow(), is_healthy) {
                (true, _) => Condition::SlowDisk,
                (false, true) => Condition::Healthy,
                (false, false) => Condition::Unhealthy,
            };
            view.set_role(partition.id(), role, condition);
            view.set_voting(
                partition.id(),
                partition.is_member() && partition.journal().last_index().get() > 0,
            );
            view.topic_directory().set_load(partition.id(), partition.uncommitted_entry_count());
        }
    }

    pub(super) fn cluster_turn(&mut self, context: &mut Context<'_>) {
        let Some(cluster) = &mut self.cluster else { return };
        let remote = self.outbound.remote().expect("a shard of a cluster has connections");
        let now_ns = context.now.monotonic_ns;
        remote.hub.set_cluster_id(remote.view.cluster_id());
        remote.hub.adopt_all(&cluster.adoptions);
        let version = remote.view.peers_version();
        if version != cluster.peers_version {
            cluster.peers_version = version;
            remote.reachable.clear();
            let (routes, own) = (remote.view.reports().routes(), remote.view.broker_id());
            let full = remote.view.brokers_with_full_disk().into_iter().filter(|broker| *broker != own);
            self.unfit_brokers = full.chain(routes.wrong_clocks).map(NodeId::of).collect();
            self.partitions.iter_mut().for_each(|partition| partition.set_unfit_brokers(&self.unfit_brokers));
            let mut receivers = Vec::new();
            for peer in remote.view.peers() {
                remote.hub.set_peer(peer.broker.node(), &peer.addresses);
                remote.hub.set_relay(peer.broker.node(), routes.relays.get(&peer.broker).copied());
                if peer.member.state.is_reachable() {
                    remote.reachable.push(peer.broker);
                    receivers.push((peer.broker, peer.member.incarnation));
                }
            }
            self.catalog_watch.set_receivers(receivers);
        }
        if let Some(gossip) = &mut cluster.gossip
            && !context.stopping
        {
            gossip.on_turn(&mut remote.hub, now_ns / 1_000_000);
        }
        if let Some(port) = &mut cluster.rpc_port {
            port.fail_disconnected(|broker| link_to(&remote.hub, broker));
            for frame in Vec::from_iter(port.outbound()) {
                match remote.hub.send(frame.broker.node(), 0, frame.kind.number(), &[&frame.bytes]) {
                    Ok(()) => port.on_sent(&frame, link_to(&remote.hub, frame.broker)),
                    Err(_) => port.on_send_failure(&frame),
                }
            }
        }
        cluster.metrics.look(&remote.hub, now_ns);
        remote.preconnect();
        remote.resume_notifications();
        remote.take_lost(now_ns, &mut cluster.lost);
        self.report_congestion();
        self.refuse_lost_requests();
        self.start_transfers(now_ns);
        self.refresh_streams(now_ns);
        self.broadcast_topics(now_ns);
    }

    /// Fails the forwarded requests whose leader was lost. Their outcome is unknown.
    fn refuse_lost_requests(&mut self) {
        let Some(cluster) = &mut self.cluster else { return };
        for (gateway, request_id) in cluster.lost.drain(..) {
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

    /// Mutable access to the shard's partitions.
    pub fn partitions_mut(&mut self) -> &mut [tidemill_partition::Partition] {
        &mut self.partitions
    }

    fn start_transfers(&mut self, now_ns: u64) {
        let Some(cluster) = &self.cluster else { return };
        let transfers: Vec<(PartitionId, BrokerId)> = cluster.transfers.try_iter().collect();
        for (partition, to) in transfers {
            let own = self.outbound.broker_id();
            let remote = self.outbound.remote().expect("a shard of a cluster has connections");
            if to == own {
                self.take_over(partition, now_ns);
            } else if let Err(error) =
                remote.hub.send(to.node(), partition.get(), PeerFrameKind::TakeOver.number(), &[])
            {
                tracing::warn!(
                    partition = partition.get(),
                    broker = to.get(),
                    "cannot send a leadership transfer request: {error}"
                );
            }
        }
    }

    /// Requests the leadership of a partition for the local replica.
    pub(super) fn take_over(&mut self, partition: PartitionId, now_ns: u64) {
        let own = NodeId::of(self.outbound.broker_id());
        if let Some(index) = self.index_of(partition) {
            self.partitions[index].transfer_leadership(own, now_ns);
        }
    }

    /// The next time at which the shard has work, even if no message arrives.
    pub(super) fn next_deadline_ns(&mut self, context: &Context<'_>) -> Option<u64> {
        let (cluster, moves) = (self.cluster_deadline_ns(), self.moves_deadline_ns());
        let of_partitions = self.partitions.iter().filter_map(|partition| partition.next_work_ns(context));
        let workload = self.workload.as_ref().map(PartitionMetrics::next_poll_ns);
        let memory = self.memory.as_ref().map(MemoryWatch::next_poll_ns);
        let polls = workload.into_iter().chain(memory).chain([self.disk_space.next_poll_ns()]);
        let polls = polls.chain(self.held.deadline_ns());
        of_partitions.chain(cluster).chain(moves).chain(polls).min()
    }

    pub(super) fn cluster_deadline_ns(&mut self) -> Option<u64> {
        let cluster = self.cluster.as_ref()?;
        let gossip = cluster.gossip.as_ref().map(|it| it.next_deadline_ms().saturating_mul(1_000_000));
        let streams = cluster.streams.next_deadline_ns(!self.own_streams.is_empty());
        let hub = self.outbound.remote().and_then(|remote| remote.next_deadline_ns());
        gossip.into_iter().chain(streams).chain(hub).min()
    }

    /// Transfers all leaderships before shutdown. Returns `true` when that has finished or timed out.
    pub(super) fn hand_over(&mut self, now: Now) -> bool {
        let mut done = true;
        for partition in &mut self.partitions {
            done &= partition.hand_over(now.monotonic_ns);
        }
        done
    }

    /// Leaves the gossip group and closes all connections. Returns `true` when that has finished or timed out.
    pub(super) fn has_left_cluster(&mut self, now: Now) -> bool {
        let Some(cluster) = &mut self.cluster else { return true };
        let remote = self.outbound.remote().expect("a shard of a cluster has connections");
        let now_ns = now.monotonic_ns;
        let since_ns = match cluster.closing_since_ns {
            Some(since_ns) => since_ns,
            None => {
                cluster.closing_since_ns = Some(now_ns);
                if let Some(gossip) = &mut cluster.gossip {
                    gossip.leave(&mut remote.hub, now_ns / 1_000_000);
                }
                return false;
            }
        };
        // The announcement was sent in the previous turn.
        remote.hub.close_all();
        remote.hub.link_count() == 0 || now_ns >= since_ns + CLOSING_NS
    }
}
