//! Passes the broker's own commands to the leader of partition 1. They have no response: the sender repeats a command
//! until the catalog shows its effect.

use tidemill_cluster::peer_frames::PeerFrameKind;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::shard::Context;
use tidemill_engine::Command;
use tidemill_record::value::{ClusterValue, MetadataValue, Value};
use tidemill_record::{ClusterIntent, Intent, MetadataIntent, ValueType};

use super::BrokerShard;

impl BrokerShard {
    pub(super) fn put_metadata(&mut self, context: &Context<'_>, value: &[u8]) {
        self.submit_to_catalog(context, PeerFrameKind::MetadataPut, MetadataIntent::Put.into(), value);
    }

    /// Sends a command to the local or remote leader. The kind of frame determines its value type.
    pub(super) fn submit_to_catalog(
        &mut self,
        context: &Context<'_>,
        kind: PeerFrameKind,
        intent: Intent,
        value: &[u8],
    ) {
        if self.serving(PartitionId::CATALOG).is_some() {
            return self.process_catalog_command(context, kind, intent, value);
        }
        let partition = PartitionId::CATALOG;
        let (elsewhere, broker) = (self.outbound.leads_elsewhere(partition), self.outbound.broker_id());
        let Some(remote) = self.outbound.remote() else { return };
        let shard = remote.view.map().shard_of(partition);
        if let Some(leader) = elsewhere {
            let _ = remote.hub.send(leader.node(), partition.get(), kind.number(), &[&[intent.0], value]);
        } else if remote.view.map().is_held(partition) && shard != usize::from(remote.hub.settings().shard) {
            let body = [&[intent.0], value].concat();
            self.outbound.pass_to_shard(shard, (broker, partition.get(), kind), &body);
        }
    }

    /// Handles the command of another broker or shard.
    pub(super) fn on_catalog_command(
        &mut self,
        context: &Context<'_>,
        (from, kind): (BrokerId, PeerFrameKind),
        body: &[u8],
    ) {
        let is_valid = |value: &[u8]| match kind {
            PeerFrameKind::MetadataPut => MetadataValue::take(value).is_ok(),
            _ => ClusterValue::take(value).is_ok(),
        };
        match body.split_first().filter(|(_, value)| is_valid(value)) {
            Some((intent, value)) => self.process_catalog_command(context, kind, Intent(*intent), value),
            None => {
                tracing::warn!(broker = from.get(), "cannot decode a catalog command from another broker")
            }
        }
    }

    fn process_catalog_command(
        &mut self,
        context: &Context<'_>,
        kind: PeerFrameKind,
        intent: Intent,
        value: &[u8],
    ) {
        let (value_type, is_known) = if kind == PeerFrameKind::MetadataPut {
            (ValueType::Metadata, intent == MetadataIntent::Put.into())
        } else {
            let known = [ClusterIntent::Change, ClusterIntent::Move, ClusterIntent::Arrive];
            (ValueType::Cluster, known.into_iter().any(|it| Intent::from(it) == intent))
        };
        let Some(index) = self.serving(PartitionId::CATALOG).filter(|_| is_known) else { return };
        let partition = &mut self.partitions[index];
        if partition.has_room() {
            let command =
                Command { value_type, intent, key: -1, operation_reference: -1, request_id: -1, value };
            partition.process(&command, context.now, -1, &mut self.scratch);
        }
    }
}
