//! The `Idempotency-Key` of a call (draft-ietf-httpapi-idempotency-key-header).

use aws_lc_rs::digest::{SHA256, digest};
use serde_json::{Value, json};
use tidemill_model::input_branches::NONCE_HEADER;

use super::job::Job;

/// An operator may correct these headers without making it another request.
const CREDENTIAL_HEADERS: [&str; 2] = ["authorization", "cookie"];

/// A hash of the job's identity and its request. `variables` must still have the placeholders of secrets, so that the key
/// neither depends on their values nor reveals them.
pub(super) fn key(job: &Job, variables: &Value) -> String {
    // A job without a nonce was created by release 0.3, and may already have been sent with this key.
    let Some(nonce) = job.header(NONCE_HEADER) else { return job.id() };
    let mut headers = variables["headers"].clone();
    if let Some(entries) = headers.as_object_mut() {
        entries.retain(|name, _| !CREDENTIAL_HEADERS.iter().any(|it| it.eq_ignore_ascii_case(name.trim())));
    }
    let is_get = variables["method"].as_str().is_some_and(|method| method.trim().eq_ignore_ascii_case("GET"));
    let inputs = ["method", "url", "skipEncoding", "queryParameters", "body", "ignoreNullValues"];
    let inputs = inputs.map(|name| if is_get && name == "body" { &Value::Null } else { &variables[name] });
    // The entries of objects are sorted by name.
    let text = serde_json::to_vec(&(json!([nonce, job.job_key]), headers, inputs)).expect("it is JSON");
    let bits =
        u128::from_be_bytes(*digest(&SHA256, &text).as_ref().first_chunk().expect("the hash has 32 bytes"));
    // Some services accept only a UUID of version 4.
    let hex = format!("{:032x}", bits & !(0xf << 76 | 0x3 << 62) | 0x4 << 76 | 0x2 << 62);
    [0..8, 8..12, 12..16, 16..20, 20..32].map(|range| &hex[range]).join("-")
}
