//! A snapshot that a helper thread makes out of a checkpoint (`assembly.rs`), as the shard sees it.
//!
//! The tables are not read for it, so later checkpoints go on meanwhile. However long it takes, the next start has little log
//! to replay.

use tidemill_core::io::Io;
use tidemill_core::level::Level;
use tidemill_engine::Engine;

use super::assembly::{Assembly, Order, Stepped};
use super::checkpoint::Checkpoint;
use super::helper::{Helper, Task};
use super::taking::{Ended, pause_ns};
use super::{SnapshotSettings, Snapshots};

/// The shortest pause between two steps, nanoseconds.
const PAUSE_NS_MIN: u64 = 200_000;

/// The steps of one snapshot, with a pause behind each.
pub(super) struct Assembling {
    /// What it is made of.
    pub(super) source: Checkpoint,
    /// The entry of the snapshot that it may be appended to.
    pub(super) base: Option<u64>,
    /// Between two steps.
    resting: Option<Box<Assembly>>,
    task: Option<Task<Stepped>>,
    /// When the step under way began, or when the next one may, monotonic ns.
    step_ns: u64,
    has_opened: bool,
    is_cancelled: bool,
}

impl Assembling {
    pub(super) fn begin(io: &dyn Io, order: Order, settings: &SnapshotSettings, attempt: u64) -> Self {
        let (source, base) = (order.source.clone(), order.base.as_ref().map(|base| base.meta.index));
        let resting = Some(Assembly::new(io.files(), order, settings, attempt));
        Self { source, base, resting, task: None, step_ns: 0, has_opened: false, is_cancelled: false }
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

impl Snapshots {
    /// Begins a snapshot of the checkpoint `source`.
    pub(super) fn assemble(&mut self, io: &dyn Io, engine: &mut Engine, source: Checkpoint) {
        assert!(self.taking.is_none() && self.assembling.is_none(), "one snapshot at a time");
        engine.hold_checkpoint(true);
        (self.attempt_count, self.is_requested) = (self.attempt_count + 1, false);
        // Release 0.1 cannot read layers, neither here nor on a broker that the file is sent to.
        let may_have_layers = engine.agreed_level() >= Level::RELEASE_0_2;
        let layers_max = if may_have_layers { self.settings.checkpoints.layers_max } else { 0 };
        let base = self
            .store
            .older()
            .filter(|older| older.meta.layer_count > 0 && older.meta.has_comparable_digests());
        let order = Order { source, base: base.cloned(), layers_max };
        self.assembling = Some(Assembling::begin(io, order, &self.settings, self.attempt_count));
    }

    pub(super) fn on_assembled(&mut self, engine: &mut Engine, ended: Ended, now_ns: u64) {
        let Assembling { source, base, .. } = self.assembling.take().expect("it has just ended");
        engine.hold_checkpoint(false);
        let is_appended = matches!(&ended, Ended::Proven(meta, _) if meta.layer_count > 1);
        if is_appended {
            // Its file has the new name.
            self.store.kept.retain(|kept| Some(kept.meta.index) != base);
        }
        if self.on_ended(source.index, ended, now_ns) {
            self.status.assembled_count += 1;
            self.status.appended_count += u64::from(is_appended);
            self.log_bytes_mark = source.log_mark;
        }
    }
}
