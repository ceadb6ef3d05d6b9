//! Checks in rounds that the newest backup of a cluster and the archived log after it can be restored.
//!
//! An *inspection* reads the backup's manifests and compares them with a listing of the chunks, which finds missing
//! objects. One broker also reads the content of chunks and pieces, and flags the corrupt ones for all others.

use std::collections::HashMap;

use tidemill_core::ids::PartitionId;

use crate::archive::{ArchivedDocument, Piece, decode, find_missing, list_documents};
use crate::content::check_chunk;
use crate::inventory::{Inventory, chunks_of, clear_flag, name_hash, set_flag, unless_deleted};
use crate::manifest::{Chunk, Complete, Order};
use crate::restore_point::gap_text;
use crate::{BackupError, BackupId, Store, StoreContents};

/// The number of objects in one response to a listing.
const PAGE_OBJECT_COUNT: usize = 1000;

/// The average cost of one round.
#[derive(Clone, Copy, Debug)]
pub struct ScrubRate {
    /// Requests for inspections. A large backup is inspected less often.
    pub request_count: usize,
    /// Bytes of objects that are new or have changed.
    pub bytes: u64,
    /// Each object counts as at least this many bytes.
    pub object_bytes_min: u64,
    /// An object that was verified before counts this many times.
    pub repeat_factor: u64,
}

impl Default for ScrubRate {
    fn default() -> Self {
        Self { request_count: 16, bytes: 64 << 20, object_bytes_min: 128 << 10, repeat_factor: 64 }
    }
}

/// The result of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Findings {
    /// Why the newest backup cannot be restored.
    pub backup: Option<String>,
    /// Describes a gap in the archived log after it.
    pub log: Option<String>,
    /// Whether there may be a gap, which the next round will confirm or rule out.
    pub needs_confirmation: bool,
}

/// The last inspection.
struct Inspection {
    backup: (BackupId, Order),
    chunks: Vec<Chunk>,
    inventory: Inventory,
    fault: Option<String>,
    /// The round in which it is repeated.
    due_round: u64,
}

/// An object whose content can be verified.
#[derive(Clone, Copy)]
enum Content<'a> {
    Chunk(&'a Chunk),
    Piece(&'a Piece),
    Document(&'a ArchivedDocument),
}

impl Content<'_> {
    fn name(self) -> String {
        match self {
            Self::Chunk(chunk) => chunk.object(),
            Self::Piece(piece) => piece.object(),
            Self::Document(document) => document.object.clone(),
        }
    }

    /// An object that has disappeared passes: the next listing shows whether it is still needed.
    fn verify(self, store: &Store) -> Result<(), BackupError> {
        let Some(bytes) = store.get(&self.name())? else { return Ok(()) };
        match self {
            Self::Chunk(chunk) => check_chunk(store, chunk, &bytes),
            Self::Piece(piece) => decode(piece, &bytes).map(drop),
            Self::Document(_) => Ok(()),
        }
    }
}

/// The state of one broker's checks.
#[derive(Default)]
pub struct Scrubber {
    rate: ScrubRate,
    round: u64,
    inspection: Option<Inspection>,
    /// The version of each needed object when it was last read, and that round, by the hash of its name.
    verified: HashMap<u64, ((u64, i64), u64)>,
    /// The cost of earlier rounds beyond their budget. It never delays new or changed objects.
    debt: u64,
    /// The backup whose objects the last round has read.
    sampled: Option<(BackupId, Order)>,
    /// The first missing entry of each partition in the last round.
    gaps: Vec<(PartitionId, u64)>,
}

impl Scrubber {
    /// A scrubber that has verified nothing yet.
    pub fn new(rate: ScrubRate) -> Self {
        Self { rate, ..Self::default() }
    }

    /// Runs one round for the current contents of the store. With `reads_content`, it also verifies some objects.
    ///
    /// # Errors
    /// The store fails.
    pub fn run_round(
        &mut self,
        store: &Store,
        stored: &StoreContents,
        reads_content: bool,
    ) -> Result<Findings, BackupError> {
        self.round += 1;
        let Some((id, complete)) = stored.bases.first() else {
            return Ok(Findings { backup: stored.unreadable.clone(), ..Findings::default() });
        };
        let is_current = |it: &Inspection| it.backup == (*id, complete.order()) && self.round < it.due_round;
        let mut inspection = match self.inspection.take().filter(is_current) {
            Some(inspection) => inspection,
            None => self.inspect(store, *id, complete)?,
        };
        let documents =
            list_documents(store, complete.cluster_id, complete.needs_log_after(PartitionId::CATALOG))?;
        let has_changed_flags =
            reads_content && self.verify_some(store, stored, complete, (&inspection, &documents))?;
        let (documents, inventory) = &documents;
        let lost_document = documents.iter().find(|it| !inventory.has(&it.object));
        let lost_document =
            lost_document.map(|it| format!("the archived document {} has failed verification", it.object));
        let (mark, indexes) = (
            stored.archive.mark(PartitionId::CATALOG),
            complete.needs_log_after(PartitionId::CATALOG)..=u64::MAX,
        );
        let lost_document = lost_document
            .or_else(|| Some(find_missing(documents, mark, indexes, complete.began_ms)?.1.to_string()));
        if has_changed_flags {
            inspection = self.inspect(store, *id, complete)?;
        }
        let backup = stored.unreadable.clone().or_else(|| inspection.fault.clone());
        self.inspection = Some(inspection);

        // One listing can miss pieces that are being written or merged.
        let gaps = stored.archive.marked_gaps(complete);
        let starts = gaps.iter().map(|(partition, entries)| (*partition, *entries.start())).collect();
        let earlier = std::mem::replace(&mut self.gaps, starts);
        let confirmed =
            gaps.iter().find(|(partition, entries)| earlier.contains(&(*partition, *entries.start())));
        Ok(Findings {
            backup,
            log: confirmed.map(|(partition, entries)| gap_text(*partition, entries)).or(lost_document),
            needs_confirmation: has_changed_flags || (earlier.is_empty() && !gaps.is_empty()),
        })
    }

    fn inspect(&self, store: &Store, id: BackupId, complete: &Complete) -> Result<Inspection, BackupError> {
        let inventory = Inventory::of_chunks(store)?;
        let (fault, chunks) = match chunks_of(store, id)? {
            Ok(chunks) => (inventory.first_fault(&chunks), chunks),
            Err(error) => (Some(error), Vec::new()),
        };
        let fault =
            unless_deleted(store, id, fault)?.map(|error| format!("backup {id} is unusable: {error}"));
        let request_count = complete.partitions.len() + inventory.count() / PAGE_OBJECT_COUNT + 3;
        let due_round = self.round + request_count.div_ceil(self.rate.request_count.max(1)) as u64;
        Ok(Inspection { backup: (id, complete.order()), chunks, inventory, fault, due_round })
    }

    /// Reads new and changed objects, and then those that were verified longest ago. Returns whether a flag has changed.
    fn verify_some(
        &mut self,
        store: &Store,
        stored: &StoreContents,
        complete: &Complete,
        (inspection, (documents, of_documents)): (&Inspection, &(Vec<ArchivedDocument>, Inventory)),
    ) -> Result<bool, BackupError> {
        let chunks = inspection.chunks.iter().map(|chunk| (Content::Chunk(chunk), &inspection.inventory));
        let archive = &stored.archive;
        let pieces = archive.pieces_after(complete).map(|piece| (Content::Piece(piece), &archive.inventory));
        let mut needed = HashMap::new();
        let documents = documents.iter().map(|document| (Content::Document(document), of_documents));
        for (content, inventory) in chunks.chain(pieces).chain(documents) {
            let name = content.name();
            if let Some(version) = inventory.version(&name) {
                needed.insert(name_hash(&name), (content, version, inventory.is_flagged(&name)));
            }
        }
        self.verified.retain(|hash, _| needed.contains_key(hash));
        let priority = |(hash, (_, version, _)): (&u64, &(Content<'_>, (u64, i64), bool))| {
            let known = self.verified.get(hash);
            (known.is_some_and(|it| it.0 == *version), known.map_or(0, |it| it.1), *hash)
        };
        let mut queue: Vec<(bool, u64, u64)> = needed.iter().map(priority).collect();
        queue.sort_unstable();
        // The debt of a large object can last for many rounds. A new backup relies on the older objects at once.
        if self.sampled.replace(inspection.backup) != Some(inspection.backup) {
            self.debt = 0;
        }

        let (mut spent, mut has_changed_flags, mut is_suspicious) = (0, false, false);
        for (is_repeated, _, hash) in queue {
            let is_slow = is_repeated && !is_suspicious;
            if spent + if is_slow { self.debt } else { 0 } >= self.rate.bytes {
                break;
            }
            let (content, version, is_flagged) = needed[&hash];
            // A second read rules out a fault in transit.
            let result = content.verify(store).or_else(|error| match error {
                BackupError::Store { .. } => Err(error),
                _ if error.is_unreadable() => Err(error),
                _ => content.verify(store),
            });
            let result = BackupError::of_object(result)?;
            let is_unreadable = result.as_ref().is_err_and(BackupError::is_unreadable);
            // The cause, such as a lifecycle rule, usually affects other objects too, so verify them all again.
            if is_unreadable && !is_flagged && is_slow {
                self.verified.retain(|_, (_, round)| *round == self.round);
                (spent, self.debt, is_suspicious) = (0, 0, true);
            }
            let bytes = if is_unreadable { 0 } else { version.0 }.max(self.rate.object_bytes_min);
            spent += bytes * if is_slow && !is_suspicious { self.rate.repeat_factor } else { 1 };
            match &result {
                Err(error) if !is_flagged => set_flag(store, &content.name(), error)?,
                Ok(()) if is_flagged => clear_flag(store, &content.name())?,
                _ => {}
            }
            has_changed_flags |= result.is_err() != is_flagged;
            self.verified.insert(hash, (version, self.round));
        }
        self.debt = (self.debt + spent).saturating_sub(self.rate.bytes);
        Ok(has_changed_flags)
    }
}
