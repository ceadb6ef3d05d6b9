//! The compiled expressions of elements.

use tidemill_model::graph::{LinkedResource, Listener, Mapping};
use tidemill_model::{Element, ElementType, PropertyText};

use super::{AdHocProgram, MultiInstanceProgram, UserTaskProgram};
use crate::expression::Property;
use crate::expression::mappings::MappingProgram;

/// The type and the number of retries of user task jobs, as in Zeebe.
const USER_TASK_JOB_TYPE: &str = "io.camunda.zeebe:userTask";
const USER_TASK_RETRIES: &str = "1";

/// The expressions of an element.
#[derive(Debug, Default)]
pub struct ElementProgram {
    /// Input mappings.
    pub inputs: Option<MappingProgram>,
    /// Output mappings.
    pub outputs: Option<MappingProgram>,
    /// The job.
    pub job: Option<JobProgram>,
    /// Execution listeners for the event `start`.
    pub start_listeners: Box<[JobProgram]>,
    /// Execution listeners for the event `end`.
    pub end_listeners: Box<[JobProgram]>,
    /// Execution listeners for the event `cancel`.
    pub cancel_listeners: Box<[JobProgram]>,
    /// Assignment and schedule of a user task.
    pub user_task: Option<UserTaskProgram>,
    /// Expression of a script task.
    pub script: Option<Property>,
    /// Id of the called decision.
    pub decision: Option<Property>,
    /// Version tag of the called decision, if it is an expression.
    pub decision_version_tag: Option<Property>,
    /// Condition of a sequence flow or of a conditional event.
    pub condition: Option<Property>,
    /// The timer.
    pub timer: Option<Property>,
    /// Code of a thrown error.
    pub error: Option<Property>,
    /// Code of a thrown escalation.
    pub escalation: Option<Property>,
    /// Id of the called process.
    pub called_process: Option<Property>,
    /// Business id of the called process instance.
    pub called_business_id: Option<Property>,
    /// The expressions of a multi-instance body.
    pub multi_instance: Option<Box<MultiInstanceProgram>>,
    /// The expressions of an ad-hoc sub-process.
    pub ad_hoc: Option<Box<AdHocProgram>>,
    /// Name of a signal.
    pub signal: Option<Property>,
    /// Name and correlation key of a message.
    pub message: Option<(Property, Option<Property>)>,
}

/// A job definition.
#[derive(Debug)]
pub struct JobProgram {
    /// The type.
    pub job_type: Property,
    /// The retries.
    pub retries: Property,
    /// The retries, if they are static.
    pub static_retries: Option<i32>,
    /// The priority and the linked resources, which few jobs have.
    pub options: Option<Box<JobOptions>>,
}

/// The optional parts of a job definition.
#[derive(Debug)]
pub struct JobOptions {
    /// The priority, if it is an expression.
    pub priority: Option<Property>,
    /// The priority otherwise.
    pub static_priority: i32,
    /// The linked resources.
    pub links: Box<[LinkedResource]>,
}

impl JobOptions {
    fn of(element: &Element) -> Option<Box<Self>> {
        let (priority, links) = (element.job_priority.as_ref(), &element.linked_resources);
        // Earlier releases ignored the priority, so a deployed process may have an invalid one.
        let expression = priority.filter(|text| text.is_expression() && text.expression_error().is_none());
        (priority.is_some() || !links.is_empty()).then(|| {
            let static_priority = priority.and_then(static_number).unwrap_or(0);
            Box::new(Self { priority: expression.map(Property::new), static_priority, links: links.clone() })
        })
    }
}

impl JobProgram {
    /// Compiles the type and the retries.
    pub fn new(job_type: &PropertyText, retries: &PropertyText) -> Self {
        let static_retries = static_number(retries);
        Self {
            job_type: Property::new(job_type),
            retries: Property::new(retries),
            static_retries,
            options: None,
        }
    }
}

impl ElementProgram {
    /// Compiles the expressions, which were parsed with the model.
    pub fn new(element: &Element) -> Self {
        let message = element.message.as_ref();
        let condition = element.flow.as_ref().and_then(|flow| flow.condition.as_ref());
        let user_task =
            element.user_task.as_deref().filter(|_| element.element_type == ElementType::UserTask);
        let job = element.task_definition.as_ref().map(|job| JobProgram::new(&job.job_type, &job.retries));
        let of_user =
            || JobProgram::new(&PropertyText::new(USER_TASK_JOB_TYPE), &PropertyText::new(USER_TASK_RETRIES));
        Self {
            inputs: mapping(&element.inputs).map(|program| program.traced_for(element)),
            outputs: mapping(&element.outputs),
            job: job
                .or_else(|| user_task.is_some().then(of_user))
                .map(|job| JobProgram { options: JobOptions::of(element), ..job }),
            start_listeners: listeners(&element.start_listeners),
            end_listeners: listeners(&element.end_listeners),
            cancel_listeners: listeners(&element.cancel_listeners),
            user_task: user_task.map(UserTaskProgram::new),
            script: element.script.as_ref().map(|script| Property::new(&script.expression)),
            decision_version_tag: element
                .called_decision
                .as_ref()
                .and_then(|called| called.version_tag.as_ref())
                .map(Property::new),
            decision: element.called_decision.as_ref().map(|called| Property::new(&called.decision_id)),
            condition: condition
                .or(element.conditional.as_ref().map(|event| &event.condition))
                .map(Property::new),
            timer: element.timer.as_ref().map(|timer| Property::new(&timer.text)),
            error: element.error.as_ref().and_then(|error| error.code.as_ref()).map(Property::new),
            escalation: element
                .escalation
                .as_ref()
                .and_then(|thrown| thrown.code.as_ref())
                .map(Property::new),
            called_business_id: element
                .called_element
                .as_ref()
                .and_then(|called| called.business_id.as_ref())
                .map(Property::new),
            called_process: element.called_element.as_ref().map(|called| Property::new(&called.process_id)),
            multi_instance: element
                .multi_instance
                .as_deref()
                .map(|model| Box::new(MultiInstanceProgram::new(model))),
            ad_hoc: element.ad_hoc.as_deref().map(|model| Box::new(AdHocProgram::new(model))),
            signal: element.signal.as_ref().map(|signal| Property::new(&signal.name)),
            message: message.map(|message| {
                (Property::new(&message.name), message.correlation_key.as_ref().map(Property::new))
            }),
        }
    }

    /// Whether the element has no expressions, like most sequence flows and gateways.
    pub fn is_empty(&self) -> bool {
        let has_parts = self.user_task.is_some() || self.multi_instance.is_some() || self.ad_hoc.is_some();
        let has_mappings = self.inputs.is_some() || self.outputs.is_some();
        !has_parts
            && !has_mappings
            && self.properties().chain(&self.error).chain(&self.escalation).next().is_none()
    }

    /// Syntax errors. The code of an error event is not among them: it fails when the error is thrown.
    pub fn parse_errors(&self) -> Vec<String> {
        let mappings = self.inputs.iter().chain(&self.outputs).flat_map(MappingProgram::parse_errors);
        self.properties().filter_map(Property::parse_error).chain(mappings).collect()
    }

    /// The memory use of the expressions, bytes. Except for mappings, the graph shares them.
    pub fn memory_bytes(&self) -> usize {
        let mappings = self.inputs.iter().chain(&self.outputs).map(|program| 2 * program.memory_bytes());
        self.properties().map(Property::memory_bytes).chain(mappings).sum()
    }

    /// All expressions except for mappings and the codes of errors and escalations.
    fn properties(&self) -> impl Iterator<Item = &Property> {
        let jobs = self
            .job
            .iter()
            .chain(&self.start_listeners)
            .chain(&self.end_listeners)
            .chain(&self.cancel_listeners);
        let jobs = jobs.flat_map(|job| [&job.job_type, &job.retries]);
        let message = self.message.iter().flat_map(|(name, key)| std::iter::once(name).chain(key));
        self.condition
            .iter()
            .chain(&self.decision)
            .chain(&self.decision_version_tag)
            .chain(&self.script)
            .chain(self.user_task.iter().flat_map(UserTaskProgram::properties))
            .chain(&self.timer)
            .chain(&self.signal)
            .chain(&self.called_process)
            .chain(&self.called_business_id)
            .chain(self.multi_instance.iter().flat_map(|program| program.properties()))
            .chain(self.ad_hoc.iter().flat_map(|program| program.properties()))
            .chain(jobs)
            .chain(self.job.iter().filter_map(|job| job.options.as_ref()?.priority.as_ref()))
            .chain(message)
    }
}

fn listeners(listeners: &[Listener]) -> Box<[JobProgram]> {
    listeners.iter().map(|listener| JobProgram::new(&listener.job_type, &listener.retries)).collect()
}

fn mapping(mappings: &[Mapping]) -> Option<MappingProgram> {
    (!mappings.is_empty()).then(|| MappingProgram::new(mappings))
}

fn static_number(text: &PropertyText) -> Option<i32> {
    text.static_value().and_then(|text| text.trim().parse().ok())
}
