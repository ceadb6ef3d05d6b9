//! A shard's part in handling a disk that is an old copy, and in reporting lost entries.

use std::sync::mpsc::Sender;

use tidemill_cluster::{ClusterView, loss_entry};
use tidemill_partition::{Loss, LossKind, Partition, RollbackNotice};
use tidemill_record::ChangeCause;
use tidemill_record::value::RECOVERY_ENTRY;

use super::BrokerShard;

/// A [`crate::ShardOrder::Rollback`] in progress.
pub(super) struct Rollback {
    /// Present until the replicas have been told.
    notice: Option<RollbackNotice>,
    done: Sender<()>,
}

impl BrokerShard {
    pub(super) fn begin_rollback(&mut self, notice: RollbackNotice, done: Sender<()>) {
        self.rollback = Some(Rollback { notice: Some(notice), done });
    }

    #[cold]
    pub(super) fn advance_rollback(&mut self, now_ns: u64) {
        // A replica that is still loading has the same outdated disk.
        let Some(rollback) = self.rollback.as_mut().filter(|_| self.awaited.is_empty()) else { return };
        if let Some(notice) = rollback.notice.take() {
            self.partitions.iter_mut().for_each(|partition| partition.note_rollback(notice, now_ns));
        }
        if self.partitions.iter().all(Partition::has_stored_term) {
            // The receiver is gone if the broker is stopping.
            let _ = rollback.done.send(());
            self.rollback = None;
        }
    }
}

/// Offers a replica's loss to the reconciler, and forgets it once the metadata store has it.
#[cold]
pub(super) fn publish_loss(view: &ClusterView, partition: &mut Partition, loss: Loss) {
    let (id, broker, index, metadata) =
        (partition.id(), view.broker_id(), loss.index, view.catalog().metadata());
    let description = match loss.kind {
        LossKind::RolledBack => format!(
            "partition {id} continues without an intact majority, because the disk of broker {broker} was an old copy \
             or had lost log files, and ended at entry {index}"
        ),
        LossKind::LateRollback => format!(
            "partition {id} may have lost committed entries, because broker {broker} has voted with an old copy of its disk \
             that was not recognized until entry {index}"
        ),
        LossKind::Unverifiable => {
            format!(
                "broker {broker} has discarded its log of partition {id} up to entry {index}, and may have had more \
                 than the others"
            )
        }
        _ => format!(
            "broker {broker} has discarded committed entries of partition {id} up to {index} that the others lack"
        ),
    };
    // Unlike a forced recovery, a failover starts a generation without losing entries.
    let is_harmless = loss.kind == LossKind::Unverifiable
        && metadata.get(RECOVERY_ENTRY).is_none()
        && view.catalog().placement().rows().any(|row| row.cause == ChangeCause::Failover);
    if !view.catalog().is_confirmed() && loss.kind == LossKind::Unverifiable {
        return;
    }
    let is_settled = is_harmless || metadata.get(&loss_entry(broker, id)) == Some(&description);
    if is_settled {
        partition.forget_loss(loss);
    }
    view.set_local_loss(id, (!is_settled).then_some(description));
}
