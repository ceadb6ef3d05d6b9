//! Makes a broker match the catalog: stores new topics and placements in the data directory, opens the replicas that
//! the broker should have, retires the others, and then publishes the topics to the gateway.
//!
//! The [`Reconciler`] never waits for another thread. The broker drives it on a thread of its own (`start/topics.rs`),
//! and the simulator drives it between other events. Everything in which the two differ is behind [`Environment`].
//!
//! Invariant: a change is durable in the data directory before the broker acts on it. Every step can be repeated, and
//! the catalog is learned again after a restart, so the next process finishes what a crash interrupts.

mod bootstrap;
mod deletion;
mod fencing;
mod identity;
mod losses;
mod mask_ends;
mod registration;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError, channel};
use std::time::Duration;

use tidemill_cluster::bootstrap::{BootstrapRecord, CANDIDATE_GRACE_NS, Candidacy};
use tidemill_cluster::reports::epochs::EpochRecord;
use tidemill_cluster::{ClusterView, PartitionMap, ReplicaPlacement, SHARD_PARTITION_COUNT_MAX, Topic};
use tidemill_core::exit::Fatal;
use tidemill_core::ids::{PartitionId, Term};
use tidemill_core::level::Level;
use tidemill_engine::{EngineConfig, OnlineConfig};
use tidemill_journal::JournalHandle;
use tidemill_partition::{ConsensusSettings, PartitionSettings};
use tidemill_raft::generation_of;

use crate::{OpenedLog, ShardError, ShardOrder};
pub use bootstrap::Bootstrap;
pub use identity::{Membership, conflict_message};

/// The time between two checks for brokers of other clusters.
const WATCH_INTERVAL: Duration = Duration::from_millis(250);

/// The storage, shards and log consumers of a broker. An error is a reason for the operator, and the call is repeated.
#[allow(clippy::missing_errors_doc, reason = "the comment above applies to all methods")]
pub trait Environment {
    /// The monotonic clock.
    fn now_ns(&self) -> u64;
    /// A random number.
    fn random(&mut self) -> u64;
    /// Ends the process, because it must not serve clients.
    fn stop(&mut self, reason: String);
    /// Replaces the process with a new one.
    fn restart(&mut self, reason: &str);
    /// Why the backup store forbids a new cluster, or does not permit one yet. It does not block.
    fn store_refusal(&mut self) -> Option<String>;
    /// Durably records the epochs of this disk and of its peers.
    fn save_epochs(&mut self, record: &EpochRecord) -> Result<(), ShardError>;
    /// Durably and atomically records the cluster of a former candidate.
    fn save_membership(&mut self, membership: &Membership) -> Result<(), ShardError>;
    /// Durably records the facts that the broker needs before it has the catalog.
    fn save_bootstrap(&mut self, record: &BootstrapRecord) -> Result<(), ShardError>;
    /// Durably records the formats in use, after which earlier releases refuse the data directory.
    fn save_level(&mut self, level: Level) -> Result<(), ShardError>;
    /// Durably records the brokers and the placement of partitions.
    fn save_placement(&mut self, placement: &ReplicaPlacement) -> Result<(), ShardError>;
    /// Durably records the topics other than the default one.
    fn save_topics(&mut self, topics: &[Topic]) -> Result<(), ShardError>;
    /// Creates the directory of a replica and completes its settings.
    fn prepare(&mut self, replica: ReplicaSpec) -> Result<PartitionSettings, ShardError>;
    /// Sends an order to a shard and wakes it.
    fn send(&mut self, shard: usize, order: ShardOrder) -> Result<(), ShardError>;
    /// Connects sinks and record readers to the log of a replica that has been opened.
    fn attach(&mut self, partition: PartitionId, journal: JournalHandle);
    /// Disconnects sinks and record readers from a replica that is about to be retired.
    fn detach(&mut self, partition: PartitionId);
    /// Removes the files of a partition whose topic was deleted or lost, if there are any. They may be kept elsewhere for a time.
    fn delete_files(&mut self, partition: PartitionId) -> Result<(), ShardError>;
    /// The disk space that the journals of the current replicas need, in bytes.
    fn reserved_bytes(&self) -> u64;
}

/// The settings of a replica that follow from the catalog.
pub struct ReplicaSpec {
    /// The partition.
    pub partition: PartitionId,
    /// The shard that owns the replica.
    pub shard: usize,
    /// Distinguishes the replica's I/O tokens from the others of its shard.
    pub tenant: u8,
    /// Its initial and current members, with default timeouts and without a random seed.
    pub consensus: ConsensusSettings,
    /// Its topic and the agreed formats, with defaults for everything else.
    pub engine: EngineConfig,
}

/// The result of [`Reconciler::step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Progress {
    /// There may be more to do immediately.
    Advanced,
    /// A shard or another broker must act first. Poll again shortly.
    Waiting,
    /// There is nothing to do until the catalog changes.
    Idle,
}

/// The state of one broker process.
pub struct Reconciler {
    view: Arc<ClusterView>,
    bootstrap: Bootstrap,
    /// Present until the directory belongs to a cluster.
    candidacy: Option<Candidacy>,
    foreign: identity::ForeignBrokers,
    fencing: fencing::Fencing,
    mask_ends: mask_ends::MaskEnds,
    started_ns: Option<u64>,
    /// When this process bootstrapped the cluster.
    bootstrapped_ns: Option<u64>,
    /// When a metadata command may be sent again.
    next_put_ns: u64,
    /// Whether the first settings that this process has received require a restart.
    must_restart: bool,
    /// Whether the identity store had yet to choose the fallback to the default tenant in the last step.
    lacks_fallback: bool,
    /// Whether the catalog was confirmed at the start of the last step.
    is_confirmed: bool,
    /// The revision of the metadata in the last step.
    metadata_revision: u64,
    /// The placement in the data directory.
    placement: ReplicaPlacement,
    /// The topics in the data directory.
    topics: Vec<Topic>,
    /// The number of stored topics that have been published to the gateway.
    published_count: usize,
    /// Replicas that are open, or that the broker loads as part of its startup.
    open: BTreeSet<PartitionId>,
    opening: BTreeMap<PartitionId, Receiver<Result<OpenedLog, Fatal>>>,
    /// Deleted partitions that may still have files. The channel is disconnected when the shard has closed the replica.
    deleting: BTreeMap<PartitionId, Receiver<()>>,
    /// The partitions that each shard has opened since startup, indexed by [`ReplicaSpec::tenant`].
    tenants: Vec<Vec<PartitionId>>,
    /// Whether the set of replicas has changed since the shards and gossip were notified.
    has_changed_replicas: bool,
}

/// The engine settings of a partition that follow from the catalog.
pub fn engine_config(view: &ClusterView, partition: PartitionId) -> EngineConfig {
    let range = view.initial_range(partition);
    // The catalog can arrive before gossip reports the new leader of partition 1.
    let has_recovery = view.catalog().metadata().get(tidemill_record::value::RECOVERY_ENTRY).is_some();
    let is_restored = has_recovery || is_recovered(view) == Some(true);
    let defaults = EngineConfig::in_topic(partition, range.first(), range.partition_count);
    let OnlineConfig { zone, has_unique_business_ids, idempotency_ms } = online_config(view);
    EngineConfig { is_restored, zone, has_unique_business_ids, idempotency_ms, ..defaults }
}

/// The engine settings that follow from the cluster's settings.
pub(crate) fn online_config(view: &ClusterView) -> OnlineConfig {
    let settings = view.settings().current();
    OnlineConfig {
        zone: settings.time_zone,
        has_unique_business_ids: settings.unique_business_ids,
        idempotency_ms: i64::from(settings.idempotency_seconds.get()) * 1_000,
    }
}

/// Whether partition 1 was ever restored or forced; `None` while it has had no known leader.
pub fn is_recovered(view: &ClusterView) -> Option<bool> {
    view.leaders().leader(PartitionId::CATALOG).map(|(_, term)| generation_of(Term::new(term)) > 0)
}

/// The partitions whose files a broker deletes at startup.
pub fn obsolete_partitions(map: &PartitionMap) -> Vec<PartitionId> {
    map.partitions().filter(|it| map.placement().has_moved(*it) && !map.is_held(*it)).collect()
}

impl Reconciler {
    /// Call this before the shards start, with a view that contains exactly what the data directory stores. Returns the
    /// replicas that the caller must open as part of its startup; those without files before the first step.
    pub fn start(view: Arc<ClusterView>, bootstrap: Bootstrap) -> (Self, Vec<ReplicaSpec>) {
        let map = view.map();
        let tenants: Vec<Vec<PartitionId>> =
            (0..map.shard_count()).map(|shard| map.held_by_shard(shard)).collect();
        let open = tenants.iter().flatten().copied().filter(|it| bootstrap.may_open(&view, *it)).collect();
        view.topic_directory().set_complete(!bootstrap.has_peers);
        let mut reconciler = Self {
            view: view.clone(),
            candidacy: identity::start_candidacy(&view, &bootstrap),
            bootstrap,
            foreign: BTreeMap::new(),
            fencing: fencing::Fencing::default(),
            mask_ends: mask_ends::MaskEnds::default(),
            started_ns: None,
            bootstrapped_ns: None,
            next_put_ns: 0,
            must_restart: false,
            lacks_fallback: false,
            is_confirmed: false,
            metadata_revision: 0,
            placement: map.placement().clone(),
            topics: view.catalog().topics(),
            published_count: 0,
            open,
            opening: BTreeMap::new(),
            deleting: deletion::interrupted(&view.catalog().topics()),
            tenants,
            has_changed_replicas: false,
        };
        reconciler.restore_settings();
        view.catalog().set_stored_term(reconciler.bootstrap.record.catalog_term);
        reconciler.publish_lineage();
        reconciler.publish_topics(reconciler.topics.len());
        let replicas = reconciler.open.iter().map(|it| reconciler.spec(*it)).collect();
        reconciler.bootstrap.existing.extend(&reconciler.open);
        (reconciler, replicas)
    }

    /// Takes the next step toward the catalog.
    ///
    /// # Errors
    /// The reason why the step failed. Call this again after a pause.
    pub fn step(&mut self, environment: &mut impl Environment) -> Result<Progress, ShardError> {
        self.watch_rival(environment);
        if self.candidacy.is_some() {
            return self.step_candidacy(environment);
        }
        self.watch_foreign_brokers(environment)?;
        self.take_opened(environment)?;
        if !self.opening.is_empty() || !self.handle_rollback(environment)? {
            return Ok(Progress::Waiting);
        }
        self.store_epochs(environment);
        if let Some(replacement) = self.view.catalog().replacement() {
            return self.replace_catalog(&replacement, environment);
        }
        // Read in this order, the placement and the metadata are at least as recent as the topics, whose initial
        // members they determine.
        let catalog = self.view.catalog();
        self.is_confirmed = catalog.is_confirmed();
        let (mut topics, metadata, placement) = (catalog.topics(), catalog.metadata(), catalog.placement());
        // Without peers, no other writer can undo a change, so the next command need not wait.
        if self.metadata_revision != metadata.revision() && !self.bootstrap.has_peers {
            self.next_put_ns = 0;
        }
        self.metadata_revision = metadata.revision();
        if placement != self.placement || topics != self.topics {
            self.store_catalog_term(environment)?;
        }
        let has_losses = !self.report_losses(&metadata, environment)?;
        if placement != self.placement {
            self.store_placement(placement, environment)?;
            return Ok(Progress::Advanced);
        }
        self.store_metadata(&metadata, environment)?;
        if topics[..self.topics.len()] != self.topics {
            topics.truncate(self.topics.len());
            environment.save_topics(&topics)?;
            self.topics = topics;
            self.publish_topics(self.published_count);
            return Ok(Progress::Advanced);
        }
        self.delete_replicas(environment)?;
        if !self.adjust_replicas(environment)? {
            return Ok(Progress::Waiting);
        }
        self.announce_replicas(environment)?;
        for topic in self.topics[self.published_count..].iter().filter(|topic| !topic.is_deleted()) {
            tracing::info!(topic = %topic.name, first_partition = topic.first_partition,
                partitions = topic.partition_count, "topic started");
        }
        if self.published_count < self.topics.len() {
            self.publish_topics(self.topics.len());
        }
        // All replicas have files now, so a claim must not let them be bootstrapped again.
        let next = topics.get(self.topics.len());
        let last_stored = self.topics.last().map_or(1, |range| range.first_partition);
        let claim = self.bootstrap.record.claim.filter(|it| it.first_partition > last_stored);
        self.store_claim(claim, environment)?;
        let Some(next) = next else {
            if self.is_confirmed {
                self.view.topic_directory().set_complete(true);
            }
            let lacks_ends = self.view.catalog().is_confirmed()
                && self.mask_ends.poll(&self.view, metadata.revision(), environment)?;
            if self.mask_ends.is_querying() {
                return Ok(Progress::Waiting);
            }
            // A broker with peers checks again after `WATCH_INTERVAL` anyway.
            let is_registered = self.register(&metadata, environment)? && !lacks_ends && !self.lacks_fallback
                || self.bootstrap.has_peers;
            return Ok(if is_registered && self.deleting.is_empty() && !has_losses {
                Progress::Idle
            } else {
                Progress::Waiting
            });
        };
        // A broker that has lost its disk can learn of a topic before it learns of the topic's moves.
        if !self.is_confirmed || !self.claim(next, &metadata, environment)? {
            return Ok(Progress::Waiting);
        }
        topics.truncate(self.topics.len() + 1);
        environment.save_topics(&topics)?;
        self.view.map().add(&topics[self.topics.len()]);
        self.deleting.extend(deletion::interrupted(&topics[self.topics.len()..]));
        self.topics = topics;
        Ok(Progress::Advanced)
    }

    /// Blocks after [`Progress::Idle`] until there may be more to do. Returns `false` if the broker stops instead.
    pub fn wait(&self) -> bool {
        let time = if self.bootstrap.has_peers { WATCH_INTERVAL } else { Duration::MAX };
        self.view.catalog().wait_for_change(
            (&self.topics, &self.placement, (self.is_confirmed, self.metadata_revision)),
            time,
        )
    }

    fn elapsed_ns(&mut self, environment: &impl Environment) -> u64 {
        let now_ns = environment.now_ns();
        now_ns - *self.started_ns.get_or_insert(now_ns)
    }

    fn store_placement(
        &mut self,
        placement: ReplicaPlacement,
        environment: &mut impl Environment,
    ) -> Result<(), ShardError> {
        let (view, level) = (&self.view, placement.level());
        if level > self.placement.level() {
            environment.save_level(level)?;
            view.level().raise(level);
            self.publish_lineage();
            tracing::info!(
                release = %level,
                "switched to the formats of this release; earlier releases can no longer open the data"
            );
        }
        environment.save_placement(&placement)?;
        let is_member = |it: &ReplicaPlacement| it.brokers().contains(&view.broker_id());
        if is_member(&self.placement) != is_member(&placement) {
            tracing::info!(is_member = is_member(&placement), "this broker's cluster membership changed");
        }
        let map = view.map();
        map.set_placement(placement.clone());
        view.topic_directory().set_broker_count(placement.brokers().len() as u32);
        view.topic_directory().set_replication_factors(|it| placement.layout().factor(it, map.factor(it)));
        self.placement = placement;
        // The notification also wakes the shards, which pass the new members to their replicas.
        self.has_changed_replicas = true;
        Ok(())
    }

    /// Retires the replicas that have moved away, and starts to open the missing ones. Returns whether all are open
    /// or lost.
    fn adjust_replicas(&mut self, environment: &mut impl Environment) -> Result<bool, ShardError> {
        let view = self.view.clone();
        let map = view.map();
        let (wanted, unwanted): (Vec<PartitionId>, Vec<PartitionId>) =
            map.partitions().partition(|it| map.should_hold(*it));
        for partition in unwanted {
            map.hold(partition, false);
            if self.open.remove(&partition) {
                self.has_changed_replicas = true;
                environment.detach(partition);
                environment.send(map.shard_of(partition), ShardOrder::Retire(partition))?;
            }
        }
        for &partition in &wanted {
            if !self.open.contains(&partition) && self.bootstrap.may_open(&view, partition) {
                self.has_changed_replicas = true;
                map.hold(partition, true);
                self.start_opening(partition, environment)?;
            }
        }
        let lost = Vec::from_iter(wanted.iter().copied().filter(|it| self.bootstrap.is_lost(&view, *it)));
        // The catalog may still show that they have gained replicas.
        if self.is_confirmed
            || !self.bootstrap.has_peers
            || self.elapsed_ns(environment) >= CANDIDATE_GRACE_NS
        {
            self.report_lost(&lost);
        }
        Ok(wanted.len() == self.open.len() + lost.len())
    }

    fn start_opening(
        &mut self,
        partition: PartitionId,
        environment: &mut impl Environment,
    ) -> Result<(), ShardError> {
        let shard = self.view.map().shard_of(partition);
        let tenants = &mut self.tenants[shard];
        if !tenants.contains(&partition) {
            let is_free =
                |id: &&mut PartitionId| !self.view.map().contains(**id) && !self.deleting.contains_key(id);
            if tenants.len() < SHARD_PARTITION_COUNT_MAX as usize {
                tenants.push(partition);
            } else if let Some(oldest) = tenants.iter_mut().filter(is_free).min() {
                *oldest = partition;
            } else {
                return Err(ShardError::Full(format!(
                    "shard {shard} has reached its limit of {SHARD_PARTITION_COUNT_MAX} partitions opened since startup; \
                     restart the broker, with more --shards if necessary"
                )));
            }
        }
        let settings = environment.prepare(self.spec(partition))?;
        let (sender, receiver) = channel();
        environment.send(shard, ShardOrder::Open(Box::new(settings), sender))?;
        self.opening.insert(partition, receiver);
        Ok(())
    }

    fn spec(&self, partition: PartitionId) -> ReplicaSpec {
        let shard = self.view.map().shard_of(partition);
        let tenant = self.tenants[shard].iter().position(|other| *other == partition);
        ReplicaSpec {
            partition,
            shard,
            tenant: tenant.and_then(|it| u8::try_from(it).ok()).expect("partitions per shard are bounded"),
            consensus: self.bootstrap.consensus(&self.view, partition),
            engine: engine_config(&self.view, partition),
        }
    }

    fn take_opened(&mut self, environment: &mut impl Environment) -> Result<(), ShardError> {
        // Each error pauses the reconciler, so a topic whose replicas all fail reports only one.
        let mut result = Ok(());
        while let Some(entry) = self.opening.first_entry() {
            let opened = match entry.get().try_recv() {
                Ok(opened) => opened.map_err(|fatal| ShardError::Open(*entry.key(), fatal)),
                Err(TryRecvError::Disconnected) => Err(ShardError::Stopped),
                Err(TryRecvError::Empty) => break,
            };
            let (partition, _) = entry.remove_entry();
            let Ok(OpenedLog { journal, hold }) = opened else {
                result = result.and(opened.map(drop));
                continue;
            };
            self.open.insert(partition);
            self.bootstrap.existing.insert(partition);
            environment.attach(partition, journal);
            drop(hold);
        }
        result
    }

    /// Updates the disk space that the shards reserve, and the replicas that gossip reports.
    fn announce_replicas(&mut self, environment: &mut impl Environment) -> Result<(), ShardError> {
        if self.has_changed_replicas {
            let reserved_bytes = environment.reserved_bytes();
            for shard in 0..self.tenants.len() {
                environment.send(shard, ShardOrder::Reserve { reserved_bytes })?;
            }
            self.view.note_held();
            self.has_changed_replicas = false;
        }
        Ok(())
    }

    /// Makes the first `count` stored topics available to the gateway, or updates them.
    fn publish_topics(&mut self, count: usize) {
        let map = self.view.map();
        for topic in &self.topics[..count] {
            let shards = topic.partitions().map(|partition| map.shard_of(partition) as u16).collect();
            let replication_factor = self.placement.layout().factor(topic.first(), topic.replication_factor);
            self.view.topic_directory().put(Topic { shards, replication_factor, ..topic.clone() });
        }
        self.published_count = count;
    }
}
