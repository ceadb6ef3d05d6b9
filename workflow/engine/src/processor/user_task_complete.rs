//! USER_TASK COMPLETE: completes the user task and its element instance.

use tidemill_record::task_headers::{self, COMPLETED_BY_VARIABLE};
use tidemill_record::task_pattern::may_overwrite_variables;
use tidemill_record::value::UserTaskValue;
use tidemill_record::{Document, UserTaskIntent as Intent};

use super::{decode, user_task};
use crate::behavior::submissions::Submission;
use crate::behavior::user_tasks;
use crate::context::{Context, Outcome};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: UserTaskValue<'_> = decode(context, body)?;
    user_task::with_task(context, "complete", (&value, body), |context, instance, task| {
        // The client cannot forge this variable, because it is replaced.
        let caller = Some(value.caller).filter(|caller| !caller.is_empty());
        let name =
            task_headers::text(task.custom_headers, COMPLETED_BY_VARIABLE).filter(|name| !name.is_empty());
        let submission = Submission {
            variables: value.variables,
            form_key: task.form_key,
            task: Some(instance),
            replaced: name,
        };
        let accepted =
            (!may_overwrite_variables(task, &value)).then(|| submission.check(context, body)).transpose()?;
        let variables = accepted.as_deref().map_or(value.variables, Document);
        let extended = name.map(|name| variables.with_text(name, caller));
        let variables = extended.as_deref().map_or(variables, Document);
        let completed = UserTaskValue {
            action: user_task::action(&value, "complete"),
            variables,
            completed_by: value.caller,
            ..*task
        };
        if user_task::transition(
            context,
            instance,
            (Intent::Completing, Intent::Completed),
            (task, &completed),
            body,
        )? {
            user_tasks::complete_element(context, instance, variables);
        }
        Ok(())
    })
}
