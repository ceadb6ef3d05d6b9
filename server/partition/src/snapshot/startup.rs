//! Partition startup: loads the newest valid snapshot and opens the log that follows it.
//!
//! ```text
//! newest ── corrupt ─▶ previous ── corrupt ─▶ none: replay the whole log, if it is complete
//!    └─ valid ─▶ recover the log, skipping the covered part ─▶ check that the log continues from the snapshot
//! ```
//!
//! A locally taken snapshot is always backed by the log. If the log ends before it, acknowledged entries have been
//! lost, and startup fails. A received snapshot may be ahead of the log, in which case a new log is started after it.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::ids::PartitionId;
use tidemill_core::io::{Files, Io, IoError};
use tidemill_engine::{Engine, EngineConfig};
use tidemill_journal::{FlushPolicy, Journal, Options, ReadError, Recovered, RecoveryReport};

use super::checkpoint;
use super::helper::Helper;
use super::meta::SnapshotMeta;
use super::read::{Blocks, LoadedState, Reader, SnapshotError, load};
use super::store::{Found, Origin, RetainedSnapshot, SnapshotStore};
use super::{SnapshotSettings, Snapshots};
use crate::recovery::{FORCE, RESTORE};
use crate::spill::SpillFiles;

/// A partition's state and log, as recovered from disk.
pub struct LoadedPartition {
    /// The engine, with the state of the loaded snapshot.
    pub engine: Box<Engine>,
    /// The journal, ready for appends.
    pub journal: Journal,
    /// The result of the journal's recovery.
    pub report: RecoveryReport,
    /// The snapshots.
    pub snapshots: Snapshots,
    /// The snapshot that was loaded, if any. The caller replays the entries after it.
    pub loaded: Option<SnapshotMeta>,
    /// The spill files of the state and of the snapshots.
    pub spill_files: SpillFiles,
}

struct Startup<'a> {
    id: PartitionId,
    files: Arc<dyn Files>,
    journal: PathBuf,
    options: &'a Options,
    engine: &'a EngineConfig,
    settings: &'a SnapshotSettings,
    accepts_loss: bool,
}

/// A loaded snapshot, and the recovered log that continues from it.
struct Usable {
    engine: Box<Engine>,
    spill_files: SpillFiles,
    recovered: Recovered,
    meta: SnapshotMeta,
}

/// How the log relates to a snapshot.
enum Relation {
    /// The log contains the snapshot's entry, or starts right after it.
    Continues,
    /// The log ends before the snapshot's entry.
    EndsBefore,
    /// The log has a different chain value at the snapshot's entry.
    Differs,
    /// Entries are missing between the snapshot and the start of the log.
    Gap,
}

/// Loads the newest valid snapshot and recovers the journal after it. Blocking: runs before the shard serves requests.
/// In a forced recovery, a log that ends before its snapshot starts again after it.
///
/// # Errors
/// The journal cannot be opened or is corrupt, or the state cannot be rebuilt from the snapshots and the log.
pub fn load_partition(
    io: &mut dyn Io,
    engine: &EngineConfig,
    directory: &Path,
    options: Options,
    settings: SnapshotSettings,
    helper: Helper,
    is_forced: bool,
) -> Result<LoadedPartition, Fatal> {
    let (files, journal) = (io.files(), directory.join("journal"));
    let id = engine.partition_id;
    let (mut store, found) =
        SnapshotStore::open(&*files, &settings.directory).map_err(|error| unreadable(id, &error))?;
    let accepts_loss = is_forced || options.flush != FlushPolicy::EveryBatch;
    let start = Startup { id, files, journal, options: &options, engine, settings: &settings, accepts_loss };
    let (mut usable, mut unusable, mut last_problem) = (None::<Usable>, Vec::new(), String::new());
    for candidate in found {
        let meta = match &mut usable {
            None => match start.try_snapshot(&candidate)? {
                Ok(loaded) => Some(usable.insert(loaded).meta.clone()),
                Err(problem) => {
                    tracing::error!(
                        partition = id.get(),
                        "{problem}; falling back to an earlier snapshot or the log"
                    );
                    last_problem = problem;
                    None
                }
            },
            Some(usable) if store.retained.len() < 2 => {
                start.open_older(&candidate, &mut usable.spill_files)?
            }
            Some(_) => None,
        };
        let Found { origin, revision, path, .. } = candidate;
        match meta {
            Some(meta) => store.retained.insert(0, RetainedSnapshot { meta, origin, revision, path }),
            None => unusable.push(path),
        }
    }
    settings.ahead.clear();
    let (engine, spill_files, recovered, loaded) = match usable {
        Some(Usable { engine, spill_files, recovered, meta }) => {
            let (index, bytes, is_checkpoint) = (meta.index, meta.bytes, meta.is_checkpoint());
            tracing::info!(partition = id.get(), index, bytes, is_checkpoint, "snapshot loaded");
            (engine, spill_files, recovered, Some(meta))
        }
        None => (
            Box::new(Engine::new(engine.clone())),
            SpillFiles::default(),
            start.whole_log(&last_problem)?,
            None,
        ),
    };
    // If no snapshot is intact, even corrupt files may help an operator.
    if loaded.is_some() || unusable.is_empty() {
        start.clean_up(&unusable, &spill_files).map_err(|error| unreadable(id, &error))?;
    }
    let opened = Journal::start(Arc::clone(&start.files), &start.journal, options.clone(), recovered);
    let (journal, report) = opened.map_err(|error| start.log_failed(&error))?;
    let snapshots = Snapshots::new(settings, store, helper);
    Ok(LoadedPartition { engine, journal, report, snapshots, loaded, spill_files })
}

fn unreadable(id: PartitionId, error: &dyn Display) -> Fatal {
    Fatal::new(ExitCode::IoFailure, format!("partition {id}: cannot read the snapshots: {error}"))
}

impl Startup<'_> {
    fn log_failed(&self, error: &tidemill_journal::OpenError) -> Fatal {
        Fatal::new(error.exit_code(), format!("partition {}: {error}", self.id))
    }

    fn corruption(&self, what: &str) -> Fatal {
        Fatal::new(ExitCode::Damage, format!("partition {}: {what}", self.id))
    }

    /// Loads a snapshot and recovers the log after it. The inner error is the reason why the snapshot is unusable.
    fn try_snapshot(&self, found: &Found) -> Result<Result<Usable, String>, Fatal> {
        let SnapshotSettings { identity, ahead, .. } = self.settings;
        let how = (ahead, &self.settings.spill_settings());
        let loaded = ahead.take(found.index);
        let loaded = loaded.map_or_else(|| load(&*self.files, &found.path, *identity, found.index, how), Ok);
        let (meta, loaded) = match loaded {
            Ok(loaded) => loaded,
            Err(error @ SnapshotError::Io(_)) if !error.is_unreadable() => {
                return Err(unreadable(self.id, &error));
            }
            Err(error) => return Ok(Err(error.to_string())),
        };
        let recovered =
            Journal::recover_after_snapshot(&*self.files, &self.journal, self.options, meta.log_position());
        let mut recovered = recovered.map_err(|error| self.log_failed(&error))?;
        let last = recovered.last.index;
        let name = found.path.display();
        match (self.relation(&meta, &recovered)?, found.origin) {
            (Relation::Continues, _) => {}
            (Relation::Gap, _) => {
                return Ok(Err(format!(
                    "there is a gap between the snapshot {name} and the start of the log"
                )));
            }
            (Relation::Differs, Origin::Taken) => {
                return Ok(Err(format!("the snapshot {name} does not match the log")));
            }
            (Relation::EndsBefore, Origin::Taken) if !self.accepts_loss => {
                let remedy =
                    if self.options.repairable { String::new() } else { format!("; {RESTORE}{FORCE}") };
                return Err(self.corruption(&format!(
                    "the journal ends at entry {last}, but the snapshot {name} was taken at entry {}: acknowledged \
                     entries are lost{remedy}",
                    meta.index
                )));
            }
            (Relation::EndsBefore | Relation::Differs, _) => {
                tracing::warn!(
                    partition = self.id.get(),
                    last,
                    "starting a new log after the snapshot {name}"
                );
                recovered.restart_at(&self.journal, meta.log_position());
            }
        }
        let LoadedState { state, mut spill_files } = loaded;
        // A checkpoint that was loaded row by row needs files that the state does not use.
        let opened =
            spill_files.open(&*self.files, &self.settings.directory, &meta.spill_files, self.settings.direct);
        opened.map_err(|error| unreadable(self.id, &error))?;
        let mut engine = Box::new(Engine::new(self.engine.clone()));
        engine.adopt(state, meta.index);
        Ok(Ok(Usable { engine, spill_files, recovered, meta }))
    }

    /// Deletes unused files. Snapshots are deleted first, because the numbers of their spill files may be reused.
    fn clean_up(&self, snapshots: &[PathBuf], used: &SpillFiles) -> Result<(), IoError> {
        if !snapshots.is_empty() {
            snapshots.iter().try_for_each(|path| self.files.unlink(path))?;
            self.files.sync_directory(&self.settings.directory)?;
        }
        checkpoint::remove_unused(&*self.files, &self.settings.directory, used)
    }

    fn relation(&self, meta: &SnapshotMeta, recovered: &Recovered) -> Result<Relation, Fatal> {
        let (last, index) = (recovered.last, meta.index);
        if last.index < index {
            return Ok(Relation::EndsBefore);
        }
        if last.index == index {
            let same = last.chain == Some(meta.chain);
            return Ok(if same { Relation::Continues } else { Relation::Differs });
        }
        if recovered
            .report
            .damaged
            .iter()
            .any(|range| (range.first_index..=range.last_index).contains(&(index + 1)))
        {
            // The next entry is corrupt. It will be repaired from another replica, which checks the chain value.
            return Ok(Relation::Continues);
        }
        // The next entry contains the chain value of the snapshot's entry.
        let mut reader = recovered.handle(Arc::clone(&self.files), &self.journal, self.options).reader();
        let entry = reader.seek_index(index + 1).and_then(|()| reader.next());
        match entry {
            Ok(Some(entry)) if entry.header.chain_before == meta.chain => Ok(Relation::Continues),
            Ok(Some(_)) => Ok(Relation::Differs),
            Ok(None) => panic!("entry {} of {} cannot be read", index + 1, last.index),
            Err(ReadError::Compacted { .. }) => Ok(Relation::Gap),
            Err(error) => {
                let reason =
                    format!("partition {}: cannot read the journal after the snapshot: {error}", self.id);
                Err(Fatal::new(error.exit_code(), reason))
            }
        }
    }

    /// Reads the header of the previous snapshot and opens its spill files. Returns `None` if it is corrupt.
    fn open_older(&self, found: &Found, spill: &mut SpillFiles) -> Result<Option<SnapshotMeta>, Fatal> {
        let files = &*self.files;
        let opened = Blocks::open(files, &found.path, self.settings.identity, found.index, false)
            .and_then(|blocks| Reader::begin(files, blocks))
            .and_then(|reading| {
                reading.open_spill_files(files, spill, self.settings.direct).map(|()| reading.meta)
            });
        match opened {
            Ok(meta) => Ok(Some(meta)),
            Err(error @ SnapshotError::Io(_)) if !error.is_unreadable() => Err(unreadable(self.id, &error)),
            Err(error) => {
                tracing::error!(partition = self.id.get(), "{error}; keeping only the newer snapshot");
                Ok(None)
            }
        }
    }

    /// Recovers the log when there is no usable snapshot. Fails unless the log starts at entry 1.
    fn whole_log(&self, problem: &str) -> Result<Recovered, Fatal> {
        let recovered = Journal::recover(&*self.files, &self.journal, self.options);
        let recovered = recovered.map_err(|error| self.log_failed(&error))?;
        let first = recovered.report.first_index;
        if first > 1 {
            let problem = if problem.is_empty() { "there is no snapshot" } else { problem };
            return Err(self.corruption(&format!(
                "{problem}; the state cannot be rebuilt from the journal, because it starts at entry {first}; \
                 {RESTORE}"
            )));
        }
        Ok(recovered)
    }
}
