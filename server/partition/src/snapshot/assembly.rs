//! Makes a snapshot out of a checkpoint and the file of rows, one small step at a time. Blocking: for a helper thread.
//!
//! ```text
//! open ─▶ rows of the checkpoint ─▶ the parts that it lists ─▶ fdatasync ─▶ proof ─▶ rename ─▶ fsync directory
//! ```
//!
//! The proof comes before the name: a start that loads a checkpoint does not read the snapshot beside it.

use std::collections::VecDeque;
use std::path::PathBuf;
use std::sync::Arc;

use tidemill_core::io::{AlignedBuffer, BLOCK_BYTES, File, Files, IoError, OpenOptions};
use tidemill_engine::StateCheck;
use tidemill_engine::table::{ListedSegment, ListedSegments, LoadError, SEGMENT_BYTES, unpack_rows};
use tidemill_journal::Identity;

use super::SnapshotSettings;
use super::checkpoint::Checkpoint;
use super::meta::SnapshotMeta;
use super::read::{Blocks, Reading, Sink, SnapshotError, check_digests};
use super::store::{Origin, name, temporary_name};
use super::taking::Ended;
use super::writer::BlockWriter;
use crate::spill::open_rows;

/// A snapshot that is being made.
pub(super) struct Assembly {
    files: Arc<dyn Files>,
    source: Checkpoint,
    identity: Identity,
    direct: bool,
    directory: PathBuf,
    /// What the new file is called at the moment.
    path: PathBuf,
    stage: Stage,
}

enum Stage {
    Open,
    Copy(Box<Copying>),
    Prove(Box<(Reading, StateCheck)>),
    Proven(SnapshotMeta),
}

/// What a step leads to.
pub(super) enum Stepped {
    More(Box<Assembly>),
    Ended(Ended),
}

struct Copying {
    checkpoint: Reading,
    found: Found,
    rows: File,
    segment: AlignedBuffer,
    writer: BlockWriter,
}

/// What the last block of the checkpoint has brought.
#[derive(Default)]
struct Found {
    rows: Vec<u8>,
    listed: ListedSegments,
    segments: VecDeque<ListedSegment>,
}

impl Sink for Found {
    fn rows(&mut self, slice: &[u8]) -> Result<(), LoadError> {
        assert!(self.rows.is_empty(), "the rows before were written");
        unpack_rows(slice, &mut self.rows)
    }

    fn sums(&mut self, _body: &[u8]) -> Result<(), LoadError> {
        Ok(())
    }

    fn parts(&mut self, mut body: &[u8]) -> Result<(), LoadError> {
        assert!(self.segments.is_empty(), "the segments before were copied");
        while !body.is_empty() {
            let segment = self.listed.take(&mut body).ok_or(LoadError::Malformed { offset: 0 })?;
            self.segments.extend(Some(segment).filter(|segment| segment.place().is_some()));
        }
        Ok(())
    }
}

/// The new file cannot be written or read back.
fn failed(error: impl ToString) -> Ended {
    Ended::Failed(Some(error.to_string()))
}

/// The checkpoint or its rows cannot be read.
fn unreadable(error: impl ToString) -> Ended {
    Ended::Unreadable(error.to_string())
}

impl Assembly {
    pub(super) fn new(
        files: Arc<dyn Files>,
        source: Checkpoint,
        settings: &SnapshotSettings,
        attempt: u64,
    ) -> Box<Self> {
        let SnapshotSettings { identity, direct, directory, .. } = settings.clone();
        let path = directory.join(temporary_name(source.index, Origin::Taken, attempt));
        Box::new(Self { files, source, identity, direct, directory, path, stage: Stage::Open })
    }

    /// Copies or proves about one block.
    pub(super) fn step(mut self: Box<Self>) -> Stepped {
        let next = match std::mem::replace(&mut self.stage, Stage::Open) {
            Stage::Open => self.open(),
            Stage::Copy(copying) => self.copy(copying),
            Stage::Prove(proving) => self.prove(proving),
            Stage::Proven(meta) => match self.give_name() {
                Ok(()) => return Stepped::Ended(Ended::Proven(Box::new(meta), self.path)),
                Err(error) => Err(failed(error)),
            },
        };
        match next {
            Ok(stage) => {
                self.stage = stage;
                Stepped::More(self)
            }
            Err(ended) => self.give_up(ended),
        }
    }

    /// Removes the new file.
    pub(super) fn give_up(self: Box<Self>, ended: Ended) -> Stepped {
        // If it cannot be removed now, the next start does it.
        let _ = self.files.unlink(&self.path);
        Stepped::Ended(ended)
    }

    fn open(&self) -> Result<Stage, Ended> {
        let (files, direct) = (&*self.files, self.direct);
        let blocks = Blocks::open(files, &self.source.path, self.identity, self.source.index, direct);
        let checkpoint = blocks.and_then(|blocks| Reading::begin(files, blocks)).map_err(unreadable)?;
        let options = OpenOptions { direct, ..OpenOptions::default() };
        let rows = open_rows(files, &self.source.rows, options).map_err(unreadable)?;
        let file = open_rows(files, &self.path, OpenOptions { write: true, create: true, ..options });
        let writer = file.and_then(|file| BlockWriter::begin(files, file, self.identity, &checkpoint.meta));
        let (found, segment) = (Found::default(), AlignedBuffer::new(SEGMENT_BYTES));
        Ok(Stage::Copy(Box::new(Copying {
            checkpoint,
            found,
            rows,
            segment,
            writer: writer.map_err(failed)?,
        })))
    }

    fn copy(&self, mut copying: Box<Copying>) -> Result<Stage, Ended> {
        let files = &*self.files;
        if let Some(listed) = copying.found.segments.pop_front() {
            copying.copy_segment(files, &listed)?;
            return Ok(Stage::Copy(copying));
        }
        let Copying { checkpoint, found, writer, .. } = &mut *copying;
        if checkpoint.step(files, found).map_err(unreadable)? {
            writer.rows(files, &found.rows).map_err(failed)?;
            found.rows.clear();
            return Ok(Stage::Copy(copying));
        }
        copying.writer.finish(files).map_err(failed)?;
        let blocks = Blocks::open(files, &self.path, self.identity, self.source.index, self.direct);
        let reading = blocks.and_then(|blocks| Reading::begin(files, blocks)).map_err(failed)?;
        Ok(Stage::Prove(Box::new((reading, StateCheck::default()))))
    }

    fn prove(&self, mut proving: Box<(Reading, StateCheck)>) -> Result<Stage, Ended> {
        let (reading, check) = &mut *proving;
        if reading.step(&*self.files, check).map_err(failed)? {
            return Ok(Stage::Prove(proving));
        }
        let wrong = |error: SnapshotError| Ended::Wrong(error.to_string());
        check_digests(&self.path, &reading.meta, StateCheck::sums(check)).map_err(wrong)?;
        Ok(Stage::Proven(reading.meta.clone()))
    }

    fn give_name(&mut self) -> Result<(), IoError> {
        let last = self.directory.join(name(self.source.index, Origin::Taken));
        assert_ne!(self.path, last, "it is named once");
        self.files.rename(&self.path, &last)?;
        self.path = last;
        self.files.sync_directory(&self.directory)
    }
}

impl Copying {
    fn copy_segment(&mut self, files: &dyn Files, listed: &ListedSegment) -> Result<(), Ended> {
        let place = listed.place().expect("it has parts");
        let length = ((place.end - place.start) as usize).next_multiple_of(BLOCK_BYTES);
        if self.segment.len() < length {
            self.segment = AlignedBuffer::new(length);
        }
        let count =
            files.read_at(&self.rows, place.start, &mut self.segment[..length]).map_err(unreadable)?;
        for rows in listed.rows(&self.segment[..count]) {
            let rows =
                rows.map_err(|error| unreadable(format!("{}: {error}", self.rows.path().display())))?;
            self.writer.rows(files, rows).map_err(failed)?;
        }
        Ok(())
    }
}
