//! Opens partitions of a stopped broker's data directory as a start does, each on a thread, for a profile of it. Give it a
//! copy: the journals begin new segments. `HOT_BYTES_MAX` is what each partition keeps of its instances in memory.
//!
//! ```text
//! cargo build --profile fast -p tidemill-partition --example open
//! perf record -g target/fast/examples/open DATA-DIRECTORY 1 2
//! ```
#![allow(clippy::print_stdout, missing_docs)]

use std::path::Path;
use std::thread;
use std::time::Instant;

use tidemill_core::ids::PartitionId;
use tidemill_core::io::{Io, PortableIo, Token};
use tidemill_core::metrics::Registry;
use tidemill_core::stages::StageHistograms;
use tidemill_engine::EngineConfig;
use tidemill_journal::{Identity, Options};
use tidemill_partition::snapshot::{
    CheckpointSettings, Helper, LoadAhead, ROW_BYTES_DEFAULT, SnapshotSettings,
};
use tidemill_partition::{
    ComparisonMetrics, ConsensusSettings, LagMetrics, Partition, PartitionSettings, QueryMetrics,
};

fn settings(directory: &Path, cluster: u64, partition: PartitionId, count: u32) -> PartitionSettings {
    let registry = Registry::default();
    let directory = directory.join(format!("partitions/{partition}"));
    let journal = Options::new(Identity { cluster, partition: partition.get() }, Token::new(0, 0));
    PartitionSettings {
        snapshots: SnapshotSettings {
            directory: directory.join("snapshots"),
            identity: journal.identity,
            token_base: Token::new(0, 2 << Options::TOKEN_BITS),
            direct: true,
            slice_bytes: ROW_BYTES_DEFAULT,
            log_bytes: u64::MAX / 2,
            retention_bytes: u64::MAX / 2,
            ahead: LoadAhead::default(),
            last_spill_file: std::sync::Arc::default(),
            hot_bytes_max: std::env::var("HOT_BYTES_MAX")
                .map_or(usize::MAX, |text| text.parse().expect("bytes")),
            checkpoints: CheckpointSettings::DEFAULT,
        },
        helper: Helper::inline(),
        engine: EngineConfig::new(partition, count),
        directory,
        journal,
        consensus: ConsensusSettings::alone(),
        stages: StageHistograms::register(&registry, &[]),
        comparisons: ComparisonMetrics::register(&registry, &[]),
        records: None,
        queries: QueryMetrics::register(&registry, &[]),
        lag: LagMetrics::new(&registry, &[]),
        state_bytes_max: usize::MAX,
    }
}

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [directory, partitions @ ..] = arguments.as_slice() else {
        panic!("usage: open DIRECTORY PARTITION...")
    };
    let notes = std::fs::read_to_string(format!("{directory}/tidemill.toml")).expect("a data directory");
    let cluster =
        notes.lines().find_map(|line| line.strip_prefix("cluster-id = ")).expect("its cluster's id");
    let cluster = cluster.parse().expect("a number");
    thread::scope(|scope| {
        for partition in partitions {
            let number = partition.parse::<u32>().expect("the number of a partition");
            let settings =
                settings(Path::new(directory), cluster, PartitionId::of(number), partitions.len() as u32);
            scope.spawn(move || {
                let mut io = PortableIo::new(256).expect("threads for it");
                let began = Instant::now();
                settings.snapshots.load_ahead(&*io.files());
                let loaded = began.elapsed();
                let opened = Partition::open(&mut io, settings).unwrap_or_else(|fatal| panic!("{fatal}"));
                println!("partition {number}: snapshot {loaded:.2?}, all {:.2?}", began.elapsed());
                // Ending the process frees the memory in no time.
                std::mem::forget(opened);
            });
        }
    });
}
