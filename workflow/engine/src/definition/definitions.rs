//! The cache of compiled processes and decisions. A model is compiled from its resource when it is needed.

use std::cell::RefCell;
use std::panic::resume_unwind;
use std::sync::Arc;

use tidemill_dmn::Program;
use tidemill_feel::budget;
use tidemill_model::{Process, read_deployed_bpmn, read_deployed_dmn};
use tidemill_record::value::ProcessValue;

use super::cache::Cache;
use super::{CompiledProcess, Definition, WebhookIndex};
use crate::deployment::ParsedDeployment;
use crate::limits::{COMPILED_BYTES, STEPS_PER_COMPILED_BYTE};
use crate::state::State;

/// The payload with which work unwinds if it needs a model that is not compiled (`engine/compilation.rs`).
#[derive(Clone, Debug)]
pub struct MissingModel {
    /// The key of the process definition or decision requirements.
    pub key: i64,
    /// The reason why this release cannot compile the model. `None` if it is only too large to be compiled at once.
    pub failure: Option<String>,
}

/// A copy of a deployed resource, to be compiled on another thread.
#[derive(Debug, PartialEq, Eq)]
pub struct ModelSource {
    key: i64,
    resource_name: String,
    resource: Vec<u8>,
    /// The ID and the version of a process. `None` for decision requirements.
    process: Option<(String, i32)>,
}

/// The result of [`ModelSource::compile`].
#[derive(Debug)]
pub struct CompiledModel {
    source: ModelSource,
    compiled: Compiled,
    bytes: usize,
    /// The other processes of the resource.
    siblings: Vec<Process>,
}

impl ModelSource {
    pub(crate) fn of(state: &State, key: i64) -> Option<Self> {
        let (resource_name, resource, process) = match state.process(key) {
            Some(row) => (row.resource_name, row.resource, Some((row.bpmn_process_id.into(), row.version))),
            None => state.requirements(key).map(|row| (row.resource_name, row.resource, None))?,
        };
        Some(Self { key, resource_name: resource_name.into(), resource: resource.into(), process })
    }

    /// Compiles the model. Returns `None` if it is invalid.
    pub fn compile(self) -> Option<CompiledModel> {
        let mut siblings = Vec::new();
        let (compiled, bytes) = match &self.process {
            Some((id, version)) => {
                siblings = read_deployed_bpmn(&self.resource_name, &self.resource).ok()?.processes;
                let at = siblings.iter().position(|it| *it.id == **id)?;
                let process = CompiledProcess::new(siblings.remove(at));
                let bytes = process.memory_bytes;
                (Compiled::Process(Arc::new(Definition::new(self.key, *version, process))), bytes)
            }
            None => {
                let program = Program::new(read_deployed_dmn(&self.resource_name, &self.resource)?);
                let bytes = program.graph().memory_bytes();
                (Compiled::Decisions(Arc::new(program)), bytes)
            }
        };
        Some(CompiledModel { source: self, compiled, bytes, siblings })
    }
}

/// The cache of compiled definitions.
#[derive(Debug)]
pub struct Definitions {
    compiled: Cache<Compiled>,
    /// The other processes of the resource that was read last, so that it is not read again for each of them.
    siblings: Option<Siblings>,
    /// Work that needs to compile a larger resource unwinds with [`MissingModel`], bytes.
    pub inline_bytes_max: usize,
    /// The resources of the current command, if it is a deployment that was parsed in advance.
    pub deployment: Option<Arc<ParsedDeployment>>,
    /// The webhooks of all definitions. Queries fill it, although they cannot change the engine otherwise.
    pub webhooks: RefCell<WebhookIndex>,
}

/// Processes of one resource that have not been compiled yet.
#[derive(Debug)]
struct Siblings {
    deployment_key: i64,
    checksum: Vec<u8>,
    processes: Vec<Process>,
}

/// A compiled process or requirements graph.
#[derive(Clone, Debug)]
enum Compiled {
    Process(Arc<Definition>),
    Decisions(Arc<Program>),
}

impl Default for Definitions {
    fn default() -> Self {
        Self::new(COMPILED_BYTES)
    }
}

impl Definitions {
    /// Creates a cache of `bytes_max` bytes.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            compiled: Cache::new(bytes_max),
            siblings: None,
            inline_bytes_max: usize::MAX,
            deployment: None,
            webhooks: RefCell::default(),
        }
    }

    /// The process definition with this key, if it is cached. Otherwise the caller may compile it, unless it is large.
    pub fn cached(&self, state: &State, key: i64) -> Option<Arc<Definition>> {
        let definition = self.peek(key);
        if definition.is_none() {
            self.defer_if_large(key, state.process(key)?.resource);
        }
        definition.cloned()
    }

    /// Like [`Self::cached`], but never causes a compilation.
    pub(super) fn peek(&self, key: i64) -> Option<&Arc<Definition>> {
        if let Some(Compiled::Process(definition)) = self.compiled.peek(key) {
            Some(definition)
        } else {
            None
        }
    }

    fn defer_if_large(&self, key: i64, resource: &[u8]) {
        if resource.len() > self.inline_bytes_max {
            resume_unwind(Box::new(MissingModel { key, failure: None }));
        }
    }

    /// Adds a model that was compiled on another thread, unless it was deleted or rolled back in the meantime.
    pub fn insert(&mut self, state: &State, model: CompiledModel) {
        let key = model.source.key;
        if self.compiled.peek(key).is_none() && ModelSource::of(state, key) == Some(model.source) {
            self.compiled.pinned = Some(key);
            self.compiled.insert(key, model.compiled, with_overhead(model.bytes));
            if let Some(row) = state.process(key) {
                self.keep_siblings(&row, model.siblings);
            }
        }
    }

    /// Allows the model from [`Self::insert`] to be evicted.
    #[inline]
    pub fn unpin(&mut self) {
        self.compiled.pinned = None;
    }

    /// The process definition with this key, which is compiled if necessary. `None` if there is none.
    pub fn get(&mut self, state: &State, key: i64) -> Option<Arc<Definition>> {
        match self.compiled.get(key) {
            Some(Compiled::Process(definition)) => return Some(definition),
            Some(Compiled::Decisions(_)) => return None,
            None => {}
        }
        let row = state.process(key)?;
        let parsed = self.deployment.as_ref().and_then(|it| it.process(row.checksum, row.bpmn_process_id));
        let process = parsed.cloned().unwrap_or_else(|| self.compile(key, &row));
        let bytes = with_overhead(process.memory_bytes);
        let definition = Arc::new(Definition::new(key, row.version, process));
        self.compiled.insert(key, Compiled::Process(definition.clone()), bytes);
        Some(definition)
    }

    fn compile(&mut self, key: i64, row: &ProcessValue<'_>) -> CompiledProcess {
        let position = |processes: &[Process]| processes.iter().position(|it| *it.id == *row.bpmn_process_id);
        let is_same = |it: &Siblings| it.deployment_key == row.deployment_key && it.checksum == row.checksum;
        let mut processes = match self.siblings.take() {
            Some(siblings) if is_same(&siblings) && position(&siblings.processes).is_some() => {
                siblings.processes
            }
            _ => {
                self.defer_if_large(key, row.resource);
                read_processes(key, row)
            }
        };
        let at = position(&processes).unwrap_or_else(|| panic!("the resource of process {key} holds it"));
        let process = processes.remove(at);
        self.keep_siblings(row, processes);
        CompiledProcess::new(process)
    }

    fn keep_siblings(&mut self, row: &ProcessValue<'_>, processes: Vec<Process>) {
        if processes.iter().any(|process| process.is_executable) {
            let (deployment_key, checksum) = (row.deployment_key, row.checksum.to_vec());
            self.siblings = Some(Siblings { deployment_key, checksum, processes });
        }
    }

    /// The requirements graph with this key, which is compiled if necessary. `None` if there is none or if it is
    /// invalid.
    pub fn decisions(&mut self, state: &State, requirements_key: i64) -> Option<Arc<Program>> {
        match self.compiled.get(requirements_key) {
            Some(Compiled::Decisions(program)) => return Some(program),
            Some(Compiled::Process(_)) => return None,
            None => {}
        }
        let row = state.requirements(requirements_key)?;
        self.defer_if_large(requirements_key, row.resource);
        announce_compilation(row.resource);
        let program = Arc::new(Program::new(read_deployed_dmn(row.resource_name, row.resource)?));
        let bytes = with_overhead(program.graph().memory_bytes());
        self.compiled.insert(requirements_key, Compiled::Decisions(program.clone()), bytes);
        Some(program)
    }

    /// Removes a deleted process or requirements graph.
    pub fn remove(&mut self, key: i64) {
        self.compiled.remove(key);
    }

    /// The number of compilations, for [`Self::remove_since`].
    pub fn count(&self) -> u64 {
        self.compiled.count()
    }

    /// Removes everything that was compiled since then, because the state was rolled back.
    pub fn remove_since(&mut self, count: u64) {
        self.compiled.remove_since(count);
    }

    /// The memory of everything that is compiled, bytes.
    pub fn memory_bytes(&self) -> usize {
        self.compiled.bytes()
    }

    /// Removes everything, because keys may refer to other processes after the state was replaced.
    pub fn clear(&mut self) {
        self.compiled.remove_since(0);
    }
}

/// The processes in the resource of a definition. If another release has deployed a resource that this one cannot read,
/// the work unwinds with [`MissingModel`]. A panic would ban an instance that the other release can still run.
pub(super) fn read_processes(key: i64, row: &ProcessValue<'_>) -> Vec<Process> {
    announce_compilation(row.resource);
    let file = read_deployed_bpmn(row.resource_name, row.resource).unwrap_or_else(|violations| {
        let (id, version, name) = (row.bpmn_process_id, row.version, row.resource_name);
        let failure = format!(
            "this release cannot read version {version} of the process '{id}' (key {key}, resource '{name}'): {}; \
             start the release that deployed it, and report a bug",
            violations.first().map_or("", |violation| &violation.message)
        );
        resume_unwind(Box::new(MissingModel { key, failure: Some(failure) }))
    });
    file.processes
}

fn announce_compilation(resource: &[u8]) {
    budget::announce(resource.len() * STEPS_PER_COMPILED_BYTE * budget::STEP);
}

/// Adds the overhead of the allocator, which is about half of the size for many small allocations.
fn with_overhead(bytes: usize) -> usize {
    bytes + bytes / 2
}
