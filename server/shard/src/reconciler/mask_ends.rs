//! Queries the shards for the positions at which removed masks stop applying.

use std::collections::BTreeSet;
use std::sync::mpsc::{Receiver, TryRecvError, channel};

use tidemill_cluster::{ClusterView, LogEnds};
use tidemill_core::ids::PartitionId;

use super::Environment;
use crate::{ShardError, ShardOrder};

/// The last query and its result.
#[derive(Default)]
pub(super) struct MaskEnds {
    pub(super) ends: LogEnds,
    /// Present until all shards have responded.
    responses: Option<Receiver<(PartitionId, i64)>>,
}

impl MaskEnds {
    pub(super) fn is_querying(&self) -> bool {
        self.responses.is_some()
    }

    /// Starts or continues a query. Returns whether the metadata store lacks the end of any partition.
    pub(super) fn poll(
        &mut self,
        view: &ClusterView,
        revision: u64,
        environment: &mut impl Environment,
    ) -> Result<bool, ShardError> {
        while let Some(responses) = &self.responses {
            match responses.try_recv() {
                Ok(end) => self.ends.positions.extend([end]),
                Err(TryRecvError::Empty) => return Ok(true),
                Err(TryRecvError::Disconnected) => {
                    self.responses = None;
                    return Ok(true);
                }
            }
        }
        let settings = view.settings().current();
        let is_open = |it: &PartitionId| {
            settings.removed_masks.0.iter().any(|removal| removal.ends.get(it.index()) == Some(&None))
        };
        let open = Vec::from_iter(view.map().partitions().filter(is_open));
        let led = open.iter().filter(|it| view.own_term(**it).is_some());
        let shards = BTreeSet::from_iter(led.map(|it| view.map().shard_of(*it)));
        if !shards.is_empty() {
            let (sender, receiver) = channel();
            for shard in shards {
                environment.send(shard, ShardOrder::LogEnds(sender.clone()))?;
            }
            (self.ends, self.responses) = (LogEnds { revision, ..LogEnds::default() }, Some(receiver));
        }
        Ok(!open.is_empty())
    }
}
