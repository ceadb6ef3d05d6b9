//! Quarantines unusable files. If a replica's state cannot be restored from its snapshots and log, and other replicas
//! exist, it rejoins as if it had lost its disk. Its files are moved to other directories for an operator to inspect.
//!
//! The replica is durably marked as amnesiac before any file is moved. After a crash in between, its vote therefore
//! does not count, whatever is left of its log.

use std::path::Path;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::{Files, Io, IoError, Token};
use tidemill_engine::EngineConfig;
use tidemill_journal::Options;

use crate::consensus::hard_state_file::{Found, HardStateFile, StoredState, read_hard_state};
use crate::membership::replica_state::{ReplicaState, ReplicaStatus};
use crate::settings::ConsensusSettings;
use crate::snapshot::{Helper, LoadedPartition, SnapshotSettings, load_partition};

/// The settings for reading a replica's directory.
pub(crate) struct DirectoryReader<'a> {
    pub(crate) engine: &'a EngineConfig,
    pub(crate) directory: &'a Path,
    pub(crate) journal: &'a Options,
    pub(crate) snapshots: &'a SnapshotSettings,
    pub(crate) helper: &'a Helper,
    pub(crate) consensus: &'a ConsensusSettings,
    pub(crate) hard_state_token: Token,
}

impl DirectoryReader<'_> {
    /// Restores the state from the snapshots and the log. If they are corrupt and other replicas exist, quarantines
    /// them and starts with an empty log.
    pub(crate) fn load_partition(&self, io: &mut dyn Io) -> Result<LoadedPartition, Fatal> {
        let found = self.try_load_partition(io);
        let fatal = match found {
            Err(fatal) if fatal.code == ExitCode::Damage && self.journal.repairable => fatal,
            found => return found,
        };
        let partition = self.engine.partition_id.get();
        tracing::error!(
            partition,
            "{fatal}; quarantining the files and copying the partition from the other replicas"
        );
        self.quarantine(&*io.files()).map_err(|error| {
            Fatal::new(
                ExitCode::IoFailure,
                format!("partition {partition}: cannot quarantine the corrupt files: {error}"),
            )
        })?;
        self.try_load_partition(io)
    }

    fn try_load_partition(&self, io: &mut dyn Io) -> Result<LoadedPartition, Fatal> {
        let (journal, snapshots) = (self.journal.clone(), self.snapshots.clone());
        // A failure of this read is reported when the file is opened.
        let found = read_hard_state(&*io.files(), self.directory, journal.identity);
        let is_forced = matches!(found, Ok(Found::State(vote)) if vote.status.state == ReplicaState::Forced);
        load_partition(io, self.engine, self.directory, journal, snapshots, self.helper.clone(), is_forced)
    }

    /// Quarantines the files of a superseded replica before any of them are read.
    pub(crate) fn drop_superseded(&self, files: &dyn Files) -> Result<(), Fatal> {
        let partition = self.engine.partition_id.get();
        let dropped = self.open_hard_state(files).and_then(|(mut vote, found)| {
            if !matches!(found, Found::State(vote) if vote.status.state == ReplicaState::Superseded) {
                return Ok(());
            }
            tracing::warn!(partition, "quarantining this replica's superseded data");
            self.move_files(files, "superseded")?;
            let status = ReplicaStatus::new(ReplicaState::Amnesiac, self.consensus.new_incarnation());
            vote.replace(files, StoredState { status, ..StoredState::default() })
        });
        dropped.map_err(|error| {
            let reason = format!("partition {partition}: cannot quarantine the superseded data: {error}");
            Fatal::new(ExitCode::IoFailure, reason)
        })
    }

    pub(crate) fn open_hard_state(&self, files: &dyn Files) -> Result<(HardStateFile, Found), IoError> {
        let (identity, method) = (self.journal.identity, self.journal.method);
        HardStateFile::open(files, self.directory, identity, method, self.hard_state_token)
    }

    fn quarantine(&self, files: &dyn Files) -> Result<(), IoError> {
        let (mut vote, _) = self.open_hard_state(files)?;
        vote.establish(files, ReplicaStatus::new(ReplicaState::Amnesiac, self.consensus.new_incarnation()))?;
        self.move_files(files, "damaged")
    }

    fn move_files(&self, files: &dyn Files, why: &str) -> Result<(), IoError> {
        for from in [self.directory.join("journal"), self.snapshots.directory.clone()] {
            let name = from.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
            // Only the latest files are kept, because the new log needs the disk space.
            let to = self.directory.join(format!("{why}-{name}"));
            files.create_directories(&from)?;
            files.create_directories(&to)?;
            for old in files.list(&to)? {
                files.unlink(&to.join(old.name))?;
            }
            for entry in files.list(&from)? {
                files.rename(&from.join(&entry.name), &to.join(&entry.name))?;
            }
            files.sync_directory(&to)?;
            files.sync_directory(&from)?;
        }
        Ok(())
    }
}
