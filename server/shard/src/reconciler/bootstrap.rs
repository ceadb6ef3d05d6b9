//! Decides whether a replica without files bootstraps its group, or must wait until a leader adds it.
//!
//! A broker's replicas of a partition range are bootstrapped once, by one disk. For the initial range, that is the disk
//! with which the cluster was bootstrapped. For a later range, it is the disk whose claim the metadata store has
//! committed. No replica has to ask another one, so a majority of them can start the partition.

use std::collections::BTreeSet;

use tidemill_cluster::bootstrap::{BootstrapRecord, Claim, storable};
use tidemill_cluster::{ClusterView, Metadata, Problem, Topic, joined};
use tidemill_core::ids::PartitionId;
use tidemill_partition::{ConsensusSettings, EmptyReplica};
use tidemill_raft::NodeId;
use tidemill_record::value::{RECOVERY_ENTRY, claims_entry};

use super::{Environment, Reconciler};
use crate::ShardError;

/// The history of a data directory, as far as it matters for bootstrapping.
#[derive(Clone, Debug, Default)]
pub struct Bootstrap {
    /// The record in the directory.
    pub record: BootstrapRecord,
    /// The directory has no record: it is from release 0.3 or earlier, and has not seen its cluster's catalog since.
    pub is_unregistered: bool,
    /// The directory was created for a cluster that already existed.
    pub joined: bool,
    /// The directory was created by a restore.
    pub restored: bool,
    /// The partitions that have files.
    pub existing: BTreeSet<PartitionId>,
    /// Whether the broker has a peer port.
    pub has_peers: bool,
    /// The cluster ID that follows from the cluster's name.
    pub default_id: u64,
    /// Whether a candidate bootstraps a cluster only after `tidemill cluster bootstrap`.
    pub awaits_order: bool,
}

impl Bootstrap {
    fn if_empty(&self, view: &ClusterView, partition: PartitionId) -> EmptyReplica {
        let catalog = view.catalog();
        let is_initial = partition.get() <= view.map().distribution().partition_count();
        let is_claimed = |claim: Claim| match claim.first_partition {
            1 => is_initial,
            first => catalog.topics().iter().any(|it| it.first_partition == first && it.contains(partition)),
        };
        match self.record.claim {
            Some(claim) if claim.is_granted && is_claimed(claim) => EmptyReplica::Bootstraps,
            _ => EmptyReplica::Joins,
        }
    }

    /// Whether this broker had the only replica of a partition, on a disk that is gone.
    pub(super) fn is_lost(&self, view: &ClusterView, partition: PartitionId) -> bool {
        let map = view.map();
        !self.existing.contains(&partition)
            && self.if_empty(view, partition) == EmptyReplica::Joins
            && map.members(partition) == [view.broker_id()]
            && map.placement().former(partition).is_empty()
    }

    /// Whether a replica may be opened.
    pub(super) fn may_open(&self, view: &ClusterView, partition: PartitionId) -> bool {
        self.record.candidate.is_none() && !self.is_lost(view, partition)
    }

    /// The initial and current members of a replica. The caller sets the random seed and the timeouts.
    pub fn consensus(&self, view: &ClusterView, partition: PartitionId) -> ConsensusSettings {
        let map = view.map();
        let initial_members: Vec<NodeId> =
            map.initial_members(partition).into_iter().map(NodeId::of).collect();
        let members: Vec<NodeId> = map.members(partition).into_iter().map(NodeId::of).collect();
        let settings = ConsensusSettings {
            if_empty: self.if_empty(view, partition),
            committed_term: self.record.committed_term(partition),
            ..ConsensusSettings::new(NodeId::of(view.broker_id()), &initial_members, 0)
        };
        // Only the initial partitions are opened without the catalog. A broker that has joined is still an initial
        // member of later ones.
        let may_have_moved = self.joined && partition.get() <= map.distribution().partition_count();
        let has_moved = may_have_moved || map.placement().has_moved(partition) || members != initial_members;
        if has_moved { settings.moved_to(&members) } else { settings }
    }
}

impl Reconciler {
    pub(super) fn store_bootstrap(
        &mut self,
        record: BootstrapRecord,
        environment: &mut impl Environment,
    ) -> Result<(), ShardError> {
        if record != self.bootstrap.record {
            environment.save_bootstrap(&record)?;
            (self.bootstrap.record, self.bootstrap.is_unregistered) = (record, false);
        }
        Ok(())
    }

    pub(super) fn store_claim(
        &mut self,
        claim: Option<Claim>,
        environment: &mut impl Environment,
    ) -> Result<(), ShardError> {
        self.store_bootstrap(BootstrapRecord { claim, ..self.bootstrap.record.clone() }, environment)
    }

    /// Claims this broker's replicas of a new range. Returns `false` until it is known whether the claim was granted.
    pub(super) fn claim(
        &mut self,
        range: &Topic,
        metadata: &Metadata,
        environment: &mut impl Environment,
    ) -> Result<bool, ShardError> {
        let (first_partition, broker) = (range.first_partition, self.view.broker_id());
        let invitation = claims_entry(first_partition);
        let is_initial_member =
            |it: PartitionId| self.placement.initial_members(it, range.replication_factor).contains(&broker);
        if range.is_deleted() || metadata.get(&invitation).is_none() || !range.ids().any(is_initial_member) {
            return Ok(true);
        }
        let name = format!("{invitation}/{broker}");
        let own = self.bootstrap.record.claim.filter(|claim| claim.first_partition == first_partition);
        if let Some(token) = metadata.get(&name) {
            let granted = own.filter(|claim| claim.token.to_string() == token);
            self.next_put_ns = 0;
            self.store_claim(granted.map(|claim| Claim { is_granted: true, ..claim }), environment)?;
            return Ok(true);
        }
        // A recovery may have lost this broker's claim, or given it replicas without one.
        if metadata.revision_of(&invitation) < metadata.revision_of(RECOVERY_ENTRY) {
            self.store_claim(None, environment)?;
            return Ok(true);
        }
        let token = own.map_or_else(|| storable(environment.random()), |claim| claim.token);
        self.store_claim(Some(Claim { first_partition, token, is_granted: false }), environment)?;
        self.put_metadata(metadata.put_command(&name, &token.to_string()), environment)?;
        Ok(false)
    }

    pub(super) fn report_lost(&self, lost: &[PartitionId]) {
        let message = (!lost.is_empty()).then(|| {
let caveat = match self.is_confirmed || !self.bootstrap.has_peers {
true => "",
false => "; if they have gained replicas since the cluster was created, use `tidemill cluster force` on one of those",
};
            format!(
                "this broker had the only replica of these partitions, and their files are missing: {}; bring back its \
                 data directory, restore a backup, or delete their topic with --force{caveat}",
                joined(lost)
            )
        });
        self.view.problems().set(Problem::LostPartitions, message);
    }
}
