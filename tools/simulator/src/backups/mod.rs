//! Backups and restores of the simulated cluster. The cut, the upload, log shipping, the choice of a moment and the
//! writing of restored replicas are the product's code. The store is a real directory.
//!
//! Checks of each restore:
//! - the restored log is a prefix of what its cluster has committed;
//! - it contains all that was committed before the backup started, or before the requested time;
//! - no key is generated that any earlier cluster of the run has generated (`ledger.rs`).
//!
//! Each new time that the cluster reports as restorable is restored to a scratch disk, with the first two checks.
//!
//! The oracle then continues from the restored log, so all other invariants apply to the restored cluster.

mod create;
mod restore;
mod standby;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tidemill_backup::log_archiver;
use tidemill_backup::{BackupId, Location, RestorePoint, RestoreTarget, Store, StoreContents, delete};
use tidemill_core::ids::PartitionId;
use tidemill_core::metrics::Registry;
use tidemill_sinks::SinkRunner;

use crate::oracle::Oracle;
use crate::temporary_directory;
use crate::world::World;

/// Short enough that each call of [`Backups::archive_logs`] is a new round.
const ARCHIVE_INTERVAL: Duration = Duration::from_millis(1);

/// The number of committed entries of each partition, in order.
type Committed = Vec<u64>;

/// The store, and what the simulator knows about its content.
pub struct Backups {
    store: Arc<Store>,
    last_id: u64,
    /// The complete backups in the store.
    complete: BTreeSet<BackupId>,
    /// The committed state at the start of each backup. A standby may still have one that was deleted.
    started: BTreeMap<BackupId, Committed>,
    /// Whether the newest backup belongs to the current cluster.
    has_own_backup: bool,
    /// The standby of the current cluster; empty until it is started.
    standby: Vec<standby::StandbyBroker>,
    /// The last restorable time that was verified, epoch ms.
    verified_ms: Option<i64>,
    /// The committed logs of replaced clusters, by cluster id.
    replaced: BTreeMap<u64, Oracle>,
    /// The state that the current cluster was restored to.
    origin: Option<RestorePoint>,
    _folder: TempDir,
}

fn failed(error: impl std::fmt::Display) -> String {
    format!("the backup store: {error}")
}

fn committed(world: &World) -> Committed {
    PartitionId::up_to(world.swarm.partition_count).map(|partition| world.oracle.known(partition)).collect()
}

impl Backups {
    /// Creates an empty store.
    pub fn new() -> Result<Self, String> {
        let folder = temporary_directory();
        let store = Store::open(&Location::Folder(folder.path().to_owned()), None).map_err(failed)?;
        Ok(Self {
            store: Arc::new(store),
            last_id: 0,
            complete: BTreeSet::new(),
            started: BTreeMap::new(),
            has_own_backup: false,
            standby: Vec::new(),
            verified_ms: None,
            replaced: BTreeMap::new(),
            origin: None,
            _folder: folder,
        })
    }

    /// Has each running broker archive its log, as with `--backup-log`, and verifies the restorable time.
    pub fn archive_logs(&mut self, world: &mut World) -> Result<(), String> {
        for (number, host) in world.hosts.iter_mut().enumerate() {
            let journals: Vec<_> =
                host.replicas().map(|replica| (replica.id(), replica.journal().handle())).collect();
            let Some(process) = host.process.as_mut().filter(|it| it.paused_until_ns <= world.now_ns) else {
                continue;
            };
            if process.archivers.is_empty() && process.has_opened_all() {
                let (store, clock) = (Arc::clone(&self.store), &process.clock);
                let setup = log_archiver(
                    (process.view.clone(), Default::default()),
                    (Box::new(move || Ok(Arc::clone(&store))), None),
                    (ARCHIVE_INTERVAL, u64::MAX),
                    (clock.clone(), &Registry::default()),
                );
                let start = |(id, journal)| SinkRunner::new(setup.clone(), id, journal, clock.clone());
                process.archivers = journals.into_iter().map(start).collect();
            }
            for archiver in &mut process.archivers {
                host.disk.inspect(|| archiver.turn());
                let failure = archiver.failure();
                if failure.contains("panicked") {
                    return Err(format!(
                        "the archiver of machine {number} panicked at {}",
                        crate::PANIC_PLACE.take()
                    ));
                }
                // Injected faults make logs unreadable for a while. The end of the run shows that archiving recovers.
                if !failure.is_empty() {
                    world.trace.event(world.now_ns, "not archived", &[number as i64], || failure);
                }
            }
        }
        self.verify_restorable_time(world)
    }

    /// The time that `tidemill status` reports as restorable, epoch ms.
    pub fn restorable_ms(&self, world: &World) -> Result<Option<i64>, String> {
        StoreContents::read(&self.store, world.cluster_id)
            .map(|stored| stored.restorable_ms())
            .map_err(failed)
    }

    /// The time that `restore --to latest` would reach with archived log, epoch ms.
    pub fn latest_ms(&self) -> Result<Option<i64>, String> {
        RestorePoint::find(&self.store, RestoreTarget::Latest)
            .map(|restore_point| restore_point.time_ms())
            .map_err(failed)
    }

    /// Deletes a random backup, if there are several. The current cluster's origin stays.
    pub fn delete_any(&mut self, world: &mut World) -> Result<(), String> {
        let Some(id) = self.pick(world).filter(|_| self.complete.len() > 1) else { return Ok(()) };
        if self.origin.as_ref().is_some_and(|origin| origin.metadata.id == id) {
            return Ok(());
        }
        // A standby that starts without it could follow an earlier cluster.
        if self.complete.last() == Some(&id) {
            self.has_own_backup = false;
        }
        self.complete.remove(&id);
        world.trace.event(world.now_ns, "backup deleted", &[id.get() as i64], String::new);
        delete(&self.store, id, "the simulator").map_err(failed)?;
        self.verified_ms = None;
        self.verify_restorable_time(world)
    }

    fn pick(&self, world: &mut World) -> Option<BackupId> {
        let count = self.complete.len();
        (count > 0).then(|| *self.complete.iter().nth(world.rng.below(count)).expect("below the count"))
    }
}
