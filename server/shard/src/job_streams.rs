//! Job streams: those of the local gateway threads, on the partitions that this shard serves, and those of other
//! brokers, on the local leaders.
//!
//! A stream is opened on the leader of each partition, and on the local replicas in case they become leaders. A stream
//! on a remote leader is soft state: it is refreshed every [`REFRESH_NS`] with its remaining credit, and expires after
//! [`EXPIRY_NS`] of silence. Lost frames and failed brokers therefore leave nothing behind.

use std::collections::BTreeMap;

use super::{
    BrokerShard, FrameKind, RequestOrigin, StreamCreditFrame, StreamOpenFrame, Value, stream_credits,
};
use tidemill_core::ids::PartitionId;
use tidemill_core::limits::JOB_STREAM_COUNT_MAX;
use tidemill_record::frame::encoded;

/// The interval at which all streams are reopened on remote leaders.
const REFRESH_NS: u64 = 5_000_000_000;
/// A stream of another broker expires if it is not refreshed for this long.
const EXPIRY_NS: u64 = 4 * REFRESH_NS;

/// The state of job streams between brokers.
#[derive(Default)]
pub struct PeerJobStreams {
    /// The time of the last refresh of each stream of another broker, by partition and stream ID.
    peer_streams: BTreeMap<(PartitionId, i64), u64>,
    leaders_version: u64,
    next_refresh_ns: u64,
}

impl PeerJobStreams {
    /// When streams must next be refreshed or expired; `None` if there are no streams.
    pub fn next_deadline_ns(&self, has_own: bool) -> Option<u64> {
        (has_own || !self.peer_streams.is_empty()).then_some(self.next_refresh_ns)
    }
}

impl BrokerShard {
    fn served_partitions(&mut self) -> Vec<PartitionId> {
        match (&self.cluster, self.outbound.remote()) {
            (Some(_), Some(remote)) => {
                remote.view.map().served_by_shard(usize::from(remote.hub.settings().shard))
            }
            _ => {
                self.partitions.iter().map(super::Partition::id).chain(self.awaited.iter().copied()).collect()
            }
        }
    }

    /// Opens a stream on all partitions that this shard serves and that the stream covers.
    pub(super) fn on_stream_open(&mut self, origin: RequestOrigin, bytes: &[u8]) {
        let frame = StreamOpenFrame::take(bytes).expect("gateway threads encode frames");
        let mut partitions = self.served_partitions();
        partitions.retain(|partition| frame.covers(self.view.map().initial_partition(*partition).get()));
        let credit = stream_credits::share(frame.credit, partitions.len());
        let frame = StreamOpenFrame { stream_id: origin.global_id(frame.stream_id), credit, ..frame };
        self.credits.open(frame.stream_id);
        for partition in self
            .partitions
            .iter_mut()
            .filter(|it| frame.covers(self.view.map().initial_partition(it.id()).get()))
        {
            if !partition.engine_mut().open_stream(&frame) {
                tracing::warn!(
                    partition = partition.id().get(),
                    "too many job streams are open; the new stream receives jobs by polling only"
                );
            }
        }
        if self.own_streams.len() < JOB_STREAM_COUNT_MAX {
            self.own_streams.insert(frame.stream_id, encoded(&frame));
            for partition in partitions {
                self.open_stream_at_leader(partition, frame.stream_id);
            }
        }
    }

    /// Reopens the streams on a partition that has restarted and lost them.
    pub(super) fn reopen_streams(&mut self) {
        let Some(index) = self.partitions.iter_mut().position(super::Partition::take_streams_lost) else {
            return;
        };
        let mut partition = self.partitions.remove(index);
        self.open_streams_of(&mut partition);
        self.partitions.insert(index, partition);
    }

    pub(super) fn open_streams_of(&mut self, partition: &mut super::Partition) {
        for encoded in self.own_streams.values() {
            let frame = StreamOpenFrame::take(encoded).expect("encoded by this shard");
            let id = partition.id();
            if frame.covers(self.view.map().initial_partition(id).get()) {
                let engine = partition.engine_mut();
                engine.close_stream(frame.stream_id);
                let in_flight = self.credits.pushed_by(frame.stream_id, id);
                let credit = frame.credit.saturating_sub(in_flight).max(0);
                // If the partition has too many streams, the client gets its jobs by polling.
                let _ = engine.open_stream(&StreamOpenFrame { credit, ..frame });
            }
        }
    }

    pub(super) fn on_stream_change(&mut self, origin: RequestOrigin, kind: FrameKind, bytes: &[u8]) {
        let frame = StreamCreditFrame::take(bytes).expect("gateway threads encode frames");
        let stream_id = origin.global_id(frame.stream_id);
        if kind == FrameKind::StreamClose {
            self.credits.close(stream_id);
            self.partitions.iter_mut().for_each(|partition| partition.engine_mut().close_stream(stream_id));
            // A stream may be closed twice, if a remote leader has missed the first frame and is still pushing.
            self.own_streams.remove(&stream_id);
            for partition in self.served_partitions() {
                self.change_stream_at_leader(partition, FrameKind::StreamClose, stream_id, 0);
            }
            return;
        }
        if frame.credit < 0 {
            return self.withdraw_credit(stream_id, frame.credit);
        }
        let mut returned = Vec::new();
        self.credits.returned(stream_id, frame.credit, |partition_id| returned.push(partition_id));
        for partition_id in returned {
            if self.change_stream_at_leader(partition_id, FrameKind::StreamCredit, stream_id, 1) {
                continue;
            }
            let here = self.partitions.iter_mut().find(|partition| partition.id() == partition_id);
            if let Some(partition) = here {
                partition.engine_mut().add_credit(stream_id, 1);
            }
        }
    }

    /// Withdraws the credit of a client that accepts no jobs. No partition pushes more until the stream is reopened.
    fn withdraw_credit(&mut self, stream_id: i64, credit: i32) {
        for partition in &mut self.partitions {
            partition.engine_mut().add_credit(stream_id, credit);
        }
        if let Some(encoded) = self.own_streams.get_mut(&stream_id) {
            // The next refresh would give it credit again otherwise.
            let opened = std::mem::take(encoded);
            let frame = StreamOpenFrame::take(&opened).expect("encoded by this shard");
            StreamOpenFrame { credit: 0, ..frame }.put(encoded);
        }
        for partition in self.served_partitions() {
            self.change_stream_at_leader(partition, FrameKind::StreamCredit, stream_id, credit);
        }
    }

    /// Opens a stream on a remote leader, or reopens it with the remaining credit.
    fn open_stream_at_leader(&mut self, partition: PartitionId, stream_id: i64) {
        let Some(broker) = self.outbound.leads_elsewhere(partition) else { return };
        let Some(encoded) = self.own_streams.get(&stream_id) else { return };
        let frame = StreamOpenFrame::take(encoded).expect("encoded by this shard");
        if !frame.covers(self.view.map().initial_partition(partition).get()) {
            return;
        }
        let in_flight = self.credits.pushed_by(stream_id, partition);
        let credit = frame.credit.saturating_sub(in_flight).max(0);
        self.encoded.clear();
        StreamOpenFrame { credit, ..frame }.put(&mut self.encoded);
        let gateway = RequestOrigin::of(stream_id, self.outbound.broker_id()).0.gateway;
        let remote = self.outbound.remote().expect("the leader is remote");
        // The next refresh replaces a lost frame.
        let _ =
            remote.forward(broker, partition, (gateway, None), FrameKind::StreamOpen as u32, &self.encoded);
    }

    /// Forwards a change of a stream to a remote leader. Returns `false` if the partition has none.
    fn change_stream_at_leader(
        &mut self,
        partition: PartitionId,
        kind: FrameKind,
        stream_id: i64,
        credit: i32,
    ) -> bool {
        let Some(broker) = self.outbound.leads_elsewhere(partition) else { return false };
        self.encoded.clear();
        StreamCreditFrame { stream_id, credit, job_type: "" }.put(&mut self.encoded);
        let gateway = RequestOrigin::of(stream_id, self.outbound.broker_id()).0.gateway;
        let remote = self.outbound.remote().expect("the leader is remote");
        let _ = remote.forward(broker, partition, (gateway, None), kind as u32, &self.encoded);
        true
    }

    /// Handles a frame of another broker's stream for a local partition. Its IDs are global.
    pub(super) fn on_peer_stream(&mut self, partition: u32, kind: FrameKind, bytes: &[u8], now_ns: u64) {
        let Some(index) = self.index_of(partition) else { return };
        let partition = self.partitions[index].id();
        let Some(cluster) = &mut self.cluster else { return };
        let engine = self.partitions[index].engine_mut();
        if kind == FrameKind::StreamOpen {
            let Ok(frame) = StreamOpenFrame::take(bytes) else { return };
            let peer_streams = &mut cluster.streams.peer_streams;
            let peer_stream = (partition, frame.stream_id);
            if peer_streams.len() >= JOB_STREAM_COUNT_MAX && !peer_streams.contains_key(&peer_stream) {
                return;
            }
            if engine.open_remote_stream(&frame) {
                peer_streams.insert(peer_stream, now_ns);
                cluster.streams.next_refresh_ns = cluster.streams.next_refresh_ns.min(now_ns + REFRESH_NS);
            }
            return;
        }
        let Ok(frame) = StreamCreditFrame::take(bytes) else { return };
        if kind == FrameKind::StreamClose {
            engine.close_stream(frame.stream_id);
            cluster.streams.peer_streams.remove(&(partition, frame.stream_id));
        } else {
            engine.add_credit(frame.stream_id, frame.credit);
        }
    }

    /// Refreshes the streams on remote leaders, periodically and after leader changes. Expires stale peer streams.
    pub(super) fn refresh_streams(&mut self, now_ns: u64) {
        let Some(cluster) = &mut self.cluster else { return };
        let Some(remote) = self.outbound.remote() else { return };
        let version = remote.view.leaders().version();
        let streams = &mut cluster.streams;
        let due = now_ns >= streams.next_refresh_ns;
        if !due && version == streams.leaders_version {
            return;
        }
        streams.leaders_version = version;
        if due {
            streams.next_refresh_ns = now_ns + REFRESH_NS;
            let partitions = &mut self.partitions;
            streams.peer_streams.retain(|(partition_id, stream_id), refreshed_ns| {
                let stays = *refreshed_ns + EXPIRY_NS > now_ns;
                let partition = partitions.iter_mut().find(|partition| partition.id() == *partition_id);
                if let Some(partition) = partition.filter(|_| !stays) {
                    partition.engine_mut().close_stream(*stream_id);
                }
                stays
            });
        }
        let ids: Vec<i64> = self.own_streams.keys().copied().collect();
        if ids.is_empty() {
            return;
        }
        for partition in self.served_partitions() {
            ids.iter().for_each(|stream_id| self.open_stream_at_leader(partition, *stream_id));
        }
    }
}
