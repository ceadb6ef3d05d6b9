//! Compiled process definitions. They are derived from deployed resources, and are not part of the state.

mod ad_hoc_program;
mod cache;
mod definitions;
mod multi_instance_program;
mod program;
mod reach;
mod user_task;
mod webhooks;

use std::sync::{Arc, OnceLock};

use tidemill_model::{Element, ElementIndex, ElementType, EventType, Process, Violation};
use tidemill_record::value::{ElementTemplate, ProcessInstanceValue};
use tidemill_record::{BpmnElementType, BpmnEventType};

pub use ad_hoc_program::AdHocProgram;
pub use definitions::{CompiledModel, Definitions, MissingModel, ModelSource};
pub use multi_instance_program::MultiInstanceProgram;
pub use program::{ElementProgram, JobOptions, JobProgram};
pub use reach::Ability;
pub use user_task::UserTaskProgram;
pub use webhooks::WebhookIndex;

/// The size of an element's template without the IDs, bytes.
const TEMPLATE_BYTES: usize = size_of::<OnceLock<ElementTemplate>>() + 24;
/// An estimate for an element's name and lists, bytes.
const ELEMENT_NAME_BYTES: usize = 192;
/// An estimate for the properties and headers of an element with expressions, bytes.
const ELEMENT_DETAIL_BYTES: usize = 1024;

/// A compiled process that has no key and version yet. Clones share its content.
#[derive(Clone, Debug)]
pub struct CompiledProcess {
    /// The graph.
    pub process: Arc<Process>,
    has_conditions: bool,
    has_ad_hoc: bool,
    reach: Arc<reach::Reach>,
    programs: Arc<[Arc<ElementProgram>]>,
    types: Arc<[(BpmnElementType, BpmnEventType)]>,
    /// The memory use of its definition, bytes: of all expressions, and approximately of the rest.
    memory_bytes: usize,
}

impl CompiledProcess {
    /// Compiles the expressions of a process.
    pub fn new(process: Process) -> Self {
        let empty = Arc::new(ElementProgram::default());
        let shared =
            |program: ElementProgram| if program.is_empty() { Arc::clone(&empty) } else { Arc::new(program) };
        let programs: Arc<[_]> = process.elements.iter().map(ElementProgram::new).map(shared).collect();
        let elements = process.elements.iter().zip(&*programs).map(|(element, program)| {
            let ad_hoc = element.ad_hoc.as_ref().map_or(0, |model| model.elements_variable.len());
            let graph = size_of::<Element>() + ELEMENT_NAME_BYTES + element.id.len() + ad_hoc;
            let template = TEMPLATE_BYTES + process.id.len() + element.id.len();
            let details =
                if program.is_empty() { 0 } else { ELEMENT_DETAIL_BYTES + size_of::<ElementProgram>() };
            graph + template + details + program.memory_bytes()
        });
        Self {
            memory_bytes: size_of::<Definition>() + size_of::<Process>() + elements.sum::<usize>(),
            has_conditions: process.has_conditional_events(),
            has_ad_hoc: process.elements.iter().any(|element| element.ad_hoc.is_some()),
            reach: Arc::new(reach::Reach::new(&process)),
            types: process.elements.iter().map(record_types).collect(),
            programs,
            process: Arc::new(process),
        }
    }

    /// Syntax errors in the expressions.
    pub fn parse_errors(&self) -> impl Iterator<Item = Violation> {
        self.process.elements.iter().zip(&*self.programs).flat_map(|(element, program)| {
            let errors = program.parse_errors();
            errors.into_iter().map(|error| Violation::new(&*element.id, element.element_type.name(), error))
        })
    }
}

/// A compiled version of a process.
#[derive(Debug)]
pub struct Definition {
    /// The key.
    pub key: i64,
    /// The version.
    pub version: i32,
    /// The graph.
    pub process: Arc<Process>,
    /// Whether the process has conditional events.
    pub has_conditions: bool,
    /// Whether the process has ad-hoc sub-processes.
    pub has_ad_hoc: bool,
    reach: Arc<reach::Reach>,
    /// The compiled expressions of each element, by index.
    programs: Arc<[Arc<ElementProgram>]>,
    types: Arc<[(BpmnElementType, BpmnEventType)]>,
    /// The encoded values of the records of each element, by index. Each is encoded at its first use.
    templates: Box<[OnceLock<ElementTemplate>]>,
}

impl Definition {
    fn new(key: i64, version: i32, compiled: CompiledProcess) -> Self {
        let CompiledProcess { process, has_conditions, has_ad_hoc, reach, programs, types, .. } = compiled;
        let templates = process.elements.iter().map(|_| OnceLock::new()).collect();
        Self { key, version, process, has_conditions, has_ad_hoc, reach, programs, types, templates }
    }

    /// The element with this index.
    pub fn element(&self, index: ElementIndex) -> &Element {
        self.process.element(index)
    }

    /// The encoded values of the records of an element.
    #[inline]
    pub fn template(&self, index: ElementIndex) -> &ElementTemplate {
        self.templates[index.index()].get_or_init(|| ElementTemplate::new(&self.value(index, -1, -1)))
    }

    /// The compiled expressions of an element.
    pub fn program(&self, index: ElementIndex) -> &ElementProgram {
        &self.programs[index.index()]
    }

    /// Whether elements or listeners of the process can create jobs of this type. The result of an expression can be
    /// any type.
    pub fn may_have_jobs(&self, job_type: &str) -> bool {
        let jobs = self.programs.iter().flat_map(|program| {
            program
                .job
                .iter()
                .chain(&program.start_listeners)
                .chain(&program.end_listeners)
                .chain(&program.cancel_listeners)
                .chain(program.user_task.iter().flat_map(|task| &task.listeners).map(|(_, job)| job))
        });
        jobs.into_iter().any(|job| job.job_type.static_text().is_none_or(|text| text == job_type))
    }

    /// Whether elements of the process can take a message or a signal of this name. The result of an expression can be any
    /// name.
    pub fn may_take(&self, is_signal: bool, name: &str) -> bool {
        self.takers(is_signal, name).next().is_some()
    }

    /// Whether a running instance can wait for a message of this name.
    pub fn may_await_message(&self, name: &str) -> bool {
        self.takers(false, name)
            .any(|it| it.element_type != ElementType::StartEvent || it.scope != ElementIndex::PROCESS)
    }

    fn takers(&self, is_signal: bool, name: &str) -> impl Iterator<Item = &Element> {
        let takes = move |(element, program): &(&Element, &Arc<ElementProgram>)| {
            let property = match is_signal {
                true => program.signal.as_ref(),
                false => program.message.as_ref().map(|(name, _)| name),
            };
            let throws = [ElementType::IntermediateThrowEvent, ElementType::EndEvent, ElementType::SendTask];
            !throws.contains(&element.element_type)
                && property.is_some_and(|property| property.static_text().is_none_or(|text| text == name))
        };
        self.process.elements.iter().zip(&*self.programs).filter(takes).map(|(element, _)| element)
    }

    /// The value of records about an instance of an element.
    pub fn value(
        &self,
        index: ElementIndex,
        process_instance_key: i64,
        flow_scope_key: i64,
    ) -> ProcessInstanceValue<'_> {
        let (bpmn_element_type, bpmn_event_type) = self.types[index.index()];
        ProcessInstanceValue {
            bpmn_process_id: &self.process.id,
            version: self.version,
            process_definition_key: self.key,
            process_instance_key,
            element_id: &self.element(index).id,
            flow_scope_key,
            bpmn_element_type,
            bpmn_event_type,
            ..ProcessInstanceValue::default()
        }
    }

    /// The element of a record.
    pub fn find(&self, value: &ProcessInstanceValue<'_>) -> Option<ElementIndex> {
        let index = self.process.find(value.element_id)?.index;
        if self.types[index.index()].0 == value.bpmn_element_type {
            return Some(index);
        }
        let element_type = *ElementType::ALL.iter().find(|t| t.name() == value.bpmn_element_type.name())?;
        self.process.find_typed(value.element_id, element_type).map(|element| element.index)
    }
}

fn record_types(element: &Element) -> (BpmnElementType, BpmnEventType) {
    let element_type = BpmnElementType::from_name(element.element_type.name());
    let event_type = match element.element_type {
        ElementType::ReceiveTask if element.message.is_some() => EventType::Message,
        _ if element.is_for_compensation => EventType::Compensation,
        _ => element.event_type,
    };
    let event_type = BpmnEventType::from_name(event_type.name());
    (
        element_type.expect("records know every type of the model"),
        event_type.expect("records know every event type of the model"),
    )
}
