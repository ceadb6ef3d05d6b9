//! Compiles large deployments and models on a helper thread, so that the shard keeps serving other requests.
//!
//! The work that needs the result waits together with the work that waits for spilled rows (`blocked_work.rs`).

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};

use tidemill_core::io::Io;
use tidemill_engine::{CompiledModel, Gate, ParsedDeployment};

use crate::Partition;
use crate::snapshot::Task;

/// Work that has waited more often than this compiles on the shard if the helper makes no progress.
const ROUNDS_MAX: u32 = 4;
/// The number of results that are remembered to detect that.
const DELIVERED_COUNT_MAX: usize = 1024;

/// The input of a compilation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The deployed model with this key.
    Model(i64),
    /// The held deployment with this ID.
    Deployment(u64),
}

enum Output {
    Model(CompiledModel),
    Deployment(u64, ParsedDeployment),
}

/// The compilations of one partition, which run one at a time.
#[derive(Default)]
pub(crate) struct Compiler {
    /// The number of each waiting work item, and the compilation that it needs. The limit on waiters bounds it.
    queue: VecDeque<(u64, Source)>,
    running: Option<(Source, Task<Option<Output>>)>,
    /// The compilations that have finished since no work was waiting.
    delivered: Vec<Source>,
    /// One of them was needed again: it has failed, or a single command needs more models than the cache can hold.
    is_stalled: bool,
}

impl Partition {
    /// Whether another request may wait for the compiler. Half of the capacity is reserved for other work.
    pub(crate) fn has_capacity_for_compilation(&self) -> bool {
        self.spill.waiting.is_below_half(self.compiler.queue.iter().map(|(number, _)| *number))
    }

    /// Makes the waiting work with this number wait for a compilation.
    pub(crate) fn await_compilation(&mut self, number: u64, source: Source) {
        self.compiler.is_stalled |= self.compiler.delivered.contains(&source);
        let (queue, waiting) = (&mut self.compiler.queue, &mut self.spill.waiting);
        queue.retain(|(number, _)| waiting.contains(*number));
        queue.push_back((number, source));
        waiting.expect_reads(number, 1);
    }

    /// Runs work that has waited `round_count` times.
    #[inline]
    pub(crate) fn after_rounds<R>(&mut self, round_count: u32, work: impl FnOnce(&mut Self) -> R) -> R {
        self.state.engine.defer_compilation(round_count <= ROUNDS_MAX || !self.compiler.is_stalled);
        let result = work(self);
        self.state.engine.defer_compilation(true);
        result
    }

    /// Starts the next compilation, if none is running.
    pub(crate) fn start_compilation(&mut self, io: &dyn Io) {
        let Compiler { queue, running: running @ None, .. } = &mut *self.compiler else { return };
        // Models go first, because a deployment that is already parsed may need the previous version of a process.
        let model = queue.iter().find(|(_, source)| matches!(source, Source::Model(_)));
        let Some(&(_, source)) = model.or(queue.front()) else { return };
        let engine = &self.state.engine;
        let compile: Box<dyn FnOnce() -> Option<Output> + Send> = match source {
            Source::Model(key) => {
                let model = engine.model_source(key);
                Box::new(|| model?.compile().map(Output::Model))
            }
            Source::Deployment(id) => {
                let held = engine.held_at(Gate::Parser).find(|held| held.id == id);
                let parse = held.map(|held| engine.deployment_parser(&held.command()));
                Box::new(move || Some(Output::Deployment(id, parse?()?)))
            }
        };
        // Without a result, the work eventually compiles on the shard, where the engine reports the failure.
        let compile = || catch_unwind(AssertUnwindSafe(compile)).ok().flatten();
        *running = Some((source, self.settings.helper.run_compilation(io.waker(), compile)));
    }

    /// Delivers the result of a finished compilation, and resumes the work that waits for it.
    pub(crate) fn finish_compilation(&mut self) {
        // A model is pinned for one turn, so that other work cannot evict it before its waiters have used it.
        self.state.engine.unpin_model();
        if !self.compiler.delivered.is_empty()
            && self.compiler.running.is_none()
            && self.spill.waiting.is_empty()
            && self.spill.waiting.own_round_count() == 0
        {
            *self.compiler = Compiler::default();
        }
        let Some((source, task)) = &self.compiler.running else { return };
        let (source, Some(output)) = (*source, task.poll()) else { return };
        self.compiler.running = None;
        if self.compiler.delivered.len() < DELIVERED_COUNT_MAX {
            self.compiler.delivered.push(source);
        } else {
            self.compiler.is_stalled = true;
        }
        let waiting = &mut self.spill.waiting;
        match output {
            Some(Output::Model(model)) => self.state.engine.insert_model(model),
            Some(Output::Deployment(id, parsed)) => self.state.engine.supply_parsed(id, parsed),
            None => {}
        }
        self.compiler.queue.retain(|&(number, needed)| {
            if needed == source {
                waiting.on_read(number);
            }
            needed != source
        });
    }
}
