//! Elements that use the webhook connector, which are marked by their `zeebe:property` entries.
//!
//! The engine uses this module to validate deployments and to list the endpoints of a process. The connector parses
//! the same properties when it serves a request.

mod properties;

pub use properties::{Authentication, Hmac, HmacAlgorithm, Jwt, Signature, SignatureScheme, Webhook};

use std::collections::HashMap;
use std::sync::Arc;

use crate::limits::{VIOLATIONS_MAX, WEBHOOKS_PER_ADDRESS_MAX};
use crate::{Element, ElementIndex, ElementType, EventType, Process, Violation, encoding};

const TYPE_PROPERTY: &str = "inbound.type";
const WEBHOOK_TYPE: &str = "io.camunda:webhook:1";
const SLACK_TYPE: &str = "io.camunda:slack-webhook:1";

/// The type of an element's inbound connector.
pub fn inbound_type(element: &Element) -> Option<&str> {
    element.properties.iter().rfind(|(name, _)| **name == *TYPE_PROPERTY).map(|(_, value)| value.trim())
}

/// Whether the webhook connector serves this type of inbound connector.
pub fn is_built_in(inbound_type: &str) -> bool {
    [WEBHOOK_TYPE, SLACK_TYPE].contains(&inbound_type)
}

/// The effect of a request on a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// A start event without an event definition: creates an instance.
    Start,
    /// A message start event of the process: publishes its message.
    MessageStart,
    /// An element that waits in a running instance: publishes its message.
    Catch,
    /// The element cannot have a webhook.
    Unsupported,
}

impl Trigger {
    /// The name in the API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Start => "START",
            Self::MessageStart => "MESSAGE_START",
            Self::Catch => "CATCH",
            Self::Unsupported => "UNSUPPORTED",
        }
    }

    /// The inverse of [`Self::name`].
    pub fn from_name(name: &str) -> Self {
        let known = [Self::Start, Self::MessageStart, Self::Catch];
        known.into_iter().find(|trigger| trigger.name() == name).unwrap_or(Self::Unsupported)
    }
}

/// An element with a webhook. Its properties may be invalid.
#[derive(Clone, Debug)]
pub struct Declaration {
    /// The id of the element.
    pub element_id: Arc<str>,
    /// The type of the element.
    pub element_type: ElementType,
    /// The last part of the address.
    pub context: Arc<str>,
    /// The effect of a request.
    pub trigger: Trigger,
    /// The name of the element's message; `None` if it has none, or if the name depends on variables.
    pub message_name: Option<Arc<str>>,
    /// All properties of the element.
    pub properties: Box<[(Arc<str>, Arc<str>)]>,
}

impl Declaration {
    fn of(element: &Element) -> Option<Self> {
        let property = |name: &str| {
            let mut all = element.properties.iter().rev();
            all.find(|(key, _)| **key == *name).map(|(_, value)| value.trim())
        };
        if !is_built_in(inbound_type(element)?) {
            return None;
        }
        let starts_process = element.scope == ElementIndex::PROCESS;
        let trigger = match (element.element_type, element.event_type) {
            (ElementType::StartEvent, EventType::None) if starts_process => Trigger::Start,
            (ElementType::StartEvent, EventType::Message) if starts_process => Trigger::MessageStart,
            (ElementType::ReceiveTask, _)
            | (
                ElementType::StartEvent | ElementType::IntermediateCatchEvent | ElementType::BoundaryEvent,
                EventType::Message,
            ) => Trigger::Catch,
            _ => Trigger::Unsupported,
        };
        let name = element.message.as_ref().map(|message| &message.name);
        Some(Self {
            element_id: element.id.clone(),
            element_type: element.element_type,
            context: property("inbound.context").unwrap_or_default().into(),
            trigger,
            message_name: name
                .filter(|name| name.variable_names().next().is_none())
                .and_then(|it| it.constant_string().ok()),
            properties: element.properties.clone(),
        })
    }

    fn parse(&self) -> Result<Webhook, Vec<String>> {
        let properties = self.properties.iter().map(|(name, value)| (&**name, &**value));
        Webhook::parse(self.trigger, self.message_name.as_deref(), properties)
    }

    /// Whether a request needs neither credentials nor a signature.
    pub fn is_open(&self) -> bool {
        self.parse().is_ok_and(|it| it.authentication == Authentication::None && it.signature.is_none())
    }

    /// Whether the element accepts the findings of a rule.
    pub fn accepts(&self, rule: &str) -> bool {
        let lists =
            self.properties.iter().filter(|(name, _)| name.trim() == crate::bpmn::traps::IGNORE_FINDINGS);
        lists.flat_map(|(_, list)| list.split(',')).any(|name| name.trim() == rule)
    }

    /// Creates a violation of the element.
    pub fn violation(&self, message: impl Into<String>) -> Violation {
        Violation::new(&*self.element_id, self.element_type.name(), message)
    }
}

/// Whether a BPMN resource can declare a webhook whose context contains this text. This is much faster than parsing.
pub fn may_declare(resource: &[u8], context: &str) -> bool {
    encoding::decode(resource).is_ok_and(|xml| xml.contains(TYPE_PROPERTY) && xml.contains(context))
}

/// The webhooks of a process, in document order.
pub fn declarations(process: &Process) -> Vec<Declaration> {
    process.elements.iter().filter_map(Declaration::of).collect()
}

/// The names of the properties that have no effect, if the element has a valid webhook.
pub(crate) fn ignored_properties(element: &Element) -> Vec<&str> {
    let Some(declaration) = Declaration::of(element) else { return Vec::new() };
    let properties = element.properties.iter().map(|(name, value)| (&**name, &**value));
    Webhook::ignored(declaration.trigger, declaration.message_name.as_deref(), properties)
}

/// Checks the properties of the webhooks of one process, and that no two of them compete for the same requests.
pub fn violations(declarations: &[Declaration]) -> Vec<Violation> {
    let mut violations = Vec::new();
    let mut by_context: HashMap<&str, Vec<(&Declaration, Webhook)>> = HashMap::new();
    for declaration in declarations {
        let webhook = match declaration.parse() {
            Ok(webhook) => webhook,
            Err(errors) => {
                violations.extend(errors.into_iter().map(|error| declaration.violation(error)));
                continue;
            }
        };
        let context = &*declaration.context;
        let earlier = by_context.entry(context).or_default();
        if let Some((other, _)) = earlier.iter().find(|(_, other)| !other.can_share_address(&webhook)) {
            violations.push(declaration.violation(format!(
                "The webhook address '{context}' is also used by element '{}'. Elements of one process can share an \
                 address only if their methods or their activation conditions differ",
                other.element_id
            )));
        } else if earlier.len() == WEBHOOKS_PER_ADDRESS_MAX {
            violations.push(declaration.violation(format!(
                "The webhook address '{context}' is used by more than {WEBHOOKS_PER_ADDRESS_MAX} elements"
            )));
        } else {
            earlier.push((declaration, webhook));
        }
    }
    violations.truncate(VIOLATIONS_MAX);
    violations
}
