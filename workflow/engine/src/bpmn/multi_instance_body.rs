//! The multi-instance body activates its activity for each item of the input collection.

use crate::behavior::{activities, input_collections, multi_instance, transitions, variables, waiting};
use crate::context::Context;
use crate::instance::{Instance, StepResult};

pub fn activate(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    let collection = input_collections::evaluate(context, instance)?;
    let count = collection.value().item_count();
    waiting::subscribe(context, instance)?;
    input_collections::store(context, instance, collection);
    transitions::activated(context, instance);
    let model = instance.element.multi_instance.as_ref().expect("a body has multi-instance characteristics");
    if let Some(name) = &model.output_collection {
        multi_instance::initialize_output(context, instance, name, count);
    }
    multi_instance::start(context, instance, count);
    Ok(())
}

pub fn complete(context: &mut Context<'_, '_, '_>, instance: &Instance<'_>) -> StepResult {
    waiting::unsubscribe(context, instance);
    let model = instance.element.multi_instance.as_ref().expect("a body has multi-instance characteristics");
    context.input_collections.remove(instance.key);
    if let Some(name) = &model.output_collection {
        variables::merge_local_up(context, instance, name);
    }
    activities::complete(context, instance)
}
