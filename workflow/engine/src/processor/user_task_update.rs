//! USER_TASK UPDATE: changes candidates, dates or the priority.

use tidemill_record::value::UserTaskValue;
use tidemill_record::{UserTaskIntent as Intent, ValueType};

use super::{decode, user_task};
use crate::context::{Context, Outcome};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: UserTaskValue<'_> = decode(context, body)?;
    user_task::find_or_reject(context, "update", body)?;
    let (key, action) = (context.header.key, user_task::action(&value, "update"));
    for intent in [Intent::Updating, Intent::Updated] {
        let task = context.state.user_task(key).expect("the guard checked that the task exists");
        let updated = UserTaskValue { action, ..changed(task, &value) };
        let written = context.log.event(key, ValueType::UserTask, intent, &updated);
        context.apply(written);
        if intent == Intent::Updated {
            context.respond(written);
        }
    }
    Ok(())
}

/// The user task with the changed attributes of the command.
fn changed<'v>(task: UserTaskValue<'v>, command: &UserTaskValue<'v>) -> UserTaskValue<'v> {
    let mut changed = UserTaskValue { changed_attributes: command.changed_attributes, ..task };
    for attribute in command.changed_attributes.iter() {
        match attribute {
            "candidateGroupsList" => changed.candidate_groups = command.candidate_groups,
            "candidateUsersList" => changed.candidate_users = command.candidate_users,
            "dueDate" => changed.due_date = command.due_date,
            "followUpDate" => changed.follow_up_date = command.follow_up_date,
            "priority" => changed.priority = command.priority,
            // Other attributes cannot be changed. The gateway sends none of them.
            _ => {}
        }
    }
    changed
}
