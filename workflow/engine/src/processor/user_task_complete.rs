//! USER_TASK COMPLETE: completes the user task and its element instance.

use tidemill_record::task_pattern::may_overwrite_variables;
use tidemill_record::value::UserTaskValue;
use tidemill_record::{Document, UserTaskIntent as Intent};

use super::{decode, user_task};
use crate::behavior::task_completion;
use crate::context::{Context, Outcome};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: UserTaskValue<'_> = decode(context, body)?;
    user_task::with_task(context, "complete", (&value, body), |context, instance, task| {
        let requested = UserTaskValue {
            action: user_task::action(&value, "complete"),
            variables: value.variables,
            submission: value.submission,
            completed_by: value.caller,
            is_limited: !may_overwrite_variables(task, &value),
            ..*task
        };
        let result = match task_completion::evaluate(context, instance, &requested) {
            Ok(result) => result,
            Err(rejection) => return context.reject_with(&rejection, body),
        };
        let variables = result.as_deref().map_or(value.variables, Document);
        let completed = UserTaskValue { variables, ..requested };
        if user_task::transition(
            context,
            instance,
            (Intent::Completing, Intent::Completed),
            (task, &completed),
            body,
        )? {
            task_completion::complete_element(context, instance, &completed);
        }
        Ok(())
    })
}
