//! A shard's part in managing topics. It opens and retires partitions while it serves others, and the shard of
//! partition 1 publishes the committed catalog.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender};

use tidemill_cluster::Topic;
use tidemill_cluster::cut::{CutStep, LeaderStatus};
use tidemill_core::exit::Fatal;
use tidemill_core::ids::{BrokerId, PartitionId, Term};
use tidemill_core::shard::Context;
use tidemill_core::wake::Waker;
use tidemill_journal::{JournalHandle, LogHold};

use super::BrokerShard;
use crate::ShardError;
use tidemill_cluster::peer_frames::PeerFrameKind;
use tidemill_cluster::{Catalog, CatalogContents, ClusterRow, Metadata};
use tidemill_partition::{Partition, PartitionSettings, RollbackNotice};
use tidemill_raft::{Leadership, Role, generation_of};

/// The interval at which the leader of the catalog repeats it to all brokers.
const BROADCAST_INTERVAL_NS: u64 = 5_000_000_000;
/// After a broker has started, the interval is halved this many times, and then doubles with each broadcast.
const EARLY_BROADCAST_COUNT: u32 = 5;

/// A control message for a shard.
pub enum ShardOrder {
    /// Open a partition, and report the result.
    Open(Box<PartitionSettings>, Sender<Result<OpenedLog, Fatal>>),
    /// Retire a partition that has moved away.
    Retire(PartitionId),
    /// Close the replica of a deleted topic, and then drop the sender.
    Delete(PartitionId, Sender<()>),
    /// Update the disk reserve, because the number of journals has changed.
    Reserve {
        /// The free disk space that all journals need, in bytes.
        reserved_bytes: u64,
    },
    /// Pass the value of a METADATA PUT command to the leader of partition 1. It may be lost.
    PutMetadata(Vec<u8>),
    /// Tell all replicas that the disk is an old copy, and report when they have stored that. See
    /// [`Partition::note_rollback`].
    Rollback(RollbackNotice, Sender<()>),
    /// Report the next position of each partition that this shard leads, and then drop the sender.
    LogEnds(Sender<(PartitionId, i64)>),
    /// Publish the roles, report the progress of each replica, and then drop the sender.
    Progress(Sender<ReplicaProgress>),
    /// Run a step of a backup's cut, and report the status of the partitions that this shard leads.
    Cut(CutStep, Sender<Vec<LeaderStatus>>),
}

/// The state of a replica's log.
#[derive(Clone, Copy, Debug, Default, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReplicaProgress {
    /// The number of the partition.
    pub partition: u32,
    /// The replica's term.
    pub term: u64,
    /// Whether it leads in that term.
    pub is_leader: bool,
    /// The last index that it knows to be committed.
    pub committed: u64,
    /// The last index that it has.
    pub last: u64,
}

/// Whether a partition was ever restored, forced or failed over; `None` while it has had no known leader.
pub fn has_later_generation(view: &tidemill_cluster::ClusterView, partition: PartitionId) -> Option<bool> {
    view.leaders().leader(partition).map(|(_, term)| generation_of(Term::new(term)) > 0)
}

/// The channel for orders to one shard.
#[derive(Clone)]
pub struct OrderSender {
    orders: Sender<ShardOrder>,
    waker: Waker,
    is_started: Arc<AtomicBool>,
}

impl OrderSender {
    /// `waker` wakes the shard that receives `orders`.
    pub fn new(orders: Sender<ShardOrder>, waker: Waker) -> Self {
        Self { orders, waker, is_started: Arc::default() }
    }

    /// Records that the shard's thread exists.
    pub fn mark_started(&self) {
        self.is_started.store(true, Ordering::Release);
    }

    /// Queues an order and wakes the shard. A shard that was never started has no partitions, so its orders are dropped.
    ///
    /// # Errors
    /// The shard has stopped.
    pub fn send(&self, order: ShardOrder) -> Result<(), ShardError> {
        if !self.is_started.load(Ordering::Acquire) {
            return Ok(());
        }
        let sent = self.orders.send(order).map_err(|_| ShardError::Stopped);
        self.waker.wake();
        sent
    }
}

/// The log of a partition that a shard has opened.
#[derive(Debug)]
pub struct OpenedLog {
    /// The log.
    pub journal: JournalHandle,
    /// Drop it when the sinks follow the log. Until then the log is not compacted, and a move does not complete.
    pub hold: LogHold,
}

/// The revisions of the topics, the placement and the metadata.
type Revision = (u64, u64, u64);

/// A copy of the catalog in the tables of partition 1, which may not be committed yet.
#[derive(Debug)]
struct CatalogCopy {
    revision: Revision,
    /// The replica's term and applied index at the time of the copy.
    term: u64,
    index: u64,
    /// Whether the replica was the serving leader, and so had all committed rows.
    is_complete: bool,
    contents: CatalogContents,
}

/// The state of the shard that publishes the catalog.
#[derive(Debug, Default)]
pub struct CatalogWatch {
    uncommitted: Option<CatalogCopy>,
    published: Revision,
    /// The last term in which this replica has published its catalog as the serving leader.
    served_term: u64,
    /// Whether the broker has knowledge from a discarded log, and is about to restart.
    is_replaced: bool,
    /// The revision of the last broadcast, if that was confirmed.
    broadcast: Option<Revision>,
    /// The reachable brokers and their incarnations.
    receivers: Vec<(BrokerId, u64)>,
    next_broadcast_ns: u64,
    /// The number of early broadcasts that are left.
    repeat_count: u32,
}

/// The term by which a catalog is compared with earlier knowledge.
fn checked_term(term: u64) -> u64 {
    #[cfg(feature = "sabotage")]
    if tidemill_partition::sabotage::is_injected(tidemill_partition::sabotage::InjectedFault::KeepLostCatalog)
    {
        return 0;
    }
    term
}

impl CatalogWatch {
    /// Schedules broadcasts if a broker has started, because it may not know the catalog, and may not be connected yet.
    pub(super) fn set_receivers(&mut self, receivers: Vec<(BrokerId, u64)>) {
        if receivers.iter().any(|receiver| !self.receivers.contains(receiver)) {
            (self.next_broadcast_ns, self.repeat_count) = (0, EARLY_BROADCAST_COUNT);
        }
        self.receivers = receivers;
    }
}

impl BrokerShard {
    /// Sets the queue of orders.
    pub fn with_orders(mut self, orders: Receiver<ShardOrder>) -> Self {
        self.orders = Some(orders);
        self
    }

    /// Applies changed settings, closes deleted replicas, and executes the next order.
    pub(super) fn take_orders(&mut self, context: &mut Context<'_>) -> Result<(), Fatal> {
        self.apply_settings();
        if self.deletions.is_pending() {
            self.close_deleted(context);
        }
        if self.rollback.is_some() {
            self.advance_rollback(context.now.monotonic_ns);
        }
        let Some(orders) = &self.orders else { return Ok(()) };
        // One order per turn: opening a partition takes milliseconds, and the others must be served in between.
        let Ok(order) = orders.try_recv() else { return Ok(()) };
        self.has_orders = true;
        match order {
            ShardOrder::Reserve { reserved_bytes } => self.disk_space.reserve(reserved_bytes),
            ShardOrder::Open(settings, done) => {
                // The receiver is gone if the broker is stopping.
                let _ = done.send(self.open(context, *settings));
            }
            ShardOrder::Retire(id) => {
                tracing::info!(partition = id.get(), "the partition has moved to another broker");
                self.retire(id);
            }
            ShardOrder::Delete(id, closed) => {
                self.retire(id);
                self.deletions.begin(id, closed, context.now.monotonic_ns);
            }
            ShardOrder::PutMetadata(value) => self.put_metadata(context, &value),
            ShardOrder::Rollback(notice, done) => self.begin_rollback(notice, done),
            ShardOrder::LogEnds(ends) => {
                // A deposed leader lacks the latest records.
                let leads = |it: &&Partition| it.is_serving() && self.view.leads_elsewhere(it.id()).is_none();
                for partition in self.partitions.iter().filter(leads) {
                    // The receiver is gone if the broker is stopping.
                    let _ = ends.send((partition.id(), partition.engine().next_position()));
                }
            }
            ShardOrder::Progress(replicas) => {
                self.publish_roles();
                for partition in &self.partitions {
                    let committed = partition.committed_index();
                    // The requester may have timed out.
                    let _ = replicas.send(ReplicaProgress {
                        partition: partition.id().get(),
                        term: partition.leadership().term.get(),
                        is_leader: partition.is_serving(),
                        committed,
                        last: partition.journal().last_index().get().max(committed),
                    });
                }
            }
            ShardOrder::Cut(step, done) => {
                // The requester may have timed out.
                let _ = done.send(self.on_cut(context, step));
            }
        }
        Ok(())
    }

    /// Passes changed settings to the engines. A replica also gets a new engine with each snapshot that it installs.
    fn apply_settings(&mut self) {
        let version = self.view.settings().engine_version();
        if version != 0 && self.partitions.iter().any(|it| it.engine().config_version() != version) {
            self.reconfigure(version);
        }
    }

    #[cold]
    #[inline(never)]
    fn reconfigure(&mut self, version: u64) {
        let online = crate::reconciler::online_config(&self.view);
        self.partitions.iter_mut().for_each(|partition| partition.engine_mut().reconfigure(version, online));
    }

    #[cold]
    #[inline(never)]
    fn retire(&mut self, id: PartitionId) {
        if let Some(index) = self.index_of(id) {
            let partition = self.partitions.swap_remove(index);
            self.retired.push(partition);
        }
    }

    /// Never inlined, because a `Partition` on the stack would make every call of the enclosing function expensive.
    #[cold]
    #[inline(never)]
    fn open(&mut self, context: &mut Context<'_>, settings: PartitionSettings) -> Result<OpenedLog, Fatal> {
        let id = settings.engine.partition_id;
        let known = self.retired.iter().position(|partition| partition.id() == id);
        let mut partition = match known {
            // It resumes as a former member, with its old log.
            Some(index) => self.retired.swap_remove(index),
            None => Partition::open(context.io, settings)?,
        };
        self.awaited.retain(|awaited| *awaited != id);
        let journal = partition.journal().handle();
        let opened = OpenedLog { hold: journal.hold(1, u64::MAX, true), journal };
        if !self.view.map().is_held(id) {
            // It moved away while its state was loading.
            self.retired.push(partition);
            return Ok(opened);
        }
        partition.set_disk_full(self.disk_space.is_full());
        partition.set_unfit_brokers(&self.unfit_brokers);
        if let Some(memory) = &mut self.memory {
            memory.poll_soon();
        }
        self.open_streams_of(&mut partition);
        self.partitions.push(partition);
        self.apply_settings();
        // The new replica may not know its desired voters.
        self.moves.forget_targets();
        Ok(opened)
    }

    /// Publishes the committed catalog. The tables of a leader under load are always ahead of its commit index, so it
    /// takes a copy and waits until the last entry in that copy is committed.
    pub(super) fn learn_topics(&mut self) {
        let view = &self.view;
        let Some(index) = self.index_of(PartitionId::CATALOG) else { return };
        let partition = &self.partitions[index];
        let state = partition.engine().state();
        let (watch, term) = (&mut self.catalog_watch, partition.leadership().term.get());
        let revision =
            (state.topic_change() as u64, state.cluster_change() as u64, state.metadata_revision() as u64);
        // The leader of another term may have replaced the entries.
        watch.uncommitted.take_if(|copy| copy.term != term);
        let is_serving = partition.unavailable().is_none();
        while revision != watch.published || is_serving && watch.served_term != term {
            if view.catalog().may_have_discarded(partition.journal().last_term().get()) {
                return;
            }
            watch.uncommitted.get_or_insert_with(|| CatalogCopy {
                revision,
                term,
                index: partition.applied_index(),
                is_complete: is_serving,
                contents: CatalogContents {
                    changes: state.cluster_rows().filter_map(|row| ClusterRow::of_record(&row)).collect(),
                    topics: state.all_topics().filter_map(|topic| Topic::of_record(&topic)).collect(),
                    metadata: Metadata::new(state.metadata_revision(), state.metadata_entries()),
                    term: checked_term(term),
                },
            });
            let Some(copy) = watch.uncommitted.take_if(|copy| copy.index <= partition.committed_index())
            else {
                return;
            };
            watch.is_replaced = !view.catalog().learn_contents(copy.contents, copy.is_complete);
            watch.published = copy.revision;
            if copy.is_complete {
                watch.served_term = term;
            }
        }
        if is_serving && !watch.is_replaced {
            view.catalog().confirm();
        }
    }

    /// The leader of partition 1 sends the catalog to the other brokers, some of which have no replica of it.
    ///
    /// A leader that cannot commit may be waiting for a broker that has lost its disk, and so does not know that it
    /// holds a replica. Its catalog may be outdated, so it is addressed to partition 0, which marks it as unconfirmed.
    pub(super) fn broadcast_topics(&mut self, now_ns: u64) {
        let Some(index) = self.index_of(PartitionId::CATALOG) else { return };
        let Leadership { role, term, .. } = self.partitions[index].leadership();
        let is_leader = role == Role::Leader && !self.catalog_watch.is_replaced;
        let is_confirmed = self.partitions[index].unavailable().is_none();
        let Some(remote) = self.outbound.remote().filter(|_| is_leader) else { return };
        let catalog = remote.view.catalog();
        let watch = &mut self.catalog_watch;
        let current = (catalog.topic_revision(), catalog.change(), catalog.metadata_revision());
        let is_confirmed = is_confirmed && catalog.is_confirmed() && watch.served_term == term.get();
        let is_new = is_confirmed && Some(current) != watch.broadcast;
        if !is_new && now_ns < watch.next_broadcast_ns {
            return;
        }
        if catalog.unverified_term().is_some_and(|it| generation_of(Term::new(it)) < generation_of(term)) {
            return;
        }
        watch.broadcast = is_confirmed.then_some(current);
        watch.next_broadcast_ns = now_ns + (BROADCAST_INTERVAL_NS >> watch.repeat_count);
        watch.repeat_count = watch.repeat_count.saturating_sub(1);
        let partition = if is_confirmed { PartitionId::CATALOG.get() } else { 0 };
        let bytes = catalog.encode(checked_term(term.get()));
        for broker in &remote.reachable {
            // The next broadcast replaces a lost frame.
            let _ = remote.hub.send(broker.node(), partition, PeerFrameKind::Topics.number(), &[&bytes]);
        }
    }

    /// Handles a broadcast of the catalog. A candidate ignores it, because it may come from another cluster.
    pub(super) fn on_topics(&mut self, from: BrokerId, partition: u32, body: &[u8]) {
        let catalog = self.view.catalog();
        let connected_id = self.outbound.remote().map(|remote| remote.hub.settings().cluster_id);
        if self.view.member_of() != connected_id {
            return;
        }
        match Catalog::decode(body) {
            Some(contents) => {
                let is_complete = partition == PartitionId::CATALOG.get();
                if catalog.learn_contents(contents, is_complete) && is_complete {
                    catalog.confirm();
                }
            }
            None => {
                tracing::warn!(broker = from.get(), "cannot decode the topic catalog from another broker")
            }
        }
    }
}
