//! A cluster member without partitions or client endpoints, for benchmarks. The caller acts as its only gateway thread:
//! it sends frames to the leaders on other brokers and receives their responses. This measures the latency of a command
//! between brokers without the overhead of a client protocol.

use std::sync::Arc;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::ring::{Consumer, Producer};
use tidemill_core::time::Clock;
use tidemill_core::wake::Sleeper;
use tidemill_directory::DataDirectory;

use super::running::Running;
use super::{advertised_address, bootstrap, logging, machine};
use crate::config::{Config, Settings};

/// The benchmark's broker, and the rings to and from its only shard.
pub struct BenchClient {
    running: Running,
    /// Blocks the caller until the shard wakes it.
    pub sleeper: Sleeper,
    /// To the shard.
    pub producer: Producer,
    /// From the shard.
    pub consumer: Consumer,
    /// The broker's clock.
    pub clock: Clock,
}

impl BenchClient {
    /// Joins the cluster.
    ///
    /// # Errors
    /// The broker cannot start, or the settings would make it host a partition.
    pub fn join(settings: Settings) -> Result<Self, Fatal> {
        let bad = |error: String| Fatal::new(ExitCode::Configuration, error);
        let settings = Settings { shards: Some(1), gateway_threads: Some(1), ..settings };
        let config: Config = settings.resolve().map_err(|error| bad(error.to_string()))?;
        logging::install(&config.log, config.settings.log_format())
            .map_err(|error| bad(error.to_string()))?;
        let directory =
            DataDirectory::open(&config.data_dir, &config.cluster.requested, 1, bootstrap::random())
                .map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
        if !directory.hosted().is_empty() {
            return Err(bad(
                "the benchmark client must not host a partition; use the highest node id of a larger cluster"
                    .into(),
            ));
        }
        let config = advertised_address::resolve(&config, &directory)?;
        let directory = Arc::new(directory);
        let machine =
            Arc::new(machine::examine(&config, directory.path(), super::shards::count_max(&config))?);
        let (running, mut parts) = Running::start_without_endpoints(&config, &directory, &machine)?;
        let mut side = parts.gateways.pop().expect("one gateway thread");
        let producer = side.producers.pop().expect("one shard");
        let consumer = side.consumers.pop().expect("one shard");
        Ok(Self { running, sleeper: side.sleeper, producer, consumer, clock: parts.clock })
    }

    /// The last known leader of a partition.
    pub fn leader(&self, partition: PartitionId) -> Option<BrokerId> {
        self.running.view().leaders().leader(partition).map(|(broker, _)| broker)
    }

    /// Leaves the cluster.
    ///
    /// # Errors
    /// A shard thread panicked.
    pub fn leave(self) -> Result<(), Fatal> {
        drop((self.producer, self.consumer));
        self.running.stop()
    }
}
