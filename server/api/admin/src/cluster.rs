//! `/cluster`: the state of the cluster, leader transfers, membership changes and upgrades.

use std::sync::mpsc::SyncSender;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::time::Clock;
use tidemill_shard::ClusterRequest;

use tidemill_api::cluster::*;
use tidemill_api::scaling::ScalingRequest;
use tidemill_cluster::topology::TopologySource;
use tidemill_core::wake::Waker;
use tidemill_dispatch::auth::declare::*;
use tidemill_exporters::Exporters;
use tidemill_net::gossip::MemberState;
use tidemill_rest::{AdminRequest, HttpResponse, HttpResult, Routes};

use super::routes::{add_change, bind};

use tidemill_cluster::{ClusterView, ViewTopology};

/// Timeout of a leader transfer.
const TRANSFER_TIME: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Retry interval of a transfer. The target may have been missing entries.
const RESEND_INTERVAL: Duration = Duration::from_millis(500);

/// Channels for admin commands to one shard.
pub struct ShardControl {
    /// Partition and broker.
    pub transfers: SyncSender<(PartitionId, BrokerId)>,
    /// Changes of the cluster, for the catalog.
    pub changes: SyncSender<ClusterRequest>,
    /// Wakes the shard.
    pub waker: Waker,
}

/// Reports that the state of the cluster does not allow a request.
pub(super) fn respond<T>(result: Result<T, String>) -> HttpResult<T> {
    result.map_err(|text| HttpResponse::error(409, text))
}

/// The routes.
pub struct ClusterRoutes {
    view: Arc<ClusterView>,
    shards: Mutex<Vec<ShardControl>>,
    /// The removal of a broker waits for its dead letters.
    pub(super) sinks: Option<Arc<Exporters>>,
}

impl ClusterRoutes {
    /// `shards` is empty for a standalone broker.
    pub fn new(view: Arc<ClusterView>, shards: Vec<ShardControl>) -> Self {
        Self { view, shards: Mutex::new(shards), sinks: None }
    }

    pub(super) fn view(&self) -> &ClusterView {
        &self.view
    }

    /// Whether the broker is standalone.
    pub(super) fn is_alone(&self) -> bool {
        locked(&self.shards).is_empty()
    }

    /// Sends a cluster change to the local shard responsible for the catalog.
    pub(super) fn send_request(&self, request: ClusterRequest) -> Result<(), String> {
        let shards = locked(&self.shards);
        let shard = shards
            .get(self.view.map().shard_of(PartitionId::CATALOG))
            .ok_or("this broker is not part of a cluster")?;
        let sent = shard.changes.try_send(request);
        shard.waker.wake();
        sent.map_err(|_| "too many cluster changes are in progress; try again".to_owned())
    }

    fn describe(&self) -> ClusterState {
        let topology = ViewTopology(self.view.clone()).topology();
        let peers = self.view.peers();
        let own = self.view.broker_id();
        let (map, leaders) = (self.view.map(), self.view.live_leaders());
        let (placement, decided) = (map.placement().clone(), self.view.catalog().placement());
        // Members, brokers that still have replicas, and brokers that could be added.
        let mut node_ids = placement.brokers_in_use(map.factors());
        let there = peers.iter().filter(|peer| peer.member.state == MemberState::Alive);
        node_ids.extend(there.map(|peer| peer.broker).chain([own]));
        node_ids.sort_unstable();
        node_ids.dedup();
        let brokers = node_ids.into_iter().map(|node_id| {
            let peer = peers.iter().find(|peer| peer.broker == node_id);
            let state = match peer.map(|peer| peer.member.state) {
                _ if node_id == own => "ALIVE",
                None => "UNKNOWN",
                Some(MemberState::Alive) => "ALIVE",
                Some(MemberState::Suspect) => "SUSPECT",
                Some(MemberState::Dead) => "DEAD",
                Some(MemberState::Left) => "LEFT",
            };
            let announced = topology.brokers.iter().find(|broker| broker.node_id == node_id);
            let led = leaders.values().filter(|(leader, _)| *leader == node_id);
            let release = self.release(node_id);
            ClusterBroker {
                node_id,
                state: state.to_owned(),
                member: decided.brokers().contains(&node_id),
                grpc_address: announced.map(|broker| format!("{}:{}", broker.host, broker.port)),
                peer_address: peer.map(|peer| peer.member.peer_address.clone()),
                incarnation: peer.map(|peer| peer.member.incarnation),
                holds: map.hosted_by(node_id).len(),
                leads: led.count(),
                version: release.as_ref().map(|release| release.version.clone()),
                zone: self
                    .view
                    .announced_zone(node_id)
                    .or_else(|| decided.zone_of(node_id).map(str::to_owned)),
                formats: release.map(|release| release.agreed.release().to_string()),
            }
        });
        let topics = self.view.topic_directory().topics();
        let not_following = self.view.replicas_not_following();
        let not_following_in = |partition: PartitionId| -> Vec<BrokerId> {
            let of_partition = not_following.iter().filter(|replica| replica.partition == partition);
            of_partition.map(|replica| replica.broker).collect()
        };
        let partitions = map.partitions().map(|partition| {
            let leader = leaders.get(&partition);
            let members = map.members(partition);
            let topic = topics.iter().find(|topic| topic.contains(partition));
            let leaving =
                placement.former(partition).iter().copied().filter(|it| !members.contains(it)).collect();
            let not_following = not_following_in(partition);
            let working = members
                .iter()
                .filter(|it| self.view.is_reachable_broker(**it) && !not_following.contains(it));
            let zones = Vec::from_iter(working.map(|broker| placement.zone_of(*broker)));
            ClusterPartition {
                partition,
                topic: topic.map(|topic| topic.name.clone()),
                leader: leader.map(|(broker, _)| *broker),
                term: leader.map(|(_, term)| *term),
                preferred_leader: members[0],
                survives: Tolerance::of_working(&zones, members.len()),
                replicas: members,
                leaving,
                not_following,
            }
        });
        ClusterState {
            node_id: own,
            cluster_size: topology.cluster_size,
            partitions_count: topology.partition_count,
            replication_factor: topology.replication_factor,
            brokers: brokers.collect(),
            partitions: partitions.collect(),
            preferred_zones: decided.layout().preferred_zones.clone(),
            formats: self.formats(),
            change: decided.change(),
            moves: self.moves_left(&decided),
            growing: self.growing(),
        }
    }

    fn ask(&self, partition: PartitionId, node: BrokerId) -> Result<(), String> {
        let shards = locked(&self.shards);
        let shard = self.view.map().shard_of(partition);
        let shard =
            shards.get(shard).ok_or("cannot transfer leadership: this broker is not part of a cluster")?;
        let sent = shard.transfers.try_send((partition, node));
        shard.waker.wake();
        sent.map_err(|_| "too many leadership transfers are in progress; try again".to_owned())
    }

    /// Transfers leadership to broker `node_id`.
    fn transfer(&self, number: u32, node_id: BrokerId) -> Result<(), String> {
        let map = self.view.map();
        let Some(partition) = PartitionId::new(number).filter(|id| map.contains(*id)) else {
            return Err(format!("partition {number} does not exist"));
        };
        if !map.members(partition).contains(&node_id) {
            return Err(format!("broker {node_id} has no replica of partition {partition}"));
        }
        if self.view.brokers_with_full_disk().contains(&node_id) {
            return Err(format!("broker {node_id} cannot become the leader: its disk is nearly full"));
        }

        let leads = || self.view.live_leaders().get(&partition).is_some_and(|(leader, _)| *leader == node_id);
        let clock = Clock::system();
        let began_ns = clock.monotonic_ns();
        let passed = |since_ns: u64| Duration::from_nanos(clock.monotonic_ns() - since_ns);
        let mut sent_ns: Option<u64> = None;
        while !leads() {
            if passed(began_ns) >= TRANSFER_TIME {
                let seconds = TRANSFER_TIME.as_secs();
                return Err(format!(
                    "broker {node_id} did not become the leader of partition {partition} within {seconds} s"
                ));
            }
            if sent_ns.is_none_or(|sent_ns| passed(sent_ns) >= RESEND_INTERVAL) {
                self.ask(partition, node_id)?;
                sent_ns = Some(clock.monotonic_ns());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// `/cluster/add-node` and `/cluster/remove-node`.
    fn change_one(&self, request: &AdminRequest, is_added: bool) -> HttpResult<ClusterChange> {
        let node: BrokerId = request.query.required("node")?;
        let (add, remove) = if is_added { (vec![node], Vec::new()) } else { (Vec::new(), vec![node]) };
        let change = ChangeRequest { add, remove, ..ChangeRequest::default() };
        respond(self.change(&change).map(|response| ClusterChange { node: Some(node), ..response }))
    }

    /// Transfers one partition at a time, so that few are leaderless at once.
    fn rebalance(&self) -> Rebalancing {
        let map = self.view.map();
        let (mut moved, mut failed) = (Vec::new(), Vec::new());
        let full = self.view.brokers_with_full_disk();
        let can_lead = |node_id: &BrokerId| self.view.is_alive(*node_id) && !full.contains(node_id);
        for partition in map.partitions() {
            let Some(best) = map.members(partition).into_iter().find(can_lead) else {
                continue;
            };
            let leader = self.view.live_leaders().get(&partition).map(|(broker, _)| *broker);
            if leader == Some(best) {
                continue;
            }
            match self.transfer(partition.get(), best) {
                Ok(()) => moved.push(LeaderMove { partition, from: leader, to: best }),
                Err(error) => failed.push(FailedLeaderMove { partition, to: best, error }),
            }
        }
        Rebalancing { moved, failed }
    }

    /// Declares the routes.
    #[rustfmt::skip]
    pub fn declare(self, routes: &mut Routes, sinks: &Arc<Exporters>) {
        let cluster = &Arc::new(Self { sinks: Some(sinks.clone()), ..self });
        routes.tag = "Cluster management";
        cluster.declare_failover(routes);
        routes.add_blocking("GET /cluster", Full(SystemRead), bind(cluster, |it, _| Ok(it.describe())),
            "List brokers, partitions and leaders");
        let transfer = bind(cluster, |it, request| {
            let (partition, leader) = (request.query.required("partition")?, request.query.required("to")?);
            respond(it.transfer(partition, leader).map(|()| Transfer { partition: PartitionId::of(partition), leader }))
        });
        add_change(routes, "POST /cluster/transfer", Update, transfer, "Transfer the leadership of a partition to a broker")
            .query(&["partition", "to"]);
        add_change(routes, "POST /cluster/rebalance", Update, bind(cluster, |it, _| Ok(it.rebalance())),
            "Transfer leadership to each partition's preferred leader");
        add_change(routes, "POST /cluster/upgrade", Update, bind(cluster, |it, _| respond(it.finish_upgrade())),
            "Finish an upgrade by switching all brokers to the newest formats");
        add_change(routes, "POST /cluster/change", Update, bind(cluster, |it, request| respond(it.change(&request.json()?))),
            "Change the brokers, partitions, replication factors or preferred zones").accepts::<ChangeRequest>();
        let cancel = bind(cluster, |it, request| respond(it.cancel(&request.json()?)));
        add_change(routes, "POST /cluster/change/cancel", Cancel, cancel, "Cancel an unfinished change")
            .accepts::<CancelRequest>();
        routes.add_blocking("GET /actuator/cluster", Full(SystemRead), bind(cluster, |it, _| Ok(it.scaling_topology())),
            "Show the placement and the progress of a change");
        add_change(routes, "PATCH /actuator/cluster", Update, bind(cluster, |it, request| it.scale(request)),
            "Change the brokers, the partition count or the replication factor").accepts::<ScalingRequest>().query(&["dryRun"]);
        add_change(routes, "POST /cluster/add-node", Create, bind(cluster, |it, request| it.change_one(request, true)),
            "Add a broker and move partitions to it").query(&["node"]);
        add_change(routes, "POST /cluster/remove-node", Delete, bind(cluster, |it, request| it.change_one(request, false)),
            "Remove a broker and move its partitions").query(&["node"]);
    }
}
