//! USER_TASK ASSIGN and CLAIM: set the assignee. CLAIM is rejected if the task is assigned to another user.

use tidemill_record::value::UserTaskValue;
use tidemill_record::{RejectionType, UserTaskIntent as Intent};

use super::{decode, user_task};
use crate::behavior::task_exclusions;
use crate::context::{Context, Outcome};

/// Processes ASSIGN.
pub fn assign(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    set_assignee(context, "assign", true, body)
}

/// Processes CLAIM.
pub fn claim(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    set_assignee(context, "claim", false, body)
}

fn set_assignee(context: &mut Context<'_, '_, '_>, verb: &str, overrides: bool, body: &[u8]) -> Outcome {
    let value: UserTaskValue<'_> = decode(context, body)?;
    user_task::with_task(context, verb, (&value, body), |context, instance, task| {
        if !overrides && !task.assignee.is_empty() && task.assignee != value.assignee {
            let key = task.user_task_key;
            let reason =
                format!("Expected to claim user task with key '{key}', but it has already been assigned");
            return context.reject(RejectionType::InvalidState, &reason, body);
        }
        if let Err(rejection) = task_exclusions::check(context, instance, task, &[value.assignee]) {
            return context.reject_with(&rejection, body);
        }
        let assigned =
            UserTaskValue { assignee: value.assignee, action: user_task::action(&value, verb), ..*task };
        user_task::transition(
            context,
            instance,
            (Intent::Assigning, Intent::Assigned),
            (task, &assigned),
            body,
        )?;
        Ok(())
    })
}
