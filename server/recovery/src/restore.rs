//! Restores a broker's data directory from a backup, as part of a new cluster.
//!
//! Only the first member of each partition, the *seed*, receives its data. Once all other members have confirmed that
//! they are unused, it starts the Raft group in a new generation and skips ahead in the keys
//! (`server/partition/src/membership/seed.rs`). The other members are marked as having to rejoin, so they never
//! bootstrap the partition.
//!
//! The file `tidemill-restore-unfinished` exists until the restore is complete. A broker refuses to start while it
//! exists, and the next restore starts from scratch.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidemill_backup::BackupError::{Setting, Unusable};
use tidemill_backup::standby::Layout;
use tidemill_backup::{
    BackupError, BackupId, BackupMetadata, Location, Progress, RestorePoint, RestoreTarget, Store,
    StoredTopic, Verified, has_named_restore, in_parallel, join_copy, record_named_restore, record_restore,
    restore_token,
};
use tidemill_cluster::bootstrap::BootstrapRecord;
use tidemill_cluster::{
    ClusterRow, Lineage, PartitionMap, Policy, ReplicaPlacement, Topic, cluster_file, topics_file,
};
use tidemill_core::ErrorContext;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::level::Level;
use tidemill_directory::{
    DataDirectory, Identity, RESTORING, STANDBY, StoppedBroker, create_dir_durably, has_identity, store_mode,
};
use tidemill_journal::checksum;
use tidemill_record::value::{ClusterValue, TopicValue, Value};
use tidemill_record::{RecordView, ValueType};

use crate::coordinator::restore_history;
use crate::{StoreSettings, documents};

/// The maximum number of partitions that are restored at the same time.
const THREAD_COUNT_MAX: usize = 8;

/// The options of a restore.
#[derive(Clone, Debug)]
pub struct Restore {
    /// The store that contains the backup.
    pub store: StoreSettings,
    /// The state to restore.
    pub wanted: RestoreTarget,
    /// Distinguishes clusters that are restored to the same state. By default, a number is claimed in the store.
    pub copy: Option<u32>,
    /// The name under which the store records this restore; see [`Self::is_done`].
    pub once: Option<String>,
    /// The data directory to create.
    pub data_dir: PathBuf,
    /// The broker's node ID in the new cluster.
    pub node_id: BrokerId,
    /// The number of brokers in the new cluster. Defaults to the initial size of the original cluster.
    pub cluster_size: Option<u32>,
    /// The replication factor of the default topic. Defaults to the original one, capped at the cluster size.
    pub replication_factor: Option<u32>,
    /// The new cluster's name. Defaults to that of the original cluster.
    pub cluster_name: Option<String>,
    /// The new cluster's document store; `None` for the data directory of a standalone broker.
    pub document_store: Option<Location>,
    /// Whether all partitions are restored to this broker, as an isolated copy.
    pub is_isolated: bool,
    /// Whether the original has stopped for good. Otherwise, the new cluster pauses its connectors and sinks.
    pub replaces_original: bool,
}

/// The result of a restore.
#[derive(Clone, Debug)]
pub struct Restored {
    /// The identity with which the broker must be started.
    pub identity: Identity,
    /// The backup that was restored.
    pub backup: BackupId,
    /// The point in time that was restored, epoch ms; `None` if no archived log was used.
    pub time_ms: Option<i64>,
    /// The copy number of the new cluster; 0 for a standalone broker.
    pub copy: u32,
    /// The node IDs of the new cluster.
    pub brokers: Vec<BrokerId>,
    /// Partitions whose data this broker has.
    pub with_data: Vec<PartitionId>,
    /// Partitions that it will replicate from other brokers.
    pub without_data: Vec<PartitionId>,
    /// The topics besides the default one, and added ranges. Their replication factors are part of the restored state.
    pub topics: Vec<Topic>,
    /// The number of documents that this broker restored, and their store.
    pub documents: Option<(u64, Location)>,
    /// Corruption in the store that was worked around.
    pub warnings: Vec<String>,
}

/// The entries of a data directory, except for a standby's mirror and the `lost+found` of a file system's root.
fn contents(path: &Path) -> Result<Vec<PathBuf>, BackupError> {
    let names = fs::read_dir(path)
        .and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>());
    let is_data = |name: &PathBuf| !name.ends_with("lost+found") && !name.ends_with(STANDBY);
    Ok(names.context(path.display())?.into_iter().filter(is_data).collect())
}

/// Fails if a directory has data that a restore would overwrite.
pub fn require_empty(path: &Path) -> Result<(), BackupError> {
    let Some(name) = contents(path)?.into_iter().next() else { return Ok(()) };
    let name = name.file_name().unwrap_or_default().to_string_lossy();
    let contents = match tidemill_directory::stored_identity(path).is_some_and(|it| it.is_candidate()) {
        true => "its broker has never belonged to a cluster, so you can stop it and delete the contents"
            .to_owned(),
        false => format!("it contains {name}"),
    };
    Err(Setting(format!("the data directory {} is not empty ({contents})", path.display())))
}

/// Prepares a directory that is new, empty or left by an unfinished restore, and refuses any other. Returns the token
/// that identifies this restore in the store, which survives an interruption.
fn prepare_directory(path: &Path) -> Result<u64, BackupError> {
    create_dir_durably(path).context(path.display())?;
    let marker = path.join(RESTORING);
    let names = contents(path)?;
    if !marker.exists() {
        require_empty(path)
            .map_err(|reason| Setting(format!("{reason}; restore into an empty directory")))?;
    }
    // A crash may have left the marker without its token. In that case nothing else was written yet.
    let known = fs::read_to_string(&marker).ok().and_then(|text| text.trim().parse().ok());
    let token = match known {
        Some(token) => token,
        None => {
            let token = restore_token().map_err(BackupError::local)?;
            let written = File::create(&marker).and_then(|mut file| {
                file.write_all(token.to_string().as_bytes())?;
                file.sync_all()
            });
            written.context(marker.display())?;
            File::open(path).and_then(|directory| directory.sync_all()).context(path.display())?;
            token
        }
    };
    for name in names.iter().filter(|name| **name != marker) {
        let removed = if name.is_dir() { fs::remove_dir_all(name) } else { fs::remove_file(name) };
        removed.context(name.display())?;
    }
    Ok(token)
}

impl Restore {
    /// The identity of the new cluster, without its ID.
    fn identity(&self, metadata: &BackupMetadata) -> Result<Identity, BackupError> {
        let cluster_size = self.cluster_size.unwrap_or(metadata.initial_broker_count);
        let default_factor = metadata.replication_factor.min(cluster_size);
        let cluster_name = self.cluster_name.clone().unwrap_or_else(|| metadata.cluster_name.clone());
        if !metadata.changes.is_empty() && cluster_size != metadata.initial_broker_count {
            return Err(Setting(format!(
                "brokers were added or removed after the cluster was created; restore it with --cluster-size {} and \
                 brokers {:?}, then resize it once it is running; for a test on one broker, use --isolated",
                metadata.initial_broker_count, metadata.brokers
            )));
        }
        let identity = Identity {
            // This release restores all brokers of the new cluster.
            level: Level::LATEST,
            cluster_id: 0,
            partitions: metadata.partition_count,
            node_id: self.node_id,
            cluster_size,
            replication_factor: self.replication_factor.unwrap_or(default_factor),
            cluster_name: if cluster_size > 1 && cluster_name.is_empty() {
                "tidemill".to_owned()
            } else {
                cluster_name
            },
            joined: !metadata.changes.is_empty() && self.node_id.get() >= cluster_size,
            restored: true,
            promoted: false,
            isolated: self.is_isolated,
            epochs: None,
            bootstrap: None,
        };
        identity.check().map_err(|error| Setting(error.to_string()))?;
        // After a change, the backup's own placement applies.
        match metadata.topics.iter().find(|topic| {
            metadata.changes.is_empty() && !topic.is_deleted() && topic.replication_factor > cluster_size
        }) {
            Some(range) if range.extends.is_some() => Err(Setting(format!(
                "partitions with replication factor {} were added to topic {}; the new cluster needs at least that many \
                 brokers",
                range.replication_factor, range.name
            ))),
            Some(topic) => Err(Setting(format!(
                "topic {} has replication factor {}; the new cluster needs at least that many brokers",
                topic.name, topic.replication_factor
            ))),
            None => Ok(identity),
        }
    }

    /// Assigns the new cluster's ID, and returns the copy number. Brokers get the same ID only if they restore the same
    /// backup and time with the same name, size and copy number.
    fn assign_cluster_id(
        &self,
        identity: &mut Identity,
        (store, restore_point): (&Store, &RestorePoint),
        token: u64,
    ) -> Result<u32, BackupError> {
        if self.is_isolated || (identity.cluster_size == 1 && restore_point.metadata.changes.is_empty()) {
            identity.cluster_id = token;
            return Ok(0);
        }
        let (name, size, metadata) = (&identity.cluster_name, identity.cluster_size, &restore_point.metadata);
        let time_ms = restore_point.time_ms().unwrap_or_default();
        let named = format!("{name}\n{}\n{size}\n{time_ms}", metadata.nonce);
        let cluster = checksum(named.as_bytes());
        let copy = match self.copy {
            Some(copy) => copy,
            None => join_copy(store, metadata.id, cluster, identity.node_id, token).map_err(|error| {
                Setting(format!(
                    "{error}; if the store is read-only, pass --copy N, using the same number for all brokers and a \
                     different number for each restored cluster"
                ))
            })?,
        };
        identity.cluster_id = checksum(format!("{named}\n{copy}").as_bytes());
        Ok(copy)
    }

    /// Whether a named restore must be skipped: the directory is in use, or the broker was restored and has lost its disk since.
    ///
    /// # Errors
    /// The directory or the store cannot be read.
    pub fn is_done(&self) -> Result<bool, BackupError> {
        let Some(name) = self.once.as_ref().filter(|_| !self.data_dir.join(RESTORING).exists()) else {
            return Ok(false);
        };
        Ok(has_identity(&self.data_dir) || has_named_restore(&*self.store.open()?, name, self.node_id)?)
    }

    /// Restores the data directory.
    ///
    /// # Errors
    /// The directory has data, the backup cannot be used, or the disk fails.
    pub fn run(&self, progress: &Progress) -> Result<Restored, BackupError> {
        if self.data_dir.join(STANDBY).exists() {
            let path = self.data_dir.display();
            return Err(Setting(format!(
                "{path} is not empty (it belongs to a standby); restore into an empty directory"
            )));
        }
        let store = self.store.open()?;
        let mut restore_point = RestorePoint::find(&store, self.wanted)?;
        self.prepare(&store, &mut restore_point, progress)?;
        self.write_directory(&store, restore_point, None, progress)
    }

    /// Adds the catalog's changes since the backup to a restore point, and checks that this broker can use it.
    pub(super) fn prepare(
        &self,
        store: &Store,
        restore_point: &mut RestorePoint,
        progress: &Progress,
    ) -> Result<Layout, BackupError> {
        apply_catalog_changes(store, restore_point, progress)?;
        if self.is_isolated {
            move_to_one_broker(&mut restore_point.metadata, self.node_id)?;
        }
        let metadata = &restore_point.metadata;
        let identity = self.identity(metadata)?;
        let has_documents = restore_point.has_documents(store)?;
        let has_peers = identity.cluster_size > 1 || !metadata.changes.is_empty();
        if has_documents && has_peers && !self.is_isolated && self.document_store.is_none() {
            return Err(Setting(
                "the backup contains documents; specify the new cluster's store with --document-store"
                    .to_owned(),
            ));
        }
        if let Some(target) = self.document_store.as_ref().filter(|_| has_documents) {
            documents::check_owner(target, &metadata.lineage())?;
        }
        layout(&identity, metadata)
    }

    /// Writes the data directory for a prepared restore point. A standby passes the store that it has followed.
    pub(super) fn write_directory(
        &self,
        store: &Store,
        restore_point: RestorePoint,
        standby_of: Option<String>,
        progress: &Progress,
    ) -> Result<Restored, BackupError> {
        let (path, metadata) = (&self.data_dir, &restore_point.metadata);
        let mut identity = self.identity(metadata)?;
        let has_documents = restore_point.has_documents(store)?;
        let token = prepare_directory(path)?;
        if let Some(name) = &self.once {
            record_named_restore(store, name, self.node_id)
                .map_err(|error| Setting(format!("{error}; --once needs a store that can be written")))?;
        }
        let copy = self.assign_cluster_id(&mut identity, (store, &restore_point), token)?;
        if standby_of.is_none() && !self.is_isolated {
            // A read-only store has no record, and the first backup of the new cluster then counts as its start.
            let _ = record_restore(store, &restore_point, identity.cluster_id);
        }
        let is_promotion = standby_of.is_some();
        let lineage = metadata.lineage().child(identity.cluster_id, metadata.id.get(), standby_of);
        let lineage = Lineage { replaces_parent: Some(self.replaces_original), ..lineage };
        let overrides = metadata.overrides.clone();
        // The catalog of a later term would replace the placement of an isolated copy, which is not in the log.
        let catalog_term = if self.is_isolated { BootstrapRecord::ISOLATED_TERM } else { 0 };
        identity.bootstrap = Some(BootstrapRecord {
            lineage: Some(lineage.clone()),
            overrides,
            catalog_term,
            ..BootstrapRecord::default()
        });
        if !metadata.changes.is_empty() {
            cluster_file::save(path, &placement(metadata)?).context(path.display())?;
        }
        let topics: Vec<Topic> = metadata.topics.iter().map(topic).collect();
        topics_file::save(path, &topics).context(path.display())?;
        let directory = DataDirectory::create(path, &identity).map_err(BackupError::local)?;
        if directory.topics() != topics {
            return Err(Unusable(format!("the topics of backup {} are inconsistent", metadata.id)));
        }
        let (with_data, without_data) = self.write(directory, store, &restore_point, progress)?;
        // One broker restores them for the whole cluster.
        let restores_documents = has_documents && with_data.contains(&PartitionId::FIRST);
        let (mut documents, mut warnings) = (None, restore_point.warnings.clone());
        if restores_documents {
            let target = self.document_store.clone().map_or_else(|| documents::default_location(path), Ok)?;
            let failure = format!("cannot restore the documents to {target}");
            let (count, missing) = documents::restore((store, &restore_point), (&target, &lineage), progress)
                .context(&failure)?;
            match missing {
                // The primary has replaced them since the last round of archiving.
                Some(missing) if is_promotion => warnings.push(missing),
                Some(missing) => {
                    return Err(Setting(format!("{failure}: {missing}; use another --document-store")));
                }
                None => {}
            }
            documents = Some((count, target));
        }
        // Otherwise, the broker claims and records the store when it starts.
        if let Some(location) = &self.document_store
            && tidemill_documents::DocumentStore::open(location).and_then(|it| it.claim(&lineage)).is_ok()
        {
            tidemill_documents::record_location(path, location).map_err(BackupError::local)?;
        }
        store_mode(path, tidemill_cluster::HistoryChoice::Full).context(path.display())?;
        let marker = path.join(RESTORING);
        fs::remove_file(&marker).context(marker.display())?;
        File::open(path).and_then(|directory| directory.sync_all()).context(path.display())?;
        let (backup, time_ms) = (metadata.id, restore_point.time_ms());
        let brokers = layout(&identity, metadata)?.brokers;
        Ok(Restored {
            identity,
            backup,
            time_ms,
            copy,
            brokers,
            with_data,
            without_data,
            topics: topics.into_iter().filter(|range| !range.is_deleted()).collect(),
            documents,
            warnings,
        })
    }

    fn write(
        &self,
        directory: DataDirectory,
        store: &Store,
        restore_point: &RestorePoint,
        progress: &Progress,
    ) -> Result<(Vec<PartitionId>, Vec<PartitionId>), BackupError> {
        let held = directory.hosted();
        let broker_data = StoppedBroker::of(Arc::new(directory));
        let (mut with_data, mut without_data) = (Vec::new(), Vec::new());
        for (partition, members) in broker_data.partitions() {
            if !held.contains(&partition) {
                continue;
            }
            if members.first() != Some(&self.node_id) {
                broker_data.order_rejoin(partition).map_err(BackupError::local)?;
                without_data.push(partition);
                continue;
            }
            with_data.push(partition);
        }
        let core_count = std::thread::available_parallelism().map_or(1, usize::from);
        in_parallel(&with_data, ("restore", core_count.min(THREAD_COUNT_MAX)), |&partition| {
            let directory = broker_data.directory();
            let (path, cluster_id) = (directory.partition_path(partition), directory.identity().cluster_id);
            restore_point.restore_partition(store, partition, &path, cluster_id, progress)?;
            restore_history((store, restore_point), partition, &self.data_dir, progress)?;
            broker_data.order_restored(partition).map_err(BackupError::local)
        })?;
        Ok((with_data, without_data))
    }
}

/// Checks that [`Restore::run`] would succeed for a backup with default options, without writing anything.
///
/// # Errors
/// The reason why the backup or its archived log cannot be restored.
pub fn verify_backup(
    settings: StoreSettings,
    id: BackupId,
    progress: &Progress,
) -> Result<Verified, BackupError> {
    let store = settings.open()?;
    let restore = Restore {
        store: settings,
        wanted: RestoreTarget::Backup(id),
        copy: None,
        once: None,
        data_dir: PathBuf::new(),
        node_id: BrokerId::FIRST,
        cluster_size: None,
        replication_factor: None,
        cluster_name: None,
        document_store: None,
        is_isolated: false,
        replaces_original: false,
    };
    let plan = |restore_point: &mut RestorePoint| {
        apply_catalog_changes(&store, restore_point, progress)?;
        restore.identity(&restore_point.metadata)?;
        placement(&restore_point.metadata).map(drop)
    };
    tidemill_backup::verify(&store, id, plan, progress)
}

/// Applies the changes of topics and brokers between the backup and the restore point.
fn apply_catalog_changes(
    store: &Store,
    restore_point: &mut RestorePoint,
    progress: &Progress,
) -> Result<(), BackupError> {
    let (mut topics, mut changes) = (Vec::new(), Vec::new());
    let mut learn = |record: &RecordView<'_>| match record.header.value_type {
        ValueType::Topic => {
            let topic = TopicValue::take(record.body).ok();
            topics.extend(topic.and_then(|topic| Topic::of_record(&topic)).map(|topic| stored_topic(&topic)));
        }
        ValueType::Cluster => {
            let row = ClusterValue::take(record.body).ok().and_then(|row| ClusterRow::of_record(&row));
            changes.extend(row.map(|row| serde_json::to_value(row).expect("plain data")));
        }
        _ => {}
    };
    restore_point.catalog_records(store, &mut learn, progress)?;
    for range in topics {
        match restore_point
            .metadata
            .topics
            .iter_mut()
            .find(|known| known.first_partition == range.first_partition)
        {
            Some(known) => known.stage = range.stage,
            None => restore_point.metadata.topics.push(range),
        }
    }
    restore_point.metadata.changes.extend(changes);
    Ok(())
}

/// Adds the changes that would have left `broker` as the only member. They are never written to the catalog, because an
/// isolated copy has no peers and creates no backups.
fn move_to_one_broker(metadata: &mut BackupMetadata, broker: BrokerId) -> Result<(), BackupError> {
    let ends = metadata.topics.iter().map(|range| range.first_partition + range.partition_count);
    let (end, last_change) =
        (ends.fold(metadata.partition_count + 1, u32::max), placement(metadata)?.change());
    let row = |partition| ClusterRow {
        change: last_change + 1 + u64::from(partition),
        partition,
        brokers: vec![broker],
        ..ClusterRow::default()
    };
    let mut roster = ClusterRow { first_partition: end, ..row(0) };
    roster.layout.factors.push((1, end - 1, 1));
    let rows = std::iter::once(roster).chain((1..end).map(row));
    metadata.changes.extend(rows.map(|row| serde_json::to_value(row).expect("plain data")));
    Ok(())
}

/// The brokers and partitions of the restored cluster.
fn layout(identity: &Identity, metadata: &BackupMetadata) -> Result<Layout, BackupError> {
    let is_original = metadata.changes.is_empty();
    let placement = if is_original {
        ReplicaPlacement::with_initial_brokers(identity.cluster_size)
    } else {
        placement(metadata)?
    };
    let map = PartitionMap::with_placement(identity.distribution(), placement.clone(), identity.node_id, 1);
    metadata.topics.iter().for_each(|stored| map.add(&topic(stored)));
    // A broker that is being removed is still needed for the partitions that have not moved yet.
    let mut brokers: Vec<BrokerId> = map.partitions().flat_map(|partition| map.members(partition)).collect();
    brokers.extend(placement.brokers());
    brokers.sort_unstable();
    brokers.dedup();
    Ok(Layout {
        cluster_name: identity.cluster_name.clone(),
        brokers,
        replication_factor: identity.replication_factor,
        partition_count: map.partitions().count() as u32,
    })
}

fn placement(metadata: &BackupMetadata) -> Result<ReplicaPlacement, BackupError> {
    let mut placement = ReplicaPlacement::with_initial_brokers(metadata.initial_broker_count);
    let rows = metadata.changes.iter().map(|row| serde_json::from_value::<ClusterRow>(row.clone()));
    let rows: Vec<ClusterRow> =
        rows.collect::<Result<_, _>>().map_err(|error| Unusable(format!("the backup's brokers: {error}")))?;
    placement.learn(rows);
    Ok(placement)
}

/// Converts a topic to its stored form.
pub(crate) fn stored_topic(topic: &Topic) -> StoredTopic {
    StoredTopic {
        name: topic.name.clone(),
        first_partition: topic.first_partition,
        partition_count: topic.partition_count,
        replication_factor: topic.replication_factor,
        tenant: topic.tenant.clone(),
        placement: topic.placement.map_or("", Policy::name).to_owned(),
        extends: topic.extends,
        stage: topic.stage,
    }
}

fn topic(stored: &StoredTopic) -> Topic {
    Topic {
        name: stored.name.clone(),
        first_partition: stored.first_partition,
        partition_count: stored.partition_count,
        replication_factor: stored.replication_factor,
        tenant: stored.tenant.clone(),
        placement: Policy::named(&stored.placement),
        extends: stored.extends,
        stage: stored.stage,
        ..Topic::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_overwrites_only_its_own_unfinished_files() {
        let path = std::env::temp_dir().join(format!("tidemill-restore-{}", std::process::id()));
        fs::create_dir_all(path.join(STANDBY)).unwrap();
        let token = prepare_directory(&path).unwrap();
        fs::write(path.join("partial"), "").unwrap();
        assert_eq!(prepare_directory(&path).unwrap(), token);
        assert!(!path.join("partial").exists() && path.join(STANDBY).exists());

        fs::rename(path.join(RESTORING), path.join("data")).unwrap();
        assert!(prepare_directory(&path).unwrap_err().to_string().contains("it contains data"));
        assert!(path.join("data").exists());
        fs::remove_dir_all(&path).unwrap();
    }
}
