//! Reads and verifies the contents of a backup: the hash of each chunk, the checksum of each table, and the checksum
//! chain of the log from the snapshot to the cut.
//!
//! ```text
//! entry   0 term u64   8 first position i64   16 record count u32   20 length u32   24 records or Raft data
//!         little-endian; the rest of an entry's header is derived from the previous entry
//! ```

use std::sync::atomic::Ordering;

use tidemill_core::ids::PartitionId;
use tidemill_core::limits::JOURNAL_WRITE_BYTES_MAX;
use tidemill_engine::StateCheck;
use tidemill_journal::{
    ENTRY_HEADER_BYTES, EntryHeader, FORMAT_VERSION as LOG_FORMAT, Identity, LogPosition, chain_start,
};
use tidemill_partition::snapshot::{ROWS_VERSION as SNAPSHOT_FORMAT, SnapshotMeta};
use tidemill_record::{RecordView, compact};

use crate::chunk::Progress;
use crate::key::content_hash;
use crate::manifest::{Chunk, Complete, FORMAT, StoredSnapshot, parse, read};
use crate::{BackupError, BackupId, BackupMetadata, PartitionManifest, Store};

pub(crate) const STORED_HEADER_BYTES: usize = 24;

/// Appends the header fields that cannot be derived from the previous entry.
pub(crate) fn put_entry(header: &EntryHeader, out: &mut Vec<u8>) {
    out.extend_from_slice(&header.term.to_le_bytes());
    out.extend_from_slice(&header.first_position.to_le_bytes());
    out.extend_from_slice(&header.record_count.to_le_bytes());
    out.extend_from_slice(&(header.payload_bytes() as u32).to_le_bytes());
}

/// A log entry as it is stored in a backup.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredEntry<'a> {
    pub(crate) term: u64,
    pub(crate) first_position: i64,
    pub(crate) record_count: u32,
    pub(crate) payload: &'a [u8],
}

impl<'a> StoredEntry<'a> {
    pub(crate) fn of(header: &EntryHeader, payload: &'a [u8]) -> Self {
        let EntryHeader { term, first_position, record_count, .. } = *header;
        Self { term, first_position, record_count, payload }
    }

    /// Rebuilds the full header from the entry's index and the chain value of the previous entry.
    pub(crate) fn header(&self, identity: Identity, index: u64, chain_before: u64) -> EntryHeader {
        let mut header = EntryHeader {
            length: 0,
            checksum: 0,
            chain_before,
            identity,
            record_count: self.record_count,
            term: self.term,
            index,
            first_position: self.first_position,
        };
        header.seal(self.payload);
        header
    }

    /// Calls `visit` with each of its records. Raft's own entries have none.
    pub(crate) fn for_each_record(&self, visit: impl FnMut(&RecordView<'_>)) {
        if self.record_count > 0 {
            for_each_record(self.payload, visit);
        }
    }

    /// When its first record was written, epoch ms.
    pub(crate) fn time_ms(&self) -> Option<i64> {
        compact::first_timestamp(self.payload).filter(|_| self.record_count > 0)
    }
}

/// Calls `visit` with each record in the payload of an entry.
pub(crate) fn for_each_record(payload: &[u8], mut visit: impl FnMut(&RecordView<'_>)) {
    tidemill_record::records(&compact::expand(payload)).flatten().for_each(|record| visit(&record));
}

/// Decodes the entries of a chunk. Yields `None` and stops if it finds invalid data.
pub(crate) fn entries(mut bytes: &[u8]) -> impl Iterator<Item = Option<StoredEntry<'_>>> {
    std::iter::from_fn(move || {
        if bytes.is_empty() {
            return None;
        }
        let taken = take_entry(bytes).filter(|(entry, _)| has_valid_size(entry));
        bytes = taken.map_or(&[], |(_, rest)| rest);
        Some(taken.map(|(entry, _)| entry))
    })
}

/// Splits off the first entry; `None` if it is truncated.
fn take_entry(bytes: &[u8]) -> Option<(StoredEntry<'_>, &[u8])> {
    let (head, rest) = bytes.split_first_chunk::<STORED_HEADER_BYTES>()?;
    let word = |at: usize| u32::from_le_bytes(head[at..at + 4].try_into().expect("four bytes"));
    let long = |at: usize| u64::from_le_bytes(head[at..at + 8].try_into().expect("eight bytes"));
    let (payload, rest) = rest.split_at_checked(word(20) as usize)?;
    let first_position = long(8).cast_signed();
    Some((StoredEntry { term: long(0), first_position, record_count: word(16), payload }, rest))
}

fn has_valid_size(entry: &StoredEntry<'_>) -> bool {
    ENTRY_HEADER_BYTES + entry.payload.len() < JOURNAL_WRITE_BYTES_MAX
}

/// Receives the contents of a backed-up partition. The methods are called in the order of their declaration.
pub(crate) trait Target {
    /// Starts a log after `position` that leads up to the snapshot. Returns whether [`Self::entry`] wants its entries.
    fn unexported(&mut self, _position: LogPosition) -> Result<bool, BackupError> {
        Ok(false)
    }
    /// Starts the snapshot, if there is one.
    fn snapshot(&mut self, meta: &SnapshotMeta) -> Result<(), BackupError>;
    /// Adds complete rows to the snapshot.
    fn rows(&mut self, slice: &[u8]) -> Result<(), BackupError>;
    /// Starts the log after `position`.
    fn log(&mut self, position: LogPosition) -> Result<(), BackupError>;
    /// Appends an entry to the log.
    fn entry(&mut self, entry: StoredEntry<'_>) -> Result<(), BackupError>;
}

/// Discards all data.
pub(crate) struct Discard;

impl Target for Discard {
    fn unexported(&mut self, _: LogPosition) -> Result<bool, BackupError> {
        Ok(true)
    }
    fn snapshot(&mut self, _: &SnapshotMeta) -> Result<(), BackupError> {
        Ok(())
    }
    fn rows(&mut self, _: &[u8]) -> Result<(), BackupError> {
        Ok(())
    }
    fn log(&mut self, _: LogPosition) -> Result<(), BackupError> {
        Ok(())
    }
    fn entry(&mut self, _: StoredEntry<'_>) -> Result<(), BackupError> {
        Ok(())
    }
}

pub(crate) fn check_chunk(store: &Store, chunk: &Chunk, bytes: &[u8]) -> Result<(), BackupError> {
    if content_hash(store.key(), bytes) != chunk.hash || bytes.len() as u64 != chunk.bytes {
        return Err(BackupError::corrupt(&chunk.object(), "its content does not match its hash"));
    }
    Ok(())
}

pub(crate) fn chunk(store: &Store, chunk: &Chunk, progress: &Progress) -> Result<Vec<u8>, BackupError> {
    progress.check()?;
    let name = chunk.object();
    let bytes = store.require(&name)?;
    check_chunk(store, chunk, &bytes)?;
    progress.read_bytes.fetch_add(chunk.bytes, Ordering::Relaxed);
    Ok(bytes)
}

pub(crate) fn of_hex(text: &str) -> Option<Vec<u8>> {
    let pair = |at: usize| u8::from_str_radix(text.get(at..at + 2)?, 16).ok();
    (0..text.len()).step_by(2).map(pair).collect()
}

fn read_snapshot(
    store: &Store,
    name: &str,
    snapshot: &StoredSnapshot,
    target: &mut dyn Target,
    progress: &Progress,
) -> Result<LogPosition, BackupError> {
    let corrupt = |what: String| BackupError::corrupt(name, what);
    let meta = of_hex(&snapshot.head).and_then(|head| SnapshotMeta::take(snapshot.index, &head));
    let meta = meta.ok_or_else(|| corrupt("the snapshot header is invalid".to_owned()))?;
    target.snapshot(&meta)?;
    let mut check = StateCheck::default();
    for listed in &snapshot.rows {
        let rows = chunk(store, listed, progress)?;
        check.take(&rows).map_err(|error| corrupt(format!("{}: {error}", listed.object())))?;
        target.rows(&rows)?;
    }
    let difference = meta.has_comparable_digests().then(|| meta.first_difference(check.sums())).flatten();
    match difference {
        Some(table) => Err(corrupt(format!("the snapshot does not match the checksum of table {table}"))),
        None => Ok(meta.log_position()),
    }
}

/// Fails if this release cannot restore a partition.
pub(crate) fn check_formats(name: &str, manifest: &PartitionManifest) -> Result<(), BackupError> {
    let snapshot_format = manifest.snapshot.as_ref().map_or(0, |snapshot| snapshot.format);
    if manifest.format > FORMAT || manifest.log_format > LOG_FORMAT || snapshot_format > SNAPSHOT_FORMAT {
        return Err(BackupError::Unusable(format!("{name} was written by a later version of Tidemill")));
    }
    Ok(())
}

/// The position before the first entry of a log.
pub(crate) fn log_start(identity: Identity) -> LogPosition {
    LogPosition { index: 0, chain: Some(chain_start(identity)), term: 0, next_position: 1 }
}

/// The position after an entry of the object `name`.
pub(crate) fn end_of(name: &str, header: &EntryHeader) -> Result<LogPosition, BackupError> {
    let next_position =
        header.next_position().ok_or_else(|| BackupError::corrupt(name, "its record positions overflow"))?;
    Ok(LogPosition { index: header.index, chain: Some(header.checksum), term: header.term, next_position })
}

/// Reads and verifies one partition of a backup. Returns the end of its log.
pub(crate) fn read_partition(
    store: &Store,
    name: &str,
    manifest: &PartitionManifest,
    target: &mut dyn Target,
    progress: &Progress,
) -> Result<LogPosition, BackupError> {
    check_formats(name, manifest)?;
    let cut = manifest.cut;
    let identity = Identity { cluster: manifest.cluster_id, partition: cut.partition.get() };
    let read_log = |mut at: LogPosition, chunks: &[Chunk], target: &mut dyn Target| {
        for listed in chunks {
            let bytes = chunk(store, listed, progress)?;
            for found in entries(&bytes) {
                let found =
                    found.filter(|entry| entry.first_position == at.next_position && entry.term >= at.term);
                let entry = found.ok_or_else(|| {
                    BackupError::corrupt(&listed.object(), "it does not continue the preceding log")
                })?;
                let chain = at.chain.expect("the chain value is known from the start");
                at = end_of(name, &entry.header(identity, at.index + 1, chain))?;
                target.entry(entry)?;
            }
        }
        Ok::<_, BackupError>(at)
    };
    let mut unexported_end = None;
    if let Some(log) = &manifest.unexported {
        // No replica of a restored partition has the entry before this log, so its term is never compared.
        let (index, chain) = (log.first_index.saturating_sub(1), Some(log.chain_before));
        let start = LogPosition { index, chain, term: log.first_term, next_position: log.first_position };
        if target.unexported(start)? {
            unexported_end = Some(read_log(start, &log.chunks, target)?);
        }
    }
    let at = match &manifest.snapshot {
        Some(snapshot) => read_snapshot(store, name, snapshot, target, progress)?,
        None => log_start(identity),
    };
    if unexported_end.is_some_and(|end| (end.index, end.chain) != (at.index, at.chain)) {
        return Err(BackupError::corrupt(name, "the log does not lead to the snapshot"));
    }
    target.log(at)?;
    let at = read_log(at, &manifest.log, target)?;
    if (at.index, at.term, at.chain) != (cut.index, cut.term, Some(cut.chain)) {
        let (found, expected) = (at.index, cut.index);
        return Err(BackupError::corrupt(
            name,
            format!("the log ends at entry {found}, which does not match the expected entry {expected}"),
        ));
    }
    Ok(at)
}

/// The manifest of a partition of a complete backup.
pub(crate) fn manifest_of(
    store: &Store,
    id: BackupId,
    complete: &Complete,
    partition: PartitionId,
) -> Result<PartitionManifest, BackupError> {
    let name = id.partition(partition);
    let hash = complete.partitions.iter().find(|(known, _)| *known == partition).map(|(_, hash)| hash);
    let text = store.require(&name)?;
    if hash != Some(&content_hash(store.key(), &text)) {
        return Err(BackupError::corrupt(
            &name,
            "it does not match the hash recorded when the backup completed",
        ));
    }
    let manifest: PartitionManifest = parse(&name, &text)?;
    if manifest.cut.partition == partition {
        Ok(manifest)
    } else {
        Err(BackupError::corrupt(&name, "it belongs to another partition"))
    }
}

/// Reads the `complete` object of a backup, and fails if there is none.
pub(crate) fn complete_of(store: &Store, id: BackupId) -> Result<Complete, BackupError> {
    if let Some(complete) = read::<Complete>(store, &id.object("complete"))? {
        return Ok(complete);
    }
    let exists = read::<BackupMetadata>(store, &id.object("begun"))?.is_some();
    let why = if exists { "is not complete" } else { "does not exist" };
    Err(BackupError::Unusable(format!(
        "backup {id} {why}; run `tidemill backup list` to see the available backups"
    )))
}
