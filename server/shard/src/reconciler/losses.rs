//! Discards the catalog of a discarded log, and reports the losses of committed data.

use tidemill_cluster::bootstrap::BootstrapRecord;
use tidemill_cluster::{CatalogContents, Metadata, Problem, ReplicaPlacement, loss_entry};

use super::{Environment, Progress, Reconciler};
use crate::ShardError;

/// The number of losses that a problem describes.
const DESCRIBED_COUNT_MAX: usize = 5;

impl Reconciler {
    /// Stores the leader's catalog instead of this broker's, and restarts the process, in which a catalog can only grow. After
    /// a crash in between, the next process finds the same difference.
    pub(super) fn replace_catalog(
        &mut self,
        replacement: &CatalogContents,
        environment: &mut impl Environment,
    ) -> Result<Progress, ShardError> {
        let common_count = replacement.common_topic_count(&self.topics);
        let (mut record, lost) = (self.bootstrap.record.clone(), self.topics[common_count..].to_vec());
        for topic in lost.iter().filter(|it| !it.is_deleted()) {
            if !record.lost_topics.contains(&topic.name) {
                record.lost_topics.push(topic.name.clone());
            }
        }
        record
            .claim
            .take_if(|claim| lost.first().is_some_and(|it| claim.first_partition >= it.first_partition));
        self.store_bootstrap(record.clone(), environment)?;
        // Later topics reuse the numbers of these partitions.
        self.delete_partitions(Vec::from_iter(lost.iter().flat_map(|it| it.ids())), environment)?;
        if !self.deleting.is_empty() {
            return Ok(Progress::Waiting);
        }
        let mut placement =
            ReplicaPlacement::with_initial_brokers(self.view.map().distribution().broker_count());
        placement.learn(replacement.changes.iter().cloned());
        placement.raise_level(self.placement.level());
        environment.save_topics(&replacement.topics[..common_count])?;
        environment.save_placement(&placement)?;
        self.store_bootstrap(BootstrapRecord { catalog_term: replacement.term, ..record }, environment)?;
        environment
            .restart("this broker knew of topics or changes from a log that the cluster has discarded, and has dropped them");
        Ok(Progress::Waiting)
    }

    /// Records the term of the catalog before any of its rows are stored.
    pub(super) fn store_catalog_term(
        &mut self,
        environment: &mut impl Environment,
    ) -> Result<(), ShardError> {
        let record =
            BootstrapRecord { catalog_term: self.view.catalog().term(), ..self.bootstrap.record.clone() };
        // Rows of an earlier term must still be compared with the leader's after a restart.
        match self.view.catalog().unverified_term() {
            Some(_) => Ok(()),
            None => self.store_bootstrap(record, environment),
        }
    }

    /// Reports all losses, and sends one that the metadata store lacks. Returns whether it has all of them.
    pub(super) fn report_losses(
        &mut self,
        metadata: &Metadata,
        environment: &mut impl Environment,
    ) -> Result<bool, ShardError> {
        let broker = self.view.broker_id();
        let local = self.view.local_losses().into_iter();
        let mut own = Vec::from_iter(local.map(|(partition, text)| (loss_entry(broker, partition), text)));
        if !self.bootstrap.record.lost_topics.is_empty() {
            let (name, topics) = (loss_entry(broker, "topics"), self.bootstrap.record.lost_topics.join(", "));
            let text =
                format!("broker {broker} has discarded these topics, whose creation was lost: {topics}");
            if metadata.get(&name) == Some(&text) {
                let record = BootstrapRecord { lost_topics: Vec::new(), ..self.bootstrap.record.clone() };
                self.store_bootstrap(record, environment)?;
            }
            own.push((name, text));
        }
        own.retain(|(name, text)| metadata.get(name) != Some(text));
        let all = Vec::from_iter(
            metadata.losses().map(|(_, text)| text).chain(own.iter().map(|(_, text)| &**text)),
        );
        let message = (!all.is_empty()).then(|| {
            let more = all.len().checked_sub(DESCRIBED_COUNT_MAX).filter(|it| *it > 0);
            format!(
                "acknowledged commands may have been lost: {}{}; repeat the lost work, and then run `tidemill cluster \
                 acknowledge-loss`",
                all[..all.len().min(DESCRIBED_COUNT_MAX)].join("; "),
                more.map(|count| format!("; and {count} more")).unwrap_or_default()
            )
        });
        self.view.problems().set(Problem::DataLoss, message);
        match own.first().filter(|_| self.view.catalog().is_confirmed()) {
            Some((name, text)) => {
                self.put_metadata(metadata.put_command(name, text), environment).map(|()| false)
            }
            None => Ok(true),
        }
    }
}
