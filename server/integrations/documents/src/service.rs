//! The operations of a broker's API on documents, with their limits.

use std::collections::HashSet;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use aws_lc_rs::rand::{SecureRandom, SystemRandom};
use bytes::Bytes;
use tidemill_cluster::{ClusterView, Lineage, Problem};
use tidemill_core::ErrorContext;
use tidemill_core::background::locked;
use tidemill_core::ids::BrokerId;
use tidemill_core::metrics::{Gauge, Registry};
use tidemill_core::task::{Next, Task};
use tidemill_core::time::Clock;
use tidemill_objects::Location;

use crate::layout::{description_name, hex, sha256};
use crate::limits::{DOCUMENT_COUNT_MAX, LINK_MS_MAX};
use crate::quota::{Ledger, Usage};
use crate::relocation::check_not_lost;
use crate::{Document, DocumentError, DocumentStore, NewDocument, Page};

/// The time between two sweeps.
const SWEEP_INTERVAL: Duration = Duration::from_secs(60);
/// A bucket bills its listings, so that time is multiplied by the number of documents divided by this.
const SWEPT_DOCUMENTS_PER_INTERVAL: u64 = 2_000;
/// Other brokers may have filled the store since an older listing.
const LISTING_AGE_MAX_NS: u64 = 600_000_000_000;
/// The delay after a sweep has failed.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const CANDIDATE_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// A listing that took longer than this is not repeated for an upload until ten times its duration has passed.
const SLOW_LISTING_NS: u64 = 250_000_000;

/// The configuration of a broker's documents.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The store.
    pub location: Location,
    /// Whether the store is in the data directory, where it must leave space for the log.
    pub is_in_data_directory: bool,
    /// The data directory.
    pub data_dir: PathBuf,
    /// Whether the broker has a backup store.
    pub has_backups: bool,
    /// The size limit of one document.
    pub document_bytes: u64,
    /// The size limit of all documents together.
    pub quota_bytes: u64,
    /// The lifetime of documents that specify no expiry; `None` for no limit.
    pub lifetime_ms: Option<i64>,
}

/// The documents of a cluster, as one broker serves them.
pub struct Documents {
    store: DocumentStore,
    settings: Settings,
    view: Arc<ClusterView>,
    clock: Clock,
    ledger: Mutex<Ledger>,
    /// Held while an upload lists the store.
    listing: Mutex<()>,
    /// Uploads do not list the store before this time, on the monotonic clock.
    next_listing_ns: AtomicU64,
    /// The end of the last listing, on the same clock.
    listed_ns: AtomicU64,
    /// The identity with which the cluster has claimed the store.
    claimed: Mutex<Option<Lineage>>,
    /// The peers that are known to use the same store.
    sharing: Mutex<HashSet<BrokerId>>,
    count_gauge: Gauge,
    bytes_gauge: Gauge,
}

fn random<const N: usize>() -> Result<[u8; N], DocumentError> {
    let mut bytes = [0; N];
    let filled = SystemRandom::new().fill(&mut bytes);
    filled
        .map(|()| bytes)
        .map_err(|_| DocumentError::Unavailable("the system provides no random numbers".into()))
}

/// A UUID of version 4.
fn random_id() -> Result<String, DocumentError> {
    let mut bytes = random::<16>()?;
    (bytes[6], bytes[8]) = ((bytes[6] & 0x0f) | 0x40, (bytes[8] & 0x3f) | 0x80);
    Ok([0..4, 4..6, 6..8, 8..10, 10..16].map(|range| hex(&bytes[range])).join("-"))
}

fn not_found(id: &str) -> DocumentError {
    DocumentError::NotFound(id.chars().take(crate::limits::ID_BYTES_MAX).collect())
}

impl Documents {
    /// Opens the store, and sweeps it periodically until the result is dropped.
    ///
    /// # Errors
    /// The location or the credentials cannot be used, or a thread cannot be started.
    pub fn start(
        settings: Settings,
        view: Arc<ClusterView>,
        clock: Clock,
        registry: &Registry,
    ) -> Result<Arc<Self>, DocumentError> {
        let quota =
            registry.gauge("tidemill_documents_quota_bytes", "Size limit of all documents together.", &[]);
        quota.set(i64::try_from(settings.quota_bytes).unwrap_or(i64::MAX));
        let documents = Arc::new(Self {
            store: DocumentStore::open(&settings.location)?,
            settings,
            view,
            clock,
            ledger: Mutex::default(),
            listing: Mutex::default(),
            next_listing_ns: AtomicU64::new(0),
            listed_ns: AtomicU64::new(0),
            claimed: Mutex::default(),
            sharing: Mutex::default(),
            count_gauge: registry.gauge("tidemill_documents", "Documents in the document store.", &[]),
            bytes_gauge: registry.gauge(
                "tidemill_documents_bytes",
                "Size of all documents in the document store.",
                &[],
            ),
        });
        let mut is_failing = false;
        let task = Task::start_for("document-sweep", &documents, move |documents| {
            if documents.view.candidate().is_some() {
                return Next::After(CANDIDATE_POLL_INTERVAL);
            }
            let result = documents.maintain();
            match &result {
                Err(error) if !is_failing => tracing::warn!("cannot maintain the document store: {error}"),
                Ok(()) if is_failing => tracing::info!("the document store is available again"),
                _ => {}
            }
            is_failing = result.is_err();
            Next::After(if is_failing { RETRY_INTERVAL } else { documents.sweep_interval() })
        });
        task.context("cannot start a thread")?;
        Ok(documents)
    }

    /// The size limit of one document.
    pub fn document_bytes(&self) -> u64 {
        self.settings.document_bytes
    }

    /// The store, for a backup.
    ///
    /// # Errors
    /// It is not the store of the other running brokers, so it may lack their documents.
    pub fn store(&self) -> Result<&DocumentStore, DocumentError> {
        self.recheck_owner()?;
        locked(&self.sharing).clear();
        self.check_sharing(&self.peers()).map(|()| &self.store)
    }

    /// The store, for the log archive, and the ID under which it has this cluster's changes.
    ///
    /// # Errors
    /// It belongs to another cluster, or fails.
    pub fn changed_store(&self) -> Result<(&DocumentStore, u64), DocumentError> {
        self.check_owner().map(|()| (&self.store, self.view.cluster_id()))
    }

    fn now_ms(&self) -> i64 {
        self.clock.wall().ms()
    }

    fn registration(&self, broker: BrokerId) -> String {
        format!("brokers/{:016x}-{broker}", self.view.cluster_id())
    }

    /// Claims a shared store before its first use, and again when an upgrade has given the cluster its ID.
    fn check_owner(&self) -> Result<(), DocumentError> {
        let no_cluster = || DocumentError::Unavailable("this broker belongs to no cluster yet".into());
        let lineage = self.view.lineage().ok_or_else(no_cluster)?;
        if self.settings.is_in_data_directory || locked(&self.claimed).as_ref() == Some(&lineage) {
            return Ok(());
        }
        let result = check_not_lost(&self.settings.data_dir, &self.settings.location, &self.store)
            .and_then(|()| self.store.claim(&lineage));
        let refusal = result
            .as_ref()
            .err()
            .filter(|it| matches!(it, DocumentError::Foreign { .. } | DocumentError::Corrupt(_)));
        self.view.problems().set(Problem::DocumentStore, refusal.map(ToString::to_string));
        result.and_then(|()| crate::record_location(&self.settings.data_dir, &self.settings.location))?;
        *locked(&self.claimed) = Some(lineage);
        Ok(())
    }

    /// Like [`Self::check_owner`], but also notices a store that has lost its contents since.
    fn recheck_owner(&self) -> Result<(), DocumentError> {
        let Settings { data_dir, location, is_in_data_directory, .. } = &self.settings;
        if !is_in_data_directory
            && let Err(DocumentError::Corrupt(_)) = check_not_lost(data_dir, location, &self.store)
        {
            locked(&self.claimed).take();
        }
        self.check_owner()
    }

    /// Keeps a copy from deleting the documents of its original.
    fn check_deletion(&self) -> Result<(), DocumentError> {
        self.check_owner()?;
        let is_other = |user: &Lineage| user.log_id != self.view.cluster_id();
        if self.view.is_copy()
            && !self.settings.is_in_data_directory
            && self.store.users()?.iter().any(is_other)
        {
            let reason = "This restored cluster shares its document store with the original, so it deletes no documents until \
                          `tidemill cluster replace-original`";
            return Err(DocumentError::NoStore(reason.to_owned()));
        }
        Ok(())
    }

    /// Lets the log archive find a document that was stored or deleted.
    fn note_change(&self, description: &str) -> Result<(), DocumentError> {
        match self.settings.has_backups && self.view.settings().current().backup_log {
            true => self.store.note_change(self.view.cluster_id(), description, self.now_ms()),
            false => Ok(()),
        }
    }

    /// A store that is half full is swept often, because sweeps also find the uploads of the other brokers.
    fn sweep_interval(&self) -> Duration {
        let (stored, is_bucket) =
            (locked(&self.ledger).stored, matches!(self.settings.location, Location::Bucket { .. }));
        let factor = if is_bucket && stored.bytes < self.settings.quota_bytes / 2 { stored.count } else { 0 };
        SWEEP_INTERVAL * (factor.min(DOCUMENT_COUNT_MAX) / SWEPT_DOCUMENTS_PER_INTERVAL).max(1) as u32
    }

    fn maintain(&self) -> Result<(), DocumentError> {
        self.recheck_owner()?;
        self.store.objects.has_conditional_writes()?;
        let name = self.registration(self.view.broker_id());
        if !self.settings.is_in_data_directory && self.store.objects.find(&name)?.is_none() {
            self.store
                .objects
                .overwrite(&name, Bytes::from_static(b"This broker uses this document store.\n"))?;
        }
        self.list_with(|store, _| store.sweep(self.clock.steady_wall().ms()))
    }

    fn update_ledger<T>(&self, update: impl FnOnce(&mut Ledger) -> T) -> T {
        let mut ledger = locked(&self.ledger);
        let result = update(&mut ledger);
        self.count_gauge.set(ledger.stored.count as i64);
        self.bytes_gauge.set(ledger.stored.bytes as i64);
        result
    }

    fn list_with(
        &self,
        list: impl FnOnce(&DocumentStore, i64) -> Result<Usage, DocumentError>,
    ) -> Result<(), DocumentError> {
        let uploaded = locked(&self.ledger).uploaded;
        let usage = list(&self.store, self.now_ms())?;
        self.update_ledger(|ledger| ledger.set_measured(usage, uploaded));
        self.listed_ns.store(self.clock.monotonic_ns(), Ordering::Relaxed);
        Ok(())
    }

    /// The other members of the cluster.
    fn peers(&self) -> Vec<BrokerId> {
        let brokers = self.view.map().placement().brokers().to_vec();
        brokers.into_iter().filter(|broker| *broker != self.view.broker_id()).collect()
    }

    /// Refuses to store a document that a running broker could not serve, or that a backup would not include.
    fn check_cluster(&self, peers: &[BrokerId]) -> Result<(), DocumentError> {
        self.check_owner()?;
        self.check_sharing(peers)
    }

    fn check_sharing(&self, peers: &[BrokerId]) -> Result<(), DocumentError> {
        for peer in peers.iter().filter(|peer| self.view.is_reachable_broker(**peer)) {
            let is_known = locked(&self.sharing).contains(peer);
            if !is_known && self.store.objects.find(&self.registration(*peer))?.is_none() {
                let message = format!(
                    "broker {peer} has not registered in it; all brokers need the same --document-store, and a directory \
                     must be shared between their machines"
                );
                return Err(DocumentError::Unavailable(message.into()));
            }
            locked(&self.sharing).insert(*peer);
        }
        Ok(())
    }

    /// Reserves space for an upload. It lists the store first if the estimate could be wrong.
    fn reserve(&self, bytes: u64, broker_count: u64) -> Result<(), DocumentError> {
        if self.settings.is_in_data_directory && self.view.is_disk_full() {
            return Err(DocumentError::Full("The disk of the data directory is nearly full".to_owned()));
        }
        let quota_bytes = self.settings.quota_bytes;
        let is_recent =
            || self.clock.monotonic_ns() < self.listed_ns.load(Ordering::Relaxed) + LISTING_AGE_MAX_NS;
        let is_certain = || {
            (broker_count == 1 || is_recent())
                && locked(&self.ledger).is_certain(bytes, quota_bytes, broker_count)
        };
        if !is_certain() {
            let _listing = locked(&self.listing);
            let start_ns = self.clock.monotonic_ns();
            if start_ns >= self.next_listing_ns.load(Ordering::Relaxed) && !is_certain() {
                self.list_with(DocumentStore::measure)?;
                let duration_ns = self.clock.monotonic_ns() - start_ns;
                if duration_ns > SLOW_LISTING_NS {
                    self.next_listing_ns.store(start_ns + 10 * duration_ns, Ordering::Relaxed);
                }
            }
        }
        let mut ledger = locked(&self.ledger);
        if !ledger.has_space(bytes, quota_bytes) {
            return Err(DocumentError::Full(format!(
                "The document store is full: its limits are {quota_bytes} bytes and {DOCUMENT_COUNT_MAX} documents. Delete \
                 documents, or raise --document-store-bytes"
            )));
        }
        ledger.reserved.add(Usage::of(bytes));
        Ok(())
    }

    /// Stores a document durably.
    ///
    /// # Errors
    /// It is invalid or too large, its id is in use, or the store is full or unavailable.
    pub fn create(&self, new: NewDocument) -> Result<Document, DocumentError> {
        let (now_ms, bytes, limit) = (self.now_ms(), new.content.len() as u64, self.settings.document_bytes);
        new.validate(now_ms)?;
        if bytes > limit {
            return Err(DocumentError::TooLarge { bytes, limit });
        }
        let peers = self.peers();
        self.check_cluster(&peers)?;
        let NewDocument { tenant, id, mut metadata, content } = new;
        if let Some(id) = &id {
            if !self.store.objects.has_conditional_writes()? {
                return Err(DocumentError::Invalid(
                    "The document store ignores conditional writes, so it cannot keep a documentId unique; leave it out"
                        .to_owned(),
                ));
            }
            self.store.remove_if(&description_name(&tenant, id), |document| document.is_expired(now_ms))?;
        }
        let id = id.map_or_else(random_id, Ok)?;
        if metadata.file_name.is_empty() {
            metadata.file_name.clone_from(&id);
        }
        metadata.expires_ms =
            metadata.expires_ms.or(self.settings.lifetime_ms.map(|lifetime_ms| now_ms + lifetime_ms));
        let nonce = u64::from_le_bytes(random()?);
        let document = Document { tenant, id, content_hash: sha256(&content), bytes, nonce, metadata };

        self.reserve(bytes, peers.len() as u64 + 1)?;
        let inserted = self.store.insert(&document, content);
        self.update_ledger(|ledger| {
            ledger.reserved.subtract(Usage::of(bytes));
            if matches!(inserted, Ok(true)) {
                ledger.stored.add(Usage::of(bytes));
                ledger.uploaded.add(Usage::of(bytes));
            }
        });
        if !inserted? {
            return Err(DocumentError::AlreadyExists(document.id));
        }
        // The volume may have been unmounted since the last sweep.
        if let Location::Folder(_) = self.settings.location {
            self.recheck_owner()?;
        }
        self.note_change(&document.description_name()).map(|()| document)
    }

    /// Finds a document. The hash proves that the caller has its reference, and has not just guessed its id.
    ///
    /// # Errors
    /// It does not exist, the hash is missing or wrong, or the store fails.
    pub fn find(
        &self,
        tenant: &str,
        id: &str,
        content_hash: Option<&str>,
    ) -> Result<Document, DocumentError> {
        self.check_owner()?;
        let document = self.store.describe(&description_name(tenant, id))?;
        let document =
            document.filter(|document| !document.is_expired(self.now_ms())).ok_or_else(|| not_found(id))?;
        let fault = match content_hash.filter(|hash| !hash.is_empty()) {
            // Hashes of both are compared, so that the response time does not reveal a matching prefix.
            Some(hash) if sha256(hash.as_bytes()) == sha256(document.content_hash.as_bytes()) => {
                return Ok(document);
            }
            Some(_) => "The contentHash does not match",
            None => "No contentHash provided for",
        };
        Err(DocumentError::Invalid(format!(
            "{fault} the document with id '{id}'; use the one in its reference"
        )))
    }

    /// Reads and verifies a document's content.
    ///
    /// # Errors
    /// It was deleted or is corrupt, or the store fails.
    pub fn read(&self, document: &Document) -> Result<Bytes, DocumentError> {
        self.store.content(document)?.ok_or_else(|| not_found(&document.id))
    }

    /// Creates a download URL whose response has these two headers. Returns it with its expiry, in epoch milliseconds.
    ///
    /// # Errors
    /// The lifetime is out of range, or the store is not a bucket.
    pub fn link(
        &self,
        document: &Document,
        lifetime_ms: i64,
        (content_type, disposition): (&str, &str),
    ) -> Result<(String, i64), DocumentError> {
        if !(1..=LINK_MS_MAX).contains(&lifetime_ms) {
            return Err(DocumentError::Invalid(format!(
                "The timeToLive must be between 1 and {LINK_MS_MAX} milliseconds"
            )));
        }
        let now_ms = self.now_ms();
        let remaining_ms = document.metadata.expires_ms.map_or(i64::MAX, |expires_ms| expires_ms - now_ms);
        // S3 counts in seconds.
        let seconds = (lifetime_ms.min(remaining_ms) / 1000).max(1);
        let query = [("response-content-type", content_type), ("response-content-disposition", disposition)];
        let url = self.store.objects.signed_url(
            &document.content_name(),
            Duration::from_secs(seconds as u64),
            &query,
        )?;
        let no_links = "Links are available only if --document-store is in S3 or Google Cloud Storage; \
                        download the document instead";
        let (url, lifetime) = url.ok_or_else(|| DocumentError::Invalid(no_links.to_owned()))?;
        Ok((url, (now_ms / 1000 + lifetime.as_secs() as i64) * 1000))
    }

    /// Deletes a document, even a corrupt one.
    ///
    /// # Errors
    /// It does not exist, or the store fails.
    pub fn delete(&self, tenant: &str, id: &str) -> Result<(), DocumentError> {
        self.check_deletion()?;
        let name = description_name(tenant, id);
        let removed = match self.store.remove_if(&name, |_| true) {
            // The sweep removes the content.
            Err(DocumentError::Corrupt(_)) => {
                self.store.objects.remove_durably(&name)?;
                return self.note_change(&name);
            }
            removed => removed?,
        };
        let document =
            removed.filter(|document| !document.is_expired(self.now_ms())).ok_or_else(|| not_found(id))?;
        self.update_ledger(|ledger| ledger.stored.subtract(Usage::of(document.bytes)));
        self.note_change(&name)
    }

    /// Lists the documents of all tenants after a cursor, which is empty for the first page.
    ///
    /// # Errors
    /// The store fails.
    pub fn list(&self, after: &str) -> Result<Page, DocumentError> {
        self.check_owner()?;
        self.store.page(after, self.now_ms())
    }

    /// Deletes the documents of all tenants.
    ///
    /// # Errors
    /// The store fails.
    pub fn purge(&self) -> Result<(), DocumentError> {
        self.check_deletion()?;
        self.store.clear()?;
        self.list_with(DocumentStore::measure)
    }
}
