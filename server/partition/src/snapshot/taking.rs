//! One snapshot or checkpoint on its way to disk: a slice of the state, a write, a pause, while commands go on.
//!
//! ```text
//! open *.tmp ─▶ slice, write ─▶ ... ─▶ trailer ─▶ fdatasync ─▶ (entry committed) ─▶ rename ─▶ fsync directory ─▶
//! proof on the helper thread ─▶ proven
//! ```
//!
//! A checkpoint flushes the file of rows first, and needs no proof: a start does without it.
//!
//! The rows of a block are read out of the tables over many turns, while the disk writes the block before and rests.
//!
//! One operation is under way at a time. Any error, and an undo below the entry, ends in the removal of the file;
//! nothing here ends the process: no page of the file is used again after an error.

use std::path::PathBuf;
use std::sync::Arc;

use tidemill_core::io::{
    AlignedBuffer, Completion, Durability, File, Io, IoError, OpenOptions, Operation, Outcome, Token,
    WriteBuffer,
};
use tidemill_core::limits::SNAPSHOT_SLICE_BYTES;
use tidemill_engine::Engine;

use super::SnapshotSettings;
use super::block::{BlockHeader, Kind};
use super::checkpoint::{self, Checkpoint, LogBehind, put_sums};
use super::content::Content;
use super::helper::{Helper, Task};
use super::meta::{SnapshotMeta, Trailer};
use super::read::{SnapshotError, prove};
use super::store::{Origin, name, temporary_name};

/// `EINVAL`: the answer of filesystems that do not support O_DIRECT.
const REFUSED: i32 = 22;
/// After a write the disk is left to others for so many times as long as the write took.
const PAUSE_FACTOR: u64 = 2;
/// Longest pause, nanoseconds.
const PAUSE_NS_MAX: u64 = 20_000_000;

enum Step {
    Open,
    Write,
    SyncRows,
    Sync,
    AwaitCommit,
    Rename,
    SyncDirectory,
    Prove(Option<Task<Result<SnapshotMeta, SnapshotError>>>),
    Unlink,
}

/// How it ended.
pub(super) enum Ended {
    /// It is proven.
    Proven(Box<SnapshotMeta>, PathBuf),
    /// It is gone; why, unless an undo took its entry back.
    Failed(Option<String>),
    /// It is gone, because its rows are not those that the tables had.
    Wrong(String),
    /// It is gone, because the checkpoint that it was made of cannot be read.
    Unreadable(String),
}

/// The pause behind a write that took so long.
pub(super) fn pause_ns(took_ns: u64) -> u64 {
    took_ns.saturating_mul(PAUSE_FACTOR).min(PAUSE_NS_MAX)
}

/// What a checkpoint has beside its rows.
pub(super) struct CheckpointParts {
    /// The file that has the other rows.
    pub(super) rows: File,
    /// Log behind the newest snapshot.
    pub(super) behind: LogBehind,
    /// The journal's counter of bytes.
    pub(super) log_mark: i128,
}

/// One snapshot or checkpoint on its way.
pub(super) struct Taking {
    meta: SnapshotMeta,
    checkpoint: Option<CheckpointParts>,
    attempt: u64,
    step: Step,
    is_under_way: bool,
    direct: bool,
    file: Option<File>,
    /// What the tables of a checkpoint had when it began.
    sums: Vec<u8>,
    content: Content,
    row_bytes: u64,
    /// The block at hand, and how much of it was given to the disk.
    encoded: Vec<u8>,
    sent: usize,
    is_trailer_made: bool,
    buffer: WriteBuffer,
    offset: u64,
    number: u64,
    before: u64,
    write_began_ns: u64,
    pause_until_ns: u64,
    is_renamed: bool,
    /// Whether its rows are not those that the tables had.
    is_wrong: bool,
    failure: Option<String>,
}

impl Taking {
    /// Begins a snapshot, or a checkpoint, of the engine's state as it is now, which is `meta`.
    pub(super) fn begin(
        engine: &mut Engine,
        meta: SnapshotMeta,
        checkpoint: Option<CheckpointParts>,
        settings: &SnapshotSettings,
        attempt: u64,
    ) -> Self {
        let mut sums = Vec::new();
        match &checkpoint {
            Some(_) => engine.begin_checkpoint(meta.index, &mut sums),
            None => engine.begin_snapshot(meta.index),
        }
        Self {
            content: Content::new(meta.index, checkpoint.is_some(), settings.slice_bytes),
            meta,
            checkpoint,
            attempt,
            step: Step::Open,
            is_under_way: false,
            direct: settings.direct,
            file: None,
            sums,
            row_bytes: 0,
            encoded: Vec::new(),
            sent: 0,
            is_trailer_made: false,
            buffer: Arc::new(AlignedBuffer::new(SNAPSHOT_SLICE_BYTES)),
            offset: 0,
            number: 0,
            before: 0,
            write_began_ns: 0,
            pause_until_ns: 0,
            is_renamed: false,
            is_wrong: false,
            failure: None,
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.is_under_way
    }

    /// The entry whose state it is.
    pub(super) fn index(&self) -> u64 {
        self.meta.index
    }

    /// When it wants to go on by itself, monotonic nanoseconds.
    pub(super) fn next_deadline_ns(&self) -> Option<u64> {
        if let Some(deadline_ns) = self.next_read_ns() {
            return Some(deadline_ns);
        }
        let is_block_ready = self.sent < self.encoded.len();
        let is_waiting = matches!(self.step, Step::Write) && !self.is_under_way;
        is_waiting.then_some(if is_block_ready { self.pause_until_ns } else { 0 })
    }

    /// When more is to be read out of the tables for the next block.
    fn next_read_ns(&self) -> Option<u64> {
        self.content.next_deadline_ns().filter(|_| matches!(self.step, Step::Write))
    }

    pub(super) fn is_checkpoint(&self) -> bool {
        self.checkpoint.is_some()
    }

    /// The checkpoint that has ended well.
    pub(super) fn into_checkpoint(self, path: PathBuf) -> Option<Checkpoint> {
        let CheckpointParts { rows, behind, log_mark } = self.checkpoint?;
        let (bytes, rows) = (self.offset, rows.path().to_owned());
        Some(Checkpoint { index: self.meta.index, bytes, behind, log_mark, path, rows })
    }

    /// Takes the next step if there is one to take now.
    pub(super) fn drive(
        &mut self,
        io: &mut dyn Io,
        engine: &mut Engine,
        settings: &SnapshotSettings,
        helper: &Helper,
        (committed, now_ns): (u64, u64),
    ) -> Option<Ended> {
        if self.next_read_ns().is_some() {
            self.content.read(engine, now_ns);
            return None;
        }
        if self.is_under_way || io.in_flight() + 2 >= io.depth_max() {
            return None;
        }
        let is_open =
            matches!(self.step, Step::Open | Step::Write | Step::SyncRows | Step::Sync | Step::AwaitCommit);
        if is_open && !engine.snapshot_holds(self.meta.index) {
            self.give_up(engine, None);
        }
        if matches!(self.step, Step::AwaitCommit) && committed >= self.meta.index {
            self.step = Step::Rename;
        }
        let last = || settings.directory.join(self.last_name());
        if matches!(self.step, Step::Prove(_)) && self.checkpoint.is_some() {
            return Some(Ended::Proven(Box::new(self.meta.clone()), last()));
        }
        if let Step::Prove(task) = &mut self.step {
            let task =
                task.get_or_insert_with(|| start_proof(io, settings, helper, self.meta.index, self.direct));
            return match task.poll()? {
                Ok(meta) => Some(Ended::Proven(
                    Box::new(meta),
                    settings.directory.join(name(self.meta.index, Origin::Taken)),
                )),
                Err(error) => {
                    self.is_wrong = matches!(error, SnapshotError::Digest { .. });
                    self.give_up(engine, Some(error.to_string()));
                    self.drive(io, engine, settings, helper, (committed, now_ns))
                }
            };
        }
        if matches!(self.step, Step::Unlink) && self.file.is_none() {
            return Some(match self.failure.take() {
                Some(reason) if self.is_wrong => Ended::Wrong(reason),
                reason => Ended::Failed(reason),
            });
        }
        if let Some(operation) = self.operation(settings, now_ns) {
            assert!(io.submit(settings.token(TAKING), operation).is_ok(), "room was checked above");
            self.is_under_way = true;
        }
        None
    }

    fn operation(&mut self, settings: &SnapshotSettings, now_ns: u64) -> Option<Operation> {
        let temporary =
            || settings.directory.join(temporary_name(self.meta.index, Origin::Taken, self.attempt));
        let last = || settings.directory.join(self.last_name());
        let file = || self.file.clone().expect("opened by an earlier step");
        match &self.step {
            Step::Open => {
                let options =
                    OpenOptions { write: true, create: true, direct: self.direct, ..OpenOptions::default() };
                Some(Operation::Open { path: temporary(), options })
            }
            Step::Write => self.write(settings, now_ns),
            Step::SyncRows => {
                let rows = self.checkpoint.as_ref().map(|checkpoint| checkpoint.rows.clone());
                Some(Operation::SyncData { file: rows.expect("a checkpoint has them") })
            }
            Step::Sync => Some(Operation::SyncData { file: file() }),
            Step::AwaitCommit | Step::Prove(_) => None,
            Step::Rename => Some(Operation::Rename { from: temporary(), to: last() }),
            Step::SyncDirectory => Some(Operation::SyncDirectory { path: settings.directory.clone() }),
            Step::Unlink => {
                Some(Operation::Unlink { path: if self.is_renamed { last() } else { temporary() } })
            }
        }
    }

    /// The next part of the block at hand. Without one it is made, and the next turn writes it.
    fn write(&mut self, settings: &SnapshotSettings, now_ns: u64) -> Option<Operation> {
        if self.sent == self.encoded.len() {
            assert!(!self.is_trailer_made, "the trailer is the last block");
            self.make_block(settings);
            return None;
        }
        if now_ns < self.pause_until_ns {
            return None;
        }
        let length = (self.encoded.len() - self.sent).min(SNAPSHOT_SLICE_BYTES);
        if Arc::get_mut(&mut self.buffer).is_none() {
            self.buffer = Arc::new(AlignedBuffer::new(SNAPSHOT_SLICE_BYTES));
        }
        let buffer = Arc::get_mut(&mut self.buffer).expect("the write before has ended");
        buffer[..length].copy_from_slice(&self.encoded[self.sent..][..length]);
        self.sent += length;
        let offset = self.offset;
        self.offset += length as u64;
        self.write_began_ns = now_ns;
        Some(Operation::Write {
            file: self.file.clone().expect("opened by an earlier step"),
            offset,
            buffer: Arc::clone(&self.buffer),
            range: 0..length,
            durability: Durability::Volatile,
        })
    }

    /// Encodes the head, the next block of what was read, or the trailer.
    fn make_block(&mut self, settings: &SnapshotSettings) {
        self.encoded.clear();
        self.sent = 0;
        if self.number == 0 {
            let mut body = Vec::new();
            self.meta.put(&mut body);
            return self.put_block(settings, Kind::Head, &body);
        }
        if let Some(checkpoint) = self.checkpoint.as_ref().filter(|_| self.number == 1) {
            let mut body = Vec::new();
            put_sums(&mut body, checkpoint.behind, checkpoint.rows.path(), &self.sums);
            return self.put_block(settings, Kind::Sums, &body);
        }
        let mut content = std::mem::take(&mut self.content);
        let has_more = content.take_block(|kind, body| {
            self.put_block(settings, kind, body);
            self.row_bytes += if kind == Kind::Rows { body.len() as u64 } else { 0 };
        });
        self.content = content;
        if !has_more && self.content.is_complete() {
            let block_count = self.number + 1;
            let bytes = self.offset + tidemill_core::io::BLOCK_BYTES as u64;
            let mut body = Vec::new();
            Trailer { block_count, bytes, row_bytes: self.row_bytes }.put(&mut body);
            self.put_block(settings, Kind::Trailer, &body);
            self.is_trailer_made = true;
            assert_eq!(self.offset + self.encoded.len() as u64, bytes, "the trailer fills one page");
        }
    }

    fn put_block(&mut self, settings: &SnapshotSettings, kind: Kind, body: &[u8]) {
        let header = BlockHeader {
            identity: settings.identity,
            kind,
            index: self.meta.index,
            number: self.number,
            length: body.len(),
            before: self.before,
        };
        self.before = header.put(body, &mut self.encoded);
        self.number += 1;
    }

    /// Takes the completion of the operation under way.
    pub(super) fn on_completion(&mut self, engine: &mut Engine, completion: Completion, now_ns: u64) {
        assert!(self.is_under_way, "completion of an operation that was not begun");
        self.is_under_way = false;
        let outcome = match completion.result {
            Ok(outcome) => outcome,
            Err(error) => return self.on_error(engine, &error),
        };
        self.step = match std::mem::replace(&mut self.step, Step::Unlink) {
            Step::Open => {
                let Outcome::Opened(file) = outcome else { panic!("opening gives a file") };
                self.file = Some(file);
                Step::Write
            }
            Step::Write => {
                let took_ns = now_ns.saturating_sub(self.write_began_ns);
                self.pause_until_ns = now_ns + pause_ns(took_ns);
                let is_whole = self.is_trailer_made && self.sent == self.encoded.len();
                match is_whole {
                    true if self.checkpoint.is_some() => Step::SyncRows,
                    true => Step::Sync,
                    false => Step::Write,
                }
            }
            Step::SyncRows => Step::Sync,
            Step::Sync => {
                self.forget_content();
                Step::AwaitCommit
            }
            Step::Rename => {
                self.is_renamed = true;
                Step::SyncDirectory
            }
            Step::SyncDirectory => Step::Prove(None),
            Step::AwaitCommit | Step::Prove(_) => panic!("no operation belongs to this step"),
            Step::Unlink => {
                self.file = None;
                Step::Unlink
            }
        };
    }

    fn on_error(&mut self, engine: &mut Engine, error: &IoError) {
        match self.step {
            Step::Open if self.direct && error.errno == REFUSED => self.direct = false,
            // If it cannot be removed now, the next start does it.
            Step::Unlink => self.file = None,
            _ => self.give_up(engine, Some(error.to_string())),
        }
    }

    fn forget_content(&mut self) {
        self.content = Content::default();
        self.encoded = Vec::new();
    }

    /// The final name of the file.
    fn last_name(&self) -> String {
        let index = self.meta.index;
        if self.checkpoint.is_some() { checkpoint::name(index) } else { name(index, Origin::Taken) }
    }

    fn give_up(&mut self, engine: &mut Engine, failure: Option<String>) {
        if engine.snapshot_holds(self.meta.index) {
            engine.drop_snapshot();
        }
        if self.checkpoint.is_some() {
            engine.end_checkpoint(false);
        }
        self.forget_content();
        self.failure = failure;
        self.step = Step::Unlink;
    }
}

/// Our part of a token.
pub(super) const TAKING: u64 = 1;

fn start_proof(
    io: &dyn Io,
    settings: &SnapshotSettings,
    helper: &Helper,
    index: u64,
    direct: bool,
) -> Task<Result<SnapshotMeta, SnapshotError>> {
    let (files, identity) = (io.files(), settings.identity);
    let path = settings.directory.join(name(index, Origin::Taken));
    helper.run(io.waker(), move || prove(&*files, &path, identity, index, direct))
}

impl SnapshotSettings {
    pub(super) fn token(&self, part: u64) -> Token {
        Token(self.token_base.0 | part)
    }
}
