//! Confirms the health of replicas with a round trip, because gossip takes seconds to notice that a broker has failed.
//!
//! Each broker reports the state of its replicas. One counts as healthy only if gossip and its report agree on that, it is in
//! the term of a leader that has reported too, and it has every entry that this leader had committed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, channel, sync_channel};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidemill_cluster::peer_rpc::{CallError, PeerRequest, PeerRpc, ServiceId};
use tidemill_cluster::topology::{Health, Replica, Role, Topology, TopologySource};
use tidemill_cluster::{ClusterView, ViewTopology};
use tidemill_core::background;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::time::Clock;
use tidemill_shard::{OrderSender, ReplicaProgress, ShardOrder};

use crate::settings::SettingsRequest;

/// How long a broker waits for its shards, and for the other brokers.
const SHARD_TIMEOUT: Duration = Duration::from_secs(2);
const PEER_TIMEOUT_NS: u64 = 3_000_000_000;
/// How long a follower may take to receive the entries that were committed at the first request.
const CATCH_UP_NS: u64 = 2_000_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The callers that can wait for the next round.
const WAITING_COUNT_MAX: usize = 64;

#[derive(Serialize, Deserialize)]
struct ReplicasRequest {}

impl PeerRequest for ReplicasRequest {
    const SERVICE: ServiceId = ServiceId::Replicas;
    type Response = Vec<ReplicaReport>;
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReplicaReport {
    progress: ReplicaProgress,
    is_healthy: bool,
}

enum Answer {
    Replicas(Vec<ReplicaReport>),
    /// The broker is running, but its release does not report replicas.
    Running,
    Silent,
}

type Answers = BTreeMap<BrokerId, Answer>;
type Waiter = (Vec<PartitionId>, Box<dyn FnOnce(Topology) + Send>);

/// A broker's topology, which the replicas confirm on request.
pub struct ConfirmedTopology {
    known: ViewTopology,
    /// `None` for a standalone broker, which has no peers.
    waiters: Option<SyncSender<Waiter>>,
}

impl ConfirmedTopology {
    /// Starts to serve the other brokers. Call it before the peer port opens.
    ///
    /// # Errors
    /// A thread cannot be started.
    pub fn start(
        view: Arc<ClusterView>,
        rpc: Option<Arc<PeerRpc>>,
        shards: Vec<OrderSender>,
        clock: Clock,
    ) -> std::io::Result<Self> {
        let known = ViewTopology(view.clone());
        let Some(rpc) = rpc else { return Ok(Self { known, waiters: None }) };
        let (waiters, queue) = sync_channel(WAITING_COUNT_MAX);
        let confirmer = Confirmer { view, rpc: rpc.clone(), shards, clock };
        let server = confirmer.clone();
        rpc.serve(1, move |ReplicasRequest {}| Some(server.own_replicas()))?;
        background::spawn("confirmation", move || confirmer.run(&queue))?;
        Ok(Self { known, waiters: Some(waiters) })
    }
}

impl TopologySource for ConfirmedTopology {
    fn topology(&self) -> Topology {
        self.known.topology()
    }

    fn confirm(&self, partitions: Vec<PartitionId>, done: Box<dyn FnOnce(Topology) + Send>) {
        match &self.waiters {
            Some(waiters) => drop(waiters.try_send((partitions, done))),
            None => done(self.topology()),
        }
    }

    fn broker_id(&self) -> BrokerId {
        self.known.broker_id()
    }

    fn is_healthy(&self) -> bool {
        self.known.is_healthy()
    }
}

#[derive(Clone)]
struct Confirmer {
    view: Arc<ClusterView>,
    rpc: Arc<PeerRpc>,
    shards: Vec<OrderSender>,
    clock: Clock,
}

impl Confirmer {
    /// One round serves all callers that were waiting when it began.
    fn run(&self, queue: &Receiver<Waiter>) {
        while let Ok(first) = queue.recv() {
            let waiters =
                Vec::from_iter(std::iter::once(first).chain(queue.try_iter().take(WAITING_COUNT_MAX)));
            let partitions = waiters.iter().flat_map(|(partitions, _)| partitions).map(|it| it.get());
            let topology = self.confirm(&partitions.collect());
            waiters.into_iter().for_each(|(_, done)| done(topology.clone()));
        }
    }

    /// The replicas of a shard that does not respond are missing.
    fn own_replicas(&self) -> Vec<ReplicaReport> {
        if !self.view.is_ready() {
            return Vec::new();
        }
        let (sender, responses) = channel();
        self.shards.iter().for_each(|shard| drop(shard.send(ShardOrder::Progress(sender.clone()))));
        drop(sender);
        let replicas = Vec::from_iter(std::iter::from_fn(|| responses.recv_timeout(SHARD_TIMEOUT).ok()));
        let healthy = self.view.own_roles().into_iter().filter(|role| role.healthy);
        let healthy = BTreeSet::from_iter(healthy.map(|role| u32::from(role.partition)));
        let report = |progress: ReplicaProgress| ReplicaReport {
            progress,
            is_healthy: healthy.contains(&progress.partition),
        };
        replicas.into_iter().map(report).collect()
    }

    fn ask(&self, brokers: &[BrokerId]) -> Answers {
        let (own, deadline_ns) = (self.view.broker_id(), self.clock.monotonic_ns() + PEER_TIMEOUT_NS);
        let left =
            |deadline_ns: u64| Duration::from_nanos(deadline_ns.saturating_sub(self.clock.monotonic_ns()));
        let peers = brokers.iter().copied().filter(|it| *it != own);
        let calls = Vec::from_iter(peers.map(|it| (it, self.rpc.call(it, &ReplicasRequest {}))));
        let mut answers =
            Answers::from_iter(brokers.contains(&own).then(|| (own, Answer::Replicas(self.own_replicas()))));
        let mut refusing = Vec::new();
        for (broker, call) in calls {
            let response = call.wait(left(deadline_ns));
            if matches!(response, Err(CallError::Refused)) {
                refusing.push(broker);
            }
            answers.insert(broker, response.map_or(Answer::Silent, Answer::Replicas));
        }
        // Release 0.5 serves its settings once it has started.
        let deadline_ns = self.clock.monotonic_ns() + PEER_TIMEOUT_NS;
        let calls =
            Vec::from_iter(refusing.into_iter().map(|it| (it, self.rpc.call(it, &SettingsRequest(None)))));
        for (broker, call) in calls {
            if call.wait(left(deadline_ns)).is_ok() {
                answers.insert(broker, Answer::Running);
            }
        }
        answers
    }

    fn confirm(&self, partitions: &BTreeSet<u32>) -> Topology {
        let known = ViewTopology(self.view.clone());
        let hosts = known.topology().brokers.into_iter().filter(|broker| {
            // The replicas of a suspected broker are unhealthy anyway.
            (broker.node_id == self.view.broker_id() || self.view.is_alive(broker.node_id))
                && broker.partitions.iter().any(|replica| partitions.contains(&replica.partition_id))
        });
        let mut answers = self.ask(&Vec::from_iter(hosts.map(|broker| broker.node_id)));
        let mut leaders = leaders_of(&answers);
        leaders.retain(|partition, _| partitions.contains(partition));
        let is_behind = |ReplicaReport { progress, is_healthy }: &ReplicaReport| {
            *is_healthy
                && leaders.get(&progress.partition).is_some_and(|leader| progress.last < leader.committed)
        };
        let deadline_ns = self.clock.monotonic_ns() + CATCH_UP_NS;
        loop {
            let behind = answers.iter().filter(|(_, answer)| answer.replicas().iter().any(is_behind));
            let behind = Vec::from_iter(behind.map(|(broker, _)| *broker));
            if behind.is_empty() || self.clock.monotonic_ns() >= deadline_ns {
                return judge(known.topology(), partitions, &answers, &leaders);
            }
            std::thread::sleep(POLL_INTERVAL);
            answers.extend(self.ask(&behind));
        }
    }
}

impl Answer {
    fn replicas(&self) -> &[ReplicaReport] {
        if let Self::Replicas(replicas) = self { replicas } else { &[] }
    }
}

/// The leader with the highest term of each partition.
fn leaders_of(answers: &Answers) -> BTreeMap<u32, ReplicaProgress> {
    let all = answers.values().flat_map(Answer::replicas).map(|it| it.progress);
    let mut leaders = Vec::from_iter(all.filter(|it| it.is_leader));
    leaders.sort_by_key(|it| it.term);
    leaders.into_iter().map(|it| (it.partition, it)).collect()
}

/// Marks the replicas of these partitions as unhealthy or dead unless the responses confirm their health.
fn judge(
    mut topology: Topology,
    partitions: &BTreeSet<u32>,
    answers: &Answers,
    leaders: &BTreeMap<u32, ReplicaProgress>,
) -> Topology {
    let older =
        topology.brokers.iter().filter(|it| matches!(answers.get(&it.node_id), Some(Answer::Running)));
    let older_leaders = older.flat_map(|it| &it.partitions).filter(|it| it.role == Role::Leader);
    let led_by_older = BTreeSet::from_iter(older_leaders.map(|it| it.partition_id));
    for broker in &mut topology.brokers {
        let answer = answers.get(&broker.node_id);
        let reports = answer.iter().flat_map(|it| it.replicas());
        let reports = BTreeMap::from_iter(reports.map(|it| (it.progress.partition, it)));
        let is_confirmed = |Replica { partition_id, .. }: &Replica| {
            let leader = leaders.get(partition_id);
            let follows = |ReplicaReport { progress, is_healthy }: &ReplicaReport| {
                *is_healthy
                    && leader.is_none_or(|it| progress.term == it.term && progress.last >= it.committed)
            };
            (leader.is_some() || led_by_older.contains(partition_id))
                && (matches!(answer, Some(Answer::Running))
                    || reports.get(partition_id).is_some_and(|it| follows(it)))
        };
        for replica in broker.partitions.iter_mut().filter(|it| partitions.contains(&it.partition_id)) {
            if matches!(answer, Some(Answer::Silent)) {
                replica.health = Health::Dead;
            } else if !is_confirmed(replica) {
                replica.health = Health::Unhealthy;
            }
        }
    }
    topology
}

#[cfg(test)]
mod tests {
    use tidemill_cluster::topology::Broker;
    use tidemill_cluster::topology::Health::{Dead, Healthy, Unhealthy};

    use super::*;

    fn report(term: u64, is_leader: bool, last: u64) -> Answer {
        let progress = ReplicaProgress { partition: 1, term, is_leader, committed: last, last };
        Answer::Replicas(vec![ReplicaReport { progress, is_healthy: true }])
    }

    /// According to gossip, broker 0 leads and both replicas are healthy.
    fn health(answers: [Answer; 2]) -> Vec<Health> {
        let broker = |(node, role)| Broker {
            node_id: BrokerId(node),
            partitions: vec![Replica { partition_id: 1, role, health: Healthy }],
            ..Broker::default()
        };
        let brokers = [(0, Role::Leader), (1, Role::Follower)].map(broker).to_vec();
        let answers = (0..).map(BrokerId).zip(answers).collect();
        let topology =
            judge(Topology { brokers, ..Topology::default() }, &[1].into(), &answers, &leaders_of(&answers));
        topology.brokers.iter().map(|it| it.partitions[0].health).collect()
    }

    #[test]
    fn a_replica_needs_the_term_and_the_committed_entries_of_its_leader() {
        assert_eq!(health([report(2, true, 9), report(2, false, 9)]), [Healthy, Healthy]);
        assert_eq!(health([report(2, true, 9), report(2, false, 8)]), [Healthy, Unhealthy]);
        assert_eq!(health([report(2, true, 9), report(3, true, 9)]), [Unhealthy, Healthy]);
        assert_eq!(health([report(2, true, 9), Answer::Replicas(Vec::new())]), [Healthy, Unhealthy]);
        assert_eq!(health([report(2, true, 9), Answer::Silent]), [Healthy, Dead]);
        assert_eq!(health([Answer::Silent, report(2, false, 9)]), [Dead, Unhealthy]);
    }

    #[test]
    fn an_earlier_release_only_has_to_respond() {
        assert_eq!(health([Answer::Running, report(2, false, 9)]), [Healthy, Healthy]);
        assert_eq!(health([report(2, true, 9), Answer::Running]), [Healthy, Healthy]);
        assert_eq!(health([Answer::Silent, Answer::Running]), [Dead, Unhealthy]);
    }
}
