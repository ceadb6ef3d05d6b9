//! Restores a partition into the data directory of a stopped broker. The snapshot and the log are rewritten with the
//! new cluster's ID, so that they cannot be confused with those of the original cluster.

use std::path::Path;

use tidemill_core::ids::{PartitionId, Position, Term};
use tidemill_core::io::{BackendChoice, DurableMethod, Files, Io, Token, open_io};
use tidemill_core::{Cause, ContextError};
use tidemill_journal::{AppendError, Identity, Journal, LogPosition, Options};
use tidemill_partition::snapshot::{SnapshotMeta, SnapshotWriter};

use crate::archive::follow;
use crate::content::{StoredEntry, Target, log_start, read_partition};
use crate::manifest::Complete;
use crate::restore_point::{LogReplay, RestorePoint, time_text};
use crate::{BackupError, Progress, Store};

/// The maximum number of journal operations in flight.
const IO_DEPTH: usize = 16;

struct Writer<'a> {
    files: &'a dyn Files,
    directory: &'a Path,
    identity: Identity,
    snapshot: Option<SnapshotWriter<'a>>,
    /// Moves into `log` when that is created.
    io: Option<Box<dyn Io>>,
    log: Option<Log>,
    /// While the log before the snapshot is written: the index and the new chain value of its last entry.
    unexported_end: Option<(u64, u64)>,
}

struct Log {
    io: Box<dyn Io>,
    journal: Journal,
}

fn failed(error: impl Into<Cause>) -> BackupError {
    ContextError::new("cannot write the restored partition", error).into()
}

impl Log {
    fn create(
        mut io: Box<dyn Io>,
        directory: &Path,
        identity: Identity,
        start: LogPosition,
    ) -> Result<Self, BackupError> {
        let options = Options {
            direct: false,
            method: DurableMethod::WriteThenSync,
            ..Options::new(identity, Token::new(0, 0))
        };
        let opened = Journal::open(&mut *io, &directory.join("journal"), options);
        let (mut journal, _) = opened.map_err(failed)?;
        if start.index > 0 {
            journal.reset_to(start);
        }
        Ok(Self { io, journal })
    }

    /// Submits the buffered entries, and waits for at least one completion if any I/O is in flight.
    fn drive_io(&mut self) -> Result<(), BackupError> {
        self.journal.submit(&mut *self.io, 0).map_err(failed)?;
        if self.io.in_flight() == 0 {
            return Ok(());
        }
        let mut completions = Vec::new();
        self.io.wait(None, &mut completions).map_err(failed)?;
        for completion in completions {
            self.journal.on_completion(&mut *self.io, completion).map_err(failed)?;
        }
        Ok(())
    }

    fn append(&mut self, entry: StoredEntry<'_>) -> Result<(), BackupError> {
        let (term, position) = (Term::new(entry.term), Position::new(entry.first_position));
        let position = position.ok_or_else(|| failed("a record position is less than 1"))?;
        loop {
            match self.journal.append(term, position, entry.payload, entry.record_count) {
                Ok(_) => return Ok(()),
                Err(AppendError::Full) => self.drive_io()?,
                Err(error) => return Err(failed(error)),
            }
        }
    }

    fn finish(mut self) -> Result<(), BackupError> {
        while !self.journal.is_idle() || !self.journal.is_at_rest() {
            self.drive_io()?;
        }
        assert_eq!(self.journal.durable_index(), self.journal.last_index(), "all of the log is on disk");
        Ok(())
    }
}

impl Writer<'_> {
    fn finish_snapshot(&mut self) -> Result<(), BackupError> {
        self.snapshot.take().map_or(Ok(()), SnapshotWriter::finish).map_err(failed)
    }
}

impl Target for Writer<'_> {
    fn unexported(&mut self, position: LogPosition) -> Result<bool, BackupError> {
        let position = if position.index == 0 { log_start(self.identity) } else { position };
        self.unexported_end = position.chain.map(|chain| (position.index, chain));
        self.log(position).map(|()| true)
    }

    fn snapshot(&mut self, meta: &SnapshotMeta) -> Result<(), BackupError> {
        let directory = self.directory.join("snapshots");
        let chain = self.unexported_end.take().map_or(meta.chain, |(_, chain)| chain);
        let meta = SnapshotMeta { chain, ..meta.clone() };
        let writer = SnapshotWriter::create(self.files, &directory, self.identity, &meta);
        self.snapshot = Some(writer.map_err(failed)?);
        Ok(())
    }

    fn rows(&mut self, slice: &[u8]) -> Result<(), BackupError> {
        self.snapshot.as_mut().expect("rows follow a header").rows(slice).map_err(failed)
    }

    fn log(&mut self, position: LogPosition) -> Result<(), BackupError> {
        self.finish_snapshot()?;
        if let Some(io) = self.io.take() {
            self.log = Some(Log::create(io, self.directory, self.identity, position)?);
        }
        Ok(())
    }

    fn entry(&mut self, entry: StoredEntry<'_>) -> Result<(), BackupError> {
        if let Some((index, chain)) = &mut self.unexported_end {
            *index += 1;
            *chain = entry.header(self.identity, *index, *chain).checksum;
        }
        self.log.as_mut().expect("entries follow a position").append(entry)
    }
}

impl RestorePoint {
    /// Restores a partition into the empty `directory`, as part of cluster `cluster_id`. All data is verified as it is
    /// read.
    ///
    /// # Errors
    /// An object is corrupt or missing, or the disk fails. The directory is then unusable.
    pub fn restore_partition(
        &self,
        store: &Store,
        partition: PartitionId,
        directory: &Path,
        cluster_id: u64,
        progress: &Progress,
    ) -> Result<(), BackupError> {
        let (io, _) = open_io(BackendChoice::Portable, IO_DEPTH).map_err(failed)?;
        self.restore_partition_on(
            io,
            store,
            Identity { cluster: cluster_id, partition: partition.get() },
            directory,
            progress,
        )
    }

    /// Restores a partition through `io`, which may be a simulated disk.
    ///
    /// # Errors
    /// See [`RestorePoint::restore_partition`].
    pub fn restore_partition_on(
        &self,
        io: Box<dyn Io>,
        store: &Store,
        identity: Identity,
        directory: &Path,
        progress: &Progress,
    ) -> Result<(), BackupError> {
        let partition = PartitionId::of(identity.partition);
        let files = io.files();
        let mut writer = Writer {
            files: &*files,
            directory,
            identity,
            snapshot: None,
            io: Some(io),
            log: None,
            unexported_end: None,
        };
        let at = self.read_partition(store, partition, &mut writer, progress)?;
        if at.index == 0 {
            // The partition was just created and has no entries yet. Its new Raft group needs a non-empty log.
            writer.entry(StoredEntry { term: 1, first_position: 1, record_count: 0, payload: &[] })?;
        }
        writer.log.take().expect("every partition has a log").finish()
    }

    /// Reads and checks everything that a restore needs for a partition, and returns the end of its log. `verify` calls
    /// this with a target that discards the data.
    pub(crate) fn read_partition(
        &self,
        store: &Store,
        partition: PartitionId,
        target: &mut dyn Target,
        progress: &Progress,
    ) -> Result<LogPosition, BackupError> {
        let mut at = self.read_backup(store, partition, target, progress)?;
        if let Some(log) = &self.log {
            read_log(store, partition, &mut at, (&self.complete, log), target, progress)?;
        }
        Ok(at)
    }

    pub(crate) fn read_backup(
        &self,
        store: &Store,
        partition: PartitionId,
        target: &mut dyn Target,
        progress: &Progress,
    ) -> Result<LogPosition, BackupError> {
        let id = self.metadata.id;
        if let Some(manifest) = self.manifest(store, partition)? {
            return read_partition(store, &id.partition(partition), &manifest, target, progress);
        }
        if self.log.is_none() {
            return Err(BackupError::Unusable(format!("backup {id} does not contain partition {partition}")));
        }
        // The partition was created after the backup, so the archive has its log from the first entry.
        let start = log_start(Identity { cluster: self.metadata.cluster_id, partition: partition.get() });
        target.log(start)?;
        Ok(start)
    }
}

/// Passes the archived log after `at` to `target`, and fails if it does not reach the target time.
fn read_log(
    store: &Store,
    partition: PartitionId,
    at: &mut LogPosition,
    (backup, log): (&Complete, &LogReplay),
    target: &mut dyn Target,
    progress: &Progress,
) -> Result<(), BackupError> {
    let mut last_ms = 0;
    let mut take = |_: &_, entry: StoredEntry<'_>| {
        last_ms = entry.time_ms().unwrap_or(last_ms);
        target.entry(entry)
    };
    let (pieces, until) = (log.archive.pieces(partition), log.until(partition));
    let is_beyond = follow(store, pieces, at, until, &mut take, progress)?;
    let covered_ms = log.archive.covered_ms(partition, at.index, last_ms);
    let is_reached = match log.is_by_position {
        true => at.index >= log.archive.end_after(backup, partition),
        false => is_beyond || covered_ms >= log.time_ms,
    };
    if is_reached {
        return Ok(());
    }
    Err(BackupError::Unusable(format!(
        "the archived log of partition {partition} ends at entry {} ({}) and does not reach {}",
        at.index,
        time_text(last_ms),
        time_text(log.time_ms)
    )))
}
