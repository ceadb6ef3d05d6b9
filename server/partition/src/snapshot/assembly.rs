//! Makes a snapshot out of a checkpoint and the file of rows, one small step at a time. Blocking: for a helper thread.
//!
//! ```text
//! open ─▶ plan ─▶ a layer, behind the older snapshot or in a new file ─▶ fdatasync ─▶ proof ─▶ rename ─▶ fsync directory
//!   └───────┴───▶ all rows, in a new file without layers ────────────────────┘
//! ```
//!
//! The proof comes before the name: a start that loads a checkpoint does not read the snapshot beside it. With the new name,
//! the snapshot that a layer was appended to is gone.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidemill_core::io::{File, Files, OpenOptions};
use tidemill_engine::StateCheck;
use tidemill_journal::Identity;

use super::SnapshotSettings;
use super::checkpoint::Checkpoint;
use super::copying::Copying;
use super::layers::{Appending, Plan, Planning, Proof};
use super::meta::SnapshotMeta;
use super::read::{Blocks, Reading, check_digests};
use super::store::{Kept, Origin, name, temporary_name};
use super::taking::Ended;
use crate::spill::open_rows;

/// Segments that one step passes without reading them.
const PASSED_COUNT_MAX: usize = 256;

/// What a snapshot is made of.
pub(super) struct Order {
    pub(super) source: Checkpoint,
    /// The snapshot that a layer may be appended to.
    pub(super) base: Option<Kept>,
    /// The most layers that its file may have.
    pub(super) layers_max: u64,
}

/// A snapshot that is being made.
pub(super) struct Assembly {
    files: Arc<dyn Files>,
    order: Order,
    identity: Identity,
    direct: bool,
    directory: PathBuf,
    /// What a new file is called until it is proven.
    temporary: PathBuf,
    /// The checkpoint, whose name may go, and the file of rows.
    sources: Option<(File, File)>,
    /// The file that is written, and the length that it had before.
    target: Option<(File, u64)>,
    stage: Stage,
}

enum Stage {
    Open,
    Copy(Box<Copying>),
    Prove(Box<(Reading, StateCheck)>),
    Plan(Box<Planning>),
    Append(Box<Appending>),
    ProveLayer(Box<Proof>),
    Proven(SnapshotMeta),
}

/// What a step leads to.
pub(super) enum Stepped {
    More(Box<Assembly>),
    Ended(Ended),
}

/// What a stage has done.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Progress {
    /// Nothing on the disk.
    Little,
    /// About one block was read or written.
    Block,
    Done,
}

/// Why a stage does not go on.
pub(super) enum Trouble {
    /// The checkpoint or its rows cannot be read.
    Source(String),
    /// The snapshot that a layer is appended to cannot be read.
    Base(String),
    /// What is new cannot be written or read back.
    Target(String),
    /// Its rows are not those that the tables had.
    Wrong(String),
}

impl Trouble {
    pub(super) fn source(error: impl ToString) -> Self {
        Self::Source(error.to_string())
    }

    pub(super) fn base(error: impl ToString) -> Self {
        Self::Base(error.to_string())
    }

    pub(super) fn target(error: impl ToString) -> Self {
        Self::Target(error.to_string())
    }
}

/// Advances a stage by about one block. Returns whether it is done.
fn is_done(mut advance: impl FnMut() -> Result<Progress, Trouble>) -> Result<bool, Trouble> {
    for _ in 0..PASSED_COUNT_MAX {
        match advance()? {
            Progress::Little => {}
            progress => return Ok(progress == Progress::Done),
        }
    }
    Ok(false)
}

impl Assembly {
    pub(super) fn new(
        files: Arc<dyn Files>,
        order: Order,
        settings: &SnapshotSettings,
        attempt: u64,
    ) -> Box<Self> {
        let SnapshotSettings { identity, direct, directory, .. } = settings.clone();
        let temporary = directory.join(temporary_name(order.source.index, Origin::Taken, attempt));
        let (sources, target, stage) = (None, None, Stage::Open);
        Box::new(Self { files, order, identity, direct, directory, temporary, sources, target, stage })
    }

    /// Reads or writes about one block.
    pub(super) fn step(mut self: Box<Self>) -> Stepped {
        let next = match std::mem::replace(&mut self.stage, Stage::Open) {
            Stage::Proven(meta) => match self.give_name() {
                Ok(path) => return Stepped::Ended(Ended::Proven(Box::new(meta), path)),
                Err(trouble) => Err(trouble),
            },
            stage => self.advance(stage),
        };
        match next {
            Ok(stage) => self.stage = stage,
            Err(Trouble::Base(reason)) => {
                tracing::error!(
                    partition = self.identity.partition,
                    "{reason}; writing a new snapshot file instead"
                );
                assert!(self.order.base.take().is_some(), "there is a base to do without");
                self.discard();
            }
            Err(Trouble::Source(reason)) => return self.give_up(Ended::Unreadable(reason)),
            Err(Trouble::Target(reason)) => return self.give_up(Ended::Failed(Some(reason))),
            Err(Trouble::Wrong(reason)) => return self.give_up(Ended::Wrong(reason)),
        }
        Stepped::More(self)
    }

    pub(super) fn give_up(mut self: Box<Self>, ended: Ended) -> Stepped {
        self.discard();
        Stepped::Ended(ended)
    }

    /// Removes what was written. If that fails, the next start or the next layer does it.
    fn discard(&mut self) {
        let _ = match self.target.take() {
            Some((file, 0)) => self.files.unlink(file.path()),
            Some((file, length)) => self.files.truncate(&file, length),
            None => Ok(()),
        };
    }

    fn advance(&mut self, mut stage: Stage) -> Result<Stage, Trouble> {
        let files = &*Arc::clone(&self.files);
        let is_done = match &mut stage {
            Stage::Open | Stage::Proven(_) => true,
            Stage::Copy(copying) => is_done(|| copying.advance(files))?,
            Stage::Prove(proving) => !proving.0.step(files, &mut proving.1).map_err(Trouble::target)?,
            Stage::Plan(planning) => is_done(|| planning.advance(files))?,
            Stage::Append(appending) => is_done(|| appending.advance(files))?,
            Stage::ProveLayer(proof) => is_done(|| proof.advance(files))?,
        };
        if is_done { self.stage_after(files, stage) } else { Ok(stage) }
    }

    fn stage_after(&mut self, files: &dyn Files, stage: Stage) -> Result<Stage, Trouble> {
        Ok(match stage {
            Stage::Open if self.order.layers_max == 0 => self.begin_writing(files, None)?,
            Stage::Open => Stage::Plan(Box::new(Planning::begin(files, self.sources()?.0, self.base()?)?)),
            Stage::Plan(planning) => self.begin_writing(files, planning.finish(self.order.layers_max))?,
            Stage::Copy(copying) => {
                copying.finish(files)?;
                let reading = Reading::begin(files, self.written()?).map_err(Trouble::target)?;
                Stage::Prove(Box::new((reading, StateCheck::default())))
            }
            Stage::Prove(proving) => {
                let (Reading { meta, .. }, check) = *proving;
                let checked = check_digests(&self.temporary, &meta, check.sums());
                checked.map(|()| Stage::Proven(meta)).map_err(|error| Trouble::Wrong(error.to_string()))?
            }
            Stage::Append(appending) => {
                let base = self.base()?;
                Stage::ProveLayer(Box::new(Proof::begin(files, appending.plan, self.written()?, base)?))
            }
            Stage::ProveLayer(proof) => Stage::Proven(proof.finish()?),
            Stage::Proven(_) => panic!("it only gets its name"),
        })
    }

    /// Begins to write a layer, or else a file without layers.
    fn begin_writing(&mut self, files: &dyn Files, plan: Option<Plan>) -> Result<Stage, Trouble> {
        assert!(self.target.is_none(), "one file at a time");
        let (sources, start) = (self.sources()?, plan.as_ref().map_or(0, |plan| plan.start));
        self.order.base.take_if(|_| start == 0);
        let options =
            OpenOptions { write: true, create: start == 0, direct: self.direct, ..OpenOptions::default() };
        let file = match &self.order.base {
            Some(base) => open_rows(files, &base.path, options)
                // An earlier attempt may have left something.
                .and_then(|file| files.truncate(&file, start).map(|()| file))
                .map_err(Trouble::base)?,
            None => open_rows(files, &self.temporary, options).map_err(Trouble::target)?,
        };
        self.target = Some((file.clone(), start));
        Ok(match plan {
            Some(plan) => {
                Stage::Append(Box::new(Appending::begin(files, sources, (file, self.identity), plan)?))
            }
            None => Stage::Copy(Box::new(Copying::begin(files, sources, (file, self.identity))?)),
        })
    }

    /// The checkpoint from its beginning, and the file of rows.
    fn sources(&mut self) -> Result<(Blocks, File), Trouble> {
        let (files, Checkpoint { index, path, rows, .. }) = (&*self.files, &self.order.source);
        let options = OpenOptions { direct: self.direct, ..OpenOptions::default() };
        let open = |path: &Path| open_rows(files, path, options).map_err(Trouble::source);
        let (checkpoint, rows) = match self.sources.clone() {
            Some(sources) => sources,
            None => self.sources.insert((open(path)?, open(rows)?)).clone(),
        };
        Ok((Blocks::of_file(files, checkpoint, path, self.identity, *index).map_err(Trouble::source)?, rows))
    }

    /// The layer before the new one.
    fn base(&self) -> Result<Option<Blocks>, Trouble> {
        let Some(Kept { meta, path, .. }) = &self.order.base else { return Ok(None) };
        let blocks = Blocks::open(&*self.files, path, self.identity, meta.index, self.direct);
        match blocks.map_err(Trouble::base)? {
            blocks if blocks.layer.is_some() => Ok(Some(blocks)),
            _ => Err(Trouble::Base(format!("the snapshot {} is corrupt: it has no layers", path.display()))),
        }
    }

    /// The new snapshot from its beginning.
    fn written(&self) -> Result<Blocks, Trouble> {
        let (file, _) = self.target.as_ref().expect("it was written");
        let blocks =
            Blocks::open(&*self.files, file.path(), self.identity, self.order.source.index, self.direct);
        blocks.map_err(Trouble::target)
    }

    /// From then on the file is not touched, whatever fails: it may be one of the two snapshots.
    fn give_name(&mut self) -> Result<PathBuf, Trouble> {
        let (file, _) = self.target.as_ref().expect("it was written");
        let last = self.directory.join(name(self.order.source.index, Origin::Taken));
        assert_ne!(file.path(), last, "it is named once");
        self.files.rename(file.path(), &last).map_err(Trouble::target)?;
        self.target = None;
        self.files.sync_directory(&self.directory).map(|()| last).map_err(Trouble::target)
    }
}
