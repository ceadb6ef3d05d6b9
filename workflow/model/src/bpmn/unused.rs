//! Reports the parts of a model that have no effect: XML that the builder has not read, and properties that the type of their
//! element does not use.

use super::{Model, rules, traps};
use crate::graph::{Element, ElementType, EventType, Process};
use crate::violation::Violation;
use crate::xml::{Namespace, NodeId};
use crate::{retry_policy, secret_inputs};

/// XML elements that only describe a model, or that are read after the graph is built.
const DESCRIPTIVE: [&str; 25] = [
    "agentDefinition",
    "association",
    "auditing",
    "categoryValueRef",
    "dataInput",
    "dataInputAssociation",
    "dataObject",
    "dataObjectReference",
    "dataOutput",
    "dataOutputAssociation",
    "dataStoreReference",
    "documentation",
    "eventDefinitionRef",
    "group",
    "incoming",
    "inputSet",
    "ioSpecification",
    "laneSet",
    "monitoring",
    "outgoing",
    "outputSet",
    "properties",
    "property",
    "textAnnotation",
    "userTaskForm",
];

/// XML elements that change neither the path nor the data of an instance.
const HARMLESS: [&str; 13] = [
    "assignmentDefinition",
    "formDefinition",
    "humanPerformer",
    "jobPriorityDefinition",
    "performer",
    "potentialOwner",
    "priorityDefinition",
    "rendering",
    "resourceRole",
    "taskHeaders",
    "taskSchedule",
    "userTask",
    "versionTag",
];

/// The extension properties with the prefix `io.tidemill:`, apart from the settings of retries.
const OWN_PROPERTIES: [&str; 5] =
    ["durationTarget", "excludedUsers", "idempotentBusinessId", "ignoreFindings", "startedByVariable"];
/// The task headers with that prefix that a model can set.
const OWN_HEADERS: [&str; 1] = ["completedByVariable"];

/// How to fix an ignored part.
pub(super) const REMEDY: &str = "Correct or remove it";

/// BPMN attributes that change the execution, with the values that the engine assumes unless it reads them.
const ASSUMED: [(&str, &str); 8] = [
    ("behavior", "All"),
    ("completionQuantity", "1"),
    ("eventGatewayType", "Exclusive"),
    ("instantiate", "false"),
    ("ordering", "Parallel"),
    ("parallelMultiple", "false"),
    ("startQuantity", "1"),
    ("waitForCompletion", "true"),
];

/// The Boolean attributes that the builder reads, with the value that it assumes unless they are `true` or `false`.
const FLAGS: [(&str, &str); 7] = [
    ("cancelActivity", "true"),
    ("isForCompensation", "false"),
    ("isInterrupting", "true"),
    ("isSequential", "false"),
    ("propagateAllChildVariables", "true"),
    ("propagateAllParentVariables", "true"),
    ("triggeredByEvent", "false"),
];

/// Whether an attribute has another meaning than the engine assumes. XML Schema has `1` and `0` for Booleans too.
fn differs(assumptions: &[(&str, &str)], name: &str, value: &str) -> bool {
    assumptions.iter().any(|&(known, assumed)| {
        known == name
            && assumed != value.trim()
            && !matches!((assumed, value.trim()), ("true", "1") | ("false", "0"))
    })
}

/// The unread XML of the executable processes, in document order.
pub(super) fn in_document(model: &Model<'_>) -> impl Iterator<Item = Violation> {
    let processes = model
        .bpmn(model.root(), "process")
        .filter(|node| model.attribute(*node, "isExecutable") == Some("true"));
    let mut open: Vec<NodeId> = processes.collect();
    open.reverse();
    std::iter::from_fn(move || {
        while let Some(id) = open.pop() {
            let node = model.node(id);
            let is_known = node.namespace == Namespace::Bpmn
                || node.namespace == Namespace::Zeebe && rules::is_known_extension(&node.name);
            if let Some(reference) = model.unknown_reference(id) {
                let message = format!(
                    "The reference to '{reference:.100}' is ignored, because nothing of its kind has that ID"
                );
                match model.ignored_part(id, message, true) {
                    None => continue,
                    warning => return warning,
                }
            }
            if !is_known || DESCRIPTIVE.contains(&&*node.name) {
                continue;
            }
            if !node.is_read.get() && &*node.name != "extensionElements" {
                let message = format!("The element '{}' is ignored", node.written);
                match model.ignored_part(id, message, !HARMLESS.contains(&&*node.name)) {
                    None => continue,
                    warning => return warning,
                }
            }
            open.extend(node.children.iter().rev());
            let mut attributes = node.attributes.iter().filter(|it| it.namespace == Namespace::None);
            let message = attributes.find_map(|it| {
                let (name, value) = (&*it.name, &*it.value);
                if !it.is_read.get() && differs(&ASSUMED, name, value) {
                    return Some(format!("The attribute '{}' is ignored", it.written));
                }
                (!matches!(value, "true" | "false") && differs(&FLAGS, name, value)).then(|| {
                    format!("The attribute '{}' is ignored unless it is 'true' or 'false'", it.written)
                })
            });
            if let Some(warning) = message.and_then(|message| model.ignored_part(id, message, true)) {
                return Some(warning);
            }
        }
        None
    })
}

/// The properties in a graph that the engine does not use.
pub(super) fn in_process(process: &Process) -> impl Iterator<Item = Violation> {
    process.elements.iter().flat_map(move |element| {
        let unused =
            unused_properties(process, element).map(|(message, is_fault)| (message.to_owned(), is_fault));
        unused.chain(unknown_names(element).map(|message| (message, true))).filter_map(
            move |(message, is_fault)| {
                let warning = traps::warning(process, element, traps::IGNORED, message)?;
                Some(if is_fault { warning.into_fault(REMEDY, traps::IGNORED) } else { warning })
            },
        )
    })
}

/// Describes the properties and headers that have Tidemill's prefix, but none of its names.
fn unknown_names(element: &Element) -> impl Iterator<Item = String> {
    let properties = element.properties.iter().map(|(name, _)| ("property", name.trim()));
    let headers = element.task_headers.pairs().iter().map(|(name, _)| ("header", &**name));
    // The builder adds this one.
    let headers = headers.filter(|(_, name)| *name != secret_inputs::HEADER);
    properties.chain(headers).filter_map(|(kind, name)| {
        const PREFIX: &str = "io.tidemill:";
        name.get(..PREFIX.len()).filter(|start| start.eq_ignore_ascii_case(PREFIX))?;
        let known = if kind == "header" {
            OWN_HEADERS.to_vec()
        } else {
            [OWN_PROPERTIES, retry_policy::SETTINGS].concat()
        };
        let is_known = name.strip_prefix(PREFIX).is_some_and(|rest| known.contains(&rest));
        (!is_known).then(|| {
            format!(
                "The {kind} '{name:.100}' is ignored; the names after '{PREFIX}' are {}",
                known.join(", ")
            )
        })
    })
}

/// Returns a message for each unused property of an element, and whether it is a fault.
fn unused_properties(
    process: &Process,
    element: &Element,
) -> impl Iterator<Item = (&'static str, bool)> + use<> {
    use ElementType::*;
    let (kind, event) = (element.element_type, element.event_type);
    let throws = |wanted| event == wanted && matches!(kind, IntermediateThrowEvent | EndEvent);
    let may_have_job =
        matches!(kind, ServiceTask | SendTask | ScriptTask | BusinessRuleTask | AdHocSubProcess)
            || throws(EventType::Message);
    let is_activity =
        may_have_job || matches!(kind, UserTask | ReceiveTask | CallActivity | SubProcess | EventSubProcess);
    let has_inputs = is_activity
        || throws(EventType::Signal)
        || kind == IntermediateCatchEvent && !element.behind_event_based_gateway;
    let has_outputs = is_activity
        || matches!(kind, StartEvent | IntermediateCatchEvent | IntermediateThrowEvent)
        || kind == BoundaryEvent && event != EventType::Compensation
        || kind == EndEvent && !matches!(event, EventType::Terminate | EventType::Error);
    let chooses = |element: &Element| matches!(element.element_type, ExclusiveGateway | InclusiveGateway);
    let source = element
        .flow
        .as_ref()
        .filter(|flow| flow.condition.is_some())
        .map(|flow| process.element(flow.source));
    let parts = [
        (!element.inputs.is_empty() && !has_inputs, "The input mappings of this element are ignored"),
        (!element.outputs.is_empty() && !has_outputs, "The output mappings of this element are ignored"),
        (
            element.task_definition.is_some() && !may_have_job,
            "The task definition of this element is ignored",
        ),
        (
            element.script.is_some() && kind != ScriptTask,
            "The script is ignored, because this is not a script task",
        ),
        (
            element.called_element.is_some() && kind != CallActivity,
            "The called process is ignored, because this is not a call activity",
        ),
        (
            element.called_decision.is_some() && kind != BusinessRuleTask,
            "The called decision is ignored, because this is not a business rule task",
        ),
        (
            source.is_some_and(|source| !chooses(source)),
            "The condition is ignored, and the flow is always taken. Only exclusive and inclusive gateways evaluate conditions",
        ),
        (
            element.default_flow.is_some() && element.outgoing.len() > 1 && !chooses(element),
            "The default flow is always taken, like all others. Only exclusive and inclusive gateways choose flows",
        ),
        (
            throws(EventType::Link) && !element.outgoing.is_empty(),
            "The outgoing flows are ignored, because the token continues at the link's catch event",
        ),
        (
            kind == EventSubProcess && process.element(element.scope).element_type == MultiInstanceBody,
            "The multi-instance event sub-process is ignored, and never starts",
        ),
        (
            kind == EventSubProcess && !(element.incoming.is_empty() && element.outgoing.is_empty()),
            "An event sub-process cannot have sequence flows, because only its start event starts it",
        ),
        (
            kind == BoundaryEvent && !element.incoming.is_empty(),
            "A boundary event cannot have incoming flows, because only its event triggers it",
        ),
    ];
    let harmless = [
        (
            element.user_task.is_some() && !matches!(kind, UserTask | StartEvent),
            "The form of this element is ignored",
        ),
        (
            source.is_some_and(|source| chooses(source) && source.default_flow == Some(element.index)),
            "The condition of a default flow is ignored",
        ),
    ];
    let all = parts.map(|part| (part, true)).into_iter().chain(harmless.map(|part| (part, false)));
    all.filter_map(|((is_unused, message), is_fault)| is_unused.then_some((message, is_fault)))
}
