//! A snapshot that a helper thread makes out of a checkpoint (`assembly.rs`), as the shard sees it.
//!
//! The tables are not read for it, so later checkpoints go on meanwhile. However long it takes, the next start has little log
//! to replay.

use tidemill_core::io::Io;

use super::SnapshotSettings;
use super::assembly::{Assembly, Stepped};
use super::checkpoint::Checkpoint;
use super::helper::{Helper, Task};
use super::taking::{Ended, pause_ns};

/// The shortest pause between two steps, nanoseconds.
const PAUSE_NS_MIN: u64 = 200_000;

/// The steps of one snapshot, with a pause behind each.
pub(super) struct Assembling {
    /// What it is made of.
    pub(super) source: Checkpoint,
    /// Between two steps.
    resting: Option<Box<Assembly>>,
    task: Option<Task<Stepped>>,
    /// When the step under way began, or when the next one may, monotonic ns.
    step_ns: u64,
    has_opened: bool,
    is_cancelled: bool,
}

impl Assembling {
    pub(super) fn begin(io: &dyn Io, source: Checkpoint, settings: &SnapshotSettings, attempt: u64) -> Self {
        let resting = Some(Assembly::new(io.files(), source.clone(), settings, attempt));
        Self { source, resting, task: None, step_ns: 0, has_opened: false, is_cancelled: false }
    }

    /// Whether it has opened the checkpoint, whose name may be removed from then on.
    pub(super) fn has_opened(&self) -> bool {
        self.has_opened
    }

    pub(super) fn is_busy(&self) -> bool {
        self.task.as_ref().is_some_and(Task::is_busy)
    }

    /// It ends with its next step.
    pub(super) fn cancel(&mut self) {
        self.is_cancelled = true;
    }

    /// When it wants to go on by itself, monotonic ns.
    pub(super) fn next_deadline_ns(&self) -> Option<u64> {
        self.resting.as_ref().map(|_| self.step_ns)
    }

    /// Takes the result of a step, or begins the next one.
    pub(super) fn drive(&mut self, io: &dyn Io, helper: &Helper, now_ns: u64) -> Option<Ended> {
        if let Some(assembly) = self.resting.take_if(|_| now_ns >= self.step_ns) {
            assert!(self.task.is_none(), "one step at a time");
            let is_cancelled = self.is_cancelled;
            let step =
                move || if is_cancelled { assembly.give_up(Ended::Failed(None)) } else { assembly.step() };
            (self.task, self.step_ns) = (Some(helper.run_behind(io.waker(), step)), now_ns);
        }
        let stepped = self.task.as_ref()?.poll()?;
        (self.task, self.has_opened) = (None, true);
        match stepped {
            Stepped::Ended(ended) => Some(ended),
            Stepped::More(assembly) => {
                self.resting = Some(assembly);
                self.step_ns = now_ns + pause_ns(now_ns.saturating_sub(self.step_ns)).max(PAUSE_NS_MIN);
                None
            }
        }
    }
}
