//! An element instance at hand, and how a step of it went. All behavior builds on this.

use tidemill_model::{Element, ElementIndex};
use tidemill_record::Out;
use tidemill_record::value::ProcessInstanceValue;

use crate::context::Context;
use crate::definition::Definition;
use crate::failure::Failure;
use crate::state::{ElementRow, ElementState};

/// The caller of a process instance.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Caller {
    /// The calling process instance.
    pub process_instance_key: i64,
    /// Its call activity.
    pub element_instance_key: i64,
}

impl Caller {
    /// No caller.
    pub const NONE: Self = Self { process_instance_key: -1, element_instance_key: -1 };
}

/// An element instance with its definition.
#[derive(Clone, Copy, Debug)]
pub struct Instance<'d> {
    /// The process definition.
    pub definition: &'d Definition,
    /// The element.
    pub element: &'d Element,
    /// The key.
    pub key: i64,
    /// Key of the process instance.
    pub process_instance_key: i64,
    /// Key of the enclosing element instance; -1 for the process.
    pub flow_scope_key: i64,
    /// The caller of the process instance.
    pub caller: Caller,
}

impl<'d> Instance<'d> {
    /// Creates an instance from its row.
    pub fn from_row(definition: &'d Definition, key: i64, row: &ElementRow) -> Self {
        assert_eq!(definition.key, row.process_definition_key, "the row's own definition");
        Self {
            definition,
            element: definition.element(ElementIndex(row.element_index as u32)),
            key,
            process_instance_key: row.process_instance_key,
            flow_scope_key: row.flow_scope_key,
            caller: Caller {
                process_instance_key: row.parent_process_instance_key,
                element_instance_key: row.parent_element_instance_key,
            },
        }
    }

    /// Creates an instance from the value of one of its records.
    pub fn from_value(
        definition: &'d Definition,
        index: ElementIndex,
        key: i64,
        value: &ProcessInstanceValue<'_>,
    ) -> Self {
        assert_eq!(definition.key, value.process_definition_key, "the record's own definition");
        Self {
            definition,
            element: definition.element(index),
            key,
            process_instance_key: value.process_instance_key,
            flow_scope_key: value.flow_scope_key,
            caller: Caller {
                process_instance_key: value.parent_process_instance_key,
                element_instance_key: value.parent_element_instance_key,
            },
        }
    }

    /// The row of this instance when it begins.
    pub fn new_row(&self) -> ElementRow {
        ElementRow {
            state: ElementState::Activating as i32,
            process_definition_key: self.definition.key,
            process_instance_key: self.process_instance_key,
            element_index: self.element.index.0 as i32,
            flow_scope_key: self.flow_scope_key,
            parent_process_instance_key: self.caller.process_instance_key,
            parent_element_instance_key: self.caller.element_instance_key,
            ..ElementRow::default()
        }
    }

    /// Appends the encoded value of this instance's records.
    #[inline]
    pub fn put_value(&self, out: &mut impl Out) {
        let caller = (self.caller.process_instance_key, self.caller.element_instance_key);
        let template = self.definition.template(self.element.index);
        template.put(out, self.process_instance_key, self.flow_scope_key, caller);
    }

    /// An instance of another element in the same scope.
    pub fn sibling(&self, index: ElementIndex, key: i64) -> Self {
        Self { element: self.definition.element(index), key, ..*self }
    }
}

/// What the encoded value of an element instance's records depends on. The definition is found by its key.
#[derive(Clone, Copy, PartialEq, Debug)]
pub struct Target {
    /// Key of the process definition.
    pub process_definition_key: i64,
    element: ElementIndex,
    process_instance_key: i64,
    flow_scope_key: i64,
    caller: Caller,
}

impl Target {
    /// The element instance, which has this key.
    pub fn instance<'d>(&self, definition: &'d Definition, key: i64) -> Instance<'d> {
        assert_eq!(definition.key, self.process_definition_key, "the target's own definition");
        Instance {
            definition,
            element: definition.element(self.element),
            key,
            process_instance_key: self.process_instance_key,
            flow_scope_key: self.flow_scope_key,
            caller: self.caller,
        }
    }
}

impl From<&Instance<'_>> for Target {
    fn from(instance: &Instance<'_>) -> Self {
        Self {
            process_definition_key: instance.definition.key,
            element: instance.element.index,
            process_instance_key: instance.process_instance_key,
            flow_scope_key: instance.flow_scope_key,
            caller: instance.caller,
        }
    }
}

/// The result of a step. A failure creates an incident.
pub type StepResult = Result<(), Failure>;

/// Calls `transition` with an existing element instance.
pub fn with_instance(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    transition: impl FnOnce(&mut Context<'_, '_, '_>, &Instance<'_>),
) {
    let row = context.state.element(key).expect("the caller checked that the instance exists");
    with_row(context, key, &row, transition);
}

/// Calls `transition` with the element instance of this row.
pub fn with_row(
    context: &mut Context<'_, '_, '_>,
    key: i64,
    row: &ElementRow,
    transition: impl FnOnce(&mut Context<'_, '_, '_>, &Instance<'_>),
) {
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    transition(context, &Instance::from_row(&definition, key, row));
}
