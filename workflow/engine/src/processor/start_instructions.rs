//! Start instructions: process instances that start at elements that the client selects.

use tidemill_model::{Element, ElementIndex, ElementType};
use tidemill_record::RejectionType;
use tidemill_record::value::ProcessInstanceCreationValue;

use crate::behavior::{ad_hoc, transitions, waiting};
use crate::context::{Context, Outcome, Rejected};
use crate::definition::Definition;
use crate::instance::Instance;

/// Element types at which an instance cannot start.
pub(super) const UNSUPPORTED_TYPES: [ElementType; 5] = [
    ElementType::AdHocSubProcessInnerInstance,
    ElementType::Unspecified,
    ElementType::StartEvent,
    ElementType::SequenceFlow,
    ElementType::BoundaryEvent,
];

/// Checks that all selected elements exist and that an instance can start at them. Returns the first error.
pub(crate) fn check(definition: &Definition, value: &ProcessInstanceCreationValue<'_>) -> Result<(), String> {
    let ids = || value.start_instructions.iter().map(|instruction| instruction.element_id);
    if let Some(id) = ids().find(|id| definition.process.find(id).is_none()) {
        return Err(format!("no element found with id '{id}'."));
    }
    let elements = || ids().filter_map(|id| definition.process.find(id));
    if let Some(element) = elements().find(|element| UNSUPPORTED_TYPES.contains(&element.element_type)) {
        return Err(format!(
            "the element with id '{}' targets unsupported element type '{}'. Supported element types are: [{}]",
            element.id,
            element.element_type,
            supported_types()
        ));
    }
    if let Some(element) = elements().find(|element| element.behind_event_based_gateway) {
        return Err(format!(
            "the element with id '{}' belongs to an event-based gateway. \
             The creation of elements belonging to an event-based gateway is not supported.",
            element.id
        ));
    }
    // A runtime instruction can end the instance after a single element, which then needs no item.
    let is_in_loop =
        |element: &&Element| definition.process.scopes(element.index).any(|it| it.multi_instance.is_some());
    if let Some(element) = elements().find(is_in_loop).filter(|_| value.runtime_instructions.is_empty()) {
        return Err(format!(
            "the element with id '{}' is inside a multi-instance subprocess. The creation of elements inside a \
             multi-instance subprocess is not supported. Start at the subprocess, with the remaining items as its input \
             collection.",
            element.id
        ));
    }
    Ok(())
}

/// The element types that clients may select, as Zeebe lists them.
pub(super) fn supported_types() -> String {
    let mut names: Vec<_> =
        ElementType::ALL.iter().filter(|kind| !UNSUPPORTED_TYPES.contains(kind)).map(|t| t.name()).collect();
    // Zeebe 8.6 does not know these yet.
    names.retain(|name| !name.starts_with("AD_HOC"));
    names.sort_unstable();
    names.join(", ")
}

/// Activates the process instance, the selected elements and the scopes around them.
///
/// # Errors
/// The command is rejected if a scope cannot subscribe to its events.
pub fn apply(
    context: &mut Context<'_, '_, '_>,
    root: &Instance<'_>,
    value: &ProcessInstanceCreationValue<'_>,
) -> Outcome {
    let mut scopes: Vec<(ElementIndex, i64)> = vec![(ElementIndex::PROCESS, root.key)];
    open_scope(context, root)?;
    for instruction in value.start_instructions.iter() {
        let element = root.definition.process.find(instruction.element_id).expect("checked before");
        if element.index == ElementIndex::PROCESS {
            // The process instance is active already. It continues at its start event.
            transitions::activate_start_event(context, root);
            continue;
        }
        let mut ancestors: Vec<_> = root.definition.process.scopes(element.index).map(|s| s.index).collect();
        ancestors.reverse();
        let mut scope_key = root.key;
        for scope in ancestors.into_iter().skip(1) {
            let is_new_flow = scope == element.scope && ad_hoc::starts_flow(root.definition, element);
            if let Some((_, key)) = scopes.iter().find(|(index, _)| *index == scope && !is_new_flow) {
                scope_key = *key;
                continue;
            }
            let key = context.next_key();
            open_scope(context, &Instance { flow_scope_key: scope_key, ..root.sibling(scope, key) })?;
            scopes.push((scope, key));
            scope_key = key;
        }
        let key = context.next_key();
        let start = Instance { flow_scope_key: scope_key, ..root.sibling(element.index, key) };
        transitions::request_activation(context, &start);
    }
    Ok(())
}

fn open_scope(context: &mut Context<'_, '_, '_>, scope: &Instance<'_>) -> Outcome {
    transitions::activating(context, scope);
    ad_hoc::initialize(context, scope);
    transitions::activated(context, scope);
    waiting::subscribe(context, scope).map_err(|failure| {
        let id = &scope.element.id;
        let reason = format!("Expected to subscribe to catch event(s) of '{id}' but {}", failure.message);
        Rejected::RollBack(RejectionType::InvalidArgument, reason)
    })
}
