//! JOB FAIL: with retries left the job becomes activatable again, immediately or after its back-off. Without retries it
//! gets an incident.

use tidemill_record::value::JobValue;

use super::{decode, job};
use crate::behavior::retries;
use crate::context::{Context, Outcome};

pub fn process(context: &mut Context<'_, '_, '_>, body: &[u8]) -> Outcome {
    let value: JobValue<'_> = decode(context, body)?;
    let key = context.header.key;
    job::check_can_fail(context, "fail", value.lease_token, body)?;
    retries::fail(context, key, &value, |context, written| context.respond(written));
    Ok(())
}
