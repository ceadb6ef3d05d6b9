//! A broker's data directory: its lock, its cluster identity, and access to its replicas while the broker is stopped.
//!
//! ```text
//! <data-dir>/lock            held by the running broker (flock)
//!            tidemill.toml   the identity, with a checksum: formats, cluster id, partition count, node id, cluster
//!                            size, and the epochs of this disk and of the other brokers
//!            cluster.toml    later changes of the membership and of the partition placement
//!            topics.toml     the topics that the broker has started, except for the default one
//!            fatal-steps     the steps during which the process has ended
//!            steady-time     the last time that the broker has trusted for the expiry of data
//!            deleted/        the files of deleted topics, for a grace period
//!            io-method.toml  the durable write method that the journal's calibration chose
//!            partitions/<id>/journal/...
//! ```

pub mod deleted_topics;
mod durable_dirs;
mod epochs;
mod history_mode;
mod inspect;
mod moved_away;
mod stopped_broker;
mod stored_level;

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_partition::ReplicaError;
use tidemill_shard::partition_path;

use tidemill_cluster::bootstrap::{BootstrapRecord, storable};
use tidemill_cluster::reports::epochs::EpochRecord;
use tidemill_cluster::{REPLICATION_FACTOR_DEFAULT, Topic};
use tidemill_core::io::{RealFiles, disable_copy_on_write, replace_file};
use tidemill_core::level::Level;

use tidemill_cluster::{
    BROKER_COUNT_MAX, Distribution, DistributionError, PartitionMap, ReplicaPlacement, checked_text,
    cluster_file, cluster_id_of, topics_file,
};

pub use durable_dirs::{create_dir_durably, create_partition_dirs};
pub use history_mode::{choose_mode, store_mode};
pub use inspect::{Inspection, inspect_journal};
pub use stopped_broker::StoppedBroker;

use durable_dirs::sync_directory;

/// The default name of a cluster with several brokers.
const CLUSTER_NAME_DEFAULT: &str = "tidemill";
/// The name of the marker file that exists while a backup is being restored.
pub const RESTORING: &str = "tidemill-restore-unfinished";

/// The name of the history's directory and of its sink.
pub const HISTORY: &str = "history";
/// The directory of the audit log.
pub const AUDIT: &str = "audit";
/// The file of [`tidemill_core::fatal_steps`].
pub const FATAL_STEPS: &str = "fatal-steps";
/// The directory of a standby's mirror.
pub const STANDBY: &str = "standby";

/// Why a data directory cannot be used. Each message includes the remedy.
#[derive(Debug, Error)]
pub enum DataDirectoryError {
    /// An I/O operation failed.
    #[error("cannot {action} {path}: {source}; make the directory writable or choose another --data-dir")]
    Unusable {
        /// The operation.
        action: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Another broker holds the lock.
    #[error(
        "the data directory {0} is in use by another broker; stop that broker or choose another --data-dir"
    )]
    InUse(PathBuf),
    /// `tidemill.toml` is invalid.
    #[error(
        "{path} is corrupt or was written by another version ({message}); restore the file or choose another --data-dir"
    )]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// A description of the problem.
        message: String,
    },
    /// `tidemill.toml` is missing, but partitions exist.
    #[error(
        "{0} is missing, although its directory has partitions; bring back the file, or restore a backup"
    )]
    LostIdentity(PathBuf),
    /// A restore was interrupted.
    #[error("a backup was not fully restored to {0}; run `tidemill backup restore` again")]
    IncompleteRestore(PathBuf),
    /// A setting differs from the value with which the directory was created.
    #[error(
        "the data directory {path} was created with --{flag} {stored}, but --{flag} is now {wanted}; start with --{flag} \
         {stored} or choose another --data-dir"
    )]
    Differs {
        /// The data directory.
        path: PathBuf,
        /// The flag's name, without the leading dashes.
        flag: &'static str,
        /// The stored value.
        stored: String,
        /// The requested value.
        wanted: String,
    },
    /// The cluster size, partition count or replication factor is invalid.
    #[error(transparent)]
    Distribution(#[from] DistributionError),
    /// The node ID is out of range.
    #[error(
        "--node-id is {node_id}, but it must be less than the cluster size of {cluster_size}; to add a broker to a \
         running cluster, start it with --join"
    )]
    NodeId {
        /// The requested node ID.
        node_id: BrokerId,
        /// The number of brokers.
        cluster_size: u32,
    },
    /// The broker should join a cluster, but has neither its initial size nor contact points to request it from.
    #[error("--join requires the --contact-points of other brokers")]
    MissingContactPoints,
    /// The default partition count depends on the machine, so brokers could disagree on it.
    #[error(
        "all brokers of a cluster must have the same number of partitions; set --partitions on the first start"
    )]
    MissingPartitionCount,
    /// The directory has no `tidemill.toml`.
    #[error("{0} is not a Tidemill data directory")]
    NotFound(PathBuf),
    /// The partition does not exist, or this broker has no replica of it.
    #[error("{0}")]
    NoReplica(String),
    /// A log cannot be opened or read.
    #[error("{0}")]
    Unreadable(String),
    /// A replica cannot be examined or changed.
    #[error(transparent)]
    Replica(#[from] ReplicaError),
}

/// The requested settings of a data directory. `None` selects the stored value, or the default in a new directory.
#[derive(Clone, Debug, Default)]
pub struct DirectorySettings {
    /// The number of partitions.
    pub partitions: Option<u32>,
    /// The broker's node ID.
    pub node_id: Option<BrokerId>,
    /// The initial number of brokers.
    pub cluster_size: Option<u32>,
    /// The number of replicas per partition.
    pub replication_factor: Option<u32>,
    /// The cluster's name.
    pub cluster_name: Option<String>,
    /// Whether the broker joins a running cluster.
    pub joins: bool,
    /// Whether a single broker opens its peer port.
    pub accepts_peers: bool,
    /// See [`Identity::promoted`].
    pub promoted: bool,
}

impl DirectorySettings {
    /// The replication factor of a new cluster.
    pub fn factor(&self) -> u32 {
        self.replication_factor.unwrap_or(self.cluster_size.unwrap_or(1).clamp(1, REPLICATION_FACTOR_DEFAULT))
    }
}

/// The contents of `tidemill.toml`. Most of them are fixed at the first start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Identity {
    /// The feature level, which determines the formats of the data.
    #[serde(rename = "format", with = "stored_level")]
    pub level: Level,
    /// The cluster ID. A candidate has the default ID, which is derived from the cluster's name.
    pub cluster_id: u64,
    /// The initial number of partitions.
    pub partitions: u32,
    /// This broker's node ID, from 0.
    #[serde(default)]
    pub node_id: BrokerId,
    /// The initial number of brokers.
    #[serde(default = "one")]
    pub cluster_size: u32,
    /// The initial number of replicas per partition.
    #[serde(default = "one")]
    pub replication_factor: u32,
    /// The cluster's name, which may be empty.
    #[serde(default)]
    pub cluster_name: String,
    /// The broker joined a running cluster, so this directory did not bootstrap it.
    #[serde(default)]
    pub joined: bool,
    /// The cluster was restored from a backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    /// The directory has replaced that of a promoted standby, so `--standby-of` has no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub promoted: bool,
    /// The directory is a copy that must not contact anything which the original uses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub isolated: bool,
    /// The facts that the broker needs before it has the catalog. Releases up to 0.3 do not write this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapRecord>,
    /// The epochs of this disk and of its peers. A standalone broker has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub epochs: Option<EpochRecord>,
}

fn one() -> u32 {
    1
}

impl Identity {
    /// Creates the identity of a new directory.
    fn new(wanted: &DirectorySettings, fallback: u32, random: u64) -> Result<Self, DataDirectoryError> {
        let cluster_size = wanted.cluster_size.unwrap_or(1);
        if wanted.joins && wanted.cluster_size.is_none() {
            return Err(DataDirectoryError::MissingContactPoints);
        }
        let is_clustered = cluster_size > 1 || wanted.joins;
        if is_clustered && wanted.partitions.is_none() {
            return Err(DataDirectoryError::MissingPartitionCount);
        }
        let unnamed = if cluster_size > 1 { CLUSTER_NAME_DEFAULT } else { "" };
        let cluster_name = wanted.cluster_name.clone().unwrap_or_else(|| unnamed.to_owned());
        // A broker with peers may have lost its disk, and its cluster may use the formats of an earlier release.
        let (level, cluster_id, bootstrap) = match is_clustered || wanted.accepts_peers {
            true => (Level::OLDEST, cluster_id_of(&cluster_name), BootstrapRecord::of_candidate(random)),
            false => (Level::LATEST, storable(random), BootstrapRecord::of_initial_member()),
        };
        let identity = Self {
            level,
            cluster_id,
            partitions: wanted.partitions.unwrap_or(fallback),
            node_id: wanted.node_id.unwrap_or(BrokerId::FIRST),
            cluster_size,
            replication_factor: wanted.factor(),
            cluster_name,
            joined: wanted.joins,
            restored: false,
            promoted: wanted.promoted,
            isolated: false,
            bootstrap: Some(bootstrap),
            epochs: None,
        };
        identity.check()?;
        Ok(identity)
    }

    /// Validates the cluster size, partition count, replication factor and node ID.
    ///
    /// # Errors
    /// One of them is out of range.
    pub fn check(&self) -> Result<(), DataDirectoryError> {
        Distribution::new(self.cluster_size, self.partitions, self.replication_factor)?;
        if self.node_id.get() >= self.cluster_size && !(self.joined && self.node_id.get() < BROKER_COUNT_MAX)
        {
            let (node_id, cluster_size) = (self.node_id, self.cluster_size);
            return Err(DataDirectoryError::NodeId { node_id, cluster_size });
        }
        Ok(())
    }

    /// Whether the directory belongs to no cluster yet.
    pub fn is_candidate(&self) -> bool {
        self.bootstrap.as_ref().is_some_and(|it| it.candidate.is_some())
    }

    /// The initial placement of partitions on brokers.
    pub fn distribution(&self) -> Distribution {
        let distribution = Distribution::new(self.cluster_size, self.partitions, self.replication_factor);
        distribution.expect("an identity is validated when it is read or created")
    }

    /// The first flag that differs, with its stored and requested values. `has_changed` exempts the cluster size.
    fn difference(
        &self,
        wanted: &DirectorySettings,
        has_changed: bool,
    ) -> Option<(&'static str, String, String)> {
        let numbers = [
            ("partitions", self.partitions, wanted.partitions),
            ("node-id", self.node_id.get(), wanted.node_id.map(BrokerId::get)),
            ("cluster-size", self.cluster_size, wanted.cluster_size.filter(|_| !has_changed)),
            ("replication-factor", self.replication_factor, wanted.replication_factor),
        ];
        for (flag, stored, wanted) in numbers {
            if let Some(wanted) = wanted.filter(|wanted| *wanted != stored) {
                return Some((flag, stored.to_string(), wanted.to_string()));
            }
        }
        let other = wanted.cluster_name.as_ref().filter(|name| **name != self.cluster_name);
        other.map(|name| ("cluster-name", self.cluster_name.clone(), name.clone()))
    }
}

/// An open data directory, which is locked until this is dropped.
#[derive(Debug)]
pub struct DataDirectory {
    path: PathBuf,
    identity: Identity,
    /// The current contents of `tidemill.toml`.
    stored: Mutex<Identity>,
    placement: ReplicaPlacement,
    topics: Vec<Topic>,
    is_new: bool,
    has_peers: bool,
    _lock: File,
}

fn unusable(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> DataDirectoryError {
    let path = path.to_path_buf();
    move |source| DataDirectoryError::Unusable { action, path, source }
}

impl DataDirectory {
    /// Opens and locks the directory, creating it if necessary.
    ///
    /// For a new directory, `fallback` is the default partition count, and `random` seeds the identity.
    ///
    /// # Errors
    /// [`DataDirectoryError`]. Existing data is left unchanged.
    pub fn open(
        path: &Path,
        wanted: &DirectorySettings,
        fallback: u32,
        random: u64,
    ) -> Result<Self, DataDirectoryError> {
        create_dir_durably(path).map_err(unusable("create the data directory", path))?;
        let lock = Self::lock(path)?;
        if path.join(RESTORING).exists() {
            return Err(DataDirectoryError::IncompleteRestore(path.to_path_buf()));
        }
        Self::open_locked(path, lock, wanted, fallback, random)
    }

    /// Initializes the directory of a broker whose data is about to be restored.
    ///
    /// # Errors
    /// [`DataDirectoryError`].
    pub fn create(path: &Path, identity: &Identity) -> Result<Self, DataDirectoryError> {
        let lock = Self::lock(path)?;
        Self::write(path, identity)?;
        Self::open_locked(path, lock, &DirectorySettings::default(), 1, 0)
    }

    fn open_locked(
        path: &Path,
        lock: File,
        wanted: &DirectorySettings,
        fallback: u32,
        random: u64,
    ) -> Result<Self, DataDirectoryError> {
        // A killed process may have left directory entries that are not durable. The steps below depend on them.
        sync_directory(path).map_err(unusable("flush", path))?;
        // New files and subdirectories inherit the flag.
        disable_copy_on_write(path);
        let identity_file = path.join("tidemill.toml");
        let is_new = !identity_file.exists();
        let identity = match fs::read_to_string(&identity_file) {
            Ok(text) => Self::parse(&identity_file, &text)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let identity = Identity::new(wanted, fallback, random)?;
                // Only other brokers could tell it the cluster that its logs belong to.
                let mut partitions = fs::read_dir(path.join("partitions")).into_iter().flatten().flatten();
                if !identity.is_candidate() && partitions.any(|it| it.path().join("vote").exists()) {
                    return Err(DataDirectoryError::LostIdentity(identity_file));
                }
                Self::write(path, &identity)?;
                identity
            }
            Err(error) => return Err(unusable("read", &identity_file)(error)),
        };
        let mut placement = cluster_file::load(path, identity.cluster_size)
            .map_err(unusable("read", &path.join("cluster.toml")))?;
        placement.raise_level(identity.level);
        let has_changed = placement.change() > 0;
        if let Some(size) = wanted.cluster_size.filter(|size| has_changed && *size != identity.cluster_size) {
            let (with_initial_brokers, brokers) = (identity.cluster_size, placement.brokers());
            tracing::warn!(
                with_initial_brokers,
                ?brokers,
                "ignoring --cluster-size {size}: the membership has changed since the cluster was created, so the \
                 membership stored in the data directory is used"
            );
        }
        if let Some((flag, stored, wanted)) = identity.difference(wanted, has_changed) {
            return Err(DataDirectoryError::Differs { path: path.to_path_buf(), flag, stored, wanted });
        }
        assert!(identity.partitions >= 1, "a directory has at least one partition");
        let broker_count_max = identity.cluster_size.max(placement.brokers_max());
        let topics = topics_file::load(path, identity.partitions, broker_count_max);
        let has_peers = identity.cluster_size > 1 || identity.joined || has_changed || wanted.accepts_peers;
        let has_peers = has_peers && !identity.isolated;
        let (path, stored) = (path.to_path_buf(), Mutex::new(identity.clone()));
        let directory = Self { path, identity, stored, placement, topics, is_new, has_peers, _lock: lock };
        directory.remove_moved();
        create_partition_dirs(&directory.path, &directory.hosted())?;
        Ok(directory)
    }

    /// Durably raises the level with which the broker starts.
    ///
    /// # Errors
    /// The identity cannot be written.
    pub fn raise_level(&mut self, level: Level) -> Result<(), DataDirectoryError> {
        assert!(level >= self.identity.level, "the level never falls");
        self.update(|identity| identity.level = level)?;
        self.identity.level = level;
        self.placement.raise_level(level);
        Ok(())
    }

    /// The partitions that this broker holds, in order.
    pub fn hosted(&self) -> Vec<PartitionId> {
        self.map().held_by_shard(0)
    }

    /// The partition map according to the stored placement and topics.
    pub fn map(&self) -> PartitionMap {
        let (distribution, placement) = (self.identity.distribution(), self.placement.clone());
        let map = PartitionMap::with_placement(distribution, placement, self.identity.node_id, 1);
        self.topics.iter().for_each(|topic| map.add(topic));
        map
    }

    /// The stored membership and partition placement.
    pub fn placement(&self) -> &ReplicaPlacement {
        &self.placement
    }

    /// The topics that earlier runs have started, except for the default one.
    pub fn topics(&self) -> &[Topic] {
        &self.topics
    }

    /// Locks a directory until the result is dropped.
    ///
    /// # Errors
    /// Another process has the lock, or the directory is not writable.
    pub fn lock(path: &Path) -> Result<File, DataDirectoryError> {
        let name = path.join("lock");
        let lock = File::options().create(true).truncate(false).write(true).open(&name);
        let lock = lock.map_err(unusable("write to", &name))?;
        match lock.try_lock() {
            Ok(()) => Ok(lock),
            Err(TryLockError::WouldBlock) => Err(DataDirectoryError::InUse(path.to_path_buf())),
            Err(TryLockError::Error(error)) => Err(unusable("lock", &name)(error)),
        }
    }

    fn parse(file: &Path, text: &str) -> Result<Identity, DataDirectoryError> {
        let corrupt = |message: String| DataDirectoryError::Corrupt { path: file.to_path_buf(), message };
        let mut identity: Identity =
            toml::from_str(text).map_err(|error| corrupt(error.message().to_owned()))?;
        checked_text::verify(text).map_err(|error| corrupt(error.to_owned()))?;
        identity.check().map_err(|error| corrupt(error.to_string()))?;
        let lineage = identity.bootstrap.as_ref().and_then(|it| it.lineage.as_ref());
        if lineage.is_some_and(|it| it.log_id != identity.cluster_id || identity.is_candidate()) {
            return Err(corrupt("its lineage is that of another cluster".to_owned()));
        }
        // Release 0.2 has no flag for this, but only a restore gave its clusters an ID other than that of their name.
        let (name, cluster_id) = (&identity.cluster_name, identity.cluster_id);
        identity.restored |=
            identity.bootstrap.is_none() && !name.is_empty() && cluster_id != cluster_id_of(name);
        Ok(identity)
    }

    fn write(path: &Path, identity: &Identity) -> Result<(), DataDirectoryError> {
        let (file, text) =
            (path.join("tidemill.toml"), toml::to_string(identity).expect("an identity is plain TOML"));
        let written = replace_file(&RealFiles, &file, checked_text::sealed(&text).as_bytes());
        written.map_err(|error| unusable("write", &file)(io::Error::from_raw_os_error(error.errno)))
    }

    /// Changes `tidemill.toml` durably. [`DataDirectory::identity`] keeps its value.
    ///
    /// # Errors
    /// The disk fails.
    pub fn update(&self, change: impl FnOnce(&mut Identity)) -> Result<(), DataDirectoryError> {
        let mut stored = locked(&self.stored);
        let mut identity = stored.clone();
        change(&mut identity);
        Self::write(&self.path, &identity).map(|()| *stored = identity)
    }

    /// Whether the broker is part of a cluster, or may become one.
    pub fn has_peers(&self) -> bool {
        self.has_peers
    }

    /// Whether this process created the directory.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// The contents of `tidemill.toml` at the start. A running broker has the current cluster ID in its view.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The path of the data directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory of a partition's files.
    pub fn partition_path(&self, partition_id: PartitionId) -> PathBuf {
        partition_path(&self.path, partition_id)
    }
}

/// Whether a start or a restore has written `tidemill.toml`, even if it is unreadable.
pub fn has_identity(path: &Path) -> bool {
    path.join("tidemill.toml").exists()
}

/// The contents of `tidemill.toml`, without taking the lock; `None` if it is missing or unreadable.
pub fn stored_identity(path: &Path) -> Option<Identity> {
    let file = path.join("tidemill.toml");
    DataDirectory::parse(&file, &fs::read_to_string(&file).ok()?).ok()
}

#[cfg(test)]
mod tests;
