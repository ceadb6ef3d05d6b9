//! The work of a shard, which the broker and the simulator share. [`BrokerShard`] drives the shard's partitions and
//! routes their frames, and the [`reconciler`] decides which partitions each shard has.
//!
//! A shard reads one ring from each gateway thread, and then one from each shard, including itself, for commands
//! between partitions. A frame for a partition that another broker leads is forwarded to that broker.

mod backfill;
mod catalog_commands;
mod cluster;
mod coalesced_heartbeats;
mod congestion;
mod cut;
mod deletions;
pub mod disk_space;
mod error;
mod failover;
mod forwarded_requests;
mod job_notifications;
mod job_streams;
pub mod memory;
mod outbound;
mod overflow_queue;
mod partition_moves;
mod peer_inbox;
mod peer_routing;
mod preferred_leaders;
pub mod reconciler;
mod rollback;
mod scratch;
mod stream_credits;
mod time_watch;
mod topics;
pub mod wiring;
mod workload;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::Receiver;

use tidemill_core::exit::Fatal;
use tidemill_core::ids::PartitionId;
use tidemill_core::io::Completion;
use tidemill_core::ring::Frame;
use tidemill_core::shard::{Context, Next, RingIndex, ShardApp, TimerToken};
use tidemill_engine::Command;
use tidemill_record::frame::{
    CommandFrame, FrameKind, QueryFrame, RefusalFrame, StreamCreditFrame, StreamOpenFrame,
};
use tidemill_record::query::{GetAwaitedInstance, Request as _};
use tidemill_record::value::Value;
use tidemill_record::{Input, RecordView, ValueType};

use crate::disk_space::DiskSpace;
use crate::memory::MemoryWatch;
pub use backfill::BackfillingSink;
pub use cluster::ShardClusterState;
use cut::not_before;
pub use error::ShardError;
pub use failover::{FailoverHandle, FailoverPhase, FailoverRequest, FailoverStatus, PartitionPlan};
pub use outbound::{Outbound, PASSED_FRAME_KIND, RequestOrigin, SEND_FRAME_KIND};
pub use partition_moves::ClusterRequest;
use peer_routing::ForwardError;
pub use peer_routing::PeerRouting;
use scratch::Scratch;
use stream_credits::StreamCredits;
use tidemill_cluster::ClusterView;
use tidemill_partition::{
    EffectKind, NoPeers, Partition, PartitionSettings, Peers, RESOURCE_EXHAUSTED, Refusal,
};
pub use topics::{OpenedLog, OrderSender, ReplicaProgress, ShardOrder, has_later_generation};
pub use workload::PartitionMetrics;

/// gRPC's UNAVAILABLE.
const UNAVAILABLE: i32 = 14;
/// gRPC's INTERNAL.
const INTERNAL: i32 = 13;

/// The directory of a partition within a data directory.
pub fn partition_path(directory: &Path, partition_id: PartitionId) -> PathBuf {
    directory.join("partitions").join(partition_id.to_string())
}

/// The application that runs in one shard's event loop.
pub struct BrokerShard {
    settings: Vec<PartitionSettings>,
    partitions: Vec<Partition>,
    /// Partitions whose state a loader thread is still reading.
    awaited: Vec<PartitionId>,
    outbound: Outbound,
    cluster: Option<ShardClusterState>,
    /// Where the shard publishes the roles of its partitions for the gateway.
    view: Arc<ClusterView>,
    gateway_count: usize,
    /// Where entries are encoded before they are copied into a journal's write buffer.
    scratch: Scratch,
    encoded: Vec<u8>,
    disk_space: DiskSpace,
    /// Divides the broker's memory budget. Without it, partitions keep their initial share.
    memory: Option<MemoryWatch>,
    /// Publishes the metrics of the partitions, if enabled.
    workload: Option<PartitionMetrics>,
    credits: StreamCredits,
    /// The encoded open frames of the local gateway threads' job streams, by global ID.
    own_streams: BTreeMap<i64, Vec<u8>>,
    waits_for_rings: bool,
    /// The index of the partition that works first in a turn. It rotates, so that each one gets to do expensive work.
    first_to_work: usize,
    orders: Option<Receiver<ShardOrder>>,
    /// Whether the queue of orders may have more entries.
    has_orders: bool,
    catalog_watch: topics::CatalogWatch,
    moves: partition_moves::PartitionMoves,
    /// Commands of other partitions that wait for the cut of a backup.
    held: cut::HeldCommands,
    /// Replicas that have moved away. They are inactive until they move back or the process exits.
    retired: Vec<Partition>,
    deletions: deletions::Deletions,
    /// The brokers that leadership avoids.
    unfit_brokers: Vec<tidemill_raft::NodeId>,
    rollback: Option<rollback::Rollback>,
    time_watch: time_watch::TimeWatch,
}

/// The partition that a frame names; `None` if its number is out of range.
fn partition_of(number: i32) -> Option<PartitionId> {
    PartitionId::new(number.try_into().ok()?)
}

impl BrokerShard {
    /// A shard that opens these partitions when it starts.
    pub fn new(
        settings: Vec<PartitionSettings>,
        outbound: Outbound,
        gateway_count: usize,
        disk_space: DiskSpace,
    ) -> Self {
        Self {
            settings,
            partitions: Vec::new(),
            awaited: Vec::new(),
            view: outbound.view().clone(),
            outbound,
            cluster: None,
            gateway_count,
            scratch: Scratch::take(),
            encoded: Vec::new(),
            disk_space,
            memory: None,
            workload: None,
            credits: StreamCredits::default(),
            own_streams: BTreeMap::new(),
            waits_for_rings: false,
            first_to_work: 0,
            orders: None,
            has_orders: false,
            catalog_watch: topics::CatalogWatch::default(),
            moves: partition_moves::PartitionMoves::default(),
            held: cut::HeldCommands::default(),
            retired: Vec::new(),
            deletions: deletions::Deletions::default(),
            unfit_brokers: Vec::new(),
            rollback: None,
            time_watch: time_watch::TimeWatch::default(),
        }
    }

    /// Makes the partitions share the broker's memory budget.
    pub fn with_memory(mut self, memory: MemoryWatch) -> Self {
        self.memory = Some(memory);
        self
    }

    /// Enables the gauges of the partitions.
    pub fn with_workload(mut self, workload: PartitionMetrics) -> Self {
        self.workload = Some(workload);
        self
    }

    /// Sets the partitions that are still loading. Each is opened later by a [`ShardOrder::Open`].
    pub fn awaiting(mut self, partitions: Vec<PartitionId>) -> Self {
        self.awaited = partitions;
        self
    }

    /// Notifies the partitions when the disk becomes nearly full or has space again.
    fn poll_disk_space(&mut self, now_ns: u64) {
        if let Some(full) = self.disk_space.poll(now_ns) {
            self.partitions.iter_mut().for_each(|partition| partition.set_disk_full(full));
            self.view.set_disk_full(full);
        }
    }

    /// The shard's open partitions. There are none before it starts.
    pub fn partitions(&self) -> &[Partition] {
        &self.partitions
    }

    fn index_of(&self, partition_id: impl Into<i64>) -> Option<usize> {
        let partition_id = partition_id.into();
        self.partitions.iter().position(|partition| i64::from(partition.id()) == partition_id)
    }

    /// The index of a partition, if its local replica is the leader and accepts commands.
    fn serving(&self, partition_id: impl Into<i64>) -> Option<usize> {
        self.index_of(partition_id).filter(|index| self.partitions[*index].unavailable().is_none())
    }

    fn refuse(&mut self, origin: RequestOrigin, partition_id: i32, refusal: &RefusalFrame<'_>) {
        // No client is waiting for a command without a request ID.
        if refusal.request_id >= 0 {
            self.encoded.clear();
            refusal.put(&mut self.encoded);
            let partition_id = u32::try_from(partition_id).unwrap_or(0);
            self.outbound.reply(origin, partition_id, FrameKind::Refusal, &self.encoded);
        }
    }

    fn refuse_busy(&mut self, origin: RequestOrigin, partition_id: i32, request_id: i64, refusal: Refusal) {
        let Refusal { message, transient } = refusal;
        let frame = RefusalFrame { request_id, code: RESOURCE_EXHAUSTED, message, transient, moved_to: 0 };
        self.refuse(origin, partition_id, &frame);
    }

    /// Refuses a request with UNAVAILABLE. Nothing was appended, so the sender may retry on another broker.
    fn refuse_unavailable(&mut self, origin: RequestOrigin, partition_id: i32, request_id: i64) {
        let why = self.index_of(partition_id);
        let why = why.and_then(|index| self.partitions[index].unavailable());
        let is_loading = self.awaited.iter().any(|awaited| i64::from(*awaited) == i64::from(partition_id));
        let message = match why {
            Some(unavailable) => unavailable.to_string(),
            None if is_loading => {
                format!(
                    "partition {partition_id} is still loading after a restart; see /health for its progress"
                )
            }
            None if self.view.candidate().is_some() => {
                "this broker has not bootstrapped or joined a cluster yet; see /health for the reason"
                    .to_owned()
            }
            None if partition_of(partition_id).is_some_and(|id| self.view.map().is_held(id)) => {
                format!("partition {partition_id} has no leader, and is not open on this broker; see /health")
            }
            None => format!(
                "partition {partition_id} is hosted by other brokers, and this broker cannot reach its leader"
            ),
        };
        // An election or a new connection takes a moment, whether or not this broker has a replica.
        let transient = !is_loading;
        let frame = RefusalFrame { request_id, code: UNAVAILABLE, message: &message, transient, moved_to: 0 };
        self.refuse(origin, partition_id, &frame);
    }

    fn on_command(&mut self, context: &mut Context<'_>, origin: RequestOrigin, bytes: &[u8]) {
        let Ok(frame) = CommandFrame::take(bytes) else {
            assert!(origin.broker != self.outbound.broker_id(), "gateway threads encode frames");
            return;
        };
        let (partition_id, request_id) = (frame.partition_id, frame.request_id);
        let Some(index) = self.serving(partition_id) else {
            return self.forward(origin, partition_id, request_id, FrameKind::Command, bytes);
        };
        let Some(intent) = frame.intent() else {
            let message = "the command has an unknown intent";
            let frame = RefusalFrame { request_id, code: INTERNAL, message, transient: false, moved_to: 0 };
            return self.refuse(origin, partition_id, &frame);
        };
        let is_here = origin.broker == self.outbound.broker_id();
        let command = Command {
            value_type: frame.value_type,
            intent,
            key: frame.key,
            operation_reference: frame.operation_reference,
            request_id: if request_id < 0 { -1 } else { origin.global_id(request_id) },
            value: frame.value,
        };
        let partition = &mut self.partitions[index];
        if command.value_type == ValueType::JobBatch {
            partition.engine_mut().log_job_variables(self.view.logs_job_variables());
        }
        // Backpressure keeps local frames in their rings. A remote frame gets here if the overflow queue is full.
        let no_room = (!is_here && !partition.has_room()).then_some(Refusal::LEADER_BUSY);
        if let Some(refusal) = no_room.or_else(|| partition.refusal(&command, context.now)) {
            return self.refuse_busy(origin, partition_id, request_id, refusal);
        }
        // The clocks of two machines are not comparable, so a remote command's latency counts from its arrival.
        let sent_ns = if is_here { frame.sent_ns } else { context.now.monotonic_ns as i64 };
        partition.process(&command, context.now, sent_ns, &mut self.scratch);
        self.share_pause(index);
    }

    /// Pauses expensive work on all partitions if this one has done so, because they share the thread.
    fn share_pause(&mut self, index: usize) {
        if let Some(pause) = self.partitions[index].take_new_pause() {
            self.partitions.iter_mut().for_each(|partition| partition.join_pause(pause));
            self.first_to_work = index + 1;
        }
    }

    fn on_query(&mut self, context: &mut Context<'_>, origin: RequestOrigin, bytes: &[u8]) {
        let Ok(frame) = QueryFrame::take(bytes) else {
            assert!(origin.broker != self.outbound.broker_id(), "gateway threads encode frames");
            return;
        };
        match self.serving(frame.partition_id) {
            Some(index) => {
                let request_id = origin.global_id(frame.request_id);
                let now_ns = context.now.monotonic_ns;
                // The key of an `awaited` query is a request ID, which the engine knows in its global form.
                let is_of_request = frame.question == GetAwaitedInstance::NAME && frame.key >= 0;
                let key = if is_of_request { origin.global_id(frame.key) } else { frame.key };
                let result = self.partitions[index].query(&QueryFrame { request_id, key, ..frame }, now_ns);
                if result.is_err() {
                    self.refuse_unavailable(origin, frame.partition_id, frame.request_id);
                }
            }
            None => self.forward(origin, frame.partition_id, frame.request_id, FrameKind::Query, bytes),
        }
    }

    /// Forwards a request of a local gateway thread to the partition's remote leader, or else refuses it.
    fn forward(
        &mut self,
        origin: RequestOrigin,
        partition_id: i32,
        request_id: i64,
        kind: FrameKind,
        bytes: &[u8],
    ) {
        let request = (origin.gateway, Some(request_id).filter(|id| *id >= 0));
        // A request is forwarded only once, or brokers that disagree about the leader would send it in circles.
        let partition = partition_of(partition_id).filter(|_| origin.broker == self.outbound.broker_id());
        let leader = partition.and_then(|partition| self.outbound.leads_elsewhere(partition));
        let sent = match (partition, leader, self.outbound.remote()) {
            (Some(partition), Some(broker), Some(remote)) => {
                remote.forward(broker, partition, request, kind as u32, bytes)
            }
            _ => Err(ForwardError::Unreachable),
        };
        match sent {
            Ok(()) => {}
            Err(ForwardError::Busy) => self.refuse_busy(origin, partition_id, request_id, Refusal::LINK_BUSY),
            Err(ForwardError::Unreachable) => self.refuse_unavailable(origin, partition_id, request_id),
        }
    }

    /// Handles a command from another partition. `bytes` contains the target partition, followed by one record.
    fn on_sent(&mut self, context: &mut Context<'_>, bytes: &[u8]) {
        let (partition_id, record) = bytes.split_at(4);
        let partition_id = u32::from_le_bytes(partition_id.try_into().expect("split at four"));
        self.on_sent_record(context, partition_id, record);
    }

    fn on_sent_record(&mut self, context: &mut Context<'_>, partition_id: u32, record: &[u8]) {
        if self.held.hold(partition_id, record) {
            return;
        }
        // It is safe to drop the command: the sender has it in its log and resends it.
        let Some(index) = self.serving(partition_id) else { return };
        let Ok((record, _)) = RecordView::read(record) else {
            tracing::error!(partition_id, "cannot decode a command from another partition");
            return;
        };
        let partition = &mut self.partitions[index];
        if !partition.has_room() {
            return;
        }
        let now = not_before(context.now, record.header.timestamp);
        partition.process(&Command::from_record(&record), now, -1, &mut self.scratch);
        if matches!(
            record.header.value_type,
            ValueType::MessageSubscription | ValueType::ProcessMessageSubscription
        ) {
            partition.defer_write(now.monotonic_ns);
        }
    }

    fn release(&mut self, now_ns: u64) {
        self.waits_for_rings = false;
        for partition in &mut self.partitions {
            let (id, outbound, credits) = (partition.id(), &mut self.outbound, &mut self.credits);
            self.waits_for_rings |= partition.release(now_ns, |kind, bytes| {
                let sent = outbound.send(id, kind, bytes);
                if sent && kind == EffectKind::Frame(FrameKind::Push as u32) {
                    let stream_id = Input::new(bytes).take_signed().expect("a push begins with its stream");
                    credits.pushed(stream_id, id);
                }
                sent
            });
        }
        self.waits_for_rings |= !self.outbound.flush();
        while let Some((partition_id, job_key)) = self.outbound.take_undelivered() {
            if let Some(index) = self.index_of(partition_id) {
                self.partitions[index].note_undelivered_job(job_key);
            }
        }
    }

    /// Sends the turn's output to clients and then to other brokers, so the responses have left before a peer learns of
    /// their commit.
    fn send_output(&mut self, context: &mut Context<'_>) -> Result<(), Fatal> {
        let now = context.now;
        self.partitions.iter_mut().try_for_each(|partition| partition.submit(context.io, now))?;
        self.release(context.clock.monotonic_ns());
        let peers: &mut dyn Peers = match self.outbound.remote() {
            Some(remote) => remote,
            None => &mut NoPeers,
        };
        self.partitions.iter_mut().try_for_each(|partition| partition.send(peers))?;
        peers.send_gathered();
        if let Some(remote) = self.outbound.remote() {
            remote.hub.submit(context.io, now.monotonic_ns);
        }
        Ok(())
    }

    /// New entries go to the local disk after the output, in the same system call, because replication takes longer.
    fn write_entries(&mut self, context: &mut Context<'_>) -> Result<(), Fatal> {
        self.partitions.iter_mut().try_for_each(|partition| partition.write(context.io, context.now))
    }

    /// Submits large batches early, while the remaining frames of the turn are processed.
    fn submit_ahead(&mut self, context: &mut Context<'_>) -> Result<(), Fatal> {
        let now = context.now;
        self.partitions.iter_mut().try_for_each(|partition| partition.submit_ahead(context.io, now))
    }
}

impl ShardApp for BrokerShard {
    fn on_start(&mut self, context: &mut Context<'_>) -> Result<(), Fatal> {
        for settings in self.settings.drain(..) {
            self.partitions.push(Partition::open(context.io, settings)?);
        }
        self.start_cluster(context.now);
        Ok(())
    }

    fn accepts(&self, _: RingIndex) -> bool {
        self.partitions.iter().all(Partition::has_room)
    }

    fn on_frame(
        &mut self,
        context: &mut Context<'_>,
        ring: RingIndex,
        frame: &Frame<'_>,
    ) -> Result<(), Fatal> {
        let gateway = usize::from(ring.0);
        if gateway >= self.gateway_count {
            if frame.kind() == PASSED_FRAME_KIND {
                self.on_passed(context, frame);
                return Ok(());
            }
            assert_eq!(frame.kind(), SEND_FRAME_KIND, "shards send only commands and passed frames");
            self.on_sent(context, frame);
            return self.submit_ahead(context);
        }
        let kind = FrameKind::from_tag(frame.kind()).expect("gateway threads send known kinds");
        let origin = RequestOrigin { broker: self.outbound.broker_id(), gateway: gateway as u8 };
        match kind {
            FrameKind::Command => {
                self.on_command(context, origin, frame);
                return self.submit_ahead(context);
            }
            FrameKind::StreamOpen => self.on_stream_open(origin, frame),
            FrameKind::StreamCredit | FrameKind::StreamClose => self.on_stream_change(origin, kind, frame),
            FrameKind::Query => self.on_query(context, origin, frame),
            other => panic!("gateway threads do not send {other:?}"),
        }
        Ok(())
    }

    fn on_timer(&mut self, _: &mut Context<'_>, token: TimerToken) -> Result<(), Fatal> {
        panic!("no timer was set, but {token} fired");
    }

    fn on_turn(&mut self, context: &mut Context<'_>) -> Result<Next, Fatal> {
        let now = context.now;
        if now.monotonic_ns >= self.disk_space.next_poll_ns() {
            self.poll_disk_space(now.monotonic_ns);
        }
        if let Some(memory) = &mut self.memory {
            memory.poll(&mut self.partitions, self.view.map().held_count(), now.monotonic_ns);
        }
        if let Some(workload) = &mut self.workload {
            workload.poll(&mut self.partitions, now.monotonic_ns);
        }
        for partition in &mut self.partitions {
            if partition.next_tick_ns().is_some_and(|tick| tick <= now.monotonic_ns) {
                match self.view.reports().holds_replicas(now.monotonic_ns) {
                    true => partition.skip_tick(now),
                    false => partition.on_tick(now),
                }
            }
        }
        self.has_orders = false;
        self.expire_hold(context);
        if !context.stopping {
            self.take_orders(context)?;
        }
        self.reopen_streams();
        self.publish_roles();
        self.learn_topics();
        self.cluster_turn(context);
        self.process_overflow(context);
        self.move_partitions(context);
        let mut busy = self.has_orders;
        if !context.stopping {
            self.watch_time(now);
            let first = self.first_to_work.min(self.partitions.len());
            for index in (first..self.partitions.len()).chain(0..first) {
                busy |= self.partitions[index].work(context.now, &mut self.scratch);
                self.share_pause(index);
            }
        }
        if context.stopping {
            self.partitions.iter_mut().for_each(Partition::prepare_stop);
        }
        self.publish_transit(now);
        let has_handed_over = !context.stopping || self.hand_over(now);
        self.send_output(context)?;
        self.write_entries(context)?;
        if context.stopping
            && !busy
            && !self.waits_for_rings
            && has_handed_over
            && self.partitions.iter().all(Partition::is_idle)
            && self.has_left_cluster(context.now)
        {
            return Ok(Next::Stopped);
        }
        if busy {
            return Ok(Next::Busy);
        }
        Ok(Next::Idle { deadline_ns: self.next_deadline_ns(context) })
    }

    fn on_completion(&mut self, context: &mut Context<'_>, completion: Completion) -> Result<(), Fatal> {
        if self.outbound.remote().is_some_and(|remote| remote.hub.owns(completion.token)) {
            return self.on_peer_completion(context, completion);
        }
        let mut all = self.partitions.iter_mut().chain(&mut self.retired);
        match all.find(|partition| partition.owns(&completion)) {
            Some(partition) => partition.on_completion(context.io, completion, context.clock.monotonic_ns()),
            None => assert!(self.deletions.has_closed, "every operation belongs to a partition"),
        }
        Ok(())
    }

    fn after_completions(&mut self, context: &mut Context<'_>, has_frames: bool) -> Result<(), Fatal> {
        self.send_output(context)?;
        // The commands in the rings can still join the batch.
        if has_frames { Ok(()) } else { self.write_entries(context) }
    }
}
