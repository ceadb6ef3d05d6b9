//! Reads BPMN files into executable graphs. The steps: [`crate::xml`] tree, [`model`] with resolved ids and references,
//! checks, [`build`] for the graph.

mod assignments;
mod build;
mod connectors;
mod model;
mod recursion;
mod rules;
mod schema;
mod straight_through;
pub mod traps;
mod unused;

pub(crate) use model::Model;
pub(crate) use straight_through::LOOP;

use crate::Process;
use crate::violation::Violation;
use crate::xml::{self, Document, PartialDocument, XmlError};
use std::sync::Arc;

/// The content of a BPMN resource.
#[derive(Debug, Clone)]
pub struct Definitions {
    /// The name of the resource.
    pub resource_name: Arc<str>,
    /// All processes in document order, including those that are not executable.
    pub processes: Vec<Process>,
    /// The ignored parts of the resource, and its [`traps`].
    /// If there are more than [`crate::limits::DEPLOYMENT_WARNINGS_MAX`], the list is
    /// incomplete.
    pub warnings: Vec<Violation>,
}

impl Definitions {
    /// The executable processes, in document order.
    pub fn executable_processes(&self) -> impl Iterator<Item = &Process> {
        self.processes.iter().filter(|process| process.is_executable)
    }
}

/// Reads and validates a BPMN resource.
///
/// # Errors
/// All violations, at most [`crate::limits::VIOLATIONS_MAX`]. Malformed XML is a single violation with a line number.
pub fn read_bpmn(resource_name: &str, bytes: &[u8]) -> Result<Definitions, Vec<Violation>> {
    let document = read_document(bytes).map_err(|error| vec![Violation::resource(error.to_string())])?;
    let model = Model::new(&document);
    let mut warnings = rules::check(&model)?;
    document.forget_reads();
    let processes = build::processes(&model)?;
    let executable = || processes.iter().filter(|process| process.is_executable);
    let mut violations: Vec<Violation> = executable().filter_map(straight_through::find).collect();
    if violations.is_empty() {
        violations.extend(recursion::find(executable()));
    }
    violations.extend(executable().flat_map(crate::duration_target::violations));
    violations.extend(executable().flat_map(crate::retry_policy::violations));
    violations.extend(executable().flat_map(crate::idempotency::violations));
    if !violations.is_empty() {
        violations.truncate(crate::limits::VIOLATIONS_MAX);
        return Err(violations);
    }
    let found = unused::in_document(&model)
        .chain(executable().flat_map(unused::in_process))
        .chain(executable().flat_map(|process| connectors::warnings(&model, process)))
        .chain(traps::find(executable()));
    // Other warnings must not displace the faults.
    let mut counts = [0; 2];
    warnings.extend(found.filter(|it| {
        counts[usize::from(it.is_fault)] += 1;
        counts[usize::from(it.is_fault)] <= crate::limits::DEPLOYMENT_WARNINGS_MAX + 1
    }));
    // These are frequent, and must not displace the others.
    warnings.extend(executable().flat_map(assignments::warnings));
    Ok(Definitions { resource_name: resource_name.into(), processes, warnings })
}

/// Parses a document and checks it against the schema. A schema violation in front of a syntax error is reported first.
fn read_document(bytes: &[u8]) -> Result<Document, XmlError> {
    let PartialDocument { document, error } = xml::read(bytes);
    document.as_ref().map_or(Ok(()), schema::check)?;
    match (document, error) {
        (Some(document), None) => Ok(document),
        (_, error) => Err(error.expect("a text without a root element is an error")),
    }
}

/// Reads a resource that was validated when it was deployed.
pub fn read_deployed_bpmn(resource_name: &str, bytes: &[u8]) -> Result<Definitions, Vec<Violation>> {
    let document = xml::parse(bytes).map_err(|error| vec![Violation::resource(error.to_string())])?;
    let processes = build::processes(&Model::new(&document))?;
    Ok(Definitions { resource_name: resource_name.into(), processes, warnings: Vec::new() })
}
