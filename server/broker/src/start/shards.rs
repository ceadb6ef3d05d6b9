//! The shard threads. Each one starts when it first serves a partition.

use std::sync::{Arc, Mutex, mpsc};
use std::thread::JoinHandle;

use tidemill_core::background::locked;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::{PartitionId, ShardId};
use tidemill_core::metrics::Counter;
use tidemill_core::platform::reserve_cpu;
use tidemill_core::shard::{Shard, ShardConfig, ShardMetrics, StopHandle, spawn_pinned};
use tidemill_directory::DataDirectory;
use tidemill_shard::disk_space::{DiskGauges, DiskSpace};
use tidemill_shard::memory::MemoryWatch;
use tidemill_shard::wiring::ShardSide;
use tidemill_shard::{BrokerShard, OrderSender, Outbound, PartitionMetrics, ShardOrder};

use super::clustering::{Clustering, Part};
use super::errors::no_thread;
use super::machine;
use super::plan::Plan;
use crate::config::{Config, core_count};

/// The limit for the number of shards.
pub(super) fn count_max(config: &Config) -> usize {
    config.settings.shards.unwrap_or(config.host.shards())
}

/// The number of shards that the stored topics need at most.
pub(super) fn expected_count(config: &Config, directory: &DataDirectory) -> usize {
    let added: u32 = directory.topics().iter().map(|topic| topic.partition_count).sum();
    count_max(config).min((directory.identity().partitions + added) as usize)
}

/// A shard without a thread.
struct Dormant {
    side: ShardSide,
    part: Option<Part>,
    orders: mpsc::Receiver<ShardOrder>,
}

struct Started {
    stop: StopHandle,
    thread: JoinHandle<()>,
    turns: Counter,
}

#[derive(Default)]
struct Threads {
    /// By shard; empty once the broker stops.
    dormant: Vec<Option<Dormant>>,
    started: Vec<Started>,
}

pub(super) struct Shards {
    pub(super) orders: Vec<OrderSender>,
    threads: Mutex<Threads>,
}

impl Shards {
    pub(super) fn new(sides: Vec<ShardSide>, clustering: &mut Clustering) -> Arc<Self> {
        let shards = sides.into_iter().enumerate().map(|(number, side)| {
            let (sender, orders) = mpsc::channel();
            (
                OrderSender::new(sender, side.sleeper.waker()),
                Some(Dormant { side, part: clustering.take_part(number), orders }),
            )
        });
        let (orders, dormant) = shards.unzip();
        Arc::new(Self { orders, threads: Mutex::new(Threads { dormant, started: Vec::new() }) })
    }

    /// Starts the shards that serve a partition, and the first one, which also runs gossip. `loading` has the replicas that the
    /// broker's startup opens. The calling thread must not be pinned.
    pub(super) fn start_needed(&self, plan: &Plan, loading: &[PartitionId]) -> Result<(), Fatal> {
        let (map, mut threads) = (plan.view.map(), locked(&self.threads));
        for number in std::iter::once(0).chain(map.partitions().map(|partition| map.shard_of(partition))) {
            if let Some(shard) = threads.dormant.get_mut(number).and_then(Option::take) {
                let loading = loading.iter().copied().filter(|partition| map.shard_of(*partition) == number);
                threads.started.push(shard.start(plan, number, loading.collect())?);
                self.orders[number].mark_started();
            }
        }
        Ok(())
    }

    /// The number of event loop turns of each started shard.
    pub(super) fn turn_counts(&self) -> Vec<u64> {
        locked(&self.threads).started.iter().map(|shard| shard.turns.get()).collect()
    }

    /// Waits until the shards have flushed their logs and sent all responses.
    pub(super) fn stop(&self) -> Result<(), Fatal> {
        let started = std::mem::take(&mut *locked(&self.threads)).started;
        started.iter().for_each(|shard| shard.stop.stop());
        started
            .into_iter()
            .try_for_each(|shard| shard.thread.join())
            .map_err(|_| Fatal::new(ExitCode::Panic, "a shard thread panicked"))
    }
}

impl Dormant {
    fn start(self, plan: &Plan, number: usize, loading: Vec<PartitionId>) -> Result<Started, Fatal> {
        let Self { side, part, orders } = self;
        let id = ShardId::new(number).expect("the shard count is within its bound");
        let gateway_count = side.to_gateways.len();
        let outbound = Outbound::new(side.to_gateways, side.to_shards, plan.view.clone());
        let (outbound, part) = match part {
            Some((remote, part, requests)) => (outbound.with_remote(remote), Some((part, requests))),
            None => (outbound, None),
        };
        plan.start_helper(number)?;
        let disk_space = DiskSpace::new(plan.disk.clone(), plan.reserved_bytes())
            .with_gauges(DiskGauges::register(&plan.registry));
        let memory = MemoryWatch::new(Arc::clone(&plan.memory), number);
        let workload = PartitionMetrics::new(&plan.registry, &plan.job_types);
        let mut config = ShardConfig::new(id, plan.clock.clone(), side.sleeper, side.consumers);
        config.metrics = ShardMetrics::register(&plan.registry, id);
        let (stop, turns, machine) =
            (config.stop.clone(), config.metrics.turns.clone(), Arc::clone(&plan.machine));
        // A development broker shares its machine with other programs.
        let is_pinned = count_max(&plan.config) <= core_count() && plan.config.settings.development.is_none();
        let is_clock_controlled = plan.config.settings.controlled_clock();
        let (cpu, reservation) = is_pinned.then(reserve_cpu).flatten().unzip();
        tracing::debug!(shard = number, cpu, "starting a shard");
        let thread = spawn_pinned(&format!("shard-{number}"), cpu, move |pinned| {
            let _reservation = reservation;
            if let Err(error) = pinned {
                tracing::warn!(shard = number, "cannot pin the shard to a core: {error}");
            }
            let io = machine::open(&machine.io)?;
            let app = BrokerShard::new(Vec::new(), outbound, gateway_count, disk_space).awaiting(loading);
            let app = app.with_orders(orders).with_workload(workload).with_memory(memory);
            let app = app.with_controlled_clock(is_clock_controlled);
            let app = match part {
                Some((part, requests)) => app.with_cluster(part).with_requests(requests),
                None => app,
            };
            Shard::new(config, io, app).run().map(drop)
        });
        thread.map(|thread| Started { stop, thread, turns }).map_err(|error| no_thread("shard", &error))
    }
}
