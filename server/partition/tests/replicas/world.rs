//! A deterministic, single-threaded test harness: the replicas of one partition on simulated disks, a simulated
//! network, and clients that record their responses.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::sim::{SimDisk, SimIo};
use tidemill_core::io::{Io, Token};
use tidemill_core::metrics::Registry;
use tidemill_core::random::Random;
use tidemill_core::stages::StageHistograms;
use tidemill_core::time::{Now, Timestamp};
use tidemill_engine::{Command, EngineConfig};
use tidemill_journal::{Identity, Options};
use tidemill_partition::snapshot::{CheckpointSettings, Helper, SnapshotSettings};
use tidemill_partition::{
    ComparisonMetrics, ConsensusSettings, EmptyReplica, LagMetrics, Partition, PartitionSettings, Peers,
    QueryMetrics, ReplicaFrame,
};
use tidemill_raft::{NodeId, generation_of};
use tidemill_record::frame::encoded;
use tidemill_record::value::MessageValue;
use tidemill_record::{Document, MessageIntent, ValueType};

use super::clients::Clients;

pub const TICK_NS: u64 = 25_000_000;

pub struct Packet {
    pub from: NodeId,
    pub to: NodeId,
    pub kind: ReplicaFrame,
    pub bytes: Vec<u8>,
}

/// Collects the messages that a replica sends.
struct Outbox<'a>(NodeId, &'a mut Vec<Packet>);

impl Peers for Outbox<'_> {
    fn send(&mut self, to: NodeId, partition: PartitionId, kind: ReplicaFrame, parts: &[&[u8]]) -> bool {
        assert!(partition == PartitionId::FIRST, "there is no other partition");
        self.1.push(Packet { from: self.0, to, kind, bytes: parts.concat() });
        true
    }
}

pub struct Replica {
    pub disk: SimDisk,
    pub io: SimIo,
    pub partition: Option<Partition>,
    pub starts: u64,
}

pub struct World {
    pub random: Random,
    pub replicas: Vec<Replica>,
    pub network: Vec<Packet>,
    pub clients: Clients,
    pub now_ns: u64,
    /// The replica whose tables were corrupted on purpose.
    pub diverged: Option<usize>,
    /// The replica whose disk cannot be read.
    pub failing: Option<usize>,
    /// The replicas that exited because their tables diverged or their disks failed, and their errors.
    pub exited: Vec<(usize, Fatal)>,
    /// The replica that is cut off.
    pub isolated: Option<usize>,
    /// The replica that has left the group.
    pub retired: Option<usize>,
    /// The number of initial members, which are the first replicas.
    pub initial_member_count: usize,
    /// The desired voters, if they differ from the initial members.
    pub target: Option<Vec<NodeId>>,
    /// The zones of the replicas.
    pub zones: Vec<(NodeId, u32)>,
    /// Digests of the state after each entry, by the generation of the group.
    digests: BTreeMap<(u64, u64), u64>,
    is_comparing: bool,
    scratch: Vec<u8>,
    /// The setup of replicas that start from now on.
    pub profile: Profile,
    seed: u64,
}

/// A profile in which no snapshots are taken.
pub const NO_SNAPSHOTS: Profile = Profile {
    log_bytes: u64::MAX / 2,
    retention_bytes: 0,
    chunk_bytes: 1 << 18,
    hot_bytes_max: usize::MAX,
    checkpoints: CheckpointSettings::NONE,
};

/// The settings that tests can vary.
#[derive(Clone, Copy)]
pub struct Profile {
    /// The snapshot interval, in bytes of log.
    pub log_bytes: u64,
    /// The log that is retained although snapshots cover it.
    pub retention_bytes: u64,
    /// The chunk size of snapshot transfers.
    pub chunk_bytes: u64,
    /// Rows beyond this size are evicted from memory.
    pub hot_bytes_max: usize,
    pub checkpoints: CheckpointSettings,
}

/// A query that the engines of these tests are configured to fail on.
pub const BROKEN: &str = "broken question";

fn settings(node: usize, initial_member_count: usize, seed: u64, profile: Profile) -> PartitionSettings {
    let ids: Vec<NodeId> = (1..=initial_member_count as u64).map(NodeId::new).collect();
    let mut journal = Options::new(Identity { cluster: 7, partition: 1 }, Token::new(0, 0));
    journal.segment_bytes_min = 64 * 1024;
    journal.segment_bytes_max = 128 * 1024;
    journal.batch_bytes = 32 * 1024;
    let mut consensus = ConsensusSettings::new(NodeId::new(node as u64 + 1), &ids, seed);
    consensus.tick_ns = TICK_NS;
    consensus.snapshot_chunk_bytes = profile.chunk_bytes;
    consensus.compare_every = 8;
    PartitionSettings {
        snapshots: SnapshotSettings {
            directory: PathBuf::from("partition-1/snapshots"),
            identity: journal.identity,
            token_base: Token::new(0, 2 << Options::TOKEN_BITS),
            direct: false,
            slice_bytes: 4096,
            log_bytes: profile.log_bytes,
            retention_bytes: profile.retention_bytes,
            ahead: tidemill_partition::snapshot::LoadAhead::default(),
            last_spill_file: std::sync::Arc::default(),
            hot_bytes_max: profile.hot_bytes_max,
            checkpoints: profile.checkpoints,
        },
        helper: Helper::inline(),
        engine: EngineConfig { failing_on: Some(BROKEN.as_bytes()), ..EngineConfig::single() },
        directory: PathBuf::from("partition-1"),
        journal,
        consensus,
        stages: StageHistograms::register(&Registry::default(), &[]),
        comparisons: ComparisonMetrics::register(&Registry::default(), &[]),
        records: None,
        queries: QueryMetrics::register(&Registry::default(), &[]),
        lag: LagMetrics::new(&Registry::default(), &[]),
        state_bytes_max: 1 << 30,
    }
}

impl World {
    /// Starts a group that takes no snapshots.
    pub fn new(seed: u64, count: usize) -> Self {
        Self::with(seed, count, NO_SNAPSHOTS)
    }

    pub fn with(seed: u64, count: usize, profile: Profile) -> Self {
        let mut world = Self { profile, ..Self::idle(seed, count) };
        (0..count).for_each(|node| world.start(node));
        let founded = |world: &Self| {
            world.replicas.iter().all(|it| it.partition.as_ref().is_some_and(Partition::is_member))
        };
        (0..20).for_each(|_| {
            if !founded(&world) {
                world.reliable_round();
            }
        });
        assert!(founded(&world), "the group must bootstrap: {:?}", world.describe());
        world
    }

    /// Creates the disks without starting any replica.
    pub fn idle(seed: u64, count: usize) -> Self {
        let replicas = (0..count)
            .map(|node| {
                let disk = SimDisk::new(seed * 31 + node as u64);
                let io = disk.io(64);
                Replica { disk, io, partition: None, starts: 0 }
            })
            .collect();
        Self {
            random: Random::new(seed),
            replicas,
            network: Vec::new(),
            clients: Clients::default(),
            now_ns: 0,
            diverged: None,
            failing: None,
            exited: Vec::new(),
            isolated: None,
            retired: None,
            initial_member_count: count,
            target: None,
            zones: Vec::new(),
            digests: BTreeMap::new(),
            is_comparing: true,
            scratch: vec![0; tidemill_core::limits::BATCH_BYTES_MAX],
            profile: NO_SNAPSHOTS,
            seed,
        }
    }

    pub fn now(&self) -> Now {
        let wall = Timestamp(1_700_000_000_000 + (self.now_ns / 1_000_000) as i64);
        Now { wall, monotonic_ns: self.now_ns }
    }

    pub fn start(&mut self, node: usize) {
        self.try_start(node).unwrap_or_else(|fatal| panic!("replica {node}: {fatal}"));
    }

    pub fn try_start(&mut self, node: usize) -> Result<(), Fatal> {
        let count = self.initial_member_count;
        let replica = &mut self.replicas[node];
        replica.starts += 1;
        replica.io = replica.disk.io(64);
        let seed = self.seed * 1000 + replica.starts * 10 + node as u64;
        let mut settings = settings(node, count, seed, self.profile);
        if replica.starts == 1 {
            settings.consensus.if_empty = EmptyReplica::Bootstraps;
        }
        settings.consensus.zones.clone_from(&self.zones);
        if let Some(target) = &self.target {
            settings.consensus = settings.consensus.moved_to(target);
        }
        replica.partition = Some(Partition::open(&mut replica.io, settings)?);
        Ok(())
    }

    /// Simulates a power loss. Any part of the writes in flight may reach the disk.
    pub fn crash(&mut self, node: usize) {
        let seed = self.random.below(u64::MAX);
        let replica = &mut self.replicas[node];
        replica.partition = None;
        replica.disk.crash_at(replica.disk.index());
        assert!(replica.disk.files().list(&PathBuf::from("x")).is_err(), "it has crashed");
        replica.disk.restart(seed);
        replica.io = replica.disk.io(64);
        let lost: Vec<i64> =
            self.clients.open.iter().filter(|(_, at)| **at == node).map(|(id, _)| *id).collect();
        for id in lost {
            self.clients.open.remove(&id);
            self.clients.unknown.insert(id);
        }
    }

    /// Forgets all responses and messages before the disks are restored from earlier copies. States are not compared
    /// until [`World::compare_again`] is called.
    pub fn forget_history(&mut self) {
        self.is_comparing = false;
        self.network.clear();
        let next = self.clients.next;
        self.clients = Clients { next, ..Clients::default() };
    }

    /// Resumes checking that equal commit indices imply equal states.
    pub fn compare_again(&mut self) {
        self.digests.clear();
        self.is_comparing = true;
        (0..self.replicas.len()).for_each(|node| self.check_digest(node));
    }

    /// Crashes a replica and replaces its disk with an empty one.
    pub fn wipe(&mut self, node: usize) {
        if self.replicas[node].partition.is_some() {
            self.crash(node);
        }
        let seed = self.random.below(u64::MAX);
        self.replicas[node].disk = SimDisk::new(seed);
    }

    pub fn leader(&self) -> Option<usize> {
        let serves = |replica: &Replica| replica.partition.as_ref().is_some_and(Partition::is_serving);
        (0..self.replicas.len()).filter(|node| serves(&self.replicas[*node])).max_by_key(|node| {
            self.replicas[*node].partition.as_ref().map(|partition| partition.leadership().term)
        })
    }

    /// Runs one event loop iteration of a replica, with the steps in the same order as on a shard.
    pub fn turn(&mut self, node: usize) {
        let now = self.now();
        let wait = Duration::from_nanos(self.random.below(200_000));
        let Self { replicas, network, scratch, clients, .. } = self;
        let Replica { io, partition, .. } = &mut replicas[node];
        let Some(partition) = partition else { return };
        partition.work(now, scratch);
        let mut completions = Vec::new();
        io.wait(Some(wait), &mut completions).expect("the disk works");
        for completion in completions {
            assert!(partition.owns(&completion));
            partition.on_completion(io, completion, now.monotonic_ns);
        }
        partition.submit(io, now).expect("the disk works");
        partition.release(now.monotonic_ns, |kind, bytes| {
            clients.take(node, kind, bytes);
            true
        });
        let sent = partition.send(&mut Outbox(NodeId::new(node as u64 + 1), network));
        match sent.and_then(|()| partition.write(io, now)) {
            Ok(()) => {
                partition.validate().unwrap_or_else(|violation| panic!("replica {node}: {violation}"));
                self.check_digest(node);
            }
            Err(fatal) => {
                let differs = fatal.code == ExitCode::Divergence && self.diverged == Some(node);
                assert!(differs || self.failing == Some(node), "replica {node}: {fatal}");
                (self.diverged, self.failing) = (None, None);
                self.exited.push((node, fatal));
                self.crash(node);
            }
        }
    }

    /// Checks that the replica's state matches the states that were seen before at the same commit index.
    pub fn check_digest(&mut self, node: usize) {
        let Some(partition) = &mut self.replicas[node].partition else { return };
        if self.diverged == Some(node) || !self.is_comparing {
            return;
        }
        let committed = partition.committed_index();
        if partition.applied_index() == committed {
            let digest = partition.engine_mut().digest();
            let generation = generation_of(partition.leadership().term);
            let known = *self.digests.entry((generation, committed)).or_insert(digest);
            assert_eq!(known, digest, "replica {node} differs at entry {committed}");
        }
    }

    pub fn tick(&mut self, node: usize) {
        self.now_ns += TICK_NS / self.replicas.len() as u64;
        let now = self.now();
        if let Some(partition) = &mut self.replicas[node].partition {
            partition.on_tick(now);
        }
    }

    pub fn deliver(&mut self, at: usize, keep: bool) {
        let packet = self.network.swap_remove(at);
        let (from, to) = (packet.from.get() as usize - 1, packet.to.get() as usize - 1);
        let now = self.now();
        if self.isolated.is_some_and(|node| node == from || node == to) {
            return;
        }
        if let Some(partition) = &mut self.replicas[to].partition {
            partition.on_peer(packet.from, packet.kind, &packet.bytes, now);
        }
        if keep {
            self.network.push(packet);
        }
        self.check_digest(to);
    }

    pub fn next_request(&mut self) -> i64 {
        self.clients.next += 1;
        self.clients.next
    }

    /// Publishes a new message, or the message `again` once more. Returns false if it is refused before being appended.
    pub fn publish(&mut self, node: usize, again: Option<i64>) -> bool {
        let request = self.next_request();
        let name = again.unwrap_or(request).to_string();
        let value = MessageValue {
            name: "m",
            correlation_key: &name,
            time_to_live: 3_600_000,
            message_id: &name,
            variables: Document::EMPTY,
            ..MessageValue::default()
        };
        let bytes = encoded(&value);
        self.command(node, ValueType::Message, MessageIntent::Publish.into(), -1, &bytes, request)
    }

    pub fn command(
        &mut self,
        node: usize,
        value_type: ValueType,
        intent: tidemill_record::Intent,
        key: i64,
        value: &[u8],
        request_id: i64,
    ) -> bool {
        let now = self.now();
        let Some(partition) = &mut self.replicas[node].partition else { return false };
        if partition.unavailable().is_some() || !partition.has_room() {
            return false;
        }
        let command = Command { value_type, intent, key, operation_reference: -1, request_id, value };
        self.clients.open.insert(request_id, node);
        partition.process(&command, now, -1, &mut self.scratch);
        true
    }

    /// Starts and reconnects all replicas, and runs without faults until they converge and no request is pending.
    pub fn heal(&mut self) {
        self.isolated = None;
        for node in 0..self.replicas.len() {
            if self.replicas[node].partition.is_none() && self.retired != Some(node) {
                self.start(node);
            }
        }
        for _ in 0..4000 {
            self.reliable_round();
            let states: BTreeSet<(u64, u64)> = self
                .replicas
                .iter()
                .filter_map(|replica| replica.partition.as_ref())
                .map(|partition| (partition.committed_index(), partition.applied_index()))
                .collect();
            let same = states.len() == 1 && states.iter().all(|(committed, applied)| committed == applied);
            if same && self.leader().is_some() && self.clients.open.is_empty() {
                return;
            }
        }
        panic!("no agreement: {:?}", self.describe());
    }

    pub fn reliable_round(&mut self) {
        for node in 0..self.replicas.len() {
            self.turn(node);
            self.turn(node);
            self.tick(node);
        }
        while !self.network.is_empty() {
            self.deliver(0, false);
        }
    }

    pub fn describe(&self) -> Vec<String> {
        let text = |replica: &Replica| {
            replica.partition.as_ref().map_or("down".to_owned(), |partition| {
                format!(
                    "{:?} member {} {} committed {} applied {} last {:?}",
                    partition.leadership(),
                    partition.is_member(),
                    partition.configuration(),
                    partition.committed_index(),
                    partition.applied_index(),
                    partition.journal()
                )
            })
        };
        self.replicas.iter().map(text).collect()
    }
}
