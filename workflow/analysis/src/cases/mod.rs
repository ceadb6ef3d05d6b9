//! Runs the JSON test cases of Camunda Process Test.

mod actions;
mod assertions;
mod format;
mod names;
mod report;
mod view;

use std::collections::BTreeMap;

use hashbrown::HashMap;
use tidemill_feel::Zone;
use tidemill_model::Process;
use tidemill_record::BpmnElementType;
use tidemill_record::query::GetInstance;

pub use format::{Case, read};
pub use report::{Coverage, Outcome, junit};

use crate::File;
use crate::limits::CASE_BYTES_MAX;
use crate::model::Model;
use crate::sandbox::{Rejection, Sandbox};
use format::{Expected, Instruction};

/// The number of active instances that a failure describes.
const SHOWN_INSTANCES_MAX: usize = 5;

/// Why a case has failed.
#[derive(Debug)]
pub struct Failure {
    /// The instruction and the reason.
    pub message: String,
    /// The first active process instances, as the engine's query `instance` describes them.
    pub instances: Vec<tidemill_record::query::response::Instance>,
}

/// Runs cases against one set of files. Each case begins with an engine in which nothing but their deployment has happened.
pub struct Runner {
    sandbox: Sandbox,
    zone: Zone,
    models: Vec<Model>,
    processes: HashMap<String, Process>,
    names: names::Names,
    covered: view::Covered,
}

impl Runner {
    /// Deploys the files together. The clock of each case starts at `now_ms`.
    ///
    /// # Errors
    /// The deployment is rejected.
    pub fn new(files: Vec<File>, zone: Zone, now_ms: i64) -> Result<Self, Rejection> {
        let mut sandbox = Sandbox::with_stopped_clock(zone);
        sandbox.now_ms = now_ms;
        sandbox.deploy(&files, &mut |_| {})?;
        sandbox.keep(CASE_BYTES_MAX);
        let models: Vec<Model> = files.into_iter().filter_map(|file| Model::read(file).ok()).collect();
        let processes =
            models.iter().flat_map(Model::processes).map(|it| (it.id.to_string(), it.clone())).collect();
        let names = names::Names::new(&models);
        Ok(Self { sandbox, zone, models, processes, names, covered: view::Covered::default() })
    }

    /// Runs a case.
    ///
    /// # Errors
    /// An instruction is invalid or has failed.
    pub fn run(&mut self, case: &Case) -> Result<(), Failure> {
        self.view_after(case).map(drop)
    }

    /// Runs a case, and returns the variables of the first instance of a process.
    pub(crate) fn variables_after(
        &mut self,
        case: &Case,
        process_id: &str,
    ) -> Result<BTreeMap<String, Vec<u8>>, Failure> {
        let mut view = self.view_after(case)?;
        let first = view
            .runs
            .iter()
            .find(|(_, it)| (it.element_type, &*it.process_id) == (BpmnElementType::Process, process_id));
        Ok(first.and_then(|(key, _)| view.variables.remove(key)).unwrap_or_default())
    }

    fn view_after(&mut self, case: &Case) -> Result<view::View, Failure> {
        let invalid = |message| Failure { message, instances: Vec::new() };
        let instructions = case.instructions.as_ref().map_err(|error| invalid(error.clone()))?;
        // A case that only sets up mocks runs nothing that could miss them.
        if !instructions.iter().all(|(_, it)| matches!(it, Instruction::Act(action) if action.is_mock())) {
            for (number, (kind, instruction)) in (1..).zip(instructions) {
                let resolved = self.names.resolve(&self.processes, instruction);
                resolved.map_err(|error| invalid(format!("instruction {number}: {kind}: {error}")))?;
            }
        }
        self.sandbox.rewind();
        let mut session =
            actions::Session::new(&mut self.sandbox, &self.processes, &mut self.covered, self.zone);
        let outcome = (1..).zip(instructions).try_for_each(|(number, (kind, instruction))| {
            session.follow(instruction).map_err(|error| format!("instruction {number}: {kind}: {error}"))
        });
        let Err(mut message) = outcome else { return Ok(session.view) };
        message.extend(
            session
                .behavior_failure
                .take()
                .map(|error| format!("\nan action of a CONDITIONAL_BEHAVIOR has failed: {error}")),
        );
        let runs = std::mem::take(&mut session.view.runs);
        drop(session);
        let active = runs.iter().filter(|(_, run)| {
            (run.element_type, run.state) == (BpmnElementType::Process, Expected::IsActive)
        });
        let describe = |(key, _): (&i64, _)| {
            serde_json::from_str(&self.sandbox.engine().query_json(&GetInstance { key: *key })?).ok()
        };
        Err(Failure { message, instances: active.take(SHOWN_INSTANCES_MAX).filter_map(describe).collect() })
    }
}
