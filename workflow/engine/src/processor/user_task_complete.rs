//! USER_TASK COMPLETE: completes the user task and its element instance.

use tidemill_record::value::UserTaskValue;
use tidemill_record::{UserTaskIntent as Intent, ValueType};

use super::{decode, user_task};
use crate::behavior::{events, transitions};
use crate::context::{Context, Outcome};
use crate::instance::Instance;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: UserTaskValue<'_> = decode(context, body)?;
    user_task::find_or_reject(context, "complete", body)?;
    let (key, action) = (context.header.key, user_task::action(&value, "complete"));
    let mut element_instance_key = -1;
    for intent in [Intent::Completing, Intent::Completed] {
        let task = context.state.user_task(key).expect("a user task exists until it is completed");
        element_instance_key = task.element_instance_key;
        let completed = UserTaskValue { action, variables: value.variables, ..task };
        let written = context.log.event(key, ValueType::UserTask, intent, &completed);
        context.apply(written);
        if intent == Intent::Completed {
            context.respond(written);
        }
    }
    let row =
        context.state.element(element_instance_key).expect("a user task ends with its element instance");
    let definition =
        context.definition(row.process_definition_key).expect("the definition of an instance exists");
    let instance = Instance::from_row(&definition, element_instance_key, &row);
    events::triggering(context, &(&instance).into(), instance.key, instance.element.index, value.variables.0);
    transitions::request_completion(context, &instance);
    Ok(())
}
