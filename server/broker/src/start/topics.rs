//! The task that drives the [`Reconciler`] with the broker's data directory, shards and sinks.

use std::sync::Arc;
use std::time::Duration;

use tidemill_cluster::bootstrap::BootstrapRecord;
use tidemill_cluster::reports::epochs::EpochRecord;
use tidemill_cluster::{ReplicaPlacement, Topic, cluster_file, topics_file};
use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::level::Level;
use tidemill_core::task::{Next, Task};
use tidemill_core::{ContextError, ErrorContext};
use tidemill_directory::{Identity, create_partition_dirs, deleted_topics};
use tidemill_journal::JournalHandle;
use tidemill_partition::PartitionSettings;
use tidemill_shard::reconciler::{Environment, Membership, Progress, Reconciler, ReplicaSpec};
use tidemill_shard::{ShardError, ShardOrder};

use super::bootstrap::StoreCheck;
use super::earlier_release;
use super::errors::no_thread;
use super::loading::Receivers;
use super::plan::{Plan, settings};
use super::shards::Shards;

const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const PURGE_INTERVAL_NS: u64 = 2_000_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Starts the task. It ends when the catalog is closed.
///
/// # Errors
/// Its thread cannot be created.
pub(super) fn start_reconciler(
    mut reconciler: Reconciler,
    plan: Plan,
    receivers: Receivers,
    shards: Arc<Shards>,
) -> Result<Task, Fatal> {
    let identity = plan.directory.identity();
    let may_bootstrap = identity.is_candidate() && !identity.joined;
    let store_check = may_bootstrap.then(|| StoreCheck::start(&plan.config)).transpose()?;
    let mut broker = Broker { plan, receivers, store_check };
    let task = Task::start("topics", move || {
        // The step that adds partitions to the map does nothing else with them.
        shards.start_needed(&broker.plan, &[]).unwrap_or_else(|fatal| fatal.exit());
        match reconciler.step(&mut broker) {
            Ok(Progress::Idle) if !reconciler.wait() => {
                reconciler.store_epochs(&mut broker);
                Next::Done
            }
            Ok(Progress::Idle | Progress::Advanced) => Next::After(Duration::ZERO),
            Ok(Progress::Waiting) => Next::After(POLL_INTERVAL),
            // The shards may have stopped already.
            Err(_) if broker.plan.view.catalog().is_closed() => Next::Done,
            Err(reason) => {
                tracing::error!("cannot apply a change of the cluster or its topics: {reason}; retrying");
                Next::After(RETRY_INTERVAL)
            }
        }
    });
    task.map_err(|error| no_thread("topics", &error))
}

/// Returns a step that removes the files of deleted topics after their grace period, or at once if the disk is nearly full.
pub(super) fn purge_deleted(plan: &Plan) -> impl FnMut() + use<> {
    let (path, view, clock) = (plan.path().to_owned(), plan.view.clone(), plan.clock.clone());
    let grace_ms = i64::from(plan.config.settings.deleted_topic_hours()) * 3_600_000;
    let mut next_ns = 0;
    move || {
        if clock.monotonic_ns() >= next_ns {
            next_ns = clock.monotonic_ns() + PURGE_INTERVAL_NS;
            let until_ms = if view.is_disk_full() { i64::MAX } else { clock.steady_wall().ms() - grace_ms };
            deleted_topics::purge(&path, until_ms);
        }
    }
}

struct Broker {
    plan: Plan,
    receivers: Receivers,
    /// Present while the broker may bootstrap a cluster.
    store_check: Option<StoreCheck>,
}

impl Broker {
    fn update(&self, change: impl FnOnce(&mut Identity)) -> Result<(), ShardError> {
        Ok(self.plan.directory.update(change).map_err(ContextError::of)?)
    }
}

impl Environment for Broker {
    fn now_ns(&self) -> u64 {
        self.plan.clock.monotonic_ns()
    }

    fn random(&mut self) -> u64 {
        super::bootstrap::random()
    }

    fn stop(&mut self, reason: String) {
        Fatal::new(ExitCode::DataDirectory, reason).exit()
    }

    fn restart(&mut self, reason: &str) {
        super::supervisor::restart(reason)
    }

    fn store_refusal(&mut self) -> Option<String> {
        self.store_check.as_ref()?.refusal().map(|it| it.reason)
    }

    fn save_epochs(&mut self, record: &EpochRecord) -> Result<(), ShardError> {
        self.update(|identity| identity.epochs = Some(record.clone()))
    }

    fn save_membership(&mut self, membership: &Membership) -> Result<(), ShardError> {
        let Membership { cluster_id, level, joined, record } = membership.clone();
        if joined {
            earlier_release::check_peers(&self.plan.config, &self.plan.directory, cluster_id)
                .unwrap_or_else(|fatal| fatal.exit());
        }
        self.update(|it| {
            (it.cluster_id, it.level, it.joined, it.bootstrap) = (cluster_id, level, joined, Some(record))
        })?;
        self.store_check = None;
        Ok(())
    }

    fn save_bootstrap(&mut self, record: &BootstrapRecord) -> Result<(), ShardError> {
        self.update(|identity| identity.bootstrap = Some(record.clone()))
    }

    fn save_level(&mut self, level: Level) -> Result<(), ShardError> {
        self.update(|identity| identity.level = level)
    }

    fn save_placement(&mut self, placement: &ReplicaPlacement) -> Result<(), ShardError> {
        if placement.change() > 0
            && !self.plan.directory.has_peers()
            && !self.plan.directory.identity().isolated
        {
            tracing::error!(
                "brokers were added, but this broker was started without a peer port; restart it"
            );
        }
        Ok(cluster_file::save(self.plan.path(), placement).context("cluster.toml")?)
    }

    fn save_topics(&mut self, topics: &[Topic]) -> Result<(), ShardError> {
        Ok(topics_file::save(self.plan.path(), topics).context("topics.toml")?)
    }

    fn prepare(&mut self, replica: ReplicaSpec) -> Result<PartitionSettings, ShardError> {
        create_partition_dirs(self.plan.path(), &[replica.partition]).map_err(ContextError::of)?;
        Ok(settings(&self.plan, replica))
    }

    fn send(&mut self, shard: usize, order: ShardOrder) -> Result<(), ShardError> {
        self.receivers.shards[shard].send(order)
    }

    fn attach(&mut self, partition: PartitionId, journal: JournalHandle) {
        let journals = vec![(partition, journal)];
        self.receivers.consumers.add(&journals);
        self.receivers.records.add(journals);
    }

    fn detach(&mut self, partition: PartitionId) {
        self.receivers.records.remove(partition);
        self.receivers.consumers.sinks.remove_partition(partition);
    }

    fn delete_files(&mut self, partition: PartitionId) -> Result<(), ShardError> {
        let id = partition.to_string();
        self.plan.registry.remove_labeled("partition", &id);
        let kept = deleted_topics::set_aside(self.plan.path(), partition, self.plan.clock.wall().ms());
        if let Some(path) = kept.map_err(ContextError::of)? {
            tracing::info!(partition = partition.get(), path = %path.display(), "moved the files of a deleted topic");
        }
        Ok(())
    }

    fn reserved_bytes(&self) -> u64 {
        self.plan.reserved_bytes()
    }
}
