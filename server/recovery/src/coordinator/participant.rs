//! Each broker's part in a backup: it forwards the steps of the cut to its shards, and uploads the partitions that it
//! leads.

use std::sync::atomic::Ordering;
use std::sync::mpsc::channel;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tidemill_backup::{
    BackupError, BackupId, Cut, EarlierBackup, Progress, Source, Store, read_metadata, write_manifest,
};
use tidemill_cluster::ClusterView;
use tidemill_cluster::cut::{CutStep, LeaderStatus};
use tidemill_cluster::peer_rpc::PeerRpc;
use tidemill_core::ErrorContext;
use tidemill_core::background;
use tidemill_core::background::locked;
use tidemill_core::ids::PartitionId;
use tidemill_core::io::{Files, RealFiles};
use tidemill_core::time::Clock;
use tidemill_directory::DataDirectory;
use tidemill_journal::JournalHandle;
use tidemill_shard::{OrderSender, ShardOrder};

use super::HistoryBackup;
use super::messages::{BackupRequest, BackupResponse};
use crate::StoreSettings;
use crate::documents::{MaybeDocuments, back_up};

/// How long to wait for a shard to run a step. The partitions of a slower shard are left out of the response.
const STEP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long to wait for the coordinator's metadata to appear in the store.
const METADATA_WAIT_NS_MAX: u64 = 60_000_000_000;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the log of a local replica.
pub type Journals = Box<dyn Fn(PartitionId) -> Option<JournalHandle> + Send + Sync>;

/// This broker's upload for one backup.
struct Upload {
    nonce: u64,
    progress: Progress,
    outcome: Mutex<Option<Result<(), String>>>,
}

/// This broker's part in backups.
pub struct Participant {
    /// `None` if this broker has no backup store.
    pub(super) settings: Option<StoreSettings>,
    shards: Vec<OrderSender>,
    files: Arc<dyn Files>,
    pub(super) directory: Arc<DataDirectory>,
    view: Arc<ClusterView>,
    pub(super) journals: Journals,
    pub(super) clock: Clock,
    history: HistoryBackup,
    documents: MaybeDocuments,
    /// The most recent upload.
    upload: Mutex<Option<Arc<Upload>>>,
}

impl Participant {
    /// Creates a participant without an upload.
    pub fn new(
        settings: Option<StoreSettings>,
        shards: Vec<OrderSender>,
        (directory, view): (Arc<DataDirectory>, Arc<ClusterView>),
        journals: Journals,
        history: HistoryBackup,
        documents: MaybeDocuments,
        clock: Clock,
    ) -> Self {
        Self {
            settings,
            shards,
            files: Arc::new(RealFiles),
            directory,
            view,
            journals,
            clock,
            history,
            documents,
            upload: Mutex::default(),
        }
    }

    pub(super) fn open_store(&self) -> Result<Arc<Store>, BackupError> {
        let settings = self.settings.as_ref();
        let settings = settings.ok_or_else(|| {
            BackupError::Setting(
                "no backup store is configured; start the broker with --backup-store".to_owned(),
            )
        });
        settings?.open()
    }

    /// Starts to serve the requests of other brokers.
    pub fn serve_peers(self: &Arc<Self>, rpc: &Arc<PeerRpc>) -> std::io::Result<()> {
        let local = Arc::clone(self);
        rpc.serve(1, move |request| Some(local.reply(request)))
    }

    pub(super) fn reply(self: &Arc<Self>, request: BackupRequest) -> BackupResponse {
        match request {
            BackupRequest::Step(step) => BackupResponse::Statuses(self.step(step)),
            BackupRequest::Take { id, nonce, cuts } => match self.start_upload(id, nonce, &cuts) {
                Ok(()) => BackupResponse::Working,
                Err(error) => BackupResponse::Failed(error.to_string()),
            },
            BackupRequest::Look { nonce } => self.upload_status(nonce),
            BackupRequest::Cancel { nonce } => {
                if let Some(upload) = self.upload(nonce) {
                    upload.progress.is_cancelled.store(true, Ordering::Relaxed);
                }
                BackupResponse::Done
            }
        }
    }

    fn step(&self, step: CutStep) -> Vec<LeaderStatus> {
        let receivers: Vec<_> = self
            .shards
            .iter()
            .map(|shard| {
                let (sender, receiver) = channel();
                shard.send(ShardOrder::Cut(step, sender)).map(|()| receiver)
            })
            .collect();
        let responses =
            receivers.into_iter().flatten().filter_map(|receiver| receiver.recv_timeout(STEP_TIMEOUT).ok());
        let statuses: Vec<LeaderStatus> = responses.flatten().collect();
        if let CutStep::Hold(number) = step {
            self.history.prepare(number, statuses.iter().map(|status| PartitionId::of(status.partition)));
        }
        statuses
    }

    fn upload(&self, nonce: u64) -> Option<Arc<Upload>> {
        let upload = locked(&self.upload);
        upload.clone().filter(|upload| upload.nonce == nonce)
    }

    fn upload_status(&self, nonce: u64) -> BackupResponse {
        let Some(upload) = self.upload(nonce) else {
            return BackupResponse::Failed("the broker restarted during the backup".to_owned());
        };
        let outcome = locked(&upload.outcome);
        match &*outcome {
            None => BackupResponse::Working,
            Some(Ok(())) => BackupResponse::Done,
            Some(Err(reason)) => BackupResponse::Failed(reason.clone()),
        }
    }

    /// Pins the data of these partitions, and uploads it on a background thread.
    fn start_upload(self: &Arc<Self>, id: BackupId, nonce: u64, cuts: &[Cut]) -> Result<(), BackupError> {
        let sources: Vec<Source> = cuts.iter().map(|cut| self.source(*cut)).collect::<Result<_, _>>()?;
        let upload = Arc::new(Upload { nonce, progress: Progress::default(), outcome: Mutex::default() });
        let before = locked(&self.upload).replace(Arc::clone(&upload));
        if let Some(before) = before {
            before.progress.is_cancelled.store(true, Ordering::Relaxed);
        }
        let local = Arc::clone(self);
        let thread = background::spawn("backup", move || {
            let sent = local.send(id, &upload, sources).map_err(|error| error.to_string());
            *locked(&upload.outcome) = Some(sent);
        });
        Ok(thread.map(drop).context("cannot start the backup thread")?)
    }

    fn source(&self, cut: Cut) -> Result<Source, BackupError> {
        let journal = (self.journals)(cut.partition).ok_or_else(|| {
            BackupError::local(format!("partition {} has moved to another broker", cut.partition))
        })?;
        let snapshots = self.directory.partition_path(cut.partition).join("snapshots");
        Source::open(Arc::clone(&self.files), &snapshots, journal, self.view.cluster_id(), cut)
    }

    fn send(&self, id: BackupId, upload: &Upload, mut sources: Vec<Source>) -> Result<(), BackupError> {
        let copies =
            sources.iter_mut().map(|source| self.history.take(source)).collect::<Result<Vec<_>, _>>()?;
        let store = self.open_store()?;
        let until_ns = self.clock.monotonic_ns() + METADATA_WAIT_NS_MAX;
        // The coordinator writes the metadata only after all leaders have pinned their partitions.
        while let Err(error) = read_metadata(&store, id, upload.nonce) {
            if self.clock.monotonic_ns() >= until_ns || upload.progress.is_cancelled.load(Ordering::Relaxed) {
                return Err(error);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        let earlier_backup = EarlierBackup::find(&store, self.view.cluster_id());
        for (source, copy) in sources.into_iter().zip(copies) {
            let earlier = earlier_backup.manifest(&store, source.partition());
            let mut manifest = tidemill_backup::upload(&store, &source, earlier.as_ref(), &upload.progress)?;
            drop(source);
            self.history.upload(&mut manifest, copy, (&store, earlier.as_ref()), &upload.progress)?;
            super::dead_letters::back_up(self.directory.path(), &mut manifest, &store, &upload.progress)?;
            if manifest.holds_documents() {
                let (store, now_ms) = ((&*store, earlier.as_ref()), self.clock.wall().ms());
                back_up(&self.documents, &mut manifest, store, now_ms, &upload.progress)?;
            }
            write_manifest(&store, id, &manifest)?;
        }
        Ok(())
    }
}
