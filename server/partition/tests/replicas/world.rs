//! Three replicas of a partition on simulated disks, a bag of messages in place of a network, and clients that remember
//! their answers. One thread, one seed.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::sim::{SimDisk, SimIo, SimRandom};
use tidemill_core::io::{Io, Token};
use tidemill_core::level::{AgreedLevel, Level};
use tidemill_core::metrics::Registry;
use tidemill_core::stages::StageHistograms;
use tidemill_core::time::{Now, Timestamp};
use tidemill_engine::{Command, EngineConfig};
use tidemill_journal::{Identity, Options};
use tidemill_partition::snapshot::{CheckpointSettings, Helper, SnapshotSettings};
use tidemill_partition::{
    ComparisonMetrics, ConsensusSettings, LagMetrics, Partition, PartitionSettings, Peers, QueryMetrics,
    ReplicaFrame,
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

/// Takes what a replica sends.
struct Bag<'a>(NodeId, &'a mut Vec<Packet>);

impl Peers for Bag<'_> {
    fn send(&mut self, to: NodeId, partition: u32, kind: ReplicaFrame, parts: &[&[u8]]) -> bool {
        assert!(partition == 1, "there is no other partition");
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
    pub random: SimRandom,
    pub replicas: Vec<Replica>,
    pub bag: Vec<Packet>,
    pub clients: Clients,
    pub now_ns: u64,
    /// The replica whose tables were changed by a planted fault.
    pub planted: Option<usize>,
    /// The replica whose disk cannot be read.
    pub failing: Option<usize>,
    /// Replicas that ended because their tables differ or their disks failed, and why.
    pub ended: Vec<(usize, Fatal)>,
    /// The replica that is cut off.
    pub isolated: Option<usize>,
    /// The replica that has left the group.
    pub retired: Option<usize>,
    /// The first so many founded it.
    pub founder_count: usize,
    /// The members that the group should have, when these are no longer its founders.
    pub target: Option<Vec<NodeId>>,
    /// The zones of the replicas.
    pub zones: Vec<(NodeId, u32)>,
    /// Digests of the state after each entry, by the generation of the group.
    digests: BTreeMap<(u64, u64), u64>,
    is_comparing: bool,
    scratch: Vec<u8>,
    /// The setup of replicas that start from now on.
    pub course: Course,
    seed: u64,
}

/// One in which no snapshots are taken.
pub const QUIET: Course = Course {
    log_bytes: u64::MAX / 2,
    retention_bytes: 0,
    piece_bytes: 1 << 18,
    hot_bytes_max: usize::MAX,
    checkpoints: CheckpointSettings::NONE,
    level: Level::LATEST,
};

/// How its replicas are set up.
#[derive(Clone, Copy)]
pub struct Course {
    /// A snapshot is taken after so many bytes of log.
    pub log_bytes: u64,
    /// The log that is retained although snapshots cover it.
    pub retention_bytes: u64,
    /// It goes to others in pieces of so many.
    pub piece_bytes: u64,
    /// Variables beyond so many bytes leave memory.
    pub hot_bytes_max: usize,
    pub checkpoints: CheckpointSettings,
    pub level: Level,
}

/// A query that no engine here can answer.
pub const BROKEN: &str = "broken question";

fn settings(node: usize, founder_count: usize, seed: u64, course: Course) -> PartitionSettings {
    let ids: Vec<NodeId> = (1..=founder_count as u64).map(NodeId::new).collect();
    let mut journal = Options::new(Identity { cluster: 7, partition: 1 }, Token::new(0, 0));
    journal.segment_bytes_min = 64 * 1024;
    journal.segment_bytes_max = 128 * 1024;
    journal.batch_bytes = 32 * 1024;
    let mut consensus = ConsensusSettings::new(NodeId::new(node as u64 + 1), &ids, seed);
    consensus.tick_ns = TICK_NS;
    consensus.snapshot_piece_bytes = course.piece_bytes;
    consensus.compare_every = 8;
    PartitionSettings {
        snapshots: SnapshotSettings {
            directory: PathBuf::from("partition-1/snapshots"),
            identity: journal.identity,
            token_base: Token::new(0, 2 << Options::TOKEN_BITS),
            direct: false,
            slice_bytes: 4096,
            log_bytes: course.log_bytes,
            retention_bytes: course.retention_bytes,
            ahead: tidemill_partition::snapshot::LoadAhead::default(),
            last_spill_file: std::sync::Arc::default(),
            hot_bytes_max: course.hot_bytes_max,
            checkpoints: course.checkpoints,
        },
        helper: Helper::inline(),
        engine: EngineConfig {
            failing_on: Some(BROKEN.as_bytes()),
            level: AgreedLevel::new(course.level),
            ..EngineConfig::new(1, 1)
        },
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
    /// One in which no snapshots are taken.
    pub fn new(seed: u64, count: usize) -> Self {
        Self::with(seed, count, QUIET)
    }

    pub fn with(seed: u64, count: usize, course: Course) -> Self {
        let mut world = Self { course, ..Self::idle(seed, count) };
        (0..count).for_each(|node| world.start(node));
        let founded = |world: &Self| {
            world.replicas.iter().all(|it| it.partition.as_ref().is_some_and(Partition::is_member))
        };
        (0..20).for_each(|_| {
            if !founded(&world) {
                world.calm_round();
            }
        });
        assert!(founded(&world), "a new group is founded: {:?}", world.describe());
        world
    }

    /// No replica is started yet.
    pub fn idle(seed: u64, count: usize) -> Self {
        let replicas = (0..count)
            .map(|node| {
                let disk = SimDisk::new(seed * 31 + node as u64);
                let io = disk.io(64);
                Replica { disk, io, partition: None, starts: 0 }
            })
            .collect();
        Self {
            random: SimRandom::new(seed),
            replicas,
            bag: Vec::new(),
            clients: Clients::default(),
            now_ns: 0,
            planted: None,
            failing: None,
            ended: Vec::new(),
            isolated: None,
            retired: None,
            founder_count: count,
            target: None,
            zones: Vec::new(),
            digests: BTreeMap::new(),
            is_comparing: true,
            scratch: vec![0; tidemill_core::limits::BATCH_BYTES_MAX],
            course: QUIET,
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
        let count = self.founder_count;
        let replica = &mut self.replicas[node];
        replica.starts += 1;
        replica.io = replica.disk.io(64);
        let seed = self.seed * 1000 + replica.starts * 10 + node as u64;
        let mut settings = settings(node, count, seed, self.course);
        settings.consensus.zones.clone_from(&self.zones);
        if let Some(target) = &self.target {
            settings.consensus = settings.consensus.moved_to(target);
        }
        replica.partition = Some(Partition::open(&mut replica.io, settings)?);
        Ok(())
    }

    /// Stops at once; of writes under way anything may be stored.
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

    /// The disks are about to be restored from earlier moments: answers and comparisons so far no longer count. States
    /// are compared again from [`World::compare_again`] on.
    pub fn forget_history(&mut self) {
        self.is_comparing = false;
        self.bag.clear();
        let next = self.clients.next;
        self.clients = Clients { next, ..Clients::default() };
    }

    /// From now on equal commit indices mean equal states again.
    pub fn compare_again(&mut self) {
        self.digests.clear();
        self.is_comparing = true;
        (0..self.replicas.len()).for_each(|node| self.look(node));
    }

    /// Stops at once and loses the disk; the next start finds an empty one.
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

    /// One turn of a replica's shard, in the order of the shard's own.
    pub fn turn(&mut self, node: usize) {
        let now = self.now();
        let wait = Duration::from_nanos(self.random.below(200_000));
        let Self { replicas, bag, scratch, clients, .. } = self;
        let Replica { io, partition, .. } = &mut replicas[node];
        let Some(partition) = partition else { return };
        partition.work(now, scratch);
        let mut completions = Vec::new();
        io.wait(Some(wait), &mut completions).expect("the disk is there");
        for completion in completions {
            assert!(partition.owns(&completion));
            partition.on_completion(io, completion, now.monotonic_ns);
        }
        partition.submit(io, now).expect("the disk works");
        partition.release(now.monotonic_ns, |kind, bytes| {
            clients.take(node, kind, bytes);
            true
        });
        let sent = partition.send(&mut Bag(NodeId::new(node as u64 + 1), bag));
        match sent.and_then(|()| partition.write(io, now)) {
            Ok(()) => self.look(node),
            Err(fatal) => {
                let differs = fatal.code == ExitCode::Divergence && self.planted == Some(node);
                assert!(differs || self.failing == Some(node), "replica {node}: {fatal}");
                (self.planted, self.failing) = (None, None);
                self.ended.push((node, fatal));
                self.crash(node);
            }
        }
    }

    /// Equal commit indices, equal states.
    pub fn look(&mut self, node: usize) {
        let Some(partition) = &mut self.replicas[node].partition else { return };
        if self.planted == Some(node) || !self.is_comparing {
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
        let packet = self.bag.swap_remove(at);
        let (from, to) = (packet.from.get() as usize - 1, packet.to.get() as usize - 1);
        let now = self.now();
        if self.isolated.is_some_and(|node| node == from || node == to) {
            return;
        }
        if let Some(partition) = &mut self.replicas[to].partition {
            partition.on_peer(packet.from, packet.kind, &packet.bytes, now);
        }
        if keep {
            self.bag.push(packet);
        }
        self.look(to);
    }

    pub fn next_request(&mut self) -> i64 {
        self.clients.next += 1;
        self.clients.next
    }

    /// A client publishes message `id` (a new one, or one again). `false`: refused before anything was appended.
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

    /// All replicas run and nothing gets lost, until they have the same state.
    pub fn heal(&mut self) {
        self.isolated = None;
        for node in 0..self.replicas.len() {
            if self.replicas[node].partition.is_none() && self.retired != Some(node) {
                self.start(node);
            }
        }
        for _ in 0..4000 {
            self.calm_round();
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

    pub fn calm_round(&mut self) {
        for node in 0..self.replicas.len() {
            self.turn(node);
            self.turn(node);
            self.tick(node);
        }
        while !self.bag.is_empty() {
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
