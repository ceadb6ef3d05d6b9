//! Replicates users, groups, roles, tenants and claim rules through a [`Store`].
//!
//! ```text
//!   users file ─ edits ─┬─▶ compare-and-swap ─▶ store ─ polled ─▶ snapshot ─▶ local copy
//!   API changes ────────┘                                            │
//!   users file ─ edits that are not committed yet ───────────────────┴─▶ the directory in effect
//! ```
//!
//! A change is computed from the latest snapshot and validated against the complete directory. If another broker
//! commits first, the store rejects the change, and it is computed again.

mod executor;
mod local_copy;
mod merge;
pub(crate) mod revocation;
mod rows;
mod simulated;
mod sources;
mod store;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, Notify, watch};

use crate::access::Directory;
use crate::{AccessError, AccessFile};
pub(crate) use executor::Executor;
pub(crate) use local_copy::LocalCopy;
use rows::{Entries, Rows, Snapshot, document_of};
pub use simulated::SimulatedReplication;
pub(crate) use sources::Sources;
pub use store::{Page, Store, StoreError, StoreFuture, StoredSession, Write};

/// The time between two polls of the store.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The delay before a change checks again whether the store is available and the users file has settled.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long a request waits for the latest directory. The store also has this long to become available after a start.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a change waits for other changes and for the store.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The maximum number of pages in one read. The largest directory has a few hundred.
const PAGE_COUNT_MAX: usize = 2_000;
/// The maximum number of ignored entries that a log message names.
const LOGGED_NOTE_COUNT_MAX: usize = 20;

/// Where a broker stores identity data.
pub struct Replication {
    /// The cluster's store.
    pub store: Arc<dyn Store>,
    /// The file for the broker's own copy.
    pub local_copy: PathBuf,
}

/// The name of a broker's own copy in its data directory.
pub const LOCAL_COPY_FILE: &str = "identity.json";

/// The directory in a broker's own copy; `None` if that is missing or unreadable.
pub fn stored_directory(data_dir: &Path) -> Option<Directory> {
    let path = Some(data_dir.join(LOCAL_COPY_FILE)).filter(|path| path.exists())?;
    let (snapshot, _) = LocalCopy::on_disk(path).read().ok()?;
    snapshot.parse().and_then(|rows| Directory::of(document_of(&rows)?)).ok()
}

/// A change of the directory. It may be applied to several versions, until one of them is committed.
pub(crate) type Edit = Arc<dyn Fn(&mut AccessFile) -> Result<(), AccessError> + Send + Sync>;

/// The outcome of the latest poll.
#[derive(Clone, Copy)]
struct Status {
    /// Its number; 0 before the first one.
    poll: u64,
    is_available: bool,
}

pub(crate) struct Replicator {
    pub(crate) store: Arc<dyn Store>,
    sources: Arc<Sources>,
    executor: Executor,
    /// Held during each poll and each change, so that snapshots are installed in order.
    exclusive: Arc<Mutex<()>>,
    started_polls: AtomicU64,
    status: watch::Sender<Status>,
    poll_requested: Notify,
    started_ns: u64,
}

/// Waits for a task. Its panic continues in the caller.
pub(crate) async fn joined<T>(task: tokio::task::JoinHandle<T>) -> T {
    match task.await.map_err(tokio::task::JoinError::try_into_panic) {
        Ok(output) => output,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and drops the caller as well.
        Err(Err(_)) => std::future::pending().await,
    }
}

/// Applies a change from the API.
fn edited_rows(
    before: Rows,
    edit: &dyn Fn(&mut AccessFile) -> Result<(), AccessError>,
) -> Result<Rows, AccessError> {
    let mut editor = AccessFile::in_memory(&document_of(&before).map_err(AccessError::Invalid)?);
    edit(&mut editor)?;
    Ok(revocation::with_entries(&before, editor.validate()?.file()))
}

impl Replicator {
    pub(crate) fn new(store: Arc<dyn Store>, sources: Arc<Sources>, executor: Executor) -> Self {
        Self {
            store,
            started_ns: sources.clock.monotonic_ns(),
            sources,
            executor,
            exclusive: Arc::default(),
            started_polls: AtomicU64::new(0),
            status: watch::Sender::new(Status { poll: 0, is_available: true }),
            poll_requested: Notify::new(),
        }
    }

    fn elapsed(&self, since_ns: u64) -> Duration {
        Duration::from_nanos(self.sources.clock.monotonic_ns().saturating_sub(since_ns))
    }

    async fn blocking<T: Send + 'static>(&self, work: impl FnOnce(&Sources) -> T + Send + 'static) -> T {
        let sources = self.sources.clone();
        self.executor.blocking(move || work(&sources)).await
    }

    /// Whether the store is expected to respond.
    pub(crate) fn is_available(&self) -> bool {
        self.status.borrow().is_available
    }

    /// Whether the directory is still the one from before the start, which may be outdated.
    pub(crate) fn is_starting(&self) -> bool {
        self.status.borrow().poll == 0
    }

    /// Waits for a poll that starts after this call, unless the store is unavailable. Concurrent callers share it.
    pub(crate) async fn refresh(&self) {
        if self.is_available() {
            let (before, mut status) = (self.started_polls.load(Ordering::SeqCst), self.status.subscribe());
            self.poll_requested.notify_one();
            let polled = async { drop(status.wait_for(|it| it.poll > before || !it.is_available).await) };
            self.executor.timeout(REFRESH_TIMEOUT, polled).await;
        }
    }

    /// Follows the store and commits the edits of the users file.
    pub(crate) async fn run(&self, shutdown: impl Future<Output = ()>) {
        tokio::select! {
            biased;
            () = shutdown => {}
            () = self.poll_forever() => {}
        }
        self.status.send_modify(|status| status.is_available = false);
    }

    async fn poll_forever(&self) {
        loop {
            {
                let _exclusive = self.exclusive.lock().await;
                if let Err(error) = self.synchronize().await {
                    tracing::debug!("cannot synchronize users and roles: {error}");
                }
                if !self.sources.inputs().is_saved {
                    self.blocking(Sources::save).await;
                }
            }
            let pause = if self.is_starting() { RETRY_PAUSE } else { POLL_INTERVAL };
            self.executor.timeout(pause, self.poll_requested.notified()).await;
        }
    }

    async fn synchronize(&self) -> Result<(), StoreError> {
        let poll = self.started_polls.fetch_add(1, Ordering::SeqCst) + 1;
        let pulled = self.pull().await;
        if pulled.is_ok() {
            self.store.note_tenants(&|| self.sources.logins.directory().tenants().len() > 1);
        }
        let (fallback, inputs) = (self.store.tenant_fallback(), self.sources.inputs());
        self.store.report_users_file(inputs.file_error.or(inputs.conflict));
        if fallback != inputs.tenant_fallback {
            self.blocking(move |sources| sources.set_tenant_fallback(fallback)).await;
        }
        if pulled.is_ok() || !self.is_starting() || self.elapsed(self.started_ns) >= REFRESH_TIMEOUT {
            let before = self.status.send_replace(Status { poll, is_available: pulled.is_ok() });
            match (&pulled, before.is_available) {
                (Err(error), true) => {
                    tracing::info!("authenticating clients with the local copy, because {error}")
                }
                (Ok(()), false) => tracing::info!("users and roles are up to date again"),
                _ => {}
            }
        }
        pulled?;
        self.import_file().await
    }

    /// Installs the store's current snapshot.
    async fn pull(&self) -> Result<(), StoreError> {
        let known = self.sources.inputs().snapshot;
        // The newer rows are not enough if rows were deleted or the store has lost changes. The digest reveals both.
        for start in [known.clone(), Arc::default()] {
            let Page { revision, digest, rows, .. } = self.read_from(start.revision + 1).await?;
            if (revision, &digest) == (known.revision, &known.digest) {
                return Ok(());
            }
            let install = move |sources: &Sources| {
                let snapshot = start.with_rows(revision, digest, rows);
                snapshot.is_intact().then(|| sources.install(snapshot, None))
            };
            if self.blocking(install).await.is_some() {
                return Ok(());
            }
        }
        Err(StoreError::Unavailable("the entries that it returned do not match their digest".to_owned()))
    }

    /// Concatenates all pages. A row that changes meanwhile appears again on a later page.
    async fn read_from(&self, mut from: i64) -> Result<Page, StoreError> {
        let mut rows = Vec::new();
        for _ in 0..PAGE_COUNT_MAX {
            let mut page = self.store.read(from).await?;
            rows.append(&mut page.rows);
            let Some(next) = page.next else { return Ok(Page { rows, ..page }) };
            from = next;
        }
        Err(StoreError::Conflict)
    }

    /// Commits the edits of the users file, if they are due.
    async fn import_file(&self) -> Result<(), StoreError> {
        let inputs = self.sources.inputs();
        if inputs.import_at_ns.is_none_or(|due_ns| due_ns > self.sources.clock.monotonic_ns()) {
            return Ok(());
        }
        let file = inputs.file.clone();
        let plan = move |sources: &Sources| {
            // The watcher may not have noticed yet that the file has changed again.
            sources.reload_file();
            Arc::ptr_eq(&inputs.file, &sources.inputs().file).then(|| {
                let (rows, ignored) = inputs.merged().expect("only a valid merge becomes due");
                (inputs.snapshot.plan(rows), ignored)
            })
        };
        let Some((plan, ignored)) = self.blocking(plan).await else { return Ok(()) };
        let entries: usize = plan.0.iter().map(|write| write.rows.len()).sum();
        match self.commit(plan, Some(file.clone())).await {
            Err(StoreError::Rejected(reason)) => {
                tracing::error!("the edits of the users file apply to this broker only: {reason}");
                let cancel = move |it: &mut sources::Inputs| {
                    it.import_at_ns = it.import_at_ns.filter(|_| !Arc::ptr_eq(&it.file, &file));
                };
                self.blocking(|sources| sources.update(cancel)).await;
                return Ok(());
            }
            committed => committed?,
        }
        tracing::info!(entries, "merged the users file into the cluster's users and roles");
        if let Some(notes) = ignored.chunks(LOGGED_NOTE_COUNT_MAX).next() {
            tracing::warn!(
                count = ignored.len(),
                "parts of the users file have no effect: {}",
                notes.join("; ")
            );
        }
        Ok(())
    }

    async fn commit(
        &self,
        (writes, result): (Vec<Write>, Snapshot),
        merged_file: Option<Arc<Entries>>,
    ) -> Result<(), StoreError> {
        for write in writes {
            self.store.write(write).await?;
        }
        self.blocking(|sources| sources.install(result, merged_file)).await;
        Ok(())
    }

    /// Commits a change and puts it into effect on this broker.
    pub(crate) async fn change(self: Arc<Self>, edit: Edit, is_standalone: bool) -> Result<(), AccessError> {
        let started_ns = self.sources.clock.monotonic_ns();
        let exclusive = self.executor.timeout(CHANGE_TIMEOUT, self.exclusive.clone().lock_owned()).await;
        let exclusive = exclusive.ok_or(AccessError::Busy("other changes are still in progress"))?;
        // A task of its own keeps the lock until the end, even if the client disconnects.
        let this = Arc::clone(&self);
        let task = async move {
            let _exclusive = exclusive;
            loop {
                match this.try_change(edit.clone(), is_standalone).await {
                    outcome if this.elapsed(started_ns) >= CHANGE_TIMEOUT => return outcome,
                    Err(AccessError::Store(StoreError::Conflict)) => {}
                    Err(AccessError::Store(StoreError::Unavailable(_)) | AccessError::Busy(_)) => {
                        this.executor.sleep(RETRY_PAUSE).await;
                    }
                    outcome => return outcome,
                }
            }
        };
        self.executor.complete(task).await
    }

    async fn try_change(&self, edit: Edit, is_standalone: bool) -> Result<(), AccessError> {
        self.blocking(Sources::reload_file).await;
        self.synchronize().await.map_err(|error| match error {
            // The uncertain write was an import, not this change.
            StoreError::OutcomeUnknown(reason) => StoreError::Unavailable(reason),
            error => error,
        })?;
        let inputs = self.sources.inputs();
        if inputs.import_at_ns.is_some() {
            return Err(AccessError::Busy("the users file is being edited"));
        }
        if is_standalone && self.try_change_file(edit.clone()).await? {
            return Ok(());
        }
        let plan = move |_: &Sources| {
            let rows = edited_rows(inputs.snapshot.parse().map_err(AccessError::Invalid)?, &*edit)?;
            Ok::<_, AccessError>(inputs.snapshot.plan(rows))
        };
        Ok(self.commit(self.blocking(plan).await?, None).await?)
    }

    /// Makes the change in the users file if that is writable and complete, so that it stays complete for the commands
    /// and scripts that read it. Returns false otherwise.
    async fn try_change_file(&self, edit: Edit) -> Result<bool, AccessError> {
        let change = move |sources: &Sources| {
            let is_mirrored =
                sources.users_file().is_some_and(Path::exists) && sources.inputs().is_mirrored();
            is_mirrored.then(|| sources.edit_file(&*edit))
        };
        match self.blocking(change).await {
            None | Some(Err(AccessError::File { .. })) => Ok(false),
            Some(Err(error)) => Err(error),
            Some(Ok(())) => {
                // The change is durable and in effect. If the import fails, the next poll repeats it.
                let _ = self.import_file().await;
                Ok(true)
            }
        }
    }
}
