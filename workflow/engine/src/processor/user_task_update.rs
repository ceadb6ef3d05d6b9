//! USER_TASK UPDATE: changes candidates, dates or the priority.

use tidemill_record::UserTaskIntent as Intent;
use tidemill_record::value::UserTaskValue;

use super::{decode, user_task};
use crate::behavior::user_tasks;
use crate::context::{Context, Outcome};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: UserTaskValue<'_> = decode(context, body)?;
    user_task::with_task(context, "update", (&value, body), |context, instance, task| {
        let updated = UserTaskValue {
            action: user_task::action(&value, "update"),
            changed_attributes: value.changed_attributes,
            assignee: task.assignee,
            ..user_tasks::with_changes(*task, &value)
        };
        user_task::transition(
            context,
            instance,
            (Intent::Updating, Intent::Updated),
            (task, &updated),
            body,
        )?;
        Ok(())
    })
}
