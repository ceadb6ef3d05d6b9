//! Common code of user task commands.

use tidemill_record::RejectionType;
use tidemill_record::value::UserTaskValue;

use crate::context::{Context, Rejected};

/// Rejects the command if the user task does not exist.
pub fn find_or_reject(context: &mut Context<'_, '_, '_>, to: &str, body: &[u8]) -> Result<(), Rejected> {
    let key = context.header.key;
    if context.state.user_task(key).is_some() {
        return Ok(());
    }
    let reason = format!("Expected to {to} user task with key '{key}', but no such user task was found");
    Err(context.reject(RejectionType::NotFound, &reason, body).expect_err("a rejection was written"))
}

/// The action of the command, or `default` if the client has set none.
pub fn action<'v>(value: &UserTaskValue<'v>, default: &'v str) -> &'v str {
    if value.action.is_empty() { default } else { value.action }
}
