//! A test harness for one partition's storage on a simulated disk. It appends a recorded log to the journal, applies it
//! to an engine, and takes snapshots.

use std::path::{Path, PathBuf};

use tidemill_core::exit::Fatal;
use tidemill_core::ids::Term;
use tidemill_core::io::sim::{SimDisk, SimIo};
use tidemill_core::io::{Io, Token};
use tidemill_core::random::Random;
use tidemill_engine::{Engine, EngineConfig};
use tidemill_journal::{AppendError, Identity, Journal, Options};

use super::workload::harness::Harness;
use super::workload::random_commands::{FILES, step};
use super::workload::random_numbers;
use crate::snapshot::{
    CheckpointSettings, Helper, LoadedPartition, SnapshotPoint, SnapshotSettings, Snapshots, load_partition,
};

pub const DIRECTORY: &str = "/data/partition";
pub const IDENTITY: Identity = Identity { cluster: 5, partition: 1 };

/// Entries that an engine wrote, and its digest after each.
pub struct Recording {
    pub entries: Vec<(Vec<u8>, u32)>,
    /// Indexed by entry. The first is the digest of the empty state.
    pub digests: Vec<u64>,
}

impl Recording {
    /// A random log of at least `length` entries.
    pub fn new(seed: u64, length: usize) -> Self {
        let mut harness = Harness::new();
        // Deploy only a few models, so that the first entry and the snapshots are not much larger than other entries.
        harness.deploy(&FILES[..18]);
        let mut random = random_numbers::Random::new(seed);
        while harness.log.len() < length {
            step(&mut harness, &mut random);
        }
        let mut engine = Engine::new(EngineConfig::single());
        let mut input = Self { entries: Vec::new(), digests: vec![engine.digest()] };
        for entry in &harness.log {
            engine.apply(entry.index, &entry.bytes).expect("own records");
            let count = tidemill_record::records(&entry.bytes).count() as u32;
            input.entries.push((entry.bytes.clone(), count));
            input.digests.push(engine.digest());
        }
        input
    }

    pub fn len(&self) -> u64 {
        self.entries.len() as u64
    }
}

/// Settings that are derived from a seed.
#[derive(Clone)]
pub struct Setup {
    pub options: Options,
    pub settings: SnapshotSettings,
}

impl Setup {
    pub fn new(random: &mut Random) -> Self {
        let mut options = Options::new(IDENTITY, Token::new(0, 0));
        options.segment_bytes_min = 64 * 1024;
        options.segment_bytes_max = 64 * 1024;
        options.batch_bytes = 16 * 1024;
        options.depth = 1 + random.below(2) as usize;
        let settings = SnapshotSettings {
            directory: directory(),
            identity: IDENTITY,
            token_base: Token::new(0, 1 << Options::TOKEN_BITS),
            direct: random.below(2) == 0,
            slice_bytes: 4000 + random.below(40_000) as usize,
            log_bytes: 15_000 + random.below(20_000),
            retention_bytes: 0,
            ahead: crate::snapshot::LoadAhead::default(),
            last_spill_file: std::sync::Arc::default(),
            hot_bytes_max: usize::MAX,
            checkpoints: CheckpointSettings::NONE,
        };
        Self { options, settings }
    }
}

/// The Raft configuration that is stored in the snapshots.
pub fn configuration() -> Vec<u8> {
    let mut bytes = Vec::new();
    conf(&mut bytes);
    bytes
}

fn conf(out: &mut Vec<u8>) {
    crate::membership::put_configuration(&tidemill_raft::Configuration::default(), out);
}

pub fn directory() -> PathBuf {
    Path::new(DIRECTORY).join("snapshots")
}

/// One run of the process, from startup until it is dropped.
pub struct Node<'a> {
    pub io: SimIo,
    pub engine: Box<Engine>,
    pub journal: Journal,
    pub snapshots: Snapshots,
    pub spill_files: crate::SpillFiles,
    pub committed: u64,
    /// The number of entries that were replayed at startup.
    pub replayed: u64,
    input: &'a Recording,
    disk: SimDisk,
}

impl<'a> Node<'a> {
    pub fn open(disk: &SimDisk, setup: &Setup, input: &'a Recording) -> Result<Self, Fatal> {
        let mut io = disk.io(16);
        let config = EngineConfig::single();
        let (options, settings) = (setup.options.clone(), setup.settings.clone());
        let restored = load_partition(
            &mut io,
            &config,
            Path::new(DIRECTORY),
            options,
            settings,
            Helper::inline(),
            false,
        )?;
        let LoadedPartition { mut engine, journal, mut snapshots, loaded, spill_files, .. } = restored;
        let applied = loaded.map_or(0, |loaded| loaded.index);
        assert_eq!(
            engine.digest(),
            input.digests[applied as usize],
            "the loaded state matches entry {applied}"
        );
        let mut reader = journal.handle().reader();
        let failed = |error: &dyn std::fmt::Display| Fatal::new(tidemill_core::exit::ExitCode::Replay, error);
        reader.seek_index(applied + 1).map_err(|error| failed(&error))?;
        let (mut bytes, mut replayed) = (0, 0);
        while let Some(entry) = reader.next().map_err(|error| failed(&error))? {
            engine.apply(entry.header.index, entry.records()).expect("own records");
            engine.release(entry.header.index);
            bytes += u64::from(entry.header.length);
            replayed += 1;
        }
        snapshots.note_log_bytes(bytes, &journal);
        let committed = journal.durable_index().get();
        let disk = disk.clone();
        let node = Self { io, engine, journal, snapshots, spill_files, committed, replayed, input, disk };
        node.check();
        Ok(node)
    }

    pub fn check(&self) {
        let last = self.journal.last_index().get();
        assert_eq!(self.engine.digest(), self.input.digests[last as usize], "the state after entry {last}");
    }

    /// Appends the next recorded entry. Returns false if the journal is full or no entry is left.
    pub fn append(&mut self) -> bool {
        let Some((bytes, count)) = self.input.entries.get(self.journal.last_index().get() as usize) else {
            return false;
        };
        let position = self.journal.next_position();
        let mut writer = match self.journal.begin_entry(Term::new(1), position) {
            Ok(writer) => writer,
            Err(AppendError::Full) => return false,
            Err(error) => panic!("{error}"),
        };
        writer.put(bytes);
        let index = writer.finish(*count).expect("it fits").get();
        self.engine.apply(index, bytes).expect("own records");
        true
    }

    pub fn drive(&mut self) {
        let point = SnapshotPoint {
            log_position: Some(self.journal.log_end()),
            committed: self.committed,
            configuration: &conf,
            is_copying: false,
        };
        let now_ns = self.disk.now_ns();
        self.snapshots.drive(
            &mut self.io,
            &mut self.engine,
            &mut self.journal,
            &mut self.spill_files,
            point,
            now_ns,
        );
    }

    /// Runs one event loop iteration. Returns false once the disk has crashed.
    pub fn turn(&mut self) -> bool {
        self.drive();
        let now_ns = self.disk.now_ns();
        if self.journal.submit(&mut self.io, now_ns).is_err() {
            return false;
        }
        let mut completions = Vec::new();
        let deadline = self.snapshots.next_deadline_ns();
        let wait_ns =
            if self.io.in_flight() == 0 { deadline.unwrap_or(0).saturating_sub(now_ns) } else { 100_000 };
        let timeout = std::time::Duration::from_nanos(wait_ns);
        if self.io.wait(Some(timeout), &mut completions).is_err() {
            return false;
        }
        for completion in completions {
            if self.snapshots.owns(completion.token) {
                self.snapshots.on_completion(&mut self.engine, completion, self.disk.now_ns());
                continue;
            }
            match self.journal.on_completion(&mut self.io, completion) {
                Ok(Some(durable)) => {
                    self.committed = durable.get();
                    self.engine.release(self.committed);
                }
                Ok(None) => {}
                Err(_) => return false,
            }
        }
        !self.disk.is_crashed()
    }

    /// Runs until entry `until` is durable and no I/O is in flight. Returns false if the disk crashed.
    pub fn run_until(&mut self, random: &mut Random, until: u64) -> bool {
        for _ in 0..100_000 {
            let burst = random.below(4);
            for _ in 0..burst {
                if self.journal.last_index().get() >= until || !self.append() {
                    break;
                }
            }
            if !self.turn() {
                return false;
            }
            let rests = !self.snapshots.is_taking() && self.journal.is_idle() && self.io.in_flight() == 0;
            if rests && self.committed >= until {
                return true;
            }
        }
        panic!("the run does not finish: {:?}", self.journal);
    }
}
