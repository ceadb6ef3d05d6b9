//! PROCESS_INSTANCE CANCEL: terminates a process instance and everything inside it. For an instance that is
//! terminating already, it skips the listeners that have failed. Others are left alone, because the command may be a retry.

use tidemill_record::RejectionType;

use crate::backlog::root_of;
use crate::behavior::{removal, transitions};
use crate::context::{Context, Outcome};
use crate::instance::with_instance;
use crate::state::ElementState;

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let key = context.header.key;
    let Some(row) = context.state.element(key).filter(|row| row.flow_scope_key < 0) else {
        let reason =
            format!("Expected to cancel a process instance with key '{key}', but no such process was found");
        return context.reject(RejectionType::NotFound, &reason, body);
    };
    assert_eq!(row.process_instance_key, key, "the root of an instance has the instance's key");
    if row.element_state() == ElementState::Terminating {
        if removal::skip_failed_listeners(context, key) {
            context.answer_with_command(body);
            return Ok(());
        }
        let reason = format!(
            "Expected to cancel a process instance with key '{key}', but it is already being terminated. To skip the \
             listeners that it waits for, terminate it with a modification."
        );
        return context.reject(RejectionType::NotFound, &reason, body);
    }
    if row.parent_process_instance_key >= 0 {
        let root = root_of(context.state, key);
        let reason = format!(
            "Expected to cancel a process instance with key '{key}', but it is created by a parent process instance. \
             Cancel the root process instance '{root}' instead."
        );
        return context.reject(RejectionType::InvalidState, &reason, body);
    }
    with_instance(context, key, transitions::request_termination);
    context.answer_with_command(body);
    Ok(())
}
