//! Any bytes as the message of any RPC: decoding and conversion never panic, and the command's value is readable.
#![no_main]

use libfuzzer_sys::fuzz_target;
use prost::Message;
use tidemill_dispatch::ApiError;
use tidemill_dispatch::commands::{Command, Scratch};
use tidemill_grpc::requests::*;
use tidemill_record::message_pack::is_document;
use tidemill_record::value::*;

fuzz_target!(|data: &[u8]| {
    let Some((rpc, message)) = data.split_first() else { return };
    match rpc % 13 {
        0 => check(complete_job, message, job),
        1 => check(fail_job, message, job),
        2 => check(throw_error, message, job),
        3 => check(update_job_retries, message, job),
        4 => check(update_job_timeout, message, job),
        5 => check(resolve_incident, message, |value| IncidentValue::take(value).is_ok()),
        6 => check(cancel, message, |value| ProcessInstanceValue::take(value).is_ok()),
        7 => check(set_variables, message, |value| {
            VariableDocumentValue::take(value).is_ok_and(|value| is_document(value.variables.0))
        }),
        8 => check(publish_message, message, |value| {
            MessageValue::take(value).is_ok_and(|value| is_document(value.variables.0))
        }),
        9 => check(create, message, creation),
        10 => check(create_with_result, message, creation),
        11 => check(deploy_resource, message, |value| DeploymentValue::take(value).is_ok()),
        _ => check(activate_jobs, message, |value| JobBatchValue::take(value).is_ok()),
    }
});

fn check<M: Message + Default, C: Command>(
    convert: fn(M) -> Result<C, ApiError>,
    message: &[u8],
    is_readable: fn(&[u8]) -> bool,
) {
    let (Ok(request), mut scratch) = (M::decode(message), Scratch::default()) else { return };
    if convert(request).and_then(|command| command.encode(&mut scratch)).is_ok() {
        assert!(is_readable(&scratch.value), "the command's value is unreadable");
    }
}

fn job(value: &[u8]) -> bool {
    JobValue::take(value).is_ok_and(|value| is_document(value.variables.0))
}

fn creation(value: &[u8]) -> bool {
    ProcessInstanceCreationValue::take(value).is_ok_and(|value| is_document(value.variables.0))
}
