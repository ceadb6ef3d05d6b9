//! USER_TASK ASSIGN and CLAIM: set the assignee. CLAIM is rejected if the task is assigned to another user.

use tidemill_record::value::UserTaskValue;
use tidemill_record::{RejectionType, UserTaskIntent as Intent, ValueType};

use super::{decode, user_task};
use crate::context::{Context, Outcome};

/// Processes ASSIGN.
pub fn assign(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: UserTaskValue<'_> = decode(context, body)?;
    user_task::find_or_reject(context, "assign", body)?;
    set_assignee(context, value.assignee, user_task::action(&value, "assign"));
    Ok(())
}

/// Processes CLAIM.
pub fn claim(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: UserTaskValue<'_> = decode(context, body)?;
    user_task::find_or_reject(context, "claim", body)?;
    let key = context.header.key;
    let assignee = context.state.user_task(key).expect("the guard checked that the task exists").assignee;
    if !assignee.is_empty() && assignee != value.assignee {
        let reason =
            format!("Expected to claim user task with key '{key}', but it has already been assigned");
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    set_assignee(context, value.assignee, user_task::action(&value, "claim"));
    Ok(())
}

/// Writes USER_TASK ASSIGNING and ASSIGNED.
fn set_assignee(context: &mut Context<'_, '_, '_>, assignee: &str, action: &str) {
    let key = context.header.key;
    for intent in [Intent::Assigning, Intent::Assigned] {
        let task = context.state.user_task(key).expect("the guard checked that the task exists");
        let assigned = UserTaskValue { assignee, action, ..task };
        let written = context.log.event(key, ValueType::UserTask, intent, &assigned);
        context.apply(written);
        if intent == Intent::Assigned {
            context.respond(written);
        }
    }
}
