//! A broker's data directory: its lock, the identity of its cluster, and access to its replicas while the broker is stopped.
//!
//! ```text
//! <data-dir>/lock            held by the running broker (flock)
//!            tidemill.toml   formats, cluster id, partition count, the broker's place in its cluster: written at the
//!                            first start, while the cluster and its partitions are bootstrapped, and for newer formats
//!            cluster.toml    how brokers and the places of partitions have changed since
//!            topics.toml     the topics beside the default one that were brought up
//!            io-method.toml  the durable step that calibration chose (journal)
//!            partitions/<id>/journal/...
//! ```

mod folders;
mod history_mode;
mod inspect;
mod moved_away;
mod stored_level;
mod survivor;

use std::fs::{self, File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};
use thiserror::Error;
use tidemill_shard::partition_path;

use tidemill_cluster::Topic;
use tidemill_cluster::bootstrap::{BootstrapRecord, storable};
use tidemill_core::io::{RealFiles, disable_copy_on_write, replace_file};
use tidemill_core::level::Level;

use tidemill_cluster::{
    BROKER_COUNT_MAX, Distribution, DistributionError, PartitionMap, ReplicaPlacement, cluster_file,
    cluster_id_of, topics_file,
};

pub use folders::{make_durable, make_partitions};
pub use history_mode::{HistoryChoice, choose_mode, store_mode};
pub use inspect::{Inspected, inspect_journal};
pub use survivor::Survivor;

use folders::flush_names;

/// The name of a cluster of several brokers that was given none.
const CLUSTER_NAME_DEFAULT: &str = "tidemill";
/// The name of a file that is there while a backup is being restored.
pub const RESTORING: &str = "tidemill-restore-unfinished";

/// The name of the history's directory and of its sink.
pub const HISTORY: &str = "history";
/// The directory of the audit log.
pub const AUDIT: &str = "audit";
/// The directory of a standby's mirror.
pub const STANDBY: &str = "standby";

/// Why a data directory cannot be used; each message says what to do.
#[derive(Debug, Error)]
pub enum DataDirectoryError {
    /// Not to be created, read or written.
    #[error("cannot {action} {path}: {source}; make the directory writable or choose another --data-dir")]
    Unusable {
        /// What was tried.
        action: &'static str,
        /// On what.
        path: PathBuf,
        /// Why it failed.
        source: io::Error,
    },
    /// Another broker runs on it.
    #[error(
        "the data directory {0} is in use by another broker; stop that broker or choose another --data-dir"
    )]
    InUse(PathBuf),
    /// The notes of the first start cannot be understood.
    #[error(
        "{path} is corrupt or was written by another version ({message}); restore the file or choose another --data-dir"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong.
        message: String,
    },
    /// A restore did not come to its end.
    #[error("a backup was not fully restored to {0}; run `tidemill backup restore` again")]
    HalfRestored(PathBuf),
    /// A setting differs from the first start's.
    #[error(
        "the data directory {path} was created with --{flag} {stored}, but --{flag} is now {wanted}; start with --{flag} \
         {stored} or choose another --data-dir"
    )]
    Differs {
        /// Which directory.
        path: PathBuf,
        /// Which setting.
        flag: &'static str,
        /// What it was made with.
        stored: String,
        /// What is asked for now.
        wanted: String,
    },
    /// No cluster has these figures.
    #[error(transparent)]
    Distribution(#[from] DistributionError),
    /// The broker's number is none of the cluster's.
    #[error(
        "--node-id is {node_id}, but it must be less than the cluster size of {cluster_size}; to add a broker to a \
         running cluster, start it with --join"
    )]
    NodeId {
        /// The number.
        node_id: u32,
        /// How many brokers there are.
        cluster_size: u32,
    },
    /// The broker can neither request the cluster's initial size nor was it given.
    #[error("--join requires the --contact-points of other brokers")]
    JoinsNobody,
    /// Brokers could have different ideas of the partition count.
    #[error(
        "all brokers of a cluster must have the same number of partitions; set --partitions on the first start"
    )]
    PartitionsUnsaid,
}

/// What is asked for; `None` takes what the directory says, or the default.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// How many partitions.
    pub partitions: Option<u32>,
    /// The broker's number.
    pub node_id: Option<u32>,
    /// How many brokers.
    pub cluster_size: Option<u32>,
    /// How many copies of each partition.
    pub replication_factor: Option<u32>,
    /// The cluster's name.
    pub cluster_name: Option<String>,
    /// It is to be added to a cluster that runs.
    pub joins: bool,
    /// A single broker opens its peer port.
    pub accepts_peers: bool,
    /// See [`Identity::promoted`].
    pub promoted: bool,
}

/// What is fixed at the first start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Identity {
    /// The formats of the data.
    #[serde(rename = "format", with = "stored_level")]
    pub level: Level,
    /// The cluster's ID; that of its name while the directory is a candidate.
    pub cluster_id: u64,
    /// How many partitions the cluster has.
    pub partitions: u32,
    /// This broker's number, from 0.
    #[serde(default)]
    pub node_id: u32,
    /// How many brokers there are.
    #[serde(default = "one")]
    pub cluster_size: u32,
    /// How many copies of each partition there are.
    #[serde(default = "one")]
    pub replication_factor: u32,
    /// The cluster's name; empty when it was never given one.
    #[serde(default)]
    pub cluster_name: String,
    /// It was added to a cluster that ran: nothing was bootstrapped with this directory.
    #[serde(default)]
    pub joined: bool,
    /// The cluster was restored from a backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restored: bool,
    /// The directory has replaced that of a promoted standby, so `--standby-of` has no effect.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub promoted: bool,
    /// The facts that the broker needs before it has the catalog. Releases up to 0.3 do not write this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bootstrap: Option<BootstrapRecord>,
}

fn one() -> u32 {
    1
}

impl Identity {
    /// For a first start.
    fn new(wanted: &Wanted, fallback: u32, random: u64) -> Result<Self, DataDirectoryError> {
        let cluster_size = wanted.cluster_size.unwrap_or(1);
        if wanted.joins && wanted.cluster_size.is_none() {
            return Err(DataDirectoryError::JoinsNobody);
        }
        let is_one_of_several = cluster_size > 1 || wanted.joins;
        if is_one_of_several && wanted.partitions.is_none() {
            return Err(DataDirectoryError::PartitionsUnsaid);
        }
        let unnamed = if cluster_size > 1 { CLUSTER_NAME_DEFAULT } else { "" };
        let cluster_name = wanted.cluster_name.clone().unwrap_or_else(|| unnamed.to_owned());
        // A broker with peers may have lost its disk, and its cluster may use the formats of any release.
        let (level, cluster_id, bootstrap) = match is_one_of_several || wanted.accepts_peers {
            true => (Level::RELEASE_0_1, cluster_id_of(&cluster_name), BootstrapRecord::of_candidate(random)),
            false => (Level::LATEST, storable(random), BootstrapRecord::of_initial_member()),
        };
        let identity = Self {
            level,
            cluster_id,
            partitions: wanted.partitions.unwrap_or(fallback),
            node_id: wanted.node_id.unwrap_or(0),
            cluster_size,
            replication_factor: wanted.replication_factor.unwrap_or(1),
            cluster_name,
            joined: wanted.joins,
            restored: false,
            promoted: wanted.promoted,
            bootstrap: Some(bootstrap),
        };
        identity.check()?;
        Ok(identity)
    }

    /// Validates the numbers.
    ///
    /// # Errors
    /// No cluster can have them.
    pub fn check(&self) -> Result<(), DataDirectoryError> {
        Distribution::new(self.cluster_size, self.partitions, self.replication_factor)?;
        if self.node_id >= self.cluster_size && !(self.joined && self.node_id < BROKER_COUNT_MAX) {
            let (node_id, cluster_size) = (self.node_id, self.cluster_size);
            return Err(DataDirectoryError::NodeId { node_id, cluster_size });
        }
        Ok(())
    }

    /// Whether the directory belongs to no cluster yet.
    pub fn is_candidate(&self) -> bool {
        self.bootstrap.as_ref().is_some_and(|it| it.candidate.is_some())
    }

    /// Which brokers hold which partitions.
    pub fn distribution(&self) -> Distribution {
        let distribution = Distribution::new(self.cluster_size, self.partitions, self.replication_factor);
        distribution.expect("figures are checked when they are read and before they are written")
    }

    /// The first setting that is not what it was. How many brokers there are may have changed since.
    fn difference(&self, wanted: &Wanted, has_changed: bool) -> Option<(&'static str, String, String)> {
        let numbers = [
            ("partitions", self.partitions, wanted.partitions),
            ("node-id", self.node_id, wanted.node_id),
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

/// An owned data directory; the lock goes with it.
#[derive(Debug)]
pub struct DataDirectory {
    path: PathBuf,
    identity: Identity,
    /// The current contents of `tidemill.toml`.
    stored: Mutex<Identity>,
    placement: ReplicaPlacement,
    /// Topics beside the default one that were brought up in an earlier life.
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
    /// Takes the directory, making it when it is new.
    ///
    /// `fallback` is the partition count of a new directory when none is asked for, and `random` its source of
    /// identity.
    ///
    /// # Errors
    /// [`DataDirectoryError`]; nothing is changed then.
    pub fn open(
        path: &Path,
        wanted: &Wanted,
        fallback: u32,
        random: u64,
    ) -> Result<Self, DataDirectoryError> {
        make_durable(path).map_err(unusable("create the data directory", path))?;
        let lock = Self::lock(path)?;
        if path.join(RESTORING).exists() {
            return Err(DataDirectoryError::HalfRestored(path.to_path_buf()));
        }
        Self::open_locked(path, lock, wanted, fallback, random)
    }

    /// Makes the directory of a broker whose data is about to be restored.
    ///
    /// # Errors
    /// [`DataDirectoryError`].
    pub fn create(path: &Path, identity: &Identity) -> Result<Self, DataDirectoryError> {
        let lock = Self::lock(path)?;
        Self::write(path, identity)?;
        Self::open_locked(path, lock, &Wanted::default(), 1, 0)
    }

    fn open_locked(
        path: &Path,
        lock: File,
        wanted: &Wanted,
        fallback: u32,
        random: u64,
    ) -> Result<Self, DataDirectoryError> {
        // A killed process may have left files under names that were never flushed. What follows rests on them.
        flush_names(path).map_err(unusable("flush", path))?;
        // What is made in here has the flag from it.
        disable_copy_on_write(path);
        let notes = path.join("tidemill.toml");
        let is_new = !notes.exists();
        let identity = match fs::read_to_string(&notes) {
            Ok(text) => Self::parse(&notes, &text)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let identity = Identity::new(wanted, fallback, random)?;
                Self::write(path, &identity)?;
                identity
            }
            Err(error) => return Err(unusable("read", &notes)(error)),
        };
        let mut placement = cluster_file::load(path, identity.cluster_size)
            .map_err(unusable("read", &path.join("cluster.toml")))?;
        placement.raise_level(identity.level);
        let has_changed = placement.change() > 0;
        if let Some(told) = wanted.cluster_size.filter(|told| has_changed && *told != identity.cluster_size) {
            let (founded_by, brokers) = (identity.cluster_size, placement.brokers());
            tracing::warn!(
                founded_by,
                ?brokers,
                "ignoring --cluster-size {told}: the membership has changed since the cluster was created, so the \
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
        let (path, stored) = (path.to_path_buf(), Mutex::new(identity.clone()));
        let directory = Self { path, identity, stored, placement, topics, is_new, has_peers, _lock: lock };
        directory.remove_moved();
        make_partitions(&directory.path, &directory.hosted())?;
        Ok(directory)
    }

    /// The partitions that this broker holds, in order.
    pub fn hosted(&self) -> Vec<u32> {
        self.map().held_by_shard(0)
    }

    /// Who holds what, as far as this broker has acted on it.
    pub fn map(&self) -> PartitionMap {
        let (dealt, placement) = (self.identity.distribution(), self.placement.clone());
        let map = PartitionMap::with_placement(dealt, placement, self.identity.node_id, 1);
        self.topics.iter().for_each(|topic| map.add(topic));
        map
    }

    /// The brokers and where partitions live, as far as this broker has acted on it.
    pub fn placement(&self) -> &ReplicaPlacement {
        &self.placement
    }

    /// Topics beside the default one that were brought up in an earlier life.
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

    fn parse(notes: &Path, text: &str) -> Result<Identity, DataDirectoryError> {
        let damaged = |message: String| DataDirectoryError::Damaged { path: notes.to_path_buf(), message };
        let mut identity: Identity =
            toml::from_str(text).map_err(|error| damaged(error.message().to_owned()))?;
        identity.check().map_err(|error| damaged(error.to_string()))?;
        let lineage = identity.bootstrap.as_ref().and_then(|it| it.lineage.as_ref());
        if lineage.is_some_and(|it| it.log_id != identity.cluster_id || identity.is_candidate()) {
            return Err(damaged("its lineage is that of another cluster".to_owned()));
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
        let written = replace_file(&RealFiles, &file, text.as_bytes());
        written.map_err(|error| unusable("write", &file)(io::Error::from_raw_os_error(error.errno)))
    }

    /// Changes `tidemill.toml` durably. [`DataDirectory::identity`] keeps its value.
    ///
    /// # Errors
    /// The disk fails.
    pub fn update(&self, change: impl FnOnce(&mut Identity)) -> Result<(), DataDirectoryError> {
        let mut stored = self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        let mut identity = stored.clone();
        change(&mut identity);
        Self::write(&self.path, &identity).map(|()| *stored = identity)
    }

    /// Whether the broker is part of a cluster, or may become one.
    pub fn has_peers(&self) -> bool {
        self.has_peers
    }

    /// Whether it was made by this start.
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// The contents of `tidemill.toml` at the start. A running broker has the current cluster ID in its view.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// The directory itself.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Where a partition's files lie.
    pub fn partition_path(&self, partition_id: u32) -> PathBuf {
        partition_path(&self.path, partition_id)
    }
}

/// The contents of `tidemill.toml`, without taking the lock; `None` if it is missing or unreadable.
pub fn stored_identity(path: &Path) -> Option<Identity> {
    let file = path.join("tidemill.toml");
    DataDirectory::parse(&file, &fs::read_to_string(&file).ok()?).ok()
}

#[cfg(test)]
mod tests;
