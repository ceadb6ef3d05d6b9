//! A broker of a cluster that holds no partition and opens no endpoints. The caller acts as its one gateway thread: it
//! sends frames to partitions led by other brokers and takes their answers. Benchmarks measure with it how long a
//! command takes between brokers, without the protocol of clients around it.

use std::sync::Arc;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ring::{Consumer, Producer};
use tidemill_core::time::Clock;
use tidemill_core::wake::Sleeper;
use tidemill_directory::DataDirectory;

use super::running::Running;
use super::{advertised_address, bootstrap, logging, machine};
use crate::config::{Config, Settings};

/// The visiting broker, and the rings to and from its only shard.
pub struct BenchClient {
    running: Running,
    /// Where the caller sleeps.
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
    /// As a broker's start; also for settings by which it would hold a partition or have several threads.
    pub fn join(settings: Settings) -> Result<Self, Fatal> {
        let bad = |error: String| Fatal::new(ExitCode::Configuration, error);
        let settings = Settings { shards: Some(1), gateway_threads: Some(1), ..settings };
        let config: Config = settings.resolve().map_err(|error| bad(error.to_string()))?;
        logging::install(&config.log, config.log_format).map_err(bad)?;
        let directory =
            DataDirectory::open(&config.data_dir, &config.directory_settings(), 1, bootstrap::random())
                .map_err(|error| Fatal::new(ExitCode::DataDirectory, error))?;
        if !directory.hosted().is_empty() {
            return Err(bad(
                "the benchmark client must not host a partition; use the highest node id of a larger cluster"
                    .into(),
            ));
        }
        let config = advertised_address::settle(&config, &directory)?;
        let directory = Arc::new(directory);
        let machine =
            Arc::new(machine::examine(&config, directory.path(), super::running::shard_count(&config))?);
        let (running, mut inside) = Running::start_inside(&config, &directory, &machine)?;
        let mut side = inside.gateways.pop().expect("one gateway thread");
        let producer = side.producers.pop().expect("one shard");
        let consumer = side.consumers.pop().expect("one shard");
        Ok(Self { running, sleeper: side.sleeper, producer, consumer, clock: inside.clock })
    }

    /// Who leads a partition, from 0, as far as this broker has heard.
    pub fn leader(&self, partition: u32) -> Option<u32> {
        self.running.view().leaders().leader(partition).map(|(node, _)| node - 1)
    }

    /// Leaves the cluster.
    ///
    /// # Errors
    /// A thread that did not end as it should.
    pub fn leave(self) -> Result<(), Fatal> {
        drop((self.producer, self.consumer));
        self.running.stop()
    }
}
