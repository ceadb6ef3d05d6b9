//! Expressions of ad-hoc sub-processes: the elements to activate and the completion condition.

use std::cell::OnceCell;

use tidemill_feel::{ResultType, Value, Variables};
use tidemill_record::ErrorType;

use super::{Property, ScopeVariables, evaluate, evaluate_over};
use crate::behavior::lists;
use crate::context::Context;
use crate::definition::AdHocProgram;
use crate::failure::Failure;
use crate::instance::Instance;
use crate::state::State;

/// Evaluates `activeElementsCollection` to a list of strings.
pub fn element_ids(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
) -> Result<Vec<String>, Failure> {
    let ids = evaluate(context, property, scope_key, &[ResultType::Array], |value| {
        let items = value.as_list()?.items();
        let id = |item: &Value<'_>| {
            let id = item.as_str().ok_or(item.kind())?;
            tidemill_feel::budget::allocate(id.len());
            Ok(id.to_owned())
        };
        Some(items.iter().map(id).collect::<Result<Vec<String>, ResultType>>())
    })?;
    ids.map_err(|found| {
        let message = format!(
            "Expected result of the expression '{}' to be a list of element ids, but it contains a '{found}'.",
            property.source()
        );
        Failure::new(ErrorType::ExtractValueError, message)
    })
}

/// The variables of a sub-process as they are when one of its flows has completed.
struct AfterFlow<'s> {
    /// The name of the output collection, and the item that will be appended.
    output: Option<(&'s str, &'s [u8])>,
    /// The collection with that item. It is built only if the condition reads it.
    collection: OnceCell<Vec<u8>>,
    state: &'s State,
    sub_process_key: i64,
    /// The compiled sub-process.
    program: &'s AdHocProgram,
    flow: ScopeVariables<'s>,
    sub_process: ScopeVariables<'s>,
}

impl Variables for AfterFlow<'_> {
    fn get(&self, name: &str) -> Option<&[u8]> {
        match self.output {
            Some((collection, item)) if collection == name => Some(
                self.collection
                    .get_or_init(|| lists::with_appended(self.state, self.sub_process_key, name, item)),
            ),
            _ if self.program.is_result(name) => self.flow.get(name),
            _ => self.sub_process.get(name),
        }
    }
}

/// Evaluates the completion condition when a flow completes. It sees the flow's results, and `output`, which has the name
/// of the output collection and its next item.
pub fn condition<'c>(
    context: &'c mut Context<'_, '_, '_>,
    (program, property): (&'c AdHocProgram, &Property),
    flow: &Instance<'_>,
    output: Option<(&'c str, &'c [u8])>,
) -> Result<bool, Failure> {
    evaluate_over(
        context,
        property,
        |state| AfterFlow {
            output,
            collection: OnceCell::new(),
            state,
            sub_process_key: flow.flow_scope_key,
            program,
            flow: ScopeVariables::new(state, flow.key).read_by(property),
            sub_process: ScopeVariables::new(state, flow.flow_scope_key).read_by(property),
        },
        &[ResultType::Boolean],
        |value| value.as_bool(),
    )
}
