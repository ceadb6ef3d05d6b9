//! The thread that drives the [`Reconciler`] with the broker's data directory, shards and sinks.

use std::sync::mpsc::Sender;
use std::thread::JoinHandle;
use std::time::Duration;

use tidemill_cluster::founding::FoundingRecord;
use tidemill_cluster::{ReplicaPlacement, Topic, cluster_file, topics_file};
use tidemill_core::background;
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::level::Level;
use tidemill_core::wake::Waker;
use tidemill_journal::JournalHandle;
use tidemill_partition::PartitionSettings;
use tidemill_shard::ShardOrder;
use tidemill_shard::reconciler::{Environment, Membership, Progress, Reconciler, ReplicaSpec};

use super::data_directory::{Identity, make_partitions};
use super::loading::Receivers;
use super::no_thread;
use super::plan::{Plan, settings};

const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The channel for orders to one shard.
#[derive(Clone)]
pub struct ShardWay {
    orders: Sender<ShardOrder>,
    waker: Waker,
}

impl ShardWay {
    /// `waker` wakes the shard that receives `orders`.
    pub fn new(orders: Sender<ShardOrder>, waker: Waker) -> Self {
        Self { orders, waker }
    }

    /// Queues an order and wakes the shard.
    ///
    /// # Errors
    /// The shard has stopped.
    pub(crate) fn send(&self, order: ShardOrder) -> Result<(), String> {
        let sent = self.orders.send(order).map_err(|_| "the shard has stopped".to_owned());
        self.waker.wake();
        sent
    }
}

/// The thread.
pub struct TopicStarter {
    thread: JoinHandle<()>,
}

impl TopicStarter {
    /// Starts the thread.
    ///
    /// # Errors
    /// The thread cannot be created.
    pub(super) fn start(reconciler: Reconciler, plan: Plan, receivers: Receivers) -> Result<Self, Fatal> {
        let broker = Broker { plan, receivers };
        let thread = background::spawn("topics", move || broker.run(reconciler));
        Ok(Self { thread: thread.map_err(|error| no_thread("topics", &error))? })
    }

    /// Waits for the thread to finish, after the catalog was closed.
    pub fn join(self) {
        self.thread.join().expect("a panic ends the process");
    }
}

struct Broker {
    plan: Plan,
    receivers: Receivers,
}

impl Broker {
    fn update(&self, change: impl FnOnce(&mut Identity)) -> Result<(), String> {
        self.plan.directory.update(change).map_err(|error| error.to_string())
    }

    fn run(mut self, mut reconciler: Reconciler) {
        loop {
            let pause = match reconciler.step(&mut self) {
                Ok(Progress::Idle) if !reconciler.wait() => return,
                Ok(Progress::Idle | Progress::Advanced) => Duration::ZERO,
                Ok(Progress::Waiting) => POLL_INTERVAL,
                Err(reason) => {
                    tracing::error!("cannot apply a change of the cluster or its topics: {reason}; retrying");
                    RETRY_INTERVAL
                }
            };
            if self.plan.view.catalog().pause(pause) {
                return;
            }
        }
    }
}

impl Environment for Broker {
    fn now_ns(&self) -> u64 {
        self.plan.clock.monotonic_ns()
    }

    fn random(&mut self) -> u64 {
        super::founding::random()
    }

    fn stop(&mut self, reason: String) {
        Fatal::new(ExitCode::DataDirectory, reason).exit()
    }

    fn save_membership(&mut self, membership: &Membership) -> Result<(), String> {
        let Membership { cluster_id, level, joined, record } = membership.clone();
        self.update(|it| {
            (it.cluster_id, it.level, it.joined, it.founding) = (cluster_id, level, joined, Some(record))
        })
    }

    fn save_founding(&mut self, record: &FoundingRecord) -> Result<(), String> {
        self.update(|identity| identity.founding = Some(record.clone()))
    }

    fn save_level(&mut self, level: Level) -> Result<(), String> {
        self.update(|identity| identity.level = level)
    }

    fn save_placement(&mut self, placement: &ReplicaPlacement) -> Result<(), String> {
        if placement.change() > 0 && !self.plan.directory.has_peers() {
            tracing::error!(
                "brokers were added, but this broker was started without a peer port; restart it"
            );
        }
        cluster_file::save(self.plan.path(), placement).map_err(|error| format!("cluster.toml: {error}"))
    }

    fn save_topics(&mut self, topics: &[Topic]) -> Result<(), String> {
        topics_file::save(self.plan.path(), topics).map_err(|error| format!("topics.toml: {error}"))
    }

    fn prepare(&mut self, replica: ReplicaSpec) -> Result<PartitionSettings, String> {
        make_partitions(self.plan.path(), &[replica.partition]).map_err(|error| error.to_string())?;
        Ok(settings(&self.plan, replica))
    }

    fn send(&mut self, shard: usize, order: ShardOrder) -> Result<(), String> {
        self.receivers.shards[shard].send(order)
    }

    fn attach(&mut self, partition: u32, journal: JournalHandle) {
        let journals = vec![(partition, journal)];
        self.receivers.following.add(&journals);
        self.receivers.records.add(journals);
    }

    fn detach(&mut self, partition: u32) {
        self.receivers.records.remove(partition);
        self.receivers.following.sinks.remove_partition(partition);
    }

    fn delete_files(&mut self, partition: u32) -> Result<(), String> {
        let id = partition.to_string();
        self.plan.registry.remove_labeled("partition", &id);
        for path in [
            self.plan.directory.partition_path(partition),
            self.plan.path().join(crate::history::HISTORY).join(&id),
        ] {
            match std::fs::remove_dir_all(&path) {
                Ok(()) => {
                    tracing::info!(partition, path = %path.display(), "removed the files of a deleted topic")
                }
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                Err(error) => return Err(format!("{}: {error}", path.display())),
            }
        }
        Ok(())
    }

    fn reserved_bytes(&self) -> u64 {
        self.plan.reserved_bytes()
    }
}
