//! Coordinates a backup. The broker that receives the operator's request directs the others.

use std::sync::mpsc::{RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_backup::cut::{Brokers, ClusterCut, Cuts, cut};
use tidemill_backup::{BackupError, BackupId, BackupMetadata, Creation, Cut, Overview, Store};
use tidemill_cluster::cut::{CLOCK_DIFFERENCE_MS_MAX, CutStep, LeaderStatus};
use tidemill_cluster::peer_rpc::PeerRpc;
use tidemill_cluster::{ClusterView, Lineage, MetadataWriter};
use tidemill_core::background;
use tidemill_core::background::locked;
use tidemill_core::ids::{BrokerId, PartitionId};
use tidemill_core::metrics::Registry;
use tidemill_core::{ContextError, ErrorContext};
use tidemill_shard::reconciler::is_recovered;

use super::Participant;
use super::messages::{BackupRequest, BackupResponse};
use super::monitor::Monitor;
use crate::restore::stored_topic;

/// The timeout of requests to other brokers.
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the coordinator polls the progress of the uploads.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The backup fails if a broker does not respond for this long.
const UNRESPONSIVE_NS_MAX: u64 = 60_000_000_000;
/// How long a client waits for the backup to start.
const START_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a requested backup waits for one that is in progress.
const BUSY_NS_MAX: u64 = 10_000_000_000;

/// Why a backup request failed.
#[derive(Debug, thiserror::Error)]
pub enum Refused {
    /// The request conflicts with the contents of the store.
    #[error("{0}")]
    Conflict(String),
    /// Another backup is being created or deleted.
    #[error("{0}")]
    Busy(String),
    /// No store is configured, or its settings are invalid.
    #[error("{0}")]
    NoStore(String),
    /// The store or a broker failed.
    #[error(transparent)]
    Failed(#[from] ContextError),
}

impl From<BackupError> for Refused {
    fn from(error: BackupError) -> Self {
        let text = error.to_string();
        match error {
            BackupError::Setting(_) => Self::NoStore(text),
            BackupError::Unusable(_) => Self::Conflict(text),
            BackupError::Locked(_) => Self::Busy(text),
            _ => Self::Failed(ContextError::of(error)),
        }
    }
}

/// Creates and deletes backups, one at a time.
pub struct Coordinator {
    pub(super) local: Arc<Participant>,
    pub(super) view: Arc<ClusterView>,
    /// `None` for a standalone broker.
    rpc: Option<Arc<PeerRpc>>,
    pub(super) metadata: MetadataWriter,
    /// The current store operation. With only one at a time, any other lock in this broker's name must be stale.
    busy: Mutex<Option<String>>,
    pub(super) monitor: Monitor,
}

/// Prevents this broker from starting another operation on the store until it is dropped.
pub(super) struct BusyGuard(Arc<Coordinator>);

impl Drop for BusyGuard {
    fn drop(&mut self) {
        *locked(&self.0.busy) = None;
    }
}

impl Brokers for &Coordinator {
    fn view(&self) -> &ClusterView {
        &self.view
    }

    fn step(&mut self, step: CutStep) -> Vec<(BrokerId, LeaderStatus)> {
        let mut all = Vec::new();
        for (broker, reply) in self.call_all(&self.reachable_brokers(), &BackupRequest::Step(step)) {
            let Some(BackupResponse::Statuses(statuses)) = reply else { continue };
            all.extend(statuses.into_iter().map(|status| (broker, status)));
        }
        all
    }

    fn now_ns(&self) -> u64 {
        self.local.clock.monotonic_ns()
    }

    fn sleep(&mut self, time: Duration) {
        std::thread::sleep(time);
    }
}

impl Coordinator {
    /// `rpc` is `None` for a standalone broker.
    pub fn new(
        local: Arc<Participant>,
        view: Arc<ClusterView>,
        rpc: Option<Arc<PeerRpc>>,
        metadata: MetadataWriter,
        registry: &Registry,
    ) -> Arc<Self> {
        let monitor = Monitor::new(local.settings.as_ref().map(|_| registry));
        Arc::new(Self { local, view, rpc, metadata, busy: Mutex::default(), monitor })
    }

    /// Whether this broker is creating or deleting a backup.
    pub(super) fn is_busy(&self) -> bool {
        locked(&self.busy).is_some()
    }

    pub(super) fn set_busy(self: &Arc<Self>, purpose: String) -> Result<BusyGuard, Refused> {
        let mut busy = locked(&self.busy);
        if let Some(other) = &*busy {
            return Err(Refused::Busy(format!("this broker is busy {other}")));
        }
        *busy = Some(purpose);
        Ok(BusyGuard(Arc::clone(self)))
    }

    /// This broker's name in the store's lock.
    pub(super) fn lock_owner(&self) -> String {
        format!("broker {} of cluster {:016x}", self.view.broker_id(), self.view.cluster_id())
    }

    /// Standalone brokers of release 0.2 did not record a restore, but their terms show it.
    pub(super) fn lineage(&self) -> Lineage {
        let mut lineage = self.view.lineage().unwrap_or_default();
        let identity = self.local.directory.identity();
        let is_recent = identity.bootstrap.as_ref().is_some_and(|it| it.is_initial || it.candidate.is_some());
        let may_be_unrecorded = identity.cluster_name.is_empty() && !identity.joined && !is_recent;
        lineage.has_unknown_ancestors |=
            may_be_unrecorded && lineage.ancestors.is_empty() && is_recovered(&self.view) != Some(false);
        lineage
    }

    /// Fails if the store belongs to an unrelated cluster.
    pub(super) fn check_owner(&self, store: &Store) -> Result<(), BackupError> {
        let users = tidemill_backup::clusters(store)?.into_iter().map(|(user, _)| user);
        // The earliest releases recorded no ID.
        let (users, lineage) = (Vec::from_iter(users.filter(|user| user.id != 0)), self.lineage());
        let own = lineage.id;
        match lineage.foreign_owner(&users) {
            Some(other) => Err(BackupError::Unusable(format!(
                "the backup store {store} belongs to cluster {other:016x}, but this is cluster {own:016x}; choose another \
                 --backup-store, or delete the backups there"
            ))),
            None => Ok(()),
        }
    }

    /// The leader of partition 1 uploads the documents, so it needs the store that the other brokers use.
    fn check_documents(&self) -> Result<(), BackupError> {
        let has_store =
            |broker: &BrokerId| Some(self.view.settings_of(*broker)?.get("document-store")? == "set");
        let is_used = self.view.catalog().placement().brokers().iter().any(|it| has_store(it) == Some(true));
        let leader = self.view.leaders().leader(PartitionId::CATALOG).map(|(broker, _)| broker);
        match leader.filter(|leader| is_used && has_store(leader) == Some(false)) {
            Some(leader) => Err(BackupError::local(format!(
                "broker {leader} leads partition 1 and has no --document-store, so the backup would lack the documents"
            ))),
            None => Ok(()),
        }
    }

    /// This broker and its reachable peers.
    pub(super) fn reachable_brokers(&self) -> Vec<BrokerId> {
        let own = self.view.broker_id();
        let others = self.view.peers().into_iter().map(|peer| peer.broker);
        let others = others.filter(|broker| *broker != own && self.view.is_reachable_broker(*broker));
        std::iter::once(own).chain(others).collect()
    }

    /// Sends a request to several brokers at the same time.
    pub(super) fn call_all(
        &self,
        brokers: &[BrokerId],
        request: &BackupRequest,
    ) -> Vec<(BrokerId, Option<BackupResponse>)> {
        let own = self.view.broker_id();
        let others = brokers.iter().copied().filter(|broker| *broker != own);
        let calls: Vec<_> =
            others.map(|broker| (broker, self.rpc.as_ref().map(|rpc| rpc.call(broker, request)))).collect();
        let mut replies = Vec::new();
        if brokers.contains(&own) {
            replies.push((own, Some(self.local.reply(request.clone()))));
        }
        for (broker, call) in calls {
            replies.push((broker, call.and_then(|call| call.wait(PEER_TIMEOUT).ok())));
        }
        replies
    }

    /// Starts a backup, and returns once its cut is recorded. The upload continues on a background thread.
    pub fn start(self: &Arc<Self>, id: BackupId) -> Result<(), Refused> {
        let clock = &self.local.clock;
        let until_ns = clock.monotonic_ns() + BUSY_NS_MAX;
        loop {
            match self.try_start(id) {
                // An operator cannot foresee when the cluster makes a backup by itself.
                Err(Refused::Busy(_)) if clock.monotonic_ns() < until_ns => {
                    std::thread::sleep(POLL_INTERVAL);
                }
                started => return started,
            }
        }
    }

    /// Starts a backup without waiting for one that is in progress.
    pub(super) fn try_start(self: &Arc<Self>, id: BackupId) -> Result<(), Refused> {
        let guard = self.set_busy(format!("creating backup {id}"))?;
        let (started, receiver) = sync_channel(1);
        let coordinator = Arc::clone(self);
        let thread = background::spawn("backup-create", move || {
            let result = coordinator.create(id, &started);
            drop(guard);
            if let Err(error) = result {
                if !matches!(error, BackupError::Locked(_) | BackupError::Unusable(_)) {
                    coordinator.monitor.note_failure(coordinator.local.clock.wall().ms(), error.to_string());
                }
                if matches!(error, BackupError::Locked(_)) {
                    tracing::info!(backup = id.get(), "the backup was not started: {error}");
                } else {
                    tracing::error!(backup = id.get(), "the backup failed: {error}");
                }
                // The requester receives the error, unless it was already notified that the backup started.
                let _ = started.try_send(Err(error.into()));
            }
            coordinator.monitor.request_refresh();
        });
        thread.context("cannot start the backup thread")?;
        match receiver.recv_timeout(START_TIMEOUT) {
            Ok(result) => result,
            Err(RecvTimeoutError::Timeout) => Err(Refused::Failed(
                "timed out waiting for the backup store; check the result later with `tidemill backup list`"
                    .into(),
            )),
            Err(RecvTimeoutError::Disconnected) => {
                Err(Refused::Failed("the backup failed with an internal error; see the broker's log".into()))
            }
        }
    }

    fn create(&self, id: BackupId, started: &SyncSender<Result<(), Refused>>) -> Result<(), BackupError> {
        let store = self.local.open_store()?;
        self.check_owner(&store)?;
        self.check_documents()?;
        self.require_catalog()?;
        self.check_not_lost(&store)?;
        let creation = Creation::begin(&store, id, &self.lock_owner())?;
        self.note_store_used();
        let covered_ms = self.local.clock.wall().ms() - CLOCK_DIFFERENCE_MS_MAX;
        let cut = cut(&mut &*self)
            .context("cannot take a consistent cut of the partitions")
            .map_err(|error| self.with_disk_advice(error.into()))?;
        let brokers: Vec<BrokerId> = self
            .reachable_brokers()
            .into_iter()
            .filter(|broker| cut.cuts.iter().any(|(leader, _)| leader == broker))
            .collect();
        let result = self.start_uploads(id, &creation, &cut.cuts, &brokers).and_then(|()| {
            let metadata = self.describe(id, creation.nonce, &cut, covered_ms);
            creation.describe(&metadata)?;
            // The requester may have timed out.
            let _ = started.try_send(Ok(()));
            self.wait_for_all(creation.nonce, &brokers)?;
            creation.complete(&metadata, self.local.clock.wall().ms())
        });
        match result {
            Ok(done) => {
                tracing::info!(
                    backup = id.get(),
                    bytes = done.bytes,
                    sent_bytes = done.sent_bytes,
                    "backup complete"
                );
                Ok(())
            }
            Err(error) => {
                let error = self.with_disk_advice(error);
                self.call_all(&brokers, &BackupRequest::Cancel { nonce: creation.nonce });
                creation.fail(&error.to_string());
                Err(error)
            }
        }
    }

    /// Adds the brokers that lack disk space to a local error, because they are its likely cause.
    fn with_disk_advice(&self, error: BackupError) -> BackupError {
        let brokers = self.view.brokers_with_full_disk();
        if !error.is_local() || brokers.is_empty() {
            return error;
        }
        let advice = format!(
            "the disks of the brokers {brokers:?} are full, but a backup needs space for one log entry in each \
             partition and for temporary copies of the history and the audit log; free some disk space"
        );
        ContextError::worded(error, |error| format!("{error}; {advice}")).into()
    }

    /// Makes each leader pin the data of its partitions and start uploading it.
    fn start_uploads(
        &self,
        id: BackupId,
        creation: &Creation,
        cuts: &Cuts,
        brokers: &[BrokerId],
    ) -> Result<(), BackupError> {
        for broker in brokers {
            let own: Vec<Cut> =
                cuts.iter().filter(|(leader, _)| leader == broker).map(|(_, cut)| *cut).collect();
            let request = BackupRequest::Take { id, nonce: creation.nonce, cuts: own };
            match self.call_all(&[*broker], &request).pop() {
                Some((_, Some(BackupResponse::Working))) => {}
                Some((_, Some(BackupResponse::Failed(reason)))) => {
                    return Err(broker_error(*broker, &reason));
                }
                _ => return Err(broker_error(*broker, "it is not responding")),
            }
        }
        Ok(())
    }

    fn wait_for_all(&self, nonce: u64, brokers: &[BrokerId]) -> Result<(), BackupError> {
        let clock = &self.local.clock;
        let mut left: Vec<(BrokerId, u64)> =
            brokers.iter().map(|broker| (*broker, clock.monotonic_ns())).collect();
        while !left.is_empty() {
            std::thread::sleep(POLL_INTERVAL);
            let polled: Vec<BrokerId> = left.iter().map(|(broker, _)| *broker).collect();
            for (broker, reply) in self.call_all(&polled, &BackupRequest::Look { nonce }) {
                let now_ns = clock.monotonic_ns();
                let at = left.iter().position(|(other, _)| *other == broker).expect("it was polled");
                match reply {
                    Some(BackupResponse::Done) => drop(left.swap_remove(at)),
                    Some(BackupResponse::Failed(reason)) => return Err(broker_error(broker, &reason)),
                    Some(_) => left[at].1 = now_ns,
                    None if now_ns - left[at].1 >= UNRESPONSIVE_NS_MAX => {
                        return Err(broker_error(broker, "it stopped responding"));
                    }
                    None => {}
                }
            }
        }
        Ok(())
    }

    fn describe(&self, id: BackupId, nonce: u64, cut: &ClusterCut, covered_ms: i64) -> BackupMetadata {
        let identity = self.local.directory.identity();
        let ClusterCut { cuts, topics, placement } = cut;
        let row = |row| serde_json::to_value(row).expect("plain data");
        BackupMetadata {
            format: tidemill_backup::FORMAT,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            id,
            nonce,
            began_ms: self.local.clock.wall().ms(),
            covered_ms: Some(covered_ms),
            cluster_id: self.view.cluster_id(),
            lineage: Some(self.lineage()),
            overrides: self.view.settings().for_restore(),
            cluster_name: identity.cluster_name.clone(),
            partition_count: identity.partitions,
            replication_factor: identity.replication_factor,
            initial_broker_count: identity.cluster_size,
            brokers: placement.brokers().to_vec(),
            changes: placement.rows().map(row).collect(),
            topics: topics.iter().map(stored_topic).collect(),
            cuts: cuts.iter().map(|(_, cut)| *cut).collect(),
        }
    }

    /// Lists all backups in the store.
    pub fn list(&self) -> Result<Vec<Overview>, Refused> {
        Ok(tidemill_backup::list(&*self.local.open_store()?)?)
    }

    /// Lists all backups without checking their objects.
    pub fn list_unchecked(&self) -> Result<Vec<Overview>, Refused> {
        Ok(tidemill_backup::list_unchecked(&*self.local.open_store()?)?)
    }

    /// Describes one backup; `None` if it does not exist.
    pub fn find(&self, id: BackupId) -> Result<Option<Overview>, Refused> {
        Ok(tidemill_backup::find(&*self.local.open_store()?, id)?)
    }

    /// Deletes a backup. Returns `false` if it does not exist.
    pub fn delete(self: &Arc<Self>, id: BackupId) -> Result<bool, Refused> {
        let _guard = self.set_busy(format!("deleting backup {id}"))?;
        let existed = tidemill_backup::delete(&self.local.open_store()?, id, &self.lock_owner())?;
        self.monitor.request_refresh();
        Ok(existed)
    }
}

fn broker_error(broker: BrokerId, what: &str) -> BackupError {
    BackupError::local(format!("broker {broker}: {what}"))
}
