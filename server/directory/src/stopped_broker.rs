//! Offline access to a broker's replicas, for a forced recovery after other brokers were permanently lost.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::io::{Files, RealFiles};
use tidemill_core::level::Level;
use tidemill_journal::Identity;
use tidemill_raft::{Configuration, MemberSet, NodeId};

use crate::{DataDirectory, DataDirectoryError, DirectorySettings};
use tidemill_cluster::PartitionMap;
use tidemill_partition::{BrokerSurvey, ReplicaSurvey, StoppedReplica};

/// A stopped broker. It cannot start while this value holds the lock of its data directory.
pub struct StoppedBroker {
    directory: Arc<DataDirectory>,
    map: PartitionMap,
    files: Arc<dyn Files>,
}

/// Opens and locks a data directory without creating one.
pub(crate) fn open_existing(path: &Path) -> Result<DataDirectory, DataDirectoryError> {
    if crate::stored_identity(path).is_none() {
        return Err(DataDirectoryError::NotFound(path.to_owned()));
    }
    DataDirectory::open(path, &DirectorySettings::default(), 1, 0)
}

impl StoppedBroker {
    /// Opens and locks the data directory.
    ///
    /// # Errors
    /// The broker is running, or `path` is not a data directory.
    pub fn open(path: &Path) -> Result<Self, DataDirectoryError> {
        Ok(Self::of(Arc::new(open_existing(path)?)))
    }

    /// Uses a data directory that is already open.
    pub fn of(directory: Arc<DataDirectory>) -> Self {
        Self { map: directory.map(), directory, files: Arc::new(RealFiles) }
    }

    /// The broker's node ID, from 0.
    pub fn broker(&self) -> BrokerId {
        self.directory.identity().node_id
    }

    /// All partitions that this broker knows, each with its desired members.
    pub fn partitions(&self) -> Vec<(PartitionId, Vec<BrokerId>)> {
        self.map.partitions().map(|partition| (partition, self.map.members(partition))).collect()
    }

    /// Reports the state of each local replica.
    ///
    /// # Errors
    /// The disk cannot be read.
    pub fn survey(&self) -> Result<BrokerSurvey, DataDirectoryError> {
        let (broker, cluster_id) = (self.broker(), self.directory.identity().cluster_id);
        let held = self.directory.hosted();
        let survey = held.into_iter().map(|partition| self.with_replica(partition, |it| it.survey()));
        Ok(BrokerSurvey { broker, cluster_id, replicas: survey.collect::<Result<_, _>>()? })
    }

    /// Forces a replica to continue as the only voter of its group from its next start on.
    ///
    /// # Errors
    /// The disk failed.
    pub fn order_force(&self, survey: &ReplicaSurvey) -> Result<(), DataDirectoryError> {
        Ok(self.with_replica(PartitionId::of(survey.partition), |replica| replica.order_force(survey))?)
    }

    /// Turns the directory into an isolated copy, whose replicas continue alone. Returns the partitions without data here.
    ///
    /// # Errors
    /// The disk failed. The call can be repeated.
    pub fn isolate(&self) -> Result<Vec<PartitionId>, DataDirectoryError> {
        // Earlier releases would ignore the flag, so they must refuse the directory.
        self.directory.update(|identity| (identity.isolated, identity.level) = (true, Level::LATEST))?;
        let replicas = self.survey()?.replicas;
        let mut missing = Vec::new();
        for (partition, members) in self.partitions() {
            match replicas.iter().find(|it| it.partition == partition.get() && it.last_index > 0) {
                Some(survey) if members.len() > 1 => self.order_force(survey)?,
                None if members != [self.broker()] => missing.push(partition),
                _ => {}
            }
        }
        Ok(missing)
    }

    /// Marks a restored replica, so that its group continues from the restored data at the next start.
    pub fn order_restored(&self, partition: PartitionId) -> Result<(), DataDirectoryError> {
        Ok(self.with_replica(partition, |replica| {
            replica.order_restored(self.broker(), &self.map.members(partition))
        })?)
    }

    /// Marks an empty replica, so that it rejoins its group as it would after a disk loss.
    pub fn order_rejoin(&self, partition: PartitionId) -> Result<(), DataDirectoryError> {
        Ok(self.with_replica(partition, |replica| replica.order_rejoin())?)
    }

    /// The broker's data directory.
    pub fn directory(&self) -> &DataDirectory {
        &self.directory
    }

    fn with_replica<T>(&self, partition: PartitionId, action: impl FnOnce(&StoppedReplica<'_>) -> T) -> T {
        let initial_members: Vec<u64> =
            self.map.initial_members(partition).iter().map(|it| NodeId::of(*it).get()).collect();
        let record = self.directory.identity().bootstrap.clone().unwrap_or_default();
        action(&StoppedReplica {
            committed_term: record.committed_term(partition),
            files: Arc::clone(&self.files),
            directory: &self.directory.partition_path(partition),
            identity: Identity { cluster: self.directory.identity().cluster_id, partition: partition.get() },
            initial_members: Configuration::of_voters(
                MemberSet::of(&initial_members).expect("a bounded number of voters"),
            ),
        })
    }
}
