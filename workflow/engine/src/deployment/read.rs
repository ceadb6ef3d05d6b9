//! Reads the resources of a deployment and describes their errors.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use md5::{Digest, Md5};
use tidemill_feel::budget::{self, Exceeded};
use tidemill_feel::limits::{EVALUATION_BYTES_MAX, EVALUATION_STEPS_MAX};
use tidemill_model::limits::DEPLOYMENT_WARNINGS_MAX;
use tidemill_model::{
    DecisionRequirements, Process, Violation, read_bpmn, read_deployed_bpmn, read_dmn, render, supported,
};
use tidemill_record::value::{DeploymentResource, DeploymentValue};

use super::form::{Form, read_form};
use super::resource::{Resource, read_generic, read_rpa};
use crate::definition::CompiledProcess;
use crate::limits::{DEPLOYED_BYTES_PER_BUDGET, WARNING_CHARS_MAX};

/// The content of a resource.
#[derive(Debug)]
pub enum Content {
    /// The executable processes.
    Processes(Vec<CompiledProcess>),
    /// Decisions.
    Decisions(Arc<DecisionRequirements>),
    /// A form.
    Form(Form),
    /// An RPA script or a generic resource.
    Resource(Resource),
}

/// A resource of a deployment, with its checksum and content.
pub type ReadResource<'r> = (DeploymentResource<'r>, [u8; 16], &'r Content);

/// The result of parsing, validating and compiling the resources of a deployment. It does not depend on the state.
#[derive(Debug, Default)]
pub struct ParsedDeployment {
    /// The checksum and content of each resource in order, or `None` for an invalid one.
    contents: Vec<Option<([u8; 16], Content)>>,
    /// The checksum of the resource of each process, and the process, by ID.
    processes: HashMap<Arc<str>, ([u8; 16], CompiledProcess)>,
    /// Messages for the client, each a single line.
    pub(crate) warnings: Vec<String>,
    /// The names of the resources that would not run as they are drawn, each with the description.
    pub(crate) faults: Vec<(String, String)>,
    /// The error, if the deployment is rejected.
    pub(crate) error: Option<DeploymentError>,
}

impl ParsedDeployment {
    fn rejected(reason: String) -> Self {
        Self {
            error: Some(DeploymentError { answered: reason.clone(), recorded: reason }),
            ..Self::default()
        }
    }

    /// The valid resources of the deployment that was parsed.
    pub(crate) fn resources<'r>(&'r self, value: &DeploymentValue<'r>) -> Vec<ReadResource<'r>> {
        let all = value.resources.iter().zip(&self.contents);
        all.filter_map(|(resource, parsed)| parsed.as_ref().map(|(sum, content)| (resource, *sum, content)))
            .collect()
    }

    /// The process with this ID, if it is from the resource with this checksum.
    pub(crate) fn process(&self, checksum: &[u8], id: &str) -> Option<&CompiledProcess> {
        self.processes.get(id).filter(|(own, _)| own == checksum).map(|(_, process)| process)
    }

    fn push(&mut self, resource: &DeploymentResource<'_>, content: Option<Content>) {
        let checksum = checksum(resource);
        if let Some(Content::Processes(processes)) = &content {
            self.processes.extend(processes.iter().map(|it| (it.process.id.clone(), (checksum, it.clone()))));
        }
        self.contents.push(content.map(|content| (checksum, content)));
    }
}

/// MD5 of a resource.
pub fn checksum(resource: &DeploymentResource<'_>) -> [u8; 16] {
    Md5::digest(resource.resource).into()
}

/// The error of a rejected deployment.
#[derive(Clone, Debug)]
pub struct DeploymentError {
    /// The message of Zeebe, which is part of the record. For decisions it often contains neither the element nor the
    /// cause.
    pub recorded: String,
    /// The message with further details, for the client.
    pub answered: String,
}

impl DeploymentError {
    /// The error for problems that Zeebe would describe in the same way.
    pub fn of(problems: &str) -> Self {
        let recorded =
            format!("Expected to deploy new resources, but encountered the following errors:\n{problems}");
        Self { answered: recorded.clone(), recorded }
    }
}

/// The ids in the deployment, each with its resource. They have to be unique.
#[derive(Default)]
struct DeploymentIds<'r> {
    processes: HashMap<String, &'r str>,
    requirements: HashMap<Arc<str>, &'r str>,
    decisions: HashMap<Arc<str>, &'r str>,
    forms: HashMap<String, &'r str>,
    resources: HashMap<String, &'r str>,
}

/// Reads all resources within a budget that grows with their size. That also bounds the cost of compiling them again
/// later, which cannot fail.
pub fn read_all(value: &DeploymentValue<'_>, free_memory_bytes: usize) -> ParsedDeployment {
    let bytes: usize = value.resources.iter().map(|it| it.resource.len()).sum();
    let budget_count = bytes.div_ceil(DEPLOYED_BYTES_PER_BUDGET).max(1);
    let (steps, bytes_max) =
        (budget_count as u64 * EVALUATION_STEPS_MAX, budget_count * EVALUATION_BYTES_MAX);
    let granted_bytes = free_memory_bytes.clamp(EVALUATION_BYTES_MAX, bytes_max);
    budget::limited_to(steps, granted_bytes, || read_resources(value)).unwrap_or_else(|limit| {
        let cause = match limit {
            Exceeded::Steps | Exceeded::CommandSteps => format!("The evaluation takes more than {steps} steps"),
            Exceeded::Memory => {
                let hint = if granted_bytes < bytes_max { ", and the partition's share has no more; raise --memory" } else { "" };
                format!("The evaluation needs more than {} MiB of memory{hint}", granted_bytes >> 20)
            }
            _ => limit.to_string(),
        };
        ParsedDeployment::rejected(format!(
            "Expected to deploy new resources, but they are too complex to parse and validate in one deployment: {cause}"
        ))
    })
}

/// Compiles the new processes of a deployment that another partition has validated.
pub fn read_distributed(value: &DeploymentValue<'_>) -> ParsedDeployment {
    let new = value.processes_metadata.iter().filter(|it| !it.is_duplicate);
    let names: HashSet<&str> = new.map(|it| it.resource_name).collect();
    let mut parsed = ParsedDeployment::default();
    for resource in value.resources.iter() {
        let name = resource.resource_name;
        let file = names.contains(name).then(|| read_deployed_bpmn(name, resource.resource).ok()).flatten();
        parsed.push(&resource, file.map(|file| Content::Processes(compile(file.processes))));
    }
    parsed
}

fn compile(processes: Vec<Process>) -> Vec<CompiledProcess> {
    processes.into_iter().filter(|process| process.is_executable).map(CompiledProcess::new).collect()
}

fn read_resources(value: &DeploymentValue<'_>) -> ParsedDeployment {
    if value.resources.is_empty() {
        return ParsedDeployment::rejected(
            "Expected to deploy at least one resource, but none given".to_owned(),
        );
    }
    let (mut problems, mut details) = (String::new(), String::new());
    let (mut parsed, mut ids) = (ParsedDeployment::default(), DeploymentIds::default());
    for resource in value.resources.iter() {
        budget::spend(100);
        let content = read_one(&resource, &mut ids, &mut details, &mut parsed);
        if let Err(error) = &content {
            budget::allocate(4 * error.len());
            problems.push('\n');
            problems.push_str(error);
        }
        parsed.push(&resource, content.ok());
    }
    if parsed.warnings.len() > DEPLOYMENT_WARNINGS_MAX {
        parsed.warnings.truncate(DEPLOYMENT_WARNINGS_MAX);
        parsed.warnings.push("Further warnings are omitted".to_owned());
    }
    parsed.error = (!problems.is_empty()).then(|| {
        let recorded =
            format!("Expected to deploy new resources, but encountered the following errors:{problems}");
        DeploymentError { answered: format!("{recorded}{details}"), recorded }
    });
    parsed
}

impl<'r> DeploymentIds<'r> {
    fn processes(&mut self, name: &'r str, processes: &[CompiledProcess]) -> Result<(), String> {
        for CompiledProcess { process, .. } in processes {
            if let Some(first) = self.processes.insert(process.id.to_string(), name) {
                return Err(format!("Duplicated process id in resources '{first}' and '{name}'"));
            }
        }
        Ok(())
    }

    fn decisions(&mut self, name: &'r str, graph: &DecisionRequirements) -> Result<(), String> {
        if let Some(first) = self.requirements.insert(graph.id.clone(), name) {
            return Err(duplicated("decision requirements", &graph.id, first, name));
        }
        for decision in &graph.decisions {
            if let Some(first) = self.decisions.insert(decision.id.clone(), name) {
                return Err(duplicated("decision", &decision.id, first, name));
            }
        }
        Ok(())
    }

    fn form(&mut self, name: &'r str, form: &Form) -> Result<(), String> {
        match self.forms.insert(form.id.clone(), name) {
            Some(first) => Err(duplicated("form", &form.id, first, name)),
            None => Ok(()),
        }
    }
}

fn duplicated(what: &str, id: &str, first: &str, second: &str) -> String {
    format!(
        "Expected the {what} ids to be unique within a deployment \
         but found a duplicated id '{id}' in the resources '{first}' and '{second}'."
    )
}

/// Reads a resource. Appends details for the client to `details`.
fn read_one<'r>(
    resource: &DeploymentResource<'r>,
    ids: &mut DeploymentIds<'r>,
    details: &mut String,
    parsed: &mut ParsedDeployment,
) -> Result<Content, String> {
    let name = resource.resource_name;
    // Some systems write file names in capitals.
    let kind = name.rsplit_once('.').map_or_else(String::new, |(_, kind)| kind.to_ascii_lowercase());
    if kind == "bpmn" || kind == "xml" {
        let processes = read_processes(resource, parsed)?;
        ids.processes(name, &processes)?;
        return Ok(Content::Processes(processes));
    }
    if kind == "dmn" {
        let graph = read_dmn(name, resource.resource).map_err(|violations| {
            // The first violation may be the general message of Zeebe.
            let causes = if violations[0].kind.is_empty() { &violations[1..] } else { &violations[..] };
            if !causes.is_empty() {
                details.push('\n');
                details.push_str(render(name, causes).trim_end());
            }
            first_violation(name, &violations)
        })?;
        ids.decisions(name, &graph)?;
        return Ok(Content::Decisions(Arc::new(graph)));
    }
    if kind == "form" {
        let form = read_form(name, resource.resource)?;
        ids.form(name, &form)?;
        return Ok(Content::Form(form));
    }
    let stored = if kind == "rpa" {
        read_rpa(name, resource.resource)?
    } else {
        read_generic(name, resource.resource)?
    };
    match ids.resources.insert(stored.id.clone(), name) {
        Some(first) => Err(duplicated("resource", &stored.id, first, name)),
        None => Ok(Content::Resource(stored)),
    }
}

fn read_processes(
    resource: &DeploymentResource<'_>,
    ParsedDeployment { warnings, faults, .. }: &mut ParsedDeployment,
) -> Result<Vec<CompiledProcess>, String> {
    let name = resource.resource_name;
    let file = read_bpmn(name, resource.resource).map_err(|violations| render(name, &violations))?;
    let found: Vec<Violation> = file.warnings.iter().filter(|it| it.is_fault).cloned().collect();
    if !found.is_empty() {
        faults.push((name.to_owned(), render(name, &found)));
    }
    if warnings.len() <= DEPLOYMENT_WARNINGS_MAX {
        warnings.extend(file.warnings.iter().map(|warning| warning_line(name, warning)));
    }
    let (processes, mut violations) = (compile(file.processes), Vec::new());
    for compiled in &processes {
        violations.extend(supported::unsupported_elements(&compiled.process));
        violations.extend(compiled.parse_errors());
    }
    if violations.is_empty() { Ok(processes) } else { Err(render(name, &violations)) }
}

pub(super) fn warning_line(resource_name: &str, warning: &Violation) -> String {
    let line = format!("'{resource_name}', element '{}': {}", warning.element, warning.message);
    let line = line.replace(char::is_control, " ");
    match line.char_indices().nth(WARNING_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &line[..end]),
        None => line,
    }
}

/// The message of the first violation, like Zeebe.
fn first_violation(name: &str, violations: &[Violation]) -> String {
    assert!(!violations.is_empty(), "an invalid resource has violations");
    format!("'{name}': {}", violations[0].message)
}
