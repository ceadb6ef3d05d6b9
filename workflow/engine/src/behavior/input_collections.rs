//! The input collection of a multi-instance body is evaluated once, when the body is activated. Later changes of
//! variables do not affect it.
//!
//! A body that an earlier release has activated gets its collection when it next needs it.

use tidemill_record::value::{DeferralValue, MultiInstanceValue};
use tidemill_record::{ErrorType, Input, MultiInstanceIntent, ValueType};

use crate::context::Context;
use crate::expression;
use crate::failure::Failure;
use crate::input_collections::InputCollection;
use crate::instance::{Instance, StepResult};
use crate::limits::COLLECTION_BYTES_STORED_MAX;

/// Evaluates the collection of a body.
///
/// # Errors
/// The expression fails or its result is not a list.
pub fn evaluate(context: &mut Context<'_, '_, '_>, body: &Instance<'_>) -> Result<InputCollection, Failure> {
    if let Some(frozen) = context.state.frozen_collections.row::<DeferralValue<'_>>(&body.key) {
        let (mut input, mut collection) = (Input::new(frozen.payload), InputCollection::new(body.key));
        while !input.is_empty() {
            collection
                .push(|out| out.extend_from_slice(input.take_bytes().expect("rows contain valid values")));
        }
        return Ok(collection);
    }
    let program = body.definition.program(body.element.index).multi_instance.as_deref();
    let property = &program.expect("compiled with the body").input_collection;
    expression::multi_instance::collection(context, property, body.key)
}

/// Keeps a collection until its body ends.
pub fn store(context: &mut Context<'_, '_, '_>, body: &Instance<'_>, collection: InputCollection) {
    if collection.byte_count() <= COLLECTION_BYTES_STORED_MAX {
        let value = MultiInstanceValue {
            process_instance_key: body.process_instance_key,
            bpmn_process_id: &body.definition.process.id,
            ..collection.value()
        };
        context.event(
            body.key,
            ValueType::MultiInstance,
            MultiInstanceIntent::InputCollectionEvaluated,
            &value,
        );
        if !context.log.overflowed() {
            return;
        }
        // The event was not applied, and the command will be rolled back. Until then, it still reads the items.
    }
    context.input_collections.put(collection);
}

/// The collection of an active body, which has to have at least `count_min` items.
///
/// # Errors
/// The collection has to be evaluated, and that fails or gives too few items.
pub fn get<'c>(
    context: &'c mut Context<'_, '_, '_>,
    body: &Instance<'_>,
    count_min: usize,
) -> Result<MultiInstanceValue<'c>, Failure> {
    if !context.state.input_collections.contains(&body.key) {
        load(context, body, count_min).map_err(|failure| failure.in_scope(body.key))?;
    }
    let stored = context.state.input_collections.row(&body.key);
    let value = stored.or_else(|| context.input_collections.get(body.key).map(InputCollection::value));
    let value = value.expect("the collection is stored or cached");
    check_count(value.item_count(), count_min).map_err(|failure| failure.in_scope(body.key))?;
    Ok(value)
}

/// A collection with too few items is not kept, so that its variables can be corrected.
fn load(context: &mut Context<'_, '_, '_>, body: &Instance<'_>, count_min: usize) -> StepResult {
    let cached = context.input_collections.get(body.key);
    if cached.is_none_or(|cached| cached.value().item_count() < count_min) {
        let collection = evaluate(context, body)?;
        check_count(collection.value().item_count(), count_min)?;
        store(context, body, collection);
    }
    Ok(())
}

fn check_count(count: usize, count_min: usize) -> StepResult {
    if count >= count_min {
        return Ok(());
    }
    let message = format!(
        "Expected to read item at index {count_min} of the multiInstanceBody input collection but it contains only \
         {count} elements. The input collection might be modified while iterating over it."
    );
    Err(Failure::new(ErrorType::ExtractValueError, message))
}
