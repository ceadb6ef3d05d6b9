//! Finds the event that catches an error or escalation: the innermost one with a matching code.

use std::sync::Arc;

use tidemill_model::{Element, ElementIndex, ElementType, EventType};

use super::events;
use crate::context::Context;
use crate::definition::Definition;
use crate::state::ElementState;

/// A catching event.
#[derive(Debug)]
pub struct Catcher {
    /// The process definition of the event: that of the throwing element or of a calling process.
    pub definition: Arc<Definition>,
    /// Key of the activity to which the event is attached, or of its scope.
    pub scope_key: i64,
    /// The event.
    pub event: ElementIndex,
}

/// Finds the event of this type that catches `code`. Adds the codes of events that do not match to `available`.
///
/// The event sub-processes of an interrupted scope catch nothing. An event that the interrupting one throws propagates to
/// the boundary events of the scope, and further outwards. Events from its other elements, which are about to be terminated,
/// are not caught.
pub fn find(
    context: &mut Context<'_, '_, '_>,
    event_type: EventType,
    element_instance_key: i64,
    code: &str,
    available: &mut Vec<Arc<str>>,
) -> Option<Catcher> {
    let (mut at, mut inner) = (Some(element_instance_key), None);
    while let Some(scope_key) = at {
        let row = context.state.element(scope_key)?;
        let is_interrupted = row.interrupted_by >= 0;
        if is_interrupted && inner != Some(row.interrupted_by) {
            return None;
        }
        inner = Some(row.element_index);
        let definition =
            context.definition(row.process_definition_key).expect("the definition of an instance exists");
        let element = definition.element(ElementIndex(row.element_index as u32));
        if row.element_state() == ElementState::Activated {
            let is_open = |event: &&Element| !is_interrupted || event.element_type != ElementType::StartEvent;
            let catchers = || catchers(&definition, element, event_type).filter(is_open);
            // The codes of each scope are in reverse document order, as in Zeebe.
            available.extend(catchers().rev().filter_map(code_of));
            let found = catchers().find(|event| catches(event, code)).map(|event| event.index);
            if let Some(event) = found {
                if !definition.element(event).interrupting && events::is_ended_by_scope(context.state, &row) {
                    return None;
                }
                return Some(Catcher { definition, scope_key, event });
            }
        }
        at = Some(row.parent_key()).filter(|parent| *parent >= 0);
    }
    None
}

fn catchers<'d>(
    definition: &'d Definition,
    element: &'d Element,
    event_type: EventType,
) -> impl DoubleEndedIterator<Item = &'d Element> {
    let events = element.catchers.iter().map(|index| definition.element(*index));
    events.filter(move |event| event.event_type == event_type)
}

fn code_of(event: &Element) -> Option<Arc<str>> {
    let error = event.error.as_ref().and_then(|error| error.code.as_ref());
    let code = error.or_else(|| event.escalation.as_ref()?.code.as_ref());
    code.map(|code| code.source().clone())
}

/// An event without a code catches all codes.
fn catches(event: &Element, code: &str) -> bool {
    code_of(event).is_none_or(|caught| caught.is_empty() || *caught == *code)
}
