//! Partition startup: loads the newest valid snapshot and opens the log that follows it.
//!
//! ```text
//! newest ── damaged ─▶ the one before ── damaged ─▶ nothing: the whole log, if it is all there
//!    └─ good ─▶ log: what the snapshot covers is not scanned ─▶ does the log go on from the snapshot's entry?
//! ```
//!
//! A snapshot taken here lies on this log: when the log ends before it, acknowledged entries are lost, and the start
//! says so instead of going on. One that was received may stand alone: its log starts anew behind it.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidemill_core::exit::{ExitCode, Fatal};
use tidemill_core::io::{Files, Io, IoError};
use tidemill_engine::{Engine, EngineConfig};
use tidemill_journal::{FlushPolicy, Journal, Options, ReadError, Recovered, RecoveryReport};

use super::checkpoint;
use super::helper::Helper;
use super::meta::SnapshotMeta;
use super::read::{Blocks, LoadedState, Reading, SnapshotError, load};
use super::store::{Found, Kept, Origin, SnapshotStore};
use super::{SnapshotSettings, Snapshots};
use crate::spill::SpillFiles;

/// A partition's state and log as they were found.
pub struct Restored {
    /// Its state is that after entry `applied`.
    pub engine: Box<Engine>,
    /// The journal, ready to go on.
    pub journal: Journal,
    /// What its recovery found.
    pub report: RecoveryReport,
    /// The snapshots.
    pub snapshots: Snapshots,
    /// What was loaded, if there was something. What is behind its entry is to be replayed.
    pub loaded: Option<SnapshotMeta>,
    /// The spill files of the state and of the snapshots.
    pub spill_files: SpillFiles,
}

struct Start<'a> {
    id: u32,
    files: Arc<dyn Files>,
    journal: PathBuf,
    options: &'a Options,
    engine: &'a EngineConfig,
    settings: &'a SnapshotSettings,
}

/// What a snapshot and the log give together.
struct Sound {
    engine: Box<Engine>,
    spill_files: SpillFiles,
    recovered: Recovered,
    meta: SnapshotMeta,
}

/// How the log relates to a snapshot.
enum Relation {
    /// It holds the snapshot's entry, or goes on from it.
    GoesOn,
    /// It ends before.
    EndsBefore,
    /// It is another log at the snapshot's entry.
    Differs,
    /// It starts behind the snapshot's entry.
    Hole,
}

/// Finds and loads the newest good snapshot and recovers the journal behind it. Blocking: before the shard serves.
///
/// # Errors
/// The journal cannot be opened or is damaged, or snapshots and log together do not give the state: the process ends.
pub fn restore(
    io: &mut dyn Io,
    engine: &EngineConfig,
    directory: &Path,
    options: Options,
    settings: SnapshotSettings,
    helper: Helper,
) -> Result<Restored, Fatal> {
    let (files, journal) = (io.files(), directory.join("journal"));
    let id = engine.partition_id;
    let (mut store, found) =
        SnapshotStore::open(&*files, &settings.directory).map_err(|error| unreadable(id, &error))?;
    let start = Start { id, files, journal, options: &options, engine, settings: &settings };
    let (mut sound, mut unusable, mut last_problem) = (None::<Sound>, Vec::new(), String::new());
    for candidate in found {
        let meta = match &mut sound {
            None => match start.try_snapshot(&candidate)? {
                Ok(loaded) => Some(sound.insert(loaded).meta.clone()),
                Err(problem) => {
                    tracing::error!(
                        partition = id,
                        "{problem}; falling back to an earlier snapshot or the log"
                    );
                    last_problem = problem;
                    None
                }
            },
            Some(sound) if store.kept.len() < 2 => start.open_older(&candidate, &mut sound.spill_files)?,
            Some(_) => None,
        };
        let Found { origin, revision, path, .. } = candidate;
        match meta {
            Some(meta) => store.kept.insert(0, Kept { meta, origin, revision, path }),
            None => unusable.push(path),
        }
    }
    settings.ahead.clear();
    let (engine, spill_files, recovered, loaded) = match sound {
        Some(Sound { engine, spill_files, recovered, meta }) => {
            let (index, bytes, is_checkpoint) = (meta.index, meta.bytes, meta.is_checkpoint());
            tracing::info!(partition = id, index, bytes, is_checkpoint, "snapshot loaded");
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
    Ok(Restored { engine, journal, report, snapshots, loaded, spill_files })
}

fn unreadable(id: u32, error: &dyn Display) -> Fatal {
    Fatal::new(ExitCode::IoFailure, format!("partition {id}: cannot read the snapshots: {error}"))
}

impl Start<'_> {
    fn log_failed(&self, error: &tidemill_journal::OpenError) -> Fatal {
        Fatal::new(error.exit_code(), format!("partition {}: {error}", self.id))
    }

    fn damage(&self, what: &str) -> Fatal {
        Fatal::new(ExitCode::Damage, format!("partition {}: {what}", self.id))
    }

    /// Loads one and recovers the log behind it; or tells why it cannot be used.
    fn try_snapshot(&self, found: &Found) -> Result<Result<Sound, String>, Fatal> {
        let SnapshotSettings { identity, ahead, .. } = self.settings;
        let how = (ahead, &self.settings.cold_file());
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
            (Relation::GoesOn, _) => {}
            (Relation::Hole, _) => {
                return Ok(Err(format!(
                    "there is a gap between the snapshot {name} and the start of the log"
                )));
            }
            (Relation::Differs, Origin::Taken) => {
                return Ok(Err(format!("the snapshot {name} does not match the log")));
            }
            (Relation::EndsBefore, Origin::Taken) if self.options.flush == FlushPolicy::EveryBatch => {
                return Err(self.damage(&format!(
                    "the journal ends at entry {last}, but the snapshot {name} was taken at entry {}: acknowledged \
                     entries are lost",
                    meta.index
                )));
            }
            (Relation::EndsBefore | Relation::Differs, _) => {
                tracing::warn!(partition = self.id, last, "starting a new log after the snapshot {name}");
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
        Ok(Ok(Sound { engine, spill_files, recovered, meta }))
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
            return Ok(if same { Relation::GoesOn } else { Relation::Differs });
        }
        if recovered
            .report
            .damaged
            .iter()
            .any(|range| (range.first_index..=range.last_index).contains(&(index + 1)))
        {
            // It comes from another replica, which goes by its chain value.
            return Ok(Relation::GoesOn);
        }
        // The entry behind it names its chain value.
        let mut reader = recovered.handle(Arc::clone(&self.files), &self.journal, self.options).reader();
        let entry = reader.seek_index(index + 1).and_then(|()| reader.next());
        match entry {
            Ok(Some(entry)) if entry.header.chain_before == meta.chain => Ok(Relation::GoesOn),
            Ok(Some(_)) => Ok(Relation::Differs),
            Ok(None) => panic!("entry {} of {} is not to be read", index + 1, last.index),
            Err(ReadError::Compacted { .. }) => Ok(Relation::Hole),
            Err(error) => {
                let reason =
                    format!("partition {}: cannot read the journal after the snapshot: {error}", self.id);
                Err(Fatal::new(error.exit_code(), reason))
            }
        }
    }

    /// Reads the header of the snapshot before the loaded one, and opens its spill files. Returns `None` if it is corrupt.
    fn open_older(&self, found: &Found, spill: &mut SpillFiles) -> Result<Option<SnapshotMeta>, Fatal> {
        let files = &*self.files;
        let opened = Blocks::open(files, &found.path, self.settings.identity, found.index, false)
            .and_then(|blocks| Reading::begin(files, blocks))
            .and_then(|reading| {
                reading.open_spill_files(files, spill, self.settings.direct).map(|()| reading.meta)
            });
        match opened {
            Ok(meta) => Ok(Some(meta)),
            Err(error @ SnapshotError::Io(_)) if !error.is_unreadable() => Err(unreadable(self.id, &error)),
            Err(error) => {
                tracing::error!(partition = self.id, "{error}; keeping only the newer snapshot");
                Ok(None)
            }
        }
    }

    /// Without a snapshot: everything, if it is there from its first entry on.
    fn whole_log(&self, problem: &str) -> Result<Recovered, Fatal> {
        let recovered = Journal::recover(&*self.files, &self.journal, self.options);
        let recovered = recovered.map_err(|error| self.log_failed(&error))?;
        let first = recovered.report.first_index;
        if first > 1 {
            let problem = if problem.is_empty() { "there is no snapshot" } else { problem };
            return Err(self.damage(&format!(
                "{problem}; the state cannot be rebuilt from the journal, because it starts at entry {first}; restore \
                 the snapshots directory from a backup"
            )));
        }
        Ok(recovered)
    }
}
