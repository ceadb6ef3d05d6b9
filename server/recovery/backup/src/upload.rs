//! Uploads a running partition: its newest snapshot, and the log up to the cut from there, or from a lagging sink.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidemill_core::ids::PartitionId;
use tidemill_core::io::Files;
use tidemill_core::{Cause, ContextError, ErrorContext};
use tidemill_engine::table::SnapshotRows;
use tidemill_journal::{FORMAT_VERSION as LOG_FORMAT, Identity, JournalHandle, LogHold, ReadError, checksum};
use tidemill_partition::snapshot::{OpenSnapshot, ROWS_VERSION as SNAPSHOT_FORMAT, open_up_to};

pub use crate::chunk::Progress;
use crate::chunk::{Sender, send_all};
use crate::content::put_entry;
use crate::key::hex;
use crate::limits::BACKUP_LOG_BYTES_MAX;
use crate::manifest::{Chunk, FORMAT, StoredSnapshot, UnexportedLog};
use crate::{BackupError, Cut, PartitionManifest, Store};

/// The data of a partition that is being backed up. It pins the snapshots and the log until it is dropped.
pub struct Source {
    files: Arc<dyn Files>,
    journal: JournalHandle,
    cluster_id: u64,
    cut: Cut,
    /// Newest first.
    snapshots: Vec<OpenSnapshot>,
    /// The first entry that a sink with backpressure has not exported.
    first_unexported: u64,
    hold: LogHold,
}

impl Source {
    /// Opens the snapshots in `directory` and pins the log, so that compaction cannot remove them.
    ///
    /// # Errors
    /// The snapshots cannot be opened, or the log after them was compacted.
    pub fn open(
        files: Arc<dyn Files>,
        directory: &Path,
        journal: JournalHandle,
        cluster_id: u64,
        cut: Cut,
    ) -> Result<Self, BackupError> {
        let partition = format!("partition {}", cut.partition);
        let hold = journal.hold(journal.first_index(), BACKUP_LOG_BYTES_MAX, false);
        let identity = Identity { cluster: cluster_id, partition: cut.partition.get() };
        let mut snapshots = open_up_to(&*files, directory, identity, cut.index).context(&partition)?;
        let first = journal.first_index();
        snapshots.retain(|snapshot| snapshot.index() + 1 >= first);
        if snapshots.is_empty() && first > 1 {
            let reason = "no snapshot is recent enough for the retained log; try again";
            return Err(BackupError::local(format!("{partition}: {reason}")));
        }
        let first_unexported = journal.first_needed_index().unwrap_or(u64::MAX);
        hold.move_to(snapshots.last().map_or(1, |snapshot| snapshot.index() + 1).min(first_unexported));
        Ok(Self { files, journal, cluster_id, cut, snapshots, first_unexported, hold })
    }

    /// Includes the log after this entry, if the partition still has it. A restored history continues from there.
    pub fn include_log_after(&mut self, index: u64) {
        let has_snapshot = self.snapshots.iter().any(|snapshot| snapshot.index() <= index);
        if !has_snapshot {
            self.hold.move_to(self.journal.first_index());
        }
        if has_snapshot || self.journal.first_index() == 1 {
            self.snapshots.retain(|snapshot| snapshot.index() <= index);
        }
    }

    /// The partition.
    pub fn partition(&self) -> PartitionId {
        self.cut.partition
    }

    fn failed(&self, what: impl Into<Cause>) -> BackupError {
        ContextError::new(format_args!("partition {}", self.cut.partition), what).into()
    }

    /// Corrupt entries would fail every backup until the next snapshot, so this requests one.
    fn unreadable(&self, error: ReadError) -> BackupError {
        if !matches!(error, ReadError::Damaged(_)) {
            return self.failed(error);
        }
        self.journal.request_snapshot(self.cut.index);
        let advice = "the partition is taking a snapshot that replaces these entries, so try again";
        self.failed(ContextError::worded(error, |error| format!("{error}; {advice}")))
    }
}

/// Uploads the chunks of a partition that the store is missing, and returns its manifest. A snapshot that `earlier`
/// already contains is not read.
///
/// # Errors
/// The partition cannot be read, or the store fails.
pub fn upload(
    store: &Store,
    source: &Source,
    earlier: Option<&PartitionManifest>,
    progress: &Progress,
) -> Result<PartitionManifest, BackupError> {
    let before = progress.sent_bytes.load(Ordering::Relaxed);
    let mut snapshot = None;
    for candidate in &source.snapshots {
        match send_snapshot(store, source, candidate, earlier, progress) {
            Ok(sent) => {
                snapshot = Some(sent);
                break;
            }
            Err(error) if error.is_local() => {
                tracing::error!(
                    partition = source.cut.partition.get(),
                    "{error}; the backup falls back to an earlier snapshot or the log"
                );
            }
            Err(error) => return Err(error),
        }
    }
    let first = snapshot.as_ref().map_or(1, |snapshot: &StoredSnapshot| snapshot.index + 1);
    let log = send_log(store, source, first..=source.cut.index, progress)?;
    let unexported = (source.first_unexported < first)
        .then(|| send_unexported(store, source, first - 1, progress))
        .transpose()?;
    Ok(PartitionManifest {
        format: FORMAT,
        log_format: LOG_FORMAT,
        cluster_id: source.cluster_id,
        cut: source.cut,
        snapshot,
        unexported,
        log,
        files: Vec::new(),
        documents: Vec::new(),
        sent_bytes: progress.sent_bytes.load(Ordering::Relaxed) - before,
    })
}

fn send_snapshot(
    store: &Store,
    source: &Source,
    snapshot: &OpenSnapshot,
    earlier: Option<&PartitionManifest>,
    progress: &Progress,
) -> Result<StoredSnapshot, BackupError> {
    let meta = snapshot.meta(&*source.files).map_err(|error| source.failed(error))?;
    let mut head = Vec::new();
    meta.put(&mut head);
    let (index, head) = (snapshot.index(), hex(&head));
    let known = earlier.filter(|it| it.cluster_id == source.cluster_id).and_then(|it| it.snapshot.as_ref());
    let known = known.filter(|it| it.index == index && it.head == head && it.format == SNAPSHOT_FORMAT);
    if let Some(known) = known
        && has_all(store, &known.rows, progress)?
    {
        return Ok(known.clone());
    }
    let rows = send_all(store, progress, |sender| {
        let mut failure = None;
        let read = snapshot.read(&*source.files, &mut |slice| {
            if failure.is_none() {
                failure = progress.check().and_then(|()| send_rows(slice, sender)).err();
                progress.read_bytes.fetch_add(slice.len() as u64, Ordering::Relaxed);
            }
        });
        match failure {
            Some(failure) => Err(failure),
            None => read.map(drop).map_err(|error| source.failed(error)),
        }
    });
    Ok(StoredSnapshot { index, head, format: SNAPSHOT_FORMAT, rows: rows? })
}

/// Whether the chunks of an earlier backup still exist, and none of them is known to be corrupt.
pub(crate) fn has_all(store: &Store, chunks: &[Chunk], progress: &Progress) -> Result<bool, BackupError> {
    Ok(progress.stored_chunks(store)?.first_fault(chunks).is_none())
}

fn send_rows(slice: &[u8], sender: &mut Sender<'_>) -> Result<(), BackupError> {
    let mut walk = SnapshotRows::new(slice);
    let mut start = 0;
    while let Some(Ok(_)) = walk.next() {
        let row = &slice[start..walk.offset()];
        start = walk.offset();
        sender.push(&[row], checksum(row))?;
    }
    assert_eq!(start, slice.len(), "the rows were checked");
    Ok(())
}

fn send_unexported(
    store: &Store,
    source: &Source,
    last: u64,
    progress: &Progress,
) -> Result<UnexportedLog, BackupError> {
    let (mut reader, first_index) = (source.journal.reader(), source.first_unexported);
    let lagging = |error: BackupError| match error.is_local() {
        true => BackupError::local(format!(
            "cannot back up the records that a lagging sink needs; let it catch up, or give them up with \
             `tidemill sinks skip`: {error}"
        )),
        false => error,
    };
    let first = reader
        .seek_index(first_index)
        .and_then(|()| reader.next())
        .map_err(|error| lagging(source.failed(error)))?;
    let first = first.ok_or_else(|| source.failed(format!("entry {first_index} is missing")))?.header;
    Ok(UnexportedLog {
        first_index,
        first_position: first.first_position,
        first_term: first.term,
        chain_before: first.chain_before,
        chunks: send_log(store, source, first_index..=last, progress).map_err(lagging)?,
    })
}

fn send_log(
    store: &Store,
    source: &Source,
    indexes: RangeInclusive<u64>,
    progress: &Progress,
) -> Result<Vec<Chunk>, BackupError> {
    let cut = source.cut;
    send_all(store, progress, |sender| {
        let mut head = Vec::new();
        let mut reader = source.journal.reader();
        reader.seek_index(*indexes.start()).map_err(|error| source.unreadable(error))?;
        for index in indexes {
            progress.check()?;
            let entry = reader.next().map_err(|error| source.unreadable(error))?;
            let entry = entry.ok_or_else(|| source.failed(format!("entry {index} is missing")))?;
            if index == cut.index && (entry.header.term, entry.header.checksum) != (cut.term, cut.chain) {
                return Err(
                    source.failed(format!("entry {index} does not match the entry chosen for the backup"))
                );
            }
            head.clear();
            put_entry(&entry.header, &mut head);
            progress.read_bytes.fetch_add((head.len() + entry.payload().len()) as u64, Ordering::Relaxed);
            sender.push(&[&head, entry.payload()], entry.header.checksum)?;
        }
        Ok(())
    })
}
