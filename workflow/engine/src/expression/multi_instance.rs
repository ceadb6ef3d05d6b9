//! Expressions of multi-instance activities: input collections and completion conditions.

use tidemill_feel::{ResultType, Variables};
use tidemill_record::message_pack::put_integer;

use super::{Property, ScopeVariables, evaluate, evaluate_over};
use crate::context::Context;
use crate::failure::Failure;
use crate::input_collections::InputCollection;

/// Evaluates the input collection of a multi-instance body.
///
/// # Errors
/// The expression fails or its result is not a list.
pub fn collection(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    body_key: i64,
) -> Result<InputCollection, Failure> {
    evaluate(context, property, body_key, &[ResultType::Array], |value| {
        let mut collection = InputCollection::new(body_key);
        for item in value.as_list()?.items().iter() {
            collection.push(|out| item.write_message_pack(out));
        }
        Some(collection)
    })
}

/// The counters of a multi-instance body and the variables of its scope.
struct CountersAndVariables<'s> {
    counters: Vec<(&'static str, Vec<u8>)>,
    scope: ScopeVariables<'s>,
}

impl Variables for CountersAndVariables<'_> {
    fn get(&self, name: &str) -> Option<&[u8]> {
        let counter = self.counters.iter().find(|(other, _)| *other == name);
        counter.map(|(_, value)| value.as_slice()).or_else(|| self.scope.get(name))
    }
}

/// Evaluates a completion condition, which can use the counters as variables.
pub fn condition(
    context: &mut Context<'_, '_, '_>,
    property: &Property,
    scope_key: i64,
    counters: &[(&'static str, i32)],
) -> Result<bool, Failure> {
    let packed = |counter: i32| {
        let mut bytes = Vec::new();
        put_integer(&mut bytes, i64::from(counter));
        bytes
    };
    let counters = counters.iter().map(|(name, counter)| (*name, packed(*counter))).collect();
    evaluate_over(
        context,
        property,
        |state| CountersAndVariables {
            counters,
            scope: ScopeVariables::new(state, scope_key).read_by(property),
        },
        &[ResultType::Boolean],
        |value| value.as_bool(),
    )
}
