//! Writes a full snapshot or a checkpoint while the partition continues to process commands.
//!
//! ```text
//! open *.tmp ─▶ slice, write ─▶ ... ─▶ trailer ─▶ fdatasync ─▶ (entry committed) ─▶ verification on a helper thread ─▶
//! rename ─▶ fsync directory
//! ```
//!
//! The rows of a block are read from the tables over many event loop iterations, while the previous block is written.
//!
//! At most one operation is in flight. The file is deleted after any error, or if its entry is rolled back. No error is
//! fatal, because no page of the file is used after an error.

use std::path::PathBuf;
use std::sync::Arc;

use tidemill_core::io::{
    AlignedBuffer, Completion, Durability, File, Io, IoError, OpenOptions, Operation, Outcome, Token,
    WriteBuffer,
};
use tidemill_core::limits::SNAPSHOT_SLICE_BYTES;
use tidemill_engine::Engine;

use super::SnapshotSettings;
use super::block::Kind;
use super::content::Content;
use super::encoder::Encoder;
use super::helper::{Helper, Task};
use super::meta::SnapshotMeta;
use super::read::{Blocks, Reader, SnapshotError, verify};
use super::store::{Origin, RetainedSnapshot, temporary_name};
use super::verification::Verification;

/// Throttles writes: each is followed by a pause that is this multiple of its duration.
const PAUSE_FACTOR: u64 = 2;
/// Longest pause, nanoseconds.
const PAUSE_NS_MAX: u64 = 20_000_000;

type Verified = (Result<SnapshotMeta, SnapshotError>, Option<Verification>);

enum Step {
    Open,
    Write,
    Sync,
    AwaitCommit,
    Verify(Task<Verified>),
    Rename,
    SyncDirectory,
    Done,
    Unlink,
}

/// The outcome of a snapshot. Unless it is complete, its file was deleted.
pub(super) enum TaskResult {
    Complete,
    /// There is no reason if the entry of the snapshot was rolled back.
    Failed(Option<String>),
    /// Its rows do not match the digests of the tables.
    DigestMismatch(String),
}

/// A snapshot that is being written.
pub(super) struct SnapshotTask {
    pub(super) target: RetainedSnapshot,
    /// Present for a checkpoint, except while the helper runs it.
    pub(super) verification: Option<Verification>,
    /// The current name of the file.
    path: PathBuf,
    step: Step,
    is_in_flight: bool,
    direct: bool,
    file: Option<File>,
    content: Content,
    encoder: Encoder,
    /// The bytes of the encoder's output that were submitted.
    sent: usize,
    buffer: WriteBuffer,
    write_started_ns: u64,
    pause_until_ns: u64,
    /// Whether verification found that the rows do not match the digests of the tables.
    has_digest_mismatch: bool,
    failure: Option<String>,
}

impl SnapshotTask {
    /// Starts a snapshot of the engine's current state, which `target` describes.
    pub(super) fn begin(
        engine: &mut Engine,
        target: RetainedSnapshot,
        verification: Option<Verification>,
        settings: &SnapshotSettings,
        attempt: u64,
    ) -> Self {
        let (index, is_checkpoint) = (target.meta.index, target.meta.is_checkpoint());
        assert_eq!(is_checkpoint, verification.is_some(), "spill files must be flushed and verified");
        let mut encoder = Encoder::new(settings.identity, &target.meta);
        if is_checkpoint {
            let mut sums = Vec::new();
            engine.begin_checkpoint(index, &mut sums);
            encoder.put(Kind::Sums, &sums);
        } else {
            engine.begin_snapshot(index);
        }
        Self {
            target,
            verification,
            path: settings.directory.join(temporary_name(index, Origin::Taken, attempt)),
            step: Step::Open,
            is_in_flight: false,
            direct: settings.direct,
            file: None,
            content: Content::new(index, is_checkpoint, settings.slice_bytes),
            encoder,
            sent: 0,
            buffer: Arc::new(AlignedBuffer::new(SNAPSHOT_SLICE_BYTES)),
            write_started_ns: 0,
            pause_until_ns: 0,
            has_digest_mismatch: false,
            failure: None,
        }
    }

    pub(super) fn is_busy(&self) -> bool {
        self.is_in_flight
    }

    /// When [`Self::drive`] must be called even if no operation completes, monotonic ns.
    pub(super) fn next_deadline_ns(&self) -> Option<u64> {
        if let Some(deadline_ns) = self.next_read_ns() {
            return Some(deadline_ns);
        }
        let is_block_ready = self.sent < self.encoder.output.len();
        let is_waiting = matches!(self.step, Step::Write) && !self.is_in_flight;
        is_waiting.then_some(if is_block_ready { self.pause_until_ns } else { 0 })
    }

    /// When to read more rows from the tables for the next block.
    fn next_read_ns(&self) -> Option<u64> {
        self.content.next_deadline_ns().filter(|_| matches!(self.step, Step::Write))
    }

    /// Advances the task if possible. Returns the outcome once it has finished.
    pub(super) fn drive(
        &mut self,
        io: &mut dyn Io,
        engine: &mut Engine,
        settings: &SnapshotSettings,
        helper: &Helper,
        (committed, now_ns): (u64, u64),
    ) -> Option<TaskResult> {
        if self.next_read_ns().is_some() {
            self.content.read(engine, now_ns);
            return None;
        }
        if self.is_in_flight || io.in_flight() + 2 >= io.depth_max() {
            return None;
        }
        let is_open = matches!(self.step, Step::Open | Step::Write | Step::Sync | Step::AwaitCommit);
        if is_open && !engine.snapshot_holds(self.target.meta.index) {
            self.abort(engine, None);
        }
        if matches!(self.step, Step::AwaitCommit) && committed >= self.target.meta.index {
            self.step = Step::Verify(self.start_verification(io, settings, helper));
        }
        if let Step::Verify(task) = &self.step {
            let (result, verification) = task.poll()?;
            self.verification = verification;
            match result {
                // A received snapshot has replaced the state.
                Ok(_) if !engine.snapshot_holds(self.target.meta.index) => self.abort(engine, None),
                Ok(meta) => (self.target.meta, self.step) = (meta, Step::Rename),
                Err(error) => {
                    self.has_digest_mismatch =
                        matches!(error, SnapshotError::Digest { .. } | SnapshotError::StateDigest { .. });
                    self.abort(engine, Some(error.to_string()));
                }
            }
        }
        if matches!(self.step, Step::Done) {
            return Some(TaskResult::Complete);
        }
        if matches!(self.step, Step::Unlink) && self.file.is_none() {
            return Some(match self.failure.take() {
                Some(reason) if self.has_digest_mismatch => TaskResult::DigestMismatch(reason),
                reason => TaskResult::Failed(reason),
            });
        }
        if let Some(operation) = self.operation(settings, now_ns) {
            assert!(io.submit(settings.token(WRITING), operation).is_ok(), "the queue has capacity");
            self.is_in_flight = true;
        }
        None
    }

    fn start_verification(
        &mut self,
        io: &dyn Io,
        settings: &SnapshotSettings,
        helper: &Helper,
    ) -> Task<Verified> {
        let (files, path, identity) = (io.files(), self.path.clone(), settings.identity);
        let (index, direct) = (self.target.meta.index, self.direct);
        let Some(mut verification) = self.verification.take() else {
            return helper.run(io.waker(), move || (verify(&*files, &path, identity, index, direct), None));
        };
        helper.run_lengthy(io.waker(), move || {
            let blocks = Blocks::open(&*files, &path, identity, index, direct);
            let result = blocks.and_then(|blocks| verification.run(&*files, Reader::begin(&*files, blocks)?));
            (result, Some(verification))
        })
    }

    fn operation(&mut self, settings: &SnapshotSettings, now_ns: u64) -> Option<Operation> {
        let file = || self.file.clone().expect("opened by an earlier step");
        match &self.step {
            Step::Open => {
                let options =
                    OpenOptions { write: true, create: true, direct: self.direct, ..OpenOptions::default() };
                Some(Operation::Open { path: self.path.clone(), options })
            }
            Step::Write => self.write(now_ns),
            Step::Sync => Some(Operation::SyncData { file: file() }),
            Step::AwaitCommit | Step::Verify(_) | Step::Done => None,
            Step::Rename => Some(Operation::Rename { from: self.path.clone(), to: self.target.path.clone() }),
            Step::SyncDirectory => Some(Operation::SyncDirectory { path: settings.directory.clone() }),
            Step::Unlink => Some(Operation::Unlink { path: self.path.clone() }),
        }
    }

    /// Writes the next part of the encoder's output. If there is none, encodes a block for the next iteration.
    fn write(&mut self, now_ns: u64) -> Option<Operation> {
        if self.sent == self.encoder.output.len() {
            self.encoder.output.clear();
            self.sent = 0;
            let has_block = self.content.take_block(|kind, body| self.encoder.put(kind, body));
            if !has_block && self.content.is_complete() {
                self.encoder.finish();
            }
            return None;
        }
        if now_ns < self.pause_until_ns {
            return None;
        }
        let length = (self.encoder.output.len() - self.sent).min(SNAPSHOT_SLICE_BYTES);
        if Arc::get_mut(&mut self.buffer).is_none() {
            self.buffer = Arc::new(AlignedBuffer::new(SNAPSHOT_SLICE_BYTES));
        }
        let buffer = Arc::get_mut(&mut self.buffer).expect("the previous write has completed");
        buffer[..length].copy_from_slice(&self.encoder.output[self.sent..][..length]);
        let offset = self.encoder.length - (self.encoder.output.len() - self.sent) as u64;
        self.sent += length;
        self.write_started_ns = now_ns;
        Some(Operation::Write {
            file: self.file.clone().expect("opened by an earlier step"),
            offset,
            buffer: Arc::clone(&self.buffer),
            range: 0..length,
            durability: Durability::Volatile,
        })
    }

    pub(super) fn on_completion(&mut self, engine: &mut Engine, completion: Completion, now_ns: u64) {
        assert!(self.is_in_flight, "no operation is in flight");
        self.is_in_flight = false;
        let outcome = match completion.result {
            Ok(outcome) => outcome,
            Err(error) => return self.on_error(engine, &error),
        };
        self.step = match std::mem::replace(&mut self.step, Step::Unlink) {
            Step::Open => {
                let Outcome::Opened(file) = outcome else { panic!("an open must return a file") };
                self.file = Some(file);
                Step::Write
            }
            Step::Write => {
                let took_ns = now_ns.saturating_sub(self.write_started_ns);
                self.pause_until_ns = now_ns + took_ns.saturating_mul(PAUSE_FACTOR).min(PAUSE_NS_MAX);
                if self.encoder.is_finished && self.sent == self.encoder.output.len() {
                    Step::Sync
                } else {
                    Step::Write
                }
            }
            Step::Sync => {
                self.free_buffers();
                Step::AwaitCommit
            }
            Step::Rename => {
                self.path.clone_from(&self.target.path);
                Step::SyncDirectory
            }
            Step::SyncDirectory => Step::Done,
            Step::AwaitCommit | Step::Verify(_) | Step::Done => panic!("no operation belongs to this step"),
            Step::Unlink => {
                self.file = None;
                Step::Unlink
            }
        };
    }

    fn on_error(&mut self, engine: &mut Engine, error: &IoError) {
        match self.step {
            Step::Open if self.direct && error.is_invalid_argument() => self.direct = false,
            // If the file cannot be deleted now, the next startup deletes it.
            Step::Unlink => self.file = None,
            _ => self.abort(engine, Some(error.to_string())),
        }
    }

    fn free_buffers(&mut self) {
        self.content = Content::default();
        self.encoder.output = Vec::new();
    }

    fn abort(&mut self, engine: &mut Engine, failure: Option<String>) {
        if engine.snapshot_holds(self.target.meta.index) {
            engine.drop_snapshot();
        }
        self.free_buffers();
        self.failure = failure;
        self.step = Step::Unlink;
    }
}

/// The local value of the I/O token for writing a snapshot.
pub(super) const WRITING: u64 = 1;

impl SnapshotSettings {
    pub(super) fn token(&self, part: u64) -> Token {
        Token(self.token_base.0 | part)
    }
}
