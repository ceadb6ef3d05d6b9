//! The elements of a process.

use super::*;
use crate::PropertyText;
use std::sync::Arc;

/// A BPMN element. Relations are indices into the process.
#[derive(Debug, Clone, Default)]
pub struct Element {
    /// The index of this element.
    pub index: ElementIndex,
    /// The BPMN id; for a process its process id.
    pub id: Arc<str>,
    /// The name.
    pub name: Option<Arc<str>>,
    /// The element type in records.
    pub element_type: ElementType,
    /// The event type in records; `Unspecified` for elements that are no events.
    pub event_type: EventType,
    /// The flow scope. That of the process is the process itself.
    pub scope: ElementIndex,
    /// The number of enclosing scopes.
    pub depth: u16,

    /// The flow nodes in this scope, in document order, without boundary events.
    pub children: Box<[ElementIndex]>,
    /// Incoming sequence flows.
    pub incoming: Box<[ElementIndex]>,
    /// Outgoing sequence flows, in document order.
    pub outgoing: Box<[ElementIndex]>,
    /// The number of incoming flows, for each of which a joining parallel gateway needs a token.
    pub incoming_count: u32,
    /// For a scope: its none start event; for an event sub-process its only start event.
    pub start_event: Option<ElementIndex>,
    /// For a scope: all start events.
    pub start_events: Box<[ElementIndex]>,
    /// Boundary events attached to this activity.
    pub boundary_events: Box<[ElementIndex]>,
    /// The event sub-processes in this scope.
    pub event_sub_processes: Box<[ElementIndex]>,
    /// For a scope: its inclusive gateways with several incoming flows, at which tokens wait.
    pub inclusive_joins: Box<[ElementIndex]>,
    /// For a boundary event: its activity.
    pub attached_to: Option<ElementIndex>,
    /// The events to subscribe to while this element is active: boundary events, start events of event sub-processes,
    /// the element itself if it is a catch event or receive task, and the events behind an event-based gateway.
    /// Contains only timer, message, signal and conditional events.
    pub subscriptions: Box<[ElementIndex]>,
    /// The error and escalation events that catch from this scope: boundary events and start events of event
    /// sub-processes. Events with a code come first.
    pub catchers: Box<[ElementIndex]>,

    /// For a sequence flow: source, target and condition.
    pub flow: Option<SequenceFlow>,
    /// Default flow of an exclusive or inclusive gateway.
    pub default_flow: Option<ElementIndex>,
    /// For boundary events and start events of event sub-processes: whether the event interrupts the scope. True for
    /// all other elements.
    pub interrupting: bool,
    /// For a catch event: whether it follows an event-based gateway.
    pub behind_event_based_gateway: bool,
    /// Whether the activity is a compensation handler.
    pub is_for_compensation: bool,
    /// For a compensation boundary event: its handler.
    pub compensation_handler: Option<ElementIndex>,

    /// Input mappings in order.
    pub inputs: Box<[Mapping]>,
    /// Output mappings in order.
    pub outputs: Box<[Mapping]>,
    /// Job definition.
    pub task_definition: Option<Box<TaskDefinition>>,
    /// Task headers.
    pub task_headers: TaskHeaders,
    /// Timer.
    pub timer: Option<Box<Timer>>,
    /// Message.
    pub message: Option<Box<Message>>,
    /// Signal.
    pub signal: Option<Box<Signal>>,
    /// Error.
    pub error: Option<Box<ErrorEvent>>,
    /// Escalation.
    pub escalation: Option<Box<Escalation>>,
    /// Link name.
    pub link: Option<Arc<str>>,
    /// For a link throw event: its catch event.
    pub link_target: Option<ElementIndex>,
    /// Compensation.
    pub compensation: Option<Compensation>,
    /// Condition of a conditional event.
    pub conditional: Option<Box<Conditional>>,
    /// For a multi-instance body: its characteristics.
    pub multi_instance: Option<Box<MultiInstance>>,
    /// Call activity.
    pub called_element: Option<Box<CalledElement>>,
    /// Business rule task.
    pub called_decision: Option<Box<CalledDecision>>,
    /// Script task.
    pub script: Option<Box<Script>>,
    /// The properties of a user task, or the form of a start event.
    pub user_task: Option<Box<UserTask>>,
    /// Execution listeners for the event `start`; those of a multi-instance body are for `beforeAll`.
    pub start_listeners: Box<[Listener]>,
    /// Execution listeners for the event `end`.
    pub end_listeners: Box<[Listener]>,
    /// Execution listeners for the event `cancel`, which only a process has.
    pub cancel_listeners: Box<[Listener]>,
    /// The priority of the element's job: its own, or the default of the process.
    pub job_priority: Option<PropertyText>,
    /// Message to publish.
    pub publish_message: Option<Box<PublishMessage>>,
    /// Ad-hoc sub-process.
    pub ad_hoc: Option<Box<AdHoc>>,
    /// Linked resources.
    pub linked_resources: Box<[LinkedResource]>,
    /// `zeebe:properties` in order.
    pub properties: Box<[(Arc<str>, Arc<str>)]>,
}

/// Source, target and condition of a sequence flow.
#[derive(Debug, Clone)]
pub struct SequenceFlow {
    /// The source.
    pub source: ElementIndex,
    /// The target.
    pub target: ElementIndex,
    /// The condition, if there is one.
    pub condition: Option<PropertyText>,
}

impl Element {
    /// Whether this is an inclusive gateway at which tokens may have to wait for others.
    pub fn is_inclusive_join(&self) -> bool {
        self.element_type == ElementType::InclusiveGateway && self.incoming.len() > 1
    }

    /// The properties with the prefix `io.tidemill:`, without that prefix. Those with a blank value are left out.
    pub fn own_properties(&self) -> impl Iterator<Item = (&str, &str)> {
        let own = self
            .properties
            .iter()
            .filter_map(|(name, value)| Some((name.trim().strip_prefix("io.tidemill:")?, value.trim())));
        own.filter(|(_, value)| !value.is_empty())
    }

    /// The last of the [`Self::own_properties`] with this name.
    pub fn own_property(&self, name: &str) -> Option<&str> {
        self.own_properties().filter(|(other, _)| *other == name).last().map(|(_, value)| value)
    }

    /// Creates an element without any optional properties.
    pub(crate) fn new(index: ElementIndex, id: &str, element_type: ElementType, scope: ElementIndex) -> Self {
        assert!(
            scope < index || index == ElementIndex::PROCESS,
            "a scope has a lower index than its content"
        );
        Self { index, id: id.into(), element_type, scope, interrupting: true, ..Self::default() }
    }

    /// Whether the element waits for a timer, message, signal or condition.
    pub fn waits(&self) -> bool {
        use EventType::{Conditional, Message, Signal, Timer};
        matches!(self.event_type, Timer | Message | Signal | Conditional)
            || (self.element_type == ElementType::ReceiveTask && self.message.is_some())
    }
}
