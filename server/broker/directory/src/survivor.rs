//! The data directory of a stopped broker, after others were lost for good: what it has, and orders for its copies.

use std::path::Path;
use std::sync::Arc;

use tidemill_core::io::{BackendChoice, Files, open_io};
use tidemill_journal::Identity;
use tidemill_raft::{Configuration, MemberSet};

use crate::{DataDirectory, Wanted};
use tidemill_cluster::PartitionMap;
use tidemill_partition::{BrokerSurvey, ReplicaSurvey, StoppedReplica};

/// A broker that does not run, and cannot be started while this exists.
pub struct Survivor {
    directory: Arc<DataDirectory>,
    map: PartitionMap,
    files: Arc<dyn Files>,
}

impl Survivor {
    /// Takes its data directory.
    ///
    /// # Errors
    /// The broker runs, or there is none.
    pub fn open(path: &Path) -> Result<Self, String> {
        if crate::stored_identity(path).is_none() {
            return Err(format!("{} is not a Tidemill data directory", path.display()));
        }
        let directory =
            DataDirectory::open(path, &Wanted::default(), 1, 0).map_err(|error| error.to_string())?;
        Self::of(Arc::new(directory))
    }

    /// The same for a directory that was taken before.
    pub fn of(directory: Arc<DataDirectory>) -> Result<Self, String> {
        let (io, _) = open_io(BackendChoice::Portable, 1).map_err(|error| error.to_string())?;
        Ok(Self { map: directory.map(), directory, files: io.files() })
    }

    /// Which broker it is, from 0.
    pub fn broker(&self) -> u32 {
        self.directory.identity().node_id
    }

    /// All partitions of the cluster as this broker knows them, with those that should hold them.
    pub fn partitions(&self) -> Vec<(u32, Vec<u32>)> {
        self.map.partitions().map(|partition| (partition, self.map.members(partition))).collect()
    }

    /// What it has.
    ///
    /// # Errors
    /// The disk cannot be read.
    pub fn survey(&self) -> Result<BrokerSurvey, String> {
        let (broker, cluster_id) = (self.broker(), self.directory.identity().cluster_id);
        let held = self.directory.hosted();
        let survey = held.into_iter().map(|partition| self.with_replica(partition, |it| it.survey()));
        Ok(BrokerSurvey { broker, cluster_id, replicas: survey.collect::<Result<_, _>>()? })
    }

    /// Orders a copy to go on alone from its next start on.
    ///
    /// # Errors
    /// The disk failed.
    pub fn order_force(&self, survey: &ReplicaSurvey) -> Result<(), String> {
        self.with_replica(survey.partition, |replica| replica.order_force(survey))
    }

    /// Orders a replica that has just been restored to start its group.
    pub fn order_restored(&self, partition: u32) -> Result<(), String> {
        self.with_replica(partition, |replica| {
            replica.order_restored(self.broker(), &self.map.members(partition))
        })
    }

    /// Orders an empty copy to join the others.
    pub fn order_rejoin(&self, partition: u32) -> Result<(), String> {
        self.with_replica(partition, |replica| replica.order_rejoin())
    }

    /// The directory that it is in.
    pub fn directory(&self) -> &DataDirectory {
        &self.directory
    }

    fn with_replica<T>(&self, partition: u32, ask: impl FnOnce(&StoppedReplica<'_>) -> T) -> T {
        let founders: Vec<u64> = self.map.founders(partition).iter().map(|it| u64::from(*it) + 1).collect();
        ask(&StoppedReplica {
            files: Arc::clone(&self.files),
            directory: &self.directory.partition_path(partition),
            identity: Identity { cluster: self.directory.identity().cluster_id, partition },
            founders: Configuration::of_voters(MemberSet::of(&founders).expect("as many as copies at most")),
        })
    }
}
